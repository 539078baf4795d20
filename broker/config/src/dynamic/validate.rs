//! Validates config changes requested by clients.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use security::{ServerTls, TlsSettings};
use state::cluster::{ApiError, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, Image};

use super::{change_rules, group};
use crate::keys::key::{ConfigKey, ConfigType, UpdateMode, Value};
use crate::keys::per_listener::{listener_key, listener_name, per_listener_key};
use crate::keys::unsupported::{self, Handling, NOT_PER_LISTENER};
use crate::keys::{key_table, near_miss, unknown};
use crate::resolved::broker_config::BrokerConfig;
use crate::resolved::log_dirs::CORDONED_KEY;
use crate::resolved::topic_config::TopicConfig;
use crate::resolved::topic_rules;
use crate::sources::layers::Layers;
use crate::sources::listener_settings::ListenerSettings;

/// Validates the overrides of a topic.
///
/// # Errors
/// `INVALID_CONFIG` with Kafka's message for an unknown key, an invalid value or an unsupported value.
pub fn validate_topic_configs(broker: &BrokerConfig, overrides: &BTreeMap<String, String>) -> Result<(), ApiError> {
    let mut values = broker.topic_values.clone();
    for (name, text) in overrides {
        let key = key_table::topic_key(name).ok_or_else(|| unknown_topic_key(name))?;
        values.insert(key.name, key.parse(text).map_err(invalid_config)?);
    }
    if let (Some(Value::Integer(min_lag)), Some(Value::Integer(max_lag))) =
        (values.get("min.compaction.lag.ms"), values.get("max.compaction.lag.ms"))
        && min_lag > max_lag
    {
        return Err(invalid_config(format!(
            "min.compaction.lag.ms={min_lag} is larger than max.compaction.lag.ms={max_lag}"
        )));
    }
    let config = TopicConfig::from_values(&values, broker.producer_id_expiration_ms);
    super::tiered_topic::check(broker, &config, &values).map_err(invalid_config)?;
    super::deletion_protection::check_own_retention(&config, overrides).map_err(invalid_config)?;
    if !config.compact && !config.delete && overrides.get("cleanup.policy").is_some_and(|text| text.trim().is_empty()) {
        return Ok(());
    }
    if u64::from(config.max_message_bytes) > u64::from(config.segment_bytes) && overrides.contains_key("segment.bytes")
    {
        let (max, segment) = (config.max_message_bytes, config.segment_bytes);
        tracing::warn!(
            "max.message.bytes={max} is larger than segment.bytes={segment}, so batches larger than a segment are \
             rejected"
        );
    }
    Ok(())
}

/// The proposed dynamic settings of one broker or of the cluster-wide default.
pub struct BrokerConfigChange<'a> {
    /// This broker's current configuration.
    pub config: &'a BrokerConfig,
    pub image: &'a Image,
    pub resource: &'a ConfigResource,
    pub configs: &'a BTreeMap<String, String>,
}

/// The per-listener keys that can also be set as cluster-wide defaults.
const CLUSTER_WIDE_LISTENER_KEYS: &[&str] = &["max.connections", "max.connection.creation.rate", "num.network.threads"];

/// The reason that passwords and private keys cannot be set dynamically.
const DYNAMIC_SECRET_REJECTION: &str = "\
    secrets are not stored in the cluster metadata. Set it at startup; a store that is renewed with the same \
    password is reloaded automatically";

