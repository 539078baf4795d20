//! Detects security settings that have no effect as configured. Accepting them silently would make the broker look
//! protected when it is not.

use std::collections::BTreeSet;

use client::health::is_loopback_host;
use ordered::CollectOrdered;
use security::Mechanism;
use state::cluster::SecurityProtocol;
use state::cluster::SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};

use crate::keys::key_table;
use crate::keys::per_listener::{listener_name, per_listener_key};
use crate::keys::sasl::JAAS_KEY;
use crate::keys::ssl::{CLIENT_AUTH_KEY, KEYSTORE_KEYS};
use crate::resolved::broker_config::BrokerConfig;
use crate::resolved::network_config;
use crate::security::authz::AUTHORIZER_SETTING;
use crate::security::http_listener::HttpListener;
use crate::security::resolver::SecurityResolver;
use crate::sources::listener_settings::ListenerSettings;
use crate::sources::roles::Roles;
use crate::sources::setting::{Origin, Setting};
use crate::values::listeners::{self, Listener};

/// The problems found in the security settings.
pub(crate) struct SecurityFindings {
    /// Problems that prevent startup.
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
}

impl BrokerConfig {
    pub(crate) fn check_security(&self) -> SecurityFindings {
        let (layers, source, mut errors, mut warnings) = (&self.layers, self.layers.source(), Vec::new(), Vec::new());
        // Values implied by a container image's conventions do not count as set. Neither do default values, because
        // some config files list every default.
        let is_set = |key: &str| {
            let setting = source.get(key).filter(|setting| !matches!(setting.origin, Origin::ImageConvention(_)));
            let default = key_table::broker_key(key).and_then(|key| key.default).unwrap_or_default();
            setting.is_some_and(|setting| !["", "none", default].contains(&setting.value.trim()))
        };
        let protocols = self.protocols();
        let uses_any = |candidates: &[SecurityProtocol]| candidates.iter().any(|protocol| protocols.contains(protocol));
        let is_for_http = |key: &str| KEYSTORE_KEYS.contains(&key) && self.https_listeners().next().is_some();
        for (keys, protocols, name) in [
            (&KEYSTORE_KEYS[..], [Ssl, SaslSsl], "SSL or SASL_SSL"),
            (&[CLIENT_AUTH_KEY], [Ssl, SaslSsl], "SSL or SASL_SSL"),
            (&["sasl.enabled.mechanisms", JAAS_KEY], [SaslPlaintext, SaslSsl], "SASL_SSL or SASL_PLAINTEXT"),
        ] {
            for key in keys.iter().filter(|key| is_set(key) && !uses_any(&protocols) && !is_for_http(key)) {
                errors.push(format!(
                    "{} provides no protection: no listener uses {name}; configure one, such as \
                     listeners=SASL_SSL://:9092, or remove the setting",
                    source.name_with_origin(key)
                ));
            }
        }
        for (listener, sasl) in
            self.listeners.iter().filter_map(|listener| Some((listener, listener.security.sasl.as_ref()?)))
        {
            let listener_settings = ListenerSettings::new(layers, &listener.name);
            if is_set(CLIENT_AUTH_KEY)
                && listener.security.tls.is_some()
                && listener_settings.get_prefixed(None, CLIENT_AUTH_KEY).is_none()
            {
                let (origin, name) =
                    (source.name_with_origin(CLIENT_AUTH_KEY), listener_settings.display_name(None, CLIENT_AUTH_KEY));
                warnings.push(format!(
                    "{origin} does not apply to listener {}, which uses SASL: set {name} if clients must also present \
                     a certificate, otherwise remove it",
                    listener.name
                ));
            }
            if is_set(JAAS_KEY) {
                let (text, is_fatal) = self.unprefixed_jaas_message(listener, &sasl.mechanisms);
                if is_fatal { errors.push(text) } else { warnings.push(text) }
            }
        }
        let has_no_sasl = self.listeners.iter().all(|listener| listener.security.sasl.is_none());
        let expects_sasl = source.accounts.enables_secure_defaults || !uses_any(&[SaslPlaintext, SaslSsl]);
        if source.accounts.has_any() && has_no_sasl && expects_sasl {
            let remedy = "remove listeners, or set it to SASL_SSL://:9092";
            errors.push(format!(
                "users are configured, but no listener uses SASL, so they cannot authenticate; {remedy}"
            ));
        }
        errors.extend(self.client_auth_without_https());
        if self.roles() == Roles::Controller {
            // Report the errors only as warnings: a controller-only node has no clients to protect, and often shares
            // the brokers' settings.
            warnings.append(&mut errors);
        }
        errors.extend(self.node_tls_conflicts());
        warnings.extend(self.unknown_listener_warnings());
        warnings.extend(self.security_warnings());
        SecurityFindings { errors, warnings }
    }

