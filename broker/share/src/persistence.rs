//! The task of a share partition: loads its state, expires locks, saves changes, and unloads it when it is unused.
//!
//! One write is in flight at a time. It includes all changes so far, so concurrent acknowledgements share a write.

use std::sync::Arc;
use std::time::Duration;

use config::OffsetReset;
use coordinators::share::{ShareOperation, SharePartition, SharePartitionKey, StoredState};
use foundation::clock::sleep_until_some;
use foundation::mutex::lock;
use protocol::ErrorCode;
use tokio::time::sleep;
use tracing::{info, warn};

use super::dead_letters;
use super::leader::ShareLeader;
use super::log_offsets::local_offset;
use super::registry::{SharePartitionLease, SharePartitions};
use super::unsaved_start::{self, NOT_ASSIGNED};

const RETRY_BACKOFF: Duration = Duration::from_millis(500);

impl SharePartitions {
    /// Returns a lease on a share partition, and starts to load it if necessary. `None` if there is no memory for it.
    ///
    /// # Errors
    /// The error code for a partition that this broker does not lead.
    pub(super) fn lease(self: &Arc<Self>, key: SharePartitionKey) -> Result<Option<SharePartitionLease>, ErrorCode> {
        self.lease_or_add(key, |leader| drop(tokio::spawn(run(Arc::clone(self), leader))))
    }

    /// Loads a share partition for as long as it has dead-letter records to write.
    ///
    /// # Errors
    /// The error code for a partition that this broker does not lead.
    pub fn resume(self: &Arc<Self>, key: SharePartitionKey) -> Result<(), ErrorCode> {
        self.lease(key).map(drop)
    }
}

/// Runs until the share partition is unused, or this broker may no longer change it.
async fn run(registry: Arc<SharePartitions>, leader: Arc<ShareLeader>) {
    if let Some(state_epoch) = load(&registry, &leader).await {
        tokio::select! {
            () = maintain(&registry, &leader, state_epoch) => {}
            () = dead_letters::run(&registry, &leader, state_epoch) => {}
        }
    }
    registry.remove(&leader);
}

/// Loads the state machine, and returns the state epoch.
async fn load(registry: &SharePartitions, leader: &ShareLeader) -> Option<i32> {
    let (group, partition) = (&leader.key.group_id, &leader.partition);
    while registry.is_current(leader) {
        let settings = registry.settings(group);
        let error = match take_over(registry, leader, settings.offset_reset).await {
            Ok(StoredState { state_epoch, delivery, .. }) => {
                let mut state = lock(&leader.state);
                (state.machine, state.load_error) = (Some(SharePartition::new(delivery, settings.limits)), None);
                drop(state);
                leader.waiters.wake_all();
                return Some(state_epoch);
            }
            Err(_) if registry.remove_if_unused(leader) => return None,
            Err(error) => error,
        };
        let is_new_error = lock(&leader.state).load_error.replace(error) != Some(error);
        if is_new_error {
            let remedy = match error {
                NOT_ASSIGNED => "the group has no start offset there; its members must join it before they fetch",
                ErrorCode::POLICY_VIOLATION => "raise ottla.memory.limit, or delete unused share groups",
                ErrorCode::KAFKA_STORAGE_ERROR => "check the disks, and the bucket if the topic is tiered",
                _ => "check the leaders and ISR of __share_group_state and __consumer_offsets",
            };
            warn!(group, %partition, %error, "failed to load a share partition; retrying; {remedy}");
            leader.waiters.wake_all();
        }
        sleep(RETRY_BACKOFF).await;
    }
    None
}

