//! Detects security settings that have no effect as configured. Accepting them silently would make the broker look
//! protected when it is not.

use std::collections::BTreeSet;

use client::health::is_loopback_host;
use security::Mechanism;
use state::cluster::SecurityProtocol::{self, Plaintext, SaslPlaintext, SaslSsl, Ssl};

use super::access_config::AUTHORIZER;
use super::broker_config::BrokerConfig;
use super::http_listener::HttpListener;
use super::listeners::Listener;
use super::one_listener::{OneListener, listener_of, own_key};
use super::roles::Roles;
use super::secured::{CLIENT_AUTH, JAAS, STORES, Secured};
use super::source::{Origin, Setting};
use super::{listeners, reach, table};

impl BrokerConfig {
    /// Returns the errors that prevent startup, followed by the warnings.
    pub(super) fn strays(&self) -> [Vec<String>; 2] {
        let (layers, source, mut refused, mut told) = (&self.layers, self.layers.source(), Vec::new(), Vec::new());
        // Values implied by an image do not count as set. Neither do default values, because some files list every
        // default.
        let is_set = |key: &str| {
            let setting = source.get(key).filter(|setting| !matches!(setting.origin, Origin::Image(_)));
            let default = table::broker_key(key).and_then(|key| key.default).unwrap_or_default();
            setting.is_some_and(|setting| !["", "none", default].contains(&setting.value.trim()))
        };
        let protocols = self.protocols();
        let has = |some: &[SecurityProtocol]| some.iter().any(|protocol| protocols.contains(protocol));
        let is_for_http = |key: &str| STORES.contains(&key) && self.over_https().next().is_some();
        for (keys, protocols, name) in [
            (&STORES[..], [Ssl, SaslSsl], "SSL or SASL_SSL"),
            (&[CLIENT_AUTH], [Ssl, SaslSsl], "SSL or SASL_SSL"),
            (&["sasl.enabled.mechanisms", JAAS], [SaslPlaintext, SaslSsl], "SASL_SSL or SASL_PLAINTEXT"),
        ] {
            for key in keys.iter().filter(|key| is_set(key) && !has(&protocols) && !is_for_http(key)) {
                refused.push(format!(
                    "{} provides no protection: no listener uses {name}; configure one, such as \
                     listeners=SASL_SSL://:9092, or remove the setting",
                    source.place(key)
                ));
            }
        }
        for (listener, sasl) in self.listeners.iter().filter_map(|one| Some((one, one.security.sasl.as_ref()?))) {
            let own = OneListener::new(layers, &listener.name);
            if is_set(CLIENT_AUTH) && listener.security.tls.is_some() && own.own(None, CLIENT_AUTH).is_none() {
                let (place, name) = (source.place(CLIENT_AUTH), own.to_write(None, CLIENT_AUTH));
                told.push(format!(
                    "{place} does not apply to listener {}, which uses SASL: set {name} if clients must also present \
                     a certificate, otherwise remove it",
                    listener.name
                ));
            }
            if is_set(JAAS) {
                let (text, is_cause) = self.stray_login(listener, &sasl.mechanisms);
                if is_cause { refused.push(text) } else { told.push(text) }
            }
        }
        let is_for_nobody = self.listeners.iter().all(|listener| listener.security.sasl.is_none());
        let are_asked = source.accounts.are_owners || !has(&[SaslPlaintext, SaslSsl]);
        if source.accounts.are_some() && is_for_nobody && are_asked {
            let cure = "remove listeners, or set it to SASL_SSL://:9092";
            refused
                .push(format!("users are configured, but no listener uses SASL, so they cannot authenticate; {cure}"));
        }
        refused.extend(self.client_auth_without_https());
        if self.roles() == Roles::Controller {
            // A controller-only node has no clients to protect, and often shares the brokers' settings.
            told.append(&mut refused);
        }
        refused.extend(self.node_tls_conflicts());
        told.extend(self.settings_of_nobody());
        told.extend(self.doubts_of_security());
        [refused, told]
    }

    /// Returns the message for a `sasl.jaas.config` without a listener prefix, and whether this listener has no JAAS
    /// config of its own.
    fn stray_login(&self, listener: &Listener, mechanisms: &[Mechanism]) -> (String, bool) {
        let secured = Secured { layers: &self.layers, certificates: None };
        let (own, place) = (OneListener::new(&self.layers, &listener.name), self.layers.source().place(JAAS));
        let has_own = |mechanism: &Mechanism| matches!(secured.jaas(&own, *mechanism), Ok(Some(_)));
        let Some(missing) = mechanisms.iter().find(|mechanism| !has_own(mechanism)) else {
            return (
                format!("{place} applies to no listener; {} has its own JAAS configuration", listener.name),
                false,
            );
        };
        let name = own.to_write(Some(*missing), JAAS);
        let text = format!("{place} applies to no listener: set {name} instead, and likewise for each mechanism");
        (text, !mechanisms.iter().any(has_own))
    }

