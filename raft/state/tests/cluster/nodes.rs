//! Nodes that join, are cordoned, and are removed.

use protocol::ErrorCode;
use state::cluster::{
    BrokerIncarnation, Command, CommandResult, Image, NewTopic, NodeChange, PartitionId, Reassignment, ReplicaMove,
    TopicDefaults, TopicLayout, place_topic,
};

use super::{cluster_with_brokers, create, error, rebuilt, register, registration, single_result, topic, uuid};

fn change(image: &mut Image, change: NodeChange) -> Result<(), ErrorCode> {
    let outcome = single_result(image.apply(&Command::ChangeNodes(change)));
    assert_eq!(rebuilt(image), *image, "a snapshot keeps the nodes' states");
    outcome
}

fn start_removal(image: &mut Image, node_ids: &[i32], may_lower_factor: bool) -> Result<(), ErrorCode> {
    change(image, NodeChange::StartRemoval { node_ids: node_ids.to_vec(), may_lower_factor })
}

fn move_replicas(image: &mut Image, expected: &[i32], replicas: &[i32]) -> Result<(), ErrorCode> {
    let partition = PartitionId { topic_id: uuid(1), partition: 0 };
    let planned = ReplicaMove { partition, expected_replicas: expected.to_vec(), replicas: replicas.to_vec() };
    single_result(image.apply(&Command::MoveReplicas(vec![planned])))
}

#[test]
fn concurrent_removals_cannot_go_below_the_replication_factor() {
    let mut image = cluster_with_brokers(4);
    create(&mut image, topic("t", 1, &[&[0, 1, 2]])).unwrap();
    assert_eq!(start_removal(&mut image, &[2], false), Ok(()));
    assert_eq!(start_removal(&mut image, &[2], false), Ok(()), "a repeated request changes nothing");
    assert_eq!(start_removal(&mut image, &[1], false), Err(ErrorCode::INVALID_REPLICATION_FACTOR));
    assert_eq!(start_removal(&mut image, &[0, 1, 3], true), Err(ErrorCode::INVALID_REQUEST));
    change(&mut image, NodeChange::CancelRemoval(vec![2])).unwrap();
    change(&mut image, NodeChange::SetCordoned { broker_id: 3, is_cordoned: true }).unwrap();
    assert_eq!(
        start_removal(&mut image, &[1], true),
        Err(ErrorCode::INVALID_REPLICATION_FACTOR),
        "no broker takes its replica"
    );
    change(&mut image, NodeChange::SetCordoned { broker_id: 3, is_cordoned: false }).unwrap();
    assert_eq!(start_removal(&mut image, &[1], false), Ok(()));
}

#[test]
fn broker_is_removed_only_without_replicas_and_stays_out_until_it_joins() {
    let mut image = cluster_with_brokers(2);
    create(&mut image, topic("t", 1, &[&[0, 1]])).unwrap();
    start_removal(&mut image, &[1], true).unwrap();
    assert_eq!(change(&mut image, NodeChange::CompleteRemoval(1)), Err(ErrorCode::INVALID_REQUEST));
    assert_eq!(move_replicas(&mut image, &[1, 0], &[0]), Err(ErrorCode::REASSIGNMENT_IN_PROGRESS), "a stale plan");
    move_replicas(&mut image, &[0, 1], &[0]).unwrap();
    change(&mut image, NodeChange::CompleteRemoval(1)).unwrap();
    assert!(image.broker(1).is_none() && image.follows_default_factor(uuid(1)));
    assert_eq!(error(register(&mut image, registration(1, 2, -1))), ErrorCode::INVALID_REGISTRATION);
    change(&mut image, NodeChange::Join { node_id: 1, wants_replicas: true }).unwrap();
    register(&mut image, registration(1, 2, -1)).unwrap();
    assert!(image.accepts_replicas(1));
}

#[test]
fn broker_with_the_last_replica_of_an_offline_partition_cannot_be_removed() {
    for is_moving_away in [false, true] {
        let mut image = cluster_with_brokers(2);
        create(&mut image, topic("t", 1, &[&[1]])).unwrap();
        if is_moving_away {
            move_replicas(&mut image, &[1], &[0]).unwrap();
        }
        let broker_epoch = image.broker(1).unwrap().epoch;
        image.apply(&Command::FenceBroker(BrokerIncarnation { broker_id: 1, broker_epoch }));
        assert_eq!(start_removal(&mut image, &[1], true), Err(ErrorCode::INVALID_REQUEST), "{is_moving_away}");
    }
}

#[test]
fn cordoned_and_draining_brokers_get_no_new_partitions() {
    let mut image = cluster_with_brokers(3);
    change(&mut image, NodeChange::SetCordoned { broker_id: 0, is_cordoned: true }).unwrap();
    start_removal(&mut image, &[1], false).unwrap();
    let place = |partitions, replication_factor, assignments| {
        let defaults = TopicDefaults { partitions: 1, replication_factor: 1 };
        place_topic(&image, &TopicLayout { partitions, replication_factor, assignments }, defaults, 0)
    };
    assert_eq!(place(2, 1, &[]), Ok(vec![vec![2], vec![2]]));
    assert_eq!(error(place(2, 2, &[])), ErrorCode::INVALID_REPLICATION_FACTOR);
    let manual = [[(0, vec![0])], [(0, vec![1])]];
    for assignments in &manual {
        assert_eq!(error(place(-1, -1, assignments)), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    }
}

#[test]
fn topic_follows_the_default_factor_until_a_client_changes_its_factor() {
    let mut image = cluster_with_brokers(3);
    create(&mut image, NewTopic { follows_default_factor: true, ..topic("t", 1, &[&[0]]) }).unwrap();
    for (replicas, follows) in [(vec![1], true), (vec![1, 2], false)] {
        let partition = PartitionId { topic_id: uuid(1), partition: 0 };
        single_result(
            image.apply(&Command::ReassignPartitions(vec![Reassignment { partition, replicas: Some(replicas) }])),
        )
        .unwrap();
        assert_eq!(rebuilt(&image).follows_default_factor(uuid(1)), follows);
    }
}

#[test]
fn allocated_node_ids_are_never_reused() {
    let mut image = cluster_with_brokers(2);
    for (min_id, expected) in [(0, Some(2)), (0, Some(3)), (9, Some(9)), (0, Some(10)), (i32::MAX, None)] {
        image = rebuilt(&image);
        let CommandResult::NodeId(allocated) = image.apply(&Command::ChangeNodes(NodeChange::AllocateId { min_id }))
        else {
            panic!("not a node ID");
        };
        assert_eq!(allocated.ok(), expected);
    }
}
