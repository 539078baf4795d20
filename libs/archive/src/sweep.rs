//! Deletes the objects that no restore point needs.
//!
//! Start offsets and revisions only grow, and a deleted topic's ID is never reused in its generation. An object that the
//! oldest retained point has left behind is therefore needed by no later point, so a sweep reads that one point instead
//! of all of them. No decision about a slice depends on a clock. Points are deleted before the objects that they use.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bucket::ObjectInfo;
use protocol::Uuid;
use state::cluster::PartitionId;

use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::keys::{PointKey, SliceKey, generation_time_ms, shared_point_number};
use crate::store::Archive;

/// The most keys that are collected before they are deleted and the directory is listed again.
const DELETIONS_PER_LISTING: usize = 10_000;
/// How long a generation without restore points counts as a restore in progress.
const RESTORE_MAX_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// The result of a sweep.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SweepReport {
    pub deleted_objects: u64,
    pub deleted_bytes: u64,
}

/// One partition's slices in a restore point.
struct UsedSlices {
    revision: u32,
    offsets: Range<i64>,
    is_tiered: bool,
}

/// What a restore point refers to.
struct References {
    point_number: u64,
    topic_ids: BTreeSet<Uuid>,
    slices: BTreeMap<PartitionId, UsedSlices>,
    shared_keys: BTreeSet<String>,
}

impl References {
    /// Whether this point or a later one may need a slice of its own generation.
    fn needs_own(&self, slice: &SliceKey<'_>) -> bool {
        match self.slices.get(&slice.partition) {
            Some(used) => (slice.revision, slice.offsets.end) > (used.revision, used.offsets.start),
            // A topic that the point lacks was deleted before it, unless the slice is newer than the point.
            None => self.topic_ids.contains(&slice.partition.topic_id) || slice.point_number >= self.point_number,
        }
    }

    /// Whether this point or a later one may need a slice of an ancestor.
    fn needs_inherited(&self, slice: &SliceKey<'_>) -> bool {
        match self.slices.get(&slice.partition) {
            Some(used) => used.is_tiered && slice.revision == used.revision && slice.offsets.end > used.offsets.start,
            None => self.topic_ids.contains(&slice.partition.topic_id),
        }
    }
}

/// Disjoint ranges of offsets, as ends by start. Adjacent ranges are merged, so consecutive slices take one entry.
#[derive(Default)]
struct OffsetSet(BTreeMap<i64, i64>);

impl OffsetSet {
    fn insert(&mut self, Range { mut start, mut end }: Range<i64>) {
        while let Some((&other_start, &other_end)) = self.0.range(..=end).next_back().filter(|(_, end)| **end >= start)
        {
            self.0.remove(&other_start);
            (start, end) = (start.min(other_start), end.max(other_end));
        }
        self.0.insert(start, end);
    }

    fn contains(&self, offsets: &Range<i64>) -> bool {
        self.0.range(..=offsets.start).next_back().is_some_and(|(_, end)| *end >= offsets.end)
    }
}

/// The generations that were restored or forked from another.
#[derive(Default)]
struct Descendants {
    oldest_points: Vec<References>,
    /// One that has no restore point yet, and so may need any object.
    restoring: Option<String>,
}

impl Descendants {
    fn need(&self, slice: &SliceKey<'_>) -> bool {
        self.restoring.is_some() || self.oldest_points.iter().any(|point| point.needs_inherited(slice))
    }
}

