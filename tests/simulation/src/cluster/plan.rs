//! What a seed decides before its run. It leaves out most faults, because a fault that is always present keeps a cluster
//! from reaching the states in which another one matters. The cluster is then drawn so that the chosen faults can strike.

use std::net::Ipv4Addr;
use std::time::Duration;

use fastrand::Rng;

use super::damage::Damage;
use super::disasters::Disaster;
use super::faults::Fault;
use super::ledger::Policy;
use super::operator::Action;

pub(super) const PLAIN: &str = "plain";
pub(super) const EXPIRING: &str = "expiring";
pub(super) const COMPACTED: &str = "compacted";
pub(super) const TIERED: &str = "tiered";
pub(super) const TRANSACTIONAL: &str = "transactional";
pub(super) const QUEUE: &str = "queue";
/// Gets records only before a round, so that a replica can miss changes without lagging.
pub(super) const QUIET: &str = "quiet";
pub(super) const CONTROLLER_ID: u8 = 9;
pub(super) const RETENTION: Duration = Duration::from_secs(20);
const TOMBSTONE_TIME: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) node_count: u8,
    /// Whether a further node is the only controller, so that one broker can return and lead without any other.
    pub(super) has_controller: bool,
    pub(super) processors: usize,
    pub(super) log_dirs: &'static [&'static str],
    /// Whether the nodes start on what an earlier release has left.
    pub(super) is_upgrade: bool,
    pub(super) has_bucket: bool,
    /// The size of a second cluster that mirrors this one, or 0.
    pub(super) mirror_node_count: u8,
    /// Whether restore points expire during the run.
    pub(super) expires_points: bool,
    /// Whether tiered records leave the disks during a round. Otherwise they stay until its end, and objects may be lost.
    pub(super) evicts_early: bool,
    pub(super) round_count: u32,
    pub(super) round_time: Duration,
    /// The longest pause between two faults, two actions, and two requests of a client.
    pub(super) fault_pause_ms: u64,
    pub(super) action_pause_ms: u64,
    pub(super) request_pause_ms: u64,
    pub(super) topics: Vec<&'static str>,
    pub(super) faults: Vec<Fault>,
    pub(super) actions: Vec<Action>,
    /// What may happen to the healed cluster after a round.
    pub(super) disasters: Vec<Disaster>,
    pub(super) settings: Vec<String>,
}

