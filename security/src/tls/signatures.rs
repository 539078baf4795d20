//! Signature verification for certificates and handshakes, including for certificates that webpki cannot parse.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};

use super::ciphers::ring_provider;
use crate::certificate::{Certificate, PublicKey};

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

/// Verifies the handshake signature, which proves that the peer has the certificate's key. webpki cannot parse version
/// 1 certificates, so their public key is used directly.
pub(super) fn verify_handshake(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    is_tls13: bool,
) -> Result<HandshakeSignatureValid, Error> {
    let algorithms = algorithms();
    let legacy = Certificate::read(certificate).filter(|certificate| certificate.version < 3);
    match (legacy, is_tls13) {
        (None, true) => verify_tls13_signature(message, certificate, signed, &algorithms),
        (None, false) => verify_tls12_signature(message, certificate, signed, &algorithms),
        (Some(legacy), true) => {
            let key = SubjectPublicKeyInfoDer::from(legacy.key.der);
            verify_tls13_signature_with_raw_key(message, &key, signed, &algorithms)
        }
        (Some(legacy), false) => {
            let candidates = algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
            let is_valid = candidates.is_some_and(|(_, candidates)| {
                candidates.iter().any(|algorithm| {
                    algorithm.public_key_alg_id().as_ref() == legacy.key.algorithm
                        && algorithm.verify_signature(legacy.key.bits, message, signed.signature()).is_ok()
                })
            });
            is_valid.then(HandshakeSignatureValid::assertion).ok_or_else(|| CertificateError::BadSignature.into())
        }
    }
}
