//! What HTTP listeners ask of their clients: as a rule what the listeners for Kafka's clients ask.

use std::collections::BTreeMap;
use std::sync::Arc;

use security::{Mechanism, PrincipalRules, Secret, TlsSettings};
use state::cluster::SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};

use super::{HttpAddress, HttpListener, HttpLogin};
use crate::config::broker_config::BrokerConfig;
use crate::config::certificates::MadeCertificates;
use crate::config::listener_security::{ListenerSecurity, SaslSettings};
use crate::config::listeners::Listener;
use crate::config::one_listener::OneListener;
use crate::config::secured::{Secured, TRUST, has_store};

const CLIENT_AUTH: &str = "ssl.client.auth";

/// An HTTP listener before it is known what it asks.
pub(in crate::config) struct HttpWish {
    pub(in crate::config) listener: HttpListener,
    pub(in crate::config) address: HttpAddress,
    /// Who has to log in, if a setting says so.
    pub(in crate::config) login: Option<HttpLogin>,
}

impl HttpWish {
    /// Settles it. `made` are certificates that can be made for it, and `kafka` the listeners for Kafka's clients.
    ///
    /// # Errors
    /// A sentence with the missing key.
    pub(in crate::config) fn secure(
        self,
        secured: &Secured<'_>,
        made: MadeCertificates,
        kafka: &[Listener],
    ) -> Result<HttpListener, String> {
        let HttpWish { mut listener, address, login } = self;
        let known_by_certificate: Vec<&Listener> = kafka.iter().filter(|one| secured.asks_certificates(one)).collect();
        let asks = |one: &Listener| one.security.sasl.is_some() || known_by_certificate.contains(&one);
        let usual = if kafka.iter().any(asks) { HttpLogin::Pages } else { HttpLogin::Nothing };
        listener.login = login.unwrap_or(usual);
        let mut security = ListenerSecurity::default();
        if listener.login != HttpLogin::Nothing {
            security.sasl = Some(passwords(kafka));
        }
        if address.has_tls {
            let own = OneListener::new(secured.layers, &listener.listener.name);
            let with_tls = kafka.iter().filter(|one| one.security.tls.is_some());
            let others = known_by_certificate.iter().copied().chain(with_tls);
            let lender = others.map(|one| OneListener::new(secured.layers, &one.name)).find(has_store);
            let store = lender.as_ref().filter(|_| !has_store(&own)).unwrap_or(&own);
            let with_made = Secured { layers: secured.layers, certificates: Some(&made) };
            // Clients are who they are to Kafka's listener, wherever the listener's own certificate is from.
            let judges = || known_by_certificate.iter().map(|one| OneListener::new(secured.layers, &one.name));
            let judge = judges().find(|one| trust(one) == trust(store)).or_else(|| judges().next());
            let judge =
                judge.as_ref().filter(|_| TRUST.iter().all(|key| own.own(None, key).is_none())).unwrap_or(store);
            let tls = TlsSettings::of_server(&|key| match own.own(None, key) {
                // Probes have none, and browsers may.
                None if key == CLIENT_AUTH => (!known_by_certificate.is_empty()).then(|| "requested".to_owned()),
                None if key.starts_with("ssl.truststore.") => with_made.of_tls(judge, key),
                None => with_made.of_tls(store, key),
                said => said,
            });
            security.tls = Some(tls.map_err(|problem| format!("listener {}: {problem}", listener.listener.name))?);
            let rules =
                own.own(None, "ssl.principal.mapping.rules").or_else(|| judge.get("ssl.principal.mapping.rules"));
            security.principal_rules =
                rules.map(|rules| PrincipalRules::parse(&rules)).transpose()?.unwrap_or_default();
            listener.certificates = (!has_store(store)).then_some(made);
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

impl BrokerConfig {
    /// All listeners for HTTP.
    pub(crate) fn http_listeners(&self) -> impl Iterator<Item = &HttpListener> {
        self.http.iter().chain(&self.registry)
    }

    /// Certificates to make before any listener is opened.
    pub(crate) fn made_certificates(&self) -> Option<&MadeCertificates> {
        // Those for HTTP have all names.
        self.http_listeners().find_map(|http| http.certificates.as_ref()).or(self.certificates.as_ref())
    }
}

impl Secured<'_> {
    /// Whether clients are known there by what they show.
    fn asks_certificates(&self, listener: &Listener) -> bool {
        let asked = OneListener::new(self.layers, &listener.name).get(CLIENT_AUTH);
        listener.security.protocol == Ssl && asked.is_some_and(|asked| asked != "none")
    }
}

/// Whose word a listener takes for who a client is.
fn trust(listener: &OneListener<'_>) -> [Option<String>; 2] {
    TRUST.map(|key| listener.get(key))
}

/// Names and passwords are those of the broker, and of every listener that has some of its own.
fn passwords(kafka: &[Listener]) -> SaslSettings {
    let mut plain_users: BTreeMap<String, Secret> = BTreeMap::new();
    let all = kafka.iter().filter_map(|listener| listener.security.sasl.as_ref()).flat_map(|sasl| &sasl.plain_users);
    for (name, password) in all {
        plain_users.entry(name.clone()).or_insert_with(|| password.clone());
    }
    SaslSettings { mechanisms: vec![Mechanism::Plain], plain_users, ..SaslSettings::default() }
}
