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

use crate::rig::{PASSWORD, PATIENCE, Rig, USER, write_certificate};

/// Sends `request`, trusting the CA in `ca` and presenting the client certificate in `own`. Returns the status and the
/// full response.
fn ask(rig: &Rig, ca: &Path, own: Option<&Path>, request: &str) -> Result<(u16, String), String> {
    let path = |path: &Path| Some(path.display().to_string());
    let settings = TlsSettings::for_client(&|key| match key {
        "ssl.truststore.location" => path(ca),
        "ssl.keystore.location" => own.and_then(path),
        _ => None,
    })?;
    let address = rig.http_address();
    let connection = ClientConnection::new(ClientTls::load(&settings)?.config(), ServerName::from(address.ip()));
    let socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut stream = StreamOwned::new(connection.unwrap(), socket);
    let request = format!("{request}Connection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).map_err(|error| error.to_string())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).map_err(|error| error.to_string())?;
    let status = answer.split(' ').nth(1).and_then(|status| status.parse().ok());
    Ok((status.unwrap_or_else(|| panic!("{answer}")), answer))
}

fn login(user: &str, password: &str) -> String {
    format!("Authorization: Basic {}\r\n", base64::encode(format!("{user}:{password}").as_bytes()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn https_has_the_certificate_and_the_users_of_the_others() {
    let rig = Rig::start(&["ottla.http.listener=https://127.0.0.1:0"]).await;
    let ca = rig.dir.path().join("ca.pem");
    let status = |path: &str, headers: &str| {
        ask(&rig, &ca, None, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{headers}")).unwrap().0
    };
    for open in ["/livez", "/readyz", "/metrics", "/version"] {
        assert_eq!(status(open, ""), 200, "{open}");
    }
    assert_eq!((status("/api/topics", ""), status("/api/topics", &login(USER, "guess"))), (401, 401));
    assert_eq!(status("/api/topics", &login(USER, PASSWORD)), 200);
    let mut in_clear = TcpStream::connect(rig.http_address()).unwrap();
    in_clear.write_all(b"GET /livez HTTP/1.1\r\n\r\n").unwrap();
    let mut answer = String::new();
    // The response may be followed by a connection reset.
    let _ = in_clear.read_to_string(&mut answer);
    assert!(answer.starts_with("HTTP/1.1 400 ") && answer.contains("https"), "{answer}");
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_are_taken_where_kafkas_clients_show_some() {
    let of_tokens = ["sasl.enabled.mechanisms=OAUTHBEARER", "ottla.oauthbearer.unsecured=true"];
    let rig = Rig::start(&[of_tokens[0], of_tokens[1], "ottla.http.listener=https://127.0.0.1:0"]).await;
    let ca = rig.dir.path().join("ca.pem");
    let status = |ends_seconds: u64| {
        let claims = format!(r#"{{"sub":"ann","iat":0,"exp":{ends_seconds}}}"#);
        let (header, claims) = (base64::encode_url(br#"{"alg":"none"}"#), base64::encode_url(claims.as_bytes()));
        let request =
            format!("GET /api/topics HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {header}.{claims}.\r\n");
        ask(&rig, &ca, None, &request).unwrap().0
    };
    assert_eq!((status(9_999_999_999), status(1)), (200, 401), "the second one is over");
    rig.stop().await;
}

/// HTTPS needs only the listener setting and no keystore.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_is_made_where_there_is_none() {
    let none = ["ssl.keystore.location=", "ssl.truststore.location=", "ssl.keystore.type=", "ssl.truststore.type="];
    let alone = ["listeners=PLAINTEXT://127.0.0.1:0", "ottla.users=", "sasl.enabled.mechanisms="];
    let rig = Rig::start(&[&none[..], &alone[..], &["ottla.http.listener=https://127.0.0.1:0"]].concat()).await;
    let ca = rig.dir.path().join("data/certificates/ca.pem");
    assert_eq!(ask(&rig, &ca, None, "GET /version HTTP/1.1\r\n").unwrap().0, 200, "nobody logs in for Kafka either");
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_say_who_it_is_and_change_while_it_runs() {
    // Registering a handler keeps SIGHUP from terminating the test process.
    let _hangups = signal(SignalKind::hangup()).unwrap();
    let files = tempfile::tempdir().unwrap();
    let file = |name: &str| files.path().join(name);
    let authority = CertificateAuthority::create("Tests", 1).unwrap();
    let issue = |authority: &CertificateAuthority, name: &str, into: &str| {
        let issued = authority.issue(name, &["127.0.0.1".to_owned()], 1).unwrap();
        std::fs::write(file(into), format!("{}{}", issued.key_pem.reveal(), issued.certificate_pem)).unwrap();
    };
    std::fs::write(file("ca.pem"), authority.certificate_pem()).unwrap();
    issue(&authority, "broker", "own.pem");
    issue(&authority, "ann", "ann.pem");
    issue(&authority, "bob", "bob.pem");
    let rig = Rig::start(&[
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
    let metrics =
        |ca: &str, own: Option<&str>| ask(&rig, &file(ca), own.map(file).as_deref(), "GET /metrics HTTP/1.1\r\n");
    assert_eq!(metrics("ca.pem", Some("ann.pem")).unwrap().0, 200);
    assert_eq!(metrics("ca.pem", None).unwrap().0, 401);
    let (status, refused) = metrics("ca.pem", Some("bob.pem")).unwrap();
    assert!(status == 403 && refused.contains("User:bob"), "{refused}");

    let newer = CertificateAuthority::create("Newer", 1).unwrap();
    std::fs::write(file("newer.pem"), newer.certificate_pem()).unwrap();
    issue(&newer, "broker", "own.pem");
    let begun = Instant::now();
    while metrics("newer.pem", Some("ann.pem")).is_err() {
        assert!(begun.elapsed() < PATIENCE, "the new certificate is not taken");
        kill_process(getpid(), Signal::HUP).unwrap();
    }
    assert!(metrics("ca.pem", Some("ann.pem")).is_err(), "the old one is gone");
    rig.stop().await;
}

/// A Kafka listener has its own truststore and principal mapping rules, while HTTPS presents the broker-wide
/// certificate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_mean_what_they_mean_to_kafkas_listener() {
    let files = tempfile::tempdir().unwrap();
    write_certificate(files.path(), &CertificateAuthority::create("Clients", 1).unwrap(), "ann");
    let theirs = format!("listener.name.ssl.ssl.truststore.location={}", files.path().join("ca.pem").display());
    let settings = [
        "ottla.http.listener=https://127.0.0.1:0",
        "ottla.http.login=all",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ann;User:broker;User:CN=broker",
        "listener.name.ssl.ssl.client.auth=required",
        "listener.name.ssl.ssl.principal.mapping.rules=RULE:^CN=([a-z]+).*$/$1/",
        &theirs,
    ];
    for trust_of_all in [&[][..], &["ssl.truststore.location="]] {
        let rig = Rig::start(&[&settings, trust_of_all].concat()).await;
        let status = |dir: &Path| {
            let request = "GET /metrics HTTP/1.1\r\n";
            ask(&rig, &rig.dir.path().join("ca.pem"), Some(&dir.join("own.pem")), request)
                .ok()
                .map(|(status, _)| status)
        };
        assert_eq!(status(files.path()), Some(200));
        assert_ne!(status(rig.dir.path()), Some(200), "the authority of brokers makes no clients");
        rig.stop().await;
    }
}
