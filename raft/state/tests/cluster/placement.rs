//! Tests of replica placement.

use std::collections::BTreeSet;

use protocol::ErrorCode;
use state::cluster::{
    BrokerIncarnation, Command, Image, RegisterBroker, TopicDefaults, TopicLayout, place_new_partitions, place_topic,
};

use crate::{cluster_with_brokers, create, error, register, registration, single_result, topic};

const DEFAULTS: TopicDefaults = TopicDefaults { partitions: 3, replication_factor: 1 };

#[test]
fn placement_spreads_leaders_and_followers() {
    let image = cluster_with_brokers(4);
    let layout = TopicLayout { partitions: 24, replication_factor: 3, assignments: &[] };
    for seed in 0..9 {
        let placed = place_topic(&image, &layout, DEFAULTS, seed).unwrap();
        assert_eq!(placed.len(), 24);
        for position in 0..3 {
            let mut count = [0; 4];
            placed.iter().for_each(|replicas| count[replicas[position] as usize] += 1);
            assert!(count.iter().all(|n| *n == 6), "seed {seed}: position {position} has {count:?}");
        }
        for replicas in &placed {
            assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), 3, "seed {seed}: {replicas:?}");
        }
        let followers_of_0: BTreeSet<i32> = placed.iter().filter(|r| r[0] == 0).map(|r| r[1]).collect();
        assert_eq!(followers_of_0.len(), 3, "seed {seed}: the followers of broker 0 are on too few brokers");
    }
    let again = place_topic(&image, &layout, DEFAULTS, 5).unwrap();
    assert_eq!(again, place_topic(&image, &layout, DEFAULTS, 5).unwrap());
    assert_ne!(again, place_topic(&image, &layout, DEFAULTS, 6).unwrap());
}

#[test]
fn placement_puts_replicas_into_different_racks() {
    let mut image = Image::default();
    for id in 0..6 {
        let rack = Some(format!("rack-{}", id / 2));
        register(&mut image, RegisterBroker { rack, ..registration(id, 1, -1) }).unwrap();
    }
    let layout = TopicLayout { partitions: 12, replication_factor: 3, assignments: &[] };
    let placed = place_topic(&image, &layout, DEFAULTS, 7).unwrap();
    for replicas in &placed {
        let racks: BTreeSet<i32> = replicas.iter().map(|id| id / 2).collect();
        assert_eq!(racks.len(), 3, "{replicas:?}");
    }
    for position in 0..3 {
        let mut count = [0; 6];
        placed.iter().for_each(|replicas| count[replicas[position] as usize] += 1);
        assert_eq!(count, [2; 6], "position {position}");
    }
    // Add a broker to one rack. No partition may get two replicas in that rack as a result.
    register(&mut image, RegisterBroker { rack: Some("rack-0".to_owned()), ..registration(6, 1, -1) }).unwrap();
    for replicas in place_topic(&image, &TopicLayout { partitions: 50, ..layout }, DEFAULTS, 3).unwrap() {
        let racks: BTreeSet<i32> = replicas.iter().map(|id| id % 6 / 2).collect();
        assert_eq!(racks.len(), 3, "{replicas:?}");
    }
}

#[test]
fn placement_uses_inactive_brokers_last_and_never_as_leaders() {
    let mut image = cluster_with_brokers(4);
    let incarnation =
        |image: &Image, id: i32| BrokerIncarnation { broker_id: id, broker_epoch: image.broker(id).unwrap().epoch };
    single_result(image.apply(&Command::FenceBroker(incarnation(&image, 1)))).unwrap();
    let layout = |replication_factor| TopicLayout { partitions: 12, replication_factor, assignments: &[] };
    for replicas in place_topic(&image, &layout(3), DEFAULTS, 1).unwrap() {
        assert!(!replicas.contains(&1), "three active brokers exist: {replicas:?}");
    }
    let all = place_topic(&image, &layout(4), DEFAULTS, 1).unwrap();
    assert!(all.iter().all(|replicas| replicas[0] != 1 && replicas.len() == 4), "{all:?}");
    create(&mut image, topic("t", 1, &[&all[0][..]])).unwrap();
    let partition = &image.topic("t").unwrap().partitions[0];
    assert!(partition.isr.len() == 3 && !partition.isr.contains(&1), "broker 1 is not in the ISR yet: {partition:?}");
    single_result(image.apply(&Command::StopBroker(incarnation(&image, 2)))).unwrap();
    let all = place_topic(&image, &layout(4), DEFAULTS, 1).unwrap();
    assert!(all.iter().all(|replicas| [0, 3].contains(&replicas[0]) && replicas.len() == 4), "{all:?}");
    for id in [0, 3] {
        single_result(image.apply(&Command::FenceBroker(incarnation(&image, id)))).unwrap();
    }
    assert_eq!(error(place_topic(&image, &layout(1), DEFAULTS, 1)), ErrorCode::INVALID_REPLICATION_FACTOR);
}

#[test]
fn placement_errors_match_kafka() {
    let mut image = cluster_with_brokers(2);
    register(&mut image, RegisterBroker { fenced: true, ..registration(2, 1, -1) }).unwrap();
    let place = |partitions, replication_factor, assignments: &[(i32, Vec<i32>)]| {
        place_topic(&image, &TopicLayout { partitions, replication_factor, assignments }, DEFAULTS, 0)
    };
    assert_eq!(place(-1, -1, &[]).unwrap().len(), 3, "the defaults");
    assert_eq!(error(place(0, 1, &[])), ErrorCode::INVALID_PARTITIONS);
    assert_eq!(error(place(-2, 1, &[])), ErrorCode::INVALID_PARTITIONS);
    assert_eq!(error(place(i32::MAX, 1, &[])), ErrorCode::POLICY_VIOLATION);
    assert_eq!(error(place(1, 0, &[])), ErrorCode::INVALID_REPLICATION_FACTOR);
    assert_eq!(error(place(1, 4, &[])), ErrorCode::INVALID_REPLICATION_FACTOR);
    assert_eq!(place(-1, -1, &[(1, vec![0]), (0, vec![1])]).unwrap(), [vec![1], vec![0]]);
    assert_eq!(error(place(2, -1, &[(0, vec![0])])), ErrorCode::INVALID_REQUEST);
    for bad in [&[(1, vec![0])][..], &[(0, vec![0]), (0, vec![1])], &[(-1, vec![0])], &[(0, vec![2])], &[(0, vec![])]] {
        assert_eq!(error(place(-1, -1, bad)), ErrorCode::INVALID_REPLICA_ASSIGNMENT, "{bad:?}");
    }
    let without_brokers = place_topic(
        &Image::default(),
        &TopicLayout { partitions: 1, replication_factor: 1, assignments: &[] },
        DEFAULTS,
        0,
    );
    assert_eq!(error(without_brokers), ErrorCode::INVALID_REPLICATION_FACTOR);

    create(&mut image, topic("t", 1, &[&[0, 1]])).unwrap();
    let topic = image.topic("t").unwrap();
    assert_eq!(place_new_partitions(&image, topic, 4, None, 1).unwrap().len(), 3);
    assert_eq!(error(place_new_partitions(&image, topic, 1, None, 1)), ErrorCode::INVALID_PARTITIONS);
    let manual = [vec![1, 0]];
    assert_eq!(place_new_partitions(&image, topic, 2, Some(&manual), 1).unwrap(), manual);
    let wrong = place_new_partitions(&image, topic, 3, Some(&manual), 1);
    assert_eq!(error(wrong), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
}
