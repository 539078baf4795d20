//! Recognizes unknown names that were probably meant for a setting that decides deletion, durability, backup or security.
//!
//! Kafka ignores unknown settings, and real configurations are full of them, so most only cause a warning. Ignoring one of these
//! would delete or expose data that the operator believes to be safe, so it is refused.

use std::collections::BTreeSet;

use ordered::CollectOrdered;

use super::key_table;

/// The protective settings, apart from the families `ssl.` and `sasl.`, in which `unsupported.rs` refuses every unknown name. The
/// replication factors are absent, because their defaults already use up to three brokers.
const PROTECTIVE_KEYS: [&str; 39] = [
    "allow.everyone.if.no.acl.found",
    "authorizer.class.name",
    "delete.topic.enable",
    "listeners",
    "log.cleaner.delete.retention.ms",
    "log.cleaner.enable",
    "log.cleaner.min.compaction.lag.ms",
    "log.cleanup.policy",
    "log.dirs",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "log.local.retention.bytes",
    "log.local.retention.ms",
    "log.message.timestamp.type",
    "log.retention.bytes",
    "log.retention.hours",
    "log.retention.minutes",
    "log.retention.ms",
    "metadata.log.dir",
    "min.insync.replicas",
    "offsets.retention.minutes",
    "ottla.backup.interval.ms",
    "ottla.backup.retention.ms",
    "ottla.bucket",
    "ottla.bucket.encryption.key.file",
    "ottla.cluster.secret",
    "ottla.durability",
    "ottla.http.listener",
    "ottla.http.login",
    "ottla.log.retention.total.bytes",
    "ottla.registry.listener",
    "ottla.restore",
    "ottla.restore.bucket",
    "ottla.topic.replication.factor.min",
    "ottla.users",
    "ottla.users.file",
    "security.inter.broker.protocol",
    "super.users",
    "unclean.leader.election.enable",
];

/// Words that people add to a name, omit or confuse.
const FILLER_WORDS: &str = "broker cfg default enable enabled kafka log ottla server topic";
const UNIT_WORDS: &str = "byte day gb hour hr mb millisecond minute ms period sec second size time week";

/// An unknown `ottla.` name with one of these words asks for a protection, even if it resembles no setting.
const PROTECTIVE_WORDS: &str = "acl auth authentication backup bucket durability encrypt encryption fsync login password \
                                protection restore retention sasl secret ssl tls user username";

/// Returns why the unknown setting `name` cannot be ignored, with the remedy, or `None` if it can.
pub(crate) fn refusal(name: &str, value: &str) -> Option<String> {
    let value = value.trim();
    let remedy = match intended_key(name) {
        _ if value.is_empty() => return None,
        Some(key) if is_default(key, value) => return None,
        Some(key) => format!("use {key}, or remove it"),
        None if key_table::topic_key(name).is_some() && name.starts_with("ottla.") => "set it on a topic".to_owned(),
        None if asks_for_protection(name) => "correct its name, or remove it".to_owned(),
        None => return None,
    };
    Some(format!("is not a broker setting, and ignoring it could lose or expose data; {remedy}"))
}

/// Whether `name` is exactly a protective setting.
pub(crate) fn is_protective(name: &str) -> bool {
    PROTECTIVE_KEYS.contains(&name)
}

fn intended_key(name: &str) -> Option<&'static str> {
    if let Some(topic_key) = key_table::topic_key(name) {
        return topic_key.synonyms.first().map(|synonym| synonym.broker_key).filter(|key| is_protective(key));
    }
    let own_stem = stem(name);
    // One word says too little: `KAFKA_USER` names an account of the operating system.
    let is_telling = own_stem.len() > 1 || own_stem.contains("retention") || name.starts_with("ottla.");
    let similar = PROTECTIVE_KEYS.into_iter().filter_map(|key| {
        let distance = strsim::osa_distance(name, key);
        (distance <= (key.len() / 6).clamp(1, 3) || is_telling && stem(key) == own_stem).then_some((distance, key))
    });
    similar.min().map(|(_, key)| key)
}

