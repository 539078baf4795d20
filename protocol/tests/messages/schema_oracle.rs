//! Compares every message with Kafka's own schemas, field by field and version by version.
//!
//! `cargo xtask oracle schemas` extracts the schemas from the jars of Kafka releases, and `OTTLA_KAFKA_SCHEMAS`
//! overrides their location. The releases cover every released version, because 3.9 still has the versions that 4.0
//! dropped. Without schemas the test is skipped, or fails if `CI` is set.

use std::collections::BTreeMap;
use std::env;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use crate::schema::{FieldType, Schema, SchemaField, snake_case};
use protocol::field::{FieldInfo, Kind, StructInfo};
use protocol::{internal, messages};
use test_support::skips::{Missing, skip};

const NEWEST: &str = "4.4.0";
const RELEASES: [&str; 3] = ["3.9.1", "4.3.1", NEWEST];

/// Inter-broker and controller APIs, which this crate does not declare.
const INTER_BROKER_APIS: &[i16] = &[4, 5, 6, 7, 52, 53, 54, 56, 59, 62, 63, 67, 70, 73, 82, 83, 84, 85, 86, 87];

/// The former names of APIs that Kafka 4.1 renamed. Each had only one version under its former name, which is the first
/// version under the new name.
const FORMER_NAMES: &[&str] = &["ListClientMetricsResourcesRequest"];

/// A message as this crate declares it.
struct DeclaredMessage {
    info: &'static StructInfo,
    versions: RangeInclusive<i16>,
    flexible_from: Option<i16>,
    key: Option<i16>,
    /// The name of the Kafka schema from which to read this message's released versions. For a response, that is the
    /// request's schema.
    versions_schema: &'static str,
}

fn schemas_dir() -> Option<PathBuf> {
    let dir = env::var_os("OTTLA_KAFKA_SCHEMAS").map(PathBuf::from).unwrap_or_else(|| {
        let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..");
        env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from).join("oracle/schemas")
    });
    RELEASES.iter().all(|release| dir.join(release).is_dir()).then_some(dir)
}

/// Returns each release's schemas by name, or `None` if they have not been extracted.
fn releases() -> Option<Vec<BTreeMap<String, Schema>>> {
    let Some(dir) = schemas_dir() else {
        skip(Missing::Program, "Kafka's message schemas are missing; run `cargo xtask oracle schemas`");
        return None;
    };
    let read = |release: &&str| {
        let mut schemas = crate::schema::read_all(&dir.join(release));
        if *release != NEWEST {
            rename_fields(&mut schemas);
        }
        schemas
    };
    Some(RELEASES.iter().map(read).collect())
}

/// Gives the fields that the newest release renamed their new names.
fn rename_fields(schemas: &mut BTreeMap<String, Schema>) {
    for (message, old_name, new_name) in [
        ("TxnOffsetCommitRequest", "GenerationId", "GenerationIdOrMemberEpoch"),
        ("StreamsGroupHeartbeatResponse", "AcceptableRecoveryLag", "AcceptableRecoveryLagLegacy"),
    ] {
        let fields = schemas.get_mut(message).into_iter().flat_map(|schema| &mut schema.fields);
        for field in fields.filter(|field| field.name == old_name) {
            field.name = new_name.to_owned();
        }
    }
}

fn declared_messages() -> Vec<DeclaredMessage> {
    let apis = messages::ALL.iter().flat_map(|api| {
        [api.request, api.response].map(|info| DeclaredMessage {
            info,
            versions: api.versions.clone(),
            flexible_from: api.flexible_from,
            key: Some(api.key),
            versions_schema: api.request.name,
        })
    });
    let records = internal::ALL.iter().map(|record| DeclaredMessage {
        info: record.fields,
        versions: record.versions.clone(),
        flexible_from: record.flexible_from,
        key: None,
        versions_schema: record.fields.name,
    });
    apis.chain(records).collect()
}

