//! Replays random commands on two replicas of the metadata log.

use std::collections::{BTreeMap, BTreeSet};

use protocol::Uuid;
use state::acl::{Operation, PatternType, Permission, ResourceType};
use state::cluster::{
    AclBinding, AclFilter, AlterPartition, BrokerIncarnation, Change, Command, ConfigOperation, ConfigResource,
    DelegationToken, ElectionKind, Image, IsrChange, NO_LEADER, NewPartitions, NewTopic, PartitionId, Reassignment,
    Record, RegisterBroker, ScramAlteration, StoredScramCredential, changes,
};

use crate::{rebuilt, registration, update};

/// Returns a random command. Names and IDs come from small sets, so that commands collide.
fn random_command(random: &mut fastrand::Rng, image: &Image, step: u32) -> Command {
    let name = |random: &mut fastrand::Rng| format!("t{}{}x", random.u8(0..60), ['.', '_', '-'][random.usize(0..3)]);
    let resource = |random: &mut fastrand::Rng| match random.u8(0..7) {
        6 => ConfigResource::ClientMetrics(random.u8(0..9).to_string()),
        0 => ConfigResource::Broker(random.i32(0..4)),
        1 => ConfigResource::DefaultBroker,
        2 => ConfigResource::Group("g".to_owned()),
        _ => ConfigResource::Topic(name(random)),
    };
    let broker_id = random.i32(0..4);
    // Usually the broker's current epoch, sometimes a stale one.
    let epoch = image.broker(broker_id).map_or(-1, |broker| broker.epoch) - i64::from(random.u8(0..5) == 0);
    match random.u8(0..18) {
        16 | 17 => random_security_command(random),
        12 => Command::FenceBroker(BrokerIncarnation { broker_id, broker_epoch: epoch }),
        13 => Command::UnfenceBroker(BrokerIncarnation { broker_id, broker_epoch: epoch }),
        14 if random.u8(0..8) == 0 => Command::StopBroker(BrokerIncarnation { broker_id, broker_epoch: epoch }),
        14 | 15 => random_partition_command(random, image),
        0 => {
            let min_insync_replicas = random.bool().then(|| random.i32(1..4));
            let (controller_id, unclean_leader_election) = (random.i32(0..3), random.u8(0..8) == 0);
            Command::ControllerElected { controller_id, min_insync_replicas, unclean_leader_election }
        }
        1 | 2 => {
            let fenced = random.u8(0..4) == 0;
            let incarnation = random.u8(1..9);
            Command::RegisterBroker(RegisterBroker { fenced, ..registration(broker_id, incarnation, epoch) })
        }
        3..=6 => {
            let mut topics = Vec::new();
            for _ in 0..random.usize(1..4) {
                let replicas: Vec<i32> = (0..random.i32(1..3)).map(|_| random.i32(0..4)).collect();
                let mut id = [0; 16];
                id[0] = random.u8(0..200);
                let assignments = vec![replicas; random.usize(1..3)];
                let configs = BTreeMap::from([("k".to_owned(), step.to_string())]);
                topics.push(NewTopic { name: name(random), id: Uuid(id), assignments, configs, ..Default::default() });
            }
            Command::CreateTopics(topics)
        }
        7 => {
            let ids = (0..random.usize(1..20)).map(|_| {
                let mut id = [0; 16];
                id[0] = random.u8(0..200);
                Uuid(id)
            });
            Command::DeleteTopics(ids.collect())
        }
        8 => {
            let mut id = [0; 16];
            id[0] = random.u8(0..200);
            let count = random.i32(1..5);
            let assignments = vec![vec![random.i32(0..4)]; random.usize(1..3)];
            Command::CreatePartitions(vec![NewPartitions { topic_id: Uuid(id), count, assignments }])
        }
        9 => update(resource(random), &[("k", ConfigOperation::Set(step.to_string()))]),
        10 => update(resource(random), &[("k", ConfigOperation::Delete)]),
        _ => Command::AllocateProducerIds { broker_id, broker_epoch: epoch, count: random.i32(0..2000) },
    }
}

