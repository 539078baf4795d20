//! Tests of how commands change a partition's leader, ISR, ELR and replicas.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;

use protocol::{ErrorCode, Uuid};
use state::cluster::{
    AlterPartition, BrokerIncarnation, Command, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource,
    ElectionKind, Image, IsrChange, NO_LEADER, NewTopic, PartitionId, PartitionState, Reassignment, RegisterBroker,
};

const PARTITION: PartitionId = PartitionId { topic_id: Uuid([1; 16]), partition: 0 };

/// A cluster of brokers 0 to 3 with one partition.
struct Cluster {
    image: Image,
    incarnations: u8,
}

impl Cluster {
    fn new(replicas: &[i32], min_isr: &str) -> Cluster {
        let mut cluster = Cluster { image: Image::default(), incarnations: 0 };
        (0..4).for_each(|id| cluster.register(id, |new| new.fenced = false));
        let configs = BTreeMap::from([("min.insync.replicas".to_owned(), min_isr.to_owned())]);
        let assignments = vec![replicas.to_vec()];
        let topic =
            NewTopic { name: "t".to_owned(), id: PARTITION.topic_id, assignments, configs, ..Default::default() };
        assert_eq!(cluster.apply(&Command::CreateTopics(vec![topic])), ErrorCode::NONE);
        cluster
    }

    fn apply(&mut self, command: &Command) -> ErrorCode {
        let outcome = self.image.apply(command).into_items().remove(0);
        outcome.map_or_else(|error| error.error, |()| ErrorCode::NONE)
    }

    fn register(&mut self, broker_id: i32, customize: impl Fn(&mut RegisterBroker)) {
        self.incarnations += 1;
        let mut new = RegisterBroker {
            broker_id,
            incarnation_id: Uuid([self.incarnations; 16]),
            directory_id: Uuid([100 + broker_id as u8; 16]),
            listeners: Vec::new(),
            rack: None,
            fenced: true,
            replaces_epoch: self.image.broker(broker_id).map_or(-1, |known| known.epoch),
            lost_records: false,
        };
        customize(&mut new);
        self.image.apply(&Command::RegisterBroker(new)).into_broker_epoch().unwrap();
    }

    fn incarnation(&self, broker_id: i32) -> BrokerIncarnation {
        BrokerIncarnation { broker_id, broker_epoch: self.image.broker(broker_id).unwrap().epoch }
    }

    fn fence(&mut self, broker_id: i32) {
        let incarnation = self.incarnation(broker_id);
        assert_eq!(self.apply(&Command::FenceBroker(incarnation)), ErrorCode::NONE);
    }

    fn unfence(&mut self, broker_id: i32) {
        let incarnation = self.incarnation(broker_id);
        assert_eq!(self.apply(&Command::UnfenceBroker(incarnation)), ErrorCode::NONE);
    }

    fn partition(&self) -> &PartitionState {
        &self.image.topic("t").unwrap().partitions[0]
    }

    /// Returns the leader, the ISR and the ELR.
    fn state(&self) -> (i32, &[i32], &[i32]) {
        let partition = self.partition();
        (partition.leader, &partition.isr, &partition.elr)
    }

    fn isr_change(&self, isr: &[i32]) -> IsrChange {
        let PartitionState { leader_epoch, partition_epoch, .. } = *self.partition();
        IsrChange { leader_epoch, partition_epoch, isr: isr.iter().map(|id| self.incarnation(*id)).collect() }
    }

    fn alter(&mut self, leader: BrokerIncarnation, isr_change: IsrChange) -> ErrorCode {
        let partitions = vec![AlterPartition { partition: PARTITION, change: isr_change }];
        self.apply(&Command::AlterPartitions { leader, partitions })
    }

    /// Proposes an ISR change as the leader.
    fn alter_isr(&mut self, isr: &[i32]) -> ErrorCode {
        self.alter(self.incarnation(self.partition().leader), self.isr_change(isr))
    }

