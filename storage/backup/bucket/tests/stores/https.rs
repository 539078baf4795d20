//! TLS endpoints, proxies and payload signing.

use std::net::SocketAddr;

use security::{CertificateAuthority, ServerTls, TlsSettings};
use tempfile::{NamedTempFile, TempPath};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;

pub(super) fn file_with(text: &str) -> TempPath {
    let path = NamedTempFile::new().unwrap().into_temp_path();
    std::fs::write(&path, text).unwrap();
    path
}

/// Terminates TLS in front of a plain server, with a CA of its own.
pub(super) struct TlsFrontend {
    address: SocketAddr,
    ca_file: TempPath,
}

impl TlsFrontend {
    pub(super) async fn start(backend: SocketAddr, name: &str) -> TlsFrontend {
        let ca = CertificateAuthority::create(&format!("CA of {name}"), 1).unwrap();
        let issued = ca.issue("store", &[name.into()], 1).unwrap();
        let settings = TlsSettings::for_server(&|key| match key {
            "ssl.keystore.type" => Some("PEM".to_owned()),
            "ssl.keystore.key" => Some(issued.key_pem.reveal().to_owned()),
            "ssl.keystore.certificate.chain" => Some(issued.certificate_pem.clone()),
            _ => None,
        });
        let acceptor = TlsAcceptor::from(ServerTls::load(&settings.unwrap()).unwrap().config());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            loop {
                let handshake = acceptor.accept(listener.accept().await.unwrap().0);
                tokio::spawn(async move {
                    copy_bidirectional(&mut handshake.await?, &mut TcpStream::connect(backend).await?).await
                });
            }
        });
        TlsFrontend { address, ca_file: file_with(ca.certificate_pem()) }
    }

    pub(super) fn endpoint(&self) -> String {
        format!("https://{}", self.address)
    }

    pub(super) fn trust(&self) -> (&str, &str) {
        ("SSL_CERT_FILE", self.ca_file.to_str().unwrap())
    }

    fn url(&self) -> String {
        format!("s3://test-bucket?endpoint={}", self.endpoint())
    }
}

#[tokio::test]
async fn https_requires_a_trusted_certificate_for_the_host() {
    let store = FakeS3::start(0);
    let valid = TlsFrontend::start(store.address(), "127.0.0.1").await;
    let other = TlsFrontend::start(store.address(), "other.invalid").await;
    contract::check(&open(&valid.url(), &[valid.trust()])).await;
    assert_fails(put(&open(&valid.url(), &[]), "a").await, ErrorKind::Config, "SSL_CERT_FILE");
    let wrong_ca = open(&valid.url(), &[valid.trust(), ("AWS_CA_BUNDLE", other.trust().1)]);
    assert_fails(put(&wrong_ca, "a").await, ErrorKind::Config, "AWS_CA_BUNDLE");
    assert_fails(put(&open(&other.url(), &[other.trust()]), "a").await, ErrorKind::Config, "not for 127.0.0.1");
}

#[tokio::test]
async fn payloads_are_signed_by_default_only_without_tls() {
    let (server, requests) = recording(accept_put);
    let frontend = TlsFrontend::start(server.address, "127.0.0.1").await;
    let (http, https) = (url("s3", &server), frontend.url());
    for (url, setting, is_signed) in
        [(&http, "", true), (&http, "true", false), (&https, "", false), (&https, "false", true)]
    {
        put(&open(url, &[frontend.trust(), ("AWS_UNSIGNED_PAYLOAD", setting)]), "a").await.unwrap();
        assert_eq!(requests.try_recv().unwrap().header("x-amz-content-sha256") != Some("UNSIGNED-PAYLOAD"), is_signed);
    }
}

#[tokio::test]
async fn https_goes_through_the_proxy() {
    let store = FakeS3::start(0);
    let frontend = TlsFrontend::start(store.address(), "*.store.invalid").await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = format!("http://a:b@{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (mut socket, mut head) = (listener.accept().await?.0, String::new());
        while !head.ends_with("\r\n\r\n") {
            head.push(socket.read_u8().await?.into());
        }
        assert!(head.starts_with("CONNECT s3.store.invalid:443 ") && head.contains("Basic YTpi"), "{head}");
        socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        copy_bidirectional(&mut socket, &mut TcpStream::connect(frontend.address).await?).await
    });
    let variables = [frontend.trust(), ("HTTPS_PROXY", &proxy)];
    put(&open("s3://test-bucket?endpoint=https://s3.store.invalid", &variables), "a").await.unwrap();
}

#[tokio::test]
async fn a_malformed_proxy_is_not_bypassed() {
    for proxy in ["ftp://proxy.invalid", "http://a:secret@proxy invalid"] {
        let bucket = open("s3://test-bucket?endpoint=https://s3.store.invalid", &[("HTTPS_PROXY", proxy)]);
        let error = put(&bucket, "a").await.unwrap_err().to_string();
        assert!(error.contains("HTTPS_PROXY is not supported") && !error.contains("secret"), "{error}");
    }
}
