//! Unimplemented settings from current or former Kafka releases and container images.
//!
//! A harmless setting, or one that Kafka itself has removed, is accepted with a warning that explains why it has no
//! effect. A setting that users rely on, such as a security setting, prevents startup, because ignoring it would make
//! the broker appear to honor it. An empty value counts as unset.

use super::key_table;
use super::no_effect_reasons::{CLEANER, METRICS, SHARE_STATE, STICKY_ASSIGNOR, THREADS, TIERED};
use super::per_listener::listener_key;

/// How an unimplemented setting is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handling {
    /// The setting is harmless to ignore, for the given reason.
    NoEffect(&'static str),
    /// Ignoring the setting would change behavior, so it is rejected with the given remedy.
    Rejected(&'static str),
    /// Accepts the listed values, which match the broker's actual behavior. Rejects any other value with the given
    /// remedy.
    RejectedUnless(&'static [&'static str], &'static str),
}

use Handling::{NoEffect, Rejected, RejectedUnless};

const UNKNOWN_SECURITY_SETTING: &str =
    "the broker has no such security setting, so it would provide no protection; correct its name or remove it";
const REMOVED_ADDRESS: &str = "Kafka 3.0 removed it; set `listeners` and `advertised.listeners` instead";
const ZOOKEEPER: &str = "ZooKeeper is not used";
const QUORUM: &str = "the metadata quorum uses built-in timeouts and sizes";
const PEERS: &str = "inter-broker requests use built-in timeouts and sizes";
const REPLICATION_QUOTA_WINDOWS: &str = "replication throttling always uses 11 one-second windows";
const KIP_848: &str = "per-group intervals have no bounds, and regular expressions are resolved whenever topics change";
const QUOTA_DEFAULTS: &str =
    "Kafka 3.0 removed it; set a default quota with kafka-configs --entity-type clients --entity-default";
const PLUGIN: &str = "Java plug-ins cannot be loaded; remove it";
const NO_PASSWORDS: &str = "passwords are not stored in the cluster metadata";
const JAVA_CLIENTS_ONLY: &str = "it applies only to Java clients; brokers need only a mechanism and its credentials";
const FILE_NAMES: &str = "Kafka's images support it only without the listener.name.NAME prefix; for one listener, set \
     ssl.keystore.location, ssl.truststore.location and their passwords";
const PROVIDERS: &str = "config providers are read at startup only; set them in the broker's file or environment";
const EMPTY: &str = "it is empty";
/// The reason that a per-listener setting has no effect.
pub(crate) const NOT_PER_LISTENER: &str = "it cannot be set per listener; set it without the listener.name.NAME prefix";
const PURGATORY: &str = "delayed requests are completed individually, without a purgatory";

/// How each unimplemented setting is handled. An entry is an exact name, or a prefix that ends in `*`. The first match
/// applies.
const UNSUPPORTED: &[(&str, Handling)] = &[
    // Cluster membership and replication.
    ("control.plane.listener.name", NoEffect("Kafka 4.0 removed it")),
    ("inter.broker.protocol.version", NoEffect("every released protocol version is always served")),
    ("broker.id.generation.enable", NoEffect(ZOOKEEPER)),
    ("reserved.broker.max.id", NoEffect(ZOOKEEPER)),
    ("initial.broker.registration.timeout.ms", NoEffect("a broker retries registration until it succeeds")),
    ("initial.controllers", NoEffect("the initial controllers are those in controller.quorum.bootstrap.servers")),
    ("metadata.*", NoEffect("the metadata log is sized automatically")),
    ("zookeeper.*", NoEffect(ZOOKEEPER)),
    ("quorum.*", NoEffect(QUORUM)),
    ("eligible.leader.replicas.enable", NoEffect("eligible leader replicas are always kept")),
    ("unclean.leader.election.interval.ms", NoEffect("a leader is elected as soon as a candidate is available")),
    ("internal.*", NoEffect("it is internal to Kafka's tests")),
    ("server.max.startup.time.ms", NoEffect("startup has no time limit")),
    ("kraft.mode", NoEffect("KRaft is the only mode")),
    ("enable.kraft", NoEffect("KRaft is the only mode")),
    ("kraft.bootstrap.scram.users", NoEffect("PLAIN users can also authenticate with SCRAM")),
    ("skip.kraft.storage.init", NoEffect("the data directory needs no formatting")),
    (
        "leader.imbalance.*",
        NoEffect("only leader.imbalance.check.interval.seconds and leader.imbalance.per.broker.percentage are used"),
    ),
    ("controlled.shutdown.*", NoEffect("controlled shutdown is always enabled")),
    ("replica.high.watermark.checkpoint.interval.ms", NoEffect("checkpoints are scheduled automatically")),
    ("replica.*", NoEffect(PEERS)),
    ("num.replica.alter.log.dirs.threads", NoEffect("replicas move between log directories one at a time")),
    ("alter.log.dirs.*", NoEffect("the throttle for moves between log directories needs no sampling window")),
    ("log.dir.failure.timeout.ms", NoEffect("the broker keeps running after a log directory has failed")),
    // Security.
    ("ssl.key.credentials", NoEffect(FILE_NAMES)),
    ("ssl.keystore.credentials", NoEffect(FILE_NAMES)),
    ("ssl.keystore.filename", NoEffect(FILE_NAMES)),
    ("ssl.truststore.credentials", NoEffect(FILE_NAMES)),
    ("ssl.truststore.filename", NoEffect(FILE_NAMES)),
    ("ssl.enabled.mechanisms", NoEffect("TLS has no mechanisms; for SASL listeners, set sasl.enabled.mechanisms")),
    ("ssl.*", Rejected(UNKNOWN_SECURITY_SETTING)),
    ("tls.*", Rejected(UNKNOWN_SECURITY_SETTING)),
    ("certificate.*", Rejected(UNKNOWN_SECURITY_SETTING)),
    ("sasl.client.callback.handler.class", NoEffect(JAVA_CLIENTS_ONLY)),
    ("sasl.login.*", NoEffect(JAVA_CLIENTS_ONLY)),
    ("sasl.oauthbearer.*", NoEffect(JAVA_CLIENTS_ONLY)),
    ("sasl.*", Rejected(UNKNOWN_SECURITY_SETTING)),
    ("client.listener.name", NoEffect("the tools read their authentication settings from --command-config")),
    ("authorizer.*", RejectedUnless(&[""], "only authorizer.class.name configures the authorizer; remove it")),
    ("delegation.token.master.key", Rejected("Kafka 4.0 removed it; use delegation.token.secret.key")),
    ("delegation.token.*", Rejected(UNKNOWN_SECURITY_SETTING)),
    ("password.encoder.*", NoEffect(NO_PASSWORDS)),
    (
        "principal.builder.class",
        RejectedUnless(&["org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"], PLUGIN),
    ),
    ("security.providers", Rejected(PLUGIN)),
    ("config.providers", RejectedUnless(&[""], PROVIDERS)),
    ("early.start.listeners", NoEffect("listeners open once the ACLs are loaded")),
    // Plug-ins and policies.
    ("alter.config.policy.class.name", Rejected(PLUGIN)),
    ("create.topic.policy.class.name", Rejected(PLUGIN)),
    ("client.quota.callback.class", Rejected(PLUGIN)),
    ("quota.producer.default", NoEffect(QUOTA_DEFAULTS)),
    ("quota.consumer.default", NoEffect(QUOTA_DEFAULTS)),
    ("replication.quota.*", NoEffect(REPLICATION_QUOTA_WINDOWS)),
    ("controller.*", NoEffect(QUORUM)),
    // Legacy address settings.
    ("advertised.host.name", NoEffect(REMOVED_ADDRESS)),
    ("advertised.port", NoEffect(REMOVED_ADDRESS)),
    ("host.name", NoEffect(REMOVED_ADDRESS)),
    ("port", NoEffect(REMOVED_ADDRESS)),
    // Tuning of threads, buffers, queues and connections between nodes.
    ("group.coordinator.*", NoEffect(THREADS)),
    ("queued.max.requests", NoEffect("queued requests are limited by size; set queued.max.request.bytes")),
    ("socket.receive.buffer.bytes", NoEffect("the kernel sizes receive buffers automatically")),
    ("socket.listen.backlog.size", NoEffect("the backlog is 1024")),
    ("socket.connection.setup.*", NoEffect(PEERS)),
    ("request.timeout.ms", NoEffect(PEERS)),
    ("fetch.purgatory.purge.interval.requests", NoEffect(PURGATORY)),
    ("producer.purgatory.purge.interval.requests", NoEffect(PURGATORY)),
    ("delete.records.purgatory.purge.interval.requests", NoEffect(PURGATORY)),
    // Logs.
    ("log.cleaner.*", NoEffect(CLEANER)),
    ("log.flush.offset.checkpoint.interval.ms", NoEffect("checkpoints are scheduled automatically")),
    ("log.flush.start.offset.checkpoint.interval.ms", NoEffect("checkpoints are scheduled automatically")),
    ("log.initial.task.delay.ms", NoEffect("log maintenance starts on demand")),
    ("log.message.format.version", NoEffect("records are stored in format v2")),
    ("log.message.downconversion.enable", NoEffect("old consumers are always served")),
    (
        "log.message.timestamp.difference.max.ms",
        NoEffect(
            "Kafka 4.0 removed it; use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
        ),
    ),
    ("remote.log.storage.system.enable", NoEffect(TIERED)),
    ("remote.*", NoEffect(TIERED)),
    ("rlmm.*", NoEffect(TIERED)),
    ("rsm.*", NoEffect(TIERED)),
    // Groups and transactions.
    ("offsets.topic.compression.codec", NoEffect("offsets are stored uncompressed")),
    ("offsets.load.buffer.size", NoEffect("offsets are loaded in fixed-size chunks")),
    ("offsets.commit.timeout.ms", NoEffect("a commit is acknowledged once it is durable")),
    ("offsets.commit.required.acks", NoEffect("a commit is acknowledged once it is durable")),
    ("group.consumer.*", NoEffect(KIP_848)),
    ("group.share.*", NoEffect("share groups are always enabled, and are assigned at once by the simple assignor")),
    ("share.fetch.purgatory.purge.interval.requests", NoEffect(PURGATORY)),
    ("share.*", NoEffect(SHARE_STATE)),
    (
        "group.streams.topology.description.plugin.class",
        NoEffect("Java plug-ins cannot be loaded, so topology descriptions are not stored"),
    ),
    ("group.streams.task.offset.interval.ms", NoEffect("members report their task offsets once a minute")),
    ("group.streams.min.task.offset.interval.ms", NoEffect("members report their task offsets once a minute")),
    ("group.streams.*", NoEffect(STICKY_ASSIGNOR)),
    ("transaction.state.log.load.buffer.size", NoEffect("transactions are loaded in fixed-size chunks")),
    (
        "transaction.two.phase.commit.enable",
        RejectedUnless(&["false"], "two-phase commit (KIP-939) is not supported; remove it"),
    ),
    ("producer.id.expiration.check.interval.ms", NoEffect("expired producer IDs are removed during retention checks")),
    (
        "max.request.partition.size.limit",
        NoEffect("DescribeTopicPartitions returns at most 2000 partitions per response"),
    ),
    // Metrics, and settings for the JVM or a container image.
    ("metrics.*", NoEffect(METRICS)),
    ("auto.include.jmx.reporter", NoEffect(METRICS)),
    ("kafka.metrics.*", NoEffect(METRICS)),
    ("confluent.*", NoEffect("it is specific to Confluent Platform")),
    ("log4j.*", NoEffect("log4j is not used; set ottla.log.level")),
    ("unstable.*", NoEffect("only released versions are served")),
];

/// Keys that Kafka has removed. A dynamic change to one of them is accepted and stored, as Kafka does for any unknown
/// key. A dynamic change to any other key that has no effect in Ottla is rejected, because that key is static in Kafka.
const REMOVED_FROM_KAFKA: &[&str] = &[
    "advertised.host.name",
    "advertised.port",
    "auto.include.jmx.reporter",
    "broker.id.generation.enable",
    "control.plane.listener.name",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "eligible.leader.replicas.enable",
    "group.coordinator.new.enable",
    "group.share.enable",
    "group.share.max.groups",
    "host.name",
    "inter.broker.protocol.version",
    "log.message.downconversion.enable",
    "log.message.format.version",
    "log.message.timestamp.difference.max.ms",
    "metadata.log.segment.min.bytes",
    "offsets.commit.required.acks",
    "password.encoder.*",
    "port",
    "quorum.*",
    "quota.consumer.default",
    "quota.producer.default",
    "reserved.broker.max.id",
    "share.fetch.max.fetch.records",
    "unstable.metadata.versions.enable",
    "zookeeper.*",
];

fn matches_pattern(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |prefix| name.starts_with(prefix))
}