    /// Returns warnings for security settings whose prefix names an unknown listener.
    fn settings_of_nobody(&self) -> Vec<String> {
        let source = self.layers.source();
        let opened = self.listeners.iter().map(|listener| listener.name.clone());
        let names: Vec<String> = opened.chain(source.controller_names()).collect();
        let is_for_http = |key: &str, listener: &str| {
            key.starts_with("ssl.") && self.over_https().any(|http| http.name.eq_ignore_ascii_case(listener))
        };
        let of_nobody = source.of_listeners.iter().filter(|(name, _)| {
            let (Some(key), Some(listener)) = (own_key(name), listener_of(name)) else { return false };
            !listeners::is_among(&names, listener) && !is_for_http(key.name, listener)
        });
        let names = names.join(", ");
        let told = |(name, setting): (&String, &Setting)| {
            let why = match self.cleartext_http_listener_of(name) {
                Some(http) => format!("{} is not an https:// address", http.service.key),
                None => format!("no listener has that name; the listeners are {names}"),
            };
            format!("{name} ({}) has no effect: {why}", setting.origin)
        };
        of_nobody.map(told).collect()
    }

    /// Settings that require client certificates on an HTTP listener without TLS, which would stay open to every client.
    fn client_auth_without_https(&self) -> Vec<String> {
        let requires = |(name, setting): &(&String, &Setting)| {
            name.ends_with(CLIENT_AUTH) && setting.value.trim().eq_ignore_ascii_case("required")
        };
        let refusal = |(name, setting): (&String, &Setting)| {
            let (key, origin) = (self.cleartext_http_listener_of(name)?.service.key, &setting.origin);
            Some(format!("{name} ({origin}) requires TLS; set {key} to an https:// address, or remove it"))
        };
        self.layers.source().of_listeners.iter().filter(requires).filter_map(refusal).collect()
    }

    /// The HTTP listener without TLS that the setting `listener.name.<listener>.<key>` is meant for, if any.
    fn cleartext_http_listener_of(&self, setting: &str) -> Option<&HttpListener> {
        // A Kafka listener may have the same name.
        let is_kafka = |name: &&str| self.listeners.iter().any(|kafka| kafka.name.eq_ignore_ascii_case(name));
        let name = listener_of(setting).filter(|name| !is_kafka(name))?;
        let mut cleartext = self.http_listeners().filter(|http| http.listener.security.tls.is_none());
        cleartext.find(|http| http.listener.name.eq_ignore_ascii_case(name))
    }

    fn over_https(&self) -> impl Iterator<Item = &Listener> {
        self.http_listeners().map(|http| &*http.listener).filter(|listener| listener.security.tls.is_some())
    }

    /// Returns the security protocols of all configured listeners, whether or not they are opened.
    fn protocols(&self) -> BTreeSet<SecurityProtocol> {
        let opened = self.listeners.iter().map(|listener| listener.security.protocol);
        let listed = self.layers.source().get("listeners").map(|setting| listeners::names(&setting.value));
        let map = reach::protocols(&self.layers).unwrap_or_default();
        let named = listed.into_iter().flatten().filter_map(|name| {
            let protocol = map.get(&name.to_uppercase())?;
            [Ssl, SaslPlaintext, SaslSsl].into_iter().find(|known| known.name() == protocol)
        });
        let of_quorum = self.membership.as_ref().map(|membership| membership.usual.security.protocol);
        opened.chain(named).chain(of_quorum).collect()
    }

    /// Returns warnings for security settings that are valid but probably unintended.
    fn doubts_of_security(&self) -> Vec<String> {
        let (source, mut doubts) = (self.layers.source(), Vec::new());
        let is_seen = |host: &str| !is_loopback_host(host);
        let in_clear = self.listeners.iter().filter(|listener| listener.security.protocol == SaslPlaintext);
        for listener in in_clear.filter(|listener| is_seen(&listener.host)) {
            doubts.push(format!(
                "listener {} uses SASL_PLAINTEXT, so its traffic, including PLAIN passwords, is not encrypted; use \
                 SASL_SSL to encrypt it",
                listener.name
            ));
        }
        for listener in &self.listeners {
            let bearer = listener.security.sasl.as_ref().and_then(|sasl| sasl.bearer.as_ref());
            let warnings = bearer.map(|bearer| bearer.warnings()).unwrap_or_default();
            doubts.extend(warnings.into_iter().map(|warning| format!("listener {}: {warning}", listener.name)));
        }
        let anonymous = "User:ANONYMOUS";
        let is_left_out = self.authorizer.as_ref().is_some_and(|rules| !rules.super_users.contains(anonymous));
        for listener in self.listeners.iter().filter(|one| is_left_out && one.security.protocol == Plaintext) {
            doubts.push(format!(
                "clients of listener {} do not authenticate, so they are {anonymous} and may do only what ACLs allow \
                 that principal",
                listener.name
            ));
        }
        let broker = match self.inter_broker.get("sasl.username") {
            Some(name) => Some(format!("User:{name}")),
            None => self.inter_broker.client.is_empty().then(|| anonymous.to_owned()),
        };
        if let (Some(rules), Some(_), Some(broker)) = (&self.authorizer, &self.membership, broker)
            && !rules.super_users.contains(&broker)
            && self.roles() != Roles::Controller
        {
            doubts.push(format!(
                "the inter-broker principal {broker} is not in super.users, so replication will fail; add it, or \
                 grant it ClusterAction on the cluster"
            ));
        }
        doubts.extend(self.node_security_warnings());
        if self.authorizer.is_none() && source.get("super.users").is_some_and(|setting| !setting.value.is_empty()) {
            doubts.push(format!(
                "{} has no effect because ACLs are disabled; to enable them, set {AUTHORIZER}",
                source.place("super.users")
            ));
        }
        doubts
    }
}