    fn reassign(&mut self, replicas: Option<&[i32]>) -> ErrorCode {
        let replicas = replicas.map(<[i32]>::to_vec);
        self.apply(&Command::ReassignPartitions(vec![Reassignment { partition: PARTITION, replicas }]))
    }

    fn elect(&mut self, kind: ElectionKind) -> ErrorCode {
        self.apply(&Command::ElectLeaders { kind, partitions: vec![PARTITION] })
    }

    fn configure(&mut self, resource: ConfigResource, key: &str, value: &str) {
        let operation = ConfigOperation::Set(value.to_owned());
        let config_change = ConfigChange::Update(BTreeMap::from([(key.to_owned(), operation)]));
        assert_eq!(
            self.apply(&Command::AlterConfigs(vec![ConfigAlteration { resource, change: config_change }])),
            ErrorCode::NONE
        );
    }
}

#[test]
fn fencing_removes_a_broker_from_the_isr_and_elects_a_new_leader() {
    let mut cluster = Cluster::new(&[0, 1, 2], "2");
    cluster.fence(0);
    assert_eq!(cluster.state(), (1, &[1, 2][..], &[][..]));
    assert_eq!((cluster.partition().leader_epoch, cluster.partition().partition_epoch), (1, 1));
    cluster.fence(2);
    assert_eq!(cluster.state(), (1, &[1][..], &[2][..]), "the high watermark cannot advance without broker 2");
    assert_eq!(cluster.partition().leader_epoch, 1, "the leader is unchanged");
    cluster.fence(1);
    assert_eq!(cluster.state(), (NO_LEADER, &[][..], &[2, 1][..]));
    cluster.unfence(0);
    assert_eq!(cluster.state().0, NO_LEADER, "broker 0 is missing committed records");
    cluster.unfence(2);
    assert_eq!(cluster.state(), (2, &[2][..], &[1][..]));
    assert!(!cluster.partition().is_recovering);
    cluster.unfence(1);
    assert_eq!(cluster.alter_isr(&[0, 1, 2]), ErrorCode::NONE);
    assert_eq!(cluster.state(), (2, &[0, 1, 2][..], &[][..]));
    let before = cluster.image.clone();
    cluster.unfence(1);
    assert_eq!(cluster.image, before, "fencing is idempotent");
}

#[test]
fn controlled_shutdown_moves_leadership_and_blocks_isr_rejoin() {
    let mut cluster = Cluster::new(&[0, 1, 2], "1");
    let incarnation = cluster.incarnation(0);
    assert_eq!(cluster.apply(&Command::StopBroker(incarnation)), ErrorCode::NONE);
    assert_eq!(cluster.state(), (1, &[1, 2][..], &[][..]));
    assert_eq!(cluster.alter_isr(&[0, 1, 2]), ErrorCode::INELIGIBLE_REPLICA);
    cluster.register(0, |_| {});
    assert_eq!(cluster.apply(&Command::StopBroker(incarnation)), ErrorCode::STALE_BROKER_EPOCH, "a stale incarnation");
    cluster.unfence(0);
    assert_eq!(cluster.alter_isr(&[0, 1, 2]), ErrorCode::NONE);
}

#[test]
fn replica_that_lost_records_leads_only_as_last_known_leader() {
    let mut cluster = Cluster::new(&[0, 1], "2");
    cluster.register(0, |new| new.lost_records = true);
    assert_eq!(cluster.state(), (1, &[1][..], &[][..]), "not even in the ELR");
    // The other broker loses records too, as in a shared power failure.
    cluster.register(1, |new| new.lost_records = true);
    assert_eq!(cluster.state(), (NO_LEADER, &[][..], &[][..]));
    cluster.unfence(0);
    assert_eq!(cluster.state().0, NO_LEADER);
    cluster.unfence(1);
    assert_eq!(cluster.state().0, 1, "the last known leader");
    assert!(cluster.partition().is_recovering && cluster.partition().last_known_elr.is_empty());
    assert_eq!(cluster.alter_isr(&[1]), ErrorCode::NONE);
    assert!(!cluster.partition().is_recovering);
}

