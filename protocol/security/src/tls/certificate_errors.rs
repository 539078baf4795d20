//! The reasons for rejecting a peer's certificate, and their messages.

use std::ffi::OsStr;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use rustls::{CertificateError, Error, OtherError};

use crate::escape::ShellWord;

/// The maximum length of a peer-supplied name in a message.
const LOGGED_NAME_MAX_CHARS: usize = 200;

/// The role of the peer that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum PeerRole {
    Client,
    Broker,
}

impl PeerRole {
    fn name(self) -> &'static str {
        match self {
            PeerRole::Client => "client",
            PeerRole::Broker => "broker",
        }
    }
}

/// Where a trust store was configured, for messages.
#[derive(Clone)]
pub(super) struct TrustStoreOrigin {
    pub(super) setting: &'static str,
    /// How messages refer to the trust store: by its setting and its file.
    pub(super) name: String,
    pub(super) path: String,
}

impl TrustStoreOrigin {
    /// Whether this is the system's CA bundle, which is used if no `ssl.*` setting names a trust store.
    fn is_system(&self) -> bool {
        !self.setting.starts_with("ssl.")
    }

    /// The remedy for a missing CA certificate.
    fn how_to_add_ca(&self) -> String {
        let path = ShellWord(&self.path);
        match Path::new(&self.path).extension().and_then(OsStr::to_str) {
            // Do not suggest changing the system trust store, which other programs use too.
            _ if self.is_system() => "set ssl.truststore.location to a file with that CA certificate".to_owned(),
            Some("pem" | "crt" | "cer") => format!("add that CA certificate, for example with `cat ca.crt >> {path}`"),
            _ => format!(
                "add that CA certificate, for example with `keytool -importcert -alias ca -file ca.crt -keystore \
                 {path}`"
            ),
        }
    }
}

/// The reason for rejecting a certificate, for the log. The peer receives `certificate_unknown`, as it does from
/// Kafka. Text from the certificate has already been sanitized.
pub(super) enum CertificateRejection {
    /// The trust store does not accept the certificate.
    Untrusted { peer: PeerRole, subject: String, is_version_1: bool, problem: TrustProblem },
    /// A broker's certificate is for `names`, which do not include the `host` that the client connected to.
    WrongHost { names: String, host: String },
    /// Any other reason, as a message that is ready to be logged.
    Other(String),
}

/// Why a trust store does not accept a certificate.
pub(super) enum TrustProblem {
    IssuerIsNotCa {
        issuer: String,
        store: TrustStoreOrigin,
    },
    UnknownIssuer {
        issuer: String,
        store: TrustStoreOrigin,
    },
    BadSignature {
        issuer: String,
        store: TrustStoreOrigin,
    },
    Expired,
    NotValidYet,
    WrongPurpose,
    /// Any other error, in rustls's words.
    Unusable(String),
}

impl CertificateRejection {
    /// Returns the rejection that `error` wraps, if any.
    pub(super) fn from_error(error: &Error) -> Option<&CertificateRejection> {
        let Error::InvalidCertificate(CertificateError::Other(OtherError(inner))) = error else { return None };
        inner.downcast_ref()
    }

    /// Returns the error message. `certificate` is the phrase with which it refers to the certificate, such as "its
    /// certificate".
    pub(super) fn message(&self, certificate: &str) -> String {
        match self {
            CertificateRejection::Untrusted { peer, subject, is_version_1, problem } => {
                let version = if *is_version_1 { " (X.509 version 1)" } else { "" };
                format!("{certificate} {subject}{version} {}", problem.message(certificate, *peer))
            }
            CertificateRejection::WrongHost { names, host } => format!(
                "{certificate} is for {names}, not for {host}: connect to a name in the certificate, reissue it with \
                 a subjectAltName for {host}, or set ssl.endpoint.identification.algorithm to an empty value"
            ),
            CertificateRejection::Other(message) => message.clone(),
        }
    }

    /// Whether the fix for this rejection is to set `ssl.truststore.location`, or to change the file that it names.
    pub(super) fn concerns_truststore_location(&self) -> bool {
        let CertificateRejection::Untrusted { problem, .. } = self else { return false };
        match problem {
            TrustProblem::UnknownIssuer { store, .. } if store.is_system() => true,
            TrustProblem::IssuerIsNotCa { store, .. }
            | TrustProblem::UnknownIssuer { store, .. }
            | TrustProblem::BadSignature { store, .. } => store.setting == "ssl.truststore.location",
            _ => false,
        }
    }
}

impl TrustProblem {
    fn message(&self, certificate: &str, peer: PeerRole) -> String {
        let role = peer.name();
        match self {
            TrustProblem::IssuerIsNotCa { issuer, store } => format!(
                "is signed by {issuer}, whose certificate in {} is not a CA certificate: have {certificate} signed by \
                 a CA, or reissue the signer's certificate with basicConstraints=CA:TRUE",
                store.name
            ),
            TrustProblem::UnknownIssuer { issuer, store } => format!(
                "is signed by {issuer}, which is not in {}: {}, or configure the {role} to send its full certificate \
                 chain",
                store.name,
                store.how_to_add_ca()
            ),
            TrustProblem::BadSignature { issuer, store } => format!(
                "is not signed with the key of {issuer} in {}: the CA was probably recreated, so replace its \
                 certificate there, or reissue {certificate}",
                store.name
            ),
            TrustProblem::Expired => "has expired: renew it".into(),
            TrustProblem::NotValidYet => "is not valid yet: synchronize the clocks on both sides".into(),
            TrustProblem::WrongPurpose => format!(
                "is not valid for {role} authentication: reissue it with extendedKeyUsage=serverAuth,clientAuth, or \
                 without that extension"
            ),
            TrustProblem::Unusable(error) => {
                format!("cannot be used ({error}): reissue it as X.509 version 3, with SHA-256 and CA:FALSE")
            }
        }
    }
}

impl fmt::Display for CertificateRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let peer = match self {
            CertificateRejection::Untrusted { peer, .. } => *peer,
            CertificateRejection::WrongHost { .. } | CertificateRejection::Other(_) => PeerRole::Broker,
        };
        f.write_str(&self.message(&format!("the {}'s certificate", peer.name())))
    }
}

/// Shows the message, because rustls displays a custom certificate error in `Debug` format.
impl fmt::Debug for CertificateRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("CertificateRejection").field(&self.to_string()).finish()
    }
}

impl std::error::Error for CertificateRejection {}

impl From<CertificateRejection> for Error {
    fn from(rejection: CertificateRejection) -> Error {
        CertificateError::Other(OtherError(Arc::new(rejection))).into()
    }
}

/// Sanitizes and truncates peer-supplied text for logging.
pub(super) fn sanitize_peer_text(text: &str) -> String {
    let short: String =
        text.chars().take(LOGGED_NAME_MAX_CHARS).map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect();
    if short.len() < text.len() { format!("{short}…") } else { short }
}
