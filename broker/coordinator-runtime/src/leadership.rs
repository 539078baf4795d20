//! Starts and stops coordinators as partition leadership changes, independently of requests.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use protocol::Uuid;
use state::cluster::{Change, Image, changes};
use tokio::sync::watch;
use tokio::time::sleep;

use super::{GroupCoordinators, ShareCoordinators, TransactionCoordinators};

/// The retry interval for coordinators that cannot start yet.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Starts and stops coordinators to match each metadata image that becomes visible to requests, until `stop` changes.
pub fn track_leadership(
    groups: Arc<GroupCoordinators>,
    transactions: Arc<TransactionCoordinators>,
    shares: Arc<ShareCoordinators>,
    mut images: watch::Receiver<Arc<Image>>,
    mut stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut image = Arc::clone(&images.borrow_and_update());
        loop {
            // Use `&` rather than `&&`, so that all coordinators are updated even if an earlier call returns false.
            let all_started =
                groups.apply_image(&image) & transactions.apply_image(&image) & shares.apply_image(&image);
            tokio::select! {
                changed = images.changed() => if changed.is_err() { return },
                () = sleep(RETRY_BACKOFF), if !all_started => {}
                _ = stop.changed() => return,
            }
            let next = Arc::clone(&images.borrow_and_update());
            let deleted = deleted_topics(&image, &next);
            if !deleted.is_empty() {
                groups.spawn_offset_deletion(&deleted);
                shares.spawn_cleanup();
            }
            image = next;
        }
    })
}

/// The names and ids of the topics in `before` that are missing from `after`.
fn deleted_topics(before: &Arc<Image>, after: &Arc<Image>) -> Vec<(String, Uuid)> {
    let deleted = |change| match change {
        Change::TopicDeleted(topic) => Some((topic.name.to_string(), topic.id)),
        _ => None,
    };
    changes(before, after).into_iter().filter_map(deleted).collect()
}