    /// Returns the message that reports a `sasl.jaas.config` without a listener prefix, which has no effect. Also
    /// returns true if `listener` has no JAAS config of its own for any of `mechanisms`.
    fn unprefixed_jaas_message(&self, listener: &Listener, mechanisms: &[Mechanism]) -> (String, bool) {
        let resolver = SecurityResolver { layers: &self.layers, certificates: None };
        let (listener_settings, origin) =
            (ListenerSettings::new(&self.layers, &listener.name), self.layers.source().name_with_origin(JAAS_KEY));
        let has_own = |mechanism: &Mechanism| matches!(resolver.jaas(&listener_settings, *mechanism), Ok(Some(_)));
        let Some(missing) = mechanisms.iter().find(|mechanism| !has_own(mechanism)) else {
            return (
                format!("{origin} applies to no listener; {} has its own JAAS configuration", listener.name),
                false,
            );
        };
        let name = listener_settings.display_name(Some(*missing), JAAS_KEY);
        let text = format!("{origin} applies to no listener: set {name} instead, and likewise for each mechanism");
        (text, !mechanisms.iter().any(has_own))
    }

    /// Returns warnings for security settings whose prefix names an unknown listener.
    fn unknown_listener_warnings(&self) -> Vec<String> {
        let source = self.layers.source();
        let opened = self.listeners.iter().map(|listener| listener.name.clone());
        let names: Vec<String> = opened.chain(source.controller_names()).collect();
        let is_for_http = |key: &str, listener: &str| {
            key.starts_with("ssl.") && self.https_listeners().any(|http| http.name.eq_ignore_ascii_case(listener))
        };
        let orphaned = source.listener_settings.iter().filter(|(name, _)| {
            let (Some(key), Some(listener)) = (per_listener_key(name), listener_name(name)) else { return false };
            !listeners::contains_name(&names, listener) && !is_for_http(key.name, listener)
        });
        let names = names.join(", ");
        let warning = |(name, setting): (&String, &Setting)| {
            let reason = match self.cleartext_http_listener_for(name) {
                Some(http) => format!("{} is not an https:// address", http.service.key),
                None => format!("no listener has that name; the listeners are {names}"),
            };
            format!("{name} ({}) has no effect: {reason}", setting.origin)
        };
        orphaned.map(warning).collect()
    }

    /// Returns an error for each setting that requires client certificates on an HTTP listener without TLS, because
    /// that listener would stay open to every client.
    fn client_auth_without_https(&self) -> Vec<String> {
        let requires = |(name, setting): &(&String, &Setting)| {
            name.ends_with(CLIENT_AUTH_KEY) && setting.value.trim().eq_ignore_ascii_case("required")
        };
        let error = |(name, setting): (&String, &Setting)| {
            let (key, origin) = (self.cleartext_http_listener_for(name)?.service.key, &setting.origin);
            Some(format!("{name} ({origin}) requires TLS; set {key} to an https:// address, or remove it"))
        };
        self.layers.source().listener_settings.iter().filter(requires).filter_map(error).collect()
    }

