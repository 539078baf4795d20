//! The stored associations, their indexes, and their ASSOC records in `_schemas`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use schemas::allocation_bytes;

use crate::heap_size::{text_bytes, tree_entry_bytes, tree_root_bytes};
use crate::json::{Fields, ObjectBuilder};

/// Whether an association owns its subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lifecycle {
    Strong,
    Weak,
}

impl Lifecycle {
    pub(super) fn from_name(name: &str) -> Option<Lifecycle> {
        [Lifecycle::Strong, Lifecycle::Weak].into_iter().find(|lifecycle| lifecycle.name() == name)
    }

    pub(super) fn name(self) -> &'static str {
        if self == Lifecycle::Strong { "STRONG" } else { "WEAK" }
    }
}

/// The key of an association's record. Responses list associations in the order of their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct AssociationKey {
    pub(super) resource_name: String,
    pub(super) resource_namespace: String,
    pub(super) resource_type: String,
    /// `key` or `value`.
    pub(super) association_type: String,
    pub(super) subject: String,
}

impl AssociationKey {
    pub(crate) fn read(fields: Fields<'_>, subject: String) -> Option<AssociationKey> {
        let text = |name| fields.text(name).ok().flatten().filter(|text| !text.is_empty());
        Some(AssociationKey {
            resource_name: text("resourceName")?,
            resource_namespace: text("resourceNamespace")?,
            resource_type: text("resourceType")?,
            association_type: text("associationType")?,
            subject,
        })
    }

    pub(crate) fn write<'a>(&self, object: &'a mut ObjectBuilder) -> &'a mut ObjectBuilder {
        object.text("resourceName", &self.resource_name).text("resourceNamespace", &self.resource_namespace);
        object.text("resourceType", &self.resource_type).text("associationType", &self.association_type);
        object.text("subject", &self.subject)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Association {
    pub(super) key: Arc<AssociationKey>,
    pub(super) guid: String,
    /// Tells apart topics that had the same name at different times. The client chooses it.
    pub(super) resource_id: String,
    pub(super) lifecycle: Lifecycle,
    /// A frozen association cannot be changed, and can be deleted only with its subject.
    pub(super) is_frozen: bool,
    /// Both times come from record timestamps, so they are `None` for an association that is not stored yet.
    pub(super) created_ms: Option<i64>,
    pub(super) updated_ms: Option<i64>,
}

impl Association {
    fn read(key: AssociationKey, fields: Fields<'_>, timestamp_ms: i64) -> Option<Association> {
        let text = |name| fields.text(name).ok().flatten();
        Some(Association {
            key: Arc::new(key),
            guid: text("guid")?,
            resource_id: text("resourceId")?,
            lifecycle: Lifecycle::from_name(&text("lifecycle")?)?,
            is_frozen: fields.flag("frozen").ok()?.unwrap_or(false),
            created_ms: text("createTs").and_then(|digits| digits.parse().ok()).or(Some(timestamp_ms)),
            updated_ms: Some(timestamp_ms),
        })
    }

    /// The value of its record. An update repeats the creation time, because compaction removes the first record.
    pub(super) fn record_value(&self) -> String {
        let mut object = ObjectBuilder::new();
        self.write_resource(object.text("guid", &self.guid).text("tenant", "default"));
        object.text("subject", &self.key.subject).text("lifecycle", self.lifecycle.name());
        object.value("frozen", self.is_frozen).optional("createTs", self.created_ms).finish()
    }

    /// Serializes it for the response to a lookup.
    pub(super) fn json(&self) -> String {
        let mut object = ObjectBuilder::new();
        self.write_resource(object.text("subject", &self.key.subject).text("guid", &self.guid));
        object.text("lifecycle", self.lifecycle.name()).value("frozen", self.is_frozen);
        object.optional("createTs", self.created_ms).optional("updateTs", self.updated_ms).finish()
    }

    /// Serializes it for a response that names the resource once for all of its associations.
    pub(super) fn summary_json(&self, schema_json: Option<&str>) -> String {
        let mut object = ObjectBuilder::new();
        object.text("subject", &self.key.subject).text("associationType", &self.key.association_type);
        object.text("lifecycle", self.lifecycle.name()).value("frozen", self.is_frozen);
        object.optional("schema", schema_json).finish()
    }

