//! The registry state built from the schemas topic: subjects, versions, configs, modes and associations. It changes
//! only by applying that topic's records.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::Arc;

use schemas::allocation_bytes;
use schemas::json_parser::Value;

use crate::Record;
use crate::associations::AssociationIndex;
use crate::config::{Config, Mode};
use crate::context::{Context, IdUser};
use crate::heap_size::{table_entry_bytes, text_bytes, tree_entry_bytes, tree_root_bytes};
use crate::json::Fields;
use crate::stored_schema::{Definition, Guid};
use crate::subject::{DEFAULT_CONTEXT, GLOBAL_SCOPE, QualifiedName, is_within, qualify_relative_to};
use crate::topic_records::{Key, SchemaValue, read_id, read_ids};

/// Whether a version is soft-deleted, and by which record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Deletion {
    Live,
    /// Deleted by the `deleted` flag in the version's own record in the schemas topic.
    ByVersion,
    /// Deleted only by a DELETE_SUBJECT record. Compaction keeps only the subject's latest DELETE_SUBJECT record, so
    /// any later one must cover this version too.
    BySubject,
}

/// One version of a subject.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) number: u32,
    pub(crate) id: u32,
    pub(crate) definition: Arc<Definition>,
    pub(crate) timestamp_ms: i64,
    pub(crate) deletion: Deletion,
    /// Whether Karapace wrote this version. Karapace stores a different text than clients send: it sorts JSON keys and
    /// has its own Protobuf formatting.
    pub(crate) is_from_karapace: bool,
}

impl Version {
    pub(crate) fn is_live(&self) -> bool {
        self.deletion == Deletion::Live
    }
}

/// Identifies a schema version by its subject name and version number.
type SubjectVersion<Name> = (Name, u32);

/// The registry's in-memory state.
#[derive(Debug, Default)]
pub(crate) struct Store {
    /// The versions of each subject in ascending order, by qualified name.
    subjects: HashMap<Arc<str>, Vec<Version>>,
    /// The keys of `subjects`, sorted.
    names: BTreeSet<Arc<str>>,
    contexts: BTreeMap<Arc<str>, Context>,
    /// The contexts that have a CONTEXT record in the schemas topic. The default context never has one.
    named_contexts: BTreeSet<String>,
    configs: BTreeMap<String, Config>,
    modes: BTreeMap<String, Mode>,
    associations: AssociationIndex,
    /// For each referenced version, the versions that refer to it.
    referrers: HashMap<SubjectVersion<String>, BTreeSet<SubjectVersion<Arc<str>>>>,
    /// The raw bytes of live record keys that other registries serialized differently from Ottla. Compaction compares
    /// keys byte for byte, so each serialization needs its own tombstone.
    foreign_keys: HashMap<Key, Vec<Vec<u8>>>,
    /// Incremented whenever a schema reference may resolve to a different schema than before, to invalidate the cache
    /// of parsed schemas.
    generation: u64,
    /// An upper estimate of the memory of all entries except associations.
    entries_bytes: usize,
}

impl Store {
    pub(crate) fn apply(&mut self, timestamp_ms: i64, key_bytes: &[u8], value: Option<&[u8]>) {
        let Some(key) = Key::read(key_bytes) else { return };
        // Karapace writes an empty value as a tombstone.
        let value = value.filter(|value| !value.is_empty());
        let text = value.map(std::str::from_utf8);
        let document = match text {
            None => None,
            Some(text) => match text.ok().and_then(|text| Value::parse(text).ok()) {
                Some(document) => Some(document),
                None => return,
            },
        };
        let fields = document.as_ref().and_then(|document| Fields::from_value(document, "a value").ok());
        if document.is_some() && fields.is_none() {
            return;
        }
        self.track_key_encoding(&key, key_bytes, fields.is_some());
        match key {
            Key::Schema { subject, version } => self.apply_schema(&subject, version, timestamp_ms, fields),
            Key::Config { scope } => match fields.map(|fields| Config::read(fields, "compatibilityLevel")) {
                None => self.set_config(&scope, None),
                Some(Ok(config)) => self.set_config(&scope, Some(config)),
                Some(Err(_)) => {}
            },
            Key::Mode { scope } => match fields.map(|fields| fields.text("mode").ok().flatten()) {
                None => self.set_mode(&scope, None),
                Some(name) => {
                    if let Some(mode) = name.and_then(|name| Mode::from_name(&name)) {
                        self.set_mode(&scope, Some(mode));
                    }
                }
            },
            Key::DeleteSubject { subject } => {
                let last =
                    fields.and_then(|fields| fields.number("version").ok()?).and_then(|last| last.try_into().ok());
                self.delete_versions(&subject, last.unwrap_or(0));
            }
            Key::ClearSubject { scope } if fields.is_some() => self.purge_soft_deleted(&scope),
            Key::ClearSubject { .. } => {}
            Key::Context { context } => {
                let bytes = tree_entry_bytes::<String>() + text_bytes(&context);
                match fields {
                    Some(_) => self.entries_bytes += if self.named_contexts.insert(context) { bytes } else { 0 },
                    None => self.entries_bytes -= if self.named_contexts.remove(&context) { bytes } else { 0 },
                }
            }
            Key::Association(key) => self.associations.apply(*key, fields, timestamp_ms),
            Key::LastId { scope } => {
                self.context_mut(QualifiedName::parse(&scope).context).apply(fields.map(read_ids).unwrap_or_default());
            }
        }
    }

