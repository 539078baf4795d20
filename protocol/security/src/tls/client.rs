//! Client-side TLS, for tools and for brokers' outbound connections.

use std::sync::Arc;

use http_client::HttpTls;
use rustls::client::ResolvesClientCert;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, Error, SignatureScheme};

use super::certificate_errors::{CertificateRejection, PeerRole, sanitize_peer_text};
use super::ciphers::GROUPS;
use super::handshake_errors::explain_https;
use super::key_cert_pairs::TlsIdentity;
use super::key_source::KeystoreSource;
use super::settings::TlsSettings;
use super::signatures::handshake_signature_methods;
use super::system_roots;
use super::trust::TrustStore;
use crate::certificate::{Certificate, CertificateInfo};
use crate::der::{Reader, SEQUENCE};

/// A client's trust store and optional client certificate.
#[derive(Clone, Debug)]
pub struct ClientTls {
    config: Arc<ClientConfig>,
    warnings: Arc<[String]>,
}

impl ClientTls {
    /// Builds the TLS configuration. The key and trust store files are read here and never reloaded.
    ///
    /// # Errors
    /// A message that names the setting, the file, the problem and the remedy.
    pub fn load(settings: &TlsSettings) -> Result<ClientTls, String> {
        let mut warnings = settings.warnings.clone();
        let trust = if settings.verifies_chain {
            let trusted = settings.trust_source.clone().map_or_else(system_roots::find, Ok)?;
            Some(TrustStore::read(&trusted, &trusted.read()?, &mut warnings)?)
        } else {
            None
        };
        let contents = settings.key_sources.iter().map(KeystoreSource::read).collect::<Result<Vec<_>, _>>()?;
        let identity =
            (!contents.is_empty()).then(|| TlsIdentity::read(settings, &contents, &mut warnings)).transpose()?;
        let builder = settings
            .ciphers
            .config_builder(ClientConfig::builder_with_provider, &GROUPS)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(BrokerCertVerifier {
                trust,
                verifies_host_name: settings.verifies_host_name,
            }));
        let config = match identity {
            Some(identity) => builder.with_client_cert_resolver(Arc::new(ClientCertResolver(identity.keys))),
            None => builder.with_no_client_auth(),
        };
        Ok(ClientTls { config: Arc::new(config), warnings: warnings.into() })
    }

    /// The rustls client configuration.
    pub fn config(&self) -> Arc<ClientConfig> {
        self.config.clone()
    }

    /// The configuration for requests to https URLs.
    pub fn for_http(&self) -> HttpTls {
        HttpTls { config: self.config(), explain: explain_https }
    }

    /// Warnings about settings that work, but perhaps not as intended.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }
}

/// Selects the client certificate from a non-empty list of keys. Prefers a key whose CA the broker names, and otherwise
/// uses the first key with a signature scheme that the broker supports.
#[derive(Debug)]
struct ClientCertResolver(Vec<Arc<CertifiedKey>>);

impl ResolvesClientCert for ClientCertResolver {
    fn resolve(&self, ca_names: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let usable = || self.0.iter().filter(|key| key.key.choose_scheme(schemes).is_some());
        let is_named = |der: &CertificateDer<'_>| {
            let issuer = Certificate::read(der).map(|certificate| certificate.issuer);
            issuer.is_some() && ca_names.iter().any(|name| Reader::new(name).take(SEQUENCE) == issuer)
        };
        usable().find(|key| key.cert.iter().any(is_named)).or_else(|| usable().next()).cloned()
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[derive(Debug)]
struct BrokerCertVerifier {
    /// `None` if the user disabled verification, which lets any server impersonate the broker.
    trust: Option<TrustStore>,
    verifies_host_name: bool,
}

impl ServerCertVerifier for BrokerCertVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(trust) = &self.trust {
            trust.check(certificate, intermediates, now, PeerRole::Broker)?;
        }
        if self.verifies_host_name {
            let info = CertificateInfo::read(certificate).map_err(CertificateRejection::Other)?;
            let host = host.to_str();
            if !info.matches_host(&host) {
                let names = if info.names.is_empty() { info.subject } else { info.names.join(", ") };
                let names = sanitize_peer_text(&names);
                return Err(CertificateRejection::WrongHost { names, host: host.into_owned() }.into());
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    handshake_signature_methods!();
}
