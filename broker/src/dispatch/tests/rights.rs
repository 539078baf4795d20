//! Tests that each API succeeds with its required permissions and fails if any one is missing.

use std::collections::BTreeSet;

use protocol::ErrorCode;
use protocol::messages::{FetchRequest, InitProducerIdRequest};
use state::acl::{CLUSTER_NAME, Operation, ResourceType};

use super::ROUTES;
use super::about_groups::*;
use super::about_the_cluster::{OF_TOPIC, describe_configs, incremental_alter_configs};
use super::about_topics::*;
use super::row::{Row, encode, read, row};
use super::world::{HERE, NOWHERE, World};

/// An operation, a resource type, and the error returned without that permission.
type Right = (Operation, ResourceType, ErrorCode);

const fn right(operation: Operation, kind: ResourceType) -> Right {
    let code = match kind {
        ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        _ => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
    };
    (operation, kind, code)
}

const READ: Right = right(Operation::Read, ResourceType::Topic);
const WRITE: Right = right(Operation::Write, ResourceType::Topic);
const DESCRIBE: Right = right(Operation::Describe, ResourceType::Topic);
const READ_GROUP: Right = right(Operation::Read, ResourceType::Group);
const DESCRIBE_GROUP: Right = right(Operation::Describe, ResourceType::Group);
const WRITE_AS: Right = right(Operation::Write, ResourceType::TransactionalId);

/// Each request with the permissions it needs. Order matters, because a case may depend on the effects of earlier
/// ones.
fn cases() -> Vec<(&'static [Right], &'static str, Row)> {
    const CREATE: &[Right] = &[right(Operation::Create, ResourceType::Topic)];
    const DELETE: &[Right] = &[right(Operation::Delete, ResourceType::Topic)];
    const ALTER: &[Right] = &[right(Operation::Alter, ResourceType::Topic)];
    const DELETE_GROUP: &[Right] = &[right(Operation::Delete, ResourceType::Group), READ];
    const DESCRIBE_CONFIGS: &[Right] = &[right(Operation::DescribeConfigs, ResourceType::Topic)];
    const ALTER_CONFIGS: &[Right] = &[right(Operation::AlterConfigs, ResourceType::Topic)];
    const AS_BROKER: &[Right] = &[right(Operation::ClusterAction, ResourceType::Cluster)];
    const NOT_AS_ANYBODY: &[ErrorCode] = &[ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED];
    // Requires Write on any topic, but a denial is reported as a cluster authorization error.
    const WRITE_ANYWHERE: &[Right] = &[(WRITE.0, WRITE.1, ErrorCode::CLUSTER_AUTHORIZATION_FAILED)];
    vec![
        (&[WRITE], HERE, row(&[], produce)),
        (&[READ], HERE, row(&[], fetch)),
        (&[DESCRIBE], HERE, row(&[], list_offsets)),
        (&[DESCRIBE], HERE, row(&[], metadata)),
        (&[DESCRIBE], HERE, row(&[], offset_for_leader_epoch)),
        (&[DESCRIBE], HERE, row(&[], describe_topic_partitions)),
        (&[READ], HERE, row(&[], describe_producers)),
        (&[READ_GROUP, READ], HERE, row(&[], offset_commit)),
        (&[DESCRIBE_GROUP, DESCRIBE], HERE, row(&[], offset_fetch)),
        (&[DESCRIBE_GROUP], HERE, row(&[], find_coordinator)),
        (&[READ_GROUP], NOWHERE, row(&[ErrorCode::MEMBER_ID_REQUIRED], join_group)),
        (WRITE_ANYWHERE, HERE, row(&[], |_| InitProducerIdRequest::default())),
        (&[WRITE_AS, WRITE], HERE, row(&[], add_partitions_to_txn).in_versions(0..=3)),
        (&[WRITE_AS, WRITE], HERE, row(&[], produce_in_transaction).in_versions(3..=11)),
        (&[WRITE], HERE, row(NOT_AS_ANYBODY, produce_in_no_transaction)),
        (&[WRITE_AS, READ_GROUP], HERE, row(&[], add_offsets_to_txn)),
        (&[WRITE_AS, READ_GROUP, READ], HERE, row(&[], txn_offset_commit).in_versions(0..=4)),
        (&[WRITE_AS], HERE, row(&[], end_txn).in_versions(0..=4)),
        (&[WRITE_AS], HERE, row(&[], init_producer_id)),
        (DELETE_GROUP, HERE, row(&[], offset_delete)),
        (&[READ_GROUP, DESCRIBE], HERE, row(&[], consumer_group_heartbeat)),
        (CREATE, NOWHERE, row(&[], create_topics)),
        (DESCRIBE_CONFIGS, NOWHERE, row(&[], describe_configs::<OF_TOPIC>)),
        (ALTER_CONFIGS, NOWHERE, row(&[], incremental_alter_configs::<OF_TOPIC>)),
        (ALTER, NOWHERE, row(&[], create_partitions)),
        (DELETE, NOWHERE, row(&[], delete_records)),
        (DELETE, NOWHERE, row(&[], delete_topics)),
        (AS_BROKER, HERE, row(&[], write_txn_markers)),
    ]
}

