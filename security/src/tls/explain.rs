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
            "the client presented no certificate, but ssl.client.auth=required: set ssl.keystore.location on the \
             client"
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion) => {
            "the peer is not using TLS: clients of a TLS port need security.protocol=SSL or SASL_SSL"
        }
        Error::PeerIncompatible(
            PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled
            | PeerIncompatible::SupportedVersionsExtensionRequired
            | PeerIncompatible::ServerDoesNotSupportTls12Or13
            | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig
            // What TLS 1.1 and older have not.
            | PeerIncompatible::SignatureAlgorithmsExtensionRequired,
        ) => "no TLS version in common with the peer: enable TLSv1.2 or TLSv1.3 in ssl.enabled.protocols on both \
             sides",
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "no cipher suite in common with the peer: remove ssl.cipher.suites on both sides, or list a common suite"
        }
        Error::AlertReceived(
            AlertDescription::UnknownCA | AlertDescription::CertificateUnknown | AlertDescription::BadCertificate,
        ) => {
            "the peer does not trust the certificate presented to it: add the CA certificate to its \
             ssl.truststore.location or ssl.ca.location, and connect to a name in the certificate"
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the peer reports that the certificate presented to it has expired: renew it"
        }
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "the broker requires a client certificate: set ssl.keystore.location"
        }
        _ => return error.to_string(),
    };
    known.into()
}
