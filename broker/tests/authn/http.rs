//! Tests of HTTPS and of access control on the HTTP listener.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Instant;

use rustix::process::{Signal, getpid, kill_process};
use security::{CertificateAuthority, ClientTls, TlsSettings, base64};
use tokio::signal::unix::{SignalKind, signal};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConnection, StreamOwned};

use crate::fixture::{Fixture, PASSWORD, TIMEOUT, USER, write_certificate};

/// Sends `request`, trusting the CA in `ca` and presenting the client certificate in `client_keystore`. Returns the status and the
/// full response.
fn https_request(
    fixture: &Fixture,
    ca: &Path,
    client_keystore: Option<&Path>,
    request: &str,
) -> Result<(u16, String), String> {
    let path = |path: &Path| Some(path.display().to_string());
    let settings = TlsSettings::for_client(&|key| match key {
        "ssl.truststore.location" => path(ca),
        "ssl.keystore.location" => client_keystore.and_then(path),
        _ => None,
    })?;
    let address = fixture.http_address();
    let connection = ClientConnection::new(ClientTls::load(&settings)?.config(), ServerName::from(address.ip()));
    let socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut stream = StreamOwned::new(connection.unwrap(), socket);
    let request = format!("{request}Connection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).map_err(|error| error.to_string())?;
    let mut response = String::new();
    stream.read_to_string(&mut response).map_err(|error| error.to_string())?;
    let status = response.split(' ').nth(1).and_then(|status| status.parse().ok());
    Ok((status.unwrap_or_else(|| panic!("{response}")), response))
}

fn basic_auth_header(user: &str, password: &str) -> String {
    format!("Authorization: Basic {}\r\n", base64::encode(format!("{user}:{password}").as_bytes()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn https_shares_certificate_and_users_with_kafka_listeners() {
    let fixture = Fixture::start(&["ottla.http.listener=https://127.0.0.1:0"]).await;
    let ca = fixture.dir.path().join("ca.pem");
    let status = |path: &str, headers: &str| {
        https_request(&fixture, &ca, None, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{headers}")).unwrap().0
    };
    for public_path in ["/livez", "/readyz", "/metrics", "/version"] {
        assert_eq!(status(public_path, ""), 200, "{public_path}");
    }
    assert_eq!((status("/api/topics", ""), status("/api/topics", &basic_auth_header(USER, "guess"))), (401, 401));
    assert_eq!(status("/api/topics", &basic_auth_header(USER, PASSWORD)), 200);
    let mut plaintext = TcpStream::connect(fixture.http_address()).unwrap();
    plaintext.write_all(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let mut response = String::new();
    // The response may be followed by a connection reset.
    let _ = plaintext.read_to_string(&mut response);
    assert!(response.starts_with("HTTP/1.1 400 ") && response.contains("https"), "{response}");
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn https_accepts_bearer_tokens_when_oauthbearer_is_enabled() {
    let oauth_settings = ["sasl.enabled.mechanisms=OAUTHBEARER", "ottla.oauthbearer.unsecured=true"];
    let fixture =
        Fixture::start(&[oauth_settings[0], oauth_settings[1], "ottla.http.listener=https://127.0.0.1:0"]).await;
    let ca = fixture.dir.path().join("ca.pem");
    let status = |expiry_seconds: u64| {
        let claims = format!(r#"{{"sub":"ann","iat":0,"exp":{expiry_seconds}}}"#);
        let (header, claims) = (base64::encode_url(br#"{"alg":"none"}"#), base64::encode_url(claims.as_bytes()));
        let request =
            format!("GET /api/topics HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {header}.{claims}.\r\n");
        https_request(&fixture, &ca, None, &request).unwrap().0
    };
    assert_eq!((status(9_999_999_999), status(1)), (200, 401), "the second token has expired");
    fixture.stop().await;
}

/// HTTPS needs only the listener setting and no keystore.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn https_generates_certificate_without_keystore() {
    let no_stores =
        ["ssl.keystore.location=", "ssl.truststore.location=", "ssl.keystore.type=", "ssl.truststore.type="];
    let plaintext_only = ["listeners=PLAINTEXT://127.0.0.1:0", "ottla.users=", "sasl.enabled.mechanisms="];
    let fixture =
        Fixture::start(&[&no_stores[..], &plaintext_only[..], &["ottla.http.listener=https://127.0.0.1:0"]].concat())
            .await;
    let ca = fixture.dir.path().join("data/certificates/ca.pem");
    assert_eq!(
        https_request(&fixture, &ca, None, "GET /version HTTP/1.1\r\nHost: localhost\r\n").unwrap().0,
        200,
        "the Kafka listener is unauthenticated too"
    );
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn https_authenticates_client_certificates_and_reloads_its_own() {
    // Registering a handler keeps SIGHUP from terminating the test process.
    let _hangups = signal(SignalKind::hangup()).unwrap();
    let files = tempfile::tempdir().unwrap();
    let file = |name: &str| files.path().join(name);
    let ca = CertificateAuthority::create("Tests", 1).unwrap();
    let issue = |ca: &CertificateAuthority, name: &str, into: &str| {
        let issued = ca.issue(name, &["127.0.0.1".to_owned()], 1).unwrap();
        std::fs::write(file(into), format!("{}{}", issued.key_pem.reveal(), issued.certificate_pem)).unwrap();
    };
    std::fs::write(file("ca.pem"), ca.certificate_pem()).unwrap();
    issue(&ca, "broker", "own.pem");
    issue(&ca, "ann", "ann.pem");
    issue(&ca, "bob", "bob.pem");
    let fixture = Fixture::start(&[
        "ottla.http.listener=https://127.0.0.1:0",
        "ottla.http.login=all",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ann",
        "listener.name.http.ssl.client.auth=requested",
        "listener.name.http.ssl.principal.mapping.rules=RULE:^CN=([a-z]+).*$/$1/",
        &format!("listener.name.http.ssl.keystore.location={}", file("own.pem").display()),
        &format!("listener.name.http.ssl.truststore.location={}", file("ca.pem").display()),
    ])
    .await;
    let metrics = |ca: &str, client_keystore: Option<&str>| {
        https_request(
            &fixture,
            &file(ca),
            client_keystore.map(file).as_deref(),
            "GET /metrics HTTP/1.1\r\nHost: localhost\r\n",
        )
    };
    assert_eq!(metrics("ca.pem", Some("ann.pem")).unwrap().0, 200);
    assert_eq!(metrics("ca.pem", None).unwrap().0, 401);
    let (status, response) = metrics("ca.pem", Some("bob.pem")).unwrap();
    assert!(status == 403 && response.contains("User:bob"), "{response}");

    let newer = CertificateAuthority::create("Newer", 1).unwrap();
    std::fs::write(file("newer.pem"), newer.certificate_pem()).unwrap();
    issue(&newer, "broker", "own.pem");
    let started = Instant::now();
    while metrics("newer.pem", Some("ann.pem")).is_err() {
        assert!(started.elapsed() < TIMEOUT, "the new certificate was not loaded");
        kill_process(getpid(), Signal::HUP).unwrap();
    }
    assert!(metrics("ca.pem", Some("ann.pem")).is_err(), "the old certificate is no longer served");
    fixture.stop().await;
}

/// Gives a Kafka listener its own truststore and principal mapping rules. HTTPS must apply them to clients, while it
/// presents the broker-wide certificate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn https_uses_kafka_listener_truststore_and_principal_rules() {
    let files = tempfile::tempdir().unwrap();
    write_certificate(files.path(), &CertificateAuthority::create("Clients", 1).unwrap(), "ann");
    let listener_truststore =
        format!("listener.name.ssl.ssl.truststore.location={}", files.path().join("ca.pem").display());
    let settings = [
        "ottla.http.listener=https://127.0.0.1:0",
        "ottla.http.login=all",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ann;User:broker;User:CN=broker",
        "listener.name.ssl.ssl.client.auth=required",
        "listener.name.ssl.ssl.principal.mapping.rules=RULE:^CN=([a-z]+).*$/$1/",
        &listener_truststore,
    ];
    for broker_truststore in [&[][..], &["ssl.truststore.location="]] {
        let fixture = Fixture::start(&[&settings, broker_truststore].concat()).await;
        let status = |dir: &Path| {
            let request = "GET /metrics HTTP/1.1\r\nHost: localhost\r\n";
            https_request(&fixture, &fixture.dir.path().join("ca.pem"), Some(&dir.join("own.pem")), request)
                .ok()
                .map(|(status, _)| status)
        };
        assert_eq!(status(files.path()), Some(200));
        assert_ne!(status(fixture.dir.path()), Some(200), "the broker CA is not trusted for clients");
        fixture.stop().await;
    }
}
