//! Derives each listener's TLS and SASL settings, and the credentials that nodes use with each other. An incomplete
//! setup is rejected with the exact name of the missing key.

use std::collections::BTreeMap;
use std::sync::Arc;

use ordered::CollectOrdered;
use security::{BearerSettings, JaasModule, Mechanism, PrincipalRules, Secret, TlsSettings, parse_jaas};
use state::cluster::SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};

use super::generated_certificates::GeneratedCertificates;
use super::peer_security::PeerSecurity;
use crate::keys::sasl::JAAS_KEY;
use crate::keys::ssl::{KEYSTORE_KEYS, TRUSTSTORE_KEYS};
use crate::sources::accounts::{Account, Accounts};
use crate::sources::layers::Layers;
use crate::sources::listener_settings::ListenerSettings;
use crate::values::listener_security::{ListenerSecurity, SaslSettings};
use crate::values::listeners::Listener;

const MECHANISMS_KEY: &str = "sasl.enabled.mechanisms";
/// The default mechanisms if accounts are configured.
const DEFAULT_MECHANISMS: [Mechanism; 3] = [Mechanism::ScramSha512, Mechanism::ScramSha256, Mechanism::Plain];
/// The TLS keys of a listener that also apply to the broker's outbound connections.
const CLIENT_TLS_KEYS: &[&str] = &[
    "ssl.certificate.location",
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.location",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.protocol",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// The keys with which a broker obtains an OAuth token.
const OAUTH_CLIENT_KEYS: &[&str] = &[
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.token.endpoint.url",
];

/// Reads the security settings of listeners.
pub(crate) struct SecurityResolver<'a> {
    pub layers: &'a Layers,
    /// The automatically generated certificates for listeners without a key store; `None` if generation is disabled.
    pub certificates: Option<&'a GeneratedCertificates>,
}