/// Fences earlier leaders and returns the saved state.
async fn take_over(
    registry: &SharePartitions,
    leader: &ShareLeader,
    reset: OffsetReset,
) -> Result<StoredState, ErrorCode> {
    let reused_from = first_reused_offset(registry, leader).await?.unwrap_or(i64::MAX);
    let load = async |start_offset| {
        let (leader_epoch, log_end_offset) = (leader.leader_epoch, leader.partition.log_end_offset().min(reused_from));
        let load = ShareOperation::Load { leader_epoch, start_offset, log_end_offset };
        registry.coordinators.execute(&leader.key, load).await
    };
    match load(-1).await {
        Err(ErrorCode::FENCED_STATE_EPOCH) => {}
        loaded => return loaded,
    }
    // A load that only resumes dead-letter writes must not recreate the state of a group that was just deleted.
    if lock(&leader.state).leases == 0 {
        return Err(NOT_ASSIGNED);
    }
    let start_offset = match registry.coordinators.execute(&leader.key, ShareOperation::Describe).await?.exists() {
        true => None,
        false => Box::pin(unsaved_start::find(registry, &leader.key)).await?,
    };
    match start_offset {
        Some(start_offset) => load(start_offset).await,
        None => load(local_offset(&leader.partition, reset).await?).await,
    }
}

/// Where the records begin that were written after the saved state, if records may have been lost in between. The state may
/// describe other records at their offsets.
async fn first_reused_offset(registry: &SharePartitions, leader: &ShareLeader) -> Result<Option<i64>, ErrorCode> {
    if leader.leader_epoch == 0 {
        return Ok(None);
    }
    let saved = registry.coordinators.execute(&leader.key, ShareOperation::Describe).await?;
    if !saved.delivery.is_started() || !(0..leader.leader_epoch).contains(&saved.leader_epoch) {
        return Ok(None);
    }
    let saved_end = saved.delivery.end_offset();
    let found = Box::pin(leader.partition.find_epoch_end(saved.leader_epoch, saved_end)).await?;
    // An only replica can lose records without an election.
    Ok((found < saved_end || leader.partition.unclean_epoch() > Some(saved.leader_epoch)).then_some(found))
}

async fn maintain(registry: &SharePartitions, leader: &ShareLeader, state_epoch: i32) {
    let (group, partition, leader_epoch) = (&leader.key.group_id, &leader.partition, leader.leader_epoch);
    let mut saved_version = 0;
    while registry.is_current(leader) {
        // The group may have got a dead-letter queue since the records were acquired.
        let limits = registry.settings(group).limits;
        let now_ms = leader.clock.monotonic_ms();
        leader.withdraw_unsent(|delivery| delivery.deadline_ms <= now_ms);
        let step = leader.update(|machine| {
            machine.set_limits(limits);
            registry.count_expired_locks(machine.expire(now_ms));
            let unsaved = (machine.version() > saved_version).then(|| (machine.version(), machine.state()));
            (unsaved, machine.next_deadline_ms())
        });
        let Some((unsaved, deadline_ms)) = step else { return };
        let Some((version, delivery)) = unsaved else {
            if registry.remove_if_unused(leader) {
                return;
            }
            tokio::select! {
                () = leader.changed.notified() => {}
                () = sleep_until_some(deadline_ms.map(|deadline_ms| leader.clock.instant_at(deadline_ms))) => {}
            }
            continue;
        };
        let write = ShareOperation::Write(StoredState { state_epoch, leader_epoch, delivery });
        let result = registry.coordinators.execute(&leader.key, write).await;
        let was_failing = std::mem::replace(&mut lock(&leader.state).is_save_failing, result.is_err());
        match result {
            Ok(_) => {
                saved_version = version;
                leader.saved.send_modify(|saved| saved.version = version);
                if was_failing {
                    info!(group, %partition, "share partition saved; deliveries resume");
                    leader.waiters.wake_all();
                }
            }
            Err(
                ErrorCode::FENCED_LEADER_EPOCH | ErrorCode::FENCED_STATE_EPOCH | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ) => return,
            Err(error) => {
                if !was_failing {
                    warn!(group, %partition, %error, "failed to save a share partition; deliveries pause until it succeeds; check the leaders and ISR of __share_group_state");
                }
                sleep(RETRY_BACKOFF).await;
            }
        }
    }
}
