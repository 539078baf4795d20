//! Tests the authorizer against a linear-scan reference, and the validation of ACLs, credentials and tokens.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use protocol::ErrorCode;
use state::acl::{CLUSTER_NAME, Operation, PatternType, Permission, Resource, ResourceType};
use state::authorizer::Authorizer;
use state::cluster::{
    ACL_FILTERS_MAX, ACLS_PER_DELETION_MAX, AclBinding, AclFilter, Command, DelegationToken, Image, PatternFilter,
    ScramAlteration, StoredScramCredential,
};

/// The letters of the resource names that the tests authorize. ACLs use only `a` and `b`, so no ACL names a resource
/// that contains `c`.
const LETTERS: [&str; 3] = ["a", "b", "c"];
const PRINCIPALS: [&str; 4] = ["User:a", "User:b", "Group:a", "User:*"];
/// ACL hosts, each with the client addresses that it matches.
const HOSTS: [(&str, &[&str]); 8] = [
    ("*", &CLIENT_HOSTS),
    ("10.0.0.1", &["10.0.0.1"]),
    ("0:0:0:0:0:0:0:1", &["::1"]),
    ("::ffff:10.0.0.2", &["10.0.0.2"]),
    ("localhost", &[]),
    ("10.0.0.3/31", &["10.0.0.2", "10.0.0.3"]),
    ("10.0.0.0/8", &["10.0.0.1", "10.0.0.2", "10.0.0.3"]),
    ("::/8", &["::1"]),
];
const CALLER_PRINCIPALS: [&str; 4] = ["User:a", "User:b", "User:c", "User:root"];
const CLIENT_HOSTS: [&str; 4] = ["10.0.0.1", "10.0.0.2", "::1", "10.0.0.3"];

fn random_acl(random: &mut fastrand::Rng) -> AclBinding {
    let length = random.usize(1..4);
    let name: String = (0..length).map(|_| LETTERS[random.usize(0..2)]).collect();
    AclBinding {
        kind: ResourceType::ALL[random.usize(0..2)],
        name: if random.u8(0..12) == 0 { "*".to_owned() } else { name },
        pattern: PatternType::ALL[random.usize(0..2)],
        principal: PRINCIPALS[random.usize(0..4)].to_owned(),
        host: HOSTS[if random.bool() { 0 } else { random.usize(..HOSTS.len()) }].0.to_owned(),
        operation: Operation::ALL[random.usize(0..10)],
        permission: Permission::ALL[usize::from(random.u8(0..4) > 0)],
    }
}

/// The reference implementation: Kafka's semantics as a linear scan of all ACLs.
struct ReferenceAuthorizer<'a> {
    acls: &'a BTreeSet<AclBinding>,
    allow_everyone_if_no_acl_found: bool,
}

impl ReferenceAuthorizer<'_> {
    fn is_allowed(&self, caller: &str, client_host: IpAddr, operation: Operation, resource: Resource<'_>) -> bool {
        if caller == "User:root" {
            return true;
        }
        let matches_resource = |acl: &&AclBinding| {
            acl.kind == resource.kind
                && match acl.pattern {
                    PatternType::Literal => acl.name == "*" || acl.name == resource.name,
                    PatternType::Prefixed => resource.name.starts_with(&acl.name),
                }
        };
        let matching: Vec<&AclBinding> = self.acls.iter().filter(matches_resource).collect();
        if matching.is_empty() {
            return self.allow_everyone_if_no_acl_found;
        }
        let (mut allowed, mut denied) = (false, false);
        for acl in matching {
            let (_, clients) = HOSTS.iter().find(|(host, _)| *host == acl.host).unwrap();
            let host = clients.iter().any(|client| client.parse() == Ok(client_host));
            if !host || (acl.principal != "User:*" && acl.principal != caller) {
                continue;
            }
            let matches_operation = acl.operation == Operation::All || acl.operation == operation;
            match acl.permission {
                Permission::Deny => denied |= matches_operation,
                Permission::Allow => allowed |= matches_operation || implies(acl.operation, operation),
            }
        }
        allowed && !denied
    }
}

fn implies(allowed: Operation, requested: Operation) -> bool {
    use Operation::*;
    match requested {
        Describe => [Read, Write, Delete, Alter].contains(&allowed),
        DescribeConfigs => allowed == AlterConfigs,
        _ => false,
    }
}

/// Every name of one to four letters, plus `*` and `*c`, which exercise ACLs whose names start with `*`.
fn names() -> Vec<String> {
    let mut names = vec![String::new()];
    for start in 0.. {
        let name = names[start].clone();
        if name.len() == 4 {
            break;
        }
        names.extend(LETTERS.map(|letter| format!("{name}{letter}")));
    }
    names[0] = "*".to_owned();
    names.push("*c".to_owned());
    names
}

