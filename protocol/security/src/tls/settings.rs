//! The `ssl.*` settings of brokers and clients, validated without reading any files.

use ring::digest::{Context, SHA256};

use super::ciphers::Ciphers;
use super::key_source::KeystoreSource;
use crate::{Secret, SettingLookup};

/// JVM-specific settings, which are ignored with a warning.
const JVM_ONLY_SETTINGS: [&str; 5] = [
    "ssl.provider",
    "ssl.keymanager.algorithm",
    "ssl.trustmanager.algorithm",
    "ssl.secure.random.implementation",
    "security.providers",
];
/// The values accepted for `ssl.protocol`: Java's `SSLContext` names. As in Java, they do not select the TLS versions;
/// `ssl.enabled.protocols` does.
const SSL_CONTEXT_NAMES: [&str; 8] = ["TLS", "TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "SSL", "SSLv3", "SSLv2"];
/// Kafka's default engine factory, the only accepted value of `ssl.engine.factory.class`.
const DEFAULT_ENGINE_FACTORY: &str = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory";

/// The locations of keys and certificates, and the TLS policy. No file has been read yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    /// The sources that together provide a key and its certificates. Empty for a client without a certificate.
    pub(super) key_sources: Vec<KeystoreSource>,
    pub(super) key_password: Option<Secret>,
    /// The trust store. If `None`, a client trusts the system's CAs, and a server requests no certificates.
    pub(super) trust_source: Option<KeystoreSource>,
    pub(super) client_auth: ClientAuth,
    /// If not empty, a client's certificate must match one of these hosts.
    pub(super) allowed_client_hosts: Vec<String>,
    pub(super) ciphers: Ciphers,
    /// Whether host name verification is enabled.
    pub(super) verifies_host_name: bool,
    /// Whether the certificate chain is verified against the trust store.
    pub(super) verifies_chain: bool,
    pub(super) allow_dn_changes: bool,
    pub(super) allow_san_changes: bool,
    pub(super) warnings: Vec<String>,
}

/// The value of `ssl.client.auth`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientAuth {
    None,
    Requested,
    Required,
}

impl TlsSettings {
    /// Reads the `ssl.*` settings of a broker listener.
    ///
    /// # Errors
    /// A message that names the missing or invalid setting and the remedy.
    pub fn for_server(get: SettingLookup<'_>) -> Result<TlsSettings, String> {
        let settings = TlsSettings::read(get)?;
        if settings.key_sources.is_empty() {
            return Err(
                "ssl.keystore.location is not set, but TLS requires a key and a certificate: set it to a PKCS12, \
                 JKS or PEM file, with ssl.keystore.password if needed, or put PEM text in ssl.keystore.key and \
                 ssl.keystore.certificate.chain"
                    .into(),
            );
        }
        if settings.client_auth != ClientAuth::None && settings.trust_source.is_none() {
            let mode = if settings.client_auth == ClientAuth::Required { "required" } else { "requested" };
            return Err(format!(
                "ssl.client.auth={mode} requires ssl.truststore.location, because otherwise any certificate from a \
                 public CA would be accepted: set it to a file with the CA that signed your clients' certificates"
            ));
        }
        Ok(settings)
    }

    /// Adapts the settings for a controller listener without a cluster secret: every peer must present a certificate
    /// for one of `hosts`. Trusting the CA is not enough, because the CA also signs client certificates, and a peer on
    /// this listener has full privileges. The host check is skipped if host name verification is disabled.
    ///
    /// # Errors
    /// If no trust store is configured.
    pub fn restrict_to_nodes(mut self, hosts: Vec<String>) -> Result<TlsSettings, String> {
        if self.trust_source.is_none() {
            return Err(
                "the nodes of the cluster cannot authenticate each other: set ssl.truststore.location to the CA of \
                 their certificates, or set ottla.cluster.secret to the same value on every node"
                    .into(),
            );
        }
        self.client_auth = ClientAuth::Required;
        self.allowed_client_hosts = if self.verifies_host_name { hosts } else { Vec::new() };
        Ok(self)
    }

