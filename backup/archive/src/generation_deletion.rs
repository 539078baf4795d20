//! Deletes a whole generation, and describes what that would cost.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bucket::ObjectInfo;
use deletion::Deletion;
use state::cluster::{PartitionId, is_internal};

use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::keys::{PointKey, SliceKey, shared_point_number};
use crate::removal::SweepReport;
use crate::store::Archive;

impl Archive {
    /// Deletes a generation, except the slices that its descendants need. Their sweeps delete those later.
    ///
    /// # Errors
    /// Also if a cluster is being restored from the generation.
    pub async fn delete_generation(&self, generation: &str, now_ms: i64) -> Result<SweepReport, ArchiveError> {
        let (mut catalog, mut report) = (self.catalog().await?, SweepReport::default());
        let descendants = self.descendants(&catalog, generation, now_ms).await?;
        let restoring = descendants.known.iter().find(|descendant| descendant.is_restoring());
        if let Some(name) = restoring.map(|descendant| &descendant.name).or(descendants.unknown.as_ref()) {
            return Err(ArchiveError::NoPoint(format!(
                "generation {name} was restored from {generation} and has no restore point of its own yet; wait for \
                 one, or delete {name} first"
            )));
        }
        // Descendants that have a restore point of their own use only slices.
        let abandoned = Deletion::Abandoned { is_used: restoring.is_some() };
        self.delete_points(catalog.points(generation), &|_| abandoned, &mut report).await?;
        let shared_reason = |key: &str| shared_point_number(key).map(|_| abandoned);
        self.delete_objects(&format!("shared/{generation}"), &shared_reason, &mut report).await?;
        self.delete_slices(generation, &|slice| Deletion::Abandoned { is_used: descendants.need(slice) }, &mut report)
            .await?;
        catalog.generations.remove(generation);
        let ancestors = catalog.descriptions.remove(generation).unwrap_or_default().ancestors;
        self.sweep_deleted(&catalog, &ancestors, now_ms, &mut report).await?;
        // The description goes last, so that an interrupted deletion can be repeated.
        self.remove_unused_generation(generation).await?;
        Ok(report)
    }

    /// Returns the generations that use slices of `generation`.
    pub async fn dependents(
        &self,
        catalog: &Catalog,
        generation: &str,
        now_ms: i64,
    ) -> Result<Vec<String>, ArchiveError> {
        let (descendants, mut names) = (self.descendants(catalog, generation, now_ms).await?, BTreeSet::new());
        let mut add = |object: ObjectInfo| {
            let Some(slice) = SliceKey::parse(&object.key) else { return };
            names.extend(descendants.known.iter().filter(|other| other.needs(&slice)).map(|other| &other.name));
        };
        if !descendants.known.is_empty() {
            self.bucket().list(&format!("slices/{generation}"), &mut add).await?;
        }
        Ok(names.into_iter().cloned().collect())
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
                let count = elsewhere.entry(*id).or_default();
                *count = (*count).max(own.end.min(common.end).min(other.end) - own.start.max(other.start));
            }
        }
        let unique = offsets.iter().map(|(id, own)| own.end - own.start - elsewhere.get(id).copied().unwrap_or(0));
        Ok(unique.map(|count| u64::try_from(count).unwrap_or(0)).sum())
    }

    /// The offsets that a restore point has of each partition, without those of internal topics.
    async fn offsets(&self, key: &PointKey) -> Result<BTreeMap<PartitionId, Range<i64>>, ArchiveError> {
        let point = self.point(&key.to_string()).await?;
        let (names, mut rows) = (self.topic_names(&point).await?, self.partitions(&point).await?);
        rows.retain(|row| names.get(&row.partition.topic_id).is_some_and(|name| !is_internal(name)));
        Ok(rows.into_iter().map(|row| (row.partition, row.start_offset..row.end_offset)).collect())
    }
}
