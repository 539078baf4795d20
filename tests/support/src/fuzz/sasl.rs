//! Invariants of SASL exchanges and JAAS parsing for arbitrary input.

use security::{
    BearerIdentity, BearerSettings, BearerVerifier, CredentialStore, DelegationTokenCredential, JaasModule, Mechanism,
    PasswordCheck, SaslClient, SaslStep, ScramCredential, ScramParameters, Secret, ServerExchange, parse_jaas,
    parse_jaas_file,
};
use std::sync::OnceLock;

/// Message separator. This byte never occurs in UTF-8.
const SEPARATOR: u8 = 0xff;

/// The seed corpus, in the input format of `check`.
pub fn seeds() -> Vec<Vec<u8>> {
    let unsigned = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIiwiaWF0IjowLCJleHAiOjl9.";
    let texts = [
        "j org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a\" user_a='b\\101' x=y; // z",
        "f KafkaServer { C required a=\"b\"; D optional; }; /* x */ sasl_ssl.KafkaServer { };",
        "p\0alice\0secret",
        "palice\0alice\0secret",
        "sn,,n=alice,r=abc\u{0}c=biws,r=abc,p=AAAA",
        "ln,a=alice,n=a=2Cb,r=abc,tokenauth=true\u{0}c=biws,r=abc,x=y,p=AAAA",
        "on,a=a,\u{1}auth=Bearer a.b.c\u{1}x=y\u{1}\u{1}\u{0}\u{1}",
        "cr=abc,s=AAAA,i=4096\u{0}v=AAAA",
        "be=no",
    ];
    let mut seeds: Vec<Vec<u8>> = texts.map(|text| text.as_bytes().to_vec()).into();
    // In the texts above, NUL stands for `SEPARATOR`, which a string cannot hold. Substitute it, except in the PLAIN
    // seeds (prefix `p`), where NUL is part of the message.
    for seed in seeds.iter_mut().filter(|seed| seed[0] != b'p') {
        seed.iter_mut().filter(|byte| **byte == 0).for_each(|byte| *byte = SEPARATOR);
    }
    seeds.push(format!("t{unsigned}").into_bytes());
    seeds
}

/// The first byte selects the parser or mechanism. Returns whether the rest is accepted.
pub fn check(bytes: &[u8]) -> bool {
    let Some((kind, rest)) = bytes.split_first() else { return false };
    let text = String::from_utf8_lossy(rest);
    match kind {
        b'j' => check_error_message(&text, parse_jaas(&text).map(|module| assert_quoted_round_trip(&module))),
        b'f' => {
            let entries = parse_jaas_file(&text);
            check_error_message(
                &text,
                entries.map(|entries| entries.values().flatten().for_each(assert_quoted_round_trip)),
            )
        }
        b'p' => run_server(Mechanism::Plain, rest),
        b's' => run_server(Mechanism::ScramSha256, rest),
        b'l' => run_server(Mechanism::ScramSha512, rest),
        b'o' => run_server(Mechanism::OAuthBearer, rest),
        b'c' => run_client(&SaslClient::scram(Mechanism::ScramSha256, "alice", Secret::new("secret")), rest),
        b'b' => run_client(&SaslClient::plain("alice", Secret::new("secret")), rest),
        b't' => is_valid_token(&text),
        _ => false,
    }
}

/// Returns whether parsing `text` succeeded. If it failed, asserts that the error has a line number.
fn check_error_message(text: &str, result: Result<(), String>) -> bool {
    if let Err(error) = &result {
        assert!(error.starts_with("line "), "{text}: {error}");
    }
    result.is_ok()
}

