//! HTTP listeners and their security settings, which by default follow the Kafka client listeners.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use security::{Mechanism, PrincipalRules, Secret, TlsSettings};
use state::cluster::SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};

use super::cors::CorsConfig;
use super::generated_certificates::GeneratedCertificates;
use super::resolver::{SecurityResolver, has_keystore};
use crate::keys::ssl::{CLIENT_AUTH_KEY, TRUSTSTORE_KEYS};
use crate::sources::listener_settings::ListenerSettings;
use crate::values::http::{HttpAddress, HttpAuthnLevel, HttpService, REGISTRY_SERVICE};
use crate::values::listener_security::{ListenerSecurity, SaslSettings};
use crate::values::listeners::Listener;

/// The address and security settings of an HTTP listener.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpListener {
    pub service: HttpService,
    /// The address and the TLS and SASL settings. If there are SASL settings, HTTP clients must authenticate.
    pub listener: Arc<Listener>,
    /// Whether the listener was configured explicitly. If so, the broker must not start without it.
    pub is_explicit: bool,
    authn_level: HttpAuthnLevel,
    /// Whether this TLS listener also serves plain HTTP, for probes and for logins from this machine.
    pub also_serves_clear_text: bool,
    /// Whether any Kafka listener authenticates its clients, by SASL or by certificate.
    pub has_authenticated_kafka_clients: bool,
    /// Extra host names under which browsers may address this listener, besides the advertised ones.
    pub hosts: Vec<String>,
    pub cors: CorsConfig,
    /// Whether client certificates are accepted only from loopback clients. That is the case unless this listener has
    /// its own trust settings or inherits them from a Kafka listener that remote clients can reach.
    pub has_loopback_only_certificates: bool,
    /// Certificates to generate before the listener opens, if no key store is configured.
    pub certificates: Option<GeneratedCertificates>,
}

impl fmt::Display for HttpListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Listener { host, port, .. } = &*self.listener;
        match host.contains(':') {
            true => write!(f, "[{host}]:{port}"),
            false => write!(f, "{host}:{port}"),
        }
    }
}

impl HttpListener {
    /// Whether authentication is required for endpoints other than health checks and metrics.
    pub fn pages_require_authn(&self) -> bool {
        self.authn_level >= HttpAuthnLevel::Pages
    }

    /// Whether metrics require authentication.
    pub fn metrics_require_authn(&self) -> bool {
        self.authn_level >= HttpAuthnLevel::All
    }

    /// Creates a listener without authentication.
    pub fn unauthenticated(service: HttpService, address: &HttpAddress, is_explicit: bool) -> HttpListener {
        let listener = Arc::new(Listener::new(service.listener_name, &address.host, address.port));
        HttpListener {
            service,
            listener,
            is_explicit,
            authn_level: HttpAuthnLevel::Disabled,
            also_serves_clear_text: false,
            has_authenticated_kafka_clients: false,
            hosts: Vec::new(),
            cors: CorsConfig::default(),
            has_loopback_only_certificates: false,
            certificates: None,
        }
    }

    /// Sets the additional host names that browsers may use.
    pub(crate) fn with_hosts(self, hosts: Vec<String>) -> HttpListener {
        HttpListener { hosts, ..self }
    }
}

/// An HTTP listener whose security settings are not yet resolved.
pub(crate) struct UnresolvedHttpListener {
    pub listener: HttpListener,
    pub address: HttpAddress,
    /// The authentication level, if configured explicitly.
    pub(crate) authn_level: Option<HttpAuthnLevel>,
}