    fn set_config(&mut self, scope: &str, config: Option<Config>) {
        self.entries_bytes -= self.configs.remove(scope).map_or(0, |old| config_bytes(scope, &old));
        if let Some(config) = config {
            self.entries_bytes += config_bytes(scope, &config);
            self.configs.insert(scope.to_owned(), config);
        }
    }

    fn set_mode(&mut self, scope: &str, mode: Option<Mode>) {
        self.entries_bytes -= self.modes.remove(scope).map_or(0, |_| mode_bytes(scope));
        if let Some(mode) = mode {
            self.entries_bytes += mode_bytes(scope);
            self.modes.insert(scope.to_owned(), mode);
        }
    }

    fn track_key_encoding(&mut self, key: &Key, bytes: &[u8], has_value: bool) {
        if let Some(encodings) = self.foreign_keys.get_mut(key) {
            self.entries_bytes -=
                encodings.extract_if(.., |encoding| encoding == bytes).count() * key_encoding_bytes(bytes);
            if encodings.is_empty() {
                self.foreign_keys.remove(key);
                shrink_if_sparse(&mut self.foreign_keys);
            }
        }
        if has_value && key.bytes() != bytes {
            self.entries_bytes += key_encoding_bytes(bytes);
            self.foreign_keys.entry(key.clone()).or_default().push(bytes.to_vec());
        }
    }

    fn apply_schema(&mut self, subject: &str, version: u32, timestamp_ms: i64, fields: Option<Fields<'_>>) {
        let Some(fields) = fields else {
            self.remove_version(subject, version);
            return;
        };
        let Some(SchemaValue { id, definition, is_deleted, is_from_karapace }) = SchemaValue::read(fields) else {
            // Reserve the ID of an unreadable schema. Earlier releases acknowledged some schemas whose records cannot
            // be read, so a client may have used the ID.
            if let Some(id) = read_id(fields, "id") {
                self.context_mut(QualifiedName::parse(subject).context).mark_issued(id);
            }
            return;
        };
        let context = self.context(subject);
        // Ignore the record if another version already uses its ID for a different schema text. Otherwise data that was
        // serialized with the first schema would become unreadable.
        let is_taken = context.is_some_and(|context| {
            let mut others = context.id_users(id).filter(|user| **user.subject != *subject || user.version != version);
            others.any(|user| user.definition.text != definition.text)
        });
        if is_taken {
            return;
        }
        let known = self.shared_definition(subject, &definition).cloned();
        let deletion = if is_deleted { Deletion::ByVersion } else { Deletion::Live };
        let definition = known.unwrap_or_else(|| Arc::new(definition));
        self.put_version(
            subject,
            Version { number: version, id, definition, timestamp_ms, deletion, is_from_karapace },
        );
    }

    /// An equal definition that the store already holds.
    fn shared_definition(&self, subject: &str, definition: &Definition) -> Option<&Arc<Definition>> {
        [self.context(subject), self.contexts.get(DEFAULT_CONTEXT)].into_iter().flatten().find_map(|context| {
            let id = context.id_of(definition.guid)?;
            context.id_users(id).map(|user| user.definition).find(|known| ***known == *definition)
        })
    }

