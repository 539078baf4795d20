//! Caches recently parsed schemas and resolves their references. The store holds only schema text.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError};

use schemas::{Import, Schema, SchemaError, Strictness, TEXT_MAX_BYTES, allocation_bytes};

use crate::store::{Store, Version};
use crate::stored_schema::{Definition, Guid, Reference, SchemaType};
use crate::subject::{QualifiedName, qualify_relative_to};

/// The maximum number of transitive references of a schema.
const REFERENCES_MAX: usize = 1000;
/// The size limit of each generation of `TwoGenerationCache`. The cache also keeps one schema that exceeds this size,
/// because consecutive records of a topic usually need the same schema.
const GENERATION_BYTES: usize = 3 * 1024 * 1024;
/// The memory that a cache entry needs besides its schema: its share of the hash table, and its `Arc`.
const ENTRY_BYTES: usize = 256;

type ParseResult = Result<Arc<Schema>, SchemaError>;
/// A schema's GUID and its registry context (a namespace of subjects). The context is part of the key because the same
/// references resolve to different schemas in different contexts.
type CacheKey = (Guid, Box<str>);

/// A two-generation cache. When the younger generation is full, the older one is dropped. A hit in the older generation
/// moves the entry to the younger.
#[derive(Debug, Default)]
struct TwoGenerationCache {
    younger: HashMap<CacheKey, (ParseResult, usize)>,
    younger_bytes: usize,
    older: HashMap<CacheKey, (ParseResult, usize)>,
    older_bytes: usize,
    generation: u64,
}

impl TwoGenerationCache {
    fn get(&mut self, key: &CacheKey, generation: u64) -> Option<ParseResult> {
        if self.generation != generation {
            *self = TwoGenerationCache { generation, ..TwoGenerationCache::default() };
        }
        if let Some((schema, _)) = self.younger.get(key) {
            return Some(schema.clone());
        }
        let (schema, bytes) = self.older.remove(key)?;
        self.older_bytes -= bytes;
        self.put(key.clone(), schema.clone(), bytes);
        Some(schema)
    }

    fn put(&mut self, key: CacheKey, schema: ParseResult, bytes: usize) {
        if self.younger_bytes + bytes > GENERATION_BYTES {
            self.older = std::mem::take(&mut self.younger);
            self.older_bytes = std::mem::take(&mut self.younger_bytes);
        }
        if bytes > GENERATION_BYTES && self.older_bytes > GENERATION_BYTES {
            (self.older, self.older_bytes) = (HashMap::new(), 0);
        }
        // Subtract the size of any replaced entry: two readers may have parsed the same schema at once.
        self.younger_bytes += bytes;
        self.younger_bytes -= self.younger.insert(key, (schema, bytes)).map_or(0, |(_, replaced)| replaced);
    }
}

/// The cache of parsed schemas, shared by concurrent requests.
#[derive(Debug, Default)]
pub(crate) struct SchemaCache(Mutex<TwoGenerationCache>);

impl SchemaCache {
    pub(crate) fn retained_bytes(&self) -> usize {
        let cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cache.younger_bytes + cache.older_bytes
    }

    /// Returns the parsed form of a definition stored under `subject`.
    pub(crate) fn schema(&self, store: &Store, subject: &str, definition: &Definition) -> ParseResult {
        let context = if definition.references.is_empty() { "" } else { QualifiedName::parse(subject).context };
        let key = (definition.guid, context.into());
        let generation = store.generation();
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(schema) = cache.get(&key, generation) {
            return schema;
        }
        // Release the lock while parsing.
        drop(cache);
        let schema = imports(store, subject, &definition.references, Strictness::Stored)
            .and_then(|imports| parse(&definition.schema_type, &definition.text, &imports, Strictness::Stored));
        let bytes =
            schema.as_ref().map_or_else(|error| allocation_bytes(error.0.capacity()), |schema| schema.retained_bytes());
        let bytes = bytes + ENTRY_BYTES + allocation_bytes(context.len());
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cache.put(key, schema.clone(), bytes);
        schema
    }
}

/// Parses a schema of any supported type.
pub(crate) fn parse(schema_type: &SchemaType, text: &str, imports: &[Import], strictness: Strictness) -> ParseResult {
    match schema_type {
        SchemaType::Supported(kind) => Schema::parse(*kind, text, imports, strictness).map(Arc::new),
        SchemaType::Unsupported(name) => Err(SchemaError(format!("Invalid schema type {name}"))),
    }
}

/// Resolves a reference to its subject and version.
pub(crate) fn resolve_reference<'a>(
    store: &'a Store,
    subject: &str,
    reference: &Reference,
    strictness: Strictness,
) -> Option<(String, &'a Version)> {
    let target = qualify_relative_to(subject, &reference.subject);
    let version = match u32::try_from(reference.version) {
        Ok(number) => {
            store.version(&target, number).filter(|version| version.is_live() || strictness == Strictness::Stored)
        }
        Err(_) => store.latest(&target).filter(|_| reference.version == -1),
    };
    Some((target, version?))
}

/// Returns the transitive references of a schema, with dependencies before their dependents.
pub(crate) fn imports(
    store: &Store,
    subject: &str,
    references: &[Reference],
    strictness: Strictness,
) -> Result<Vec<Import>, SchemaError> {
    let mut imports = Vec::new();
    let mut names = HashSet::new();
    let (mut bytes, mut names_bytes) = (0, 0);
    let mut stack = vec![(subject.to_owned(), references, None::<Import>)];
    while let Some((parent, rest, _)) = stack.last_mut() {
        let Some((reference, after)) = rest.split_first() else {
            imports.extend(stack.pop().and_then(|(_, _, import)| import));
            continue;
        };
        *rest = after;
        if !names.insert(reference.name.as_str()) {
            continue;
        }
        let Some((target, version)) = resolve_reference(store, parent, reference, strictness) else {
            let Reference { subject, version, .. } = reference;
            let subject = qualify_relative_to(parent, subject);
            return Err(SchemaError(format!(
                "No schema reference found for subject \"{subject}\" and version {version}"
            )));
        };
        bytes += version.definition.text.len();
        names_bytes += reference.name.len();
        if names.len() > REFERENCES_MAX || bytes.max(names_bytes) > TEXT_MAX_BYTES {
            let limits = format!("{REFERENCES_MAX} schemas and {TEXT_MAX_BYTES} bytes");
            return Err(SchemaError(format!("the schema's references exceed the total limit of {limits}")));
        }
        let import = Import { name: reference.name.clone(), text: version.definition.text.to_string() };
        stack.push((target, &version.definition.references, Some(import)));
    }
    Ok(imports)
}