/// Returns a random ACL, credential or token command.
fn random_security_command(random: &mut fastrand::Rng) -> Command {
    let acl = |random: &mut fastrand::Rng| AclBinding {
        kind: ResourceType::Topic,
        name: random.u8(0..9).to_string(),
        pattern: PatternType::ALL[random.usize(0..2)],
        principal: format!("User:{}", random.u8(0..9)),
        host: "*".to_owned(),
        operation: Operation::Read,
        permission: Permission::Allow,
    };
    let credential =
        StoredScramCredential { salt: vec![1], stored_key: vec![2], server_key: vec![3], iterations: 4096 };
    let id = random.u8(0..9).to_string();
    match random.u8(0..6) {
        0 | 1 => Command::CreateAcls((0..random.usize(1..9)).map(|_| acl(random)).collect()),
        2 => Command::DeleteAcls(vec![AclFilter { principal: Some(acl(random).principal), ..Default::default() }]),
        3 => {
            let changes = BTreeMap::from([(random.i8(1..4), random.bool().then_some(credential))]);
            Command::AlterScramCredentials(vec![ScramAlteration { user: id, changes }])
        }
        4 => Command::CreateDelegationToken(DelegationToken {
            id,
            owner: "User:a".to_owned(),
            requester: "User:b".to_owned(),
            renewers: vec!["User:c".to_owned()],
            issue_timestamp_ms: 1,
            expiry_timestamp_ms: 2,
            max_timestamp_ms: 100,
        }),
        _ if random.bool() => Command::RenewDelegationToken { id, expiry_timestamp_ms: random.i64(0..200) },
        _ => Command::RemoveDelegationTokens(vec![id]),
    }
}

/// Returns a random command for an existing partition, if any. ISR changes are sent as its leader would send them.
fn random_partition_command(random: &mut fastrand::Rng, image: &Image) -> Command {
    let Some(topic) = random.choice(image.topics().collect::<Vec<_>>()) else { return Command::DeleteTopics(vec![]) };
    let index = random.usize(0..topic.partitions.len());
    let (state, partition) = (&topic.partitions[index], PartitionId { topic_id: topic.id, partition: index as i32 });
    let incarnation =
        |id: i32| BrokerIncarnation { broker_id: id, broker_epoch: image.broker(id).map_or(-1, |broker| broker.epoch) };
    match random.u8(0..6) {
        5 => Command::GiveUpPartitions {
            replica: incarnation(random.i32(0..4)),
            partitions: vec![partition],
            keeps_min_isr: false,
        },
        0 => {
            let kind = if random.bool() { ElectionKind::Preferred } else { ElectionKind::Unclean };
            Command::ElectLeaders { kind, partitions: vec![partition] }
        }
        1 | 2 => {
            let replicas = (0..random.i32(0..4)).map(|_| random.i32(0..4)).collect();
            let replicas = if random.u8(0..4) == 0 { None } else { Some(replicas) };
            Command::ReassignPartitions(vec![Reassignment { partition, replicas }])
        }
        _ => {
            let isr = state.replicas.iter().filter(|id| **id == state.leader || random.u8(0..4) > 0);
            let isr = isr.map(|id| incarnation(*id)).collect();
            let change = IsrChange { leader_epoch: state.leader_epoch, partition_epoch: state.partition_epoch, isr };
            let partitions = vec![AlterPartition { partition, change }];
            Command::AlterPartitions { leader: incarnation(state.leader), partitions }
        }
    }
}

/// Checks the invariants that every metadata image must satisfy.
fn check_invariants(image: &Image, context: &str) {
    let partitions: usize = image.topics().map(|topic| topic.partitions.len()).sum();
    assert_eq!(image.partition_count(), partitions, "{context}");
    let names: Vec<&str> = image.topics().map(|topic| &*topic.name).collect();
    assert!(names.is_sorted(), "{context}");
    let metric_names: BTreeSet<String> = names.iter().map(|name| name.replace('.', "_")).collect();
    assert_eq!(metric_names.len(), image.topic_count(), "{context}: two topics share a metric name");
    for topic in image.topics() {
        assert_eq!(image.topic_by_id(topic.id), Some(topic), "{context}");
        for partition in &topic.partitions {
            let has_valid_leader = partition.leader == NO_LEADER
                || (partition.isr.contains(&partition.leader) && image.is_active(partition.leader));
            assert!(has_valid_leader, "{context}: {partition:?}");
            assert!(partition.isr.iter().all(|id| image.is_active(*id)), "{context}: {partition:?}");
            let members: Vec<i32> = [&partition.isr[..], &partition.elr, &partition.last_known_elr].concat();
            assert!(members.iter().all(|id| partition.replicas.contains(id)), "{context}: {partition:?}");
            assert!(!partition.elr.iter().any(|id| partition.isr.contains(id)), "{context}: {partition:?}");
            let moving = partition.adding.iter().chain(&partition.removing);
            assert!(moving.clone().all(|id| partition.replicas.contains(id)), "{context}: {partition:?}");
            let distinct: BTreeSet<&i32> = partition.replicas.iter().collect();
            assert_eq!(distinct.len(), partition.replicas.len(), "{context}: {partition:?}");
        }
    }
    for (resource, configs) in image.all_configs() {
        assert!(!configs.is_empty(), "{context}: {resource}");
        if let ConfigResource::Topic(name) = resource {
            assert!(image.topic(name).is_some(), "{context}: configs of a deleted topic");
        }
    }
}