/// The name of the user with all of a case's permissions except `missing`.
fn user(case: usize, missing: Option<usize>) -> String {
    missing.map_or_else(|| format!("{case}"), |missing| format!("{case}-without-{missing}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_right_is_needed_and_no_other() {
    let world = World::start().await;
    let cases = cases();
    let mut rights = Vec::new();
    for (case, (needed, name, _)) in cases.iter().enumerate() {
        for missing in (0..needed.len()).map(Some).chain([None]) {
            let granted = needed.iter().enumerate().filter(|(place, _)| Some(*place) != missing);
            rights.extend(granted.map(|(_, (operation, kind, _))| {
                let name = if *kind == ResourceType::Cluster { CLUSTER_NAME } else { name };
                (user(case, missing), *operation, *kind, name)
            }));
        }
    }
    world.allow(rights).await;
    for (case, (needed, name, row)) in cases.iter().enumerate() {
        let route = ROUTES.iter().find(|route| route.key == row.key).unwrap();
        let version = *route.versions.end().min(row.versions.end());
        let about = world.about(name, version);
        for missing in (0..needed.len()).map(Some).chain([None]) {
            let answer = world.ask(&user(case, missing), row.request(&about)).await;
            let expected: BTreeSet<ErrorCode> = match missing {
                Some(missing) => BTreeSet::from([needed[missing].2]),
                None => row.codes.iter().copied().collect(),
            };
            let missing = missing.map(|missing| needed[missing]);
            assert_eq!(row.codes_of(version, answer), expected, "{} v{version} without {missing:?}", route.name);
        }
    }
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_fetch_session_ends_with_the_right_to_read() {
    const VERSION: i16 = 12;
    let world = World::start().await;
    world.allow(vec![("reader".to_owned(), Operation::Read, ResourceType::Topic, HERE)]).await;
    let ask = async |request: &FetchRequest| {
        read::<FetchRequest>(VERSION, world.ask("reader", encode(request, VERSION)).await)
    };
    let begun = ask(&FetchRequest { session_epoch: 0, ..fetch(&world.about(HERE, VERSION)) }).await;
    assert!(begun.session_id > 0 && begun.responses[0].partitions[0].error_code.is_none(), "{begun:?}");
    let next = |session_epoch| FetchRequest { session_id: begun.session_id, session_epoch, ..Default::default() };
    assert!(ask(&next(1)).await.responses.is_empty());
    world.forbid("reader").await;
    let refused = ask(&next(2)).await;
    assert_eq!(refused.responses[0].partitions[0].error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    // Restoring the permission restores access.
    world.allow(vec![("reader".to_owned(), Operation::Read, ResourceType::Topic, HERE)]).await;
    assert!(ask(&next(3)).await.responses[0].partitions[0].error_code.is_none());
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_is_no_replica_in_any_version() {
    let world = World::start().await;
    world.allow(vec![("reader".to_owned(), Operation::Read, ResourceType::Topic, HERE)]).await;
    let (replica, consumer) = (row(&[], fetch_as_replica), row(&[], fetch));
    let route = ROUTES.iter().find(|route| route.key == replica.key).unwrap();
    for version in route.versions.clone() {
        let about = world.about(HERE, version);
        let refused = replica.codes_of(version, world.ask("reader", replica.request(&about)).await);
        assert_eq!(refused, BTreeSet::from([ErrorCode::TOPIC_AUTHORIZATION_FAILED]), "v{version}");
        let answered = consumer.codes_of(version, world.ask("reader", consumer.request(&about)).await);
        assert!(answered.is_empty(), "v{version}: {answered:?}");
    }
    world.stop().await;
}
