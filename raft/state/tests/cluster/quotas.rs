//! Quotas of users, clients and addresses.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use state::cluster::{Command, Image, QUOTA_ENTITIES_MAX, QuotaAlteration, QuotaEntity, QuotaValue};

use crate::{error, rebuilt, single_result};

fn quota_entity(parts: &[(&str, Option<&str>)]) -> QuotaEntity {
    QuotaEntity(parts.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned))).collect())
}

pub(crate) fn quotas(parts: &[(&str, Option<&str>)], changes: &[(&str, Option<f64>)]) -> QuotaAlteration {
    let changes = changes.iter().map(|(key, value)| ((*key).to_owned(), value.map(QuotaValue))).collect();
    QuotaAlteration { entity: quota_entity(parts), changes }
}

#[test]
fn quotas_are_set_and_removed_key_by_key() {
    let mut image = Image::default();
    let mut alter = |alteration| single_result(image.apply(&Command::AlterClientQuotas(vec![alteration])));
    let client = &[("client-id", Some("c"))];
    alter(quotas(client, &[("producer_byte_rate", Some(10.0)), ("request_percentage", Some(0.5))])).unwrap();
    alter(quotas(client, &[("producer_byte_rate", None), ("no_such_key", None)])).unwrap();
    alter(quotas(&[("user", None), ("client-id", Some("c"))], &[("consumer_byte_rate", Some(5.0))])).unwrap();
    alter(quotas(&[("ip", Some("::1"))], &[("connection_creation_rate", Some(5.0))])).unwrap();
    alter(quotas(&[("ip", Some("::1"))], &[("connection_creation_rate", None)])).unwrap();
    let found: Vec<_> = image.all_quotas().map(|(entity, quotas)| (entity.clone(), (**quotas).clone())).collect();
    let set = |key: &str, value| BTreeMap::from([(key.to_owned(), QuotaValue(value))]);
    let expected = [
        (quota_entity(client), set("request_percentage", 0.5)),
        (quota_entity(&[("user", None), ("client-id", Some("c"))]), set("consumer_byte_rate", 5.0)),
    ];
    assert_eq!(found, expected);
    assert!(!image.has_same_quotas(&Image::default()) && image.has_same_quotas(&image.clone()));
    assert_eq!(rebuilt(&image), image);
}

#[test]
fn invalid_quotas_are_rejected() {
    let image = Image::default();
    let client = &[("client-id", Some("c"))];
    let address = &[("ip", Some("10.0.0.1"))];
    for (parts, key, value) in [
        (&[][..], "producer_byte_rate", 1.0),
        (&[("group", Some("g"))][..], "producer_byte_rate", 1.0),
        (&[("user", Some(""))][..], "producer_byte_rate", 1.0),
        (&[("ip", Some("10.0.0.1")), ("user", None)][..], "connection_creation_rate", 1.0),
        (&[("ip", Some("no address"))][..], "connection_creation_rate", 1.0),
        (address, "producer_byte_rate", 1.0),
        (client, "connection_creation_rate", 1.0),
        (client, "producer_byte_rate", 0.0),
        (client, "producer_byte_rate", -1.0),
        (client, "producer_byte_rate", f64::NAN),
        (client, "producer_byte_rate", 1.5),
        (client, "consumer_byte_rate", 1e19),
        (client, "request_percentage", f64::NEG_INFINITY),
        (address, "connection_creation_rate", 3e9),
    ] {
        let rejected = image.check_quotas(&quotas(parts, &[(key, Some(value))]));
        assert_eq!(error(rejected), ErrorCode::INVALID_REQUEST, "{parts:?} {key}={value}");
    }
    image.check_quotas(&quotas(client, &[("request_percentage", Some(0.01))])).unwrap();
    image.check_quotas(&quotas(address, &[("connection_creation_rate", Some(7.0))])).unwrap();
}

#[test]
fn quota_entities_have_a_limit() {
    let mut image = Image::default();
    let user_quota =
        |number: usize| quotas(&[("user", Some(&number.to_string()))], &[("producer_byte_rate", Some(1.0))]);
    let all = (0..=QUOTA_ENTITIES_MAX).map(user_quota).collect();
    let outcomes = image.apply(&Command::AlterClientQuotas(all)).into_items();
    assert!(outcomes[..QUOTA_ENTITIES_MAX].iter().all(Result::is_ok));
    assert_eq!(error(outcomes[QUOTA_ENTITIES_MAX].clone()), ErrorCode::POLICY_VIOLATION);
    assert!(image.check_quotas(&user_quota(0)).is_ok(), "an existing entity can change its quotas");
}