impl Plan {
    pub(super) fn draw(random: &mut Rng) -> Plan {
        // An outage shows the most in a healthy cluster, so some runs have one in each of many short rounds, and no other fault.
        let has_only_outages = random.u8(..5) == 0;
        let faults = if has_only_outages { vec![Fault::KillAll, Fault::Blackout] } else { draw_faults(random) };
        let mut actions = some_of(random, Action::ALL);
        let has = |fault| faults.contains(&fault);
        let loses_objects = has(Fault::LostObject);
        let has_bucket = loses_objects || has(Fault::BucketOutage) || random.u8(..3) == 0;
        let (node_counts, round_counts): (&[u8], &[u32]) = match (has_only_outages, loses_objects) {
            (true, _) => (&[3], &[5]),
            (_, true) => (&[1, 3], &[2, 3]),
            _ => (&[1, 1, 1, 1, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5], &[1, 2, 3]),
        };
        let node_count = pick(random, node_counts);
        let is_upgrade = node_count == 3 && !has_bucket && random.u8(..6) == 0;
        let has_controller = node_count == 3 && !is_upgrade && random.u8(..5) < 2;
        let prefers_dirs = has_only_outages || has(Fault::UnmountedDisk) || has(Fault::Damage(Damage::OldCopy));
        let has_two_dirs = !is_upgrade && random.u8(..4) < if prefers_dirs { 3 } else { 1 };
        let mut topics = some_of(random, &[EXPIRING, COMPACTED, TRANSACTIONAL, QUEUE]);
        topics.extend((has(Fault::StalledClient) && !topics.contains(&QUEUE)).then_some(QUEUE));
        topics.extend(actions.contains(&Action::DeleteRecords).then_some(QUIET));
        // Share groups need a finalized upgrade.
        topics.retain(|topic| !is_upgrade || *topic != QUEUE);
        topics.extend((has_bucket && random.u8(..if loses_objects { 8 } else { 3 }) > 0).then_some(TIERED));
        topics.push(PLAIN);
        actions.retain(|action| match action {
            // A replica that is added starts at the end of tiered storage, and so has no copy of a lost object.
            Action::Join => !loses_objects,
            Action::Remove | Action::Drain => node_count >= 3,
            Action::MoveBetweenDirs => has_two_dirs,
            Action::RestoreTopic => has_bucket && !loses_objects,
            Action::SwitchTiering => topics.contains(&TIERED) && !loses_objects,
            _ => true,
        });
        // It destroys records, so it has the most to get wrong.
        actions.extend([Action::DeleteRecords; 2].into_iter().filter(|_| topics.contains(&QUIET)));
        actions.extend(has_bucket.then_some(Action::BackUp));
        actions.extend(is_upgrade.then_some(Action::FinalizeUpgrade));
        let (expires_points, mirror_node_count) = (random.u8(..3) == 0, pick(random, &[0, 0, 0, 0, 0, 0, 1, 3]));
        actions.extend(some_of(random, Action::ON_MIRROR).into_iter().filter(|_| mirror_node_count > 0));
        Plan {
            node_count,
            has_controller,
            processors: pick(random, &[1, 2]),
            log_dirs: if has_two_dirs { &["/disk1", "/disk2"] } else { &["/disk1"] },
            is_upgrade,
            has_bucket,
            mirror_node_count,
            expires_points,
            evicts_early: !loses_objects && random.bool(),
            round_count: pick(random, round_counts),
            round_time: Duration::from_secs(pick(random, if has_only_outages { &[15] } else { &[20, 30, 45, 60] })),
            fault_pause_ms: pick(random, if has_only_outages { &[3_000] } else { &[3_000, 6_000, 15_000] }),
            action_pause_ms: pick(random, &[5_000, 20_000]),
            request_pause_ms: pick(random, &[500, 1_000, 2_000]),
            topics,
            faults,
            actions,
            disasters: some_of(random, Disaster::ALL),
            settings: draw_settings(random, expires_points),
        }
    }

    /// A node's name, or its address if that never changes.
    pub(super) fn host(&self, id: u8) -> String {
        if self.faults.contains(&Fault::AddressSwap) { format!("node-{id}") } else { first_address(id).to_string() }
    }

    pub(super) fn address(&self, id: u8) -> String {
        format!("{}:9092", self.host(id))
    }

    pub(super) fn damages(&self) -> Vec<Damage> {
        Damage::ALL.iter().copied().filter(|kind| self.faults.contains(&Fault::Damage(*kind))).collect()
    }

    pub(super) fn is_tiered(&self, topic: &str) -> bool {
        topic == TIERED || topic == EXPIRING && self.has_bucket && self.evicts_early
    }

    /// The options of `ottla topic create`.
    pub(super) fn topic_options(&self, topic: &str) -> String {
        let (retention_ms, local_ms) = (RETENTION.as_millis(), if self.evicts_early { 5_000 } else { -2 });
        let tiering = match self.is_tiered(topic) {
            true => format!("-c remote.storage.enable=true -c local.retention.ms={local_ms} -c segment.ms=4000 "),
            false => String::new(),
        };
        match topic {
            // The brokers' defaults keep records for longer than a run.
            PLAIN => String::new(),
            EXPIRING => {
                format!("{tiering}-c cleanup.policy=delete -c retention.ms={retention_ms} -c retention.bytes=-1")
            }
            COMPACTED => format!(
                "-c cleanup.policy=compact -c segment.ms=2000 -c delete.retention.ms={}",
                TOMBSTONE_TIME.as_millis()
            ),
            TIERED => {
                // A wrong default would evict records, after which an object may be their last copy.
                let size = if self.faults.contains(&Fault::LostObject) { "-c retention.bytes=-1" } else { "" };
                format!("{tiering}-c cleanup.policy=delete -c retention.ms=-1 {size}")
            }
            _ => "-c retention.ms=-1".to_owned(),
        }
    }
}

pub(super) fn first_address(id: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, id)
}