/// The words that carry the meaning of `name`, in the singular.
fn stem(name: &str) -> BTreeSet<String> {
    let is_meaningful = |word: &String| !has_word(FILLER_WORDS, word) && !has_word(UNIT_WORDS, word);
    words(name).filter(is_meaningful).collect_set()
}

fn words(name: &str) -> impl Iterator<Item = String> {
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.map(|word| word.to_ascii_lowercase().trim_end_matches('s').to_owned())
}

fn has_word(list: &str, word: &str) -> bool {
    words(list).any(|listed| listed == word)
}

fn asks_for_protection(name: &str) -> bool {
    name.strip_prefix("ottla.")
        .is_some_and(|rest| !rest.starts_with("test.") && words(rest).any(|word| has_word(PROTECTIVE_WORDS, &word)))
}

/// Whether the broker does what `value` asks for anyway. A retention's unit may differ from that of `key`, so it never counts.
fn is_default(key: &str, value: &str) -> bool {
    let default = key_table::broker_key(key).and_then(|key| key.default);
    !key.contains("retention") && default.is_some_and(|default| default.eq_ignore_ascii_case(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protective_keys_exist() {
        for key in PROTECTIVE_KEYS {
            assert!(key_table::broker_key(key).is_some(), "{key}");
        }
    }

    #[test]
    fn near_misses_are_refused_with_the_intended_key() {
        for (name, intended) in [
            ("log.retention.days", "log.retention."),
            ("log.retention.hour", "log.retention.hours"),
            ("log.retension.ms", "log.retention.ms"),
            ("log_retention_ms", "log.retention.ms"),
            ("retention.ms", "log.retention.ms"),
            ("retention.hours", "log.retention.hours"),
            ("ottla.log.retention.ms", "log.retention.ms"),
            ("cleanup.policy", "log.cleanup.policy"),
            ("offset.retention.days", "offsets.retention.minutes"),
            ("log.cleaner.delete.retention.hours", "log.cleaner.delete.retention.ms"),
            ("min.in.sync.replicas", "min.insync.replicas"),
            ("delete.topic.enabled", "delete.topic.enable"),
            ("listener", "listeners"),
            ("logs.dirs", "log.dirs"),
            ("super.user", "super.users"),
            ("ottla.user", "ottla.users"),
            ("ottla.buckets", "ottla.bucket"),
            ("ottla.backup.retention.days", "ottla.backup.retention.ms"),
        ] {
            let refusal = refusal(name, "false").unwrap_or_default();
            assert!(refusal.contains(&format!("use {intended}")), "{name}: {refusal}");
        }
        for name in [
            "ottla.bucket.encryption.key",
            "ottla.backup.encryption.key.file",
            "ottla.tls",
            "ottla.deletion.protection",
        ] {
            assert!(refusal(name, "true").is_some(), "{name}");
        }
    }

    #[test]
    fn harmless_names_and_values_are_not_refused() {
        for (name, value) in [
            ("log.retention.days", ""),
            ("delete.topic.enabled", "TRUE"),
            ("log.retention.check.intervals.ms", "300000"),
            ("replication.factor", "3"),
            ("security.protocol", "SASL_SSL"),
            ("max.message.bytes", "5"),
            ("user", "kafka"),
            ("dir", "/opt/kafka"),
            ("ottla.bin", "/usr/bin/ottla"),
            ("ottla.test.bucket", "s3://a"),
        ] {
            assert_eq!(refusal(name, value), None, "{name}");
        }
    }

    #[test]
    fn no_setting_of_a_kafka_broker_is_a_near_miss() {
        let section =
            include_str!("kafka_keys.txt").split("\n[").find(|section| section.starts_with("broker]")).unwrap();
        for name in section.lines().skip(1).filter_map(|line| line.split(' ').next()) {
            assert!(key_table::broker_key(name).is_some() || refusal(name, "x").is_none(), "{name}");
        }
    }
}
