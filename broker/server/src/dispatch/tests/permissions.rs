//! Tests that each API succeeds with its required permissions and fails if any one is missing.

use std::collections::BTreeSet;

use protocol::ErrorCode;
use protocol::messages::{FetchRequest, InitProducerIdRequest};
use state::acl::{CLUSTER_NAME, Operation, ResourceType};

use super::ROUTES;
use super::api_case::{ApiCase, api_case, decode, encode};
use super::cluster_requests::{TOPIC_RESOURCE, describe_configs, incremental_alter_configs};
use super::fixture::{EXISTING, Fixture, MISSING};
use super::group_requests::*;
use super::share_requests::*;
use super::streams_requests::*;
use super::topic_requests::*;

/// An operation, a resource type, and the error returned without that permission.
type RequiredPermission = (Operation, ResourceType, ErrorCode);

const fn permission(operation: Operation, kind: ResourceType) -> RequiredPermission {
    let code = match kind {
        ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        _ => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
    };
    (operation, kind, code)
}

const READ: RequiredPermission = permission(Operation::Read, ResourceType::Topic);
const WRITE: RequiredPermission = permission(Operation::Write, ResourceType::Topic);
const DESCRIBE: RequiredPermission = permission(Operation::Describe, ResourceType::Topic);
const READ_GROUP: RequiredPermission = permission(Operation::Read, ResourceType::Group);
const DESCRIBE_GROUP: RequiredPermission = permission(Operation::Describe, ResourceType::Group);
const WRITE_TRANSACTIONAL_ID: RequiredPermission = permission(Operation::Write, ResourceType::TransactionalId);

/// Each request with the permissions it needs. Order matters, because a case may depend on the effects of earlier
/// ones.
fn permission_cases() -> Vec<(&'static [RequiredPermission], &'static str, ApiCase)> {
    const CREATE: &[RequiredPermission] = &[permission(Operation::Create, ResourceType::Topic)];
    const DELETE: &[RequiredPermission] = &[permission(Operation::Delete, ResourceType::Topic)];
    const ALTER: &[RequiredPermission] = &[permission(Operation::Alter, ResourceType::Topic)];
    const DELETE_GROUP: &[RequiredPermission] = &[permission(Operation::Delete, ResourceType::Group), READ];
    const DESCRIBE_CONFIGS: &[RequiredPermission] = &[permission(Operation::DescribeConfigs, ResourceType::Topic)];
    const ALTER_CONFIGS: &[RequiredPermission] = &[permission(Operation::AlterConfigs, ResourceType::Topic)];
    const CLUSTER_ACTION: &[RequiredPermission] = &[permission(Operation::ClusterAction, ResourceType::Cluster)];
    const TRANSACTIONAL_ID_DENIED: &[ErrorCode] = &[ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED];
    // InitProducerId without a transactional ID requires Write on any topic, but reports a denial as a cluster
    // authorization error.
    const WRITE_ANY_TOPIC: &[RequiredPermission] = &[(WRITE.0, WRITE.1, ErrorCode::CLUSTER_AUTHORIZATION_FAILED)];
    vec![
        (&[WRITE], EXISTING, api_case(&[], produce)),
        (&[READ], EXISTING, api_case(&[], fetch)),
        (&[DESCRIBE], EXISTING, api_case(&[], list_offsets)),
        (&[DESCRIBE], EXISTING, api_case(&[], metadata)),
        (&[DESCRIBE], EXISTING, api_case(&[], offset_for_leader_epoch)),
        (&[DESCRIBE], EXISTING, api_case(&[], describe_topic_partitions)),
        (&[READ], EXISTING, api_case(&[], describe_producers)),
        (&[READ_GROUP, READ], EXISTING, api_case(&[], offset_commit)),
        (&[DESCRIBE_GROUP, DESCRIBE], EXISTING, api_case(&[], offset_fetch)),
        (&[DESCRIBE_GROUP], EXISTING, api_case(&[], find_coordinator)),
        (&[READ_GROUP], MISSING, api_case(&[ErrorCode::MEMBER_ID_REQUIRED], join_group)),
        (WRITE_ANY_TOPIC, EXISTING, api_case(&[], |_| InitProducerIdRequest::default())),
        (&[WRITE_TRANSACTIONAL_ID, WRITE], EXISTING, api_case(&[], add_partitions_to_txn).in_versions(0..=3)),
        (&[WRITE_TRANSACTIONAL_ID, WRITE], EXISTING, api_case(&[], produce_in_transaction).in_versions(3..=11)),
        (&[WRITE], EXISTING, api_case(TRANSACTIONAL_ID_DENIED, produce_without_transactional_id)),
        (&[WRITE_TRANSACTIONAL_ID, READ_GROUP], EXISTING, api_case(&[], add_offsets_to_txn)),
        (&[WRITE_TRANSACTIONAL_ID, READ_GROUP, READ], EXISTING, api_case(&[], txn_offset_commit).in_versions(0..=4)),
        (&[WRITE_TRANSACTIONAL_ID], EXISTING, api_case(&[], end_txn).in_versions(0..=4)),
        (&[WRITE_TRANSACTIONAL_ID], EXISTING, api_case(&[], init_producer_id)),
        (DELETE_GROUP, EXISTING, api_case(&[], offset_delete)),
        (&[READ_GROUP, DESCRIBE], EXISTING, api_case(&[], consumer_group_heartbeat)),
        (CREATE, MISSING, api_case(&[], create_topics)),
        (DESCRIBE_CONFIGS, MISSING, api_case(&[], describe_configs::<TOPIC_RESOURCE>)),
        (ALTER_CONFIGS, MISSING, api_case(&[], incremental_alter_configs::<TOPIC_RESOURCE>)),
        (ALTER, MISSING, api_case(&[], create_partitions)),
        (DELETE, MISSING, api_case(&[], delete_records)),
        (DELETE, MISSING, api_case(&[], delete_topics)),
        (CLUSTER_ACTION, EXISTING, api_case(&[], write_txn_markers)),
        (&[READ_GROUP, READ], EXISTING, api_case(&[], alter_share_offsets)),
        (&[DESCRIBE_GROUP, DESCRIBE], EXISTING, api_case(&[], describe_share_offsets)),
        (DELETE_GROUP, EXISTING, api_case(&[], delete_share_offsets)),
        (&[READ_GROUP, DESCRIBE], EXISTING, api_case(&[], share_group_heartbeat)),
        (&[DESCRIBE_GROUP, DESCRIBE], EXISTING, api_case(&[], share_group_describe)),
        (&[READ_GROUP, READ], EXISTING, api_case(&[], share_fetch)),
        (&[READ_GROUP, DESCRIBE], EXISTING, api_case(&[], streams_group_heartbeat)),
        (&[DESCRIBE_GROUP, DESCRIBE], EXISTING, api_case(&[], streams_group_describe)),
    ]
}

