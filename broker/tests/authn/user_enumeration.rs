//! What the first SCRAM message reveals about which users exist.

use protocol::messages::alter_user_scram_credentials::ScramCredentialUpsertion;
use protocol::messages::{AlterUserScramCredentialsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use security::base64;

use crate::fixture::{Fixture, Protocol, RawClient, USER};

/// The salt and the iteration count that the broker sends for a name.
fn challenge(fixture: &Fixture, user: &str) -> (Vec<u8>, String) {
    let mut raw = RawClient::connect(fixture.address(Protocol::SaslPlaintext));
    raw.call(&SaslHandshakeRequest { mechanism: "SCRAM-SHA-512".to_owned() }, 1).unwrap();
    let response = raw.call(&SaslAuthenticateRequest { auth_bytes: format!("n,,n={user},r=abc").into() }, 2).unwrap();
    let (_, rest) = std::str::from_utf8(&response.auth_bytes).unwrap().split_once(",s=").unwrap();
    let (salt, iterations) = rest.split_once(",i=").unwrap();
    (base64::decode(salt).unwrap(), iterations.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scram_challenge_does_not_reveal_unknown_or_static_users() {
    let fixture = Fixture::start(&[]).await;
    let admin = fixture.connect(Protocol::Plaintext, &[]).await.unwrap();
    for (salt, iterations) in [(vec![200; 24], 4096), (vec![200; 64], 8192)] {
        let upsertion = ScramCredentialUpsertion {
            name: "carol".to_owned(),
            mechanism: 2,
            iterations,
            salt: salt.clone().into(),
            salted_password: vec![0; 64].into(),
        };
        admin
            .send(&AlterUserScramCredentialsRequest { upsertions: vec![upsertion], ..Default::default() })
            .await
            .unwrap();
        for user in ["carol", "unknown", "another", USER] {
            let (sent_salt, count) = challenge(&fixture, user);
            assert_eq!(
                (sent_salt.len(), sent_salt.is_ascii(), &count),
                (salt.len(), false, &iterations.to_string()),
                "{user}"
            );
            assert_eq!(challenge(&fixture, user), (sent_salt, count));
        }
        fixture.connect(Protocol::SaslPlaintext, &[("sasl.mechanism", "SCRAM-SHA-512")]).await.unwrap();
    }
    fixture.stop().await;
}