    fn put_version(&mut self, subject: &str, version: Version) {
        let versions = self.subjects.get_mut(subject).map_or(&mut [][..], Vec::as_mut_slice);
        if let Ok(at) = versions.binary_search_by_key(&version.number, |old| old.number)
            && let old = &mut versions[at]
            && old.id == version.id
            && old.definition == version.definition
        {
            *old = Version { definition: Arc::clone(&old.definition), ..version };
            return;
        }
        // Count the definition's memory only if no other version shares it. The reference count shows that, because
        // requests never hold a definition while a record is applied.
        if Arc::strong_count(&version.definition) == 1 {
            self.entries_bytes += version.definition.retained_bytes();
        }
        self.remove_version(subject, version.number);
        self.entries_bytes += version_bytes(subject, &version.definition);
        let name = self.subjects.get_key_value(subject).map(|(name, _)| Arc::clone(name));
        let name = name.unwrap_or_else(|| {
            let name = Arc::from(subject);
            self.names.insert(Arc::clone(&name));
            self.entries_bytes += subject_bytes(subject);
            name
        });
        self.context_mut(QualifiedName::parse(subject).context).add(
            version.id,
            &name,
            version.number,
            &version.definition,
        );
        for reference in &version.definition.references {
            let Ok(target) = u32::try_from(reference.version) else { continue };
            let target = (qualify_relative_to(subject, &reference.subject), target);
            self.referrers.entry(target).or_default().insert((Arc::clone(&name), version.number));
        }
        let versions = self.subjects.entry(name).or_default();
        // Grow the vector in smaller steps than the default doubling, because there are many subjects and most have few
        // versions.
        if versions.len() == versions.capacity() {
            versions.reserve_exact(if versions.len() < 4 { 1 } else { versions.len() / 2 });
        }
        versions.insert(versions.partition_point(|other| other.number < version.number), version);
    }

    fn remove_version(&mut self, subject: &str, number: u32) {
        let Some((name, versions)) = self.subjects.get_key_value(subject) else { return };
        let Ok(at) = versions.binary_search_by_key(&number, |version| version.number) else { return };
        let name = Arc::clone(name);
        let Some(versions) = self.subjects.get_mut(subject) else { return };
        let version = versions.remove(at);
        if versions.len() < versions.capacity() / 2 {
            versions.shrink_to_fit();
        }
        if versions.is_empty() {
            self.subjects.remove(subject);
            self.names.remove(subject);
            self.entries_bytes -= subject_bytes(subject);
            shrink_if_sparse(&mut self.subjects);
        }
        self.generation += 1;
        self.context_mut(QualifiedName::parse(subject).context).remove(version.id, &name, number);
        self.entries_bytes -= version_bytes(subject, &version.definition);
        if Arc::strong_count(&version.definition) == 1 {
            self.entries_bytes -= version.definition.retained_bytes();
        }
        for reference in &version.definition.references {
            let Ok(target) = u32::try_from(reference.version) else { continue };
            let target = (qualify_relative_to(subject, &reference.subject), target);
            if let Some(referrers) = self.referrers.get_mut(&target) {
                referrers.remove(&(Arc::clone(&name), number));
                if referrers.is_empty() {
                    self.referrers.remove(&target);
                    shrink_if_sparse(&mut self.referrers);
                }
            }
        }
    }

    fn delete_versions(&mut self, subject: &str, last: u32) {
        let versions = self.subjects.get_mut(subject).map_or(&mut [][..], Vec::as_mut_slice);
        for version in versions.iter_mut().filter(|version| version.number <= last && version.is_live()) {
            version.deletion = Deletion::BySubject;
        }
    }

    fn purge_soft_deleted(&mut self, scope: &str) {
        let scope = if scope.is_empty() { GLOBAL_SCOPE } else { scope };
        let deleted: Vec<(Arc<str>, u32)> = self
            .subjects_within(scope)
            .flat_map(|(name, versions)| {
                let deleted = versions.iter().filter(|version| !version.is_live());
                deleted.map(|version| (Arc::clone(name), version.number))
            })
            .collect();
        for (subject, version) in deleted {
            self.remove_version(&subject, version);
        }
    }

    fn context_mut(&mut self, context: &str) -> &mut Context {
        if !self.contexts.contains_key(context) {
            self.entries_bytes += Context::base_bytes(context);
            self.contexts.insert(Arc::from(context), Context::default());
        }
        self.contexts.entry(Arc::from(context)).or_default()
    }
}

