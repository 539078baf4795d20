//! Finalizes an upgrade by raising the metadata version, after which the previous release can no longer be started.
//!
//! An upgraded cluster keeps its metadata version until an operator raises it with UpdateFeatures, a delay has passed,
//! or the cluster needs a command of a newer version.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use raft::{Quorum, QuorumChange};
use state::cluster::{ApiError, MetadataVersion};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::Cluster;

/// How often the active controller checks whether all members run this release.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Raises the metadata version to at least `version` in order to protect records. That outranks a rollback, so this does not
/// wait for members that are down. `reason` is logged if this changes anything.
///
/// # Errors
/// If a member's release lacks the version, or there is no active controller.
pub fn raise_metadata_version<'a>(
    quorum: &'a Quorum,
    version: MetadataVersion,
    reason: &'a str,
) -> BoxFuture<'a, Result<(), ApiError>> {
    Box::pin(async move { raise(quorum, QuorumChange::RaiseMetadataVersionUrgently, version, reason).await })
}

async fn raise(
    quorum: &Quorum,
    change: fn(MetadataVersion) -> QuorumChange,
    version: MetadataVersion,
    reason: &str,
) -> Result<(), ApiError> {
    if quorum.image().metadata_version() >= version {
        return Ok(());
    }
    let raised = quorum.change(change(version)).await;
    match &raised {
        Ok(()) => info!(
            metadata_version = version.0,
            reason, "upgrade finalized; releases that lack this metadata version can no longer be started"
        ),
        Err(error) => debug!(reason, error = error.message, "cannot raise the metadata version yet"),
    }
    raised
}

impl Cluster {
    /// Raises the metadata version to at least `version`, and applies the resulting image.
    ///
    /// # Errors
    /// If a member is down or runs an older release, or there is no active controller.
    pub fn require_metadata_version<'a>(
        self: &'a Arc<Self>,
        version: MetadataVersion,
        reason: &'a str,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            if self.image().metadata_version() < version {
                raise(self.quorum(), QuorumChange::RaiseMetadataVersion, version, reason).await?;
                self.apply_latest_image().await;
            }
            Ok(())
        })
    }

    /// Whether this node is the active controller, and every member is running a release with the latest version.
    async fn may_finalize(&self) -> bool {
        let check = QuorumChange::CheckMetadataVersion(MetadataVersion::LATEST);
        self.quorum().is_controller() && self.quorum().change(check).await.is_ok()
    }
}

/// Finalizes the upgrade once this node, as the active controller, has seen all members run with the latest version for
/// `ottla.upgrade.finalize.delay.ms`. Returns when the upgrade is finalized or `stop` changes.
pub fn finalize_after_delay(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let is_pending = || cluster.image().metadata_version() < MetadataVersion::LATEST;
        if is_pending() {
            info!(
                metadata_version = cluster.image().metadata_version().0,
                supported = MetadataVersion::LATEST.0,
                "the upgrade is not finalized, so it can still be rolled back; finalize it with kafka-features upgrade"
            );
        }
        let work = async {
            let mut supported_since = None;
            while is_pending() {
                supported_since = cluster.may_finalize().await.then(|| supported_since.unwrap_or_else(Instant::now));
                let delay = cluster.config().upgrade_finalize_delay();
                let is_due = supported_since.zip(delay).is_some_and(|(since, delay)| since.elapsed() >= delay);
                if is_due {
                    let reason = "ottla.upgrade.finalize.delay.ms has passed";
                    // A failure is retried in the next iteration.
                    let _ = cluster.require_metadata_version(MetadataVersion::LATEST, reason).await;
                }
                sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            () = work => {}
            _ = stop.changed() => {}
        }
    })
}
