//! Tests of each SASL mechanism, with Kafka framing and with raw tokens, and of the requests forbidden before
//! authentication.

use std::time::{SystemTime, UNIX_EPOCH};

use client::ClientError;
use protocol::ErrorCode;
use protocol::messages::{MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use security::base64::encode_url;

use crate::fixture::{Fixture, PASSWORD, Protocol, RawClient, USER, encode};

const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];

fn handshake(mechanism: &str) -> SaslHandshakeRequest {
    SaslHandshakeRequest { mechanism: mechanism.to_owned() }
}

fn plain_message(user: &str, password: &str) -> Vec<u8> {
    format!("\0{user}\0{password}").into_bytes()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_mechanism_accepts_only_valid_credentials() {
    let fixture = Fixture::start(&[]).await;
    for protocol in [Protocol::SaslPlaintext, Protocol::SaslSsl] {
        for mechanism in MECHANISMS {
            let mechanism_setting = ("sasl.mechanism", mechanism);
            let connection = fixture.connect(protocol, &[mechanism_setting]).await.unwrap();
            connection.send(&MetadataRequest::default()).await.unwrap();
            for wrong in [("sasl.password", "guessed"), ("sasl.username", "bob")] {
                let rejected = fixture.connect(protocol, &[mechanism_setting, wrong]).await.err().unwrap();
                let ClientError::Login { reason, .. } = &rejected else { panic!("{rejected}") };
                // An unknown user and a wrong password give the same message, to prevent user enumeration.
                let expected =
                    if mechanism == "PLAIN" { "Invalid username or password" } else { "invalid credentials" };
                assert!(reason.contains(expected), "{mechanism}: {reason}");
            }
        }
    }
    // An SSL listener needs no SASL; the client verifies the broker's certificate.
    let connection = fixture.connect(Protocol::Ssl, &[]).await.unwrap();
    connection.send(&MetadataRequest::default()).await.unwrap();
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pre_kip_152_clients_authenticate_with_raw_sasl_tokens() {
    let fixture = Fixture::start(&[]).await;
    let authenticate = |password: &str| {
        let mut raw = RawClient::connect(fixture.address(Protocol::SaslPlaintext));
        let response = raw.call(&handshake("PLAIN"), 0).unwrap();
        assert_eq!((response.error_code, response.mechanisms.len()), (ErrorCode::NONE, 3));
        let message = plain_message(USER, password);
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        // Pipeline the next request before the response arrives, as some clients do.
        raw.write(&[&length[..], &message, &encode(&MetadataRequest::default(), 0)].concat());
        raw
    };
    let mut raw = authenticate(PASSWORD);
    assert_eq!(raw.read().unwrap(), [0; 0], "an empty response means success");
    assert!(raw.read_response::<MetadataRequest>(0).is_some());
    assert!(authenticate("guessed").read().is_none(), "the connection closes without a response");
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_requests_are_rejected_before_authentication() {
    let fixture = Fixture::start(&[]).await;
    let connect = || RawClient::connect(fixture.address(Protocol::SaslPlaintext));
    assert!(connect().call(&MetadataRequest::default(), 1).is_none());
    // Requests are also rejected between the handshake and the first SASL message.
    let mut raw = connect();
    assert!(!raw.call(&handshake("PLAIN"), 1).unwrap().error_code.is_error());
    assert!(raw.call(&MetadataRequest::default(), 1).is_none());

    let mut raw = connect();
    let rejected = raw.call(&handshake("GSSAPI"), 1).unwrap();
    assert_eq!(rejected.error_code, ErrorCode::UNSUPPORTED_SASL_MECHANISM);
    assert_eq!(rejected.mechanisms, ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"]);
    assert!(raw.read().is_none());

    let message = SaslAuthenticateRequest { auth_bytes: plain_message(USER, PASSWORD).into() };
    let mut raw = connect();
    assert_eq!(raw.call(&message, 2).unwrap().error_code, ErrorCode::ILLEGAL_SASL_STATE);
    assert!(raw.read().is_none());

    // A listener without SASL rejects SASL requests but keeps the connection open.
    let mut raw = RawClient::connect(fixture.address(Protocol::Plaintext));
    let response = raw.call(&handshake("PLAIN"), 1).unwrap();
    assert_eq!((response.error_code, response.mechanisms.len()), (ErrorCode::ILLEGAL_SASL_STATE, 0));
    assert_eq!(raw.call(&message, 2).unwrap().error_code, ErrorCode::ILLEGAL_SASL_STATE);
    assert!(raw.call(&MetadataRequest::default(), 1).is_some());
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signed_tokens_are_valid_until_they_expire() {
    const LIFETIME_S: u64 = 600;
    let (random, algorithm) = (SystemRandom::new(), &ECDSA_P256_SHA256_FIXED_SIGNING);
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
    let key = EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random).unwrap();
    // An uncompressed point: a tag byte followed by both coordinates.
    let (x, y) = key.public_key().as_ref()[1..].split_at(32);
    let (x, y) = (encode_url(x), encode_url(y));
    let jwks = format!(r#"{{"keys":[{{"kty":"EC","crv":"P-256","kid":"k","alg":"ES256","x":"{x}","y":"{y}"}}]}}"#);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), jwks).unwrap();
    let fixture = Fixture::start(&[
        "sasl.enabled.mechanisms=OAUTHBEARER",
        &format!("sasl.oauthbearer.jwks.endpoint.url=file://{}", file.path().display()),
        "sasl.oauthbearer.expected.issuer=us",
        "sasl.oauthbearer.expected.audience=kafka",
    ])
    .await;

    let authenticate = |issuer: &str| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let claims =
            format!(r#"{{"sub":"erin","iss":"{issuer}","aud":"kafka","iat":{now},"exp":{}}}"#, now + LIFETIME_S);
        let signed = format!("{}.{}", encode_url(br#"{"alg":"ES256","kid":"k"}"#), encode_url(claims.as_bytes()));
        let signature = encode_url(key.sign(&random, signed.as_bytes()).unwrap().as_ref());
        let mut raw = RawClient::connect(fixture.address(Protocol::SaslPlaintext));
        assert!(!raw.call(&handshake("OAUTHBEARER"), 1).unwrap().error_code.is_error());
        let message = format!("n,,\x01auth=Bearer {signed}.{signature}\x01\x01");
        let response = raw.call(&SaslAuthenticateRequest { auth_bytes: message.into() }, 2).unwrap();
        (raw, response)
    };
    let (mut raw, response) = authenticate("us");
    assert!(!response.error_code.is_error() && response.auth_bytes.is_empty(), "{response:?}");
    assert!((1..=LIFETIME_S as i64 * 1000).contains(&response.session_lifetime_ms), "{response:?}");
    assert!(raw.call(&MetadataRequest::default(), 1).is_some());
    // For a token from the wrong issuer, the broker first sends an error challenge, and fails the authentication once
    // the client acknowledges it.
    let (mut raw, response) = authenticate("them");
    assert_eq!(
        (response.error_code, &response.auth_bytes[..]),
        (ErrorCode::NONE, &br#"{"status":"invalid_token"}"#[..])
    );
    let ack = SaslAuthenticateRequest { auth_bytes: b"\x01"[..].into() };
    assert_eq!(raw.call(&ack, 2).unwrap().error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
    assert!(raw.read().is_none());
    fixture.stop().await;
}
