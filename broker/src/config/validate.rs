//! Validates config changes requested by clients.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use security::{ServerTls, TlsSettings};
use state::cluster::{ApiError, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, Image};

use super::broker_config::BrokerConfig;
use super::key::{ConfigKey, Kind, Update, Value};
use super::layers::Layers;
use super::one_listener::{OneListener, listener_key, listener_of, own_key};
use super::topic_config::TopicConfig;
use super::unenforced::{self, ONE_LISTENER, Verdict};
use super::{changes, group_keys, table, unread};

/// Validates the overrides of a topic.
///
/// # Errors
/// `INVALID_CONFIG` with Kafka's message for an unknown key, an invalid value or an unsupported value.
pub(crate) fn validate_topic_configs(
    broker: &BrokerConfig,
    overrides: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let mut values = broker.topic_values.clone();
    for (name, text) in overrides {
        let key = table::topic_key(name).ok_or_else(|| no_topic_key(name))?;
        values.insert(key.name, key.parse_supported(text).map_err(invalid)?);
    }
    if let (Some(Value::Integer(least)), Some(Value::Integer(most))) =
        (values.get("min.compaction.lag.ms"), values.get("max.compaction.lag.ms"))
        && least > most
    {
        return Err(invalid(format!("min.compaction.lag.ms={least} is larger than max.compaction.lag.ms={most}")));
    }
    let config = TopicConfig::of(&values, broker.producer_id_expiration_ms);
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
pub(crate) struct BrokerChange<'a> {
    /// This broker's current configuration.
    pub(crate) config: &'a BrokerConfig,
    pub(crate) image: &'a Image,
    pub(crate) resource: &'a ConfigResource,
    pub(crate) configs: &'a BTreeMap<String, String>,
}

/// The per-listener keys that can also be set as cluster-wide defaults.
const OF_LISTENERS_EVERYWHERE: &[&str] = &["max.connections", "max.connection.creation.rate", "num.network.threads"];

/// The reason that passwords and private keys cannot be set dynamically.
const NO_SECRETS: &str = "\
    secrets are not stored in the cluster metadata. Set it at startup; a store that is renewed with the same \
    password is reloaded automatically";

impl BrokerChange<'_> {
    /// Validates the proposed settings.
    ///
    /// # Errors
    /// `INVALID_REQUEST` with Kafka's message, or `INVALID_CONFIG` for an unknown `ottla.` key.
    pub(crate) fn validate(&self) -> Result<(), ApiError> {
        self.configs.iter().try_for_each(|(name, text)| self.check(name, text))?;
        let (source, node_id) = (self.config.layers.source(), self.config.node_id);
        let before = Layers::new(source, self.image, node_id);
        // Another broker's settings are validated as if they were this broker's.
        let held = self.image.configs(self.resource).map(|configs| (**configs).clone()).unwrap_or_default();
        let (before, layers) = (before.clone().with(self.resource, &held), before.with(self.resource, self.configs));
        let problems = match BrokerConfig::build(layers) {
            Ok(config) => {
                let objections = config.contradictions().into_iter().chain(changes::objections(&before, &config));
                objections.chain(self.unreadable_stores(&config)).collect()
            }
            Err(problems) => problems,
        };
        if problems.is_empty() { Ok(()) } else { Err(refused(problems.join("; "))) }
    }

    /// Returns the errors from loading this broker's changed TLS stores. The listener would not reload such a store,
    /// and the next startup would fail.
    fn unreadable_stores(&self, config: &BrokerConfig) -> Vec<String> {
        let of_stores = |name: &String| listener_key(name).unwrap_or(name).starts_with("ssl.");
        if !self.configs.keys().any(of_stores) || *self.resource != ConfigResource::Broker(config.node_id) {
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
            return Err(refused(format!("Cannot update these configs dynamically: {name}; {NO_SECRETS}")));
        }
        let base = listener_key(name).unwrap_or(name);
        let Some(key) = table::broker_key(base) else { return no_key(name, text) };
        let is_everywhere = *self.resource == ConfigResource::DefaultBroker;
        let is_of_one = match key.update {
            _ if base != name && own_key(name).is_none() => !OF_LISTENERS_EVERYWHERE.contains(&base),
            Update::ClusterWide => false,
            Update::PerBroker => true,
            Update::ReadOnly | Update::Topic => {
                return Err(refused(format!("Cannot update these configs dynamically: {name}")));
            }
        };
        if is_of_one && is_everywhere {
            let why = "Cannot update these configs at default cluster level, broker id must be specified";
            return Err(refused(format!("{why}: {name}")));
        }
        changes::parse(key, text).map_err(refused)?;
        if name == "advertised.listeners" {
            if self.config.membership.is_some() {
                // The other brokers advertise the address with which this broker registered.
                let cure = "set it in the node's startup configuration";
                return Err(refused(format!("Cannot update these configs dynamically: {name}; {cure}")));
            }
            self.config.check_advertised(text).map_err(|problem| refused(format!("{name}: {problem}")))?;
        }
        Ok(())
    }
}

