//! Authentication between cluster nodes, and detection of settings that appear to secure it but do not.

use raft::PeerAuthn;
use state::cluster::SecurityProtocol::{Plaintext, SaslSsl, Ssl};

use crate::keys::ssl::{CLIENT_AUTH_KEY, KEYSTORE_KEYS, TRUSTSTORE_KEYS};
use crate::resolved::broker_config::BrokerConfig;
use crate::resolved::membership::Membership;
use crate::resolved::network_config;
use crate::sources::listener_settings::ListenerSettings;
use crate::sources::quorum_settings::DEFAULT_CONTROLLER_LISTENER;
use crate::sources::roles::Roles;
use crate::values::listeners::Listener;

const TLS_POLICY_KEYS: [&str; 3] = [CLIENT_AUTH_KEY, "ssl.enabled.protocols", "ssl.cipher.suites"];

impl BrokerConfig {
    /// Whether clients are subject to ACLs, SASL or TLS. If so, a host that joined the cluster as an unauthenticated
    /// node would bypass those protections.
    pub(super) fn restricts_clients(&self) -> bool {
        if self.roles() == Roles::Controller {
            // A controller-only node has no client listeners, but often shares the brokers' settings, so judge by the
            // broker-wide settings.
            let has_mechanisms = ListenerSettings::new(&self.layers, DEFAULT_CONTROLLER_LISTENER)
                .broker_wide("sasl.enabled.mechanisms")
                .is_some();
            return self.authorizer.is_some() || has_mechanisms || self.layers.source().accounts.has_any();
        }
        self.authorizer.is_some()
            || self.listeners.iter().any(|listener| listener.security.sasl.is_some())
            || self.listeners.iter().all(|listener| listener.security.protocol != Plaintext)
    }

    /// Returns how other nodes are authenticated, not counting `ottla.cluster.secret`.
    pub fn peer_check(&self) -> PeerAuthn {
        let Some(membership) = &self.membership else { return PeerAuthn::None };
        let has_tls = membership.listeners().iter().any(|listener| listener.security.tls.is_some());
        match &membership.password {
            Some(password) => PeerAuthn::Password(password.clone()),
            None if !membership.authenticates_nodes() && (has_tls || self.restricts_clients()) => PeerAuthn::Address,
            None => PeerAuthn::None,
        }
    }

    /// Returns the startup warnings about node authentication.
    pub(super) fn node_security_warnings(&self) -> Vec<String> {
        let (Some(membership), mut warnings) = (&self.membership, Vec::new()) else { return Vec::new() };
        if self.peer_check() == PeerAuthn::Address {
            warnings.push(
                "nodes authenticate each other only by address, so no node outside the list of controllers can join, and a host \
                 that takes over a node's address bypasses SASL and ACLs: set ottla.cluster.secret to the same value on every \
                 node, and restart them one at a time"
                    .to_owned(),
            );
        }
        if membership.secret.is_none() && membership.requires_certificates && self.roles() == Roles::Broker {
            warnings.push(
                "without a secret, controllers accept only certificates that name a listed controller: unless this broker's \
                 does, set ottla.cluster.secret to the same value on every node"
                    .to_owned(),
            );
        }
        for listener in membership.listeners().iter().filter(|listener| listener.security.protocol == SaslSsl) {
            let listener_settings = ListenerSettings::new(&self.layers, &listener.name);
            if listener_settings.get_prefixed(None, CLIENT_AUTH_KEY).is_none()
                && listener_settings.broker_wide(CLIENT_AUTH_KEY).is_some_and(|value| value != "none")
            {
                warnings.push(format!(
                    "{} does not apply to listener {}, which has SASL: set {} if nodes must present a certificate too",
                    self.layers.source().name_with_origin(CLIENT_AUTH_KEY),
                    listener.name,
                    listener_settings.display_name(None, CLIENT_AUTH_KEY)
                ));
            }
        }
        warnings
    }

    /// Returns the inter-node TLS settings that cannot be honored. Each prevents startup.
    pub(super) fn node_tls_conflicts(&self) -> Vec<String> {
        let Some(membership) = &self.membership else { return Vec::new() };
        let mut conflicts = self.controller_tls_conflicts(membership);
        let is_named =
            |listener: &&std::sync::Arc<Listener>| Some(&listener.name) == self.inter_broker_listener.as_ref();
        let inter_broker = self.listeners.iter().find(is_named).or(self.listeners.first());
        if let Some(listener) = inter_broker.filter(|listener| listener.security.tls.is_none()) {
            conflicts.extend(self.unused_tls_setting(&listener.name));
        }
        conflicts
    }

    fn controller_tls_conflicts(&self, membership: &Membership) -> Vec<String> {
        let (listeners, mut conflicts) = (membership.listeners(), Vec::new());
        let Some(first) = listeners.first() else { return conflicts };
        if let Some(other) = listeners.iter().find(|other| other.security.tls != first.security.tls) {
            conflicts.push(format!(
                "the controller listeners {} and {} have different TLS settings, and a node supports only one set: make them the \
                 same, or remove one listener",
                first.name, other.name
            ));
        }
        let name = self
            .layers
            .source()
            .controller_names()
            .first()
            .map_or(DEFAULT_CONTROLLER_LISTENER.to_owned(), |name| name.to_uppercase());
        let protocols = network_config::protocols(&self.layers).unwrap_or_default();
        let mapped = protocols.get(&name).filter(|protocol| [Ssl.name(), SaslSsl.name()].contains(&protocol.as_str()));
        if let Some(protocol) = mapped.filter(|_| first.security.tls.is_none() && !membership.has_listeners()) {
            conflicts.push(format!(
                "listener.security.protocol.map contains {name}:{protocol}, but listeners has no {name}, so nodes \
                 would connect without TLS: add {name}://:9093 to listeners on all nodes and restart them together, \
                 or remove that entry from the map"
            ));
        } else if !listeners.iter().any(|listener| listener.name == name && listener.security.tls.is_some()) {
            conflicts.extend(self.unused_tls_setting(&name));
        }
        conflicts
    }

