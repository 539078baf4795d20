//! Tests of each SASL mechanism, with Kafka framing and with raw tokens, and of the requests forbidden before
//! authentication.

use std::time::{SystemTime, UNIX_EPOCH};

use client::ClientError;
use protocol::ErrorCode;
use protocol::messages::{MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use security::base64::encode_url;

use crate::rig::{PASSWORD, Protocol, Raw, Rig, USER, encode};

const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];

fn handshake(mechanism: &str) -> SaslHandshakeRequest {
    SaslHandshakeRequest { mechanism: mechanism.to_owned() }
}

fn plain(user: &str, password: &str) -> Vec<u8> {
    format!("\0{user}\0{password}").into_bytes()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_mechanism_lets_in_who_knows_the_password_and_nobody_else() {
    let rig = Rig::start(&[]).await;
    for protocol in [Protocol::SaslPlaintext, Protocol::SaslSsl] {
        for mechanism in MECHANISMS {
            let name = ("sasl.mechanism", mechanism);
            let connection = rig.connect(protocol, &[name]).await.unwrap();
            connection.send(&MetadataRequest::default()).await.unwrap();
            for wrong in [("sasl.password", "guessed"), ("sasl.username", "bob")] {
                let refused = rig.connect(protocol, &[name, wrong]).await.err().unwrap();
                let ClientError::Login { reason, .. } = &refused else { panic!("{refused}") };
                // An unknown user and a wrong password give the same message, to prevent user enumeration.
                let expected =
                    if mechanism == "PLAIN" { "Invalid username or password" } else { "invalid credentials" };
                assert!(reason.contains(expected), "{mechanism}: {reason}");
            }
        }
    }
    // An SSL listener needs no SASL; the client verifies the broker's certificate.
    let connection = rig.connect(Protocol::Ssl, &[]).await.unwrap();
    connection.send(&MetadataRequest::default()).await.unwrap();
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_from_before_kip_152_log_in_by_bare_messages() {
    let rig = Rig::start(&[]).await;
    let log_in = |password: &str| {
        let mut raw = Raw::connect(rig.address(Protocol::SaslPlaintext));
        let known = raw.ask(&handshake("PLAIN"), 0).unwrap();
        assert_eq!((known.error_code, known.mechanisms.len()), (ErrorCode::NONE, 3));
        let message = plain(USER, password);
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        // Pipeline the next request before the response arrives, as some clients do.
        raw.write(&[&length[..], &message, &encode(&MetadataRequest::default(), 0)].concat());
        raw
    };
    let mut raw = log_in(PASSWORD);
    assert_eq!(raw.read().unwrap(), [0; 0], "an empty answer says yes");
    assert!(raw.answer::<MetadataRequest>(0).is_some());
    assert!(log_in("guessed").read().is_none(), "they go without a word");
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_else_is_answered_before_a_login() {
    let rig = Rig::start(&[]).await;
    let connect = || Raw::connect(rig.address(Protocol::SaslPlaintext));
    assert!(connect().ask(&MetadataRequest::default(), 1).is_none());
    // Requests are also rejected between the handshake and the first SASL message.
    let mut raw = connect();
    assert!(!raw.ask(&handshake("PLAIN"), 1).unwrap().error_code.is_error());
    assert!(raw.ask(&MetadataRequest::default(), 1).is_none());

    let mut raw = connect();
    let refused = raw.ask(&handshake("GSSAPI"), 1).unwrap();
    assert_eq!(refused.error_code, ErrorCode::UNSUPPORTED_SASL_MECHANISM);
    assert_eq!(refused.mechanisms, ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"]);
    assert!(raw.read().is_none());

    let message = SaslAuthenticateRequest { auth_bytes: plain(USER, PASSWORD).into() };
    let mut raw = connect();
    assert_eq!(raw.ask(&message, 2).unwrap().error_code, ErrorCode::ILLEGAL_SASL_STATE);
    assert!(raw.read().is_none());

    // A listener without SASL rejects SASL requests but keeps the connection open.
    let mut raw = Raw::connect(rig.address(Protocol::Plaintext));
    let answer = raw.ask(&handshake("PLAIN"), 1).unwrap();
    assert_eq!((answer.error_code, answer.mechanisms.len()), (ErrorCode::ILLEGAL_SASL_STATE, 0));
    assert_eq!(raw.ask(&message, 2).unwrap().error_code, ErrorCode::ILLEGAL_SASL_STATE);
    assert!(raw.ask(&MetadataRequest::default(), 1).is_some());
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signed_tokens_are_good_until_they_expire() {
    const LIFETIME_S: u64 = 600;
    let (random, algorithm) = (SystemRandom::new(), &ECDSA_P256_SHA256_FIXED_SIGNING);
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
    let key = EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random).unwrap();
    // An uncompressed point: a tag byte followed by both coordinates.
    let (x, y) = key.public_key().as_ref()[1..].split_at(32);
    let (x, y) = (encode_url(x), encode_url(y));
    let published = format!(r#"{{"keys":[{{"kty":"EC","crv":"P-256","kid":"k","alg":"ES256","x":"{x}","y":"{y}"}}]}}"#);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), published).unwrap();
    let rig = Rig::start(&[
        "sasl.enabled.mechanisms=OAUTHBEARER",
        &format!("sasl.oauthbearer.jwks.endpoint.url=file://{}", file.path().display()),
        "sasl.oauthbearer.expected.issuer=us",
        "sasl.oauthbearer.expected.audience=kafka",
    ])
    .await;

    let log_in = |issuer: &str| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let claims =
            format!(r#"{{"sub":"erin","iss":"{issuer}","aud":"kafka","iat":{now},"exp":{}}}"#, now + LIFETIME_S);
        let signed = format!("{}.{}", encode_url(br#"{"alg":"ES256","kid":"k"}"#), encode_url(claims.as_bytes()));
        let signature = encode_url(key.sign(&random, signed.as_bytes()).unwrap().as_ref());
        let mut raw = Raw::connect(rig.address(Protocol::SaslPlaintext));
        assert!(!raw.ask(&handshake("OAUTHBEARER"), 1).unwrap().error_code.is_error());
        let message = format!("n,,\x01auth=Bearer {signed}.{signature}\x01\x01");
        let answer = raw.ask(&SaslAuthenticateRequest { auth_bytes: message.into() }, 2).unwrap();
        (raw, answer)
    };
    let (mut raw, answer) = log_in("us");
    assert!(!answer.error_code.is_error() && answer.auth_bytes.is_empty(), "{answer:?}");
    assert!((1..=LIFETIME_S as i64 * 1000).contains(&answer.session_lifetime_ms), "{answer:?}");
    assert!(raw.ask(&MetadataRequest::default(), 1).is_some());
    // The broker sends an error challenge, and fails the authentication once the client acknowledges it.
    let (mut raw, answer) = log_in("them");
    assert_eq!((answer.error_code, &answer.auth_bytes[..]), (ErrorCode::NONE, &br#"{"status":"invalid_token"}"#[..]));
    let heard = SaslAuthenticateRequest { auth_bytes: b"\x01"[..].into() };
    assert_eq!(raw.ask(&heard, 2).unwrap().error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
    assert!(raw.read().is_none());
    rig.stop().await;
}
