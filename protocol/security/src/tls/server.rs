//! Server-side TLS for a listener.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{DistinguishedName, Error, NamedGroup, ServerConfig};

use super::certificate_errors::{CertificateRejection, PeerRole, sanitize_peer_text};
use super::ciphers::{CHEAP_GROUPS, GROUPS};
use super::key_cert_pairs::TlsIdentity;
use super::key_source::KeystoreSource;
use super::settings::{ClientAuth, TlsSettings, content_digest};
use super::signatures::handshake_signature_methods;
use super::trust::TrustStore;
use crate::certificate::{Certificate, CertificateInfo};
use crate::keystore::write_pem;

/// A listener's loaded and validated TLS configuration.
#[derive(Clone, Debug)]
pub struct ServerTls(Arc<ServerTlsInner>);

#[derive(Debug)]
struct ServerTlsInner {
    config: Arc<ServerConfig>,
    /// The configuration for clients that support only P-384, the expensive key exchange group.
    all_groups_config: Arc<ServerConfig>,
    certificates: Vec<CertificateInfo>,
    root: Option<Vec<u8>>,
    /// `None` if clients are not asked for a certificate.
    client_verifier: Option<Arc<ClientVerifier>>,
    warnings: Vec<String>,
    digest: [u8; 32],
    may_change_subject: bool,
    may_change_names: bool,
}

impl ServerTls {
    /// Loads the configuration, reading each key and certificate file once.
    ///
    /// # Errors
    /// A message that names the setting, the file, the problem and the remedy.
    pub fn load(settings: &TlsSettings) -> Result<ServerTls, String> {
        let contents = settings
            .key_sources
            .iter()
            .chain(&settings.trust_source)
            .map(KeystoreSource::read)
            .collect::<Result<Vec<_>, _>>()?;
        let mut warnings = settings.warnings.clone();
        let identity = TlsIdentity::read(settings, &contents, &mut warnings)?;
        let trust = match (&settings.trust_source, contents.last()) {
            (Some(source), Some(content)) => Some(TrustStore::read(source, content, &mut warnings)?),
            _ => None,
        };
        warnings.extend(
            identity
                .keys
                .iter()
                .zip(&identity.leaves)
                .flat_map(|(key, info)| certificate_warnings(key, info, trust.as_ref())),
        );
        let requests_certificate = settings.client_auth != ClientAuth::None;
        let client_verifier = trust.filter(|_| requests_certificate).map(|trust| {
            Arc::new(ClientVerifier {
                trust,
                is_required: settings.client_auth == ClientAuth::Required,
                hosts: settings.allowed_client_hosts.clone(),
            })
        });
        let keys = Arc::new(SniResolver(identity.keys.into_iter().zip(identity.leaves.clone()).collect()));
        let config = |groups| {
            let builder = settings.ciphers.config_builder(ServerConfig::builder_with_provider, groups)?;
            let builder = match &client_verifier {
                Some(client_verifier) => builder.with_client_cert_verifier(client_verifier.clone()),
                None => builder.with_no_client_auth(),
            };
            let mut config = builder.with_cert_resolver(keys.clone());
            if requests_certificate {
                // Disable resumption: a resumed session skips certificate verification, even if the certificate has
                // since expired.
                config.session_storage = Arc::new(NoServerSessionStorage {});
                config.send_tls13_tickets = 0;
            }
            Ok::<_, String>(Arc::new(config))
        };
        Ok(ServerTls(Arc::new(ServerTlsInner {
            config: config(&CHEAP_GROUPS)?,
            all_groups_config: config(&GROUPS)?,
            certificates: identity.leaves,
            root: identity.root,
            client_verifier,
            warnings,
            digest: content_digest(&contents),
            may_change_subject: settings.allow_dn_changes,
            may_change_names: settings.allow_san_changes,
        })))
    }

    /// The rustls server configuration.
    pub fn config(&self) -> Arc<ServerConfig> {
        self.0.config.clone()
    }

    /// Returns the configuration that suits the key exchange groups in a ClientHello.
    pub fn config_for(&self, hello: &ClientHello<'_>) -> Arc<ServerConfig> {
        let has_common = |offered: &[NamedGroup]| CHEAP_GROUPS.iter().any(|group| offered.contains(&group.name()));
        if hello.named_groups().is_none_or(has_common) { self.config() } else { self.0.all_groups_config.clone() }
    }

    /// The certificates that this listener can present, one for each of its private keys.
    pub fn certificates(&self) -> &[CertificateInfo] {
        &self.0.certificates
    }

    /// The root CA certificate that clients must trust, in PEM, if the key store contains it. A public CA's certificate
    /// need not be in the key store, because clients already trust it.
    pub fn root_ca_pem(&self) -> Option<String> {
        self.0.root.as_ref().map(|der| write_pem("CERTIFICATE", der))
    }

