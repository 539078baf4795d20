//! Tests of when the controller fences brokers and when it does not.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use protocol::{ErrorCode, Uuid};
use state::cluster::{BrokerRun, Command, Image, NewTopic, PartitionId, RegisterBroker};
use state::liveness::{Heartbeat, Lease, LivenessConfig, Sessions, Standing, Wish};

const CONFIG: LivenessConfig =
    LivenessConfig { heartbeat_interval_ms: 100, session_timeout_ms: 500, suspicion_timeout_ms: 150 };

/// A controller with three brokers, whose commands are applied immediately.
struct Cluster {
    image: Image,
    index: u64,
    sessions: Sessions,
    now_ms: u64,
}

fn register(broker_id: i32, incarnation: u8, fenced: bool, replaces_epoch: i64) -> Command {
    Command::RegisterBroker(RegisterBroker {
        broker_id,
        incarnation_id: Uuid([incarnation; 16]),
        directory_id: Uuid([100 + broker_id as u8; 16]),
        listeners: Vec::new(),
        rack: None,
        fenced,
        replaces_epoch,
        lost_records: false,
    })
}

impl Cluster {
    fn new() -> Cluster {
        let mut image = Image::default();
        for id in 0..3 {
            image.apply(&register(id, 1, false, -1));
        }
        let assignments = vec![vec![0, 1, 2], vec![1, 2, 0]];
        let topic = NewTopic { name: "t".to_owned(), id: Uuid([1; 16]), assignments, configs: [].into() };
        image.apply(&Command::CreateTopics(vec![topic]));
        let sessions = Sessions::new(1_000, CONFIG, 10, &image, None);
        Cluster { image, index: 10, sessions, now_ms: 1_000 }
    }

    fn run(&self, broker_id: i32) -> BrokerRun {
        BrokerRun { broker_id, broker_epoch: self.image.broker(broker_id).unwrap().epoch }
    }

    fn apply(&mut self, command: &Command) {
        self.index += 1;
        self.image.apply(command);
        self.sessions.follow(self.now_ms, self.index, &self.image);
    }

    fn decide(&mut self) -> Vec<Command> {
        let commands = self.sessions.decide(self.now_ms);
        commands.iter().for_each(|command| self.apply(command));
        commands
    }

    fn heard(&mut self, broker_id: i32, wish: Wish) -> Standing {
        let heartbeat = Heartbeat { run: self.run(broker_id), applied_index: self.index, wish };
        self.sessions.heard(self.now_ms, &heartbeat).unwrap()
    }

    /// Advances time while the `living` brokers heartbeat every 100 ms. Returns the proposed commands.
    fn pass(&mut self, ms: u64, living: &[i32]) -> Vec<Command> {
        let end_ms = self.now_ms + ms;
        let mut commands = Vec::new();
        while self.now_ms < end_ms {
            self.now_ms += 50;
            if self.now_ms.is_multiple_of(100) {
                for id in living {
                    self.heard(*id, Wish::Serve);
                }
            }
            commands.extend(self.decide());
        }
        commands
    }

    fn leaders(&self) -> Vec<i32> {
        self.image.topic("t").unwrap().partitions.iter().map(|partition| partition.leader).collect()
    }
}

#[test]
fn the_silent_are_fenced_followers_too() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.pass(2_000, &[0, 1, 2]), []);
    // Broker 2 leads nothing, but its ISRs wait for it.
    let fence = Command::FenceBroker(cluster.run(2));
    assert_eq!(cluster.pass(450, &[0, 1]), []);
    assert_eq!(cluster.pass(100, &[0, 1]), [fence]);
    assert!(cluster.image.topic("t").unwrap().partitions.iter().all(|partition| !partition.isr.contains(&2)));
    assert_eq!(cluster.pass(2_000, &[0, 1]), [], "once");
    let silences = cluster.sessions.silences();
    assert_eq!((silences[&0], silences[&2]), (50, 2_550));
    let next = Sessions::new(0, CONFIG, cluster.index, &cluster.image, None);
    assert!(!next.silences().contains_key(&2), "it was gone before");
}

#[test]
fn two_that_die_together_are_fenced_one_after_the_other() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.pass(600, &[2]).len(), 2);
    assert_eq!(cluster.leaders(), [2, 2]);
}

