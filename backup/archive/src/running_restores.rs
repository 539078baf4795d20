//! Shows in the bucket which generations a cluster is restoring from, so that they are kept even while it is stopped.
//!
//! Each restore point names them. A marker covers the time between the start of a restore and the next point.

use bucket::ObjectInfo;

use crate::block::ObjectWriter;
use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::keys::{PointKey, restore_marker_key, shared_point_number};
use crate::store::Archive;

impl Archive {
    /// Records a restore from `source` that the points of `generation` up to `point_number` do not know.
    pub async fn mark_restore(&self, generation: &str, point_number: u64, source: &str) -> Result<(), ArchiveError> {
        self.put_small(ObjectWriter::new(restore_marker_key(generation, point_number, source), None), &source).await
    }

    /// Fails if the cluster of another generation was still restoring a topic from `source` when it last wrote.
    pub async fn refuse_running_restores(&self, catalog: &Catalog, source: &str) -> Result<(), ArchiveError> {
        for (name, points) in catalog.generations.iter().filter(|(name, _)| *name != source) {
            if self.is_restoring_from(name, points.last(), source).await? {
                return Err(ArchiveError::NoPoint(format!(
                    "generation {name} is restoring a topic from {source}; let its cluster finish that and run `ottla \
                     backup now`, or delete {name} first if that cluster is gone for good"
                )));
            }
        }
        Ok(())
    }

    async fn is_restoring_from(
        &self,
        generation: &str,
        newest: Option<&PointKey>,
        source: &str,
    ) -> Result<bool, ArchiveError> {
        if let Some(newest) = newest {
            match self.point(&newest.to_string()).await {
                Ok(point) if point.restore_sources.contains(source) => return Ok(true),
                Err(error @ ArchiveError::Bucket(_)) => return Err(error),
                // A damaged generation, or one with another key, must not make all others permanent.
                Ok(_) | Err(_) => {}
            }
        }
        let mut is_marked = false;
        let mut check = |ObjectInfo { key, .. }| {
            is_marked |= shared_point_number(&key).is_some_and(|number| {
                newest.is_none_or(|newest| newest.number <= number)
                    && key == restore_marker_key(generation, number, source)
            });
        };
        self.bucket().list(&format!("shared/{generation}"), &mut check).await?;
        Ok(is_marked)
    }
}