    /// Whether a listener with these settings rejects a client that presents no certificate.
    pub fn requires_certificate(&self) -> bool {
        self.client_auth == ClientAuth::Required
    }

    /// Reads a client's `ssl.*` settings, including librdkafka's names. All are optional; without a trust store, the
    /// system's CAs are trusted.
    ///
    /// # Errors
    /// A message that names the invalid setting and the remedy.
    pub fn for_client(get: SettingLookup<'_>) -> Result<TlsSettings, String> {
        let mut settings = TlsSettings::read(get)?;
        let value = |key| get(key).filter(|value| !value.trim().is_empty());
        if value("ssl.crl.location").is_some() {
            return Err("ssl.crl.location is set, but certificate revocation lists are not supported: remove it".into());
        }
        if settings.trust_source.is_none() {
            let file = value("ssl.ca.location").filter(|path| path != "probe");
            let file = file.map(|path| KeystoreSource::file("ssl.ca.location", path)).transpose()?;
            let text = value("ssl.ca.pem").map(|text| KeystoreSource::text("ssl.ca.pem", text)).transpose()?;
            settings.trust_source = text.or(file);
        }
        settings.verifies_chain = !value("enable.ssl.certificate.verification").is_some_and(|value| is_false(&value));
        if !settings.verifies_chain {
            settings.verifies_host_name = false;
            settings.warnings.push(
                "enable.ssl.certificate.verification=false lets any server impersonate the broker: set \
                 ssl.truststore.location or ssl.ca.location to the broker's CA instead"
                    .into(),
            );
        }
        Ok(settings)
    }

    /// Warnings about settings that are ignored, unsupported or insecure.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Returns a digest of the key and trust store contents, to detect changes cheaply. Fails if a file cannot be
    /// read.
    pub fn digest(&self) -> Result<[u8; 32], String> {
        let all = self
            .key_sources
            .iter()
            .chain(&self.trust_source)
            .map(KeystoreSource::read)
            .collect::<Result<Vec<_>, _>>()?;
        Ok(content_digest(&all))
    }

    fn read(get: SettingLookup<'_>) -> Result<TlsSettings, String> {
        let value = |key: &str| get(key).filter(|value| !value.trim().is_empty());
        if let Some(class) = value("ssl.engine.factory.class").filter(|class| class.trim() != DEFAULT_ENGINE_FACTORY) {
            return Err(format!(
                "ssl.engine.factory.class={class} is a Java class, which cannot be loaded: remove it, and set \
                 ssl.keystore.location and ssl.truststore.location to the files that it reads"
            ));
        }
        let protocol = value("ssl.protocol").map(|name| name.trim().to_owned());
        if let Some(other) = protocol.as_ref().filter(|name| !SSL_CONTEXT_NAMES.contains(&name.as_str())) {
            return Err(format!("ssl.protocol={other} is not supported: remove it, or set ssl.protocol=TLSv1.3"));
        }
        let ignored = JVM_ONLY_SETTINGS.into_iter().filter(|key| value(key).is_some());
        let mut warnings: Vec<String> =
            ignored.map(|key| format!("{key} applies only to the JVM and has no effect: remove it")).collect();
        let ciphers = Ciphers::read(
            value("ssl.enabled.protocols").as_deref(),
            value("ssl.cipher.suites").as_deref(),
            &mut warnings,
        )?;
        Ok(TlsSettings {
            key_sources: read_key_sources(&value)?,
            key_password: value("ssl.key.password").map(Secret::new),
            trust_source: read_trust_source(&value)?,
            client_auth: client_auth(value("ssl.client.auth").as_deref())?,
            allowed_client_hosts: Vec::new(),
            ciphers,
            verifies_host_name: verifies_host_name(get("ssl.endpoint.identification.algorithm").as_deref())?,
            verifies_chain: true,
            allow_dn_changes: value("ssl.allow.dn.changes").is_some_and(|value| is_true(&value)),
            allow_san_changes: value("ssl.allow.san.changes").is_some_and(|value| is_true(&value)),
            warnings,
        })
    }
}