/// Asserts that a JAAS login module, written out with its class name, keys and values quoted, parses to the same
/// module.
fn assert_quoted_round_trip(module: &JaasModule) {
    let quoted = |text: &str| {
        let text = text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r");
        format!("\"{text}\"")
    };
    let mut text = format!("{} required", quoted(&module.class));
    for (key, value) in &module.options {
        text.push_str(&format!(" {}={}", quoted(key), quoted(value.reveal())));
    }
    // Parse the text as a JAAS file. `parse_jaas` would mistake a quoted class name that contains a space for a config
    // that is enclosed in quotes as a whole.
    let again = parse_jaas_file(&format!("x {{ {text}; }};"));
    match again {
        Ok(entries) => assert!(entries["x"] == [module.clone()], "{text}"),
        Err(error) => assert!(error.contains("${"), "{text}: {error}"),
    }
}

/// Feeds all messages to a server exchange, even after it ends. SCRAM must never succeed without the password.
fn run_server(mechanism: Mechanism, messages: &[u8]) -> bool {
    let mut exchange = ServerExchange::new(mechanism);
    let (mut is_finished, mut is_authenticated) = (false, false);
    let separator = if mechanism == Mechanism::Plain { None } else { Some(SEPARATOR) };
    for message in messages.split(|byte| Some(*byte) == separator) {
        match exchange.next(message, &StubAccounts) {
            SaslStep::Challenge(response) => assert!(!is_finished && !response.is_empty()),
            SaslStep::Done { user, .. } => {
                assert!(!is_finished && !user.is_empty() && user != "*");
                assert!(matches!(mechanism, Mechanism::Plain | Mechanism::OAuthBearer), "{user}");
                (is_finished, is_authenticated) = (true, true);
            }
            SaslStep::Failed { client_message, reason } => {
                assert!(!client_message.is_empty() && reason.len() < 4096, "{reason}");
                is_finished = true;
            }
        }
    }
    is_authenticated
}

/// Runs a client exchange. A SCRAM client must never accept a server that does not know the password.
fn run_client(client: &SaslClient, responses: &[u8]) -> bool {
    let (mut exchange, _) = client.start(0).expect("a password exchange always starts");
    for response in responses.split(|byte| *byte == SEPARATOR) {
        match exchange.next(response) {
            Ok(None) => assert_eq!(client.mechanism(), Mechanism::Plain),
            Ok(Some(_)) => {}
            Err(_) => return false,
        }
    }
    true
}

fn is_valid_token(text: &str) -> bool {
    static VERIFIER: OnceLock<BearerVerifier> = OnceLock::new();
    let verifier = VERIFIER.get_or_init(|| {
        let settings = BearerSettings::read(&|key| (key == "ottla.oauthbearer.unsecured").then(|| "true".into()));
        BearerVerifier::new(settings.expect("the settings are valid"))
    });
    verifier.verify(text, 1000).is_ok_and(|bearer| {
        assert!(!bearer.user.trim().is_empty() && bearer.expires_unix_ms > 1000);
        true
    })
}

/// Stub accounts. SCRAM credentials match no known password, while PLAIN and OAUTHBEARER succeed.
struct StubAccounts;

impl CredentialStore for StubAccounts {
    fn plain(&self, user: &str, _: &Secret) -> PasswordCheck {
        assert!(!user.is_empty() && !user.contains('\0'));
        PasswordCheck::Correct
    }

    fn scram(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential> {
        let key = vec![7; if mechanism == Mechanism::ScramSha512 { 64 } else { 32 }];
        let credential = ScramCredential { salt: vec![1], stored_key: key.clone(), server_key: key, iterations: 4096 };
        user.starts_with('a').then_some(credential)
    }

    fn token(&self, mechanism: Mechanism, id: &str) -> Option<DelegationTokenCredential> {
        let credential = self.scram(mechanism, id)?;
        Some(DelegationTokenCredential { credential, owner: "alice".into(), expires_unix_ms: 1 })
    }

    fn bearer(&self, token: &str) -> Result<BearerIdentity, String> {
        let user = token.split('.').next().unwrap_or_default();
        (!user.is_empty()).then(|| BearerIdentity { user: user.into(), expires_unix_ms: 1 }).ok_or("nobody".into())
    }

    fn decoy(&self, _: Mechanism, user: &str) -> ScramParameters {
        ScramParameters { salt: user.as_bytes().to_vec(), iterations: 4096 }
    }
}
