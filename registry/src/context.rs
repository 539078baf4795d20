//! The ids of a context: who has them, and which come next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use schemas::allocation_bytes;

use crate::definition::{Definition, Guid};
use crate::footprint::{tree_entry_bytes, tree_root_bytes};

/// Clients read ids as signed 32-bit numbers.
const ID_MAX: u32 = i32::MAX.cast_unsigned();

/// The facts about a context's ids that its schemas do not show after compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct IdRecord {
    /// The highest id so far.
    pub(crate) last_id: u32,
    /// The latest id that was issued after the highest possible one was taken.
    pub(crate) wrapped_id: Option<u32>,
    /// Protobuf schemas from this id on are printed so that protoc reads them as their source. Those before it may have
    /// the text of `schemas::protobuf::legacy_text`.
    pub(crate) exact_protobuf_from: Option<u32>,
}

/// A version of a subject that has an id.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Holder<'a> {
    pub(crate) subject: &'a Arc<str>,
    pub(crate) version: u32,
    pub(crate) definition: &'a Arc<Definition>,
}

type HolderEntry = ((u32, Arc<str>, u32), Arc<Definition>);

/// One tree for all ids costs less memory than a list for each.
#[derive(Debug, Default)]
pub(crate) struct Context {
    /// The highest id that was ever seen.
    last_id: u32,
    /// What the context's own record says.
    recorded: IdRecord,
    holders: BTreeMap<(u32, Arc<str>, u32), Arc<Definition>>,
    ids: BTreeSet<(Guid, u32)>,
}

impl Context {
    /// In the order of names and versions.
    pub(crate) fn holders(&self, id: u32) -> impl Iterator<Item = Holder<'_>> {
        let first = (id, Arc::from(""), 0);
        let from_here = self.holders.range(first..).take_while(move |((other, _, _), _)| *other == id);
        from_here.map(|((_, subject, version), definition)| Holder { subject, version: *version, definition })
    }

    /// The lowest one, should another registry have given several.
    pub(crate) fn id_of(&self, guid: Guid) -> Option<u32> {
        self.ids.range((guid, 0)..).next().filter(|(other, _)| *other == guid).map(|(_, id)| *id)
    }

    /// The id of a new schema; none if they are used up.
    ///
    /// An import can take the highest possible id. Ids then continue from the middle of the widest unused range: a schema
    /// that was deleted permanently leaves no trace, but its id was issued close to others, not half a range away.
    pub(crate) fn next_id(&self) -> Option<u32> {
        if self.last_id < ID_MAX {
            return Some(self.last_id + 1);
        }
        let is_free = |id: &u32| self.holders(*id).next().is_none();
        let following = self.recorded.wrapped_id.and_then(|id| (id + 1..ID_MAX).find(is_free));
        following.or_else(|| {
            let taken = || self.holders.keys().map(|(id, ..)| *id);
            let gaps = std::iter::once(0).chain(taken()).zip(taken().chain([ID_MAX]));
            let (low, high) = gaps.max_by_key(|(low, high)| high - low)?;
            (high - low > 1).then(|| low.midpoint(high))
        })
    }

    /// The record as it would be written now.
    pub(crate) fn id_record(&self) -> IdRecord {
        IdRecord { last_id: self.last_id, ..self.recorded }
    }

    pub(crate) fn last_id(&self) -> u32 {
        self.last_id
    }

    /// Whether the highest id would be known after a restart if these versions were gone.
    pub(crate) fn remembers_last_id_without(&self, gone: &[(&str, u32)]) -> bool {
        let stays = |holder: Holder<'_>| !gone.contains(&(&**holder.subject, holder.version));
        self.recorded.last_id >= self.last_id || self.holders(self.last_id).any(stays)
    }

    /// Earlier releases write only the last id, which must not undo the rest.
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

    /// The memory of an empty context with this name, and of the first nodes of its trees.
    pub(crate) fn base_bytes(name: &str) -> usize {
        let trees = tree_root_bytes::<HolderEntry>() + tree_root_bytes::<(Guid, u32)>();
        tree_entry_bytes::<(Arc<str>, Context)>() + allocation_bytes(16 + name.len()) + trees
    }

    /// The memory that a version takes in its context.
    pub(crate) fn holder_bytes() -> usize {
        tree_entry_bytes::<HolderEntry>() + tree_entry_bytes::<(Guid, u32)>()
    }

    pub(crate) fn add(&mut self, id: u32, subject: &Arc<str>, version: u32, definition: &Arc<Definition>) {
        self.mark_issued(id);
        self.ids.insert((definition.guid, id));
        self.holders.insert((id, Arc::clone(subject), version), Arc::clone(definition));
    }

    pub(crate) fn remove(&mut self, id: u32, subject: &Arc<str>, version: u32) {
        if let Some(definition) = self.holders.remove(&(id, Arc::clone(subject), version)) {
            let is_last = !self.holders(id).any(|holder| holder.definition.guid == definition.guid);
            if is_last {
                self.ids.remove(&(definition.guid, id));
            }
        }
    }
}
