//! Test fixture: a broker with one listener per security protocol, and matching clients.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use broker::RunningBroker;
use broker::config::{ConfigInput, ConfigSource};
use bytes::Bytes;
use client::{ClientError, Connection};
use protocol::api::{Message, Request};
use protocol::frame::{encode_request, skip_response_header};
use protocol::wire::Decoder;
use security::{CertificateAuthority, ClientSecurity};
use tempfile::TempDir;

/// A timeout far longer than any expected operation.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const USER: &str = "alice";
pub(crate) const PASSWORD: &str = "alice's secret";

/// The security protocols, in the order of the broker's `listeners` setting.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Protocol {
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl Protocol {
    fn name(self) -> &'static str {
        match self {
            Protocol::Plaintext => "PLAINTEXT",
            Protocol::Ssl => "SSL",
            Protocol::SaslPlaintext => "SASL_PLAINTEXT",
            Protocol::SaslSsl => "SASL_SSL",
        }
    }
}

pub(crate) struct Fixture {
    running: RunningBroker,
    pub(crate) dir: TempDir,
}

/// Writes the CA certificate, and a certificate and key issued to `name`, to the files that the broker is configured
/// with.
pub(crate) fn write_certificate(dir: &Path, ca: &CertificateAuthority, name: &str) {
    let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
    let issued = ca.issue(name, &names, 1).unwrap();
    std::fs::write(dir.join("ca.pem"), ca.certificate_pem()).unwrap();
    std::fs::write(dir.join("own.pem"), format!("{}{}", issued.key_pem.reveal(), issued.certificate_pem)).unwrap();
}

/// Settings for the files that [`write_certificate`] writes.
pub(crate) fn store_settings(dir: &Path) -> [(String, String); 4] {
    [("keystore", "own.pem"), ("truststore", "ca.pem")]
        .into_iter()
        .flat_map(|(store, file)| {
            let path = dir.join(file).display().to_string();
            [(format!("ssl.{store}.type"), "PEM".to_owned()), (format!("ssl.{store}.location"), path)]
        })
        .collect::<Vec<_>>()
        .try_into()
        .unwrap()
}

impl Fixture {
    pub(crate) async fn start(settings: &[&str]) -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        write_certificate(dir.path(), &CertificateAuthority::create("Tests", 1).unwrap(), "broker");
        let mut set = vec![
            "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0"
                .to_owned(),
            "ottla.http.listener=none".to_owned(),
            format!("ottla.users={USER}:{PASSWORD}"),
            "sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN".to_owned(),
            "authorizer.class.name=".to_owned(),
            format!("log.dirs={}", dir.path().join("data").display()),
        ];
        set.extend(store_settings(dir.path()).iter().map(|(key, value)| format!("{key}={value}")));
        set.extend(settings.iter().map(ToString::to_string));
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        Fixture { running: broker::start(source).await.unwrap(), dir }
    }

    pub(crate) fn address(&self, protocol: Protocol) -> SocketAddr {
        self.running.addresses()[protocol as usize]
    }

    /// The address of the HTTP listener.
    pub(crate) fn http_address(&self) -> SocketAddr {
        self.running.http_address().unwrap()
    }

    /// Returns the client security configuration for `protocol`. `settings` use the Java client's keys, and later
    /// entries win.
    pub(crate) fn security(&self, protocol: Protocol, settings: &[(&str, &str)]) -> Arc<ClientSecurity> {
        let mut all = BTreeMap::from(store_settings(self.dir.path()));
        all.insert("security.protocol".to_owned(), protocol.name().to_owned());
        all.insert("sasl.username".to_owned(), USER.to_owned());
        all.insert("sasl.password".to_owned(), PASSWORD.to_owned());
        all.extend(settings.iter().map(|(key, value)| (key.to_string(), value.to_string())));
        ClientSecurity::read(&|key| all.get(key).cloned()).unwrap()
    }

    pub(crate) async fn connect(
        &self,
        protocol: Protocol,
        settings: &[(&str, &str)],
    ) -> Result<Connection, ClientError> {
        let security = self.security(protocol, settings);
        Connection::connect_as(&self.address(protocol).to_string(), "tests", &security).await
    }

    pub(crate) async fn stop(self) {
        self.running.stop().await.unwrap();
    }
}

/// A plaintext client that can send arbitrary bytes.
pub(crate) struct RawClient(TcpStream);

impl RawClient {
    pub(crate) fn connect(address: SocketAddr) -> RawClient {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        RawClient(stream)
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        // The broker may have closed the connection already, which the next read detects.
        let _ = self.0.write_all(bytes);
    }

    /// Reads the next frame without its length prefix, or `None` if the connection is closed.
    pub(crate) fn read(&mut self) -> Option<Vec<u8>> {
        let mut size = [0; 4];
        self.0.read_exact(&mut size).ok()?;
        let mut frame = vec![0; u32::from_be_bytes(size) as usize];
        self.0.read_exact(&mut frame).ok()?;
        Some(frame)
    }

    pub(crate) fn read_response<R: Request>(&mut self, version: i16) -> Option<R::Response> {
        let mut decoder = Decoder::new(Bytes::from(self.read()?));
        skip_response_header(R::KEY, version, &mut decoder).unwrap();
        Some(R::Response::decode(&mut decoder, version).unwrap())
    }

    pub(crate) fn call<R: Request>(&mut self, request: &R, version: i16) -> Option<R::Response> {
        self.write(&encode(request, version));
        self.read_response::<R>(version)
    }
}

pub(crate) fn encode<R: Request>(request: &R, version: i16) -> Vec<u8> {
    encode_request(request, version, 1, Some("tests")).concat()
}
