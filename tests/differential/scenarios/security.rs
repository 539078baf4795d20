//! DescribeAcls, CreateAcls, DeleteAcls, AlterUserScramCredentials, DescribeUserScramCredentials and delegation
//! tokens, on an unauthenticated connection. Resources without ACLs are open to all users.

use bytes::Bytes;
use protocol::messages::alter_user_scram_credentials::{ScramCredentialDeletion, ScramCredentialUpsertion};
use protocol::messages::create_acls::AclCreation;
use protocol::messages::create_delegation_token::CreatableRenewers;
use protocol::messages::delete_acls::DeleteAclsFilter;
use protocol::messages::describe_delegation_token::DescribeDelegationTokenOwner;
use protocol::messages::describe_user_scram_credentials::UserName;
use protocol::messages::*;

use crate::broker_pair::BrokerPair;

pub(crate) const ANY: i8 = 1;
const MATCH: i8 = 2;
pub(crate) const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;

pub(crate) const TOPIC: i8 = 2;
pub(crate) const GROUP: i8 = 3;
pub(crate) const CLUSTER: i8 = 4;
pub(crate) const TRANSACTIONAL_ID: i8 = 5;
const TOKEN: i8 = 6;
const USER: i8 = 7;

pub(crate) const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;

pub(crate) const DENY: i8 = 2;
pub(crate) const ALLOW: i8 = 3;

pub(crate) fn run(pair: &mut BrokerPair) {
    invalid_acls(pair);
    acl_lifecycle(pair);
    credentials(pair);
    tokens(pair);
}

/// Builds an ACL that allows Read on a resource for a principal that the test never connects as.
pub(crate) fn acl(resource_type: i8, name: &str) -> AclCreation {
    AclCreation {
        resource_type,
        resource_name: name.into(),
        resource_pattern_type: LITERAL,
        principal: "User:somebody".into(),
        host: "*".into(),
        operation: READ,
        permission_type: ALLOW,
    }
}

fn invalid_acls(pair: &mut BrokerPair) {
    let good = || acl(TOPIC, "never");
    let cases = [
        ("of any type", AclCreation { resource_type: ANY, ..good() }),
        ("of any pattern", AclCreation { resource_pattern_type: ANY, ..good() }),
        ("of patterns that match", AclCreation { resource_pattern_type: MATCH, ..good() }),
        ("of any operation", AclCreation { operation: ANY, ..good() }),
        ("of any permission", AclCreation { permission_type: ANY, ..good() }),
        ("of no name", acl(TOPIC, "")),
        ("of another cluster", acl(CLUSTER, "mine")),
        ("of a range with a long prefix", AclCreation { host: "10.0.0.0/33".into(), ..good() }),
        ("of a range of a host name", AclCreation { host: "example.com/8".into(), ..good() }),
        ("of a range of mapped addresses", AclCreation { host: "::ffff:10.0.0.0/104".into(), ..good() }),
        ("of a principal without a type", AclCreation { principal: "somebody".into(), ..good() }),
    ];
    for (label, creation) in cases {
        // Start at version 1, which can express all of these cases.
        for version in 1..=pair.latest_version::<CreateAclsRequest>() {
            pair.compare(&format!("create an ACL {label}"), version, |_| CreateAclsRequest {
                creations: vec![creation.clone()],
            });
        }
    }
    pair.compare_all_versions("create no ACLs", |_| CreateAclsRequest::default());
    pair.compare_all_versions("delete by no filters", |_| DeleteAclsRequest::default());
}

fn filter(resource_type: i8, name: Option<&str>, pattern: i8) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: resource_type,
        resource_name_filter: name.map(str::to_owned),
        pattern_type_filter: pattern,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    }
}

fn acl_lifecycle(pair: &mut BrokerPair) {
    let creations = vec![
        acl(TOPIC, "rules.topic"),
        AclCreation { operation: WRITE, ..acl(TOPIC, "rules.topic") },
        AclCreation { resource_pattern_type: PREFIXED, ..acl(TOPIC, "rules.t") },
        AclCreation { principal: "User:CN=a b,O=c/d".into(), host: "192.0.2.1".into(), ..acl(GROUP, "rules.group") },
        AclCreation { host: "192.0.2.7/24".into(), ..acl(GROUP, "rules.group") },
        AclCreation { host: "2001:db8::/32".into(), ..acl(GROUP, "rules.group") },
        AclCreation { operation: ALL, ..acl(TRANSACTIONAL_ID, "rules.id") },
        AclCreation { operation: 8, permission_type: DENY, ..acl(TOKEN, "rules.token") },
        AclCreation { operation: 13, ..acl(USER, "User:another") },
    ];
    for again in ["", " again"] {
        pair.compare_latest(&format!("create ACLs{again}"), |_| CreateAclsRequest { creations: creations.clone() });
    }
    let (all, name_filter) = (filter(ANY, None, ANY), filter(ANY, Some("rules.topic"), ANY));
    let write_filter = DeleteAclsFilter { operation: WRITE, ..filter(ANY, None, ANY) };
    let filters = [
        ("all", all.clone()),
        ("those of topics", filter(TOPIC, None, ANY)),
        ("literal ones", filter(ANY, None, LITERAL)),
        ("prefixes", filter(TOPIC, None, PREFIXED)),
        ("those of a name", name_filter.clone()),
        ("those that fit a name", filter(TOPIC, Some("rules.topic"), MATCH)),
        ("those that fit another name", filter(TOPIC, Some("rules.two"), MATCH)),
        ("those of all names", filter(TOPIC, Some("*"), LITERAL)),
        (
            "those of a user",
            DeleteAclsFilter { principal_filter: Some("User:CN=a b,O=c/d".into()), ..filter(ANY, None, ANY) },
        ),
        ("those of a host", DeleteAclsFilter { host_filter: Some("192.0.2.1".into()), ..filter(ANY, None, ANY) }),
        ("those of an operation", write_filter.clone()),
        ("those of operation ALL", DeleteAclsFilter { operation: ALL, ..filter(ANY, None, ANY) }),
        ("denials", DeleteAclsFilter { permission_type: DENY, ..filter(ANY, None, ANY) }),
    ];
    for (label, filter) in &filters {
        for version in 1..=pair.latest_version::<DescribeAclsRequest>() {
            pair.compare(&format!("describe {label}"), version, |_| DescribeAclsRequest {
                resource_type_filter: filter.resource_type_filter,
                resource_name_filter: filter.resource_name_filter.clone(),
                pattern_type_filter: filter.pattern_type_filter,
                principal_filter: filter.principal_filter.clone(),
                host_filter: filter.host_filter.clone(),
                operation: filter.operation,
                permission_type: filter.permission_type,
            });
        }
    }
    let deletions = [
        ("by two filters", vec![write_filter.clone(), name_filter]),
        ("already deleted", vec![write_filter]),
        ("the others", vec![all]),
    ];
    for (label, filters) in deletions {
        pair.compare_latest(&format!("delete {label}"), |_| DeleteAclsRequest { filters: filters.clone() });
    }
}

