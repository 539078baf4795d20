//! Tests the client's TLS connections against a server that responds to ApiVersions and then echoes its input.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use bytes::BytesMut;
use client::{ClientError, Connection, Socket};
use protocol::api::Request;
use protocol::frame::encode_response;
use protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use security::{CertificateAuthority, ClientSecurity, ServerTls, TlsSettings};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// The payload is larger than any socket or TLS buffer between the client and the server.
const PAYLOAD_BYTES: usize = 5 << 20;

/// Starts an echo server with a certificate for `name`. Returns its address and the CA certificate.
async fn start_echo_server(name: &str) -> (String, String) {
    let ca = CertificateAuthority::create("test", 1).unwrap();
    let issued = ca.issue("server", &[name.to_owned()], 1).unwrap();
    let get = |key: &str| match key {
        "ssl.keystore.type" => Some("PEM".to_owned()),
        "ssl.keystore.certificate.chain" => Some(issued.certificate_pem.clone()),
        "ssl.keystore.key" => Some(issued.key_pem.reveal().to_owned()),
        _ => None,
    };
    let tls = ServerTls::load(&TlsSettings::for_server(&get).unwrap()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let acceptor = TlsAcceptor::from(tls.config());
            tokio::spawn(async move {
                let Ok(mut stream) = acceptor.accept(stream).await else { return };
                if respond_to_api_versions(&mut stream).await.is_err() {
                    return;
                }
                let (mut read, mut write) = tokio::io::split(stream);
                let _ = tokio::io::copy(&mut read, &mut write).await;
                let _ = write.shutdown().await;
            });
        }
    });
    (address, ca.certificate_pem().to_owned())
}

/// Responds to the client's initial ApiVersions request.
async fn respond_to_api_versions(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<()> {
    let mut request = vec![0; usize::try_from(stream.read_i32().await?).unwrap()];
    stream.read_exact(&mut request).await?;
    let (version, id) = ([request[2], request[3]], [request[4], request[5], request[6], request[7]]);
    let (version, id) = (i16::from_be_bytes(version), i32::from_be_bytes(id));
    for chunk in encode_response(ApiVersionsRequest::KEY, version, id, &ApiVersionsResponse::default()) {
        stream.write_all(&chunk).await?;
    }
    stream.flush().await
}

fn security_trusting(certificate: &str) -> Arc<ClientSecurity> {
    let get = |key: &str| match key {
        "security.protocol" => Some("SSL".to_owned()),
        "ssl.truststore.type" => Some("PEM".to_owned()),
        "ssl.truststore.certificates" => Some(certificate.to_owned()),
        _ => None,
    };
    ClientSecurity::read(&get).unwrap()
}

#[tokio::test]
async fn buffered_tls_writes_are_flushed_while_polling_for_reads() {
    let (address, certificate) = start_echo_server("127.0.0.1").await;
    let (mut socket, session) = Socket::open(&address, "test", &security_trusting(&certificate)).await.unwrap();
    assert_eq!(session, None);
    let sent: Vec<u8> = (0..PAYLOAD_BYTES).map(|index| (index / 7) as u8).collect();
    let (mut written, mut read) = (0, BytesMut::new());
    while read.len() < PAYLOAD_BYTES {
        let wants_write = written < PAYLOAD_BYTES;
        poll_fn(|context| {
            let readable = socket.poll_readable(context);
            if readable.is_pending() && wants_write { socket.poll_writable(context) } else { readable }
        })
        .await
        .unwrap();
        if wants_write {
            match socket.try_write(&sent[written..]) {
                Ok(count) => written += count,
                Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock),
            }
        }
        match socket.try_read(&mut read) {
            Ok(count) => assert!(count > 0, "the connection is still open"),
            Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock),
        }
    }
    assert!(read == sent);
}

#[tokio::test]
async fn untrusted_or_misnamed_certificate_is_a_non_retriable_error() {
    let (address, certificate) = start_echo_server("somewhere.else").await;
    let (_, other_ca) = start_echo_server("127.0.0.1").await;
    for (certificate, reason) in
        [(certificate, "is for somewhere.else, not for 127.0.0.1"), (other_ca, "is not signed with")]
    {
        let rejected = Connection::connect_as(&address, "test", &security_trusting(&certificate)).await.err().unwrap();
        assert!(matches!(rejected, ClientError::Tls { .. }) && !rejected.is_retriable(), "{rejected:?}");
        assert!(rejected.to_string().contains(reason), "{rejected}");
    }
}