#[test]
fn replica_on_a_new_disk_leads_only_after_an_unclean_election() {
    let mut cluster = Cluster::new(&[0, 1], "1");
    cluster.fence(1);
    cluster.register(0, |new| (new.directory_id, new.fenced) = (Uuid([50; 16]), false));
    assert_eq!(cluster.state(), (NO_LEADER, &[][..], &[][..]), "electing an empty replica would lose all records");
    cluster.unfence(1);
    assert_eq!(cluster.state().0, NO_LEADER);
    assert_eq!(cluster.elect(ElectionKind::Preferred), ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE);
    assert_eq!(cluster.elect(ElectionKind::Unclean), ErrorCode::NONE);
    assert_eq!(cluster.state().0, 0);
    assert_eq!(cluster.elect(ElectionKind::Unclean), ErrorCode::ELECTION_NOT_NEEDED);
}

/// Checks that after any kind of restart, a broker leads the partitions of which it is the only replica. This matters
/// because most deployments have a single node.
#[test]
fn sole_replica_always_leads_after_a_restart() {
    let mut cluster = Cluster::new(&[0], "1");
    type Restart = fn(&mut RegisterBroker);
    let restarts: [(i32, Restart); 3] = [
        (1, |new| new.fenced = false),
        (2, |new| (new.fenced, new.lost_records) = (false, true)),
        (3, |new| (new.fenced, new.directory_id) = (false, Uuid([50; 16]))),
    ];
    for (leader_epoch, change) in restarts {
        cluster.register(0, change);
        assert_eq!(cluster.state(), (0, &[0][..], &[][..]));
        assert_eq!((cluster.partition().leader_epoch, cluster.partition().is_recovering), (leader_epoch, false));
    }
    cluster.register(0, |new| new.lost_records = true);
    assert_eq!(cluster.state().0, NO_LEADER, "the broker is still fenced");
    cluster.unfence(0);
    assert_eq!((cluster.state().0, cluster.partition().is_recovering), (0, false));
}

#[test]
fn registration_with_another_brokers_directory_id_is_rejected() {
    let mut cluster = Cluster::new(&[0], "1");
    let copied = RegisterBroker {
        broker_id: 9,
        incarnation_id: Uuid([99; 16]),
        directory_id: Uuid([100; 16]),
        listeners: Vec::new(),
        rack: None,
        fenced: true,
        replaces_epoch: -1,
        lost_records: false,
    };
    let rejected = cluster.image.apply(&Command::RegisterBroker(copied)).into_broker_epoch();
    assert_eq!(rejected.unwrap_err().error, ErrorCode::INVALID_REGISTRATION);
}

#[test]
fn automatic_unclean_election_requires_configuration() {
    let mut cluster = Cluster::new(&[0, 1], "1");
    cluster.fence(1);
    cluster.fence(0);
    cluster.unfence(1);
    assert_eq!(cluster.state(), (NO_LEADER, &[][..], &[0][..]));
    cluster.configure(ConfigResource::DefaultBroker, "unclean.leader.election.enable", "true");
    assert_eq!(cluster.state(), (1, &[1][..], &[][..]));
    assert!(cluster.partition().is_recovering);
}

#[test]
fn topic_override_beats_the_static_unclean_election_setting() {
    let mut cluster = Cluster::new(&[0, 1], "1");
    let elected = |unclean_leader_election| Command::ControllerElected {
        controller_id: 2,
        min_insync_replicas: None,
        unclean_leader_election,
    };
    cluster.fence(1);
    cluster.fence(0);
    cluster.unfence(1);
    cluster.image.apply(&elected(false));
    assert_eq!(cluster.state().0, NO_LEADER);
    cluster.configure(ConfigResource::Topic("t".to_owned()), "unclean.leader.election.enable", "false");
    cluster.image.apply(&elected(true));
    assert_eq!(cluster.state().0, NO_LEADER, "the topic override applies");
    cluster.configure(ConfigResource::Topic("t".to_owned()), "unclean.leader.election.enable", "true");
    assert_eq!(cluster.state().0, 1);
}

