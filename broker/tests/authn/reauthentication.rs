//! Tests of session expiry and re-authentication, including with a different principal (KIP-368).

use std::time::Instant;

use protocol::ErrorCode;
use protocol::messages::alter_user_scram_credentials::{ScramCredentialDeletion, ScramCredentialUpsertion};
use protocol::messages::{
    AlterUserScramCredentialsRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use security::{Mechanism, Secret, salted_password};

use crate::fixture::{Fixture, PASSWORD, Protocol, RawClient, TIMEOUT, USER, encode};

const LIFETIME_MS: i64 = 2_000;

fn plain_authenticate_request(user: &str, password: &str) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0{password}").into_bytes().into() }
}

/// Returns a connection authenticated with PLAIN.
fn authenticate(fixture: &Fixture) -> RawClient {
    let mut raw = RawClient::connect(fixture.address(Protocol::SaslPlaintext));
    let handshake = SaslHandshakeRequest { mechanism: "PLAIN".to_owned() };
    assert!(!raw.call(&handshake, 1).unwrap().error_code.is_error());
    let response = raw.call(&plain_authenticate_request(USER, PASSWORD), 2).unwrap();
    assert_eq!((response.error_code, response.session_lifetime_ms), (ErrorCode::NONE, LIFETIME_MS));
    raw
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_reauthenticate_between_pipelined_requests_or_expire() {
    let reauth_setting = format!("connections.max.reauth.ms={LIFETIME_MS}");
    let fixture = Fixture::start(&[&reauth_setting, "ottla.users=alice:alice's secret,bob:b"]).await;
    let handshake_for = |mechanism: &str| SaslHandshakeRequest { mechanism: mechanism.to_owned() };
    let metadata = encode(&MetadataRequest::default(), 1);

    // All requests are pipelined and answered in order.
    let mut raw = authenticate(&fixture);
    let (handshake, authenticate_request) =
        (encode(&handshake_for("PLAIN"), 1), encode(&plain_authenticate_request(USER, PASSWORD), 2));
    raw.write(&[&metadata[..], &handshake, &metadata, &authenticate_request, &metadata].concat());
    assert!(raw.read_response::<MetadataRequest>(1).is_some());
    assert_eq!(raw.read_response::<SaslHandshakeRequest>(1).unwrap().error_code, ErrorCode::NONE);
    assert!(raw.read_response::<MetadataRequest>(1).is_some(), "the old session lasts until there is a new one");
    assert_eq!(raw.read_response::<SaslAuthenticateRequest>(2).unwrap().session_lifetime_ms, LIFETIME_MS);
    assert!(raw.read_response::<MetadataRequest>(1).is_some());
    // An immediate second re-authentication is rejected and has no effect.
    assert_eq!(raw.call(&handshake_for("PLAIN"), 1).unwrap().error_code, ErrorCode::ILLEGAL_SASL_STATE);

    // Changing the principal or the mechanism closes the connection.
    for (mechanism, user, password, expected) in [
        ("PLAIN", "bob", "b", "Cannot change principals during re-authentication from User.alice: User.bob"),
        ("SCRAM-SHA-256", USER, PASSWORD, "is not supported for re-authentication of mechanism 'PLAIN'"),
    ] {
        let mut other = authenticate(&fixture);
        assert!(!other.call(&handshake_for(mechanism), 1).unwrap().error_code.is_error());
        let rejected = other.call(&plain_authenticate_request(user, password), 2).unwrap();
        assert_eq!(rejected.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
        assert!(rejected.error_message.as_ref().unwrap().contains(expected), "{rejected:?}");
        assert!(other.read().is_none());
    }

    // A connection that does not re-authenticate is closed, but not before its session expires.
    let (mut idle, started) = (authenticate(&fixture), Instant::now());
    while idle.call(&MetadataRequest::default(), 1).is_some() {
        assert!(started.elapsed() < TIMEOUT, "the session did not expire");
        tokio::task::yield_now().await;
    }
    assert!(started.elapsed().as_millis() as i64 >= LIFETIME_MS - 100, "{:?}", started.elapsed());
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_credentials_closes_the_users_connections() {
    const SHA_512: i8 = 2;
    const SALT: &[u8] = b"salt";
    let fixture = Fixture::start(&[]).await;
    let admin = fixture.connect(Protocol::Plaintext, &[]).await.unwrap();
    let alter = async |request: AlterUserScramCredentialsRequest| {
        let response = admin.send(&request).await.unwrap();
        assert!(response.results.iter().all(|result| !result.error_code.is_error()), "{response:?}");
    };
    let salted = salted_password(Mechanism::ScramSha512, &Secret::new("c"), SALT, 4096);
    let upsertion = |name: &str| ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism: SHA_512,
        iterations: 4096,
        salt: SALT.into(),
        salted_password: salted.clone().into(),
    };
    // Setting SCRAM credentials for a statically configured user is rejected, because the configured password would
    // remain valid.
    let static_user_request =
        AlterUserScramCredentialsRequest { upsertions: vec![upsertion(USER)], ..Default::default() };
    let rejected = admin.send(&static_user_request).await.unwrap();
    assert_eq!(rejected.results[0].error_code, ErrorCode::UNACCEPTABLE_CREDENTIAL, "{rejected:?}");
    let upsertions = vec![upsertion("carol"), upsertion("dave")];
    alter(AlterUserScramCredentialsRequest { upsertions, ..Default::default() }).await;
    let authenticate = async |user: &str, mechanism: &str| {
        let settings = [("sasl.mechanism", mechanism), ("sasl.username", user), ("sasl.password", "c")];
        fixture.connect(Protocol::SaslPlaintext, &settings).await
    };
    let (carol, dave) =
        (authenticate("carol", "SCRAM-SHA-512").await.unwrap(), authenticate("dave", "SCRAM-SHA-512").await.unwrap());
    // Stored SCRAM credentials are also valid for PLAIN.
    let carol_over_plain = authenticate("carol", "PLAIN").await.unwrap();
    for connection in [&carol, &carol_over_plain] {
        connection.send(&MetadataRequest::default()).await.unwrap();
    }
    let deletions = vec![ScramCredentialDeletion { name: "carol".to_owned(), mechanism: SHA_512 }];
    alter(AlterUserScramCredentialsRequest { deletions, ..Default::default() }).await;
    for connection in [&carol, &carol_over_plain] {
        assert!(connection.send(&MetadataRequest::default()).await.is_err());
    }
    dave.send(&MetadataRequest::default()).await.unwrap();
    assert!(authenticate("carol", "SCRAM-SHA-512").await.is_err());
    fixture.stop().await;
}
