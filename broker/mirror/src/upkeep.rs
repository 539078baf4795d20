//! What a mirrored partition's leader does beside copying: it follows the source's log start offset, records its findings,
//! and completes a promotion. Each step follows from the log and the metadata, so any later leader continues it.

use std::sync::Arc;
use std::time::Duration;

use backup::delete_tiered_records;
use foundation::disk_pool::{self, WriterClass};
use foundation::memory::blocking;
use foundation::mutex::lock;
use partition::abort_markers;
use protocol::records::is_mirrored_epoch;
use state::cluster::{Command, FinishedPartition, MirrorChange, MirrorEnd};
use tokio::time::timeout;
use tracing::{debug, warn};

use super::findings::kept_records;
use super::{LedPartition, Mirrors, Runtime};

const INTERVAL: Duration = Duration::from_secs(1);
const PROMOTION_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn run(mirrors: Arc<Mirrors>, runtime: Arc<Runtime>) {
    let mut images = mirrors.cluster.applied_images();
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        let (mut finished, mut interval) = (Vec::new(), INTERVAL);
        for led in mirrors.led_partitions(&runtime, &image) {
            if !led.mirrored.is_promoted {
                record_findings(&mirrors, &led).await;
                follow_log_start(&mirrors, &led).await;
            } else if is_mirrored_epoch(led.leader_epoch) {
                interval = PROMOTION_INTERVAL;
                finished.extend(blocking(|| finish(&mirrors, &led)));
            } else if led.partition.log().first_open_txn_offset().is_some() {
                // A replica that had not truncated its uncommitted batches yet can be elected just after the promotion.
                blocking(|| abort_transactions(&led));
            }
        }
        drop(image);
        if !finished.is_empty() {
            propose(&mirrors, MirrorChange::Finish(finished)).await;
        }
        let _ = timeout(interval, images.changed()).await;
    }
}

async fn propose(mirrors: &Mirrors, change: MirrorChange) {
    if let Err(error) = Box::pin(mirrors.cluster.propose_single(Command::ChangeMirrors(change))).await {
        debug!(%error, "cannot record the state of a mirrored partition; retrying");
    }
}

async fn record_findings(mirrors: &Mirrors, led: &LedPartition) {
    lock(&led.progress).note_if_emptied(&led.partition);
    let findings = lock(&led.progress).findings.clone();
    if findings != led.mirrored.findings.get(&led.partition.key().1).cloned().unwrap_or_default() {
        let (partition, leader_epoch) = (led.partition.id(), led.leader_epoch);
        propose(mirrors, MirrorChange::SetFindings { partition, leader_epoch, findings }).await;
    }
}

async fn follow_log_start(mirrors: &Mirrors, led: &LedPartition) {
    let partition = Arc::clone(&led.partition);
    let source_start = lock(&led.progress).deleted_below(partition.log_start_offset());
    let offset = partition.deletable_end_offset(source_start);
    if offset <= partition.log_start_offset() {
        return;
    }
    let Ok(_log_start) = delete_tiered_records(&mirrors.cluster, &led.partition, offset).await else { return };
    let delete = move || partition.follow_source_start(offset, source_start);
    if let Ok(Err(error)) = disk_pool::run(WriterClass::Administrators, delete).await {
        warn!(partition = %led.partition, %error, "cannot delete the records that the mirror's source has deleted; retrying");
    }
}

/// Returns the report on a promoted partition that does not accept writes yet, if one is due. Its open transactions are recorded
/// before they are aborted, so that the operator learns of them whatever crashes. Blocks on the disk.
fn finish(mirrors: &Mirrors, led: &LedPartition) -> Option<FinishedPartition> {
    let LedPartition { partition, leader_epoch, mirrored, progress } = led;
    let (offset, open) = (partition.log_end_offset(), partition.mirrored_transactions());
    if partition.safe_end_offset() < offset {
        drop(partition.until_committed(*leader_epoch));
        return None;
    }
    if !open.is_empty() && mirrored.ends.contains_key(&partition.key().1) {
        abort_transactions(led);
        return None;
    }
    let open_transactions =
        open.iter().filter_map(|one| Some((one.producer_id, one.current_txn_start_offset?))).collect();
    let progress = lock(progress);
    let problem = progress.stop_reason().or_else(|| mirrors.shortfall(partition, &progress));
    let problem = problem.or_else(|| kept_records(&progress.findings, partition.log_start_offset()));
    // The remedy that follows the cause no longer applies.
    let problem = problem.and_then(|problem| problem.split(';').next().map(str::to_owned));
    let end = MirrorEnd { offset, source_offset: progress.source_end, open_transactions, problem };
    Some(FinishedPartition { partition: partition.id(), leader_epoch: *leader_epoch, end })
}

/// Aborts the mirrored transactions, which have no coordinator here. A failure is retried. Blocks on the disk.
fn abort_transactions(LedPartition { partition, leader_epoch, .. }: &LedPartition) {
    let (offset, open) = (partition.log_end_offset(), partition.mirrored_transactions());
    if !open.is_empty() && partition.append_mirrored(&abort_markers(&open, offset), offset, *leader_epoch).is_ok() {
        warn!(%partition, transactions = open.len(), "aborted the transactions that were open when the mirror failed over");
    }
}