fn deletion(name: &str, mechanism: i8) -> ScramCredentialDeletion {
    ScramCredentialDeletion { name: name.into(), mechanism }
}

fn upsertion(name: &str, mechanism: i8, iterations: i32) -> ScramCredentialUpsertion {
    let salted_password = Bytes::from(vec![7; if mechanism == 2 { 64 } else { 32 }]);
    ScramCredentialUpsertion {
        name: name.into(),
        mechanism,
        iterations,
        salt: Bytes::from_static(b"salt"),
        salted_password,
    }
}

fn credentials(pair: &mut BrokerPair) {
    let cases = [
        ("one that is missing", vec![deletion("a", 1)], vec![]),
        ("too few iterations", vec![], vec![upsertion("a", 1, 4095)]),
        ("too many iterations", vec![], vec![upsertion("a", 2, 16385)]),
        ("no name", vec![], vec![upsertion("", 1, 4096)]),
        ("an unknown mechanism", vec![], vec![upsertion("a", 3, 4096)]),
        ("no name to delete", vec![deletion("", 1)], vec![]),
        ("two users", vec![], vec![upsertion("a", 1, 4096), upsertion("b=c,d%20", 2, 16384)]),
        ("a second mechanism", vec![], vec![upsertion("a", 2, 8192)]),
        ("the same again", vec![], vec![upsertion("a", 2, 4096)]),
        ("one twice", vec![], vec![upsertion("a", 1, 5000), upsertion("a", 1, 6000)]),
        ("one deleted and set", vec![deletion("a", 1)], vec![upsertion("a", 1, 6000)]),
        ("both mechanisms at once", vec![], vec![upsertion("e", 1, 4096), upsertion("e", 2, 4096)]),
        ("a good and a bad one", vec![deletion("a", 1)], vec![upsertion("f", 1, 1)]),
        ("nothing", vec![], vec![]),
    ];
    for (label, deletions, upsertions) in cases {
        pair.compare_latest(&format!("credentials: {label}"), |_| AlterUserScramCredentialsRequest {
            deletions: deletions.clone(),
            upsertions: upsertions.clone(),
        });
    }
    let users = |names: &[&str]| names.iter().map(|name| UserName { name: name.to_string() }).collect::<Vec<_>>();
    for (label, names) in [("some users", &["a", "b=c,d%20", "missing"][..]), ("one twice", &["a", "a"])] {
        pair.compare_latest(&format!("credentials of {label}"), |_| DescribeUserScramCredentialsRequest {
            users: Some(users(names)),
        });
    }
    // Remove all credentials so that later scenarios are unaffected.
    for side in [&mut pair.kafka, &mut pair.ottla] {
        for (name, mechanism) in [("a", 2), ("b=c,d%20", 2), ("e", 1), ("e", 2)] {
            let request =
                AlterUserScramCredentialsRequest { deletions: vec![deletion(name, mechanism)], upsertions: vec![] };
            side.send(0, 0, &request);
            drop(side.receive::<AlterUserScramCredentialsRequest>(0, 0));
        }
    }
    pair.compare_latest("credentials of all users, when there are none", |_| DescribeUserScramCredentialsRequest {
        users: None,
    });
}

fn tokens(pair: &mut BrokerPair) {
    let (kind, name) = (|| "User".to_owned(), || "somebody".to_owned());
    pair.compare_all_versions("token for oneself", |_| CreateDelegationTokenRequest {
        max_lifetime_ms: -1,
        ..Default::default()
    });
    pair.compare_all_versions("token for another", |_| CreateDelegationTokenRequest {
        owner_principal_type: Some(kind()),
        owner_principal_name: Some(name()),
        renewers: vec![CreatableRenewers { principal_type: kind(), principal_name: name() }],
        max_lifetime_ms: 1,
    });
    let hmac = Bytes::from_static(b"of no token");
    pair.compare_all_versions("token renewed", |_| RenewDelegationTokenRequest {
        hmac: hmac.clone(),
        renew_period_ms: -1,
    });
    pair.compare_all_versions("token expired", |_| ExpireDelegationTokenRequest {
        hmac: hmac.clone(),
        expiry_time_period_ms: -1,
    });
    let owner = DescribeDelegationTokenOwner { principal_type: kind(), principal_name: name() };
    for owners in [None, Some(Vec::new()), Some(vec![owner])] {
        pair.compare_all_versions("tokens", |_| DescribeDelegationTokenRequest { owners: owners.clone() });
    }
}
