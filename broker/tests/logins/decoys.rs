//! What the first SCRAM message reveals about which users exist.

use protocol::messages::alter_user_scram_credentials::ScramCredentialUpsertion;
use protocol::messages::{AlterUserScramCredentialsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use security::base64;

use crate::rig::{Protocol, Raw, Rig, USER};

/// The salt and the iteration count that the broker sends for a name.
fn challenge(rig: &Rig, user: &str) -> (Vec<u8>, String) {
    let mut raw = Raw::connect(rig.address(Protocol::SaslPlaintext));
    raw.ask(&SaslHandshakeRequest { mechanism: "SCRAM-SHA-512".to_owned() }, 1).unwrap();
    let response = raw.ask(&SaslAuthenticateRequest { auth_bytes: format!("n,,n={user},r=abc").into() }, 2).unwrap();
    let (_, rest) = std::str::from_utf8(&response.auth_bytes).unwrap().split_once(",s=").unwrap();
    let (salt, iterations) = rest.split_once(",i=").unwrap();
    (base64::decode(salt).unwrap(), iterations.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_users_and_users_of_the_settings_look_like_stored_ones() {
    let rig = Rig::start(&[]).await;
    let admin = rig.connect(Protocol::Plaintext, &[]).await.unwrap();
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
            let (shown, count) = challenge(&rig, user);
            assert_eq!((shown.len(), shown.is_ascii(), &count), (salt.len(), false, &iterations.to_string()), "{user}");
            assert_eq!(challenge(&rig, user), (shown, count));
        }
        rig.connect(Protocol::SaslPlaintext, &[("sasl.mechanism", "SCRAM-SHA-512")]).await.unwrap();
    }
    rig.stop().await;
}
