//! Signature verification for certificates and handshakes, including for certificates that webpki cannot parse.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};

use super::ciphers::ring_provider;
use crate::certificate::{Certificate, PublicKey};

/// Implements the methods that rustls's `ServerCertVerifier` and `ClientCertVerifier` have in common.
macro_rules! handshake_signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            $crate::tls::signatures::verify_tls12_handshake(message, certificate, signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            $crate::tls::signatures::verify_tls13_handshake(message, certificate, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            $crate::tls::signatures::schemes()
        }
    };
}
pub(super) use handshake_signature_methods;

fn algorithms() -> WebPkiSupportedAlgorithms {
    ring_provider().signature_verification_algorithms
}

pub(super) fn schemes() -> Vec<SignatureScheme> {
    algorithms().supported_schemes()
}

/// Whether the key signed the certificate.
pub(super) fn is_signed_with(certificate: &Certificate<'_>, key: &PublicKey<'_>) -> bool {
    algorithms().all.iter().any(|algorithm| {
        algorithm.signature_alg_id().as_ref() == certificate.signature_algorithm
            && algorithm.public_key_alg_id().as_ref() == key.algorithm
            && algorithm.verify_signature(key.bits, certificate.tbs, certificate.signature).is_ok()
    })
}

/// Verifies a TLS 1.2 handshake signature, which proves that the peer has the certificate's key.
pub(super) fn verify_tls12_handshake(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let algorithms = algorithms();
    let Some(legacy) = read_legacy(certificate) else {
        return verify_tls12_signature(message, certificate, signed, &algorithms);
    };
    let candidates = algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
    let is_valid = candidates.is_some_and(|(_, candidates)| {
        candidates.iter().any(|algorithm| {
            algorithm.public_key_alg_id().as_ref() == legacy.key.algorithm
                && algorithm.verify_signature(legacy.key.bits, message, signed.signature()).is_ok()
        })
    });
    is_valid.then(HandshakeSignatureValid::assertion).ok_or_else(|| CertificateError::BadSignature.into())
}

/// Like [`verify_tls12_handshake`], for TLS 1.3.
pub(super) fn verify_tls13_handshake(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let algorithms = algorithms();
    let Some(legacy) = read_legacy(certificate) else {
        return verify_tls13_signature(message, certificate, signed, &algorithms);
    };
    verify_tls13_signature_with_raw_key(message, &SubjectPublicKeyInfoDer::from(legacy.key.der), signed, &algorithms)
}

/// Parses a certificate that is older than version 3. webpki cannot parse those, so their public key is used directly.
fn read_legacy(der: &[u8]) -> Option<Certificate<'_>> {
    Certificate::read(der).filter(|certificate| certificate.version < 3)
}
