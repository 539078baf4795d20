//! Tracks the schema IDs of a context, which is a namespace of subjects and IDs: the versions that use each ID, and the
//! next ID to assign.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use schemas::allocation_bytes;

use crate::heap_size::{tree_entry_bytes, tree_root_bytes};
use crate::stored_schema::{Definition, Guid};

/// Clients parse IDs as signed 32-bit integers.
const ID_MAX: u32 = i32::MAX.cast_unsigned();

/// The part of a context's schema ID state that is stored in a separate record of `_schemas`, because compaction can
/// remove the schema records from which it could be derived.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct IdRecord {
    /// The highest ID so far.
    pub(crate) last_id: u32,
    /// The most recent ID that was assigned below `last_id`, as happens once the maximum ID is taken.
    pub(crate) wrapped_id: Option<u32>,
    /// The first ID for which the stored text of a Protobuf schema means the same to protoc as the submitted source.
    /// Earlier IDs may have the lossy text that Confluent's registry and earlier releases store
    /// (`schemas::protobuf::legacy_text`).
    pub(crate) exact_protobuf_from: Option<u32>,
}

/// A subject version that uses an ID.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IdUser<'a> {
    pub(crate) subject: &'a Arc<str>,
    pub(crate) version: u32,
    pub(crate) definition: &'a Arc<Definition>,
}

type IdUserEntry = ((u32, Arc<str>, u32), Arc<Definition>);

/// The ID index of a context. One tree for all IDs takes less memory than a list per ID.
#[derive(Debug, Default)]
pub(crate) struct Context {
    /// The highest ID ever seen.
    last_id: u32,
    /// The ID state that is stored in this context's own record in `_schemas`. Its `last_id` may lag behind the field
    /// above.
    recorded: IdRecord,
    id_users: BTreeMap<(u32, Arc<str>, u32), Arc<Definition>>,
    ids: BTreeSet<(Guid, u32)>,
}

impl Context {
    /// Returns the versions that use `id`, ordered by subject and version.
    pub(crate) fn id_users(&self, id: u32) -> impl Iterator<Item = IdUser<'_>> {
        let first = (id, Arc::from(""), 0);
        let from_here = self.id_users.range(first..).take_while(move |((other, _, _), _)| *other == id);
        from_here.map(|((_, subject, version), definition)| IdUser { subject, version: *version, definition })
    }

    /// Returns the schema's ID, or the lowest if another registry assigned several.
    pub(crate) fn id_of(&self, guid: Guid) -> Option<u32> {
        self.ids.range((guid, 0)..).next().filter(|(other, _)| *other == guid).map(|(_, id)| *id)
    }

    /// Returns the ID for a new schema, or `None` if all IDs are taken.
    ///
    /// This is normally the highest ID plus one, but an imported schema can take the maximum ID. Assignment then
    /// continues from the middle of the widest unused range. A permanently deleted schema leaves no trace, but its ID
    /// was close to IDs that are still in use, so starting far from those avoids reusing it.
    pub(crate) fn next_id(&self) -> Option<u32> {
        if self.last_id < ID_MAX {
            return Some(self.last_id + 1);
        }
        let is_free = |id: &u32| self.id_users(*id).next().is_none();
        let following = self.recorded.wrapped_id.and_then(|id| (id + 1..ID_MAX).find(is_free));
        following.or_else(|| {
            let taken = || self.id_users.keys().map(|(id, ..)| *id);
            let gaps = std::iter::once(0).chain(taken()).zip(taken().chain([ID_MAX]));
            let (low, high) = gaps.max_by_key(|(low, high)| high - low)?;
            (high - low > 1).then(|| low.midpoint(high))
        })
    }

    /// Returns the `IdRecord` to store in `_schemas`, updated with the highest ID seen.
    pub(crate) fn id_record(&self) -> IdRecord {
        IdRecord { last_id: self.last_id, ..self.recorded }
    }

    pub(crate) fn last_id(&self) -> u32 {
        self.last_id
    }

    /// Whether `last_id` could still be recovered from `_schemas` after the subject versions in `removed` are deleted:
    /// either the stored `IdRecord` covers it, or a remaining version uses that ID.
    pub(crate) fn remembers_last_id_without(&self, removed: &[(&str, u32)]) -> bool {
        let remains = |user: IdUser<'_>| !removed.contains(&(&**user.subject, user.version));
        self.recorded.last_id >= self.last_id || self.id_users(self.last_id).any(remains)
    }

    /// Merges an `IdRecord` read from `_schemas` into `recorded`. Earlier releases write only `last_id`, so a field
    /// that is absent from `record` keeps its current value.
    pub(crate) fn apply(&mut self, record: IdRecord) {
        self.recorded = IdRecord {
            last_id: self.recorded.last_id.max(record.last_id),
            wrapped_id: record.wrapped_id.or(self.recorded.wrapped_id),
            exact_protobuf_from: record.exact_protobuf_from.or(self.recorded.exact_protobuf_from),
        };
        self.mark_issued(record.last_id);
    }

    pub(crate) fn mark_issued(&mut self, id: u32) {
        self.last_id = self.last_id.max(id);
    }

    /// The memory of an empty context with this name, including the root nodes of its trees.
    pub(crate) fn base_bytes(name: &str) -> usize {
        let trees = tree_root_bytes::<IdUserEntry>() + tree_root_bytes::<(Guid, u32)>();
        tree_entry_bytes::<(Arc<str>, Context)>() + allocation_bytes(16 + name.len()) + trees
    }

    /// The memory that one subject version adds to its context's ID indexes.
    pub(crate) fn id_user_bytes() -> usize {
        tree_entry_bytes::<IdUserEntry>() + tree_entry_bytes::<(Guid, u32)>()
    }

    pub(crate) fn add(&mut self, id: u32, subject: &Arc<str>, version: u32, definition: &Arc<Definition>) {
        self.mark_issued(id);
        self.ids.insert((definition.guid, id));
        self.id_users.insert((id, Arc::clone(subject), version), Arc::clone(definition));
    }

    pub(crate) fn remove(&mut self, id: u32, subject: &Arc<str>, version: u32) {
        if let Some(definition) = self.id_users.remove(&(id, Arc::clone(subject), version)) {
            let is_last = !self.id_users(id).any(|user| user.definition.guid == definition.guid);
            if is_last {
                self.ids.remove(&(definition.guid, id));
            }
        }
    }
}
