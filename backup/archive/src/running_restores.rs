//! Shows in the bucket which generations a cluster is restoring from, so that they are kept even while it is stopped.
//!
//! The cluster writes a marker before a restore starts, and again before each restore point until it has finished. A marker
//! counts until there is a later point. Only keys are compared, so neither damage nor an encryption key hides a restore.

use bucket::ObjectInfo;

use crate::block::ObjectWriter;
use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::keys::{restore_marker_key, shared_point_number};
use crate::store::Archive;

impl Archive {
    /// Keeps `source` until `generation` has a restore point after `point_number`.
    pub async fn mark_restore(&self, generation: &str, point_number: u64, source: &str) -> Result<(), ArchiveError> {
        if source == generation {
            return Ok(());
        }
        self.put_small(ObjectWriter::new(restore_marker_key(generation, point_number, source), None), &source).await
    }

    /// Fails if the cluster of another generation was still restoring a topic from `source` when it last wrote.
    pub async fn refuse_running_restores(&self, catalog: &Catalog, source: &str) -> Result<(), ArchiveError> {
        for (name, points) in catalog.generations.iter().filter(|(name, _)| *name != source) {
            let (newest_number, mut is_marked) = (points.last().map_or(0, |point| point.number), false);
            let mut check = |ObjectInfo { key, .. }| {
                is_marked |= shared_point_number(&key)
                    .is_some_and(|number| newest_number <= number && key == restore_marker_key(name, number, source));
            };
            self.bucket().list(&format!("shared/{name}"), &mut check).await?;
            if is_marked {
                return Err(ArchiveError::NoPoint(format!(
                    "generation {name} is restoring a topic from {source}; let its cluster finish that and run `ottla \
                     backup now`, or delete {name} first if that cluster is gone for good"
                )));
            }
        }
        Ok(())
    }
}
