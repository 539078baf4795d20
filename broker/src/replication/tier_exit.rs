//! Takes replicated partitions out of tiered storage after `remote.storage.enable` was turned off. [`TierExitStep`] has the
//! rules. No step needs the bucket, because losing it is one reason to turn the setting off.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use protocol::ErrorCode;
use protocol::messages::local_starts::{LocalStartsPartition, LocalStartsRequest};
use state::cluster::{BackupChange, BackupCommit, Command, Image, MetadataVersion, PartitionState};
use state::replica::{LeaderResponse, TierExitStep};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

use crate::cluster::Cluster;
use crate::disk_pool::{self, WriterClass};
use crate::partition::{FetchedPartition, LeadershipTransfer, Partition, PartitionKey, Trim};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const LACKS_RECORDS: &str = "lacks records that will no longer be in tiered storage";

/// A local replica that leaves tiered storage, and whose ISR is full.
struct Leaving<'image> {
    partition: Arc<Partition>,
    state: &'image PartitionState,
}

/// Runs until `stop` changes. Sleeps while no partition leaves tiered storage.
pub(super) async fn run_tier_exits(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let mut images = cluster.applied_images();
    loop {
        images.mark_unchanged();
        let image = cluster.image();
        let tiered = image.partition_backups().filter(|(_, backup)| backup.is_tiered);
        let open = tiered.filter_map(|(id, _)| cluster.partitions().get_open(id.topic_id, id.partition));
        let leaving: Vec<_> = open.filter(|partition| partition.is_leaving_tier()).collect();
        let is_idle = leaving.is_empty();
        if image.metadata_version() >= MetadataVersion::V4 {
            advance_all(&cluster, &image, leaving).await;
        }
        drop(image);
        let pause = async {
            if is_idle {
                images.changed().await?;
            }
            sleep(POLL_INTERVAL).await;
            Ok::<(), watch::error::RecvError>(())
        };
        tokio::select! {
            paused = pause => if paused.is_err() { return },
            _ = stop.changed() => return,
        }
    }
}

/// Has a follower fetched again if it is a copy from before the partition left tiered storage.
pub(super) fn refetch_if_evicted(cluster: &Cluster, FetchedPartition { partition, response, .. }: &FetchedPartition) {
    if let LeaderResponse::Records { log_start, .. } = *response
        && partition.has_evicted_too_much(log_start)
    {
        cluster.partitions().request_refetch(partition, LACKS_RECORDS);
    }
}

async fn advance_all(cluster: &Arc<Cluster>, image: &Image, partitions: Vec<Arc<Partition>>) {
    let with_full_isr = |partition: Arc<Partition>| {
        let (topic_id, index) = partition.key();
        let state = image.topic_by_id(topic_id)?.partition(index)?;
        (state.isr.len() == state.replicas.len()).then_some(Leaving { partition, state })
    };
    let leaving: Vec<_> = partitions.into_iter().filter_map(with_full_isr).collect();
    let known = collect_starts(cluster, image, &leaving).await;
    for one in leaving {
        let Leaving { partition, state } = &one;
        let start_of = |id: &i32| Some((*id, *known.get(&(partition.key(), *id))?));
        let starts: Option<Vec<_>> = state.replicas.iter().map(start_of).collect();
        let (Some(starts), Some(tier)) = (starts, image.partition_backup(partition.id())) else { continue };
        let min_isr = state.min_isr(image.min_insync_replicas(partition.topic()));
        if let Some(step) = TierExitStep::next(&starts, state.leader, tier.start_offset, min_isr)
            && let Err(error) = take_step(cluster, image, &one, step).await
        {
            debug!(%partition, %error, "failed to advance the end of tiered storage; retrying");
        }
    }
}

/// The local log start offsets by partition and broker, with one request to each.
async fn collect_starts(
    cluster: &Cluster,
    image: &Image,
    leaving: &[Leaving<'_>],
) -> HashMap<(PartitionKey, i32), i64> {
    let (mut by_broker, mut starts) = (BTreeMap::<i32, Vec<PartitionKey>>::new(), HashMap::new());
    for Leaving { partition, state } in leaving {
        let Some(own_start) = partition.settled_local_start() else { continue };
        starts.insert((partition.key(), cluster.node_id()), own_start);
        for id in state.replicas.iter().filter(|id| **id != cluster.node_id()) {
            by_broker.entry(*id).or_default().push(partition.key());
        }
    }
    for (id, keys) in by_broker {
        let partitions = keys.iter().map(|&(topic_id, partition)| LocalStartsPartition { topic_id, partition });
        let request = LocalStartsRequest { partitions: partitions.collect() };
        let ask = async { cluster.peers().connect(image, id).await?.send_version(&request, 0).await };
        if let Ok(Ok(response)) = timeout(REQUEST_TIMEOUT, ask).await {
            let known = keys.into_iter().zip(response.offsets).filter(|(_, offset)| *offset >= 0);
            starts.extend(known.map(|(key, offset)| ((key, id), offset)));
        }
    }
    starts
}

async fn take_step(
    cluster: &Arc<Cluster>,
    image: &Image,
    Leaving { partition, state }: &Leaving<'_>,
    step: TierExitStep,
) -> Result<(), ErrorCode> {
    let (id, leader_epoch) = (partition.id(), state.leader_epoch);
    let (Some(backup), Some(tier)) = (image.backup(), image.partition_backup(id)) else { return Ok(()) };
    match step {
        TierExitStep::Refetch(broker) if broker == cluster.node_id() => {
            cluster.partitions().request_refetch(partition, LACKS_RECORDS);
        }
        TierExitStep::Refetch(_) => {}
        _ if state.leader != cluster.node_id() => {}
        TierExitStep::TransferTo(successor) => {
            let transfer = LeadershipTransfer::start(vec![Arc::clone(partition)]).await;
            let _transfer = transfer.ok_or(ErrorCode::REQUEST_TIMED_OUT)?;
            let command = Command::TransferLeadership { partition: id, leader_epoch, successor };
            cluster.propose_single(command).await.map_err(|error| error.error)?;
        }
        TierExitStep::DeleteBelow(offset) => {
            if offset > tier.start_offset {
                let change = BackupChange::AdvanceStart { partition: id, leader_epoch, offset, position: 0 };
                cluster.change_backup(change).await.map_err(|error| error.error)?;
                info!(%partition, offset, "deleted the records that were only in tiered storage");
            }
            delete_locally(partition, offset).await?;
        }
        TierExitStep::Finish => {
            // From now on only the log's own checkpoint has its start.
            delete_locally(partition, tier.start_offset).await?;
            let commit = BackupCommit {
                partition: id,
                leader_epoch,
                generation: backup.generation.clone(),
                previous_revision: tier.revision,
                previous_manifest: tier.manifest.clone(),
                backup: tier.next_revision(tier.start_offset),
            };
            cluster.change_backup(BackupChange::Commit(Box::new(commit))).await.map_err(|error| error.error)?;
            info!(%partition, log_start = tier.start_offset, "partition has left tiered storage");
        }
    }
    Ok(())
}

async fn delete_locally(partition: &Arc<Partition>, offset: i64) -> Result<(), ErrorCode> {
    let partition = Arc::clone(partition);
    let delete = move || partition.delete_records_durably(offset, Trim::TieredStart);
    match disk_pool::run(WriterClass::Administrators, delete).await {
        Ok(Ok(())) => Ok(()),
        _ => Err(ErrorCode::KAFKA_STORAGE_ERROR),
    }
}