/// After any sequence of additions and deletions, the index agrees with a linear scan of the remaining ACLs.
#[test]
fn authorizer_agrees_with_a_linear_scan_of_acls() {
    let (names, super_users) = (names(), BTreeSet::from(["User:root".to_owned()]));
    for seed in 0..60 {
        let mut random = fastrand::Rng::with_seed(seed);
        let (mut image, mut acls) = (Image::default(), BTreeSet::new());
        for step in 0..30 {
            let acl = random_acl(&mut random);
            if random.u8(0..3) > 0 {
                image.apply(&Command::CreateAcls(vec![acl.clone()])).into_items().remove(0).unwrap();
                acls.insert(acl);
            } else {
                let filter = AclFilter { principal: Some(acl.principal), kind: Some(acl.kind), ..Default::default() };
                let deleted = image.apply(&Command::DeleteAcls(vec![filter.clone()])).into_deleted_acls().unwrap();
                assert!(deleted[0].iter().eq(acls.iter().filter(|acl| filter.matches(acl))), "seed {seed} step {step}");
                acls.retain(|acl| !filter.matches(acl));
            }
            assert!(image.acls().eq(&acls), "seed {seed} step {step}");
            let allow_everyone_if_no_acl_found = random.bool();
            let index = Authorizer::new(image.acls(), &super_users, allow_everyone_if_no_acl_found);
            let reference = ReferenceAuthorizer { acls: &acls, allow_everyone_if_no_acl_found };
            let client_host: IpAddr = CLIENT_HOSTS[random.usize(0..4)].parse().unwrap();
            let (kind, operation) = (ResourceType::ALL[random.usize(0..2)], Operation::ALL[random.usize(1..10)]);
            for caller in CALLER_PRINCIPALS {
                let context = format!("seed {seed} step {step}: {caller} {operation:?} {kind:?} from {client_host}");
                let mut any_allowed = false;
                for name in &names {
                    let resource = Resource { kind, name };
                    let expected = reference.is_allowed(caller, client_host, operation, resource);
                    assert_eq!(
                        index.is_allowed(caller, client_host, operation, resource),
                        expected,
                        "{context}: {name}"
                    );
                    any_allowed |= expected;
                }
                assert_eq!(
                    index.is_allowed_for_any_resource(caller, client_host, operation, kind),
                    any_allowed,
                    "{context}: any"
                );
            }
        }
    }
}

