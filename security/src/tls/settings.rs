//! The `ssl.*` settings of brokers and clients, validated without reading any files.

use ring::digest::{Context, SHA256};

use super::ciphers::Ciphers;
use super::source::Source;
use crate::{Get, Secret};

/// JVM-specific settings, which are ignored with a warning.
const JVMS: [&str; 5] = [
    "ssl.provider",
    "ssl.keymanager.algorithm",
    "ssl.trustmanager.algorithm",
    "ssl.secure.random.implementation",
    "security.providers",
];
/// Java's `SSLContext` names for `ssl.protocol`. As in Java, `ssl.enabled.protocols` determines the versions.
const CONTEXTS: [&str; 8] = ["TLS", "TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "SSL", "SSLv3", "SSLv2"];
/// Kafka's default engine factory, the only accepted value of `ssl.engine.factory.class`.
const ENGINE: &str = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory";

/// The locations of keys and certificates, and the TLS policy. No file has been read yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    /// The sources that together provide a key and its certificates. Empty for a client without a certificate.
    pub(super) own: Vec<Source>,
    pub(super) key_password: Option<Secret>,
    /// The trust store. If `None`, a client trusts the system's CAs, and a server requests no certificates.
    pub(super) trusted: Option<Source>,
    pub(super) client_auth: ClientAuth,
    /// If not empty, a client's certificate must match one of these hosts.
    pub(super) hosts_of_clients: Vec<String>,
    pub(super) ciphers: Ciphers,
    /// Whether host name verification is enabled.
    pub(super) checks_names: bool,
    /// Whether the certificate chain is verified against the trust store.
    pub(super) checks_issuers: bool,
    pub(super) may_change_subject: bool,
    pub(super) may_change_names: bool,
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
    pub fn of_server(get: Get<'_>) -> Result<TlsSettings, String> {
        let settings = TlsSettings::read(get)?;
        if settings.own.is_empty() {
            return Err(
                "ssl.keystore.location is not set, but TLS requires a key and a certificate: set it to a PKCS12, \
                 JKS or PEM file, with ssl.keystore.password if needed, or put PEM text in ssl.keystore.key and \
                 ssl.keystore.certificate.chain"
                    .into(),
            );
        }
        if settings.client_auth != ClientAuth::None && settings.trusted.is_none() {
            let asked = if settings.client_auth == ClientAuth::Required { "required" } else { "requested" };
            return Err(format!(
                "ssl.client.auth={asked} requires ssl.truststore.location, because otherwise any certificate from a \
                 public CA would be accepted: set it to a file with the CA that signed your clients' certificates"
            ));
        }
        Ok(settings)
    }

    /// Adapts the settings for a controller listener without a cluster secret: every peer must present a certificate
    /// for one of `hosts`. The CA alone is not enough, because it also signs client certificates and a node has full
    /// privileges. The host check is skipped if host name verification is disabled.
    ///
    /// # Errors
    /// If no trust store is configured.
    pub fn of_nodes(mut self, hosts: Vec<String>) -> Result<TlsSettings, String> {
        if self.trusted.is_none() {
            return Err(
                "the nodes of the cluster cannot authenticate each other: set ssl.truststore.location to the CA of \
                 their certificates, or set ottla.cluster.secret to the same value on every node"
                    .into(),
            );
        }
        self.client_auth = ClientAuth::Required;
        self.hosts_of_clients = if self.checks_names { hosts } else { Vec::new() };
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
    pub fn of_client(get: Get<'_>) -> Result<TlsSettings, String> {
        let mut settings = TlsSettings::read(get)?;
        let value = |key| get(key).filter(|value| !value.trim().is_empty());
        if value("ssl.crl.location").is_some() {
            return Err("ssl.crl.location is set, but certificate revocation lists are not supported: remove it".into());
        }
        if settings.trusted.is_none() {
            let file = value("ssl.ca.location").filter(|path| path != "probe");
            let file = file.map(|path| Source::file("ssl.ca.location", path)).transpose()?;
            let text = value("ssl.ca.pem").map(|text| Source::text("ssl.ca.pem", text)).transpose()?;
            settings.trusted = text.or(file);
        }
        settings.checks_issuers = !value("enable.ssl.certificate.verification").is_some_and(|value| is_no(&value));
        if !settings.checks_issuers {
            settings.checks_names = false;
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
        let all = self.own.iter().chain(&self.trusted).map(Source::read).collect::<Result<Vec<_>, _>>()?;
        Ok(digest_of(&all))
    }

    fn read(get: Get<'_>) -> Result<TlsSettings, String> {
        let value = |key: &str| get(key).filter(|value| !value.trim().is_empty());
        if let Some(class) = value("ssl.engine.factory.class").filter(|class| class.trim() != ENGINE) {
            return Err(format!(
                "ssl.engine.factory.class={class} is a Java class, which cannot be loaded: remove it, and set \
                 ssl.keystore.location and ssl.truststore.location to the files that it reads"
            ));
        }
        let protocol = value("ssl.protocol").map(|name| name.trim().to_owned());
        if let Some(other) = protocol.as_ref().filter(|name| !CONTEXTS.contains(&name.as_str())) {
            return Err(format!("ssl.protocol={other} is not supported: remove it, or set ssl.protocol=TLSv1.3"));
        }
        let ignored = JVMS.into_iter().filter(|key| value(key).is_some());
        let mut warnings: Vec<String> =
            ignored.map(|key| format!("{key} applies only to the JVM and has no effect: remove it")).collect();
        let ciphers = Ciphers::read(
            value("ssl.enabled.protocols").as_deref(),
            value("ssl.cipher.suites").as_deref(),
            &mut warnings,
        )?;
        Ok(TlsSettings {
            own: own_sources(&value)?,
            key_password: value("ssl.key.password").map(Secret::new),
            trusted: trusted_source(&value)?,
            client_auth: client_auth(value("ssl.client.auth").as_deref())?,
            hosts_of_clients: Vec::new(),
            ciphers,
            checks_names: checks_names(get("ssl.endpoint.identification.algorithm").as_deref())?,
            checks_issuers: true,
            may_change_subject: value("ssl.allow.dn.changes").is_some_and(|value| is_yes(&value)),
            may_change_names: value("ssl.allow.san.changes").is_some_and(|value| is_yes(&value)),
            warnings,
        })
    }
}

pub(super) fn digest_of(contents: &[Vec<u8>]) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    for content in contents {
        context.update(&(content.len() as u64).to_be_bytes());
        context.update(content);
    }
    let mut digest = [0; 32];
    digest.copy_from_slice(context.finish().as_ref());
    digest
}

type Value<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns either a key store, or a certificate and a key that are each inline PEM or a separate file.
fn own_sources(value: Value<'_>) -> Result<Vec<Source>, String> {
    let password = value("ssl.keystore.password").map(Secret::new);
    let mut apart = Vec::new();
    for (setting, is_file) in [
        ("ssl.keystore.certificate.chain", false),
        ("ssl.keystore.key", false),
        ("ssl.certificate.pem", false),
        ("ssl.key.pem", false),
        ("ssl.certificate.location", true),
        ("ssl.key.location", true),
    ] {
        if let Some(value) = value(setting) {
            apart.push(if is_file { Source::file(setting, value)? } else { Source::text(setting, value)? });
        }
    }
    match (value("ssl.keystore.location"), apart.first()) {
        (Some(_), Some(other)) => Err(format!(
            "ssl.keystore.location and {} are both set, but only one can provide the key: remove one of them",
            other.setting
        )),
        (Some(path), None) => {
            Ok(vec![Source::file("ssl.keystore.location", path)?.with_password("ssl.keystore.password", password)])
        }
        (None, None) if password.is_some() => {
            Err("ssl.keystore.password is set, but ssl.keystore.location is not: set it to the key store file".into())
        }
        (None, _) => Ok(apart),
    }
}

fn trusted_source(value: Value<'_>) -> Result<Option<Source>, String> {
    let password = value("ssl.truststore.password").map(Secret::new);
    match (value("ssl.truststore.location"), value("ssl.truststore.certificates")) {
        (Some(_), Some(_)) => {
            Err("ssl.truststore.location and ssl.truststore.certificates are both set: remove one of them".into())
        }
        (Some(path), None) => {
            let source = Source::file("ssl.truststore.location", path)?;
            Ok(Some(source.with_password("ssl.truststore.password", password)))
        }
        (None, Some(text)) => Source::text("ssl.truststore.certificates", text).map(Some),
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

/// An empty value, unlike an unset one, disables host name verification. librdkafka uses `none` for that.
fn checks_names(value: Option<&str>) -> Result<bool, String> {
    match value.map(|value| value.trim().to_ascii_lowercase()).as_deref() {
        None | Some("https") => Ok(true),
        Some("" | "none") => Ok(false),
        Some(other) => Err(format!(
            "ssl.endpoint.identification.algorithm={other} is invalid: set https, or an empty value to accept any \
             host name"
        )),
    }
}

fn is_yes(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

fn is_no(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("false")
}
