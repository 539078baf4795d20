//! Why a handshake failed, and what to do about it.

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError, PeerIncompatible};

/// A sentence for the log about a failed handshake, from either side's view. Where a certificate was refused, it names the
/// certificate.
pub fn explain_tls(error: &Error) -> String {
    let known = match error {
        // In words of ours, which rustls would show as it shows programmers its structures.
        Error::InvalidCertificate(CertificateError::Other(OtherError(refusal))) => return refusal.to_string(),
        Error::InvalidCertificate(error) => return error.to_string(),
        Error::NoCertificatesPresented => {
            "the client showed no certificate, and ssl.client.auth=required asks for one: give it a key store in \
             ssl.keystore.location"
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion) => {
            "the other side does not speak TLS: a client of this port needs security.protocol=SSL or SASL_SSL"
        }
        Error::PeerIncompatible(
            PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled
            | PeerIncompatible::SupportedVersionsExtensionRequired
            | PeerIncompatible::ServerDoesNotSupportTls12Or13
            | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig
            // What TLS 1.1 and older have not.
            | PeerIncompatible::SignatureAlgorithmsExtensionRequired,
        ) => "both sides have no version of TLS in common: let both speak TLSv1.2 or TLSv1.3 in ssl.enabled.protocols",
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "both sides have no cipher suite in common: leave ssl.cipher.suites out on both, or let them name the same"
        }
        Error::AlertReceived(
            AlertDescription::UnknownCA | AlertDescription::CertificateUnknown | AlertDescription::BadCertificate,
        ) => {
            "the other side does not trust the certificate shown to it: give it the authority's certificate, in \
             ssl.truststore.location or ssl.ca.location, and connect to a name that the certificate has"
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the other side says that the certificate shown to it has run out: renew it"
        }
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "the broker asks for a client certificate: set ssl.keystore.location"
        }
        _ => return error.to_string(),
    };
    known.into()
}
