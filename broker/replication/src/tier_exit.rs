//! Takes replicated partitions out of tiered storage after `remote.storage.enable` was turned off. [`TierExitStep`] has the
//! rules. No step needs the bucket, because losing it is one reason to turn the setting off.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use foundation::disk_pool::{self, WriterClass};
use partition::{FetchedPartition, LeadershipTransfer, Partition, PartitionKey, Trim};
use protocol::ErrorCode;
use protocol::messages::local_starts::{LocalStartsPartition, LocalStartsRequest};
use state::cluster::{BackupChange, BackupCommit, Command, Image, MetadataVersion, PartitionBackup, PartitionState};
use state::replica::{LeaderResponse, TierExitStep};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
const LACKS_RECORDS: &str = "lacks records that will no longer be in tiered storage";

/// A local replica that leaves tiered storage, and its metadata.
struct Leaving<'image> {
    cluster: &'image Arc<Cluster>,
    partition: Arc<Partition>,
    state: &'image PartitionState,
    generation: &'image str,
    tier: &'image PartitionBackup,
}

/// Runs until `stop` changes. Sleeps while no partition leaves tiered storage.
pub(super) async fn run_tier_exits(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let (mut images, mut next_warning) = (cluster.applied_images(), Instant::now());
    loop {
        images.mark_unchanged();
        let is_idle = !advance_all(&cluster, &mut next_warning).await;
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

/// Takes a step for each partition that leaves tiered storage. Returns whether there are any.
async fn advance_all(cluster: &Arc<Cluster>, next_warning: &mut Instant) -> bool {
    let image = cluster.image();
    let tiered = image.partition_backups().filter(|(_, tier)| tier.is_tiered);
    let leaving = tiered.filter_map(|(id, tier)| {
        let partition = cluster.partitions().get_open(id.topic_id, id.partition).filter(|it| it.is_leaving_tier())?;
        let state = image.topic_by_id(id.topic_id)?.partition(id.partition)?;
        Some(Leaving { cluster, partition, state, generation: &image.backup()?.generation, tier })
    });
    let leaving: Vec<_> = leaving.collect();
    let known = collect_starts(cluster, &image, &leaving).await;
    let may_warn = Instant::now() >= *next_warning;
    for one @ Leaving { partition, state, tier, .. } in &leaving {
        let start_of = |id: &i32| Some((*id, *known.get(&(partition.key(), *id))?));
        let starts: Vec<_> = state.replicas.iter().filter_map(start_of).collect();
        let next = TierExitStep::next(state, &starts, tier.start_offset, image.min_insync_replicas(partition.topic()));
        // A replica that has not been heard may have earlier records.
        let is_settled = starts.len() == state.replicas.len() && !matches!(next, Some(TierExitStep::KeepFrom(_)));
        let kept_from = tier.start_offset.max(state.kept_from.filter(|_| is_settled).unwrap_or(0));
        let result = match (one.overdue_end_offset(kept_from).await, next) {
            (Some(offset), _) => one.expire_below(offset).await,
            (None, Some(TierExitStep::AwaitDeletionBelow(offset))) if may_warn && one.is_leader() => {
                *next_warning = Instant::now() + WARNING_INTERVAL;
                warn!(
                    %partition, offset,
                    "partition stays in tiered storage: no replica has its oldest records on disk any more, or \
                     min.insync.replicas spares no replica to fetch them; to give them up, run `ottla topic purge` with \
                     this partition's number as --partition and this offset as --before; to keep them, enable \
                     remote.storage.enable again"
                );
                Ok(())
            }
            (None, Some(step)) => one.take_step(step).await,
            (None, None) => Ok(()),
        };
        match result {
            Err(error @ ErrorCode::KAFKA_STORAGE_ERROR) if may_warn => {
                *next_warning = Instant::now() + WARNING_INTERVAL;
                warn!(%partition, %error, "failed to save a deletion, so the partition stays in tiered storage; check the disk");
            }
            // A failover or a concurrent change of the metadata, which the next attempt sees.
            Err(error) => debug!(%partition, %error, "failed to take the next step out of tiered storage; retrying"),
            Ok(()) => {}
        }
    }
    !leaving.is_empty()
}

/// The local log start offsets by partition and broker, with one request to each.
async fn collect_starts(
    cluster: &Cluster,
    image: &Image,
    leaving: &[Leaving<'_>],
) -> HashMap<(PartitionKey, i32), i64> {
    let (mut by_broker, mut starts) = (BTreeMap::<i32, Vec<PartitionKey>>::new(), HashMap::new());
    // Earlier metadata versions lack the commands.
    for Leaving { partition, state, .. } in leaving.iter().filter(|_| image.metadata_version() >= MetadataVersion::V4) {
        starts.extend(partition.settled_local_start().map(|start| ((partition.key(), cluster.node_id()), start)));
        for id in state.replicas.iter().filter(|id| **id != cluster.node_id() && image.is_active(**id)) {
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

impl Leaving<'_> {
    fn is_leader(&self) -> bool {
        self.state.leader == self.cluster.node_id()
    }

    async fn take_step(&self, step: TierExitStep) -> Result<(), ErrorCode> {
        let Leaving { cluster, partition, tier, .. } = self;
        let (id, leader_epoch) = (partition.id(), self.state.leader_epoch);
        match step {
            TierExitStep::Refetch(broker) if broker == cluster.node_id() => {
                cluster.partitions().request_refetch(partition, LACKS_RECORDS);
                Ok(())
            }
            TierExitStep::Refetch(_) | TierExitStep::AwaitDeletionBelow(_) => Ok(()),
            _ if !self.is_leader() => Ok(()),
            TierExitStep::KeepFrom(offset) => {
                self.propose(BackupChange::KeepFrom { partition: id, leader_epoch, offset }).await?;
                info!(%partition, offset, "partition leaves tiered storage, and keeps the records from this offset on");
                Ok(())
            }
            TierExitStep::DeleteBelow(offset) => self.delete_below(offset).await,
            TierExitStep::TransferTo(successor) => {
                let transfer = LeadershipTransfer::start(vec![Arc::clone(partition)]).await;
                let _transfer = transfer.ok_or(ErrorCode::REQUEST_TIMED_OUT)?;
                let command = Command::TransferLeadership { partition: id, leader_epoch, successor };
                cluster.propose_single(command).await.map_err(|error| error.error)
            }
            TierExitStep::Finish => {
                // From now on, only the log's own checkpoint has its start.
                self.delete_below(tier.start_offset).await?;
                let commit = BackupCommit {
                    partition: id,
                    leader_epoch,
                    generation: self.generation.to_owned(),
                    previous_revision: tier.revision,
                    previous_manifest: tier.manifest.clone(),
                    backup: tier.next_revision(tier.start_offset),
                };
                self.propose(BackupChange::Commit(Box::new(commit))).await?;
                info!(%partition, log_start = tier.start_offset, "partition has left tiered storage");
                Ok(())
            }
        }
    }

    /// Tiered retention needs the bucket. Without it, a full disk would keep the ISR from filling, and so stay full.
    async fn overdue_end_offset(&self, kept_from: i64) -> Option<i64> {
        let partition = self.is_leader().then(|| Arc::clone(&self.partition))?;
        disk_pool::run(WriterClass::Administrators, move || partition.overdue_end_offset(kept_from)).await.ok()?
    }

    async fn expire_below(&self, offset: i64) -> Result<(), ErrorCode> {
        self.delete_below(offset).await?;
        warn!(partition = %self.partition, offset, "deleted expired records that may be missing from the backup: the disk is nearly full; run `ottla doctor` to check the backup, or expand the volume");
        Ok(())
    }

    async fn delete_below(&self, offset: i64) -> Result<(), ErrorCode> {
        let (partition, leader_epoch) = (Arc::clone(&self.partition), self.state.leader_epoch);
        if offset > self.tier.start_offset {
            self.propose(BackupChange::AdvanceStart { partition: partition.id(), leader_epoch, offset, position: 0 })
                .await?;
        }
        let delete = move || partition.delete_records_durably(offset, Trim::TieredStart);
        match disk_pool::run(WriterClass::Administrators, delete).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(ErrorCode::KAFKA_STORAGE_ERROR),
        }
    }

    async fn propose(&self, change: BackupChange) -> Result<(), ErrorCode> {
        self.cluster.change_backup(change).await.map_err(|error| error.error)
    }
}