impl BrokerConfigChange<'_> {
    /// Validates the proposed settings.
    ///
    /// # Errors
    /// `INVALID_REQUEST` with Kafka's message, or `INVALID_CONFIG` for an unknown `ottla.` key.
    pub fn validate(&self) -> Result<(), ApiError> {
        self.configs.iter().try_for_each(|(name, text)| self.check(name, text))?;
        let (source, node_id) = (self.config.layers.source(), self.config.node_id);
        let before = Layers::new(source, self.image, node_id);
        // Build this broker's config with the resource's current settings and with the proposed ones. If the resource
        // is another broker, its settings are validated as if they were this broker's.
        let current = self.image.configs(self.resource).map(|configs| (**configs).clone()).unwrap_or_default();
        let (before, layers) =
            (before.clone().with_dynamic(self.resource, &current), before.with_dynamic(self.resource, self.configs));
        let problems = match BrokerConfig::build(layers) {
            Ok(config) => {
                let violations = config.conflicts().into_iter().chain(change_rules::violations(&before, &config));
                violations.chain(self.unreadable_stores(&config)).chain(self.cordon_problem(&before, &config)).collect()
            }
            Err(problems) => problems,
        };
        if problems.is_empty() { Ok(()) } else { Err(invalid_request(problems.join("; "))) }
    }

    /// Checks a new value of `cordoned.log.dirs`. Only this broker's own directories are known here.
    fn cordon_problem(&self, before: &Layers, config: &BrokerConfig) -> Option<String> {
        let is_changed = before.value(CORDONED_KEY) != config.layers.value(CORDONED_KEY);
        config
            .log_dirs
            .cordon_problem()
            .filter(|_| is_changed && *self.resource == ConfigResource::Broker(config.node_id))
    }

    /// Returns the errors from loading this broker's changed key stores and trust stores. A store that fails to load
    /// would not be applied to the listener, and would make the next startup fail.
    fn unreadable_stores(&self, config: &BrokerConfig) -> Vec<String> {
        let is_tls_key = |name: &String| listener_key(name).unwrap_or(name).starts_with("ssl.");
        if !self.configs.keys().any(is_tls_key) || *self.resource != ConfigResource::Broker(config.node_id) {
            return Vec::new();
        }
        let listeners = self.config.listeners.iter().zip(&config.listeners);
        let tls = listeners.map(|(before, after)| (before.security.tls.as_ref(), after.security.tls.as_ref()));
        tls.filter(|(before, after)| before != after)
            .filter_map(|(before, after)| check_stores(before, after?).err())
            .collect()
    }

    fn check(&self, name: &str, text: &str) -> Result<(), ApiError> {
        if is_secret(name) {
            return Err(invalid_request(format!(
                "Cannot update these configs dynamically: {name}; {DYNAMIC_SECRET_REJECTION}"
            )));
        }
        let base = listener_key(name).unwrap_or(name);
        // A value that is already stored must not block changes to other settings.
        let is_new =
            self.image.configs(self.resource).and_then(|configs| configs.get(name)).is_none_or(|old| old != text);
        let Some(key) = key_table::broker_key(base) else {
            return match near_miss::refusal(name, text).filter(|_| is_new) {
                Some(refusal) => Err(invalid_config(format!("{name} {refusal}"))),
                None => check_unknown_key(name, text),
            };
        };
        let is_cluster_default = *self.resource == ConfigResource::DefaultBroker;
        let is_per_broker = match key.update {
            _ if base != name && per_listener_key(name).is_none() => !CLUSTER_WIDE_LISTENER_KEYS.contains(&base),
            UpdateMode::ClusterWide => false,
            UpdateMode::PerBroker => true,
            UpdateMode::ReadOnly | UpdateMode::Topic => {
                return Err(invalid_request(format!("Cannot update these configs dynamically: {name}")));
            }
        };
        if is_per_broker && is_cluster_default {
            let reason = "Cannot update these configs at default cluster level, broker id must be specified";
            return Err(invalid_request(format!("{reason}: {name}")));
        }
        if is_new && !is_cluster_default && topic_rules::KEYS.contains(&name) {
            let remedy = "clients create topics through any broker, so set it with `ottla config set --brokers`";
            return Err(invalid_request(format!("{name} cannot hold on one broker only; {remedy}")));
        }
        key.parse_dynamic(text).map_err(invalid_request)?;
        if name == "advertised.listeners" {
            if self.config.membership.is_some() {
                // In a cluster, a dynamic change would not reach the other brokers, which keep advertising the address
                // with which this broker registered.
                let remedy = "set it in the node's startup configuration";
                return Err(invalid_request(format!("Cannot update these configs dynamically: {name}; {remedy}")));
            }
            self.config.check_advertised(text).map_err(|problem| invalid_request(format!("{name}: {problem}")))?;
        }
        Ok(())
    }
}