/// Shrinks a hash map that is mostly empty. Memory use is estimated per entry, so unused capacity would go uncounted.
fn shrink_if_sparse<K: Eq + std::hash::Hash, V>(table: &mut HashMap<K, V>) {
    if table.len() < table.capacity() / 5 * 2 {
        table.shrink_to_fit();
    }
}

fn subject_bytes(subject: &str) -> usize {
    let entries = table_entry_bytes::<(Arc<str>, Vec<Version>)>() + tree_entry_bytes::<Arc<str>>();
    entries + allocation_bytes(16 + subject.len())
}

/// The estimated memory of a subject version. It excludes the schema definition, which several versions may share.
fn version_bytes(subject: &str, definition: &Definition) -> usize {
    let context_bytes = QualifiedName::parse(subject).context.len() + 2;
    let referrers = definition.references.iter().map(|reference| {
        let entry = table_entry_bytes::<(SubjectVersion<String>, BTreeSet<SubjectVersion<Arc<str>>>)>();
        entry
            + tree_root_bytes::<SubjectVersion<Arc<str>>>()
            + 2 * allocation_bytes(context_bytes + reference.subject.len())
    });
    size_of::<Version>() * 5 / 2 + Context::id_user_bytes() + referrers.sum::<usize>()
}

fn config_bytes(scope: &str, config: &Config) -> usize {
    tree_entry_bytes::<(String, Config)>() + text_bytes(scope) + config.heap_bytes()
}

fn mode_bytes(scope: &str) -> usize {
    tree_entry_bytes::<(String, Mode)>() + text_bytes(scope)
}

fn key_encoding_bytes(encoding: &[u8]) -> usize {
    table_entry_bytes::<(Key, Vec<Vec<u8>>)>() + 4 * size_of::<Vec<u8>>() + 2 * allocation_bytes(encoding.len())
}

/// Memory accounting.
impl Store {
    /// The estimated memory of an empty store: the root nodes of its B-trees and its hash tables at their minimum size.
    const BASE_BYTES: usize = 16 * 1024;

    /// An upper estimate of the heap memory that the store uses.
    pub(crate) fn retained_bytes(&self) -> usize {
        Store::BASE_BYTES + self.entries_bytes + self.associations.retained_bytes()
    }

    /// Builds a store from only these records.
    pub(crate) fn from_records(records: &[Record]) -> Store {
        let mut store = Store::default();
        records.iter().for_each(|record| store.apply(0, &record.key, record.value.as_deref()));
        store
    }

    /// Returns an upper bound on the increase of [`Store::retained_bytes`] from applying these records.
    pub(crate) fn growth_bytes(&self, records: &[Record]) -> usize {
        let added = Store::from_records(records);
        // `added` counts every entry as new. Subtract those that this store already has, because they replace an
        // existing entry or share its memory.
        let configs = added.configs().filter_map(|(scope, _)| Some(config_bytes(scope, self.config(scope)?)));
        let modes = added.modes().filter(|scope| self.mode(scope).is_some()).map(mode_bytes);
        let contexts = added.contexts.keys().filter(|name| self.contexts.contains_key(*name));
        let subjects = added.subjects.iter().map(|(name, versions)| {
            let shared = versions.iter().filter_map(|version| self.shared_definition(name, &version.definition));
            let subject = if self.subjects.contains_key(name) { subject_bytes(name) } else { 0 };
            subject + shared.map(|definition| definition.retained_bytes()).sum::<usize>()
        });
        let present = configs.chain(modes).chain(contexts.map(|name| Context::base_bytes(name))).chain(subjects);
        added.entries_bytes.saturating_sub(present.sum()) + self.associations.growth_bytes(&added.associations)
    }
}

/// Queries.
impl Store {
    /// Returns the subject's context, if it has ever been used.
    pub(crate) fn context(&self, subject: &str) -> Option<&Context> {
        self.contexts.get(QualifiedName::parse(subject).context)
    }

    /// The contexts that have a CONTEXT record, and are therefore searched and listed. Excludes the default context.
    pub(crate) fn named_contexts(&self) -> impl Iterator<Item = &str> {
        self.named_contexts.iter().map(String::as_str)
    }

