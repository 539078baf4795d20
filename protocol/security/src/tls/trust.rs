//! Verifies peer certificates against a trust store.

use std::fmt;
use std::sync::Arc;

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DistinguishedName, Error, RootCertStore};

use super::certificate_errors::{CertificateRejection, PeerRole, TrustProblem, TrustStoreOrigin, sanitize_peer_text};
use super::ciphers::ring_provider;
use super::key_cert_pairs::read_store;
use super::key_source::KeystoreSource;
use super::signatures::is_signed_with;
use crate::certificate::{CLIENT_AUTH, Certificate, SERVER_AUTH};

/// The maximum number of intermediate certificates to try as the issuer. Each one costs signature checks, and an
/// unauthenticated peer chooses how many certificates to present.
const INTERMEDIATES_MAX: usize = 8;

pub(super) struct TrustStore {
    origin: TrustStoreOrigin,
    /// The trusted CA certificates.
    roots: Arc<RootCertStore>,
    /// All trusted certificates, including leaf certificates.
    certificates: Vec<Vec<u8>>,
    /// The subjects of all trusted certificates.
    hints: Vec<DistinguishedName>,
    /// The client certificate verifier for `roots`; `None` if there are no roots.
    client_verifier: Option<Arc<dyn ClientCertVerifier>>,
}

impl fmt::Debug for TrustStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TrustStore").field("name", &self.origin.name).finish_non_exhaustive()
    }
}

impl TrustStore {
    pub(super) fn read(
        source: &KeystoreSource,
        content: &[u8],
        warnings: &mut Vec<String>,
    ) -> Result<TrustStore, String> {
        let store = read_store(source, content, None)?;
        let name = source.name();
        let (mut all, mut certificates) = (RootCertStore::empty(), Vec::new());
        for der in store.trusted.iter().map(|index| &store.certificates[*index]) {
            match all.add(CertificateDer::from(&der[..])) {
                Ok(()) => certificates.push(der.clone()),
                Err(error) => {
                    warnings.push(format!("{name} has a certificate that cannot be used ({error}): remove it"))
                }
            }
        }
        if all.is_empty() {
            return Err(format!(
                "{name} has no trusted certificates: import the CA certificate, for example with `keytool -importcert \
                 -alias ca -file ca.crt -keystore {}`, or use a PEM file that contains it",
                crate::escape::ShellWord(source.path())
            ));
        }
        let hints = all.subjects();
        // A trusted leaf certificate must not act as a root, or its owner could issue certificates for any identity.
        let is_ca = |der: &[u8]| Certificate::read(der).is_some_and(|certificate| certificate.can_sign_certificates());
        let cas = all.roots.into_iter().zip(&certificates).filter(|(_, der)| is_ca(der));
        let roots: Arc<RootCertStore> = Arc::new(cas.map(|(root, _)| root).collect());
        let verifier = || WebPkiClientVerifier::builder_with_provider(roots.clone(), ring_provider().into()).build();
        let client_verifier = (!roots.is_empty())
            .then(verifier)
            .transpose()
            .map_err(|error| format!("{name} cannot be used ({error}): use a file with the CA certificate"))?;
        let origin = TrustStoreOrigin { setting: source.setting, name, path: source.path().into() };
        Ok(TrustStore { origin, roots, certificates, hints, client_verifier })
    }

    /// The CA names sent to a client, so that it can choose its certificate.
    pub(super) fn hints(&self) -> &[DistinguishedName] {
        &self.hints
    }

    pub(super) fn has_issuer_of(&self, certificate: &Certificate<'_>) -> bool {
        self.issuers(certificate).next().is_some()
    }

