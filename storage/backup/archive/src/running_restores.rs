//! Shows in the bucket which generations a cluster is restoring from, so that they are kept even while it is stopped.
//!
//! The cluster writes a marker before a restore starts, and again before each restore point until it has finished. A marker
//! counts until there is a later complete point, because a partial one may lack what was restored. Only keys are compared, so
//! neither damage nor an encryption key hides a restore.

use bucket::ObjectInfo;
use futures_util::future::BoxFuture;

use crate::block::ObjectWriter;
use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::keys::{restore_marker_key, shared_point_number};
use crate::store::Archive;

impl Archive {
    /// Keeps `source` until `generation` has a complete restore point after `point_number`.
    pub fn mark_restore<'a>(
        &'a self,
        generation: &'a str,
        point_number: u64,
        source: &'a str,
    ) -> BoxFuture<'a, Result<(), ArchiveError>> {
        Box::pin(async move {
            if source == generation {
                return Ok(());
            }
            self.put_small(ObjectWriter::new(restore_marker_key(generation, point_number, source), None), &source).await
        })
    }

    /// Fails if the cluster of another generation is restoring from `source`, or has not backed up what it restored.
    pub fn refuse_running_restores<'a>(
        &'a self,
        catalog: &'a Catalog,
        source: &'a str,
        now_ms: i64,
    ) -> BoxFuture<'a, Result<(), ArchiveError>> {
        Box::pin(async move {
            let descendants = self.descendants(catalog, source, now_ms).await?;
            let is_incomplete = |name: &&String| catalog.points(name).iter().all(|point| point.is_partial);
            let known = descendants.known.iter().map(|descendant| &descendant.name);
            let problem = if let Some(name) = self.restoring_generation(catalog, source).await? {
                format!(
                    "generation {name} is restoring a topic from {source}; let its cluster finish that and run `ottla backup \
                 now`, or delete {name} first if no cluster will write to it again"
                )
            } else if let Some(name) = known.chain(&descendants.unknown).find(is_incomplete) {
                format!(
                    "generation {name} was restored from {source} and has no complete restore point of its own yet; wait for \
                 one, or delete {name} first"
                )
            } else {
                return Ok(());
            };
            Err(ArchiveError::NoPoint(problem))
        })
    }

    /// Finds a generation with a marker for `source` that still counts.
    pub(crate) async fn restoring_generation(
        &self,
        catalog: &Catalog,
        source: &str,
    ) -> Result<Option<String>, ArchiveError> {
        for (name, points) in catalog.generations.iter().filter(|(name, _)| *name != source) {
            let complete_number = points.iter().rfind(|point| !point.is_partial).map_or(0, |point| point.number);
            let mut is_marked = false;
            let mut check = |ObjectInfo { key, .. }| {
                is_marked |= shared_point_number(&key)
                    .is_some_and(|number| complete_number <= number && key == restore_marker_key(name, number, source));
            };
            self.bucket().list(&format!("shared/{name}"), &mut check).await?;
            if is_marked {
                return Ok(Some(name.clone()));
            }
        }
        Ok(None)
    }
}