/// Whether `name` ends with the name of a password or private key setting. Any prefix is allowed, such as that of a
/// listener, an unimplemented SASL mechanism or another program.
fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let ends_with_key =
        |key: &str| name.strip_suffix(key).is_some_and(|prefix| prefix.is_empty() || prefix.ends_with('.'));
    key_table::broker_keys().any(|key| key.kind == ConfigType::Password && !key.is_dynamic() && ends_with_key(key.name))
}

impl BrokerConfig {
    /// Removes from `alteration` the passwords that equal the currently configured ones. Kafka's examples set a renewed
    /// key store together with its passwords, but passwords must not be written to the metadata log.
    pub fn remove_unchanged_passwords(&self, alteration: &mut ConfigAlteration) {
        if !matches!(alteration.resource, ConfigResource::Broker(_)) {
            return;
        }
        match &mut alteration.change {
            ConfigChange::Update(operations) => operations
                .retain(|name, operation| !matches!(operation, ConfigOperation::Set(text) if self.is_current_password(name, text))),
            ConfigChange::Replace(values) => values.retain(|name, text| !self.is_current_password(name, text)),
        }
    }

    fn is_current_password(&self, name: &str, text: &str) -> bool {
        let key = listener_key(name).unwrap_or(name);
        // The key password defaults to the key store password.
        let keys: &[&str] = match key {
            "ssl.key.password" => &["ssl.key.password", "ssl.keystore.password"],
            "ssl.keystore.password" | "ssl.truststore.password" => &[key],
            _ => return false,
        };
        let listener_settings = ListenerSettings::new(&self.layers, listener_name(name).unwrap_or_default());
        keys.iter().any(|key| listener_settings.get(key).is_some_and(|current| current == text))
    }
}

/// Checks that a running listener could switch to the new key store and trust store.
fn check_stores(before: Option<&TlsSettings>, after: &TlsSettings) -> Result<(), String> {
    let new = ServerTls::load(after)?;
    // If the old store can no longer be loaded, there is nothing to compare with.
    match before.and_then(|before| ServerTls::load(before).ok()) {
        Some(old) => new.check_replacement(&old),
        None => Ok(()),
    }
}

/// Validates a name that is not in the table of config keys. As in Kafka, it is accepted because a plug-in may read it,
/// unless it starts with `ottla.` or is a current Kafka setting that Ottla does not implement.
fn check_unknown_key(name: &str, text: &str) -> Result<(), ApiError> {
    if unknown::is_unknown_key(name) {
        return Ok(());
    }
    Err(match unsupported::handling(name, text) {
        Some(Handling::NoEffect(_)) => invalid_request(format!("Cannot update these configs dynamically: {name}")),
        Some(Handling::Rejected(remedy) | Handling::RejectedUnless(_, remedy)) => {
            invalid_request(format!("{name} is not supported: {remedy}"))
        }
        None => unknown_key("broker", name, &mut key_table::broker_keys()),
    })
}

/// Returns the keys in an alteration that have no effect, each with the reason.
pub fn no_effect_changes(alteration: &ConfigAlteration) -> Vec<(&str, String)> {
    let names: Vec<&String> = match &alteration.change {
        ConfigChange::Update(operations) => operations
            .iter()
            .filter(|(_, operation)| **operation != ConfigOperation::Delete)
            .map(|(name, _)| name)
            .collect(),
        ConfigChange::Replace(values) => values.keys().collect(),
    };
    let reason = |name: &String| match &alteration.resource {
        ConfigResource::Topic(_) => key_table::topic_key(name)?.no_effect.map(str::to_owned),
        ConfigResource::Broker(_) | ConfigResource::DefaultBroker if unknown::is_unknown_key(name) => {
            Some(unknown::reason(name))
        }
        ConfigResource::Broker(_) | ConfigResource::DefaultBroker if listener_key(name).is_some() => {
            per_listener_key(name).is_none().then(|| NOT_PER_LISTENER.to_owned())
        }
        ConfigResource::Broker(_) | ConfigResource::DefaultBroker => {
            key_table::broker_key(name)?.no_effect.map(str::to_owned)
        }
        ConfigResource::Group(_) => group::no_effect_reason(name).map(str::to_owned),
        ConfigResource::ClientMetrics(_) => None,
    };
    names.into_iter().filter_map(|name| Some((name.as_str(), reason(name)?))).collect()
}