#[test]
fn unregistered_broker_returning_with_an_empty_disk_does_not_lead() {
    let mut cluster = Cluster::new(&[0, 1], "1");
    cluster.fence(1);
    cluster.fence(0);
    assert_eq!(cluster.apply(&Command::UnregisterBroker(0)), ErrorCode::NONE);
    cluster.register(0, |new| new.directory_id = Uuid([50; 16]));
    cluster.unfence(0);
    assert_eq!(cluster.state().0, NO_LEADER);
}

#[test]
fn the_elr_follows_min_insync_replicas() {
    let mut cluster = Cluster::new(&[0, 1, 2], "3");
    cluster.fence(2);
    assert_eq!(cluster.state(), (0, &[0, 1][..], &[2][..]));
    cluster.configure(ConfigResource::Topic("t".to_owned()), "min.insync.replicas", "2");
    assert_eq!(cluster.state(), (0, &[0, 1][..], &[][..]), "two replicas meet min ISR, so the ELR is cleared");
    cluster.configure(ConfigResource::Topic("t".to_owned()), "min.insync.replicas", "3");
    assert_eq!(cluster.state(), (0, &[0, 1][..], &[][..]), "broker 2 may lack records committed meanwhile");
}

#[test]
fn isr_changes_are_applied_or_rejected_with_specific_errors() {
    let mut cluster = Cluster::new(&[0, 1, 2], "1");
    let (leader, proposal) = (cluster.incarnation(0), cluster.isr_change(&[0, 1]));
    assert_eq!(cluster.alter(leader, proposal.clone()), ErrorCode::NONE);
    assert_eq!(cluster.state(), (0, &[0, 1][..], &[][..]));
    assert_eq!(cluster.alter(leader, proposal), ErrorCode::INVALID_UPDATE_VERSION, "a duplicate request");
    // Proposing the same ISR bumps the partition epoch, which fences earlier proposals.
    let (before, same) = (cluster.isr_change(&[0, 1, 2]), cluster.isr_change(&[0, 1]));
    assert_eq!(cluster.alter(leader, same), ErrorCode::NONE);
    assert_eq!(cluster.alter(leader, before), ErrorCode::INVALID_UPDATE_VERSION);

    let newer = IsrChange { leader_epoch: 1, ..cluster.isr_change(&[0]) };
    assert_eq!(cluster.alter(leader, newer), ErrorCode::NOT_CONTROLLER);
    assert_eq!(
        cluster.alter(cluster.incarnation(1), cluster.isr_change(&[1])),
        ErrorCode::INVALID_REQUEST,
        "not the leader"
    );
    for isr in [&[1, 2][..], &[0, 3], &[0, 0]] {
        assert_eq!(cluster.alter_isr(isr), ErrorCode::INVALID_REQUEST, "{isr:?}");
    }
    let mut restarted = cluster.isr_change(&[0, 1, 2]);
    restarted.isr[2].broker_epoch -= 1;
    assert_eq!(cluster.alter(leader, restarted), ErrorCode::INELIGIBLE_REPLICA, "another incarnation of broker 2");
    let other_incarnation = BrokerIncarnation { broker_epoch: 99, ..leader };
    assert_eq!(cluster.alter(other_incarnation, cluster.isr_change(&[0])), ErrorCode::STALE_BROKER_EPOCH);
    let late = cluster.isr_change(&[0]);
    cluster.fence(0);
    assert_eq!(cluster.alter(leader, late), ErrorCode::FENCED_LEADER_EPOCH);
    let alter_unknown = |partition| {
        let change = IsrChange { leader_epoch: 0, partition_epoch: 0, isr: Vec::new() };
        Command::AlterPartitions { leader, partitions: vec![AlterPartition { partition, change }] }
    };
    let no_partition = alter_unknown(PartitionId { partition: 1, ..PARTITION });
    assert_eq!(cluster.apply(&no_partition), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let no_topic = alter_unknown(PartitionId { topic_id: Uuid([9; 16]), partition: 0 });
    assert_eq!(cluster.apply(&no_topic), ErrorCode::UNKNOWN_TOPIC_ID);
}

#[test]
fn preferred_leader_is_elected_on_request() {
    let mut cluster = Cluster::new(&[0, 1], "1");
    assert_eq!(cluster.elect(ElectionKind::Preferred), ErrorCode::ELECTION_NOT_NEEDED);
    cluster.fence(0);
    cluster.unfence(0);
    assert_eq!(cluster.elect(ElectionKind::Preferred), ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE, "not in sync");
    assert_eq!(cluster.alter_isr(&[0, 1]), ErrorCode::NONE);
    assert_eq!(cluster.state().0, 1, "no automatic election");
    assert_eq!(cluster.elect(ElectionKind::Preferred), ErrorCode::NONE);
    assert_eq!((cluster.state().0, cluster.partition().leader_epoch), (0, 2));
}

#[test]
fn give_up_partitions_succeeds_only_with_a_fallback_replica() {
    let mut cluster = Cluster::new(&[0, 1, 2], "2");
    let give_up = |cluster: &mut Cluster, id| {
        let (replica, partitions) = (cluster.incarnation(id), vec![PARTITION]);
        cluster.apply(&Command::GiveUpPartitions { replica, partitions, keeps_min_isr: false })
    };
    assert_eq!(cluster.image.partitions_with_fallback(0), [PARTITION]);
    assert_eq!(give_up(&mut cluster, 0), ErrorCode::NONE);
    assert_eq!(cluster.state(), (1, &[1, 2][..], &[][..]));
    assert_eq!(
        (cluster.image.partitions_with_fallback(0).len(), give_up(&mut cluster, 0)),
        (0, ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE)
    );
    cluster.fence(2);
    assert_eq!(cluster.state(), (1, &[1][..], &[2][..]));
    assert_eq!(give_up(&mut cluster, 1), ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, "no other replica is eligible");
    cluster.unfence(2);
    assert_eq!(give_up(&mut cluster, 1), ErrorCode::NONE);
    assert_eq!(cluster.state(), (2, &[2][..], &[][..]), "the ELR replica is elected");
}

#[test]
fn leader_imbalance_is_reported_when_the_preferred_replica_can_lead() {
    let mut cluster = Cluster::new(&[1, 2, 3], "1");
    let non_preferred_count =
        |cluster: &Cluster, leader, percent| cluster.image.non_preferred_leaderships(leader, percent).len();
    assert_eq!(non_preferred_count(&cluster, 1, 0), 0);
    cluster.fence(1);
    assert_eq!(non_preferred_count(&cluster, 2, 0), 0, "the preferred replica is fenced");
    cluster.unfence(1);
    assert_eq!(non_preferred_count(&cluster, 2, 0), 0, "the preferred replica is out of sync");
    assert_eq!(cluster.alter_isr(&[1, 2, 3]), ErrorCode::NONE);
    assert_eq!(cluster.image.non_preferred_leaderships(2, 99), [PARTITION]);
    assert_eq!((non_preferred_count(&cluster, 2, 100), non_preferred_count(&cluster, 3, 0)), (0, 0));
    assert_eq!(cluster.elect(ElectionKind::Preferred), ErrorCode::NONE);
    assert_eq!((cluster.partition().leader, non_preferred_count(&cluster, 2, 0)), (1, 0));
}

#[test]
fn reassignment_completes_when_new_replicas_are_in_sync() {
    let mut cluster = Cluster::new(&[0, 1], "2");
    assert_eq!(cluster.reassign(None), ErrorCode::NO_REASSIGNMENT_IN_PROGRESS);
    for target in [&[][..], &[2, 2], &[2, 9]] {
        assert_eq!(cluster.reassign(Some(target)), ErrorCode::INVALID_REPLICA_ASSIGNMENT, "{target:?}");
    }
    assert_eq!(cluster.reassign(Some(&[2, 3])), ErrorCode::NONE);
    let partition = cluster.partition();
    assert_eq!((&partition.replicas[..], &partition.adding[..]), (&[2, 3, 0, 1][..], &[2, 3][..]));
    assert_eq!((&partition.removing[..], partition.leader, partition.leader_epoch), (&[0, 1][..], 0, 0));
    assert_eq!(cluster.alter_isr(&[0, 1, 2]), ErrorCode::NONE);
    assert!(cluster.partition().is_reassigning());
    assert_eq!(cluster.alter_isr(&[0, 1, 2, 3]), ErrorCode::NEW_LEADER_ELECTED, "the reassignment completes");
    assert_eq!(cluster.state(), (2, &[2, 3][..], &[][..]));
    assert_eq!((&cluster.partition().replicas[..], cluster.partition().leader_epoch), (&[2, 3][..], 1));
    assert!(!cluster.partition().is_reassigning());
}

#[test]
fn reassignment_can_be_cancelled_or_retargeted() {
    let mut cluster = Cluster::new(&[0, 1], "1");
    assert_eq!(cluster.reassign(Some(&[2, 0])), ErrorCode::NONE);
    assert_eq!(cluster.reassign(Some(&[3, 0])), ErrorCode::NONE);
    let partition = cluster.partition();
    assert_eq!(
        (&partition.replicas[..], &partition.adding[..]),
        (&[3, 0, 1][..], &[3][..]),
        "broker 2 is removed immediately"
    );
    assert_eq!(partition.leader_epoch, 1, "removing a replica bumps the leader epoch");
    assert_eq!(cluster.reassign(None), ErrorCode::NONE);
    assert_eq!(cluster.partition().replicas, [0, 1]);
    assert!(!cluster.partition().is_reassigning());

    assert_eq!(cluster.reassign(Some(&[2, 3])), ErrorCode::NONE);
    assert_eq!(cluster.alter_isr(&[0, 2]), ErrorCode::NONE);
    cluster.fence(0);
    assert_eq!(cluster.state(), (2, &[2][..], &[][..]));
    assert_eq!(cluster.reassign(None), ErrorCode::INVALID_REPLICA_ASSIGNMENT, "only broker 2 has all records");
}

#[test]
fn reassignment_never_drops_complete_replicas_below_min_isr() {
    let mut cluster = Cluster::new(&[0, 1, 2], "2");
    assert_eq!(cluster.reassign(Some(&[3, 1, 2])), ErrorCode::NONE);
    cluster.fence(1);
    cluster.fence(2);
    assert_eq!(cluster.alter_isr(&[0, 3]), ErrorCode::NONE);
    assert!(cluster.partition().is_reassigning(), "only broker 3 would have all records");
    assert_eq!(cluster.reassign(None), ErrorCode::INVALID_REPLICA_ASSIGNMENT, "only broker 0 would be in sync");
    cluster.fence(0);
    assert_eq!(cluster.state(), (3, &[3][..], &[0][..]), "broker 0 is fenced but still a complete replica");
    assert!(cluster.partition().is_reassigning());
    cluster.unfence(1);
    assert_eq!(cluster.alter_isr(&[1, 3]), ErrorCode::NONE);
    assert_eq!((cluster.state().1, &cluster.partition().replicas[..]), (&[1, 3][..], &[3, 1, 2][..]));
}

#[test]
fn adding_replicas_raises_min_isr_only_after_they_catch_up() {
    let mut cluster = Cluster::new(&[0], "2");
    let min_isr = |cluster: &Cluster| cluster.partition().min_isr(cluster.image.min_insync_replicas("t"));
    assert_eq!(min_isr(&cluster), 1);
    assert_eq!(cluster.reassign(Some(&[0, 1, 2])), ErrorCode::NONE);
    assert_eq!(min_isr(&cluster), 1, "the new replicas are still empty");
    assert_eq!(cluster.alter_isr(&[0, 1, 2]), ErrorCode::NONE);
    assert_eq!((min_isr(&cluster), cluster.state()), (2, (0, &[0, 1, 2][..], &[][..])));
}

#[test]
fn unregistering_a_fenced_broker_removes_it_from_the_elr() {
    let mut cluster = Cluster::new(&[0, 1, 2], "3");
    let unregister = |cluster: &mut Cluster, id| cluster.apply(&Command::UnregisterBroker(id));
    assert_eq!(unregister(&mut cluster, 1), ErrorCode::INVALID_REQUEST, "the broker is not fenced");
    assert_eq!(unregister(&mut cluster, 7), ErrorCode::BROKER_ID_NOT_REGISTERED);
    cluster.fence(1);
    assert_eq!(cluster.state(), (0, &[0, 2][..], &[1][..]));
    assert_eq!(unregister(&mut cluster, 1), ErrorCode::NONE);
    assert_eq!(cluster.state(), (0, &[0, 2][..], &[][..]));
    assert!(cluster.image.broker(1).is_none());
    assert_eq!(cluster.partition().replicas, [0, 1, 2], "replicas stay until reassigned");
    assert_eq!(unregister(&mut cluster, 1), ErrorCode::BROKER_ID_NOT_REGISTERED);
    // The unregistered broker returns and has to catch up like a new replica.
    cluster.register(1, |_| {});
    cluster.unfence(1);
    assert_eq!(cluster.state(), (0, &[0, 2][..], &[][..]));
    assert_eq!(cluster.alter_isr(&[0, 1, 2]), ErrorCode::NONE);
}

/// Pins the serialized form, because metadata written by an existing cluster must keep its meaning.
#[test]
fn serialized_replication_metadata_is_stable() {
    let mut cluster = Cluster::new(&[0, 1, 2], "3");
    cluster.fence(1);
    assert_eq!(cluster.reassign(Some(&[0, 3, 2])), ErrorCode::NONE);
    let written = serde_json::to_string(cluster.partition()).unwrap();
    let expected = concat!(
        r#"{"replicas":[0,3,2,1],"isr":[0,2],"leader":0,"leader_epoch":0,"partition_epoch":2,"#,
        r#""elr":[1],"adding":[3],"removing":[1]}"#,
    );
    assert_eq!(written, expected);
    let change = AlterPartition { partition: PARTITION, change: cluster.isr_change(&[0]) };
    let command = Command::AlterPartitions { leader: cluster.incarnation(0), partitions: vec![change] };
    let expected = concat!(
        r#"{"AlterPartitions":{"leader":{"broker_id":0,"broker_epoch":0},"partitions":[{"partition":"#,
        r#"{"topic_id":"AQEBAQEBAQEBAQEBAQEBAQ","partition":0},"change":{"leader_epoch":0,"partition_epoch":2,"#,
        r#""isr":[{"broker_id":0,"broker_epoch":0}]}}]}}"#,
    );
    assert_eq!(serde_json::to_string(&command).unwrap(), expected);
    assert_eq!(serde_json::from_str::<Command>(expected).unwrap(), command);
    let election_command = Command::ElectLeaders { kind: ElectionKind::Unclean, partitions: Vec::new() };
    assert_eq!(
        serde_json::to_string(&election_command).unwrap(),
        r#"{"ElectLeaders":{"kind":"Unclean","partitions":[]}}"#
    );
    let incarnation = cluster.incarnation(2);
    for (command, name) in [
        (Command::FenceBroker(incarnation), "FenceBroker"),
        (Command::UnfenceBroker(incarnation), "UnfenceBroker"),
        (Command::StopBroker(incarnation), "StopBroker"),
    ] {
        let expected = format!(r#"{{"{name}":{{"broker_id":2,"broker_epoch":2}}}}"#);
        assert_eq!(serde_json::to_string(&command).unwrap(), expected);
    }
    assert_eq!(serde_json::to_string(&Command::UnregisterBroker(2)).unwrap(), r#"{"UnregisterBroker":2}"#);
    let command = Command::GiveUpPartitions { replica: incarnation, partitions: Vec::new(), keeps_min_isr: false };
    let expected = r#"{"GiveUpPartitions":{"replica":{"broker_id":2,"broker_epoch":2},"partitions":[]}}"#;
    assert_eq!(serde_json::to_string(&command).unwrap(), expected);
}