impl SecurityResolver<'_> {
    /// Fills in the TLS and SASL settings that the listener's protocol requires.
    ///
    /// # Errors
    /// A message that names the missing key.
    pub(crate) fn resolve_listener(&self, listener: &mut Listener) -> Result<(), String> {
        let protocol = listener.security.protocol;
        if protocol == Plaintext {
            return Ok(());
        }
        let (has_tls, has_sasl) = (matches!(protocol, Ssl | SaslSsl), matches!(protocol, SaslPlaintext | SaslSsl));
        let settings = ListenerSettings::new(self.layers, &listener.name);
        let read = || {
            let rules =
                settings.get("ssl.principal.mapping.rules").map(|rules| PrincipalRules::parse(&rules)).transpose()?;
            Ok(ListenerSecurity {
                protocol,
                tls: if has_tls { Some(self.tls(&settings, has_sasl)?) } else { None },
                principal_rules: rules.unwrap_or_default(),
                sasl: if has_sasl { Some(self.sasl(&settings)?) } else { None },
            })
        };
        let security = read().map_err(|problem: String| format!("listener {}: {problem}", listener.name))?;
        listener.security = Arc::new(security);
        Ok(())
    }

    /// Like `resolve_listener`, for a quorum listener that is not in `listeners`. It requires no server-side SASL
    /// settings, because nodes use their SASL credentials only as a shared secret, and a Kafka broker's configuration
    /// would not have such settings for this listener either.
    ///
    /// # Errors
    /// A message that names the missing key.
    pub(crate) fn resolve_default_quorum_listener(&self, listener: &mut Listener) -> Result<(), String> {
        let (protocol, settings) = (listener.security.protocol, ListenerSettings::new(self.layers, &listener.name));
        let has_sasl = matches!(protocol, SaslPlaintext | SaslSsl);
        let tls = matches!(protocol, Ssl | SaslSsl).then(|| self.tls(&settings, has_sasl)).transpose();
        let tls = tls.map_err(|problem| format!("listener {}: {problem}", listener.name))?;
        let sasl = has_sasl.then(SaslSettings::default);
        listener.security = Arc::new(ListenerSecurity { protocol, tls, sasl, ..ListenerSecurity::default() });
        Ok(())
    }

    fn tls(&self, settings: &ListenerSettings<'_>, has_sasl: bool) -> Result<TlsSettings, String> {
        TlsSettings::for_server(&|key| match key {
            // As in Kafka, a SASL listener asks for client certificates only if `ssl.client.auth` is set with that
            // listener's prefix.
            "ssl.client.auth" if has_sasl => settings.get_prefixed(None, key),
            _ => self.tls_setting(settings, key),
        })
    }

    /// Whether the listener uses a generated certificate.
    pub(super) fn uses_generated_certificate(&self, listener: &Listener) -> bool {
        let settings = ListenerSettings::new(self.layers, &listener.name);
        self.certificates.is_some() && listener.security.tls.is_some() && !has_keystore(&settings)
    }

    /// Returns a TLS setting. If the listener has no key store, the settings of the automatically generated
    /// certificates apply, but they do not replace a configured trust store.
    pub(super) fn tls_setting(&self, settings: &ListenerSettings<'_>, key: &str) -> Option<String> {
        let generated = self.certificates.filter(|_| !has_keystore(settings));
        let has_trust = TRUSTSTORE_KEYS.iter().any(|key| settings.get(key).is_some());
        match generated.and_then(|generated| generated.setting(key)) {
            Some(setting) if !(has_trust && key.starts_with("ssl.truststore.")) => Some(setting),
            _ => settings.get(key),
        }
    }

    fn sasl(&self, settings: &ListenerSettings<'_>) -> Result<SaslSettings, String> {
        let (accounts, mechanisms) = (&self.layers.source().accounts, self.mechanisms(settings)?);
        let mut plain_users = BTreeMap::new();
        for mechanism in &mechanisms {
            let module = self.jaas(settings, *mechanism)?;
            if *mechanism == Mechanism::Plain {
                plain_users = module.map(|module| module.users()).unwrap_or_default();
                // Drop users with an empty password: `user_alice=""` is an unfilled template, not an account without a
                // password.
                plain_users.retain(|_, password| !password.reveal().is_empty());
            }
        }
        if mechanisms.contains(&Mechanism::Plain) && plain_users.is_empty() && !accounts.has_any() {
            let key = settings.display_name(Some(Mechanism::Plain), JAAS_KEY);
            return Err(format!(
                "PLAIN has no users; set {key}=org.apache.kafka.common.security.plain.PlainLoginModule required \
                 user_alice=\"PASSWORD\"; or list users in ottla.users"
            ));
        }
        let bearer = Mechanism::OAuthBearer;
        let ms = |text: String| text.trim().parse::<u64>().unwrap_or(0);
        let mechanism_lifetimes = mechanisms.iter().filter_map(|mechanism| {
            Some((*mechanism, ms(settings.get_prefixed(Some(*mechanism), "connections.max.reauth.ms")?)))
        });
        let defaults = SaslSettings::default();
        Ok(SaslSettings {
            plain_users,
            bearer: match mechanisms.contains(&bearer) {
                true => Some(BearerSettings::read(&|key| match key {
                    JAAS_KEY => settings.get_prefixed(Some(bearer), key),
                    _ => settings.for_mechanism(bearer, key),
                })?),
                false => None,
            },
            session_max_ms: settings.get("connections.max.reauth.ms").map(ms).filter(|ms| *ms > 0),
            session_max_ms_by_mechanism: mechanism_lifetimes.collect_map(),
            receive_max_bytes: settings
                .get("sasl.server.max.receive.size")
                .and_then(|text| text.trim().parse().ok())
                .unwrap_or(defaults.receive_max_bytes),
            mechanisms,
        })
    }

    fn mechanisms(&self, settings: &ListenerSettings<'_>) -> Result<Vec<Mechanism>, String> {
        let Some(listed) = settings.get(MECHANISMS_KEY) else {
            if self.layers.source().accounts.has_any() {
                return Ok(DEFAULT_MECHANISMS.into());
            }
            return Err(format!(
                "a listener uses SASL, but neither OTTLA_USERS nor {MECHANISMS_KEY} is set; list users in ottla.users, or set \
                 {MECHANISMS_KEY}=SCRAM-SHA-512,PLAIN, because Kafka's default, GSSAPI, is not supported"
            ));
        };
        let mut mechanisms = Vec::new();
        for name in listed.split(',').filter(|name| !name.trim().is_empty()) {
            let mechanism: Mechanism = name.parse().map_err(|problem| format!("{MECHANISMS_KEY}: {problem}"))?;
            if !mechanisms.contains(&mechanism) {
                mechanisms.push(mechanism);
            }
        }
        Ok(mechanisms)
    }

    /// Returns the JAAS entry for a mechanism: the listener's own, or else the one in the JAAS file.
    pub(crate) fn jaas(
        &self,
        settings: &ListenerSettings<'_>,
        mechanism: Mechanism,
    ) -> Result<Option<JaasModule>, String> {
        if let Some(text) = settings.get_prefixed(Some(mechanism), JAAS_KEY) {
            let parsed = parse_jaas(&text).and_then(|module| module.check(mechanism).map(|()| module));
            return parsed
                .map(Some)
                .map_err(|problem| format!("{}: {problem}", settings.full_name(Some(mechanism), JAAS_KEY)));
        }
        let entries = &self.layers.source().jaas_entries;
        let modules = entries.get(&format!("{}.KafkaServer", settings.name())).or_else(|| entries.get("KafkaServer"));
        let matching = modules.into_iter().flatten().filter(|module| module.check(mechanism).is_ok()).cloned();
        // Merge the login modules as Kafka does: each option comes from the first module that sets it.
        Ok(matching.reduce(|mut first, next| {
            for (key, value) in next.options {
                first.options.entry(key).or_insert(value);
            }
            first
        }))
    }

    /// Returns the client settings for connecting to the same listener on other brokers.
    ///
    /// # Errors
    /// A message that names the missing key.
    pub(crate) fn inter_broker_security(&self, listener: &Listener, has_secret: bool) -> Result<PeerSecurity, String> {
        let key = "sasl.mechanism.inter.broker.protocol";
        let mut client_settings = self.client_settings(listener);
        let Some(sasl) = &listener.security.sasl else { return Ok(PeerSecurity { client_settings }) };
        let settings = ListenerSettings::new(self.layers, &listener.name);
        if settings.broker_wide(key).as_deref() == Some(Mechanism::OAuthBearer.name()) {
            let values =
                OAUTH_CLIENT_KEYS.iter().filter_map(|key| Some(((*key).to_owned(), Secret::new(settings.get(key)?))));
            client_settings.extend(values);
            client_settings.extend(
                settings
                    .get_prefixed(Some(Mechanism::OAuthBearer), JAAS_KEY)
                    .map(|text| (JAAS_KEY.to_owned(), Secret::new(text))),
            );
            client_settings.insert("sasl.mechanism".into(), Secret::new(Mechanism::OAuthBearer.name()));
            return Ok(PeerSecurity { client_settings });
        }
        let Some(credentials) =
            self.credentials(listener, key, |accounts| accounts.inter_broker.clone(), has_secret)?
        else {
            return Ok(PeerSecurity { client_settings });
        };
        let (mechanism, (user, password)) = credentials;
        if !sasl.mechanisms.contains(&mechanism) {
            return Err(format!(
                "{key}={mechanism} is not in {MECHANISMS_KEY} of listener {}; add it there",
                listener.name
            ));
        }
        let listed = sasl.plain_users.get(&user).filter(|_| mechanism == Mechanism::Plain);
        let expected_password = listed.or_else(|| self.layers.source().accounts.users.get(&user));
        if expected_password.is_some_and(|expected_password| *expected_password != password) {
            return Err(format!(
                "brokers authenticate on listener {} as {user}, but that user has a different password there: use the \
                 same password, or give the brokers a separate user",
                listener.name
            ));
        }
        client_settings.insert("sasl.mechanism".into(), Secret::new(mechanism.name()));
        client_settings.insert("sasl.username".into(), Secret::new(user));
        client_settings.insert("sasl.password".into(), password);
        Ok(PeerSecurity { client_settings })
    }

    /// Returns the client settings for connecting to controllers, and the shared credentials (`user:password`) if any
    /// are configured.
    ///
    /// # Errors
    /// A message that names the missing key.
    pub(crate) fn controller_security(
        &self,
        listener: &Listener,
        has_secret: bool,
    ) -> Result<(PeerSecurity, Option<String>), String> {
        let mut client_settings = self.client_settings(listener);
        if !client_settings.is_empty() {
            // Drop SASL from the protocol: on the quorum listener, nodes authenticate by proving that they know a
            // shared secret.
            let protocol = if listener.security.tls.is_some() { Ssl } else { Plaintext };
            client_settings.insert("security.protocol".into(), Secret::new(protocol.name()));
        }
        let peers = PeerSecurity { client_settings };
        if listener.security.sasl.is_none() {
            return Ok((peers, None));
        }
        let key = "sasl.mechanism.controller.protocol";
        let credentials = self.credentials(listener, key, |accounts| accounts.controllers.clone(), has_secret);
        // With `ottla.cluster.secret`, the SASL credentials are optional: they are needed only to authenticate to nodes
        // that do not have that secret yet.
        let credentials = if has_secret { credentials.unwrap_or_default() } else { credentials? };
        Ok((peers, credentials.map(|(_, (user, password))| format!("{user}:{}", password.reveal()))))
    }

    /// Returns the client settings for a health check of this broker's own listener. The server certificate is not
    /// verified, because the peer is the local broker.
    pub(crate) fn health_check_security(&self, listener: &Listener) -> PeerSecurity {
        let mut client_settings = self.client_settings(listener);
        let settings = ListenerSettings::new(self.layers, &listener.name);
        let sends_certificate = settings.get("ssl.client.auth").is_some_and(|client_auth| client_auth != "none");
        client_settings
            .retain(|key, _| !key.starts_with("ssl.truststore.") && (sends_certificate || !is_keystore_key(key)));
        if listener.security.tls.is_some() {
            client_settings.insert("enable.ssl.certificate.verification".into(), Secret::new("false"));
        }
        PeerSecurity { client_settings }
    }

    /// Returns the protocol and TLS settings for a client of the listener, without SASL credentials. Empty for
    /// PLAINTEXT.
    fn client_settings(&self, listener: &Listener) -> BTreeMap<String, Secret> {
        let protocol = listener.security.protocol;
        if protocol == Plaintext {
            return BTreeMap::new();
        }
        let settings = ListenerSettings::new(self.layers, &listener.name);
        let keys = CLIENT_TLS_KEYS.iter().filter(|_| listener.security.tls.is_some());
        let tls_settings =
            keys.filter_map(|key| Some(((*key).to_owned(), Secret::new(self.tls_setting(&settings, key)?))));
        tls_settings.chain([("security.protocol".to_owned(), Secret::new(protocol.name()))]).collect_map()
    }

    /// Returns the mechanism and account with which nodes authenticate to each other, or `None` to use credentials
    /// derived from the cluster secret.
    fn credentials(
        &self,
        listener: &Listener,
        key: &'static str,
        fallback_account: impl Fn(&Accounts) -> Option<Account>,
        has_secret: bool,
    ) -> Result<Option<(Mechanism, Account)>, String> {
        let settings = ListenerSettings::new(self.layers, &listener.name);
        let Some(name) = settings.broker_wide(key) else {
            if has_secret {
                return Ok(None);
            }
            return Err(format!(
                "nodes have no credentials to authenticate to each other on listener {}: set ottla.cluster.secret to \
                 the same value on every node, or set {key} to SCRAM-SHA-512 or PLAIN",
                listener.name
            ));
        };
        let mechanism: Mechanism = name.parse().map_err(|problem| format!("{key}: {problem}"))?;
        if mechanism == Mechanism::OAuthBearer {
            return Err(format!("{key}: controllers support only SCRAM-SHA-512, SCRAM-SHA-256 and PLAIN"));
        }
        let module = self.jaas(&settings, mechanism)?;
        let from_jaas = module.as_ref().and_then(|module| {
            Some((module.option("username")?.reveal().to_owned(), module.option("password")?.clone()))
        });
        match from_jaas.or_else(|| fallback_account(&self.layers.source().accounts)) {
            Some(account) => Ok(Some((mechanism, account))),
            None if has_secret => Ok(None),
            None => Err(format!(
                "{} has no credentials for nodes to authenticate to each other: add username=\"NAME\" \
                 password=\"PASSWORD\", or set ottla.cluster.secret to the same value on every node",
                settings.display_name(Some(mechanism), JAAS_KEY)
            )),
        }
    }
}

fn is_keystore_key(key: &str) -> bool {
    ["ssl.keystore.", "ssl.key.", "ssl.certificate."].iter().any(|family| key.starts_with(family))
}

/// Whether the listener has a configured certificate.
pub(super) fn has_keystore(settings: &ListenerSettings<'_>) -> bool {
    KEYSTORE_KEYS.iter().any(|key| settings.get(key).is_some())
}