impl Archive {
    /// Deletes what `generation` does not need in order to be restored to any time in the last `retention_ms`. Deletes
    /// nothing while another cluster is being restored from it.
    pub async fn sweep(
        &self,
        catalog: &Catalog,
        generation: &str,
        retention_ms: i64,
        now_ms: i64,
    ) -> Result<SweepReport, ArchiveError> {
        let (points, mut report) = (catalog.points(generation), SweepReport::default());
        let old_count = points.iter().take_while(|point| point.time_ms <= now_ms.saturating_sub(retention_ms)).count();
        let (expired, retained) = points.split_at(old_count.saturating_sub(1));
        let descendants = self.descendants(catalog, generation, now_ms).await?;
        let Some(oldest) = retained.first().filter(|_| descendants.restoring.is_none()) else { return Ok(report) };
        let oldest = self.references(oldest).await?;
        self.delete_points(expired, &mut report).await?;
        let is_unused = |key: &str| {
            shared_point_number(key).is_some_and(|number| number < oldest.point_number)
                && !oldest.shared_keys.contains(key)
        };
        self.delete_where(&format!("shared/{generation}"), &is_unused, &mut report).await?;
        self.delete_slices(generation, &|slice| oldest.needs_own(slice) || descendants.need(slice), &mut report)
            .await?;
        self.sweep_deleted(catalog, &self.ancestors(catalog, generation).await?, now_ms, &mut report).await?;
        Ok(report)
    }

    /// Deletes a generation, except the slices that its descendants need. Their sweeps delete those later.
    ///
    /// # Errors
    /// Also if a cluster is being restored from the generation.
    pub async fn delete_generation(&self, generation: &str, now_ms: i64) -> Result<SweepReport, ArchiveError> {
        let (mut catalog, mut report) = (self.catalog().await?, SweepReport::default());
        let descendants = self.descendants(&catalog, generation, now_ms).await?;
        if let Some(name) = &descendants.restoring {
            return Err(ArchiveError::NoPoint(format!(
                "generation {name} was restored from {generation} and has no restore point of its own yet; wait for \
                 one, or delete {name} first"
            )));
        }
        let ancestors = self.ancestors(&catalog, generation).await?;
        self.delete_points(catalog.points(generation), &mut report).await?;
        self.delete_where(&format!("shared/{generation}"), &|key| shared_point_number(key).is_some(), &mut report)
            .await?;
        self.delete_slices(generation, &|slice| descendants.need(slice), &mut report).await?;
        catalog.generations.remove(generation);
        self.sweep_deleted(&catalog, &ancestors, now_ms, &mut report).await?;
        // The description goes last, so that an interrupted deletion can be repeated.
        self.remove_unused_generation(generation).await?;
        Ok(report)
    }

    /// Compares a restore point with a listing, and returns the partitions that have offsets in no slice. It reads no
    /// slice, so an abandoned upload of the same offsets counts too.
    ///
    /// # Errors
    /// Also if another object of the point is missing.
    pub async fn find_missing_slices(&self, key: &PointKey) -> Result<Vec<PartitionId>, ArchiveError> {
        let References { slices, mut shared_keys, .. } = self.references(key).await?;
        let mut remove = |object: ObjectInfo| _ = shared_keys.remove(&object.key);
        self.bucket().list(&format!("shared/{}", key.generation), &mut remove).await?;
        if let Some(key) = shared_keys.pop_first() {
            return Err(ArchiveError::Missing { key });
        }
        let mut covered = BTreeMap::<PartitionId, OffsetSet>::new();
        let mut count = |object: ObjectInfo| {
            if let Some(slice) = SliceKey::parse(&object.key)
                && let Some(used) = slices.get(&slice.partition).filter(|used| used.revision == slice.revision)
                && (used.is_tiered || slice.generation == key.generation)
            {
                covered.entry(slice.partition).or_default().insert(slice.offsets);
            }
        };
        for generation in self.point(&key.to_string()).await?.ancestors.iter().chain([&key.generation]) {
            self.bucket().list(&format!("slices/{generation}"), &mut count).await?;
        }
        let is_incomplete = |(id, used): &(PartitionId, UsedSlices)| {
            !used.offsets.is_empty() && !covered.get(id).is_some_and(|covered| covered.contains(&used.offsets))
        };
        Ok(slices.into_iter().filter(is_incomplete).map(|(id, _)| id).collect())
    }