    fn write_resource(&self, object: &mut ObjectBuilder) {
        let key = &self.key;
        object.text("resourceName", &key.resource_name).text("resourceNamespace", &key.resource_namespace);
        object.text("resourceId", &self.resource_id).text("resourceType", &key.resource_type);
        object.text("associationType", &key.association_type);
    }

    /// The memory of the association and its index entries.
    fn retained_bytes(&self) -> usize {
        let AssociationKey { resource_name, resource_namespace, resource_type, association_type, subject } = &*self.key;
        let once = [resource_name, resource_namespace, resource_type, association_type, &self.guid].map(String::as_str);
        let twice = text_bytes(subject) + text_bytes(&self.resource_id);
        let entries = tree_entry_bytes::<(Arc<AssociationKey>, Association)>() + 2 * tree_entry_bytes::<IndexEntry>();
        let key = allocation_bytes(16 + size_of::<AssociationKey>());
        entries + key + once.map(text_bytes).iter().sum::<usize>() + 2 * twice
    }
}

type IndexEntry = (String, Arc<AssociationKey>);

/// All associations, by resource name, resource ID and subject.
#[derive(Debug, Default)]
pub(crate) struct AssociationIndex {
    by_key: BTreeMap<Arc<AssociationKey>, Association>,
    by_resource_id: BTreeSet<IndexEntry>,
    by_subject: BTreeSet<IndexEntry>,
    entries_bytes: usize,
}

impl AssociationIndex {
    /// Applies a record. `value` is `None` for a tombstone. A malformed value is skipped.
    pub(crate) fn apply(&mut self, key: AssociationKey, value: Option<Fields<'_>>, timestamp_ms: i64) {
        let Some(fields) = value else {
            self.remove(&key);
            return;
        };
        let Some(mut association) = Association::read(key, fields, timestamp_ms) else { return };
        if let Some(old) = self.remove(&association.key).filter(|old| old.guid == association.guid) {
            association.created_ms = old.created_ms;
        }
        let key = Arc::clone(&association.key);
        self.entries_bytes += association.retained_bytes();
        self.by_resource_id.insert((association.resource_id.clone(), Arc::clone(&key)));
        self.by_subject.insert((key.subject.clone(), Arc::clone(&key)));
        self.by_key.insert(key, association);
    }

    fn remove(&mut self, key: &AssociationKey) -> Option<Association> {
        let old = self.by_key.remove(key)?;
        self.by_resource_id.remove(&(old.resource_id.clone(), Arc::clone(&old.key)));
        self.by_subject.remove(&(key.subject.clone(), Arc::clone(&old.key)));
        self.entries_bytes -= old.retained_bytes();
        Some(old)
    }

    /// An upper estimate of the heap memory that the index uses.
    pub(crate) fn retained_bytes(&self) -> usize {
        let roots = tree_root_bytes::<(Arc<AssociationKey>, Association)>() + 2 * tree_root_bytes::<IndexEntry>();
        roots + self.entries_bytes
    }

    /// Returns an upper bound on the memory that the associations in `added` would add to this index.
    pub(crate) fn growth_bytes(&self, added: &AssociationIndex) -> usize {
        let replaced = added.by_key.keys().filter_map(|key| self.by_key.get(key)).map(Association::retained_bytes);
        added.entries_bytes.saturating_sub(replaced.sum())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Association> {
        self.by_key.values()
    }

    pub(super) fn of_resource_name(&self, name: &str) -> impl Iterator<Item = &Association> {
        let first = AssociationKey { resource_name: name.to_owned(), ..AssociationKey::default() };
        let from_here = self.by_key.range::<AssociationKey, _>(first..).map(|(_, association)| association);
        from_here.take_while(move |association| association.key.resource_name == name)
    }

    pub(super) fn of_resource_id(&self, id: &str) -> impl Iterator<Item = &Association> {
        self.find(&self.by_resource_id, id)
    }

    pub(super) fn of_subject(&self, subject: &str) -> impl Iterator<Item = &Association> {
        self.find(&self.by_subject, subject)
    }

    pub(crate) fn has_subject(&self, subject: &str) -> bool {
        self.of_subject(subject).next().is_some()
    }

    fn find<'a>(&'a self, index: &'a BTreeSet<IndexEntry>, text: &str) -> impl Iterator<Item = &'a Association> {
        let from_here = index.range((text.to_owned(), Arc::default())..);
        from_here.take_while(move |(other, _)| other == text).filter_map(|(_, key)| self.by_key.get(key))
    }
}