/// Updates the topics in `known` from the changes between two images, as a broker does when it applies new metadata.
fn apply_changes(known: &mut BTreeMap<String, (Uuid, i32)>, old: &Image, new: &Image, context: &str) {
    for change in changes(old, new) {
        match change {
            Change::TopicDeleted(topic) => {
                let removed = known.remove(&*topic.name);
                assert_eq!(removed.map(|(id, _)| id), Some(topic.id), "{context}");
            }
            Change::TopicCreated(topic) => {
                let before = known.insert(topic.name.to_string(), (topic.id, topic.partition_count()));
                assert_eq!(before, None, "{context}");
            }
            Change::TopicChanged { old, new } => {
                assert_ne!(old, new, "{context}");
                let before = known.insert(new.name.to_string(), (new.id, new.partition_count()));
                assert_eq!(before, Some((old.id, old.partition_count())), "{context}");
            }
            Change::ConfigsChanged { resource, configs } => {
                assert_eq!(new.configs(&resource), configs.as_ref(), "{context}");
                assert_ne!(old.configs(&resource), configs.as_ref(), "{context}");
            }
            Change::BrokerChanged(broker) => assert_eq!(new.broker(broker.broker_id), Some(&broker), "{context}"),
        }
    }
    let expected: BTreeMap<String, (Uuid, i32)> =
        new.topics().map(|topic| (topic.name.to_string(), (topic.id, topic.partition_count()))).collect();
    assert_eq!(*known, expected, "{context}");
}

/// Two replicas apply the same metadata log; the second is rebuilt from snapshots and parses the commands from text.
/// After every command their images and results must be equal, and a topic list that is updated only from the
/// differences between images must be complete.
#[test]
fn replaying_the_same_log_yields_the_same_image() {
    for seed in 0..60 {
        let mut random = fastrand::Rng::with_seed(seed);
        let (mut first, mut other) = (Image::default(), Image::default());
        let (mut reconciled_image, mut known) = (Image::default(), BTreeMap::new());
        let mut next_id = 0;
        for step in 0..400 {
            let context = format!("seed {seed} step {step}");
            let command = random_command(&mut random, &first, step);
            let text = serde_json::to_string(&command).unwrap();
            let decoded: Command = serde_json::from_str(&text).unwrap();
            assert_eq!(decoded, command, "{context}");
            let (outcome, other_outcome) = (first.apply(&command), other.apply(&decoded));
            assert_eq!(outcome, other_outcome, "{context}");
            if let Ok(block) = outcome.into_producer_ids() {
                assert_eq!(block.first, next_id, "{context}: producer ids were reused or skipped");
                next_id += i64::from(block.count);
            }
            if random.u8(0..20) == 0 {
                check_invariants(&first, &context);
                apply_changes(&mut known, &reconciled_image, &first, &context);
                reconciled_image = first.clone();
                other = rebuilt(&other);
                assert_eq!(other, first, "{context}");
                let text = |image: &Image| serde_json::to_string(&image.records().collect::<Vec<Record>>()).unwrap();
                assert_eq!(text(&first), text(&other), "{context}");
            }
        }
        let security_counts = (first.acl_count(), first.all_scram_credentials().count(), first.tokens().count());
        assert!(
            first.topic_count() > 5 && next_id > 0 && security_counts > (0, 0, 0),
            "seed {seed}: too few commands took effect"
        );
    }
}