#[test]
fn a_broken_connection_is_a_reason_to_look_and_a_closed_port_a_proof() {
    let mut cluster = Cluster::new();
    let (zero, one) = (cluster.run(0), cluster.run(1));
    cluster.sessions.disconnected(cluster.now_ms, zero);
    assert_eq!(cluster.pass(1_000, &[0, 1, 2]), [], "it is there");
    cluster.sessions.disconnected(cluster.now_ms, zero);
    assert_eq!(cluster.pass(200, &[1, 2]), [Command::FenceBroker(zero)]);
    cluster.sessions.refused(cluster.now_ms, BrokerRun { broker_epoch: 99, ..one });
    assert_eq!(cluster.decide(), [], "that was another run");
    cluster.sessions.refused(cluster.now_ms, one);
    assert_eq!(cluster.decide(), [Command::FenceBroker(one)]);
}

#[test]
fn a_controller_that_slept_has_heard_nobody_and_fences_nobody() {
    let mut cluster = Cluster::new();
    cluster.pass(300, &[0, 1, 2]);
    cluster.now_ms += 60_000;
    assert_eq!(cluster.decide(), []);
    assert_eq!(cluster.pass(1_000, &[0, 1, 2]), []);
    // A broker that died during the pause is still detected.
    cluster.now_ms += 60_000;
    assert_eq!(cluster.pass(600, &[0, 1]).len(), 1);
}

#[test]
fn a_new_controller_gives_everybody_a_session_and_the_old_one_a_short_one() {
    let mut cluster = Cluster::new();
    cluster.now_ms = 90_000;
    cluster.sessions = Sessions::new(cluster.now_ms, CONFIG, cluster.index, &cluster.image, Some(0));
    let fences = [0, 1].map(|id| Command::FenceBroker(cluster.run(id)));
    assert_eq!(cluster.pass(200, &[2]), fences[..1]);
    assert_eq!(cluster.pass(200, &[2]), []);
    assert_eq!(cluster.pass(200, &[2]), fences[1..], "who was dead before is fenced too");
}

#[test]
fn a_broker_serves_when_it_knows_of_its_own_registration() {
    let mut cluster = Cluster::new();
    let old = cluster.run(0);
    cluster.apply(&register(0, 2, true, old.broker_epoch));
    let registered_index = cluster.index;
    let heartbeat = Heartbeat { run: old, applied_index: 99, wish: Wish::Serve };
    assert_eq!(cluster.sessions.heard(cluster.now_ms, &heartbeat), Err(ErrorCode::STALE_BROKER_EPOCH));
    let unknown = Heartbeat { run: BrokerRun { broker_id: 7, broker_epoch: 0 }, ..heartbeat };
    assert_eq!(cluster.sessions.heard(cluster.now_ms, &unknown), Err(ErrorCode::BROKER_ID_NOT_REGISTERED));
    for (applied_index, is_caught_up) in [(registered_index - 1, false), (registered_index, true)] {
        // The log keeps advancing.
        cluster.apply(&Command::ControllerElected {
            controller_id: 1,
            min_insync_replicas: None,
            unclean_leader_election: false,
        });
        let heartbeat = Heartbeat { run: cluster.run(0), applied_index, wish: Wish::Serve };
        let standing = cluster.sessions.heard(cluster.now_ms, &heartbeat).unwrap();
        assert_eq!(standing, Standing { is_caught_up, is_fenced: true, may_stop: false });
        assert_eq!(cluster.decide().len(), usize::from(is_caught_up));
    }
    assert!(!cluster.heard(0, Wish::Serve).is_fenced);
    cluster.heard(0, Wish::Wait);
    assert_eq!(cluster.decide(), [Command::FenceBroker(cluster.run(0))], "its disk failed, perhaps");
}

#[test]
fn who_stops_waits_until_all_know_who_leads_now() {
    let mut cluster = Cluster::new();
    assert!(!cluster.heard(0, Wish::Stop).may_stop);
    assert_eq!(cluster.decide(), [Command::StopBroker(cluster.run(0))]);
    assert_eq!(cluster.leaders(), [1, 1]);
    assert!(!cluster.heard(0, Wish::Stop).may_stop, "the others have not heard of it");
    let stopped_index = cluster.index;
    // The other brokers need not have applied later entries.
    cluster.apply(&Command::ControllerElected {
        controller_id: 1,
        min_insync_replicas: None,
        unclean_leader_election: false,
    });
    for (id, may_stop) in [(1, false), (2, true)] {
        let heartbeat = Heartbeat { run: cluster.run(id), applied_index: stopped_index, wish: Wish::Serve };
        cluster.sessions.heard(cluster.now_ms, &heartbeat).unwrap();
        assert_eq!(cluster.heard(0, Wish::Stop).may_stop, may_stop);
    }
    assert_eq!(cluster.decide(), []);
    let run = cluster.run(0);
    cluster.sessions.refused(cluster.now_ms, run);
    assert_eq!(cluster.decide(), [Command::FenceBroker(run)]);
}