    pub(crate) fn is_named_context(&self, context: &str) -> bool {
        self.named_contexts.contains(context)
    }

    /// All versions of a subject in ascending order, including soft-deleted ones.
    pub(crate) fn versions(&self, subject: &str) -> &[Version] {
        self.subjects.get(subject).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn version(&self, subject: &str, number: u32) -> Option<&Version> {
        let versions = self.versions(subject);
        versions.binary_search_by_key(&number, |version| version.number).ok().map(|at| &versions[at])
    }

    pub(crate) fn latest(&self, subject: &str) -> Option<&Version> {
        self.versions(subject).iter().rev().find(|version| version.is_live())
    }

    /// All subjects, ordered by qualified name.
    pub(crate) fn subjects(&self) -> impl Iterator<Item = (&Arc<str>, &Vec<Version>)> {
        self.names.iter().filter_map(|name| self.subjects.get_key_value(name))
    }

    /// Returns the subjects that `scope` covers: that one subject if it is a subject name, or all subjects in the
    /// context if it is a context name.
    pub(crate) fn subjects_within(&self, scope: &str) -> impl Iterator<Item = (&Arc<str>, &Vec<Version>)> {
        let parts = QualifiedName::parse(scope);
        let is_range = !parts.is_in_default_context() && parts.context != crate::subject::GLOBAL_CONTEXT;
        let start = if is_range || !parts.subject.is_empty() { scope } else { "" };
        let is_bounded = !start.is_empty();
        let names = self.names.range::<str, _>((Bound::Included(start), Bound::Unbounded));
        let names = names.take_while(move |name| !is_bounded || name.starts_with(scope));
        names.filter(move |name| is_within(name, scope)).filter_map(|name| self.subjects.get_key_value(name))
    }

    /// Whether a subject or context has any versions.
    pub(crate) fn has_subject(&self, scope: &str, with_deleted: bool) -> bool {
        let is_included = |version: &Version| with_deleted || version.is_live();
        self.subjects_within(scope).any(|(_, versions)| versions.iter().any(is_included))
    }

    /// Returns the versions that use `id` in the context of `subject`.
    pub(crate) fn id_users(&self, subject: &str, id: u32) -> impl Iterator<Item = IdUser<'_>> {
        self.context(subject).into_iter().flat_map(move |context| context.id_users(id))
    }

    pub(crate) fn id_of(&self, subject: &str, guid: Guid) -> Option<u32> {
        self.context(subject)?.id_of(guid)
    }

    /// Returns the versions that refer to a version.
    pub(crate) fn referrers(
        &self,
        subject: &str,
        version: u32,
        with_deleted: bool,
    ) -> impl Iterator<Item = (&str, &Version)> {
        let referrers = self.referrers.get(&(subject.to_owned(), version)).into_iter().flatten();
        let versions = referrers.filter_map(|(name, number)| Some((&**name, self.version(name, *number)?)));
        versions.filter(move |(_, version)| with_deleted || version.is_live())
    }

    /// Returns the config set for exactly this subject, context or global scope, without inheriting from a wider scope.
    pub(crate) fn config(&self, scope: &str) -> Option<&Config> {
        self.configs.get(scope)
    }

    /// All configs, each with its scope: the subject or context that it applies to, or the global scope.
    pub(crate) fn configs(&self) -> impl Iterator<Item = (&str, &Config)> {
        self.configs.iter().map(|(scope, config)| (scope.as_str(), config))
    }

    pub(crate) fn mode(&self, scope: &str) -> Option<Mode> {
        self.modes.get(scope).copied()
    }

    /// The scopes (subjects, contexts or the global scope) for which a mode is set.
    pub(crate) fn modes(&self) -> impl Iterator<Item = &str> {
        self.modes.keys().map(String::as_str)
    }

    /// Returns the tombstones that delete `key` from the topic. Other registries serialize keys differently and
    /// compaction compares bytes, so each serialization that is live in the topic gets its own tombstone.
    pub(crate) fn tombstones(&self, key: &Key) -> Vec<Record> {
        let foreign = self.foreign_keys.get(key).into_iter().flatten();
        let foreign = foreign.map(|encoding| Record { key: encoding.clone(), value: None });
        std::iter::once(key.tombstone()).chain(foreign).collect()
    }

    pub(crate) fn associations(&self) -> &AssociationIndex {
        &self.associations
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }
}
