//! Tests of when the controller fences brokers and when it does not.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use protocol::{ErrorCode, Uuid};
use state::cluster::{BrokerIncarnation, Command, Image, NewTopic, PartitionId, RegisterBroker};
use state::liveness::{BrokerHeartbeatResponse, Heartbeat, Lease, LivenessConfig, Sessions, TargetState};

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
        let topic =
            NewTopic { name: "t".to_owned(), id: Uuid([1; 16]), assignments, configs: [].into(), ..Default::default() };
        image.apply(&Command::CreateTopics(vec![topic]));
        let sessions = Sessions::new(1_000, CONFIG, 10, &image, None);
        Cluster { image, index: 10, sessions, now_ms: 1_000 }
    }

    fn incarnation(&self, broker_id: i32) -> BrokerIncarnation {
        BrokerIncarnation { broker_id, broker_epoch: self.image.broker(broker_id).unwrap().epoch }
    }

    fn apply(&mut self, command: &Command) {
        self.index += 1;
        self.image.apply(command);
        self.sessions.on_image(self.now_ms, self.index, &self.image);
    }

    fn poll_commands(&mut self) -> Vec<Command> {
        let commands = self.sessions.poll_commands(self.now_ms);
        commands.iter().for_each(|command| self.apply(command));
        commands
    }

    fn heartbeat(&mut self, broker_id: i32, target_state: TargetState) -> BrokerHeartbeatResponse {
        let heartbeat = Heartbeat { incarnation: self.incarnation(broker_id), applied_index: self.index, target_state };
        self.sessions.on_heartbeat(self.now_ms, &heartbeat).unwrap()
    }

    /// Advances time while `live_brokers` heartbeat every 100 ms. Returns the proposed commands.
    fn advance_ms(&mut self, ms: u64, live_brokers: &[i32]) -> Vec<Command> {
        let end_ms = self.now_ms + ms;
        let mut commands = Vec::new();
        while self.now_ms < end_ms {
            self.now_ms += 50;
            if self.now_ms.is_multiple_of(100) {
                for id in live_brokers {
                    self.heartbeat(*id, TargetState::Active);
                }
            }
            commands.extend(self.poll_commands());
        }
        commands
    }

    fn leaders(&self) -> Vec<i32> {
        self.image.topic("t").unwrap().partitions.iter().map(|partition| partition.leader).collect()
    }
}

#[test]
fn unresponsive_follower_is_fenced() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.advance_ms(2_000, &[0, 1, 2]), []);
    // Broker 2 must be fenced although it leads no partition, because it delays commits in every partition whose ISR
    // contains it.
    let fence = Command::FenceBroker(cluster.incarnation(2));
    assert_eq!(cluster.advance_ms(450, &[0, 1]), []);
    assert_eq!(cluster.advance_ms(100, &[0, 1]), [fence]);
    assert!(cluster.image.topic("t").unwrap().partitions.iter().all(|partition| !partition.isr.contains(&2)));
    assert_eq!(cluster.advance_ms(2_000, &[0, 1]), [], "fenced only once");
    let heartbeat_ages = cluster.sessions.heartbeat_ages_ms();
    assert_eq!((heartbeat_ages[&0], heartbeat_ages[&2]), (50, 2_550));
    let next = Sessions::new(0, CONFIG, cluster.index, &cluster.image, None);
    assert!(!next.heartbeat_ages_ms().contains_key(&2), "broker 2 was already fenced");
}

#[test]
fn brokers_that_fail_together_are_fenced_by_separate_commands() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.advance_ms(600, &[2]).len(), 2);
    assert_eq!(cluster.leaders(), [2, 2]);
}

#[test]
fn disconnect_shortens_the_timeout_and_connection_refused_fences_immediately() {
    let mut cluster = Cluster::new();
    let (broker_0, broker_1) = (cluster.incarnation(0), cluster.incarnation(1));
    cluster.sessions.on_disconnected(cluster.now_ms, broker_0);
    assert_eq!(cluster.advance_ms(1_000, &[0, 1, 2]), [], "the broker is heartbeating");
    cluster.sessions.on_disconnected(cluster.now_ms, broker_0);
    assert_eq!(cluster.advance_ms(200, &[1, 2]), [Command::FenceBroker(broker_0)]);
    cluster.sessions.on_connection_refused(cluster.now_ms, BrokerIncarnation { broker_epoch: 99, ..broker_1 });
    assert_eq!(cluster.poll_commands(), [], "a stale incarnation is ignored");
    cluster.sessions.on_connection_refused(cluster.now_ms, broker_1);
    assert_eq!(cluster.poll_commands(), [Command::FenceBroker(broker_1)]);
}

