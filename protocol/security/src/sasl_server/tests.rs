//! Tests the server's responses to valid and, above all, invalid clients.

use super::*;
use crate::{BearerIdentity, DelegationTokenCredential, PasswordCheck, ScramCredential, ScramParameters, Secret};
use std::collections::BTreeMap;

/// In-memory accounts: alice has credentials for every mechanism, bob only for SCRAM-SHA-256.
#[derive(Default)]
pub(crate) struct TestCredentials {
    scram: BTreeMap<(Mechanism, String), ScramCredential>,
    tokens: BTreeMap<String, DelegationTokenCredential>,
}

impl TestCredentials {
    pub(crate) fn new() -> TestCredentials {
        let mut store = TestCredentials::default();
        store.add(Mechanism::ScramSha256, "alice", "pencil", b"salt of alice");
        store.add(Mechanism::ScramSha512, "alice", "pencil", b"salt of alice");
        store.add(Mechanism::ScramSha256, "bob", "ham,=mer", b"salt of bob");
        let credential = credential(Mechanism::ScramSha512, "aG1hYw==", b"salt");
        let token = DelegationTokenCredential { credential, owner: "alice".into(), expires_unix_ms: 99 };
        store.tokens.insert("id-of-token".into(), token);
        store
    }

    pub(crate) fn add(&mut self, mechanism: Mechanism, user: &str, password: &str, salt: &[u8]) {
        self.scram.insert((mechanism, user.into()), credential(mechanism, password, salt));
    }
}

fn credential(mechanism: Mechanism, password: &str, salt: &[u8]) -> ScramCredential {
    ScramCredential::from_password(mechanism, &Secret::new(password), salt.to_vec(), 4096)
}

impl CredentialStore for TestCredentials {
    fn plain(&self, user: &str, password: &Secret) -> PasswordCheck {
        match self.scram(Mechanism::ScramSha256, user) {
            None => PasswordCheck::UnknownUser,
            Some(credential) if credential.matches_password(Mechanism::ScramSha256, password) => PasswordCheck::Correct,
            Some(_) => PasswordCheck::Wrong,
        }
    }