/// Whether `name` is a password or private key setting under any prefix, such as a listener, an unimplemented
/// mechanism or another program.
fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_named = |key: &str| name.strip_suffix(key).is_some_and(|before| before.is_empty() || before.ends_with('.'));
    table::broker_keys().any(|key| key.kind == Kind::Password && !key.is_dynamic() && is_named(key.name))
}

impl BrokerConfig {
    /// Removes passwords that match the current configuration from a change. Kafka's examples set a renewed store
    /// together with its passwords, which must not be written to the metadata.
    pub(crate) fn leave_known_passwords_out(&self, alteration: &mut ConfigAlteration) {
        if !matches!(alteration.resource, ConfigResource::Broker(_)) {
            return;
        }
        match &mut alteration.change {
            ConfigChange::Update(operations) => operations
                .retain(|name, done| !matches!(done, ConfigOperation::Set(text) if self.knows_password(name, text))),
            ConfigChange::Replace(values) => values.retain(|name, text| !self.knows_password(name, text)),
        }
    }

    fn knows_password(&self, name: &str, text: &str) -> bool {
        let key = listener_key(name).unwrap_or(name);
        // The key password defaults to the key store password.
        let keys: &[&str] = match key {
            "ssl.key.password" => &["ssl.key.password", "ssl.keystore.password"],
            "ssl.keystore.password" | "ssl.truststore.password" => &[key],
            _ => return false,
        };
        let own = OneListener::new(&self.layers, listener_of(name).unwrap_or_default());
        keys.iter().any(|key| own.get(key).is_some_and(|known| known == text))
    }
}

/// Checks that a running listener could switch to the new stores.
fn check_stores(before: Option<&TlsSettings>, after: &TlsSettings) -> Result<(), String> {
    let new = ServerTls::load(after)?;
    // If the old store can no longer be loaded, there is nothing to compare with.
    match before.and_then(|before| ServerTls::load(before).ok()) {
        Some(old) => new.check_replacement(&old),
        None => Ok(()),
    }
}

/// Validates a name that is not in the key table. Only names that are stored as unknown keys are accepted.
fn no_key(name: &str, text: &str) -> Result<(), ApiError> {
    if unread::is_unread(name) {
        return Ok(());
    }
    Err(match unenforced::verdict(name, text) {
        Some(Verdict::NoEffect(_)) => refused(format!("Cannot update these configs dynamically: {name}")),
        Some(Verdict::Refused(cure) | Verdict::RefusedUnless(_, cure)) => {
            refused(format!("{name} is not supported: {cure}"))
        }
        None => unknown("broker", name, &mut table::broker_keys()),
    })
}

/// Returns the keys in an alteration that have no effect, each with the reason.
pub(crate) fn idle_changes(alteration: &ConfigAlteration) -> Vec<(&str, String)> {
    let names: Vec<&String> = match &alteration.change {
        ConfigChange::Update(operations) => {
            operations.iter().filter(|(_, done)| **done != ConfigOperation::Delete).map(|(name, _)| name).collect()
        }
        ConfigChange::Replace(values) => values.keys().collect(),
    };
    let reason = |name: &String| match &alteration.resource {
        ConfigResource::Topic(_) => table::topic_key(name)?.idle.map(str::to_owned),
        ConfigResource::Broker(_) | ConfigResource::DefaultBroker if unread::is_unread(name) => {
            Some(unread::reason(name))
        }
        ConfigResource::Broker(_) | ConfigResource::DefaultBroker if listener_key(name).is_some() => {
            own_key(name).is_none().then(|| ONE_LISTENER.to_owned())
        }
        ConfigResource::Broker(_) | ConfigResource::DefaultBroker => table::broker_key(name)?.idle.map(str::to_owned),
        ConfigResource::Group(_) => group_keys::idle_reason(name).map(str::to_owned),
        ConfigResource::ClientMetrics(_) => None,
    };
    names.into_iter().filter_map(|name| Some((name.as_str(), reason(name)?))).collect()
}

/// Whether a topic or broker key holds a list, which APPEND and SUBTRACT need.
pub(crate) fn is_list(name: &str) -> bool {
    table::topic_key(name).or_else(|| table::broker_key(name)).is_some_and(|key| key.kind == Kind::List)
}

/// Returns the default value of a topic or broker list key.
pub(crate) fn default_of_list(config: &BrokerConfig, name: &str) -> String {
    let of_brokers = || table::broker_key(name).and_then(|key| key.default).unwrap_or_default().to_owned();
    config.topic_values.get(name).map_or_else(of_brokers, ToString::to_string)
}

