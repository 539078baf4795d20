//! Reports the fields that the conversion did not use.

use super::field::{Field, Usage};
use crate::unknown_keys::closest_match;
use crate::yaml::{self, Node, Value};

const NO_JVM: &str = "the broker does not run on a JVM";
const POOLS_APPLY: &str = "the node pools have their own, which Strimzi uses instead";
const NO_EQUIVALENT: &str = "the chart has no equivalent";

/// The reasons for omitting fields, by the end of their paths.
const REASONS: &[(&str, &str)] = &[
    (".zookeeper", "the brokers store the metadata themselves"),
    (".cruiseControl", "use `ottla cluster balance`; new brokers get their share of replicas automatically"),
    (".clusterCa", "the chart generates one CA and never renews it; manage certificates through tls.existingSecret"),
    (".clientsCa", "the reconciler uses Strimzi's clients CA if you copy its Secrets, and never renews it"),
    (".maintenanceTimeWindows", "brokers reload certificates without a restart"),
    (".jmxTrans", NO_JVM),
    (".jvmOptions", NO_JVM),
    (".jmxOptions", NO_JVM),
    (".kafka.version", "the chart's image decides the version"),
    (".kafka.metadataVersion", "the chart's image decides the version"),
    (".kafka.image", "the chart uses Ottla's image; to use another registry, set image.registry"),
    (".kafka.replicas", POOLS_APPLY),
    (".kafka.storage", POOLS_APPLY),
    (".kafka.resources", POOLS_APPLY),
    (".kafka.template.pod", POOLS_APPLY),
    (".kafka.template.kafkaContainer", POOLS_APPLY),
    (".kafka.template.persistentVolumeClaim", POOLS_APPLY),
    (".logging", "Log4j settings do not apply; change levels with `kafka-configs --entity-type broker-loggers`"),
    (".tieredStorage", "tiered storage is built in and needs bucket.url; Kafka's tiered objects cannot be read"),
    (".quotas", "set default quotas on the new cluster with `ottla quota set`"),
    (".configuration.bootstrap", "the chart has no external bootstrap Service; clients can start from any broker"),
    (".maxConnections", "the limit cannot be set per listener; set max.connections under config"),
];
/// A field whose path contains one of these is a security setting.
const SECURITY_WORDS: [&str; 9] = [
    "authentication",
    "authorization",
    "Ca",
    "securityContext",
    "hostUsers",
    "quotas",
    "maxConnection",
    "Cert",
    "networkPolicy",
];
/// Keys that leave the cluster open if they are misspelt or wrongly indented.
const PROTECTING_KEYS: [&str; 4] =
    ["authentication", "authorization", "networkPolicyPeers", "loadBalancerSourceRanges"];
/// Annotations that only describe how Strimzi or kubectl manage the resource.
const IGNORED_ANNOTATIONS: [&str; 3] =
    ["strimzi.io/node-pools", "strimzi.io/kraft", "kubectl.kubernetes.io/last-applied-configuration"];

/// Reports the unused fields of a resource's `spec`, and its annotations.
///
/// # Errors
/// A field looks like a misspelt or misplaced security setting.
pub(super) fn report(resource: &Field<'_>) -> Result<(), String> {
    for (name, annotation) in resource.get("metadata.annotations")?.map_or(Ok(Vec::new()), |all| all.entries())? {
        if !IGNORED_ANNOTATIONS.contains(&name) {
            annotation.note(false, "annotations of the resource itself are not converted");
        }
    }
    report_field("spec", &resource.required("spec")?)
}

fn report_field(key: &str, field: &Field<'_>) -> Result<(), String> {
    match (field.usage(), &field.node.value) {
        (Usage::Handled, _) => Ok(()),
        (Usage::Searched, Value::List(_)) => field.items()?.iter().try_for_each(|item| report_field("", item)),
        (Usage::Searched, _) => field.entries()?.iter().try_for_each(|(key, entry)| report_field(key, entry)),
        (Usage::Unused, _) => {
            // The JMX port has an `authentication` of its own.
            let nested = || protecting_key_in(field.node).filter(|_| !matches!(key, "jmxOptions" | "zookeeper"));
            if let Some(intended) = closest_match(key, &PROTECTING_KEYS).or_else(nested) {
                return Err(misplaced(field, intended));
            }
            let reason =
                REASONS.iter().find(|(end, _)| field.path.ends_with(end)).map_or(NO_EQUIVALENT, |(_, reason)| reason);
            field.note(SECURITY_WORDS.iter().any(|word| field.path.contains(word)), reason);
            Ok(())
        }
    }
}

/// Checks a listener before it is ranked, because one that is dropped is not searched for unused fields.
pub(super) fn reject_misplaced_in_listener(listener: &Field<'_>) -> Result<(), String> {
    for (key, field) in
        listener.entries()?.iter().filter(|(key, _)| !matches!(*key, "authentication" | "networkPolicyPeers"))
    {
        if let Some(intended) = closest_match(key, &PROTECTING_KEYS) {
            return Err(misplaced(field, intended));
        }
    }
    reject_empty(listener, "authentication")
}

/// Fails if the security setting `key` is present but null, as it is when its own fields are indented too little.
pub(super) fn reject_empty(parent: &Field<'_>, key: &str) -> Result<(), String> {
    match yaml::get(parent.node, key).is_some_and(|settings| settings.value == Value::Null) {
        true => Err(parent.error(&format!("{key} is empty; give it a type, or remove it"))),
        false => Ok(()),
    }
}

fn protecting_key_in(node: &Node) -> Option<&'static str> {
    match &node.value {
        Value::Null | Value::Text(_) => None,
        Value::List(items) => items.iter().find_map(protecting_key_in),
        Value::Map(entries) => entries.iter().find_map(|(key, value)| {
            PROTECTING_KEYS.into_iter().find(|known| known == key).or_else(|| protecting_key_in(value))
        }),
    }
}

fn misplaced(field: &Field<'_>, intended: &str) -> String {
    field.error(&format!(
        "{intended} is misspelt or in the wrong place, so it would not apply; check its name and indentation"
    ))
}
