//! OAuth signing keys that are rotated and withdrawn while the broker runs.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair};
use security::base64::encode_url;
use tempfile::NamedTempFile;

use crate::fixture::{Fixture, Protocol, RawClient, TIMEOUT};

struct SigningKey {
    id: &'static str,
    pair: Ed25519KeyPair,
}

impl SigningKey {
    fn new(id: &'static str) -> SigningKey {
        let pkcs8 = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap();
        SigningKey { id, pair: Ed25519KeyPair::from_pkcs8(pkcs8.as_ref()).unwrap() }
    }

    fn publish(&self, file: &NamedTempFile) {
        let (id, x) = (self.id, encode_url(self.pair.public_key().as_ref()));
        std::fs::write(file, format!(r#"{{"keys":[{{"kty":"OKP","crv":"Ed25519","kid":"{id}","x":"{x}"}}]}}"#))
            .unwrap();
    }

    fn token(&self) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let claims = format!(r#"{{"sub":"erin","iss":"us","aud":"kafka","iat":{now},"exp":{}}}"#, now + 600);
        let header = format!(r#"{{"alg":"EdDSA","kid":"{}"}}"#, self.id);
        let signed = format!("{}.{}", encode_url(header.as_bytes()), encode_url(claims.as_bytes()));
        format!("{signed}.{}", encode_url(self.pair.sign(signed.as_bytes()).as_ref()))
    }
}

async fn start(file: &NamedTempFile) -> Fixture {
    Fixture::start(&[
        "sasl.enabled.mechanisms=OAUTHBEARER",
        &format!("sasl.oauthbearer.jwks.endpoint.url=file://{}", file.path().display()),
        "sasl.oauthbearer.expected.issuer=us",
        "sasl.oauthbearer.expected.audience=kafka",
        "ottla.http.listener=127.0.0.1:0",
        "ottla.http.login=all",
    ])
    .await
}

fn authenticates(fixture: &Fixture, key: &SigningKey) -> bool {
    let mut raw = RawClient::connect(fixture.address(Protocol::SaslPlaintext));
    raw.call(&SaslHandshakeRequest { mechanism: "OAUTHBEARER".to_owned() }, 1).unwrap();
    let message = format!("n,,\x01auth=Bearer {}\x01\x01", key.token());
    let response = raw.call(&SaslAuthenticateRequest { auth_bytes: message.into() }, 2).unwrap();
    !response.error_code.is_error() && response.auth_bytes.is_empty()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_authn_after_key_rotation_succeeds_and_withdrawn_keys_fail() {
    let (file, mut old) = (NamedTempFile::new().unwrap(), SigningKey::new("first"));
    old.publish(&file);
    let fixture = start(&file).await;
    let authenticates = |key: &SigningKey| authenticates(&fixture, key);
    assert!(authenticates(&old));
    // The second rotation keeps the key's id.
    for new in [SigningKey::new("second"), SigningKey::new("second")] {
        new.publish(&file);
        assert!(authenticates(&new) && !authenticates(&old));
        old = new;
    }

    std::fs::write(&file, r#"{"keys":[]}"#).unwrap();
    let started = Instant::now();
    for _ in 0..3 {
        assert!(!authenticates(&SigningKey::new("unpublished")));
    }
    assert!(started.elapsed() >= Duration::from_millis(1_500), "refreshes are not rate-limited");
    assert!(!authenticates(&old));
    old.publish(&file);
    assert!(authenticates(&old));
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_http_request_after_key_rotation_succeeds() {
    let (file, new) = (NamedTempFile::new().unwrap(), SigningKey::new("second"));
    SigningKey::new("first").publish(&file);
    let fixture = start(&file).await;
    new.publish(&file);
    let mut socket = TcpStream::connect(fixture.http_address()).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let headers = format!("Host: localhost\r\nAuthorization: Bearer {}\r\nConnection: close", new.token());
    socket.write_all(format!("GET /version HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes()).unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    fixture.stop().await;
}
