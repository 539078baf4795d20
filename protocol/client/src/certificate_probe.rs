//! Retrieves an untrusted server's certificate chain, to diagnose TLS failures.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

use crate::socket::tls_host;

/// Returns the DER certificate chain of the server at `host:port`, leaf first, or an empty list if none arrives within
/// `limit`. The handshake is then aborted, so no data is sent to the unverified server.
pub fn fetch_server_certificates(address: &str, limit: Duration) -> BoxFuture<'_, Vec<Vec<u8>>> {
    Box::pin(async move {
        let verifier = Arc::new(RecordingVerifier { chain: Mutex::default(), provider: Arc::new(provider()) });
        let _ = timeout(limit, handshake(address, &verifier)).await;
        std::mem::take(&mut *verifier.chain.lock().unwrap_or_else(PoisonError::into_inner))
    })
}

#[allow(deprecated, reason = "it lacks post-quantum key exchange; nothing secret is said here")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

async fn handshake(address: &str, verifier: &Arc<RecordingVerifier>) -> Option<()> {
    let name = ServerName::try_from(tls_host(address).to_owned()).ok()?;
    let config = ClientConfig::builder_with_provider(Arc::clone(&verifier.provider))
        .with_safe_default_protocol_versions()
        .ok()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::clone(verifier) as Arc<dyn ServerCertVerifier>)
        .with_no_client_auth();
    let stream = TcpStream::connect(address).await.ok()?;
    TlsConnector::from(Arc::new(config)).connect(name, stream).await.ok().map(drop)
}

/// A verifier that records the certificate chain and always rejects it.
#[derive(Debug)]
struct RecordingVerifier {
    chain: Mutex<Vec<Vec<u8>>>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for RecordingVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let all = std::iter::once(end_entity).chain(intermediates).map(|certificate| certificate.to_vec()).collect();
        *self.chain.lock().unwrap_or_else(PoisonError::into_inner) = all;
        Err(rejection())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(rejection())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(rejection())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

fn rejection() -> Error {
    Error::General("the handshake was aborted after reading the certificate".into())
}