fn acl(kind: ResourceType, name: &str, pattern: PatternType) -> AclBinding {
    AclBinding {
        kind,
        name: name.to_owned(),
        pattern,
        principal: "User:CN=a,O=b c=d/e".to_owned(),
        host: "*".to_owned(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

#[test]
fn acl_filters_select_matching_acls() {
    use PatternType::{Literal, Prefixed};
    use ResourceType::{Group, Topic};
    let acls = vec![
        acl(Topic, "*", Literal),
        acl(Topic, "orders", Literal),
        acl(Topic, "ord", Prefixed),
        acl(Topic, "other", Prefixed),
        acl(Group, "orders", Literal),
    ];
    let mut image = Image::default();
    assert!(image.apply(&Command::CreateAcls(acls.clone())).into_items().iter().all(Result::is_ok));
    image.apply(&Command::CreateAcls(acls));
    assert_eq!(image.acl_count(), 5, "duplicate ACLs are not added");
    let matching = |kind, name: Option<&str>, pattern| {
        let filter = AclFilter { kind, name: name.map(str::to_owned), pattern, ..Default::default() };
        image.matching_acls(&filter).map(|acl| format!("{:?} {}", acl.kind, acl.name)).collect::<Vec<_>>()
    };
    assert_eq!(matching(None, None, PatternFilter::Any).len(), 5);
    assert_eq!(matching(None, Some("orders"), PatternFilter::Any), ["Topic orders", "Group orders"]);
    assert_eq!(matching(Some(Topic), Some("orders"), PatternFilter::Any), ["Topic orders"]);
    assert_eq!(matching(Some(Topic), Some("orders"), PatternFilter::Match), ["Topic *", "Topic ord", "Topic orders"]);
    assert_eq!(matching(Some(Topic), Some("orders"), PatternFilter::Only(Prefixed)), [""; 0]);
    assert_eq!(matching(Some(Topic), None, PatternFilter::Only(Prefixed)), ["Topic ord", "Topic other"]);
    assert_eq!(matching(Some(Group), None, PatternFilter::Match), ["Group orders"]);
}

#[test]
fn invalid_acls_are_rejected() {
    let good = acl(ResourceType::Topic, "t", PatternType::Literal);
    let create = |acl: AclBinding| Image::default().apply(&Command::CreateAcls(vec![acl])).into_items().remove(0);
    create(good.clone()).unwrap();
    create(acl(ResourceType::Cluster, CLUSTER_NAME, PatternType::Literal)).unwrap();
    for bad in [
        acl(ResourceType::Cluster, "mine", PatternType::Literal),
        acl(ResourceType::Topic, "", PatternType::Prefixed),
        acl(ResourceType::Group, "a\nb", PatternType::Literal),
        acl(ResourceType::Group, &"g".repeat(2_000), PatternType::Literal),
        AclBinding { principal: "alice".to_owned(), ..good },
    ] {
        assert_eq!(create(bad.clone()).unwrap_err().error, ErrorCode::INVALID_REQUEST, "{bad:?}");
    }
}

/// Checks that a deletion that matches more ACLs than the limit removes nothing.
#[test]
fn acl_deletion_has_a_limit() {
    let mut image = Image::default();
    let acls = (0..=ACLS_PER_DELETION_MAX).map(|n| acl(ResourceType::Topic, &n.to_string(), PatternType::Literal));
    image.apply(&Command::CreateAcls(acls.collect()));
    let all = AclFilter::default();
    let single_acl_filter =
        AclFilter { kind: Some(ResourceType::Topic), name: Some("7".to_owned()), ..Default::default() };
    for filters in [vec![all.clone()], vec![single_acl_filter.clone(); ACL_FILTERS_MAX + 1]] {
        let rejected = image.apply(&Command::DeleteAcls(filters)).into_deleted_acls();
        assert_eq!(rejected.unwrap_err().error, ErrorCode::INVALID_REQUEST);
        assert_eq!(image.acl_count(), ACLS_PER_DELETION_MAX + 1);
    }
    let deleted = image
        .apply(&Command::DeleteAcls(vec![single_acl_filter.clone(), single_acl_filter]))
        .into_deleted_acls()
        .unwrap();
    assert_eq!(deleted.iter().map(Vec::len).collect::<Vec<_>>(), [1, 1], "each filter reports its own matches");
    image.apply(&Command::DeleteAcls(vec![all])).into_deleted_acls().unwrap();
    assert_eq!(image.acl_count(), 0);
}

fn credential(iterations: u32) -> Option<StoredScramCredential> {
    Some(StoredScramCredential { salt: vec![1, 255], stored_key: vec![2], server_key: vec![3], iterations })
}

#[test]
fn credentials_are_set_and_removed_by_mechanism() {
    let mut image = Image::default();
    let mut alter = |user: &str, changes: &[(i8, Option<StoredScramCredential>)]| {
        let alteration = ScramAlteration { user: user.to_owned(), changes: changes.iter().cloned().collect() };
        let outcome = image.apply(&Command::AlterScramCredentials(vec![alteration])).into_items().remove(0);
        (outcome.map_err(|error| error.error).err(), image.scram_credentials("a=b,c%20").map(|all| all.len()))
    };
    let user = "a=b,c%20";
    assert_eq!(alter(user, &[(1, credential(4096)), (2, credential(16384))]), (None, Some(2)));
    assert_eq!(alter(user, &[(1, None)]), (None, Some(1)));
    let unacceptable = Some(ErrorCode::UNACCEPTABLE_CREDENTIAL);
    assert_eq!(alter(user, &[(1, credential(4095)), (2, None)]), (unacceptable, Some(1)), "the change is atomic");
    assert_eq!(alter(user, &[(1, credential(16385))]), (unacceptable, Some(1)));
    assert_eq!(alter("", &[(1, credential(4096))]), (unacceptable, Some(1)));
    assert_eq!(alter("*", &[(1, credential(4096))]), (unacceptable, Some(1)));
    assert_eq!(alter(user, &[(3, credential(4096))]), (Some(ErrorCode::UNSUPPORTED_SASL_MECHANISM), Some(1)));
    assert_eq!(alter(user, &[(1, None)]), (Some(ErrorCode::RESOURCE_NOT_FOUND), Some(1)));
    assert_eq!(alter(user, &[(2, None)]), (None, None), "a user without credentials is removed");
}

fn token() -> DelegationToken {
    DelegationToken {
        id: "id".to_owned(),
        owner: "User:a".to_owned(),
        requester: "User:b".to_owned(),
        renewers: vec!["User:c".to_owned()],
        issue_timestamp_ms: 1,
        expiry_timestamp_ms: 10,
        max_timestamp_ms: 20,
    }
}

#[test]
fn token_renewal_is_capped_at_its_max_lifetime() {
    let mut image = Image::default();
    let mut apply = |command: Command| {
        let outcome = image.apply(&command).into_items().remove(0).map_err(|error| error.error);
        (outcome, image.token("id").map(|token| token.expiry_timestamp_ms))
    };
    let renew = |expiry_timestamp_ms| Command::RenewDelegationToken { id: "id".to_owned(), expiry_timestamp_ms };
    assert_eq!(apply(renew(15)), (Err(ErrorCode::DELEGATION_TOKEN_NOT_FOUND), None));
    assert_eq!(apply(Command::CreateDelegationToken(token())), (Ok(()), Some(10)));
    assert_eq!(apply(Command::CreateDelegationToken(token())), (Ok(()), Some(10)), "a repeated proposal");
    let other = DelegationToken { owner: "User:x".to_owned(), ..token() };
    assert_eq!(apply(Command::CreateDelegationToken(other)), (Err(ErrorCode::UNKNOWN_SERVER_ERROR), Some(10)));
    assert_eq!(apply(renew(15)), (Ok(()), Some(15)));
    assert_eq!(apply(renew(25)), (Ok(()), Some(20)));
    let remove = || Command::RemoveDelegationTokens(vec!["id".to_owned()]);
    assert_eq!(apply(remove()), (Ok(()), None));
    assert_eq!(apply(remove()), (Ok(()), None));
    assert!(
        token().is_owner_or_renewer("User:a")
            && token().is_owner_or_renewer("User:c")
            && !token().is_owner_or_renewer("User:b")
    );
    assert!(!token().is_expired(10) && token().is_expired(11));
}

/// Pins the serialized form, because every later release must be able to read today's metadata logs and snapshots.
#[test]
fn serialized_security_commands_and_records_are_stable() {
    let mut image = Image::default();
    let commands = [
        Command::CreateAcls(vec![acl(ResourceType::Topic, "t", PatternType::Prefixed)]),
        Command::AlterScramCredentials(vec![ScramAlteration {
            user: "u".to_owned(),
            changes: BTreeMap::from([(1, credential(4096))]),
        }]),
        Command::CreateDelegationToken(token()),
        Command::RenewDelegationToken { id: "id".to_owned(), expiry_timestamp_ms: 11 },
        Command::RemoveDelegationTokens(vec!["other".to_owned()]),
        Command::DeleteAcls(vec![AclFilter {
            pattern: PatternFilter::Only(PatternType::Literal),
            permission: Some(Permission::Deny),
            ..Default::default()
        }]),
    ];
    let acl = concat!(
        r#"{"kind":"Topic","name":"t","pattern":"Prefixed","principal":"User:CN=a,O=b c=d/e","host":"*","#,
        r#""operation":"Read","permission":"Allow"}"#,
    );
    let scram = r#"{"1":{"salt":"01ff","stored_key":"02","server_key":"03","iterations":4096}}"#;
    let token = |expiry| {
        format!(
            r#"{{"id":"id","owner":"User:a","requester":"User:b","renewers":["User:c"],"issue_timestamp_ms":1,"expiry_timestamp_ms":{expiry},"max_timestamp_ms":20}}"#
        )
    };
    let texts = [
        format!(r#"{{"CreateAcls":[{acl}]}}"#),
        format!(r#"{{"AlterScramCredentials":[{{"user":"u","changes":{scram}}}]}}"#),
        format!(r#"{{"CreateDelegationToken":{}}}"#, token(10)),
        r#"{"RenewDelegationToken":{"id":"id","expiry_timestamp_ms":11}}"#.to_owned(),
        r#"{"RemoveDelegationTokens":["other"]}"#.to_owned(),
        concat!(
            r#"{"DeleteAcls":[{"kind":null,"name":null,"pattern":{"Only":"Literal"},"principal":null,"host":null,"#,
            r#""operation":null,"permission":"Deny"}]}"#,
        )
        .to_owned(),
    ];
    for (command, text) in commands.iter().zip(&texts) {
        assert_eq!(serde_json::to_string(command).unwrap(), *text);
        assert_eq!(serde_json::from_str::<Command>(text).unwrap(), *command);
        image.apply(command);
    }
    let records: Vec<String> = image.records().skip(1).map(|record| serde_json::to_string(&record).unwrap()).collect();
    let expected = [
        format!(r#"{{"Acl":{acl}}}"#),
        format!(r#"{{"ScramCredentials":{{"user":"u","credentials":{scram}}}}}"#),
        format!(r#"{{"DelegationToken":{}}}"#, token(11)),
    ];
    assert_eq!(records, expected);
    let mut rebuilt = Image::default();
    image.records().for_each(|record| rebuilt.add_record(record).unwrap());
    assert_eq!(rebuilt, image);
}

/// Logging a command or an image must not reveal credentials.
#[test]
fn credentials_are_redacted_in_debug_output() {
    let text = format!("{:?}", credential(4096));
    assert_eq!(text, "Some(***)");
}
