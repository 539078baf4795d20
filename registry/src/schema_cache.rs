//! Caches recently parsed schemas and resolves their references. The store holds only schema text.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError};

use schemas::{Import, Invalid, Schema, Strictness, TEXT_MAX_BYTES, allocation_bytes};

use crate::definition::{Definition, Guid, Reference, SchemaType};
use crate::store::{Store, Version};
use crate::subject::{Name, as_seen_from};

/// The maximum number of transitive references of a schema.
const REFERENCES_MAX: usize = 1000;
/// Half of the cache's memory. One larger schema is also kept, because consecutive records of a topic need it
/// repeatedly.
const HALF_BYTES: usize = 3 * 1024 * 1024;
/// The overhead per entry: its share of the table, and its `Arc`.
const ENTRY_BYTES: usize = 256;

type Understood = Result<Arc<Schema>, Invalid>;
/// Includes the context, because references resolve differently in each context.
type CacheKey = (Guid, Box<str>);

/// A two-generation cache. When the younger half is full, the older half is dropped. A hit in the older half moves the
/// entry to the younger.
#[derive(Debug, Default)]
struct Halves {
    younger: HashMap<CacheKey, (Understood, usize)>,
    younger_bytes: usize,
    older: HashMap<CacheKey, (Understood, usize)>,
    older_bytes: usize,
    generation: u64,
}

impl Halves {
    fn get(&mut self, key: &CacheKey, generation: u64) -> Option<Understood> {
        if self.generation != generation {
            *self = Halves { generation, ..Halves::default() };
        }
        if let Some((schema, _)) = self.younger.get(key) {
            return Some(schema.clone());
        }
        let (schema, bytes) = self.older.remove(key)?;
        self.older_bytes -= bytes;
        self.put(key.clone(), schema.clone(), bytes);
        Some(schema)
    }

    fn put(&mut self, key: CacheKey, schema: Understood, bytes: usize) {
        if self.younger_bytes + bytes > HALF_BYTES {
            self.older = std::mem::take(&mut self.younger);
            self.older_bytes = std::mem::take(&mut self.younger_bytes);
        }
        if bytes > HALF_BYTES && self.older_bytes > HALF_BYTES {
            (self.older, self.older_bytes) = (HashMap::new(), 0);
        }
        // Two readers may have parsed the same schema at once.
        self.younger_bytes += bytes;
        self.younger_bytes -= self.younger.insert(key, (schema, bytes)).map_or(0, |(_, replaced)| replaced);
    }
}

/// The cache of parsed schemas, shared by concurrent requests.
#[derive(Debug, Default)]
pub(crate) struct SchemaCache(Mutex<Halves>);

impl SchemaCache {
    pub(crate) fn retained_bytes(&self) -> usize {
        let halves = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        halves.younger_bytes + halves.older_bytes
    }

    /// Returns the parsed form of a definition stored under `subject`.
    pub(crate) fn schema(&self, store: &Store, subject: &str, definition: &Definition) -> Understood {
        let context = if definition.references.is_empty() { "" } else { Name::parse(subject).context };
        let key = (definition.guid, context.into());
        let generation = store.generation();
        let mut halves = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(schema) = halves.get(&key, generation) {
            return schema;
        }
        // Release the lock while parsing.
        drop(halves);
        let schema = imports(store, subject, &definition.references, Strictness::Known)
            .and_then(|imports| parse(&definition.schema_type, &definition.text, &imports, Strictness::Known));
        let bytes =
            schema.as_ref().map_or_else(|why| allocation_bytes(why.0.capacity()), |schema| schema.retained_bytes());
        let bytes = bytes + ENTRY_BYTES + allocation_bytes(context.len());
        let mut halves = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        halves.put(key, schema.clone(), bytes);
        schema
    }
}

/// Parses a schema of any supported type.
pub(crate) fn parse(schema_type: &SchemaType, text: &str, imports: &[Import], strictness: Strictness) -> Understood {
    match schema_type {
        SchemaType::Known(kind) => Schema::parse(*kind, text, imports, strictness).map(Arc::new),
        SchemaType::Foreign(name) => Err(Invalid(format!("Invalid schema type {name}"))),
    }
}

/// Resolves a reference to its subject and version.
pub(crate) fn referenced<'a>(
    store: &'a Store,
    subject: &str,
    reference: &Reference,
    strictness: Strictness,
) -> Option<(String, &'a Version)> {
    let target = as_seen_from(subject, &reference.subject);
    let version = match u32::try_from(reference.version) {
        Ok(number) => {
            store.version(&target, number).filter(|version| version.is_live() || strictness == Strictness::Known)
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
) -> Result<Vec<Import>, Invalid> {
    let mut imports = Vec::new();
    let mut names = HashSet::new();
    let (mut bytes, mut names_bytes) = (0, 0);
    let mut open = vec![(subject.to_owned(), references, None::<Import>)];
    while let Some((parent, rest, _)) = open.last_mut() {
        let Some((reference, after)) = rest.split_first() else {
            imports.extend(open.pop().and_then(|(_, _, import)| import));
            continue;
        };
        *rest = after;
        if !names.insert(reference.name.as_str()) {
            continue;
        }
        let Some((target, version)) = referenced(store, parent, reference, strictness) else {
            let Reference { subject, version, .. } = reference;
            let subject = as_seen_from(parent, subject);
            return Err(Invalid(format!("No schema reference found for subject \"{subject}\" and version {version}")));
        };
        bytes += version.definition.text.len();
        names_bytes += reference.name.len();
        if names.len() > REFERENCES_MAX || bytes.max(names_bytes) > TEXT_MAX_BYTES {
            let limits = format!("{REFERENCES_MAX} schemas and {TEXT_MAX_BYTES} bytes");
            return Err(Invalid(format!("the schema's references exceed the total limit of {limits}")));
        }
        let import = Import { name: reference.name.clone(), text: version.definition.text.to_string() };
        open.push((target, &version.definition.references, Some(import)));
    }
    Ok(imports)
}