    /// Given a listener that does not use TLS, returns an error message if it has a TLS setting anyway.
    fn unused_tls_setting(&self, name: &str) -> Option<String> {
        let listener_settings = ListenerSettings::new(&self.layers, name);
        let is_set = |key: &&str| listener_settings.get_prefixed(None, key).is_some_and(|value| value.trim() != "none");
        let key = KEYSTORE_KEYS.into_iter().chain(TRUSTSTORE_KEYS).chain(TLS_POLICY_KEYS).find(is_set)?;
        Some(format!(
            "{} has no effect, because nodes do not connect to listener {name} with TLS: remove it, or add {name} to \
             listeners and map it to SSL or SASL_SSL in listener.security.protocol.map",
            listener_settings.display_name(None, key)
        ))
    }
}

#[cfg(test)]
mod tests {
    use security::Secret;
    use state::cluster::Image;

    use super::*;
    use crate::{ConfigInput, ConfigSource};

    const ACLS: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    const TLS: &str = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093 ssl.keystore.location=/k ssl.truststore.location=/t \
                       listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL";
    const SASL: &str = "listeners=PLAINTEXT://:9092,SASL_PLAINTEXT://:9094 sasl.enabled.mechanisms=SCRAM-SHA-512";

    fn load(settings: &str) -> Result<BrokerConfig, String> {
        let settings = format!("controller.quorum.bootstrap.servers=a,b,c {settings}");
        let set = settings.split_whitespace().map(str::to_owned).collect();
        let (source, _) =
            ConfigSource::load(&ConfigInput { set, ..Default::default() }).map_err(|error| error.to_string())?;
        source.resolve(&Image::default(), -1)
    }

    #[test]
    fn nodes_are_checked_by_address_where_only_clients_authenticate() {
        let controller = "process.roles=controller listeners=CONTROLLER://:9093";
        for (settings, expected) in [
            (String::new(), PeerAuthn::None),
            (ACLS.to_owned(), PeerAuthn::Address),
            (SASL.to_owned(), PeerAuthn::Address),
            (format!("{SASL} {ACLS} ottla.cluster.secret=s"), PeerAuthn::None),
            (controller.to_owned(), PeerAuthn::None),
            (format!("{controller} {ACLS}"), PeerAuthn::Address),
            (format!("{TLS} {ACLS}"), PeerAuthn::None),
            (format!("{TLS} ssl.client.auth=required"), PeerAuthn::None),
            (format!("{TLS} ssl.client.auth=none"), PeerAuthn::Address),
            (format!("{TLS} listener.name.controller.ssl.client.auth=requested"), PeerAuthn::Address),
            (format!("{TLS} ssl.client.auth=none listener.name.controller.ssl.client.auth=required"), PeerAuthn::None),
        ] {
            let config = load(&settings).unwrap();
            assert_eq!(config.peer_check(), expected, "{settings}");
            let warns = config.warnings().iter().any(|warning| warning.contains("only by address"));
            assert_eq!(warns, expected == PeerAuthn::Address, "{settings}");
        }
    }

    #[test]
    fn controller_password_still_applies_after_adding_a_cluster_secret() {
        let mut set: Vec<String> = [
            "controller.quorum.bootstrap.servers=a,b,c",
            "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms=PLAIN",
            "sasl.mechanism.controller.protocol=PLAIN",
            "listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
             username=\"node\" password=\"p\" user_node=\"p\";",
        ]
        .map(str::to_owned)
        .into();
        for secret in [None, Some(Secret::new("s"))] {
            let (source, _) = ConfigSource::load(&ConfigInput { set: set.clone(), ..Default::default() }).unwrap();
            let config = source.resolve(&Image::default(), -1).unwrap();
            assert_eq!(config.peer_check(), PeerAuthn::Password(Secret::new("node:p")));
            assert_eq!(config.membership.as_ref().unwrap().cluster_secret(), secret);
            set.push("ottla.cluster.secret=s".to_owned());
        }
    }

    #[test]
    fn ineffective_inter_node_tls_settings_are_rejected() {
        let two_controller_listeners = "controller.listener.names=CONTROLLER,OTHER listeners=PLAINTEXT://:9092,CONTROLLER://:9093,OTHER://:9094 \
                   listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL,OTHER:PLAINTEXT";
        for (settings, expected) in [
            (format!("{TLS} {two_controller_listeners}"), "CONTROLLER and OTHER have different TLS settings"),
            (
                "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL".to_owned(),
                "listeners has no CONTROLLER",
            ),
            (
                "listener.name.controller.ssl.keystore.location=/k".to_owned(),
                "listener.name.controller.ssl.keystore.location has no effect",
            ),
            (
                format!("{TLS} listener.name.plaintext.ssl.client.auth=required"),
                "listener.name.plaintext.ssl.client.auth has no effect",
            ),
        ] {
            let error = load(&settings).err().unwrap_or_default();
            assert!(error.contains(expected), "{settings}: {error}");
        }
    }
}