pub(super) fn content_digest(contents: &[Vec<u8>]) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    for content in contents {
        context.update(&(content.len() as u64).to_be_bytes());
        context.update(content);
    }
    let mut digest = [0; 32];
    digest.copy_from_slice(context.finish().as_ref());
    digest
}

type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Reads the settings that say where the private key and its certificates are: either in one key store, or given
/// separately, each as inline PEM or as a file.
fn read_key_sources(value: Lookup<'_>) -> Result<Vec<KeystoreSource>, String> {
    let password = value("ssl.keystore.password").map(Secret::new);
    let mut separate = Vec::new();
    for (setting, is_file) in [
        ("ssl.keystore.certificate.chain", false),
        ("ssl.keystore.key", false),
        ("ssl.certificate.pem", false),
        ("ssl.key.pem", false),
        ("ssl.certificate.location", true),
        ("ssl.key.location", true),
    ] {
        if let Some(value) = value(setting) {
            separate.push(if is_file {
                KeystoreSource::file(setting, value)?
            } else {
                KeystoreSource::text(setting, value)?
            });
        }
    }
    match (value("ssl.keystore.location"), separate.first()) {
        (Some(_), Some(other)) => Err(format!(
            "ssl.keystore.location and {} are both set, but only one can provide the key: remove one of them",
            other.setting
        )),
        (Some(path), None) => Ok(vec![
            KeystoreSource::file("ssl.keystore.location", path)?.with_password("ssl.keystore.password", password),
        ]),
        (None, None) if password.is_some() => {
            Err("ssl.keystore.password is set, but ssl.keystore.location is not: set it to the key store file".into())
        }
        (None, _) => Ok(separate),
    }
}

fn read_trust_source(value: Lookup<'_>) -> Result<Option<KeystoreSource>, String> {
    let password = value("ssl.truststore.password").map(Secret::new);
    match (value("ssl.truststore.location"), value("ssl.truststore.certificates")) {
        (Some(_), Some(_)) => {
            Err("ssl.truststore.location and ssl.truststore.certificates are both set: remove one of them".into())
        }
        (Some(path), None) => {
            let source = KeystoreSource::file("ssl.truststore.location", path)?;
            Ok(Some(source.with_password("ssl.truststore.password", password)))
        }
        (None, Some(text)) => KeystoreSource::text("ssl.truststore.certificates", text).map(Some),
        (None, None) if password.is_some() => {
            Err("ssl.truststore.password is set, but ssl.truststore.location is not: set it to the trust store file"
                .into())
        }
        (None, None) => Ok(None),
    }
}

fn client_auth(value: Option<&str>) -> Result<ClientAuth, String> {
    match value.map(|value| value.trim().to_ascii_lowercase()).as_deref() {
        None | Some("none") => Ok(ClientAuth::None),
        Some("requested") => Ok(ClientAuth::Requested),
        Some("required") => Ok(ClientAuth::Required),
        Some(other) => Err(format!("ssl.client.auth={other} is invalid: set none, requested or required")),
    }
}

/// Parses `ssl.endpoint.identification.algorithm`. An empty value, unlike an unset one, disables host name
/// verification. librdkafka uses `none` for that.
fn verifies_host_name(value: Option<&str>) -> Result<bool, String> {
    match value.map(|value| value.trim().to_ascii_lowercase()).as_deref() {
        None | Some("https") => Ok(true),
        Some("" | "none") => Ok(false),
        Some(other) => Err(format!(
            "ssl.endpoint.identification.algorithm={other} is invalid: set https, or an empty value to accept any \
             host name"
        )),
    }
}

fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

fn is_false(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("false")
}