    /// Whether clients must present a certificate.
    pub fn requires_client_certificate(&self) -> bool {
        self.0.client_verifier.as_ref().is_some_and(|client_verifier| client_verifier.is_required)
    }

    /// Checks a client's certificate chain as a handshake does, apart from the proof that the client has the key.
    ///
    /// # Errors
    /// The chain is empty or not trusted, or this listener trusts no client certificates.
    pub fn check_client_chain(&self, chain: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        let (client_verifier, (leaf, intermediates)) =
            self.0.client_verifier.as_ref().zip(chain.split_first()).ok_or(Error::NoCertificatesPresented)?;
        client_verifier.verify_client_cert(leaf, intermediates, now).map(drop)
    }

    /// Warnings about settings that work, but not for all clients.
    pub fn warnings(&self) -> &[String] {
        &self.0.warnings
    }

    /// The [`TlsSettings::digest`] of the content that was loaded.
    pub fn digest(&self) -> [u8; 32] {
        self.0.digest
    }

    /// Checks that this configuration can replace `old` on a reload. Each certificate's subject and names must be
    /// preserved, unless `ssl.allow.dn.changes` and `ssl.allow.san.changes` allow otherwise.
    ///
    /// # Errors
    /// A message that describes the change and the remedy.
    pub fn check_replacement(&self, old: &ServerTls) -> Result<(), String> {
        for old in old.certificates() {
            let same: Vec<_> = self.certificates().iter().filter(|new| new.subject == old.subject).collect();
            if same.is_empty() && !self.0.may_change_subject {
                return Err(format!(
                    "the new key store has no certificate for {}, which clients may expect: set \
                     ssl.allow.dn.changes=true, or restart the broker",
                    old.subject
                ));
            }
            let candidates = if same.is_empty() { self.certificates().iter().collect() } else { same };
            let has_all = |new: &&CertificateInfo| old.names.iter().all(|name| new.names.contains(name));
            if !self.0.may_change_names && !candidates.iter().any(has_all) {
                return Err(format!(
                    "the new certificate for {} does not cover all of {}: set ssl.allow.san.changes=true, or restart \
                     the broker",
                    old.subject,
                    old.names.join(", ")
                ));
            }
        }
        Ok(())
    }
}

fn certificate_warnings(key: &CertifiedKey, info: &CertificateInfo, trust: Option<&TrustStore>) -> Vec<String> {
    let mut warnings = Vec::new();
    if info.names.is_empty() {
        warnings.push(format!(
            "the certificate for {} has no subject alternative names, so Go clients and others reject it: reissue it \
             with subjectAltName=DNS:HOST",
            info.subject
        ));
    }
    let last = key.cert.last().and_then(|der| Certificate::read(der));
    let lacks_issuer = last.filter(|last| {
        !last.is_self_issued() && last.has_ca_issuers_url() && !trust.is_some_and(|trust| trust.has_issuer_of(last))
    });
    if let Some(last) = lacks_issuer {
        warnings.push(format!(
            "the certificate chain of {} lacks the certificate of {}, so clients that do not have it reject the \
             connection: append it to the chain",
            info.subject,
            last.info().issuer
        ));
    }
    warnings
}

/// Selects one of the listener's keys by the SNI host name.
#[derive(Debug)]
struct SniResolver(Vec<(Arc<CertifiedKey>, CertificateInfo)>);

impl ResolvesServerCert for SniResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let can_sign = |key: &CertifiedKey| key.key.choose_scheme(hello.signature_schemes()).is_some();
        let matches_sni = |info: &CertificateInfo| hello.server_name().is_some_and(|name| info.matches_host(name));
        let usable = || self.0.iter().filter(|(key, _)| can_sign(key));
        let chosen = usable().find(|(_, info)| matches_sni(info)).or_else(|| usable().next());
        chosen.map(|(key, _)| key.clone())
    }
}

#[derive(Debug)]
struct ClientVerifier {
    trust: TrustStore,
    is_required: bool,
    /// The hosts of the cluster's nodes. A client certificate must be valid for one of them. An empty list disables
    /// this check.
    hosts: Vec<String>,
}

impl ClientVerifier {
    fn check_host(&self, certificate: &[u8]) -> Result<(), Error> {
        if self.hosts.is_empty() {
            return Ok(());
        }
        let info = CertificateInfo::read(certificate).map_err(CertificateRejection::Other)?;
        if self.hosts.iter().any(|host| info.matches_host(host)) {
            return Ok(());
        }
        let message = format!(
            "the certificate {} does not match any node of the cluster ({}): reissue it with a subjectAltName for one \
             of them, or set ottla.cluster.secret to the same value on every node",
            sanitize_peer_text(&info.subject),
            self.hosts.join(", ")
        );
        Err(CertificateRejection::Other(message).into())
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.trust.hints()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.check(end_entity, intermediates, now, PeerRole::Client)?;
        self.check_host(end_entity).map(|()| ClientCertVerified::assertion())
    }

    handshake_signature_methods!();
}
