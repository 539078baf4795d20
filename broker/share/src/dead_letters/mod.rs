//! Dead-letter queues (KIP-1191): writes a record to the group's dead-letter topic for each archiving record.
//!
//! Invariants: a dead-letter record is written only after the archiving state is saved, and the original is archived
//! only after the dead-letter record is durable. A failed write is retried without limit, so a dead-letter record may be
//! written twice but is never skipped.

mod batch;
mod destination;
mod problem;
mod resume;

use std::collections::{BTreeMap, VecDeque};
use std::mem::{Discriminant, discriminant};
use std::sync::Mutex;
use std::time::Duration;

use cluster::Cluster;
use config::DeadLetterQueue;
use coordinators::share::{DeadLetters, ShareOperation};
pub use destination::append_dead_letters;
use foundation::mutex::lock;
pub use resume::resume_dead_letters;
use security::escape;
use state::cluster::Image;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tracing::warn;

use self::destination::Destination;
use self::problem::Problem;
use super::leader::ShareLeader;
use super::registry::SharePartitions;

const RETRY_BACKOFF: Duration = Duration::from_millis(500);
/// How long an error that a leader election would resolve is retried before it counts as a problem.
const TRANSIENT_ERROR_TIMEOUT: Duration = Duration::from_secs(10);
/// A problem is logged again if it returns after this long.
const PROBLEM_RETENTION: Duration = Duration::from_secs(60);
/// How many ranges a share partition takes from its state at a time.
const PENDING_RANGES_MAX: usize = 1024;
/// How many batches a broker builds at a time. Building one may decompress a whole source batch.
const CONCURRENT_BUILDS: usize = 2;

/// A group's writes to its dead-letter queue from this broker.
#[derive(Clone, Copy, Default)]
pub struct DeadLetterCounts {
    pub records: u64,
    pub writes: u64,
    pub failed_writes: u64,
}

#[derive(Default)]
struct GroupStatus {
    counts: DeadLetterCounts,
    /// The last problem, and when it last occurred.
    problem: Option<(Discriminant<Problem>, Instant)>,
}

/// What the share partitions of a broker have in common when they write to dead-letter queues.
pub(super) struct DeadLetterQueues {
    /// Only groups with a dead-letter queue stay here, so the metadata budget bounds the size.
    groups: Mutex<BTreeMap<String, GroupStatus>>,
    builds: Semaphore,
}

impl Default for DeadLetterQueues {
    fn default() -> DeadLetterQueues {
        DeadLetterQueues { groups: Mutex::default(), builds: Semaphore::new(CONCURRENT_BUILDS) }
    }
}

impl DeadLetterQueues {
    pub(super) fn counts(&self) -> Vec<(String, DeadLetterCounts)> {
        lock(&self.groups).iter().map(|(group_id, status)| (group_id.clone(), status.counts)).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        lock(&self.groups).is_empty()
    }

    fn forget_unconfigured(&self, image: &Image) {
        lock(&self.groups).retain(|group_id, _| DeadLetterQueue::of(image, group_id).is_some());
    }

    /// Counts a write. Returns whether it failed with a problem that has not been logged yet.
    fn record(&self, group_id: &str, result: Result<u64, &Problem>) -> bool {
        let mut groups = lock(&self.groups);
        let status = groups.entry(group_id.to_owned()).or_default();
        status.counts.writes += 1;
        status.counts.records += result.unwrap_or(0);
        let Err(problem) = result else { return false };
        status.counts.failed_writes += 1;
        let previous = status.problem.replace((discriminant(problem), Instant::now()));
        previous.is_none_or(|(kind, seen_at)| kind != discriminant(problem) || seen_at.elapsed() > PROBLEM_RETENTION)
    }
}

/// The name of a group's dead-letter topic and a description with the remedy, if its settings rule out any write.
pub(super) fn unusable_queue(cluster: &Cluster, group_id: &str) -> Option<(String, String)> {
    let queue = DeadLetterQueue::of(&cluster.image(), group_id)?;
    let problem = destination::check(cluster, &queue.topic).err()?;
    Some((queue.topic, problem.to_string()))
}