    /// Deletes the slices that are no longer needed of those `generations` that have been deleted.
    async fn sweep_deleted(
        &self,
        catalog: &Catalog,
        generations: &[String],
        now_ms: i64,
        report: &mut SweepReport,
    ) -> Result<(), ArchiveError> {
        for generation in generations {
            if !catalog.generations.contains_key(generation) {
                let descendants = self.descendants(catalog, generation, now_ms).await?;
                self.delete_slices(generation, &|slice| descendants.need(slice), report).await?;
            }
        }
        Ok(())
    }

    async fn descendants(&self, catalog: &Catalog, generation: &str, now_ms: i64) -> Result<Descendants, ArchiveError> {
        let mut descendants = Descendants::default();
        for (name, points) in &catalog.generations {
            if name == generation || self.ancestors(catalog, name).await?.iter().all(|ancestor| ancestor != generation)
            {
                continue;
            }
            match points.first() {
                Some(oldest) => descendants.oldest_points.push(self.oldest_references(oldest.clone()).await?),
                None if generation_time_ms(name) > Some(now_ms - RESTORE_MAX_MS) => {
                    descendants.restoring = Some(name.clone())
                }
                None => {}
            }
        }
        Ok(descendants)
    }

    /// Reads `listed`, or the oldest point of its generation if a sweep has deleted it since the listing.
    async fn oldest_references(&self, mut listed: PointKey) -> Result<References, ArchiveError> {
        loop {
            match self.references(&listed).await {
                Err(error @ ArchiveError::Missing { .. }) => {
                    let oldest = self.catalog().await?.points(&listed.generation).first().cloned();
                    listed = oldest.filter(|oldest| *oldest > listed).ok_or(error)?;
                }
                references => return references,
            }
        }
    }

    async fn references(&self, key: &PointKey) -> Result<References, ArchiveError> {
        let point = self.point(&key.to_string()).await?;
        let topic_ids = self.topic_names(&point).await?.into_keys().collect();
        let (mut slices, mut shared_keys) = (BTreeMap::new(), BTreeSet::new());
        for partition in self.partitions(&point).await? {
            let backup = partition.backup;
            let offsets = backup.start_offset..backup.end_offset;
            slices.insert(
                partition.partition,
                UsedSlices { revision: backup.revision, offsets, is_tiered: backup.is_tiered },
            );
            shared_keys.extend(partition.tail.into_iter().map(|extent| extent.block.key));
        }
        shared_keys.extend([point.metadata.key, point.partitions.key]);
        Ok(References { point_number: key.number, topic_ids, slices, shared_keys })
    }

    async fn delete_points(&self, points: &[PointKey], report: &mut SweepReport) -> Result<(), ArchiveError> {
        report.deleted_objects += points.len() as u64;
        Ok(self.bucket().delete(points.iter().map(PointKey::to_string).collect()).await?)
    }

    async fn delete_slices(
        &self,
        generation: &str,
        is_needed: &(dyn Fn(&SliceKey<'_>) -> bool + Sync),
        report: &mut SweepReport,
    ) -> Result<(), ArchiveError> {
        let is_unused = |key: &str| SliceKey::parse(key).is_some_and(|slice| !is_needed(&slice));
        self.delete_where(&format!("slices/{generation}"), &is_unused, report).await
    }

    async fn delete_where(
        &self,
        directory: &str,
        is_unused: &(dyn Fn(&str) -> bool + Sync),
        report: &mut SweepReport,
    ) -> Result<(), ArchiveError> {
        loop {
            let mut keys = Vec::new();
            let mut collect = |object: ObjectInfo| {
                if keys.len() < DELETIONS_PER_LISTING && is_unused(&object.key) {
                    report.deleted_objects += 1;
                    report.deleted_bytes += object.size_bytes;
                    keys.push(object.key);
                }
            };
            self.bucket().list(directory, &mut collect).await?;
            let is_last = keys.len() < DELETIONS_PER_LISTING;
            self.bucket().delete(keys).await?;
            if is_last {
                return Ok(());
            }
        }
    }
}