/// The name of the user with all of a case's permissions except `missing`.
fn user(case_index: usize, missing: Option<usize>) -> String {
    missing.map_or_else(|| format!("{case_index}"), |missing| format!("{case_index}-without-{missing}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_api_requires_exactly_its_permissions() {
    let fixture = Fixture::start().await;
    let all_cases = permission_cases();
    let mut permissions = Vec::new();
    for (case_index, (needed, name, api_case)) in all_cases.iter().enumerate() {
        for missing in (0..needed.len()).map(Some).chain([None]) {
            let granted = needed.iter().enumerate().filter(|(index, _)| Some(*index) != missing);
            permissions.extend(granted.map(|(_, (operation, kind, _))| {
                let name = match kind {
                    ResourceType::Cluster => CLUSTER_NAME,
                    ResourceType::Group if is_share_api(api_case.key) => SHARE_GROUP,
                    ResourceType::Group if is_streams_api(api_case.key) => STREAMS_GROUP,
                    _ => name,
                };
                (user(case_index, missing), *operation, *kind, name)
            }));
        }
    }
    fixture.allow(permissions).await;
    for (case_index, (needed, name, api_case)) in all_cases.iter().enumerate() {
        let route = ROUTES.iter().find(|route| route.key == api_case.key).unwrap();
        let version = *route.versions.end().min(api_case.versions.end());
        let params = fixture.params(name, version);
        for missing in (0..needed.len()).map(Some).chain([None]) {
            let response = fixture.send_as(&user(case_index, missing), api_case.request(&params)).await;
            let expected: BTreeSet<ErrorCode> = match missing {
                Some(missing) => BTreeSet::from([needed[missing].2]),
                None => api_case.codes.iter().copied().collect(),
            };
            let missing = missing.map(|missing| needed[missing]);
            assert_eq!(
                api_case.error_codes(version, response),
                expected,
                "{} v{version} without {missing:?}",
                route.name
            );
        }
    }
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoking_read_permission_applies_to_an_open_fetch_session() {
    const VERSION: i16 = 12;
    let fixture = Fixture::start().await;
    fixture.allow(vec![("reader".to_owned(), Operation::Read, ResourceType::Topic, EXISTING)]).await;
    let send = async |request: &FetchRequest| {
        decode::<FetchRequest>(VERSION, fixture.send_as("reader", encode(request, VERSION)).await)
    };
    let initial = send(&FetchRequest { session_epoch: 0, ..fetch(&fixture.params(EXISTING, VERSION)) }).await;
    assert!(initial.session_id > 0 && initial.responses[0].partitions[0].error_code.is_none(), "{initial:?}");
    let next = |session_epoch| FetchRequest { session_id: initial.session_id, session_epoch, ..Default::default() };
    assert!(send(&next(1)).await.responses.is_empty());
    fixture.revoke_all("reader").await;
    let rejected = send(&next(2)).await;
    assert_eq!(rejected.responses[0].partitions[0].error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    // Restoring the permission restores access.
    fixture.allow(vec![("reader".to_owned(), Operation::Read, ResourceType::Topic, EXISTING)]).await;
    assert!(send(&next(3)).await.responses[0].partitions[0].error_code.is_none());
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_cannot_fetch_as_a_replica_in_any_version() {
    let fixture = Fixture::start().await;
    fixture.allow(vec![("reader".to_owned(), Operation::Read, ResourceType::Topic, EXISTING)]).await;
    let (replica, consumer) = (api_case(&[], fetch_as_replica), api_case(&[], fetch));
    let route = ROUTES.iter().find(|route| route.key == replica.key).unwrap();
    for version in route.versions.clone() {
        let params = fixture.params(EXISTING, version);
        let rejected = replica.error_codes(version, fixture.send_as("reader", replica.request(&params)).await);
        assert_eq!(rejected, BTreeSet::from([ErrorCode::TOPIC_AUTHORIZATION_FAILED]), "v{version}");
        let codes = consumer.error_codes(version, fixture.send_as("reader", consumer.request(&params)).await);
        assert!(codes.is_empty(), "v{version}: {codes:?}");
    }
    fixture.stop().await;
}