impl UnresolvedHttpListener {
    /// Resolves the security settings, whose defaults come from `kafka`, the Kafka client listeners. `generated`
    /// supplies certificates if no key store is configured.
    ///
    /// # Errors
    /// A message that names the missing config key.
    pub(crate) fn resolve_security(
        self,
        resolver: &SecurityResolver<'_>,
        generated: GeneratedCertificates,
        kafka: &[Listener],
    ) -> Result<HttpListener, String> {
        let UnresolvedHttpListener { mut listener, address, authn_level } = self;
        let mut mtls_listeners: Vec<&Listener> =
            kafka.iter().filter(|candidate| resolver.uses_client_certificates(candidate)).collect();
        listener.has_authenticated_kafka_clients =
            kafka.iter().any(|candidate| resolver.authenticates_clients(candidate));
        let default_level =
            if listener.has_authenticated_kafka_clients { HttpAuthnLevel::Pages } else { HttpAuthnLevel::Disabled };
        listener.authn_level = authn_level.unwrap_or(default_level);
        let mut security = ListenerSecurity::default();
        if listener.authn_level != HttpAuthnLevel::Disabled {
            security.sasl = Some(SaslSettings::for_http(kafka.iter()));
        }
        if listener.service == REGISTRY_SERVICE {
            listener.cors = CorsConfig::read(resolver.layers);
            listener.hosts.extend(resolver.layers.list("ottla.registry.hosts"));
        }
        // A password that Kafka clients protect must not cross the network in clear text, unless `http://` asks for that.
        listener.also_serves_clear_text = address.has_tls.is_none()
            && security.sasl.is_some()
            && !listener.listener.is_loopback_only()
            && kafka.iter().any(|candidate| candidate.security.tls.is_some());
        if address.has_tls.unwrap_or(listener.also_serves_clear_text) {
            // The CA of a loopback-only Kafka listener must not authenticate remote clients. So if any mTLS listener is
            // reachable remotely, inherit settings only from the reachable ones.
            let is_reachable = |candidate: &&Listener| !candidate.is_loopback_only();
            let has_reachable = mtls_listeners.iter().any(is_reachable);
            mtls_listeners.retain(|candidate| !has_reachable || is_reachable(candidate));
            let http_settings = ListenerSettings::new(resolver.layers, &listener.listener.name);
            let with_tls = kafka.iter().filter(|candidate| candidate.security.tls.is_some());
            let tls_listeners = mtls_listeners.iter().copied().chain(with_tls);
            let keystore_source = tls_listeners
                .map(|candidate| ListenerSettings::new(resolver.layers, &candidate.name))
                .find(has_keystore);
            let keystore_settings =
                keystore_source.as_ref().filter(|_| !has_keystore(&http_settings)).unwrap_or(&http_settings);
            let with_generated = SecurityResolver { layers: resolver.layers, certificates: Some(&generated) };
            // Use the Kafka listener's trust store, wherever the server certificate comes from, so that a client gets
            // the same principal over HTTP as on that listener.
            let trust_sources =
                || mtls_listeners.iter().map(|candidate| ListenerSettings::new(resolver.layers, &candidate.name));
            let trust_source = trust_sources()
                .find(|candidate| truststore_settings(candidate) == truststore_settings(keystore_settings))
                .or_else(|| trust_sources().next());
            let trust_source = trust_source
                .as_ref()
                .filter(|_| TRUSTSTORE_KEYS.iter().all(|key| http_settings.get_prefixed(None, key).is_none()))
                .unwrap_or(keystore_settings);
            let has_own_trust = TRUSTSTORE_KEYS
                .iter()
                .chain(&[CLIENT_AUTH_KEY])
                .any(|key| http_settings.get_prefixed(None, key).is_some());
            listener.has_loopback_only_certificates = !(has_reachable || has_own_trust);
            let tls = TlsSettings::for_server(&|key| match http_settings.get_prefixed(None, key) {
                // Request client certificates but do not require them: a browser may have a certificate, but health
                // probes have none.
                None if key == CLIENT_AUTH_KEY => (!mtls_listeners.is_empty()).then(|| "requested".to_owned()),
                None if key.starts_with("ssl.truststore.") => with_generated.tls_setting(trust_source, key),
                None => with_generated.tls_setting(keystore_settings, key),
                configured => configured,
            });
            security.tls = Some(tls.map_err(|problem| format!("listener {}: {problem}", listener.listener.name))?);
            let rules = http_settings
                .get_prefixed(None, "ssl.principal.mapping.rules")
                .or_else(|| trust_source.get("ssl.principal.mapping.rules"));
            security.principal_rules =
                rules.map(|rules| PrincipalRules::parse(&rules)).transpose()?.unwrap_or_default();
            listener.certificates = (!has_keystore(keystore_settings)).then_some(generated);
        }
        security.protocol = match (security.tls.is_some(), security.sasl.is_some()) {
            (false, false) => Plaintext,
            (false, true) => SaslPlaintext,
            (true, false) => Ssl,
            (true, true) => SaslSsl,
        };
        Arc::make_mut(&mut listener.listener).security = Arc::new(security);
        Ok(listener)
    }
}