fn refused(message: String) -> ApiError {
    ApiError::new(ErrorCode::INVALID_REQUEST, message)
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::INVALID_CONFIG, message)
}

fn no_topic_key(name: &str) -> ApiError {
    match unenforced::refused_topic_key(name) {
        Some(cure) => invalid(format!("Unknown topic config name: {name}; {cure}")),
        None => unknown("topic", name, &mut table::topic_keys()),
    }
}

fn unknown(kind: &str, name: &str, keys: &mut dyn Iterator<Item = &'static ConfigKey>) -> ApiError {
    let nearest = table::nearest(name, keys.map(|key| key.name)).map(|known| format!("; did you mean {known}?"));
    invalid(format!("Unknown {kind} config name: {name}{}", nearest.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ConfigInput, ConfigSource};

    fn overrides(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    #[test]
    fn topics_take_what_is_enforced() {
        let broker = BrokerConfig::build(Layers::fixed(&ConfigSource::default())).unwrap();
        let check = |pairs: &[(&str, &str)]| validate_topic_configs(&broker, &overrides(pairs));
        assert_eq!(check(&[("retention.ms", "-1"), ("cleanup.policy", "delete")]), Ok(()));
        let error = check(&[("retention.mss", "1")]).unwrap_err();
        assert_eq!(error.error, ErrorCode::INVALID_CONFIG);
        assert_eq!(error.message, "Unknown topic config name: retention.mss; did you mean retention.ms?");
        assert_eq!(check(&[("segment.bytes", "x")]).unwrap_err().error, ErrorCode::INVALID_CONFIG);
        let lags = check(&[("min.compaction.lag.ms", "9"), ("max.compaction.lag.ms", "5")]);
        assert_eq!(lags.unwrap_err().error, ErrorCode::INVALID_CONFIG);
    }

    fn broker(set: &[&str]) -> BrokerConfig {
        let set = set.iter().map(|text| text.to_string()).collect();
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        BrokerConfig::build(Layers::fixed(&source)).unwrap()
    }

    fn change(config: &BrokerConfig, resource: &ConfigResource, pairs: &[(&str, &str)]) -> Result<(), ApiError> {
        let (image, configs) = (Image::default(), overrides(pairs));
        BrokerChange { config, image: &image, resource, configs: &configs }.validate()
    }

    #[test]
    fn brokers_change_only_what_may_change_while_they_run() {
        let broker = broker(&[]);
        let check = |pairs: &[(&str, &str)]| change(&broker, &ConfigResource::Broker(1), pairs);
        assert_eq!(check(&[("log.retention.ms", "5")]), Ok(()));
        assert_eq!(check(&[("advertised.listeners", "PLAINTEXT://kafka:32768")]), Ok(()));
        let stranger = check(&[("advertised.listeners", "BROKER://kafka:1")]).unwrap_err();
        assert!(stranger.message.contains("listeners are PLAINTEXT"), "{}", stranger.message);
        let everywhere = [("advertised.listeners", "PLAINTEXT://kafka:1")];
        let refusal = change(&broker, &ConfigResource::DefaultBroker, &everywhere).unwrap_err();
        assert!(refusal.message.contains("default cluster level"));
        for (name, code, words) in [
            ("log.dirs", ErrorCode::INVALID_REQUEST, "Cannot update these configs dynamically"),
            ("queued.max.requests", ErrorCode::INVALID_REQUEST, "Cannot update these configs dynamically"),
            ("listener.name.internal.plain.sasl.jaas.config", ErrorCode::INVALID_REQUEST, "Cannot update"),
            ("ssl.keystore.password", ErrorCode::INVALID_REQUEST, "secrets are not stored in the cluster metadata"),
            ("sasl.oauthbearer.jwks.endpoint.url", ErrorCode::INVALID_REQUEST, "Cannot update"),
            ("ottla.no.such.key", ErrorCode::INVALID_CONFIG, "Unknown broker config name"),
        ] {
            let refusal = check(&[(name, "5")]).unwrap_err();
            assert!(refusal.error == code && refusal.message.contains(words), "{name}: {}", refusal.message);
        }
    }

    #[test]
    fn a_secret_is_one_under_any_prefix() {
        let broker = broker(&[]);
        let secrets = table::broker_keys().filter(|key| key.kind == Kind::Password && !key.is_dynamic());
        let names: Vec<&str> = secrets.map(|key| key.name).collect();
        assert!(names.contains(&"ottla.users") && names.contains(&"ssl.key.password"), "{names:?}");
        for name in names {
            for prefix in ["", "listener.name.x.", "listener.name.x.plain.", "listener.name.x.scram-sha-1.", "my."] {
                for name in [format!("{prefix}{name}"), format!("{prefix}{}", name.to_uppercase())] {
                    for resource in [ConfigResource::Broker(1), ConfigResource::DefaultBroker] {
                        let refusal = change(&broker, &resource, &[(name.as_str(), "a:b")]).unwrap_err();
                        assert_eq!(refusal.error, ErrorCode::INVALID_REQUEST, "{name}");
                        assert!(refusal.message.contains("secrets are not stored"), "{name}: {}", refusal.message);
                    }
                }
            }
        }
        // Certificates are public, although Kafka hides them.
        assert!(!is_secret("listener.name.x.ssl.truststore.certificates"));
    }

    #[test]
    fn passwords_that_are_known_need_not_be_kept() {
        let broker = broker(&["ssl.keystore.password=a", "listener.name.x.ssl.truststore.password=b"]);
        let left = |pairs: &[(&str, &str)]| {
            let operations =
                pairs.iter().map(|(name, text)| (name.to_string(), ConfigOperation::Set(text.to_string())));
            let change = ConfigChange::Update(operations.collect());
            let mut alteration = ConfigAlteration { resource: ConfigResource::Broker(1), change };
            broker.leave_known_passwords_out(&mut alteration);
            let ConfigChange::Update(operations) = alteration.change else { unreachable!("it was one") };
            operations.into_keys().collect::<Vec<_>>()
        };
        let known = [
            ("listener.name.x.ssl.keystore.password", "a"),
            ("ssl.key.password", "a"),
            ("listener.name.x.ssl.truststore.password", "b"),
        ];
        assert_eq!(left(&known), [""; 0]);
        let others = [
            ("listener.name.y.ssl.truststore.password", "b"),
            ("ssl.keystore.location", "a"),
            ("ssl.keystore.password", "b"),
        ];
        assert_eq!(left(&others), others.map(|(name, _)| name));
    }

    #[test]
    fn stores_have_to_be_there_and_for_the_names_that_clients_know() {
        let directory = tempfile::tempdir().unwrap();
        let authority = security::CertificateAuthority::create("Tests", 30).unwrap();
        let store = |file: &str, names: &[&str]| {
            let names: Vec<String> = names.iter().map(ToString::to_string).collect();
            let made = authority.issue("broker", &names, 30).unwrap();
            let path = directory.path().join(file);
            std::fs::write(&path, format!("{}{}", made.key_pem.reveal(), made.certificate_pem)).unwrap();
            path.display().to_string()
        };
        let old = store("old", &["localhost", "kafka"]);
        let broker = broker(&["listeners=SSL://:9093", &format!("ssl.keystore.location={old}")]);
        let check = |path: &str| {
            let name = "listener.name.ssl.ssl.keystore.location";
            change(&broker, &ConfigResource::Broker(1), &[(name, path)]).map_err(|refusal| refusal.message)
        };
        assert_eq!(check(&store("new", &["localhost", "kafka", "more"])), Ok(()));
        assert!(check(&store("less", &["localhost"])).unwrap_err().contains("kafka"));
        assert!(check("/no/such/store").unwrap_err().contains("cannot be read"));
    }

    /// Apache Kafka stores unknown keys too, because plug-ins may read them.
    #[test]
    fn keys_that_nobody_knows_are_kept_and_said_to_do_nothing() {
        let broker = broker(&[]);
        let names = ["my.key", "log.retention.mss", "listener.name.internal.my.key"];
        for resource in [ConfigResource::Broker(1), ConfigResource::DefaultBroker] {
            for name in names {
                assert_eq!(change(&broker, &resource, &[(name, "5")]), Ok(()), "{name}");
            }
            let change = ConfigChange::Replace(overrides(&names.map(|name| (name, "5"))));
            let told = ConfigAlteration { resource, change };
            let told = idle_changes(&told);
            assert_eq!(told.len(), names.len());
            assert!(told.contains(&("my.key", "it is not a known setting".to_owned())), "{told:?}");
            assert!(told.contains(&(
                "log.retention.mss",
                "it is not a known setting; did you mean log.retention.ms?".to_owned()
            )));
        }
    }

    #[test]
    fn what_changes_nothing_is_taken_in_kafkas_range() {
        let broker = broker(&[]);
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
        let told = ConfigAlteration { resource: ConfigResource::DefaultBroker, change };
        assert_eq!(idle_changes(&told).iter().map(|(name, _)| *name).collect::<Vec<_>>(), ["num.io.threads"]);
    }

    #[test]
    fn settings_are_checked_with_those_that_are_in_force() {
        let broker = broker(&["log.cleaner.max.compaction.lag.ms=100"]);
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