    /// Verifies that the certificate is itself in the trust store or chains to a trusted CA.
    pub(super) fn check(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        peer: PeerRole,
    ) -> Result<(), Error> {
        let Some(certificate) = Certificate::read(end_entity) else { return Err(CertificateError::BadEncoding.into()) };
        let purpose = if peer == PeerRole::Client { CLIENT_AUTH } else { SERVER_AUTH };
        let needs_direct_check =
            certificate.version < 3 || certificate.has_ca_flag() || certificate.permits_only_via_any_purpose(purpose);
        let checked = if self.certificates.iter().any(|trusted| trusted[..] == *certificate.der) {
            check_validity(&certificate, now)
        } else if needs_direct_check {
            self.check_directly(&certificate, intermediates, now, purpose)
        } else if peer == PeerRole::Client {
            let unknown_issuer = || Err(CertificateError::UnknownIssuer.into());
            self.client_verifier.as_ref().map_or_else(unknown_issuer, |roots| {
                roots.verify_client_cert(end_entity, intermediates, now).map(|_| ())
            })
        } else {
            let algorithms = ring_provider().signature_verification_algorithms;
            ParsedCertificate::try_from(end_entity).and_then(|parsed| {
                verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, algorithms.all)
            })
        };
        checked.map_err(|error| self.rejection(&certificate, &error, peer).into())
    }

    /// Verifies certificates that Java accepts but webpki rejects: version 1 (the `openssl x509 -req` default), leaves
    /// marked as a CA (from `openssl req -x509`), and anyExtendedKeyUsage. The issuer must be a trusted CA, or a
    /// presented intermediate that a trusted CA signed. Longer chains are rejected, because path length constraints
    /// are not checked here.
    fn check_directly(
        &self,
        certificate: &Certificate<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: &[u8],
    ) -> Result<(), Error> {
        check_validity(certificate, now)?;
        if !certificate.permits_purpose(purpose) {
            return Err(CertificateError::InvalidPurpose.into());
        }
        if !certificate.knows_critical_extensions() {
            return Err(CertificateError::UnhandledCriticalExtension.into());
        }
        let root_result = self.is_signed_by_root(certificate);
        if root_result.is_ok() {
            return root_result;
        }
        let candidates = intermediates.iter().filter_map(|der| Certificate::read(der)).filter(|other| {
            other.subject == certificate.issuer
                && other.has_ca_flag()
                && other.can_sign_certificates()
                && other.permits_purpose(purpose)
                && other.knows_critical_extensions()
                && !other.has_name_constraints()
                && check_validity(other, now).is_ok()
        });
        let mut issuers = candidates.take(INTERMEDIATES_MAX).filter(|other| is_signed_with(certificate, &other.key));
        if issuers.any(|issuers| self.is_signed_by_root(&issuers).is_ok()) { Ok(()) } else { root_result }
    }

    fn is_signed_by_root(&self, certificate: &Certificate<'_>) -> Result<(), Error> {
        let mut issuers = self.issuers(certificate).filter(|issuer| !issuer.has_name_constraints()).peekable();
        if issuers.peek().is_none() {
            return Err(CertificateError::UnknownIssuer.into());
        }
        let is_signed = issuers.any(|issuer| is_signed_with(certificate, &issuer.key));
        if is_signed { Ok(()) } else { Err(CertificateError::BadSignature.into()) }
    }

    fn issuers<'a>(&'a self, certificate: &Certificate<'a>) -> impl Iterator<Item = Certificate<'a>> {
        self.certificates_with_subject(certificate.issuer).filter(Certificate::can_sign_certificates)
    }

    fn certificates_with_subject<'a>(&'a self, subject: &'a [u8]) -> impl Iterator<Item = Certificate<'a>> {
        self.certificates.iter().filter_map(|der| Certificate::read(der)).filter(move |known| known.subject == subject)
    }

    fn rejection(&self, certificate: &Certificate<'_>, error: &Error, peer: PeerRole) -> CertificateRejection {
        let Error::InvalidCertificate(error) = error else { return CertificateRejection::Other(error.to_string()) };
        let info = certificate.info();
        let (issuer, store) = (sanitize_peer_text(&info.issuer), self.origin.clone());
        let problem = match error {
            CertificateError::UnknownIssuer
                if self.certificates_with_subject(certificate.issuer).any(|known| !known.can_sign_certificates()) =>
            {
                TrustProblem::IssuerIsNotCa { issuer, store }
            }
            CertificateError::UnknownIssuer => TrustProblem::UnknownIssuer { issuer, store },
            CertificateError::BadSignature => TrustProblem::BadSignature { issuer, store },
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => TrustProblem::Expired,
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => TrustProblem::NotValidYet,
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
                TrustProblem::WrongPurpose
            }
            other => TrustProblem::Unusable(sanitize_peer_text(&other.to_string())),
        };
        let subject = sanitize_peer_text(&info.subject);
        CertificateRejection::Untrusted { peer, subject, is_version_1: info.version < 3, problem }
    }
}

fn check_validity(certificate: &Certificate<'_>, now: UnixTime) -> Result<(), Error> {
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now > certificate.not_after {
        return Err(CertificateError::Expired.into());
    }
    if now < certificate.not_before {
        return Err(CertificateError::NotValidYet.into());
    }
    Ok(())
}