pub(super) fn is_removed_from_kafka(name: &str) -> bool {
    REMOVED_FROM_KAFKA.iter().any(|pattern| matches_pattern(pattern, name))
}

/// Returns how to handle `name` set to `value`, or `None` if the name is unknown. An empty value counts as unset,
/// because Kubernetes operators and Compose files use it that way.
pub(crate) fn handling(name: &str, value: &str) -> Option<Handling> {
    if let Some(key) = listener_key(name) {
        return per_listener_handling(key, value);
    }
    let handling =
        UNSUPPORTED.iter().find(|(pattern, _)| matches_pattern(pattern, name)).map(|(_, handling)| *handling);
    match handling {
        Some(RejectedUnless(accepted, _)) if accepted.contains(&"") => handling,
        Some(Rejected(_) | RejectedUnless(..)) if value.trim().is_empty() => Some(NoEffect(EMPTY)),
        _ => handling,
    }
}

/// Returns a "did you mean" suffix for an unknown security setting, or an empty string.
pub(crate) fn typo_suggestion(name: &str) -> String {
    let key = listener_key(name).unwrap_or(name);
    if key == "ssl.ca.location" {
        // `ssl.ca.location` is librdkafka's name for the trust store. The closest Kafka key by spelling would be the
        // wrong suggestion.
        return "; did you mean ssl.truststore.location?".to_owned();
    }
    let names = key_table::broker_keys().map(|known| known.name).filter(|known| *known != key);
    match ["ssl.", "sasl.", "delegation."].iter().any(|family| key.starts_with(family)) {
        true => key_table::nearest(key, names).map(|known| format!("; did you mean {known}?")).unwrap_or_default(),
        false => String::new(),
    }
}

