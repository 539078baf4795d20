//! Counts ISR shrinks, ISR expansions and leader elections.
//!
//! The counts come from diffing the metadata images that request handlers see, so the election and fetch paths need no
//! instrumentation. A change that is reverted between two images is not counted; clients never see it either.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use foundation::instruments::{Counter, Histogram};
use futures_util::future::BoxFuture;
use protocol::Uuid;
use state::cluster::{Change, Image, NO_LEADER, PartitionState, changes};
use tokio::sync::watch;
use tokio::time::Instant;

/// ISR shrinks and expansions of partitions that this broker leads.
pub(super) static ISR_SHRINKS: Counter = Counter::new();
pub(super) static ISR_EXPANDS: Counter = Counter::new();
/// How long each partition was leaderless before its election. Recorded only while this node is the active controller.
pub(super) static ELECTIONS: Histogram = Histogram::new();
/// The elections won by a replica that may lack committed records.
pub(super) static UNCLEAN_ELECTIONS: Counter = Counter::new();

/// The ISR changes and leader elections between two consecutive metadata images.
#[derive(Debug, Default, PartialEq, Eq)]
struct ElectionEvents {
    shrinks: u64,
    expands: u64,
    /// How long the partition was leaderless, for each election.
    elections: Vec<Duration>,
    unclean: u64,
}

/// Counts ISR changes and leader elections until `stop` changes. Not needed on a single node.
pub fn count_elections(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut images = cluster.applied_images();
        let mut observer = ElectionObserver::new(cluster.node_id(), Arc::clone(&images.borrow_and_update()));
        loop {
            tokio::select! {
                changed = images.changed() => if changed.is_err() { return },
                _ = stop.changed() => return,
            }
            let image = Arc::clone(&images.borrow_and_update());
            let events = observer.compare(image, Instant::now(), &cluster.quorum().heartbeat_ages());
            ISR_SHRINKS.add(events.shrinks);
            ISR_EXPANDS.add(events.expands);
            if cluster.quorum().is_controller() {
                events.elections.into_iter().for_each(|waited| ELECTIONS.record_time(waited));
                UNCLEAN_ELECTIONS.add(events.unclean);
            }
        }
    })
}

struct ElectionObserver {
    node_id: i32,
    image: Arc<Image>,
    /// Leaderless partitions and when each lost its leader.
    leaderless: BTreeMap<(Uuid, i32), Instant>,
}

impl ElectionObserver {
    fn new(node_id: i32, image: Arc<Image>) -> ElectionObserver {
        ElectionObserver { node_id, image, leaderless: BTreeMap::new() }
    }

    /// Returns the ISR changes and elections between the previous image and `image`. `since_last_contact` is the time
    /// since each broker was last heard from. A partition counts as leaderless from the moment its leader became
    /// unresponsive, even though the metadata still named that leader then.
    fn compare(
        &mut self,
        image: Arc<Image>,
        now: Instant,
        since_last_contact: &BTreeMap<i32, Duration>,
    ) -> ElectionEvents {
        let before = std::mem::replace(&mut self.image, Arc::clone(&image));
        let unresponsive_since = |broker_id: i32| {
            let is_fenced = image.broker(broker_id).is_none_or(|broker| broker.fenced);
            since_last_contact
                .get(&broker_id)
                .filter(|_| is_fenced)
                .and_then(|elapsed| now.checked_sub(*elapsed))
                .unwrap_or(now)
        };
        let mut events = ElectionEvents::default();
        for change in changes(&before, &image) {
            let (old, new) = match change {
                Change::TopicChanged { old, new } => (old, new),
                Change::TopicDeleted(topic) => {
                    self.leaderless.retain(|(id, _), _| *id != topic.id);
                    continue;
                }
                _ => continue,
            };
            let topic_id = new.id;
            for (index, (old, new)) in (0..).zip(old.partitions.iter().zip(&new.partitions)) {
                self.compare_isrs(old, new, &mut events);
                if old.leader == new.leader {
                    continue;
                }
                let key = (topic_id, index);
                let since = self.leaderless.remove(&key).unwrap_or_else(|| unresponsive_since(old.leader));
                if new.leader == NO_LEADER {
                    self.leaderless.insert(key, since);
                } else {
                    events.elections.push(now.saturating_duration_since(since));
                    events.unclean += u64::from(new.is_recovering);
                }
            }
        }
        events
    }

