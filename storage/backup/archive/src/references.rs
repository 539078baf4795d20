//! Decides from its key whether a restore point, or a later one, needs a slice.
//!
//! Start offsets and revisions only grow, and a deleted topic's ID is never reused in its generation. An object that the
//! oldest retained point has left behind is therefore needed by no later point, so one point is read instead of all.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

use deletion::Deletion;
use protocol::Uuid;
use state::cluster::{PartitionBackup, PartitionId};

use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::generation::Generation;
use crate::keys::{PointKey, SliceKey, generation_time_ms};
use crate::store::Archive;

/// How long a generation without restore points counts as being restored, if it is not known from which point.
const RESTORE_MAX_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// What a restore point refers to.
pub(crate) struct References {
    pub(crate) point: PointKey,
    topic_ids: BTreeSet<Uuid>,
    slices: BTreeMap<PartitionId, PartitionBackup>,
    pub(crate) shared_keys: BTreeSet<String>,
}

impl References {
    /// Describes the deletion of a slice of this point's generation, once this is its oldest point.
    pub(crate) fn expiry_of(&self, slice: &SliceKey<'_>, is_inherited: bool) -> Deletion<'static> {
        match self.slices.get(&slice.partition) {
            Some(used) => Deletion::ExpiredSlice {
                end: (slice.revision, slice.offsets.end),
                oldest_start: (used.revision, used.start_offset),
                is_inherited,
            },
            // A topic that the point lacks was deleted before it, unless the slice is newer than the point.
            None => Deletion::ExpiredObject {
                point: slice.point_number,
                oldest_point: self.point.number,
                is_used: is_inherited || self.topic_ids.contains(&slice.partition.topic_id),
            },
        }
    }

    /// Returns the partition's state in this point, if it may use the slice.
    fn user_of(&self, slice: &SliceKey<'_>) -> Option<&PartitionBackup> {
        let used = self.slices.get(&slice.partition)?;
        let newest = SliceKey::parse(&used.manifest.as_ref()?.key);
        let is_later = newest
            .is_some_and(|newest| newest.generation == slice.generation && newest.offsets.end < slice.offsets.end);
        (slice.revision == used.revision && slice.offsets.end > used.start_offset && !is_later).then_some(used)
    }
}

/// A generation that was restored or forked from another.
pub(crate) struct Descendant {
    pub(crate) name: String,
    /// Its oldest restore point, or the one that it was restored from until it has a complete one.
    pub(crate) references: References,
    /// The number of the ancestor's last restore point in its history.
    branch_point: u64,
}

impl Descendant {
    pub(crate) fn is_restoring(&self) -> bool {
        self.references.point.generation != self.name
    }

    /// Whether it may need a slice of the ancestor.
    pub(crate) fn needs(&self, slice: &SliceKey<'_>) -> bool {
        let is_downloaded = self.references.point.generation == slice.generation;
        slice.point_number <= self.branch_point
            && self.references.user_of(slice).is_some_and(|used| used.is_tiered || is_downloaded)
    }
}

#[derive(Default)]
pub(crate) struct Descendants {
    pub(crate) known: Vec<Descendant>,
    /// One that has no restore point and whose source is unknown, so that it may need any object.
    pub(crate) unknown: Option<String>,
}

impl Descendants {
    pub(crate) fn need(&self, slice: &SliceKey<'_>) -> bool {
        self.unknown.is_some() || self.known.iter().any(|descendant| descendant.needs(slice))
    }
}

impl Archive {
    pub(crate) async fn descendants(
        &self,
        catalog: &Catalog,
        generation: &str,
        now_ms: i64,
    ) -> Result<Descendants, ArchiveError> {
        let mut descendants = Descendants::default();
        for (name, description) in catalog.descendants(generation) {
            let points = catalog.points(name);
            // A partial point may lack what was restored.
            let source = restored_point(catalog, description).filter(|_| points.iter().all(|point| point.is_partial));
            let references = match (points.first(), source) {
                (_, Some(source)) => self.references(source).await?,
                (Some(oldest), None) => self.oldest_references(oldest.clone()).await?,
                (None, None) => {
                    if generation_time_ms(name) > Some(now_ms.saturating_sub(RESTORE_MAX_MS)) {
                        descendants.unknown = Some(name.clone());
                    }
                    continue;
                }
            };
            let branch_point = description.branch_point(generation).unwrap_or(u64::MAX);
            descendants.known.push(Descendant { name: name.clone(), references, branch_point });
        }
        Ok(descendants)
    }

    /// Reads `listed`, or the oldest point of its generation if a sweep has deleted it since the listing.
    async fn oldest_references(&self, mut listed: PointKey) -> Result<References, ArchiveError> {
        loop {
            match self.references(&listed).await {
                Err(error @ ArchiveError::Missing { .. }) => {
                    let oldest = self.points(&listed.generation).await?.into_iter().next();
                    listed = oldest.filter(|oldest| *oldest > listed).ok_or(error)?;
                }
                references => return references,
            }
        }
    }

    pub(crate) async fn references(&self, key: &PointKey) -> Result<References, ArchiveError> {
        let point = self.point(&key.to_string()).await?;
        let topic_ids = self.topic_names(&point).await?.into_keys().collect_set();
        let (mut slices, mut shared_keys) = (BTreeMap::new(), BTreeSet::new());
        for partition in self.partitions(&point).await? {
            slices.insert(partition.partition, partition.backup);
            shared_keys.extend(partition.tail.into_iter().map(|extent| extent.block.key));
        }
        shared_keys.extend([point.metadata.key, point.partitions.key]);
        Ok(References { point: key.clone(), topic_ids, slices, shared_keys })
    }
}

/// The restore point that a generation was restored from, if it is in the catalog.
fn restored_point<'a>(catalog: &'a Catalog, description: &Generation) -> Option<&'a PointKey> {
    description.origin.as_ref()?.restore_settings.as_ref()?;
    let parent = description.ancestors.last()?;
    catalog.branch_point(parent, description).filter(|point| Some(point.number) == description.branch_point(parent))
}