#[test]
fn paused_controller_does_not_fence_live_brokers() {
    let mut cluster = Cluster::new();
    cluster.advance_ms(300, &[0, 1, 2]);
    cluster.now_ms += 60_000;
    assert_eq!(cluster.poll_commands(), []);
    assert_eq!(cluster.advance_ms(1_000, &[0, 1, 2]), []);
    // Pause the controller again while broker 2 dies. The controller must still detect that failure.
    cluster.now_ms += 60_000;
    assert_eq!(cluster.advance_ms(600, &[0, 1]).len(), 1);
}

#[test]
fn new_controller_grants_full_sessions_except_to_its_predecessor() {
    let mut cluster = Cluster::new();
    cluster.now_ms = 90_000;
    cluster.sessions = Sessions::new(cluster.now_ms, CONFIG, cluster.index, &cluster.image, Some(0));
    let fences = [0, 1].map(|id| Command::FenceBroker(cluster.incarnation(id)));
    assert_eq!(cluster.advance_ms(200, &[2]), fences[..1]);
    assert_eq!(cluster.advance_ms(200, &[2]), []);
    assert_eq!(cluster.advance_ms(200, &[2]), fences[1..], "a broker that was already down is fenced too");
}

#[test]
fn broker_is_unfenced_after_applying_its_own_registration() {
    let mut cluster = Cluster::new();
    let old = cluster.incarnation(0);
    cluster.apply(&register(0, 2, true, old.broker_epoch));
    let registered_index = cluster.index;
    let heartbeat = Heartbeat { incarnation: old, applied_index: 99, target_state: TargetState::Active };
    assert_eq!(cluster.sessions.on_heartbeat(cluster.now_ms, &heartbeat), Err(ErrorCode::STALE_BROKER_EPOCH));
    let unknown = Heartbeat { incarnation: BrokerIncarnation { broker_id: 7, broker_epoch: 0 }, ..heartbeat };
    assert_eq!(cluster.sessions.on_heartbeat(cluster.now_ms, &unknown), Err(ErrorCode::BROKER_ID_NOT_REGISTERED));
    for (applied_index, is_caught_up) in [(registered_index - 1, false), (registered_index, true)] {
        // Append an unrelated entry, so that the metadata log grows after the registration.
        cluster.apply(&Command::ControllerElected {
            controller_id: 1,
            min_insync_replicas: None,
            unclean_leader_election: false,
        });
        let heartbeat =
            Heartbeat { incarnation: cluster.incarnation(0), applied_index, target_state: TargetState::Active };
        let response = cluster.sessions.on_heartbeat(cluster.now_ms, &heartbeat).unwrap();
        assert_eq!(response, BrokerHeartbeatResponse { is_caught_up, is_fenced: true, should_shut_down: false });
        assert_eq!(cluster.poll_commands().len(), usize::from(is_caught_up));
    }
    assert!(!cluster.heartbeat(0, TargetState::Active).is_fenced);
    cluster.heartbeat(0, TargetState::Fenced);
    assert_eq!(
        cluster.poll_commands(),
        [Command::FenceBroker(cluster.incarnation(0))],
        "a broker can request to be fenced"
    );
}

#[test]
fn controlled_shutdown_waits_until_all_brokers_apply_the_new_leaders() {
    let mut cluster = Cluster::new();
    assert!(!cluster.heartbeat(0, TargetState::Shutdown).should_shut_down);
    assert_eq!(cluster.poll_commands(), [Command::StopBroker(cluster.incarnation(0))]);
    assert_eq!(cluster.leaders(), [1, 1]);
    assert!(!cluster.heartbeat(0, TargetState::Shutdown).should_shut_down, "other brokers have not applied the change");
    let stopped_index = cluster.index;
    // Append an unrelated entry. The shutdown must not wait for the other brokers to apply it.
    cluster.apply(&Command::ControllerElected {
        controller_id: 1,
        min_insync_replicas: None,
        unclean_leader_election: false,
    });
    for (id, should_shut_down) in [(1, false), (2, true)] {
        let heartbeat = Heartbeat {
            incarnation: cluster.incarnation(id),
            applied_index: stopped_index,
            target_state: TargetState::Active,
        };
        cluster.sessions.on_heartbeat(cluster.now_ms, &heartbeat).unwrap();
        assert_eq!(cluster.heartbeat(0, TargetState::Shutdown).should_shut_down, should_shut_down);
    }
    assert_eq!(cluster.poll_commands(), []);
    let incarnation = cluster.incarnation(0);
    cluster.sessions.on_connection_refused(cluster.now_ms, incarnation);
    assert_eq!(cluster.poll_commands(), [Command::FenceBroker(incarnation)]);
}

