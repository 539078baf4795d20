//! Continuous backup to `ottla.bucket`, uploads to tiered storage, and restore. The `archive` crate has the format.
//!
//! Each leader uploads its partitions' stable records as slices (`slices.rs`, driven by `upload_loop.rs`). One broker
//! takes the restore points (`points.rs`), for which every broker notes its partitions' ends (`participant.rs`) and
//! uploads what no slice has yet (`tails.rs`). No request of a producer waits for any of this. An audit finds lost
//! objects (`audit.rs`), whose records the replicas upload again (`tier_repair.rs`).

mod attempt;
mod audit;
mod bucket_check;
mod error;
mod final_point;
mod generation;
mod log_reader;
mod participant;
mod peers;
mod point_writer;
mod points;
mod restore;
mod service;
mod slices;
mod status;
mod step;
mod sweeper;
mod tails;
mod tier_repair;
mod tiered_retention;
mod tiered_topics;
mod upload_loop;

use std::sync::Arc;

pub use generation::prepare_to_run_without_bucket;
pub use restore::{TopicRestoreRequest, restored_cluster_id};
pub use service::Backup;
pub use status::status_without_bucket;
pub use tiered_retention::delete_tiered_records;
use tokio::sync::watch;

impl Backup {
    /// Starts the background tasks, which run until `stop` changes.
    pub fn start(self: &Arc<Self>, stop: &watch::Receiver<bool>) {
        spawn_until(stop, tiered_retention::run(Arc::clone(&self.uploader)));
        spawn_until(stop, restore::run_downloads(Arc::clone(self)));
        if self.is_writable() {
            spawn_until(stop, upload_loop::run(Arc::clone(&self.uploader)));
            spawn_until(stop, upload_loop::run_rewrites(Arc::clone(&self.uploader)));
            spawn_until(stop, points::run(Arc::clone(self)));
            spawn_until(stop, sweeper::run(Arc::clone(self)));
            spawn_until(stop, tier_repair::run(Arc::clone(self)));
        }
    }
}

fn spawn_until(stop: &watch::Receiver<bool>, task: impl Future<Output = ()> + Send + 'static) {
    let (mut stop, task) = (stop.clone(), Box::pin(task));
    tokio::spawn(async move {
        tokio::select! {
            () = task => {}
            _ = stop.changed() => {}
        }
    });
}
