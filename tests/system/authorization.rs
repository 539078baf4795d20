//! End-to-end authorization.

use std::fs;
use std::path::Path;

use client::{Cluster, Connection};
use protocol::ErrorCode;
use protocol::messages::alter_user_scram_credentials::{ScramCredentialDeletion, ScramCredentialUpsertion};
use protocol::messages::create_acls::AclCreation;
use protocol::messages::delete_acls::DeleteAclsFilter;
use protocol::messages::*;
use test_support::broker_process::BrokerProcess;

const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

const ANY: i8 = 1;
const CLUSTER: i8 = 4;
const ALL: i8 = 2;
const DESCRIBE: i8 = 8;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

async fn connect(broker: &BrokerProcess) -> Connection {
    Connection::connect(&broker.address, "test").await.unwrap()
}

fn describe_all_acls() -> DescribeAclsRequest {
    let (resource_type_filter, pattern_type_filter) = (ANY, ANY);
    let (operation, permission_type) = (ANY, ANY);
    DescribeAclsRequest { resource_type_filter, pattern_type_filter, operation, permission_type, ..Default::default() }
}

fn cluster_acl(operation: i8, permission_type: i8) -> AclCreation {
    AclCreation {
        resource_type: CLUSTER,
        resource_name: "kafka-cluster".into(),
        resource_pattern_type: 3,
        principal: "User:*".into(),
        host: "*".into(),
        operation,
        permission_type,
    }
}

async fn create_acl(connection: &Connection, creation: AclCreation) {
    let response = connection.send(&CreateAclsRequest { creations: vec![creation] }).await.unwrap();
    assert_eq!(response.results[0].error_code, ErrorCode::NONE, "{response:?}");
}

#[tokio::test]
async fn acl_apis_return_security_disabled_without_authorizer() {
    let broker = BrokerProcess::start(&[]);
    let connection = connect(&broker).await;
    assert_eq!(connection.send(&describe_all_acls()).await.unwrap().error_code, ErrorCode::SECURITY_DISABLED);
    let created = connection.send(&CreateAclsRequest { creations: vec![cluster_acl(ALL, ALLOW); 2] }).await.unwrap();
    let deleted = connection.send(&DeleteAclsRequest { filters: vec![Default::default(); 2] }).await.unwrap();
    let codes: Vec<_> = created.results.iter().map(|result| result.error_code).collect();
    assert_eq!(codes, [ErrorCode::SECURITY_DISABLED; 2]);
    let codes: Vec<_> = deleted.filter_results.iter().map(|result| result.error_code).collect();
    assert_eq!(codes, [ErrorCode::SECURITY_DISABLED; 2]);
}

/// A new ACL applies to the next request on an open connection. The log names the principal, the denied operation and
/// the ACL that would allow it.
#[tokio::test]
async fn acls_apply_immediately_and_survive_a_crash() {
    let mut broker = BrokerProcess::start(&[AUTHORIZER, "allow.everyone.if.no.acl.found=true"]);
    let connection = connect(&broker).await;
    create_acl(&connection, cluster_acl(ALL, ALLOW)).await;
    create_acl(&connection, cluster_acl(DESCRIBE, DENY)).await;
    assert_eq!(
        connection.send(&describe_all_acls()).await.unwrap().error_code,
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED
    );
    let line = broker.await_line(&["Principal = User:ANONYMOUS is Denied operation = DESCRIBE from host = 127.0.0.1"]);
    assert!(line.contains("for request = DescribeAcls") && line.contains("`kafka-acls --remove"), "{line}");

    broker.crash();
    let broker = broker.restart();
    let connection = connect(&broker).await;
    assert_eq!(
        connection.send(&describe_all_acls()).await.unwrap().error_code,
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED
    );
    let denials = DeleteAclsFilter {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: DENY,
        ..Default::default()
    };
    let deleted = connection.send(&DeleteAclsRequest { filters: vec![denials] }).await.unwrap();
    assert_eq!(deleted.filter_results[0].matching_acls.len(), 1);
    let described = connection.send(&describe_all_acls()).await.unwrap();
    assert_eq!((described.error_code, described.resources.len()), (ErrorCode::NONE, 1));
}

/// A salted password is as sensitive as the password, so it is neither stored nor logged.
#[tokio::test]
async fn scram_salted_password_is_never_stored_or_logged() {
    let salted = *b"salted password of thirty-two by";
    let broker = BrokerProcess::start(&["ottla.log.level=debug"]);
    let connection = connect(&broker).await;
    let upsertion = |name: &str| ScramCredentialUpsertion {
        name: name.into(),
        mechanism: 1,
        iterations: 4096,
        salt: b"salt"[..].into(),
        salted_password: salted.to_vec().into(),
    };
    let deletions = vec![ScramCredentialDeletion { name: "b".into(), mechanism: 1 }];
    let request = AlterUserScramCredentialsRequest { deletions, upsertions: vec![upsertion("a")] };
    let results = connection.send(&request).await.unwrap().results;
    let results: Vec<_> = results.iter().map(|result| (result.user.as_str(), result.error_code)).collect();
    assert_eq!(results, [("a", ErrorCode::NONE), ("b", ErrorCode::RESOURCE_NOT_FOUND)]);

    assert!(!contains_bytes(&salted, broker.log().as_bytes()));
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let request = DescribeUserScramCredentialsRequest { users: None };
    let described = cluster.any().await.unwrap().send(&request).await.unwrap().results;
    let infos: Vec<_> = described[0].credential_infos.iter().map(|info| (info.mechanism, info.iterations)).collect();
    assert_eq!((described.len(), described[0].user.as_str(), infos), (1, "a", vec![(1, 4096)]));
    let hexadecimal: String = salted.iter().map(|byte| format!("{byte:02x}")).collect();
    for secret in [&salted[..], hexadecimal.as_bytes()] {
        assert!(!contains_bytes(secret, broker.log().as_bytes()) && !any_file_contains(secret, &broker.data_dir()));
    }
    assert!(any_file_contains(b"73616c74", &broker.data_dir()), "the salt is found, so the search works");
}

fn contains_bytes(needle: &[u8], haystack: &[u8]) -> bool {
    haystack.windows(needle.len()).any(|window| window == needle)
}

/// Whether `needle` occurs in any file under `path`.
pub(crate) fn any_file_contains(needle: &[u8], path: &Path) -> bool {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().any(|entry| any_file_contains(needle, &entry.unwrap().path()));
    }
    contains_bytes(needle, &fs::read(path).unwrap())
}
