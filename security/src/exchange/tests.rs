//! Tests the server's responses to valid and, above all, invalid clients.

use super::*;
use std::collections::BTreeMap;

/// In-memory accounts: alice has credentials for every mechanism, bob only for SCRAM-SHA-256.
#[derive(Default)]
pub(crate) struct Known {
    scram: BTreeMap<(Mechanism, String), ScramCredential>,
    tokens: BTreeMap<String, TokenAccount>,
}

impl Known {
    pub(crate) fn new() -> Known {
        let mut known = Known::default();
        known.add(Mechanism::ScramSha256, "alice", "pencil", b"salt of alice");
        known.add(Mechanism::ScramSha512, "alice", "pencil", b"salt of alice");
        known.add(Mechanism::ScramSha256, "bob", "ham,=mer", b"salt of bob");
        let credential = credential(Mechanism::ScramSha512, "aG1hYw==", b"salt");
        let token = TokenAccount { credential, owner: "alice".into(), expires_unix_ms: 99 };
        known.tokens.insert("id-of-token".into(), token);
        known
    }

    pub(crate) fn add(&mut self, mechanism: Mechanism, user: &str, password: &str, salt: &[u8]) {
        self.scram.insert((mechanism, user.into()), credential(mechanism, password, salt));
    }
}

fn credential(mechanism: Mechanism, password: &str, salt: &[u8]) -> ScramCredential {
    ScramCredential::of_password(mechanism, &Secret::new(password), salt.to_vec(), 4096)
}

impl Accounts for Known {
    fn plain(&self, user: &str, password: &Secret) -> Verdict {
        match self.scram(Mechanism::ScramSha256, user) {
            None => Verdict::Unknown,
            Some(credential) if credential.fits(Mechanism::ScramSha256, password) => Verdict::Right,
            Some(_) => Verdict::Wrong,
        }
    }

    fn scram(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential> {
        self.scram.get(&(mechanism, user.to_owned())).cloned()
    }

    fn token(&self, mechanism: Mechanism, id: &str) -> Option<TokenAccount> {
        self.tokens.get(id).filter(|_| mechanism == Mechanism::ScramSha512).cloned()
    }

    fn bearer(&self, token: &str) -> Result<Bearer, String> {
        let user = token.strip_prefix("token.of.").ok_or("it is signed by nobody")?;
        Ok(Bearer { user: user.into(), expires_unix_ms: 77 })
    }

    fn decoy(&self, _: Mechanism, user: &str) -> ScramParameters {
        ScramParameters { salt: format!("decoy {user}").into_bytes(), iterations: 4096 }
    }
}

/// Returns the client-facing error of an exchange that fails on the first message.
fn told(mechanism: Mechanism, message: &str) -> String {
    match Exchange::new(mechanism).next(message.as_bytes(), &Known::new()) {
        Step::Failed { told, .. } => told,
        other => panic!("{message:?}: {other:?}"),
    }
}

#[test]
fn plain_takes_three_parts_and_one_name() {
    let known = Known::new();
    for message in ["\0bob\0ham,=mer", "bob\0bob\0ham,=mer"] {
        match Exchange::new(Mechanism::Plain).next(message.as_bytes(), &known) {
            Step::Done { answer, user, by_token: false, expires_unix_ms: None } => {
                assert_eq!((answer.len(), user.as_str()), (0, "bob"));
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
        assert_eq!(told(Mechanism::Plain, message), expected, "{message:?}");
    }
}

#[test]
fn a_refused_token_takes_two_steps_and_a_good_one_has_an_end() {
    let known = Known::new();
    let mut exchange = Exchange::new(Mechanism::OAuthBearer);
    match exchange.next(b"n,,\x01auth=Bearer forged\x01\x01", &known) {
        Step::Challenge(answer) => assert_eq!(answer, br#"{"status":"invalid_token"}"#),
        other => panic!("{other:?}"),
    }
    // After a rejection, even a valid token fails.
    match exchange.next(b"n,,\x01auth=Bearer token.of.alice\x01\x01", &known) {
        Step::Failed { told, reason } => {
            assert_eq!((told.as_str(), reason.as_str()), (r#"{"status":"invalid_token"}"#, "it is signed by nobody"));
        }
        other => panic!("{other:?}"),
    }
    for message in [
        "n,,\u{1}auth=Bearer token.of.alice\u{1}\u{1}",
        "n,a=alice,\u{1}trace=1, 2=3\u{1}auth=bearer  token.of.alice\u{1}\u{1}",
    ] {
        match Exchange::new(Mechanism::OAuthBearer).next(message.as_bytes(), &known) {
            Step::Done { user, expires_unix_ms: Some(77), .. } => assert_eq!(user, "alice"),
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
        assert_eq!(told(Mechanism::OAuthBearer, message), general, "{message:?}");
    }
    assert_eq!(
        told(Mechanism::OAuthBearer, "n,a=root,\u{1}auth=Bearer token.of.alice\u{1}\u{1}"),
        "Authentication failed: Client requested an authorization id (root) that is different from the token's principal \
         name (alice)"
    );
}

#[test]
fn nobody_is_called_everybody() {
    let mut known = Known::new();
    known.add(Mechanism::ScramSha256, "*", "pencil", b"salt");
    assert!(matches!(Exchange::new(Mechanism::Plain).next(b"\0*\0pencil", &known), Step::Failed { .. }));
}

#[test]
fn a_renewal_is_called_one_and_nothing_comes_after_the_end() {
    let known = Known::new();
    let mut exchange = Exchange::renewal(Mechanism::ScramSha512);
    for _ in 0..2 {
        match exchange.next(b"?", &known) {
            Step::Failed { told, .. } => assert_eq!(
                told,
                "Authentication failed during re-authentication due to invalid credentials with SASL mechanism SCRAM-SHA-512"
            ),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn the_log_gets_names_that_fit_into_a_line() {
    assert_eq!(shown("a\nb"), "a\\nb");
    assert_eq!(shown(&"é".repeat(101)), format!("{}…", "é".repeat(100)));
}