    fn compare_isrs(&self, old: &PartitionState, new: &PartitionState, events: &mut ElectionEvents) {
        let lacks = |isr: &[i32], other: &[i32]| other.iter().any(|id| !isr.contains(id));
        if new.leader == self.node_id {
            events.shrinks += u64::from(lacks(&new.isr, &old.isr));
            events.expands += u64::from(lacks(&old.isr, &new.isr));
        }
    }
}

#[cfg(test)]
mod tests {
    use state::cluster::{BrokerIncarnation, Command, NewTopic, RegisterBroker};

    use super::*;

    fn apply_commands(image: &Arc<Image>, commands: &[Command]) -> Arc<Image> {
        let mut next = Image::clone(image);
        for command in commands {
            next.apply(command);
        }
        Arc::new(next)
    }

    fn register(broker_id: i32) -> Command {
        Command::RegisterBroker(RegisterBroker {
            broker_id,
            incarnation_id: Uuid([broker_id as u8; 16]),
            directory_id: Uuid([broker_id as u8; 16]),
            listeners: Vec::new(),
            rack: None,
            fenced: false,
            replaces_epoch: -1,
            lost_records: false,
        })
    }

    /// An image with one partition, led by broker 1 and followed by broker 2.
    fn initial_image() -> Arc<Image> {
        let topic = NewTopic {
            id: Uuid([7; 16]),
            name: "t".into(),
            assignments: vec![vec![1, 2]],
            configs: BTreeMap::new(),
            ..Default::default()
        };
        apply_commands(&Arc::default(), &[register(1), register(2), Command::CreateTopics(vec![topic])])
    }

    fn incarnation(image: &Image, broker_id: i32) -> BrokerIncarnation {
        BrokerIncarnation { broker_id, broker_epoch: image.broker(broker_id).unwrap().epoch }
    }

    #[test]
    fn election_time_starts_when_old_leader_became_unresponsive() {
        let initial_image = initial_image();
        let mut observer = ElectionObserver::new(2, Arc::clone(&initial_image));
        let (now, second) = (Instant::now() + Duration::from_secs(60), Duration::from_secs(1));
        let fenced = apply_commands(&initial_image, &[Command::FenceBroker(incarnation(&initial_image, 1))]);
        let events = observer.compare(Arc::clone(&fenced), now, &BTreeMap::from([(1, second), (2, 5 * second)]));
        assert_eq!(events, ElectionEvents { shrinks: 1, expands: 0, elections: vec![second], unclean: 0 });
        // The last replica is fenced and returns four seconds later.
        let leaderless = apply_commands(&fenced, &[Command::FenceBroker(incarnation(&fenced, 2))]);
        let events = observer.compare(Arc::clone(&leaderless), now, &BTreeMap::from([(2, second)]));
        assert_eq!(events, ElectionEvents::default());
        let unfenced = apply_commands(&leaderless, &[Command::UnfenceBroker(incarnation(&leaderless, 2))]);
        let events = observer.compare(unfenced, now + 4 * second, &BTreeMap::new());
        assert_eq!((events.elections, events.unclean), (vec![5 * second], 0));
    }

    #[test]
    fn only_the_leader_counts_isr_changes() {
        let initial_image = initial_image();
        let fenced = apply_commands(&initial_image, &[Command::FenceBroker(incarnation(&initial_image, 2))]);
        for (node_id, shrinks) in [(1, 1), (2, 0)] {
            let mut observer = ElectionObserver::new(node_id, Arc::clone(&initial_image));
            let events = observer.compare(Arc::clone(&fenced), Instant::now(), &BTreeMap::new());
            assert_eq!(events, ElectionEvents { shrinks, ..ElectionEvents::default() });
        }
    }
}
