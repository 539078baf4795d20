//! Deletes the restore points that have expired, and the objects that no other point needs.
//!
//! No decision about a slice depends on a clock (`references.rs`). Points are deleted before the objects that they use.

use deletion::Deletion;

use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::keys::{PointKey, shared_point_number};
use crate::references::References;
use crate::removal::SweepReport;
use crate::store::Archive;

/// One gap between restore points counts as at most the retention divided by this.
const GAP_DIVISOR: i64 = 16;

/// Decides which restore points have expired.
#[derive(Clone, Copy, Debug)]
pub struct Expiry {
    pub retention_ms: i64,
    /// The usual time between restore points.
    pub interval_ms: i64,
    pub now_ms: i64,
}

impl Expiry {
    /// Returns how many of `points` are older than the newest complete one that is at least as old as the retention.
    ///
    /// A point's age is the sum of the gaps after it, and a long gap counts only in part. A jump of the clock or a long
    /// outage therefore costs little history, and a point from the future expires in its turn.
    fn expired_count(&self, points: &[PointKey]) -> usize {
        let gap_max_ms = self.interval_ms.saturating_mul(2).max(self.retention_ms / GAP_DIVISOR);
        let (mut age_ms, mut next_ms) = (0i64, self.now_ms);
        let is_oldest_needed = |point: &PointKey| {
            age_ms = age_ms.saturating_add(next_ms.saturating_sub(point.time_ms).clamp(0, gap_max_ms));
            next_ms = point.time_ms;
            age_ms >= self.retention_ms && !point.is_partial
        };
        points.iter().rposition(is_oldest_needed).unwrap_or(0)
    }
}

impl Archive {
    /// Deletes what `generation` does not need in order to be restored to any time within the retention, and what its
    /// descendants do not need either. `confirm` is first given the oldest point that stays. If it refuses, nothing is
    /// deleted and the result is `None`.
    pub async fn sweep<F: Future<Output = bool>>(
        &self,
        catalog: &Catalog,
        generation: &str,
        expiry: Expiry,
        confirm: impl FnOnce(PointKey) -> F,
    ) -> Result<Option<SweepReport>, ArchiveError> {
        let (points, descendants) =
            (catalog.points(generation), self.descendants(catalog, generation, expiry.now_ms).await?);
        let mut report = SweepReport { waits_for: descendants.unknown.clone(), ..Default::default() };
        if points.is_empty() || report.waits_for.is_some() {
            return Ok(Some(report));
        }
        let expired_count = expiry.expired_count(points);
        let oldest = self.references(&points[expired_count]).await?;
        if expired_count > 0 {
            // A marker does not say which point is being read.
            report.waits_for = self.restoring_generation(catalog, generation).await?;
        }
        if report.waits_for.is_some() {
            return Ok(Some(report));
        } else if !confirm(oldest.point.clone()).await {
            return Ok(None);
        }
        let sources = descendants.known.iter().filter(|descendant| descendant.is_restoring());
        let kept: Vec<&References> = sources.map(|descendant| &descendant.references).chain([&oldest]).collect();
        let expired = |point, is_used| Deletion::ExpiredObject { point, oldest_point: oldest.point.number, is_used };
        let point_reason = |key: &PointKey| expired(key.number, kept.iter().any(|kept| kept.point == *key));
        self.delete_points(points, &point_reason, &mut report).await?;
        let shared_reason = |key: &str| {
            Some(expired(shared_point_number(key)?, kept.iter().any(|kept| kept.shared_keys.contains(key))))
        };
        self.delete_objects(&format!("shared/{generation}"), &shared_reason, &mut report).await?;
        self.delete_slices(generation, &|slice| oldest.expiry_of(slice, descendants.need(slice)), &mut report).await?;
        self.sweep_deleted(catalog, catalog.ancestors(generation), expiry.now_ms, &mut report).await?;
        Ok(Some(report))
    }

    /// Deletes the slices that are no longer needed of those `generations` that have been deleted.
    pub(crate) async fn sweep_deleted(
        &self,
        catalog: &Catalog,
        generations: &[String],
        now_ms: i64,
        report: &mut SweepReport,
    ) -> Result<(), ArchiveError> {
        for generation in generations {
            if !catalog.generations.contains_key(generation) {
                let descendants = self.descendants(catalog, generation, now_ms).await?;
                self.delete_slices(
                    generation,
                    &|slice| Deletion::Abandoned { is_used: descendants.need(slice) },
                    report,
                )
                .await?;
            }
        }
        Ok(())
    }
}
