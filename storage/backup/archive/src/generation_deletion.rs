//! Deletes a whole generation, and describes what that would cost.

use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

use bucket::ObjectInfo;
use deletion::Deletion;
use state::cluster::{PartitionId, Record, is_internal};

use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::keys::{PointKey, SliceKey, shared_point_number};
use crate::point::PartitionPoint;
use crate::references::Descendant;
use crate::removal::SweepReport;
use crate::store::Archive;

/// The records that a restore point has of a partition.
struct Offsets {
    start: i64,
    end: i64,
    unclean_epoch: Option<i32>,
}

impl Archive {
    /// Deletes a generation, except the slices that its descendants need. Their sweeps delete those later.
    ///
    /// # Errors
    /// Also if a cluster or a topic is being restored from the generation.
    pub fn delete_generation<'a>(
        &'a self,
        generation: &'a str,
        now_ms: i64,
    ) -> BoxFuture<'a, Result<SweepReport, ArchiveError>> {
        Box::pin(async move {
            let (mut catalog, mut report) = (self.catalog().await?, SweepReport::default());
            self.refuse_running_restores(&catalog, generation, now_ms).await?;
            let descendants = self.descendants(&catalog, generation, now_ms).await?;
            // Descendants that have a complete restore point of their own use only slices.
            let abandoned = Deletion::Abandoned { is_used: descendants.known.iter().any(Descendant::is_restoring) };
            self.delete_points(catalog.points(generation), &|_| abandoned, &mut report).await?;
            let shared_reason = |key: &str| shared_point_number(key).map(|_| abandoned);
            self.delete_objects(&format!("shared/{generation}"), &shared_reason, &mut report).await?;
            self.delete_slices(
                generation,
                &|slice| Deletion::Abandoned { is_used: descendants.need(slice) },
                &mut report,
            )
            .await?;
            catalog.generations.remove(generation);
            let ancestors = catalog.descriptions.remove(generation).unwrap_or_default().ancestors;
            self.sweep_deleted(&catalog, &ancestors, now_ms, &mut report).await?;
            // The description goes last, so that an interrupted deletion can be repeated.
            self.remove_unused_generation(generation).await?;
            Ok(report)
        })
    }

    /// Returns the generations that use slices of `generation`.
    pub fn dependents<'a>(
        &'a self,
        catalog: &'a Catalog,
        generation: &'a str,
        now_ms: i64,
    ) -> BoxFuture<'a, Result<Vec<String>, ArchiveError>> {
        Box::pin(async move {
            let (descendants, mut names) = (self.descendants(catalog, generation, now_ms).await?, BTreeSet::new());
            let mut add = |object: ObjectInfo| {
                let Some(slice) = SliceKey::parse(&object.key) else { return };
                names.extend(descendants.known.iter().filter(|other| other.needs(&slice)).map(|other| &other.name));
            };
            if !descendants.known.is_empty() {
                self.bucket().list(&format!("slices/{generation}"), &mut add).await?;
            }
            Ok(names.into_iter().cloned().collect())
        })
    }

    /// Returns how many objects a generation has. The number of a running cluster keeps changing.
    pub async fn count_objects(&self, generation: &str) -> Result<u64, ArchiveError> {
        let mut count = 0;
        for directory in ["points", "shared", "slices"] {
            self.bucket().list(&format!("{directory}/{generation}"), &mut |_| count += 1).await?;
        }
        Ok(count)
    }

    /// Counts the records in the newest restore point of `generation` that the newest point of no other generation has.
    /// It counts offsets, so compaction and transaction markers make this an upper bound.
    pub async fn count_unique_records(&self, catalog: &Catalog, generation: &str) -> Result<u64, ArchiveError> {
        let (Some(newest), Some(own)) = (catalog.points(generation).last(), catalog.descriptions.get(generation))
        else {
            return Ok(0);
        };
        let (offsets, mut elsewhere) = (self.offsets(newest).await?, BTreeMap::<PartitionId, i64>::new());
        for (name, description) in &catalog.descriptions {
            let branch = catalog.branch_point(generation, description).or_else(|| catalog.branch_point(name, own));
            let (Some(branch), Some(other)) = (branch, catalog.points(name).last()) else { continue };
            let (common, other) = (self.offsets(branch).await?, self.offsets(other).await?);
            for (id, own) in &offsets {
                let (Some(common), Some(other)) = (common.get(id), other.get(id)) else { continue };
                // After an unclean election, the same offsets may hold other records.
                if own.unclean_epoch.max(other.unclean_epoch) > common.unclean_epoch {
                    continue;
                }
                let count = elsewhere.entry(*id).or_default();
                *count = (*count).max(own.end.min(common.end).min(other.end) - own.start.max(other.start));
            }
        }
        let unique = offsets.iter().map(|(id, own)| own.end - own.start - elsewhere.get(id).copied().unwrap_or(0));
        Ok(unique.map(|count| u64::try_from(count).unwrap_or(0)).sum())
    }

    /// The offsets that a restore point has of each partition, without those of internal topics.
    async fn offsets(&self, key: &PointKey) -> Result<BTreeMap<PartitionId, Offsets>, ArchiveError> {
        let point = self.point(&key.to_string()).await?;
        let user_topic = |record| match record {
            Record::Topic { id, name, partitions, .. } if !is_internal(&name) => Some((id, partitions)),
            _ => None,
        };
        let topics = self.metadata(&point).await?.into_iter().filter_map(user_topic).collect_map();
        let offsets = |row: PartitionPoint| {
            let state = topics.get(&row.partition.topic_id)?.get(row.partition.partition as usize);
            let unclean_epoch = state.and_then(|state| state.unclean_epoch);
            Some((row.partition, Offsets { start: row.start_offset, end: row.end_offset, unclean_epoch }))
        };
        Ok(self.partitions(&point).await?.into_iter().filter_map(offsets).collect_map())
    }
}