impl SecurityResolver<'_> {
    pub(super) fn authenticates_clients(&self, listener: &Listener) -> bool {
        listener.security.sasl.is_some() || self.uses_client_certificates(listener)
    }

    /// Whether the listener authenticates clients by certificate.
    fn uses_client_certificates(&self, listener: &Listener) -> bool {
        let client_auth = ListenerSettings::new(self.layers, &listener.name).get(CLIENT_AUTH_KEY);
        listener.security.protocol == Ssl && client_auth.is_some_and(|client_auth| client_auth != "none")
    }
}

/// Returns the listener's trust store settings.
fn truststore_settings(listener: &ListenerSettings<'_>) -> [Option<String>; 2] {
    TRUSTSTORE_KEYS.map(|key| listener.get(key))
}

impl SaslSettings {
    /// The settings for HTTP Basic authentication: PLAIN, with the accounts that the listeners in `kafka` define.
    pub fn for_http<'a>(kafka: impl Iterator<Item = &'a Listener>) -> SaslSettings {
        let mut plain_users: BTreeMap<String, Secret> = BTreeMap::new();
        let listener_users =
            kafka.filter_map(|listener| listener.security.sasl.as_ref()).flat_map(|sasl| &sasl.plain_users);
        for (name, password) in listener_users {
            plain_users.entry(name.clone()).or_insert_with(|| password.clone());
        }
        SaslSettings { mechanisms: vec![Mechanism::Plain], plain_users, ..SaslSettings::default() }
    }
}

#[cfg(test)]
mod tests {
    use crate::resolved::broker_config::BrokerConfig;
    use crate::sources::layers::Layers;
    use crate::{ConfigInput, ConfigSource};

    fn load(settings: &[&str]) -> (BrokerConfig, Vec<String>) {
        let stores = ["ssl.keystore.location=/own.pem", "ssl.truststore.location=/ca.pem"];
        let set = stores.iter().chain(settings).map(|text| (*text).to_owned()).collect();
        let (source, warnings) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        (BrokerConfig::build(Layers::static_config(&source)).unwrap(), warnings)
    }

    #[test]
    fn remote_logins_use_tls_if_kafka_clients_do_unless_the_address_has_a_scheme() {
        let modes = |settings: &[&str]| {
            let (config, _) = load(&[settings, &["ottla.users=a:b"]].concat());
            let mode = |http: &super::HttpListener| (http.listener.security.tls.is_some(), http.also_serves_clear_text);
            config.http_listeners().map(mode).collect::<Vec<_>>()
        };
        let (both, only_tls, only_clear) = ((true, true), (true, false), (false, false));
        assert_eq!(modes(&["listeners=SASL_SSL://:9092", "ottla.http.listener=:80"]), [both, both]);
        let schemes = ["ottla.http.listener=https://:8080", "ottla.registry.listener=http://:8081"];
        assert_eq!(modes(&["listeners=SASL_SSL://:9092", schemes[0], schemes[1]]), [only_tls, only_clear]);
        assert_eq!(modes(&["listeners=SASL_SSL://127.0.0.1:9092"]), [only_clear; 2]);
        let without_tls = BrokerConfig::for_tests(&["listeners=SASL_PLAINTEXT://:9092", "ottla.users=a:b"]);
        assert!(without_tls.http_listeners().all(|http| http.listener.security.tls.is_none()));
    }

    #[test]
    fn loopback_only_listener_ca_does_not_authenticate_remote_http_clients() {
        let is_local = |listeners: &str| {
            let (config, _) = load(&[listeners, "ssl.client.auth=required", "ottla.http.listener=https://:8080"]);
            config.http.unwrap().has_loopback_only_certificates
        };
        assert!(is_local("listeners=SSL://127.0.0.1:9092") && !is_local("listeners=SSL://:9092"));
    }
}