    /// The HTTP listener without TLS that the setting `listener.name.<listener>.<key>` is meant for, if any.
    fn cleartext_http_listener_for(&self, setting: &str) -> Option<&HttpListener> {
        // If a Kafka listener has the same name, the setting is meant for that listener.
        let is_kafka = |name: &&str| self.listeners.iter().any(|kafka| kafka.name.eq_ignore_ascii_case(name));
        let name = listener_name(setting).filter(|name| !is_kafka(name))?;
        let mut cleartext =
            self.http_listeners().filter(|http| http.listener.security.tls.is_none() || http.also_serves_clear_text);
        cleartext.find(|http| http.listener.name.eq_ignore_ascii_case(name))
    }

    fn https_listeners(&self) -> impl Iterator<Item = &Listener> {
        self.http_listeners().map(|http| &*http.listener).filter(|listener| listener.security.tls.is_some())
    }

    /// Returns the security protocols of all configured listeners, whether or not they are opened.
    fn protocols(&self) -> BTreeSet<SecurityProtocol> {
        let opened = self.listeners.iter().map(|listener| listener.security.protocol);
        let listed = self.layers.source().get("listeners").map(|setting| listeners::names(&setting.value));
        let map = network_config::protocols(&self.layers).unwrap_or_default();
        let named = listed.into_iter().flatten().filter_map(|name| {
            let protocol = map.get(&name.to_uppercase())?;
            [Ssl, SaslPlaintext, SaslSsl].into_iter().find(|known| known.name() == protocol)
        });
        let quorum_protocol = self.membership.as_ref().map(|membership| membership.default_listener.security.protocol);
        opened.chain(named).chain(quorum_protocol).collect_set()
    }

    /// Returns warnings for security settings that are valid but probably unintended.
    fn security_warnings(&self) -> Vec<String> {
        let (source, mut messages) = (self.layers.source(), Vec::new());
        let is_remote = |host: &str| !is_loopback_host(host);
        let cleartext = self.listeners.iter().filter(|listener| listener.security.protocol == SaslPlaintext);
        for listener in cleartext.filter(|listener| is_remote(&listener.host)) {
            messages.push(format!(
                "listener {} uses SASL_PLAINTEXT, so its traffic, including PLAIN passwords, is not encrypted; use \
                 SASL_SSL to encrypt it",
                listener.name
            ));
        }
        for listener in &self.listeners {
            let bearer = listener.security.sasl.as_ref().and_then(|sasl| sasl.bearer.as_ref());
            let warnings = bearer.map(|bearer| bearer.warnings()).unwrap_or_default();
            messages.extend(warnings.into_iter().map(|warning| format!("listener {}: {warning}", listener.name)));
        }
        let anonymous = "User:ANONYMOUS";
        let restricts_anonymous =
            self.authorizer.as_ref().is_some_and(|authorizer| !authorizer.super_users.contains(anonymous));
        for listener in
            self.listeners.iter().filter(|listener| restricts_anonymous && listener.security.protocol == Plaintext)
        {
            messages.push(format!(
                "clients of listener {} do not authenticate, so they are {anonymous} and may do only what ACLs allow \
                 that principal",
                listener.name
            ));
        }
        let broker_principal = match self.inter_broker_security.get("sasl.username") {
            Some(name) => Some(format!("User:{name}")),
            None => self.inter_broker_security.client_settings.is_empty().then(|| anonymous.to_owned()),
        };
        if let (Some(authorizer), Some(_), Some(broker_principal)) =
            (&self.authorizer, &self.membership, broker_principal)
            && !authorizer.super_users.contains(&broker_principal)
            && self.roles() != Roles::Controller
        {
            messages.push(format!(
                "the inter-broker principal {broker_principal} is not in super.users, so replication will fail; add it, or \
                 grant it ClusterAction on the cluster"
            ));
        }
        messages.extend(self.node_security_warnings());
        if self.authorizer.is_none() && source.get("super.users").is_some_and(|setting| !setting.value.is_empty()) {
            messages.push(format!(
                "{} has no effect because ACLs are disabled; to enable them, set {AUTHORIZER_SETTING}",
                source.name_with_origin("super.users")
            ));
        }
        messages
    }
}