#[test]
fn messages_match_kafka_schemas() {
    let Some(releases) = releases() else { return };
    let mut differences = Vec::new();
    for message in declared_messages() {
        let mut released: Vec<i16> = Vec::new();
        for (release, schemas) in RELEASES.iter().zip(&releases) {
            let Some(schema) = schemas.get(message.info.name) else { continue };
            // Share groups did not work yet in Kafka 3.9, and this record gained a field before they did.
            if (*release, message.info.name) == ("3.9.1", "ShareGroupMetadataValue") {
                continue;
            }
            let versions = schemas[message.versions_schema].stable_versions();
            // Since Kafka 4.1, a record key's version prefix is stored in the schema's API key field.
            match schema.api_key.filter(|_| message.key.is_none() && message.info.name.ends_with("Key")) {
                Some(version) => released.push(version),
                None => released.extend(versions.clone()),
            }
            for version in versions {
                let context = format!("{} v{version} ({release})", message.info.name);
                compare_message(&message, schema, version, &context, &mut differences);
            }
        }
        released.sort();
        released.dedup();
        if released != message.versions.clone().collect::<Vec<_>>() {
            differences.push(format!("{}: declared {:?}, released {released:?}", message.info.name, message.versions));
        }
    }
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n"));
}

#[test]
fn every_kafka_api_is_declared_or_inter_broker() {
    let Some(releases) = releases() else { return };
    for schemas in &releases {
        for schema in schemas.values().filter(|schema| schema.is_request) {
            let key = schema.api_key.expect("requests have a key");
            let api = messages::ALL.iter().find(|api| api.key == key);
            match api {
                Some(api) if FORMER_NAMES.contains(&schema.name.as_str()) => assert_eq!(api.key, key),
                Some(api) => assert_eq!(api.request.name, schema.name),
                None => assert!(INTER_BROKER_APIS.contains(&key), "{} ({key}) is not declared", schema.name),
            }
            assert_eq!(format!("{}Request", messages::api_name(key)), current_name(&schema.name));
        }
    }
    let is_released = |name: &str| releases.iter().any(|schemas| schemas.contains_key(name));
    for api in messages::ALL {
        assert!(is_released(api.request.name) && is_released(api.response.name), "{} is not a Kafka API", api.name);
        assert_eq!(format!("{}Request", api.name), api.request.name);
        assert!(!INTER_BROKER_APIS.contains(&api.key), "{} is declared", api.name);
    }
}

fn current_name(name: &str) -> &str {
    if FORMER_NAMES.contains(&name) { "ListConfigResourcesRequest" } else { name }
}

fn compare_message(
    message: &DeclaredMessage,
    schema: &Schema,
    version: i16,
    context: &str,
    differences: &mut Vec<String>,
) {
    if message.key.is_some() && message.key != schema.api_key {
        differences.push(format!("{context}: key {:?}, in Kafka {:?}", message.key, schema.api_key));
    }
    let flexible = message.flexible_from.is_some_and(|first| version >= first);
    if flexible != schema.flexible.contains(version) {
        differences.push(format!("{context}: flexible {flexible}, not so in Kafka"));
    }
    compare_struct(message.info, &schema.fields, version, context, differences);
}

fn compare_struct(
    ours: &'static StructInfo,
    kafka: &[SchemaField],
    version: i16,
    context: &str,
    differences: &mut Vec<String>,
) {
    let (info, ours) = (ours, ours.fields);
    let plain: Vec<_> = ours.iter().filter(|field| field.meta.is_plain_in(version)).collect();
    let kafka_plain: Vec<_> = kafka.iter().filter(|field| field.is_plain_in(version)).collect();
    let names: Vec<_> = plain.iter().map(|field| name(field)).collect();
    let kafka_names: Vec<_> = kafka_plain.iter().map(|field| snake_case(&field.name)).collect();
    if names != kafka_names {
        differences.push(format!("{context}: fields {names:?}, in Kafka {kafka_names:?}"));
        return;
    }
    let mut pairs: Vec<_> = plain.into_iter().zip(kafka_plain).collect();

    let tagged: BTreeMap<_, _> =
        ours.iter().filter(|f| f.meta.is_tagged_in(version)).map(|f| (f.meta.tag, f)).collect();
    let kafka_tagged: BTreeMap<_, _> = kafka.iter().filter(|f| f.is_tagged_in(version)).map(|f| (f.tag, f)).collect();
    // A later release may add tags to an already released version, so a tag that Kafka's schema lacks is a difference
    // only for the newest release.
    let missing_in_kafka = tagged.keys().any(|tag| !kafka_tagged.contains_key(tag)) && context.contains(NEWEST);
    if kafka_tagged.keys().any(|tag| !tagged.contains_key(tag)) || missing_in_kafka {
        differences.push(format!("{context}: tags {:?}, in Kafka {:?}", tagged.keys(), kafka_tagged.keys()));
        return;
    }
    pairs.extend(kafka_tagged.into_iter().map(|(tag, kafka)| (tagged[&tag], kafka)));
    for (ours, kafka) in pairs {
        let context = format!("{context}.{}", ours.name);
        compare_field(ours, &info.default_of(ours).unwrap(), kafka, version, &context, differences);
    }
}