    fn scram(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential> {
        self.scram.get(&(mechanism, user.to_owned())).cloned()
    }

    fn token(&self, mechanism: Mechanism, id: &str) -> Option<DelegationTokenCredential> {
        self.tokens.get(id).filter(|_| mechanism == Mechanism::ScramSha512).cloned()
    }

    fn bearer(&self, token: &str) -> Result<BearerIdentity, String> {
        let user = token.strip_prefix("token.of.").ok_or("it has no valid signature")?;
        Ok(BearerIdentity { user: user.into(), expires_unix_ms: 77 })
    }

    fn decoy(&self, _: Mechanism, user: &str) -> ScramParameters {
        ScramParameters { salt: format!("decoy {user}").into_bytes(), iterations: 4096 }
    }
}

/// Returns the client-facing error of an exchange that fails on the first message.
fn client_error(mechanism: Mechanism, message: &str) -> String {
    match ServerExchange::new(mechanism).next(message.as_bytes(), &TestCredentials::new()) {
        SaslStep::Failed { client_message, .. } => client_message,
        other => panic!("{message:?}: {other:?}"),
    }
}

#[test]
fn plain_requires_three_tokens_and_matching_authorization_id() {
    let store = TestCredentials::new();
    for message in ["\0bob\0ham,=mer", "bob\0bob\0ham,=mer"] {
        match ServerExchange::new(Mechanism::Plain).next(message.as_bytes(), &store) {
            SaslStep::Done { response, user, is_token_authenticated: false, expires_unix_ms: None } => {
                assert_eq!((response.len(), user.as_str()), (0, "bob"));
            }
            other => panic!("{other:?}"),
        }
    }
    for (message, expected) in [
        ("\0bob\0pencil", "Authentication failed: Invalid username or password"),
        ("\0nobody\0pencil", "Authentication failed: Invalid username or password"),
        ("\0\0pencil", "Authentication failed: username not specified"),
        ("\0bob\0", "Authentication failed: password not specified"),
        (
            "alice\0bob\0ham,=mer",
            "Authentication failed: Client requested an authorization id that is different from username",
        ),
        ("", "Invalid SASL/PLAIN response: expected 3 tokens, got 1"),
        ("bob\0ham,=mer", "Invalid SASL/PLAIN response: expected 3 tokens, got 2"),
        ("\0bob\0ham,=mer\0\0\0", "Invalid SASL/PLAIN response: expected 3 tokens, got 4"),
    ] {
        assert_eq!(client_error(Mechanism::Plain, message), expected, "{message:?}");
    }
}

#[test]
fn invalid_bearer_token_fails_in_two_steps_and_valid_one_has_expiry() {
    let store = TestCredentials::new();
    let mut exchange = ServerExchange::new(Mechanism::OAuthBearer);
    match exchange.next(b"n,,\x01auth=Bearer forged\x01\x01", &store) {
        SaslStep::Challenge(response) => assert_eq!(response, br#"{"status":"invalid_token"}"#),
        other => panic!("{other:?}"),
    }
    // After a rejection, even a valid token fails.
    match exchange.next(b"n,,\x01auth=Bearer token.of.alice\x01\x01", &store) {
        SaslStep::Failed { client_message: client_error, reason } => {
            assert_eq!(
                (client_error.as_str(), reason.as_str()),
                (r#"{"status":"invalid_token"}"#, "it has no valid signature")
            );
        }
        other => panic!("{other:?}"),
    }
    for message in [
        "n,,\u{1}auth=Bearer token.of.alice\u{1}\u{1}",
        "n,a=alice,\u{1}trace=1, 2=3\u{1}auth=bearer  token.of.alice\u{1}\u{1}",
    ] {
        match ServerExchange::new(Mechanism::OAuthBearer).next(message.as_bytes(), &store) {
            SaslStep::Done { user, expires_unix_ms: Some(77), .. } => assert_eq!(user, "alice"),
            other => panic!("{other:?}"),
        }
    }
    let general =
        "Authentication failed during authentication due to invalid credentials with SASL mechanism OAUTHBEARER";
    for message in [
        "",
        "\u{1}",
        "n,,auth=Bearer token.of.alice",
        "n,,\u{1}auth=Bearer token.of.alice\u{1}",
        "n,,\u{1}auth=Basic token.of.alice\u{1}\u{1}",
        "n,,\u{1}auth=Bearer \u{1}\u{1}",
        "n,,\u{1}auth=Bearer token.of.*\u{1}\u{1}",
        "n,,\u{1}no auth=x\u{1}\u{1}",
        "p=x,,\u{1}auth=Bearer token.of.alice\u{1}\u{1}",
    ] {
        assert_eq!(client_error(Mechanism::OAuthBearer, message), general, "{message:?}");
    }
    assert_eq!(
        client_error(Mechanism::OAuthBearer, "n,a=root,\u{1}auth=Bearer token.of.alice\u{1}\u{1}"),
        "Authentication failed: Client requested an authorization id (root) that is different from the token's principal \
         name (alice)"
    );
}

#[test]
fn wildcard_user_name_is_rejected() {
    let mut store = TestCredentials::new();
    store.add(Mechanism::ScramSha256, "*", "pencil", b"salt");
    assert!(matches!(ServerExchange::new(Mechanism::Plain).next(b"\0*\0pencil", &store), SaslStep::Failed { .. }));
}

#[test]
fn reauthentication_failure_is_labelled_and_ends_the_exchange() {
    let store = TestCredentials::new();
    let mut exchange = ServerExchange::reauthentication(Mechanism::ScramSha512);
    for _ in 0..2 {
        match exchange.next(b"?", &store) {
            SaslStep::Failed { client_message: client_error, .. } => assert_eq!(
                client_error,
                "Authentication failed during re-authentication due to invalid credentials with SASL mechanism SCRAM-SHA-512"
            ),
            other => panic!("{other:?}"),
        }
    }
}
