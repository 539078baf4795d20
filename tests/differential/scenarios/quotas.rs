//! DescribeClientQuotas, AlterClientQuotas.

use protocol::messages::alter_client_quotas::{OpData, RequestedEntityData, RequestedEntryData};
use protocol::messages::describe_client_quotas::ComponentData;
use protocol::messages::describe_user_scram_credentials::UserName;
use protocol::messages::*;

use crate::broker_pair::BrokerPair;

const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

type Entity = &'static [(&'static str, Option<&'static str>)];

const CLIENT: Entity = &[("client-id", Some("c"))];
const DEFAULT_CLIENT: Entity = &[("client-id", None)];
const USER: Entity = &[("user", Some("u"))];
const USER_AND_CLIENT: Entity = &[("client-id", Some("c")), ("user", Some("u"))];
const DEFAULT_USER_AND_CLIENT: Entity = &[("client-id", None), ("user", None)];
const IP: Entity = &[("ip", Some("192.0.2.1"))];
const DEFAULT_IP: Entity = &[("ip", None)];

pub(crate) fn run(pair: &mut BrokerPair) {
    invalid_quotas(pair);
    duplicates(pair);
    set(pair);
    describe(pair);
    remove(pair);
    credentials(pair);
}

fn entry(entity: Entity, ops: &[(&str, Option<f64>)]) -> RequestedEntryData {
    let part = |(kind, name): &(&str, Option<&str>)| RequestedEntityData {
        entity_type: (*kind).into(),
        entity_name: name.map(str::to_owned),
    };
    let op = |(key, value): &(&str, Option<f64>)| OpData {
        key: (*key).into(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
    };
    RequestedEntryData { entity: entity.iter().map(part).collect(), ops: ops.iter().map(op).collect() }
}

fn alter(pair: &mut BrokerPair, label: &str, entity: Entity, ops: &[(&str, Option<f64>)]) {
    for validate_only in [true, false] {
        pair.compare_all_versions(&format!("{label}, validate only {validate_only}"), |_| AlterClientQuotasRequest {
            entries: vec![entry(entity, ops)],
            validate_only,
        });
    }
}

fn invalid_quotas(pair: &mut BrokerPair) {
    let cases: &[(&str, Entity, &str, f64)] = &[
        ("of an empty entity", &[], "producer_byte_rate", 1.0),
        ("of an unknown type", &[("group", Some("g"))], "producer_byte_rate", 1.0),
        ("of an empty name", &[("user", Some(""))], "producer_byte_rate", 1.0),
        ("of an address and a user", &[("ip", Some("192.0.2.1")), ("user", None)], "connection_creation_rate", 1.0),
        ("of no address", &[("ip", Some("a b"))], "connection_creation_rate", 1.0),
        ("of bytes for an address", IP, "producer_byte_rate", 1.0),
        ("of connections for a client", CLIENT, "connection_creation_rate", 1.0),
        ("by an unknown key", USER, "no_such_rate", 1.0),
        ("of 0", CLIENT, "producer_byte_rate", 0.0),
        ("of a negative value", CLIENT, "request_percentage", -1.0),
        ("of half a byte", CLIENT, "consumer_byte_rate", 1.5),
        ("of too many bytes", CLIENT, "consumer_byte_rate", 1e19),
        ("of too many connections", IP, "connection_creation_rate", 3e9),
    ];
    for (label, entity, key, value) in cases {
        alter(pair, label, entity, &[(key, Some(*value))]);
    }
    alter(pair, "remove an unknown key", CLIENT, &[("no_such_rate", None)]);
    pair.compare_all_versions("none", |_| AlterClientQuotasRequest::default());
}

fn duplicates(pair: &mut BrokerPair) {
    alter(pair, "one key twice", USER, &[("producer_byte_rate", Some(1e9)), ("producer_byte_rate", Some(2e9))]);
    pair.compare_all_versions("one entity twice", |_| AlterClientQuotasRequest {
        entries: vec![
            entry(USER, &[("producer_byte_rate", Some(3e9))]),
            entry(USER, &[("producer_byte_rate", Some(4e9))]),
        ],
        validate_only: false,
    });
    pair.compare_all_versions("good and bad ones", |_| AlterClientQuotasRequest {
        entries: vec![
            entry(DEFAULT_CLIENT, &[("producer_byte_rate", Some(5e9))]),
            entry(CLIENT, &[("no_such_rate", Some(1.0))]),
        ],
        validate_only: false,
    });
}

fn set(pair: &mut BrokerPair) {
    alter(pair, "of a client", CLIENT, &[("producer_byte_rate", Some(1e9)), ("request_percentage", Some(1e6))]);
    alter(pair, "of a user", USER, &[("consumer_byte_rate", Some(1e9)), ("controller_mutation_rate", Some(1e6))]);
    alter(pair, "of both", USER_AND_CLIENT, &[("producer_byte_rate", Some(1e12))]);
    alter(pair, "of all others", DEFAULT_USER_AND_CLIENT, &[("consumer_byte_rate", Some(1e12))]);
    alter(pair, "of an address", IP, &[("connection_creation_rate", Some(1e6))]);
    alter(pair, "of all other addresses", DEFAULT_IP, &[("connection_creation_rate", Some(1e6))]);
}

/// Entity type, match type and name.
type Component<'a> = (&'a str, i8, Option<&'a str>);

fn describe(pair: &mut BrokerPair) {
    let cases: &[(&str, &[Component<'_>])] = &[
        ("of all", &[]),
        ("of the client", &[("client-id", EXACT, Some("c"))]),
        ("of the default client", &[("client-id", DEFAULT, None)]),
        ("of any client", &[("client-id", ANY, None)]),
        ("of any user", &[("user", ANY, None)]),
        ("of a user and a client", &[("user", EXACT, Some("u")), ("client-id", EXACT, Some("c"))]),
        ("of any user and a client", &[("user", ANY, None), ("client-id", EXACT, Some("c"))]),
        ("of the default of both", &[("user", DEFAULT, None), ("client-id", DEFAULT, None)]),
        ("of an unknown user", &[("user", EXACT, Some("nobody"))]),
        ("of any address", &[("ip", ANY, None)]),
        ("of an address", &[("ip", EXACT, Some("192.0.2.1"))]),
        ("of the default address", &[("ip", DEFAULT, None)]),
        ("of an address and a user", &[("ip", ANY, None), ("user", ANY, None)]),
        ("of one type twice", &[("user", ANY, None), ("user", DEFAULT, None)]),
        ("of an unknown type", &[("group", ANY, None)]),
        ("of an empty type", &[("", ANY, None)]),
        ("of an exact match without a name", &[("user", EXACT, None)]),
        ("of a named default", &[("user", DEFAULT, Some("u"))]),
        ("of any named", &[("user", ANY, Some("u"))]),
        ("with an unknown match type", &[("user", 3, None)]),
    ];
    for (label, components) in cases {
        for strict in [false, true] {
            pair.compare_all_versions(&format!("{label}, strict {strict}"), |_| DescribeClientQuotasRequest {
                components: components
                    .iter()
                    .map(|(kind, match_type, name)| ComponentData {
                        entity_type: (*kind).into(),
                        match_type: *match_type,
                        r#match: name.map(str::to_owned),
                    })
                    .collect(),
                strict,
            });
        }
    }
}

/// Removes all quotas so that later scenarios are unaffected.
fn remove(pair: &mut BrokerPair) {
    let all: [(Entity, &[&str]); 7] = [
        (CLIENT, &["producer_byte_rate", "request_percentage"]),
        (DEFAULT_CLIENT, &["producer_byte_rate"]),
        (USER, &["producer_byte_rate", "consumer_byte_rate", "controller_mutation_rate"]),
        (USER_AND_CLIENT, &["producer_byte_rate"]),
        (DEFAULT_USER_AND_CLIENT, &["consumer_byte_rate"]),
        (IP, &["connection_creation_rate"]),
        (DEFAULT_IP, &["connection_creation_rate"]),
    ];
    for (entity, keys) in all {
        let ops: Vec<_> = keys.iter().map(|key| (*key, None)).collect();
        alter(pair, "removed", entity, &ops);
    }
    pair.compare_all_versions("of all, when there are none", |_| DescribeClientQuotasRequest::default());
}

/// Compares DescribeUserScramCredentials. It is in this scenario because it is requested together with user quotas.
fn credentials(pair: &mut BrokerPair) {
    let user = |name: &str| UserName { name: name.into() };
    let cases = [
        ("of all users", None),
        ("of no users", Some(Vec::new())),
        ("of unknown users", Some(vec![user("u"), user("v")])),
        ("of one user twice", Some(vec![user("u"), user("u")])),
    ];
    for (label, users) in cases {
        pair.compare_all_versions(&format!("credentials {label}"), |_| DescribeUserScramCredentialsRequest {
            users: users.clone(),
        });
    }
}
