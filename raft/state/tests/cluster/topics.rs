//! Tests of creating, expanding and deleting topics.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use state::cluster::{
    Command, ConfigResource, MAX_PARTITIONS_PER_COMMAND, NewPartitions, NewTopic, place_new_partitions,
};

use crate::{cluster_with_brokers, create, error, single_result, topic, uuid};

#[test]
fn topic_creation_checks_its_preconditions() {
    let mut image = cluster_with_brokers(3);
    assert_eq!(create(&mut image, topic("a.b", 1, &[&[0, 1], &[1, 2]])), Ok(()));
    let found = image.topic("a.b").unwrap();
    assert_eq!((found.partition_count(), image.partition_count()), (2, 2));
    assert_eq!((found.partitions[1].leader, &found.partitions[1].isr[..]), (1, &[1, 2][..]));

    assert_eq!(create(&mut image, topic("a.b", 1, &[&[0]])), Ok(()), "a repeated proposal is not an error");
    assert_eq!(image.topic("a.b").unwrap().partition_count(), 2, "a repeated proposal is a no-op");
    let rejected: [(NewTopic, ErrorCode); 11] = [
        (topic("a.b", 2, &[&[0]]), ErrorCode::TOPIC_ALREADY_EXISTS),
        (topic("a_b", 2, &[&[0]]), ErrorCode::INVALID_TOPIC_EXCEPTION),
        (topic("a/b", 2, &[&[0]]), ErrorCode::INVALID_TOPIC_EXCEPTION),
        (topic("c", 1, &[&[0]]), ErrorCode::UNKNOWN_SERVER_ERROR),
        (topic("c", 0, &[&[0]]), ErrorCode::UNKNOWN_SERVER_ERROR),
        (topic("c", 2, &[]), ErrorCode::INVALID_PARTITIONS),
        (topic("c", 2, &[&[]]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (topic("c", 2, &[&[0, 0]]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (topic("c", 2, &[&[0, 9]]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (topic("c", 2, &[&[0, 1], &[0]]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (topic("c", 2, &vec![&[0][..]; MAX_PARTITIONS_PER_COMMAND + 1]), ErrorCode::POLICY_VIOLATION),
    ];
    let before = image.clone();
    for (new, expected) in rejected {
        let name = new.name.clone();
        assert_eq!(create(&mut image, new), Err(expected), "{name}");
    }
    assert_eq!(image, before, "a rejected topic changes nothing");
}

#[test]
fn command_items_succeed_or_fail_independently() {
    let mut image = cluster_with_brokers(1);
    let many = vec![&[0][..]; MAX_PARTITIONS_PER_COMMAND - 1];
    let command = Command::CreateTopics(vec![
        topic("ok", 1, &many),
        topic("ok", 2, &[&[0]]),
        topic("last", 3, &[&[0]]),
        topic("too-many", 4, &[&[0]]),
    ]);
    let errors: Vec<ErrorCode> = image.apply(&command).into_items().into_iter().map(error).collect();
    let expected = [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS, ErrorCode::NONE, ErrorCode::POLICY_VIOLATION];
    assert_eq!(errors, expected);
    assert_eq!(image.partition_count(), MAX_PARTITIONS_PER_COMMAND);
}

#[test]
fn deleting_a_topic_removes_its_configs_and_frees_its_name() {
    let mut image = cluster_with_brokers(1);
    let configs = BTreeMap::from([("retention.ms".to_owned(), "1".to_owned())]);
    create(&mut image, NewTopic { configs, ..topic("a.b", 1, &[&[0]]) }).unwrap();
    assert_eq!(image.config(&ConfigResource::Topic("a.b".to_owned()), "retention.ms"), Some("1"));
    assert_eq!(single_result(image.apply(&Command::DeleteTopics(vec![uuid(1)]))), Ok(()));
    assert_eq!(single_result(image.apply(&Command::DeleteTopics(vec![uuid(1)]))), Err(ErrorCode::UNKNOWN_TOPIC_ID));
    assert_eq!((image.topic_configs("a.b"), image.topic_count(), image.partition_count()), (None, 0, 0));
    assert_eq!(create(&mut image, topic("a_b", 2, &[&[0]])), Ok(()), "the name no longer collides");
}

#[test]
fn partitions_are_only_ever_added() {
    let mut image = cluster_with_brokers(2);
    create(&mut image, topic("t", 1, &[&[0]])).unwrap();
    let add_partitions = |count, assignments: &[&[i32]]| {
        let assignments = assignments.iter().map(|replicas| replicas.to_vec()).collect();
        Command::CreatePartitions(vec![NewPartitions { topic_id: uuid(1), count, assignments }])
    };
    assert_eq!(single_result(image.apply(&add_partitions(3, &[&[1], &[0]]))), Ok(()));
    assert_eq!(image.topic("t").unwrap().partition(1).unwrap().replicas, [1]);
    assert_eq!(image.partition_count(), 3);
    for (command, expected) in [
        (add_partitions(3, &[]), ErrorCode::INVALID_PARTITIONS),
        (add_partitions(2, &[]), ErrorCode::INVALID_PARTITIONS),
        (add_partitions(-1, &[]), ErrorCode::INVALID_PARTITIONS),
        (add_partitions(5, &[&[0]]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (add_partitions(4, &[&[0, 1]]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (add_partitions(4, &[&[7]]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
    ] {
        assert_eq!(single_result(image.apply(&command)), Err(expected), "{command:?}");
    }
    let unknown = NewPartitions { topic_id: uuid(9), count: 2, assignments: vec![vec![0]] };
    let outcome = single_result(image.apply(&Command::CreatePartitions(vec![unknown])));
    assert_eq!(outcome, Err(ErrorCode::UNKNOWN_TOPIC_ID));
}

#[test]
fn partitions_cannot_be_added_to_internal_topics() {
    let mut image = cluster_with_brokers(1);
    for (id, name) in [(1, "__consumer_offsets"), (2, "__transaction_state")] {
        create(&mut image, topic(name, id, &[&[0]])).unwrap();
        let grown = place_new_partitions(&image, image.topic(name).unwrap(), 2, None, 1);
        assert_eq!(grown.unwrap_err().error, ErrorCode::INVALID_PARTITIONS, "{name}");
    }
}
