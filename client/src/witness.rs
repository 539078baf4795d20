//! Retrieves an untrusted server's certificate chain, to diagnose TLS failures.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

use crate::socket::host_of;

/// Returns the DER certificate chain of the server at `host:port`, leaf first, or an empty list if none arrives within
/// `limit`. The handshake is then aborted, so no data is sent to the unverified server.
pub async fn shown_certificates(address: &str, limit: Duration) -> Vec<Vec<u8>> {
    let witness = Arc::new(Witness { seen: Mutex::default(), provider: Arc::new(provider()) });
    let _ = timeout(limit, shake_hands(address, &witness)).await;
    std::mem::take(&mut *witness.seen.lock().unwrap_or_else(PoisonError::into_inner))
}

#[allow(deprecated, reason = "it lacks post-quantum key exchange; nothing secret is said here")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

async fn shake_hands(address: &str, witness: &Arc<Witness>) -> Option<()> {
    let name = ServerName::try_from(host_of(address).to_owned()).ok()?;
    let config = ClientConfig::builder_with_provider(Arc::clone(&witness.provider))
        .with_safe_default_protocol_versions()
        .ok()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::clone(witness) as Arc<dyn ServerCertVerifier>)
        .with_no_client_auth();
    let stream = TcpStream::connect(address).await.ok()?;
    TlsConnector::from(Arc::new(config)).connect(name, stream).await.ok().map(drop)
}

/// A verifier that records the certificate chain and always rejects it.
#[derive(Debug)]
struct Witness {
    seen: Mutex<Vec<Vec<u8>>>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Witness {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let all = std::iter::once(own).chain(others).map(|certificate| certificate.to_vec()).collect();
        *self.seen.lock().unwrap_or_else(PoisonError::into_inner) = all;
        Err(refusal())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(refusal())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(refusal())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

fn refusal() -> Error {
    Error::General("the handshake was aborted after reading the certificate".into())
}
