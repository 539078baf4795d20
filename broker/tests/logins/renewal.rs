//! Tests of session expiry and re-authentication, including with a different principal (KIP-368).

use std::time::Instant;

use protocol::ErrorCode;
use protocol::messages::alter_user_scram_credentials::{ScramCredentialDeletion, ScramCredentialUpsertion};
use protocol::messages::{
    AlterUserScramCredentialsRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use security::{Mechanism, Secret, salted_password};

use crate::rig::{PASSWORD, PATIENCE, Protocol, Raw, Rig, USER, encode};

const LIFETIME_MS: i64 = 2_000;

fn message(user: &str, password: &str) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0{password}").into_bytes().into() }
}

/// Returns a connection authenticated with PLAIN.
fn log_in(rig: &Rig) -> Raw {
    let mut raw = Raw::connect(rig.address(Protocol::SaslPlaintext));
    let plain = SaslHandshakeRequest { mechanism: "PLAIN".to_owned() };
    assert!(!raw.ask(&plain, 1).unwrap().error_code.is_error());
    let answer = raw.ask(&message(USER, PASSWORD), 2).unwrap();
    assert_eq!((answer.error_code, answer.session_lifetime_ms), (ErrorCode::NONE, LIFETIME_MS));
    raw
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_are_renewed_between_other_requests_or_end() {
    let more = format!("connections.max.reauth.ms={LIFETIME_MS}");
    let rig = Rig::start(&[&more, "ottla.users=alice:alice's secret,bob:b"]).await;
    let plain = |mechanism: &str| SaslHandshakeRequest { mechanism: mechanism.to_owned() };
    let metadata = encode(&MetadataRequest::default(), 1);

    // All requests are pipelined and answered in order.
    let mut raw = log_in(&rig);
    let (handshake, login) = (encode(&plain("PLAIN"), 1), encode(&message(USER, PASSWORD), 2));
    raw.write(&[&metadata[..], &handshake, &metadata, &login, &metadata].concat());
    assert!(raw.answer::<MetadataRequest>(1).is_some());
    assert_eq!(raw.answer::<SaslHandshakeRequest>(1).unwrap().error_code, ErrorCode::NONE);
    assert!(raw.answer::<MetadataRequest>(1).is_some(), "the old session lasts until there is a new one");
    assert_eq!(raw.answer::<SaslAuthenticateRequest>(2).unwrap().session_lifetime_ms, LIFETIME_MS);
    assert!(raw.answer::<MetadataRequest>(1).is_some());
    // An immediate second re-authentication is rejected and has no effect.
    assert_eq!(raw.ask(&plain("PLAIN"), 1).unwrap().error_code, ErrorCode::ILLEGAL_SASL_STATE);

    // Changing the principal or the mechanism closes the connection.
    for (mechanism, user, password, words) in [
        ("PLAIN", "bob", "b", "Cannot change principals during re-authentication from User.alice: User.bob"),
        ("SCRAM-SHA-256", USER, PASSWORD, "is not supported for re-authentication of mechanism 'PLAIN'"),
    ] {
        let mut other = log_in(&rig);
        assert!(!other.ask(&plain(mechanism), 1).unwrap().error_code.is_error());
        let refused = other.ask(&message(user, password), 2).unwrap();
        assert_eq!(refused.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
        assert!(refused.error_message.as_ref().unwrap().contains(words), "{refused:?}");
        assert!(other.read().is_none());
    }

    // A connection that does not re-authenticate is closed, but not before its session expires.
    let (mut idle, begun) = (log_in(&rig), Instant::now());
    while idle.ask(&MetadataRequest::default(), 1).is_some() {
        assert!(begun.elapsed() < PATIENCE, "the session does not end");
        tokio::task::yield_now().await;
    }
    assert!(begun.elapsed().as_millis() as i64 >= LIFETIME_MS - 100, "{:?}", begun.elapsed());
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_loses_the_credentials_loses_the_connection() {
    const SHA_512: i8 = 2;
    const SALT: &[u8] = b"salt";
    let rig = Rig::start(&[]).await;
    let admin = rig.connect(Protocol::Plaintext, &[]).await.unwrap();
    let alter = async |request: AlterUserScramCredentialsRequest| {
        let answer = admin.send(&request).await.unwrap();
        assert!(answer.results.iter().all(|result| !result.error_code.is_error()), "{answer:?}");
    };
    let salted = salted_password(Mechanism::ScramSha512, &Secret::new("c"), SALT, 4096);
    let make = |name: &str| ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism: SHA_512,
        iterations: 4096,
        salt: SALT.into(),
        salted_password: salted.clone().into(),
    };
    // Rejected, because the user's statically configured password would remain valid.
    let hers = AlterUserScramCredentialsRequest { upsertions: vec![make(USER)], ..Default::default() };
    let refused = admin.send(&hers).await.unwrap();
    assert_eq!(refused.results[0].error_code, ErrorCode::UNACCEPTABLE_CREDENTIAL, "{refused:?}");
    let upsertions = vec![make("carol"), make("dave")];
    alter(AlterUserScramCredentialsRequest { upsertions, ..Default::default() }).await;
    let log_in = async |user: &str, mechanism: &str| {
        let settings = [("sasl.mechanism", mechanism), ("sasl.username", user), ("sasl.password", "c")];
        rig.connect(Protocol::SaslPlaintext, &settings).await
    };
    let (carol, dave) =
        (log_in("carol", "SCRAM-SHA-512").await.unwrap(), log_in("dave", "SCRAM-SHA-512").await.unwrap());
    // Stored SCRAM credentials are also valid for PLAIN.
    let plain = log_in("carol", "PLAIN").await.unwrap();
    for connection in [&carol, &plain] {
        connection.send(&MetadataRequest::default()).await.unwrap();
    }
    let deletions = vec![ScramCredentialDeletion { name: "carol".to_owned(), mechanism: SHA_512 }];
    alter(AlterUserScramCredentialsRequest { deletions, ..Default::default() }).await;
    for connection in [&carol, &plain] {
        assert!(connection.send(&MetadataRequest::default()).await.is_err());
    }
    dave.send(&MetadataRequest::default()).await.unwrap();
    assert!(log_in("carol", "SCRAM-SHA-512").await.is_err());
    rig.stop().await;
}