#[test]
fn lease_expires_a_session_timeout_after_the_latest_heartbeat() {
    let mut lease = Lease::default();
    assert!(!lease.is_valid(0));
    lease.renew(1_000, &CONFIG);
    lease.renew(900, &CONFIG);
    assert!(lease.is_valid(1_499) && !lease.is_valid(1_500));
}

#[test]
fn min_applied_index_covers_only_responsive_brokers() {
    let mut cluster = Cluster::new();
    let report_applied = |cluster: &mut Cluster, id: i32, applied_index: u64| {
        let heartbeat =
            Heartbeat { incarnation: cluster.incarnation(id), applied_index, target_state: TargetState::Active };
        cluster.sessions.on_heartbeat(cluster.now_ms, &heartbeat).unwrap();
        cluster.sessions.min_applied_index()
    };
    assert_eq!(report_applied(&mut cluster, 0, 12), 0, "the other brokers have not reported yet");
    assert_eq!(report_applied(&mut cluster, 1, 11), 0);
    assert_eq!(report_applied(&mut cluster, 2, 12), 11);
    assert_eq!(report_applied(&mut cluster, 1, 13), 12);
    // Broker 2 stalls. `min_applied_index` ignores it as soon as its heartbeat is overdue, without waiting until it is
    // fenced.
    cluster.index = 20;
    cluster.advance_ms(100, &[0, 1]);
    assert_eq!(cluster.sessions.min_applied_index(), 12);
    cluster.advance_ms(100, &[0, 1]);
    assert_eq!(cluster.sessions.min_applied_index(), 20);
    assert!(cluster.image.is_active(2));
}

#[test]
fn heartbeat_of_an_unregistered_broker_is_rejected() {
    let mut cluster = Cluster::new();
    let incarnation = cluster.incarnation(2);
    cluster.apply(&Command::FenceBroker(incarnation));
    cluster.apply(&Command::UnregisterBroker(2));
    let heartbeat = Heartbeat { incarnation, applied_index: cluster.index, target_state: TargetState::Active };
    assert_eq!(cluster.sessions.on_heartbeat(cluster.now_ms, &heartbeat), Err(ErrorCode::BROKER_ID_NOT_REGISTERED));
}

#[test]
fn a_broker_with_a_stale_image_gets_no_lease_after_losing_a_leadership() {
    let mut cluster = Cluster::new();
    let stale_index = cluster.index;
    let stale_heartbeat = |cluster: &mut Cluster, id: i32| {
        let heartbeat = Heartbeat {
            incarnation: cluster.incarnation(id),
            applied_index: stale_index,
            target_state: TargetState::Active,
        };
        cluster.sessions.on_heartbeat(cluster.now_ms, &heartbeat).unwrap()
    };
    assert!(stale_heartbeat(&mut cluster, 0).renews_lease());
    let partitions = vec![PartitionId { topic_id: Uuid([1; 16]), partition: 0 }];
    cluster.apply(&Command::GiveUpPartitions { replica: cluster.incarnation(0), partitions, keeps_min_isr: false });
    assert_eq!(cluster.leaders(), [1, 1]);
    assert!(!stale_heartbeat(&mut cluster, 0).renews_lease(), "the stale image still shows it as leader");
    assert!(stale_heartbeat(&mut cluster, 2).renews_lease(), "broker 2 lost no leadership");
    assert!(cluster.heartbeat(0, TargetState::Active).renews_lease());
}

#[test]
fn a_fenced_leader_is_unfenced_only_after_it_has_applied_the_fencing() {
    let mut cluster = Cluster::new();
    let (incarnation, stale_index) = (cluster.incarnation(0), cluster.index);
    cluster.heartbeat(0, TargetState::Fenced);
    assert_eq!(cluster.poll_commands(), [Command::FenceBroker(incarnation)]);
    let heartbeat = Heartbeat { incarnation, applied_index: stale_index, target_state: TargetState::Active };
    cluster.sessions.on_heartbeat(cluster.now_ms, &heartbeat).unwrap();
    assert_eq!(cluster.poll_commands(), []);
    cluster.heartbeat(0, TargetState::Active);
    assert_eq!(cluster.poll_commands(), [Command::UnfenceBroker(incarnation)]);
}