/// Returns how to handle a key that is set with a listener prefix.
fn per_listener_handling(key: &str, value: &str) -> Option<Handling> {
    match handling(key, value) {
        Some(NoEffect(reason)) if key.starts_with("ssl.") || key.starts_with("sasl.") => Some(NoEffect(reason)),
        Some(NoEffect(_)) => Some(NoEffect(NOT_PER_LISTENER)),
        None if key_table::broker_key(key).is_some() => Some(NoEffect(NOT_PER_LISTENER)),
        handling => handling,
    }
}

/// Returns the remedy for a current or former Kafka topic key that is not supported.
pub(crate) fn unsupported_topic_key_remedy(name: &str) -> Option<&'static str> {
    match name {
        "message.format.version" => Some("Kafka 4.0 removed it, and records are stored in format v2; remove it"),
        "message.downconversion.enable" => Some("Kafka 4.0 removed it, and old consumers are always served; remove it"),
        "message.timestamp.difference.max.ms" => {
            Some("Kafka 4.0 removed it; use message.timestamp.before.max.ms and message.timestamp.after.max.ms")
        }
        "internal.segment.bytes" => Some("it is internal to Kafka's tests; use segment.bytes"),
        _ => None,
    }
}

/// Returns the names and prefixes that are accepted despite having no effect, each with its accepted values (empty for
/// any value).
pub fn harmless_keys() -> impl Iterator<Item = (&'static str, &'static [&'static str])> {
    let accepted_keys = UNSUPPORTED.iter().filter_map(|(pattern, handling)| match handling {
        NoEffect(_) => Some((*pattern, &[][..])),
        RejectedUnless(accepted, _) => Some((*pattern, *accepted)),
        Rejected(_) => None,
    });
    accepted_keys.chain(key_table::broker_keys().filter(|key| key.no_effect.is_some()).map(|key| (key.name, &[][..])))
}

/// Whether `value` is one of `accepted`, ignoring whitespace.
pub(crate) fn is_accepted(accepted: &[&str], value: &str) -> bool {
    let value: String = value.chars().filter(|c| !c.is_whitespace()).collect();
    accepted.contains(&value.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_is_both_supported_and_unsupported() {
        for key in key_table::broker_keys() {
            let exact = UNSUPPORTED.iter().any(|(pattern, _)| *pattern == key.name);
            assert!(!exact, "{} is in both lists", key.name);
        }
    }

    #[test]
    fn no_pattern_is_shadowed_by_an_earlier_one() {
        for (i, (pattern, _)) in UNSUPPORTED.iter().enumerate() {
            let probe = pattern.replace('*', "x");
            let first = UNSUPPORTED.iter().position(|(p, _)| match p.strip_suffix('*') {
                Some(prefix) => probe.starts_with(prefix),
                None => probe == *p,
            });
            assert_eq!(first, Some(i), "{pattern} is never reached");
        }
    }

    #[test]
    fn misspelled_security_keys_are_rejected_and_tuning_keys_ignored() {
        for name in
            ["ssl.client.auths", "sasl.mechanisms", "listener.name.x.ssl.key", "listener.name.x.plain.sasl.jaas"]
        {
            assert!(matches!(handling(name, "x"), Some(Handling::Rejected(_))), "{name}");
            assert!(matches!(handling(name, " "), Some(Handling::NoEffect(_))), "an empty {name} has no effect");
        }
        for name in [
            "port",
            "zookeeper.connect",
            "transaction.state.log.load.buffer.size",
            "ssl.enabled.mechanisms",
            "listener.name.x.port",
            "listener.name.x.ssl.keystore.filename",
        ] {
            assert!(matches!(handling(name, "x"), Some(Handling::NoEffect(_))), "{name}");
        }
        assert_eq!(handling("no.such.key", ""), None);
        assert_eq!(typo_suggestion("ssl.client.auths"), "; did you mean ssl.client.auth?");
        assert_eq!(typo_suggestion("ssl.ca.location"), "; did you mean ssl.truststore.location?");
        assert!(is_accepted(&["broker,controller"], " broker, controller "));
    }
}
