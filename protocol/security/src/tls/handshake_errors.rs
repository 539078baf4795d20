//! Explains TLS handshake failures and their remedies.

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError, PeerIncompatible};

use super::certificate_errors::CertificateRejection;

/// Returns a log message for a failed handshake, on either side. If a certificate was rejected, the message names it.
pub fn explain_tls(error: &Error) -> String {
    let explanation = match error {
        // This error holds a message from this crate. Return it directly, because rustls would print it in `Debug`
        // format.
        Error::InvalidCertificate(CertificateError::Other(OtherError(rejection))) => return rejection.to_string(),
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
            // A missing signature_algorithms extension means that the peer speaks TLS 1.1 or older.
            | PeerIncompatible::SignatureAlgorithmsExtensionRequired,
        ) => "no TLS version in common with the peer: enable TLSv1.2 or TLSv1.3 in ssl.enabled.protocols on both \
             sides",
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "no cipher suite in common with the peer: remove ssl.cipher.suites on both sides, or list a common suite"
        }
        Error::AlertReceived(alert) if is_distrust(*alert) => {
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
    explanation.into()
}

/// Like [`explain_tls`], for a client whose peer is an HTTP server and not a broker.
pub(super) fn explain_https(error: &Error) -> String {
    CertificateRejection::from_error(error)
        .map_or_else(|| explain_tls(error), |rejection| rejection.message("its certificate"))
}

/// Whether the explanation of a client's `error` refers the user to `ssl.truststore.location`.
pub(crate) fn concerns_truststore_location(error: &Error) -> bool {
    match error {
        Error::AlertReceived(alert) => is_distrust(*alert),
        _ => CertificateRejection::from_error(error).is_some_and(CertificateRejection::concerns_truststore_location),
    }
}

/// Whether the alert means that the peer does not trust this side's certificate.
fn is_distrust(alert: AlertDescription) -> bool {
    matches!(
        alert,
        AlertDescription::UnknownCA | AlertDescription::CertificateUnknown | AlertDescription::BadCertificate
    )
}