#[test]
fn a_broker_that_wakes_up_does_not_know_whether_it_still_leads() {
    let mut lease = Lease::default();
    assert!(!lease.holds(0));
    lease.renew(1_000, &CONFIG);
    lease.renew(900, &CONFIG);
    assert!(lease.holds(1_499) && !lease.holds(1_500));
}

#[test]
fn a_change_is_in_force_when_all_who_answer_serve_by_it() {
    let mut cluster = Cluster::new();
    let follows = |cluster: &mut Cluster, id: i32, applied_index: u64| {
        let heartbeat = Heartbeat { run: cluster.run(id), applied_index, wish: Wish::Serve };
        cluster.sessions.heard(cluster.now_ms, &heartbeat).unwrap();
        cluster.sessions.served_index()
    };
    assert_eq!(follows(&mut cluster, 0, 12), 0, "the others have said nothing yet");
    assert_eq!(follows(&mut cluster, 1, 11), 0);
    assert_eq!(follows(&mut cluster, 2, 12), 11);
    assert_eq!(follows(&mut cluster, 1, 13), 12);
    // A stalled broker is waited for only until its heartbeat is overdue, not until it is fenced.
    cluster.index = 20;
    cluster.pass(100, &[0, 1]);
    assert_eq!(cluster.sessions.served_index(), 12);
    cluster.pass(100, &[0, 1]);
    assert_eq!(cluster.sessions.served_index(), 20);
    assert!(cluster.image.is_active(2));
}

#[test]
fn who_was_unregistered_hears_so() {
    let mut cluster = Cluster::new();
    let run = cluster.run(2);
    cluster.apply(&Command::FenceBroker(run));
    cluster.apply(&Command::UnregisterBroker(2));
    let heartbeat = Heartbeat { run, applied_index: cluster.index, wish: Wish::Serve };
    assert_eq!(cluster.sessions.heard(cluster.now_ms, &heartbeat), Err(ErrorCode::BROKER_ID_NOT_REGISTERED));
}

#[test]
fn a_broker_with_a_stale_image_gets_no_lease_after_losing_a_leadership() {
    let mut cluster = Cluster::new();
    let stale_index = cluster.index;
    let stale = |cluster: &mut Cluster, id: i32| {
        let heartbeat = Heartbeat { run: cluster.run(id), applied_index: stale_index, wish: Wish::Serve };
        cluster.sessions.heard(cluster.now_ms, &heartbeat).unwrap()
    };
    assert!(stale(&mut cluster, 0).renews_lease());
    let partitions = vec![PartitionId { topic_id: Uuid([1; 16]), partition: 0 }];
    cluster.apply(&Command::GiveUpPartitions { replica: cluster.run(0), partitions });
    assert_eq!(cluster.leaders(), [1, 1]);
    assert!(!stale(&mut cluster, 0).renews_lease(), "its image says that it still leads");
    assert!(stale(&mut cluster, 2).renews_lease(), "broker 2 has lost nothing");
    assert!(cluster.heard(0, Wish::Serve).renews_lease());
}

#[test]
fn a_fenced_leader_is_unfenced_only_after_it_has_applied_the_fencing() {
    let mut cluster = Cluster::new();
    let (run, stale_index) = (cluster.run(0), cluster.index);
    cluster.heard(0, Wish::Wait);
    assert_eq!(cluster.decide(), [Command::FenceBroker(run)]);
    let heartbeat = Heartbeat { run, applied_index: stale_index, wish: Wish::Serve };
    cluster.sessions.heard(cluster.now_ms, &heartbeat).unwrap();
    assert_eq!(cluster.decide(), []);
    cluster.heard(0, Wish::Serve);
    assert_eq!(cluster.decide(), [Command::UnfenceBroker(run)]);
}
