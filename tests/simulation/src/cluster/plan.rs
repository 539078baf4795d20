//! What a seed decides before its run. It leaves out half or more of the faults and actions, because a fault that is always
//! present keeps a cluster from reaching the states in which another one matters.

use std::net::Ipv4Addr;
use std::time::Duration;

use fastrand::Rng;

use super::faults::Fault;
use super::ledger::Policy;
use super::operator::Action;

pub(super) const PLAIN: &str = "plain";
pub(super) const EXPIRING: &str = "expiring";
pub(super) const COMPACTED: &str = "compacted";
pub(super) const TIERED: &str = "tiered";
pub(super) const TRANSACTIONAL: &str = "transactional";
pub(super) const QUEUE: &str = "queue";
pub(super) const RETENTION: Duration = Duration::from_secs(40);

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) node_count: u8,
    pub(super) processors: usize,
    pub(super) log_dirs: &'static [&'static str],
    pub(super) has_bucket: bool,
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
    pub(super) settings: Vec<String>,
}

impl Plan {
    pub(super) fn draw(random: &mut Rng) -> Plan {
        let has_bucket = random.bool();
        let mut topics = some_of(random, &[EXPIRING, COMPACTED, TIERED, TRANSACTIONAL, QUEUE]);
        topics.retain(|topic| has_bucket || *topic != TIERED);
        topics.push(PLAIN);
        let mut pick = |values: &[u64]| values[random.usize(..values.len())];
        let settings = vec![
            format!("ottla.memory.limit={}MiB", pick(&[32, 64, 1024])),
            // The smallest journal is created after a few flushes.
            format!("ottla.log.journal.bytes={}", pick(&[0, 1 << 20, 1 << 20])),
            format!("log.segment.delete.delay.ms={}", pick(&[0, 5_000])),
            format!("log.retention.check.interval.ms={}", pick(&[1_000, 10_000])),
            format!("log.roll.ms={}", pick(&[3_000, 15_000, 600_000])),
            format!("log.index.interval.bytes={}", pick(&[256, 4_096])),
            format!("leader.imbalance.check.interval.seconds={}", pick(&[10, 300])),
            format!("ottla.backup.interval.ms={}", pick(&[5_000, 30_000])),
            format!("offsets.topic.num.partitions={}", pick(&[1, 3])),
            "transaction.state.log.num.partitions=2".to_owned(),
            "share.coordinator.state.topic.num.partitions=2".to_owned(),
            "log.cleaner.backoff.ms=3000".to_owned(),
            "log.cleaner.min.cleanable.ratio=0.01".to_owned(),
        ];
        Plan {
            node_count: pick(&[1, 3, 3, 3, 3, 3, 4, 5]) as u8,
            processors: pick(&[1, 2]) as usize,
            log_dirs: if pick(&[1, 1, 2]) == 1 { &["/disk1"] } else { &["/disk1", "/disk2"] },
            has_bucket,
            evicts_early: pick(&[0, 1]) == 1,
            round_count: pick(&[1, 2, 3]) as u32,
            round_time: Duration::from_secs(pick(&[30, 60, 120])),
            fault_pause_ms: pick(&[3_000, 10_000, 20_000]),
            action_pause_ms: pick(&[5_000, 20_000]),
            request_pause_ms: pick(&[300, 1_000, 2_000]),
            topics,
            // The fewer kinds there are, the more often each pair meets.
            faults: if random.bool() { some_of(random, Fault::ALL) } else { few_of(random, Fault::ALL) },
            actions: some_of(random, Action::ALL),
            settings,
        }
    }

    /// A node's name, or its address if that never changes.
    pub(super) fn host(&self, id: u8) -> String {
        if self.faults.contains(&Fault::AddressSwap) { format!("node-{id}") } else { first_address(id).to_string() }
    }

    /// The options of `ottla topic create`.
    pub(super) fn topic_options(&self, topic: &str) -> String {
        let retention_ms = RETENTION.as_millis();
        match topic {
            // The brokers' defaults keep records for longer than a run.
            PLAIN => String::new(),
            EXPIRING => format!("-c cleanup.policy=delete -c retention.ms={retention_ms} -c retention.bytes=-1"),
            COMPACTED => format!("-c cleanup.policy=compact -c delete.retention.ms={retention_ms}"),
            TIERED => {
                let local_ms = if self.evicts_early { 5_000 } else { -2 };
                format!(
                    "-c remote.storage.enable=true -c local.retention.ms={local_ms} -c cleanup.policy=delete -c retention.ms=-1"
                )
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

fn few_of<T: Copy>(random: &mut Rng, all: &[T]) -> Vec<T> {
    random.choose_multiple(all.iter().copied(), 5)
}

pub(super) fn policy(topic: &str) -> Policy {
    match topic {
        EXPIRING => Policy::Expire(RETENTION),
        COMPACTED => Policy::Compact(RETENTION),
        _ => Policy::Keep,
    }
}