/// Whether a topic or broker key holds a list, which APPEND and SUBTRACT need.
pub fn is_list(name: &str) -> bool {
    key_table::topic_key(name).or_else(|| key_table::broker_key(name)).is_some_and(|key| key.kind == ConfigType::List)
}

/// Returns the default value of a topic or broker list key.
pub fn list_default(config: &BrokerConfig, name: &str) -> String {
    let broker_default = || key_table::broker_key(name).and_then(|key| key.default).unwrap_or_default().to_owned();
    config.topic_values.get(name).map_or_else(broker_default, ToString::to_string)
}

fn invalid_request(message: String) -> ApiError {
    ApiError::new(ErrorCode::INVALID_REQUEST, message)
}

fn invalid_config(message: String) -> ApiError {
    ApiError::new(ErrorCode::INVALID_CONFIG, message)
}

fn unknown_topic_key(name: &str) -> ApiError {
    match unsupported::unsupported_topic_key_remedy(name) {
        Some(remedy) => invalid_config(format!("Unknown topic config name: {name}; {remedy}")),
        None => unknown_key("topic", name, &mut key_table::topic_keys()),
    }
}

fn unknown_key(kind: &str, name: &str, keys: &mut dyn Iterator<Item = &'static ConfigKey>) -> ApiError {
    let nearest = key_table::nearest(name, keys.map(|key| key.name)).map(|known| format!("; did you mean {known}?"));
    invalid_config(format!("Unknown {kind} config name: {name}{}", nearest.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConfigSource;

    fn overrides(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    #[test]
    fn topic_overrides_are_validated() {
        let broker = BrokerConfig::build(Layers::static_config(&ConfigSource::default())).unwrap();
        let check = |pairs: &[(&str, &str)]| validate_topic_configs(&broker, &overrides(pairs));
        assert_eq!(check(&[("retention.ms", "-1"), ("cleanup.policy", "delete")]), Ok(()));
        let error = check(&[("retention.mss", "1")]).unwrap_err();
        assert_eq!(error.error, ErrorCode::INVALID_CONFIG);
        assert_eq!(error.message, "Unknown topic config name: retention.mss; did you mean retention.ms?");
        assert_eq!(check(&[("segment.bytes", "x")]).unwrap_err().error, ErrorCode::INVALID_CONFIG);
        let lags = check(&[("min.compaction.lag.ms", "9"), ("max.compaction.lag.ms", "5")]);
        assert_eq!(lags.unwrap_err().error, ErrorCode::INVALID_CONFIG);
    }

    fn change(config: &BrokerConfig, resource: &ConfigResource, pairs: &[(&str, &str)]) -> Result<(), ApiError> {
        let (image, configs) = (Image::default(), overrides(pairs));
        BrokerConfigChange { config, image: &image, resource, configs: &configs }.validate()
    }

    #[test]
    fn only_dynamic_broker_keys_can_be_altered() {
        let broker = BrokerConfig::for_tests(&[]);
        let check = |pairs: &[(&str, &str)]| change(&broker, &ConfigResource::Broker(1), pairs);
        assert_eq!(check(&[("log.retention.ms", "5")]), Ok(()));
        assert_eq!(check(&[("advertised.listeners", "PLAINTEXT://kafka:32768")]), Ok(()));
        let unknown_listener = check(&[("advertised.listeners", "BROKER://kafka:1")]).unwrap_err();
        assert!(unknown_listener.message.contains("listeners are PLAINTEXT"), "{}", unknown_listener.message);
        let advertised = [("advertised.listeners", "PLAINTEXT://kafka:1")];
        let rejection = change(&broker, &ConfigResource::DefaultBroker, &advertised).unwrap_err();
        assert!(rejection.message.contains("default cluster level"));
        for (name, code, expected) in [
            ("log.dirs", ErrorCode::INVALID_REQUEST, "Cannot update these configs dynamically"),
            ("queued.max.requests", ErrorCode::INVALID_REQUEST, "Cannot update these configs dynamically"),
            ("listener.name.internal.plain.sasl.jaas.config", ErrorCode::INVALID_REQUEST, "Cannot update"),
            ("ssl.keystore.password", ErrorCode::INVALID_REQUEST, "secrets are not stored in the cluster metadata"),
            ("sasl.oauthbearer.jwks.endpoint.url", ErrorCode::INVALID_REQUEST, "Cannot update"),
            ("ottla.no.such.key", ErrorCode::INVALID_CONFIG, "Unknown broker config name"),
        ] {
            let rejection = check(&[(name, "5")]).unwrap_err();
            assert!(rejection.error == code && rejection.message.contains(expected), "{name}: {}", rejection.message);
        }
    }

    #[test]
    fn secrets_cannot_be_altered_under_any_prefix() {
        let broker = BrokerConfig::for_tests(&[]);
        let secrets = key_table::broker_keys().filter(|key| key.kind == ConfigType::Password && !key.is_dynamic());
        let names: Vec<&str> = secrets.map(|key| key.name).collect();
        assert!(names.contains(&"ottla.users") && names.contains(&"ssl.key.password"), "{names:?}");
        for name in names {
            for prefix in ["", "listener.name.x.", "listener.name.x.plain.", "listener.name.x.scram-sha-1.", "my."] {
                for name in [format!("{prefix}{name}"), format!("{prefix}{}", name.to_uppercase())] {
                    for resource in [ConfigResource::Broker(1), ConfigResource::DefaultBroker] {
                        let rejection = change(&broker, &resource, &[(name.as_str(), "a:b")]).unwrap_err();
                        assert_eq!(rejection.error, ErrorCode::INVALID_REQUEST, "{name}");
                        assert!(rejection.message.contains("secrets are not stored"), "{name}: {}", rejection.message);
                    }
                }
            }
        }
        // Certificates are public, so they are not treated as secrets, although Kafka hides this setting's value.
        assert!(!is_secret("listener.name.x.ssl.truststore.certificates"));
    }

    #[test]
    fn unchanged_passwords_are_removed_from_an_alteration() {
        let broker = BrokerConfig::for_tests(&["ssl.keystore.password=a", "listener.name.x.ssl.truststore.password=b"]);
        let remaining = |pairs: &[(&str, &str)]| {
            let operations =
                pairs.iter().map(|(name, text)| (name.to_string(), ConfigOperation::Set(text.to_string())));
            let change = ConfigChange::Update(operations.collect());
            let mut alteration = ConfigAlteration { resource: ConfigResource::Broker(1), change };
            broker.remove_unchanged_passwords(&mut alteration);
            let ConfigChange::Update(operations) = alteration.change else { unreachable!("the change is an Update") };
            operations.into_keys().collect::<Vec<_>>()
        };
        let known = [
            ("listener.name.x.ssl.keystore.password", "a"),
            ("ssl.key.password", "a"),
            ("listener.name.x.ssl.truststore.password", "b"),
        ];
        assert_eq!(remaining(&known), [""; 0]);
        let others = [
            ("listener.name.y.ssl.truststore.password", "b"),
            ("ssl.keystore.location", "a"),
            ("ssl.keystore.password", "b"),
        ];
        assert_eq!(remaining(&others), others.map(|(name, _)| name));
    }

    #[test]
    fn new_keystore_must_exist_and_keep_its_host_names() {
        let directory = tempfile::tempdir().unwrap();
        let ca = security::CertificateAuthority::create("Tests", 30).unwrap();
        let store = |file: &str, names: &[&str]| {
            let names: Vec<String> = names.iter().map(ToString::to_string).collect();
            let issued = ca.issue("broker", &names, 30).unwrap();
            let path = directory.path().join(file);
            std::fs::write(&path, format!("{}{}", issued.key_pem.reveal(), issued.certificate_pem)).unwrap();
            path.display().to_string()
        };
        let old = store("old", &["localhost", "kafka"]);
        let broker = BrokerConfig::for_tests(&["listeners=SSL://:9093", &format!("ssl.keystore.location={old}")]);
        let check = |path: &str| {
            let name = "listener.name.ssl.ssl.keystore.location";
            change(&broker, &ConfigResource::Broker(1), &[(name, path)]).map_err(|rejection| rejection.message)
        };
        assert_eq!(check(&store("new", &["localhost", "kafka", "more"])), Ok(()));
        assert!(check(&store("less", &["localhost"])).unwrap_err().contains("kafka"));
        assert!(check("/no/such/store").unwrap_err().contains("cannot be read"));
    }

    /// Apache Kafka stores unknown keys too, because plug-ins may read them.
    #[test]
    fn unknown_keys_are_accepted_and_reported_as_having_no_effect() {
        let broker = BrokerConfig::for_tests(&[]);
        let names = ["my.key", "log.roll.mss", "listener.name.internal.my.key"];
        for resource in [ConfigResource::Broker(1), ConfigResource::DefaultBroker] {
            for name in names {
                assert_eq!(change(&broker, &resource, &[(name, "5")]), Ok(()), "{name}");
            }
            let change = ConfigChange::Replace(overrides(&names.map(|name| (name, "5"))));
            let alteration = ConfigAlteration { resource, change };
            let alteration = no_effect_changes(&alteration);
            assert_eq!(alteration.len(), names.len());
            assert!(alteration.contains(&("my.key", "it is not a known setting".to_owned())), "{alteration:?}");
            assert!(
                alteration
                    .contains(&("log.roll.mss", "it is not a known setting; did you mean log.roll.ms?".to_owned()))
            );
        }
    }

    #[test]
    fn near_miss_of_a_protective_setting_is_refused() {
        let broker = BrokerConfig::for_tests(&[]);
        let error = change(&broker, &ConfigResource::DefaultBroker, &[("retention.ms", "-1")]).unwrap_err();
        assert!(
            error.error == ErrorCode::INVALID_CONFIG && error.message.contains("use log.retention.ms"),
            "{error:?}"
        );
    }

    #[test]
    fn no_effect_keys_are_validated_against_kafka_ranges() {
        let broker = BrokerConfig::for_tests(&[]);
        for resource in [ConfigResource::Broker(1), ConfigResource::DefaultBroker] {
            for (name, good, bad) in [
                ("num.io.threads", "16", "0"),
                ("log.cleaner.threads", "2", "-1"),
                ("max.connection.creation.rate", "100", "many"),
                ("listener.name.internal.num.network.threads", "5", "0"),
            ] {
                assert_eq!(change(&broker, &resource, &[(name, good)]), Ok(()), "{name}");
                assert_eq!(change(&broker, &resource, &[(name, bad)]).unwrap_err().error, ErrorCode::INVALID_REQUEST);
            }
        }
        let operations = [("num.io.threads", "1"), ("log.retention.ms", "1")].into_iter();
        let operations = operations.map(|(name, value)| (name.to_owned(), ConfigOperation::Set(value.to_owned())));
        let change = ConfigChange::Update(operations.collect());
        let alteration = ConfigAlteration { resource: ConfigResource::DefaultBroker, change };
        assert_eq!(
            no_effect_changes(&alteration).iter().map(|(name, _)| *name).collect::<Vec<_>>(),
            ["num.io.threads"]
        );
    }

    #[test]
    fn alteration_is_validated_against_the_effective_config() {
        let broker = BrokerConfig::for_tests(&["log.cleaner.max.compaction.lag.ms=100"]);
        let check = |pairs: &[(&str, &str)]| change(&broker, &ConfigResource::Broker(1), pairs);
        assert_eq!(check(&[("log.cleaner.min.compaction.lag.ms", "100")]), Ok(()));
        for (name, value) in
            [("log.cleaner.min.compaction.lag.ms", "101"), ("log.retention.ms", "0"), ("max.connections.per.ip", "0")]
        {
            assert_eq!(check(&[(name, value)]).unwrap_err().error, ErrorCode::INVALID_REQUEST, "{name}={value}");
        }
        assert_eq!(check(&[("max.connections.per.ip", "0"), ("max.connections.per.ip.overrides", "::1:5")]), Ok(()));
    }
}