fn some_of<T: Copy>(random: &mut Rng, all: &[T]) -> Vec<T> {
    all.iter().copied().filter(|_| random.bool()).collect()
}

fn pick<T: Copy>(random: &mut Rng, all: &[T]) -> T {
    all[random.usize(..all.len())]
}

fn draw_faults(random: &mut Rng) -> Vec<Fault> {
    let mut faults = if random.u8(..5) == 0 { draw_faults_without_restarts(random) } else { draw_any_faults(random) };
    // A full disk evicts tiered records, after which an object is their last copy.
    if faults.contains(&Fault::LostObject) {
        faults.retain(|fault| *fault != Fault::FullDisk);
    }
    faults
}

/// A broker checks much when it starts, and so sets right what it got wrong while it ran.
fn draw_faults_without_restarts(random: &mut Rng) -> Vec<Fault> {
    use Fault::{BucketOutage, CutLink, FullDisk, HungDisk, Idle, Isolation, LostObject, Pause, SlowDisk, SlowLink};
    let mut faults = random.choose_multiple([CutLink, SlowLink, SlowDisk, HungDisk, FullDisk, BucketOutage, Idle], 2);
    faults.extend(random.choose_multiple([Pause, Isolation, LostObject], 2));
    faults
}

fn draw_any_faults(random: &mut Rng) -> Vec<Fault> {
    // The fewer kinds there are, the more often each pair meets.
    let count = pick(random, &[1, 2, 3, 5, 12]);
    let mut faults = random.choose_multiple(Fault::ALL.iter().copied(), count);
    // Most ways to lose data begin with a damaged disk.
    let damages = Fault::ALL.iter().copied().filter(|fault| matches!(fault, Fault::Damage(_) | Fault::UnmountedDisk));
    faults.extend(random.choose_multiple(damages, 1));
    faults.extend(random.bool().then_some(Fault::Damage(Damage::FlippedBit)));
    // Most others begin with a node that is misled, or a lost object.
    faults.extend([Fault::WrongDefault, Fault::ClockJump, Fault::LostObject].get(random.usize(..8)));
    faults.extend(some_of(random, &[Fault::KillAll, Fault::Blackout]));
    faults
}

fn draw_settings(random: &mut Rng, expires_points: bool) -> Vec<String> {
    let mut pick = |values: &[u64]| pick(random, values);
    vec![
        format!("ottla.memory.limit={}MiB", pick(&[32, 64, 1024])),
        // The smallest journal is created after a few flushes.
        format!("ottla.log.journal.bytes={}", pick(&[0, 1 << 20, 1 << 20])),
        format!("ottla.metadata.snapshot.interval.entries={}", pick(&[10, 40, 10_000])),
        format!("log.segment.delete.delay.ms={}", pick(&[0, 5_000])),
        format!("log.retention.check.interval.ms={}", pick(&[1_000, 10_000])),
        // A node that had `compact` by mistake refuses to start if the setting is just removed.
        "log.cleanup.policy=delete".to_owned(),
        format!("log.roll.ms={}", pick(&[3_000, 15_000, 600_000])),
        format!("log.index.interval.bytes={}", pick(&[256, 4_096])),
        format!("leader.imbalance.check.interval.seconds={}", pick(&[10, 300])),
        format!("replica.lag.time.max.ms={}", pick(&[3_000, 10_000])),
        format!("ottla.backup.interval.ms={}", pick(&[5_000, 30_000])),
        format!("ottla.backup.retention.ms={}", if expires_points { 30_000 } else { 3_600_000 }),
        format!("offsets.topic.num.partitions={}", pick(&[1, 3])),
        "transaction.state.log.num.partitions=2".to_owned(),
        "share.coordinator.state.topic.num.partitions=2".to_owned(),
        "log.cleaner.backoff.ms=2000".to_owned(),
        "log.cleaner.min.cleanable.ratio=0.01".to_owned(),
    ]
}

pub(super) fn policy(topic: &str) -> Policy {
    match topic {
        EXPIRING => Policy::Expire(RETENTION),
        COMPACTED => Policy::Compact(TOMBSTONE_TIME),
        _ => Policy::Keep,
    }
}