fn name(field: &FieldInfo) -> String {
    field.name.trim_start_matches("r#").to_owned()
}

fn compare_field(
    ours: &FieldInfo,
    our_default: &str,
    kafka: &SchemaField,
    version: i16,
    context: &str,
    differences: &mut Vec<String>,
) {
    if name(ours) != snake_case(&kafka.name) {
        differences.push(format!("{context}: tagged, in Kafka {}", kafka.name));
    }
    let nullable = ours.optional && ours.meta.layout(version, true).nullable;
    if nullable != kafka.nullable.contains(version) {
        differences.push(format!("{context}: null allowed {nullable}, not so in Kafka"));
    }
    let default = kafka.default_in_rust(ours.optional);
    if default.as_ref().is_some_and(|default| default != our_default && !(default == "0" && our_default == "NONE")) {
        differences.push(format!("{context}: default {our_default}, in Kafka {default:?}"));
    }
    compare_kind(&ours.kind, &kafka.kind, version, context, differences);
}

fn compare_kind(ours: &Kind, kafka: &FieldType, version: i16, context: &str, differences: &mut Vec<String>) {
    match (ours, kafka) {
        (Kind::Primitive(ours), FieldType::Primitive(kafka)) if ours == kafka => {}
        (Kind::Array(ours), FieldType::Array(kafka)) => compare_kind(ours, kafka, version, context, differences),
        // If a request and its response use the same name for different structs, this crate prefixes one of them.
        (Kind::Struct(ours), FieldType::Struct(name, fields)) if ours.name.ends_with(name.as_str()) => {
            compare_struct(ours, fields, version, context, differences);
        }
        _ => differences.push(format!("{context}: {ours:?}, in Kafka {kafka:?}")),
    }
}

#[test]
fn schema_comparison_detects_differences() {
    let Some(releases) = releases() else { return };
    let heartbeat = declared_messages().into_iter().find(|message| message.info.name == "HeartbeatRequest").unwrap();
    let count_differences = |change: &dyn Fn(&mut Schema)| {
        let mut schema = releases[RELEASES.len() - 1]["HeartbeatRequest"].clone();
        change(&mut schema);
        let mut differences = Vec::new();
        for version in 0..=4 {
            compare_message(&heartbeat, &schema, version, NEWEST, &mut differences);
        }
        differences.len()
    };
    assert_eq!(count_differences(&|_| {}), 0);
    assert_eq!(count_differences(&|schema| schema.api_key = Some(13)), 5);
    assert_eq!(count_differences(&|schema| schema.flexible.first = 3), 1);
    assert_eq!(count_differences(&|schema| schema.fields.swap(0, 1)), 5);
    assert_eq!(count_differences(&|schema| schema.fields[3].versions.first = 2), 1);
    assert_eq!(count_differences(&|schema| schema.fields[3].nullable.first = 4), 1);
    assert_eq!(count_differences(&|schema| schema.fields[1].default = Some("-1".to_owned())), 5);
    assert_eq!(count_differences(&|schema| schema.fields[1].kind = FieldType::Primitive("int64".to_owned())), 5);
    assert_eq!(count_differences(&|schema| schema.fields[3].tag_as(0, 4)), 1);
    assert_eq!(count_differences(&|schema| schema.fields.truncate(3)), 2);
}