/// Writes the share partition's dead-letter records until it is closed.
pub(super) async fn run(registry: &SharePartitions, leader: &ShareLeader, state_epoch: i32) {
    let mut saved = leader.saved.subscribe();
    loop {
        let found = lock(&leader.state).machine.as_ref().map(|machine| {
            (machine.dead_letters().take(PENDING_RANGES_MAX).collect::<VecDeque<_>>(), machine.version())
        });
        let Some((pending, version)) = found else { return };
        // Records become archiving only through a change that is then saved.
        let needed_version = if pending.is_empty() { version + 1 } else { version };
        if saved.wait_for(|saved| saved.version >= needed_version).await.is_err() {
            return;
        }
        if !pending.is_empty() {
            // Boxed, so that the task of every share partition stays small.
            Box::pin(write_all(registry, leader, state_epoch, pending)).await;
        }
    }
}

/// Writes and archives all of `pending`. The group's settings are read again for each attempt.
async fn write_all(
    registry: &SharePartitions,
    leader: &ShareLeader,
    state_epoch: i32,
    mut pending: VecDeque<DeadLetters>,
) {
    let (group, mut last_progress) = (&leader.key.group_id, Instant::now());
    while let Some(last) = pending.back() {
        let Some(queue) = DeadLetterQueue::of(&registry.cluster.image(), group) else {
            // An operator has removed the queue, so the records are archived as in any group without one.
            let end_offset = last.offsets.end;
            return archive_before(leader, &mut pending, end_offset);
        };
        match write_batch(registry, leader, &queue, &pending).await {
            Ok((end_offset, records)) => {
                registry.dead_letters.record(group, Ok(records));
                archive_before(leader, &mut pending, end_offset);
                last_progress = Instant::now();
                continue;
            }
            Err(problem) if problem.is_transient() && last_progress.elapsed() < TRANSIENT_ERROR_TIMEOUT => {}
            Err(problem) => {
                if registry.dead_letters.record(group, Err(&problem)) {
                    let (partition, topic) = (&leader.partition, &queue.topic);
                    let reason = problem.to_string();
                    warn!(group, %partition, topic, "failed to write to a dead-letter queue; the records are kept and the write is retried: {}", escape::line(&reason));
                }
                lock(&leader.state).is_dead_lettering_failing = true;
                leader.changed.notify_one();
            }
        }
        sleep(RETRY_BACKOFF).await;
        // A share partition notices a reset of its offsets when it saves, but a blocked one has nothing to save.
        let stored = registry.coordinators.execute(&leader.key, ShareOperation::Describe).await;
        if stored.is_ok_and(|stored| stored.state_epoch != state_epoch || !stored.delivery.is_started()) {
            return leader.close();
        }
    }
}

/// Writes one batch from the front of `pending`. Returns the offset after its last original, and the number of records.
async fn write_batch(
    registry: &SharePartitions,
    leader: &ShareLeader,
    queue: &DeadLetterQueue,
    pending: &VecDeque<DeadLetters>,
) -> Result<(i64, u64), Problem> {
    let destination = Destination::resolve(&registry.cluster, &queue.topic, leader.key.partition).await?;
    let built = {
        let _permit = registry.dead_letters.builds.acquire().await;
        batch::build(registry.cluster.memory(), leader, queue, destination.max_batch_bytes, pending).await?
    };
    destination.write(&registry.cluster, built.bytes).await?;
    if let Some(offset) = built.first_omitted_offset {
        let (group, partition, topic) = (&leader.key.group_id, &leader.partition, &queue.topic);
        warn!(group, %partition, offset, topic, "dead-letter record written without its key and value, which are too large; raise max.message.bytes of the dead-letter topic");
    }
    Ok((built.end_offset, built.records))
}

/// Archives the records of `pending` that precede `end_offset`, and removes them from it.
fn archive_before(leader: &ShareLeader, pending: &mut VecDeque<DeadLetters>, end_offset: i64) {
    lock(&leader.state).is_dead_lettering_failing = false;
    let archived = leader.update(|machine| {
        while let Some(DeadLetters { offsets, .. }) = pending.front_mut().filter(|next| next.offsets.start < end_offset)
        {
            machine.archive(offsets.start..offsets.end.min(end_offset));
            offsets.start = end_offset;
            if offsets.is_empty() {
                pending.pop_front();
            }
        }
    });
    // If the share partition is closed, its next leader continues.
    if archived.is_none() {
        pending.clear();
    }
}
