//! Tests client and server against published vectors, each other, and malicious clients.

use super::*;
use crate::sasl_server::tests::TestCredentials;
use crate::scram_credential::{ScramCredential, ScramHash, salted_password};
use crate::{Mechanism, SaslStep, Secret, ServerExchange, base64};

const FAILED: &str =
    "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256";

/// Checks both sides' messages with fixed nonces. The first vector is from RFC 7677, section 3. The second was
/// computed with another implementation and has special characters in the name and password.
#[test]
fn client_and_server_match_test_vectors() {
    let (sha256, sha512) = (Mechanism::ScramSha256, Mechanism::ScramSha512);
    let salt = base64::decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
    let mut store = TestCredentials::new();
    store.add(sha256, "user", "pencil", &salt);
    store.add(sha512, "alice,admin", "päss,=word", b"0123456789");
    for (mechanism, user, password, nonces, messages) in [
        (
            sha256,
            "user",
            "pencil",
            ["rOprNGfwEbeRWgbNEkqO", "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"],
            [
                "n,,n=user,r=rOprNGfwEbeRWgbNEkqO",
                "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096",
                "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                 p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
                "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
            ],
        ),
        (
            sha512,
            "alice,admin",
            "päss,=word",
            ["aaaabbbbcccc", "ddddeeee"],
            [
                "n,,n=alice=2Cadmin,r=aaaabbbbcccc",
                "r=aaaabbbbccccddddeeee,s=MDEyMzQ1Njc4OQ==,i=4096",
                "c=biws,r=aaaabbbbccccddddeeee,\
                 p=MEjQNJ4DnRV1omNSp1OSvJJoRzJM9PAe+UAp3rRR7bzCKLSA4buVbCGwkn7x\
                 LiQOqTw8ePBKts93coIW/kBT3Q==",
                "v=KZZUPJ7dzpTrPN233zetmKi2/xjYFx0wtZDBemI0f053L/V+iet8keRX2CHR0aMUI88NwfV07yCjOsl6wLFVKw==",
            ],
        ),
    ] {
        let (mut client, first) = Client::with_nonce(mechanism, user, Secret::new(password), false, nonces[0].into());
        assert_eq!(String::from_utf8(first.clone()).unwrap(), messages[0]);
        let mut server = Server::new(mechanism);
        let Ok(SaslStep::Challenge(challenge)) = server.start(&first, &store, nonces[1]) else {
            panic!("expected a challenge")
        };
        assert_eq!(String::from_utf8(challenge.clone()).unwrap(), messages[1]);
        let proof = client.next(&challenge).unwrap().unwrap();
        assert_eq!(String::from_utf8(proof.clone()).unwrap(), messages[2]);
        let Ok(SaslStep::Done { response, user: principal, .. }) = server.next(&proof, &store) else {
            panic!("expected a challenge")
        };
        assert_eq!(String::from_utf8(response.clone()).unwrap(), messages[3]);
        assert_eq!(principal, user);
        assert_eq!(client.next(&response), Ok(None));
    }
}

/// Runs an exchange in which `tamper` may modify the client's final message.
fn authenticate(
    user: &str,
    password: &str,
    tamper: impl Fn(String) -> String,
) -> Result<String, (usize, String, String)> {
    let store = TestCredentials::new();
    let mut exchange = ServerExchange::new(Mechanism::ScramSha256);
    let (mut client, first) = Client::start(Mechanism::ScramSha256, user, Secret::new(password), false).unwrap();
    let challenge = match exchange.next(&first, &store) {
        SaslStep::Challenge(challenge) => challenge,
        SaslStep::Failed { client_message, reason } => return Err((1, client_message, reason)),
        other => panic!("{other:?}"),
    };
    let proof = String::from_utf8(client.next(&challenge).unwrap().unwrap()).unwrap();
    match exchange.next(tamper(proof).as_bytes(), &store) {
        SaslStep::Done { response, user, is_token_authenticated: false, expires_unix_ms: None } => {
            assert_eq!(client.next(&response), Ok(None));
            Ok(user)
        }
        SaslStep::Failed { client_message, reason } => Err((2, client_message, reason)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn wrong_password_and_unknown_user_are_indistinguishable() {
    assert_eq!(authenticate("bob", "ham,=mer", |proof| proof), Ok("bob".into()));
    for (user, reason) in [
        ("bob", "wrong password for bob"),
        ("nobody", "unknown user nobody, or the user has no SCRAM-SHA-256 credentials"),
    ] {
        assert_eq!(authenticate(user, "pencil", |proof| proof), Err((2, FAILED.into(), reason.into())));
    }
    // An unknown user gets the same salt every time, like a real user.
    let salt = |_| match ServerExchange::new(Mechanism::ScramSha256).next(b"n,,n=nobody,r=x", &TestCredentials::new()) {
        SaslStep::Challenge(challenge) => String::from_utf8(challenge).unwrap().split_once(',').unwrap().1.to_owned(),
        other => panic!("{other:?}"),
    };
    assert_eq!(salt(0), salt(1));
}

#[test]
fn credentials_for_other_mechanism_are_noted_in_failure_reason() {
    let store = TestCredentials::new();
    let mut exchange = ServerExchange::new(Mechanism::ScramSha512);
    exchange.next(b"n,,n=bob,r=x", &store);
    match exchange.next(b"c=biws,r=x,p=", &store) {
        SaslStep::Failed { reason, .. } => assert!(reason.contains("nonce"), "{reason}"),
        other => panic!("{other:?}"),
    }
    let mut exchange = ServerExchange::new(Mechanism::ScramSha512);
    let (mut client, first) = Client::start(Mechanism::ScramSha512, "bob", Secret::new("ham,=mer"), false).unwrap();
    let SaslStep::Challenge(challenge) = exchange.next(&first, &store) else { panic!("expected a challenge") };
    match exchange.next(&client.next(&challenge).unwrap().unwrap(), &store) {
        SaslStep::Failed { reason, .. } => assert_eq!(reason, "bob has credentials for SCRAM-SHA-256 only"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn tampered_final_message_is_rejected() {
    let proof_of = |proof: &str| proof.rsplit_once(",p=").unwrap().1.to_owned();
    type Tamper<'a> = &'a dyn Fn(String) -> String;
    let tamperings: [(&str, Tamper<'_>); 7] = [
        ("a nonce with something before it", &|proof| proof.replace("r=", "r=x")),
        ("a nonce with something behind it", &|proof| proof.replace(",p=", "x,p=")),
        ("the header of another first message", &|proof| proof.replace("biws", "eSws")),
        ("no proof", &|proof| proof.replace(&proof_of(&proof), "")),
        ("a short proof", &|proof| proof.replace(&proof_of(&proof), "AAAA")),
        ("a long proof", &|proof| proof.replace(&proof_of(&proof), &"AAAA".repeat(99))),
        ("what was not signed", &|proof| proof.replace(",p=", ",ext=1,p=")),
    ];
    for (case, tamper) in tamperings {
        match authenticate("bob", "ham,=mer", tamper) {
            Err((2, client_message, _)) => assert_eq!(client_message, FAILED, "{case}"),
            other => panic!("{case}: {other:?}"),
        }
    }
}

#[test]
fn repeated_client_nonce_of_old_librdkafka_is_accepted() {
    let (mechanism, salt) = (Mechanism::ScramSha256, b"0123456789");
    let mut store = TestCredentials::new();
    store.add(mechanism, "user", "pencil", salt);
    let authenticate = |nonces: &str| {
        let mut server = Server::new(mechanism);
        let Ok(SaslStep::Challenge(challenge)) = server.start(b"n,,n=user,r=abc", &store, "def") else {
            panic!("expected a challenge")
        };
        let (hash, challenge) = (ScramHash::for_mechanism(mechanism), String::from_utf8(challenge).unwrap());
        let salted = salted_password(mechanism, &Secret::new("pencil"), salt, ITERATIONS_MIN);
        let key = crate::scram_credential::client_key(hash, &salted);
        let without_proof = format!("c=biws,r={nonces}");
        let auth_message = format!("n=user,r=abc,{challenge},{without_proof}");
        let proof = base64::encode(&xor(&key, &hash.hmac(&hash.digest(&key), auth_message.as_bytes())));
        server.next(format!("{without_proof},p={proof}").as_bytes(), &store).is_ok()
    };
    assert!(authenticate("abcdef") && authenticate("abcabcdef"));
    for other in ["xabcdef", "abcabcabcdef", "abdabcdef", "bcabcdef", "abcdefx", "def"] {
        assert!(!authenticate(other), "{other}");
    }
}

#[test]
fn client_first_message_is_parsed_like_kafka() {
    let store = TestCredentials::new();
    let outcome = |message: &str| match ServerExchange::new(Mechanism::ScramSha256).next(message.as_bytes(), &store) {
        SaslStep::Challenge(_) => "go on".to_owned(),
        SaslStep::Failed { client_message, .. } => client_message,
        other => panic!("{other:?}"),
    };
    for good in ["n,,n=bob,r=x", "y,,n=bob,r=x", "n,a=bob,n=bob,r=x,tokenauth=false,trace=a=b", "n,,n=b=2Cc=3D,r=x"] {
        assert_eq!(outcome(good), "go on", "{good}");
    }
    for bad in [
        "",
        "n",
        "n,",
        "n,,",
        "n,,n=,r=x",
        "n,,n=bob",
        "n,,n=bob,r=",
        "n,,n=bob,r=a b",
        "n,,n=b=2cob,r=x",
        "n,,n=b=,r=x",
        "n,,n=bob,r=x,",
        "n,,n=bob,r=x,1=2",
        "n,bob,n=bob,r=x",
        "p=tls-exporter,,n=bob,r=x",
        "x,,n=bob,r=x",
        "n,,m=must,n=bob,r=x",
        "n,,n=b\0ob,r=x",
    ] {
        assert_eq!(outcome(bad), FAILED, "{bad:?}");
    }
    for user in ["bob", "nobody"] {
        assert_eq!(
            outcome(&format!("n,a=admin,n={user},r=x")),
            "Authentication failed: Client requested an authorization id that is different from username"
        );
    }
}

#[test]
fn delegation_token_authenticates_its_owner_until_expiry() {
    let store = TestCredentials::new();
    let run = |id: &str, is_token: bool| {
        let mut exchange = ServerExchange::new(Mechanism::ScramSha512);
        let (mut client, first) = Client::start(Mechanism::ScramSha512, id, Secret::new("aG1hYw=="), is_token).unwrap();
        let SaslStep::Challenge(challenge) = exchange.next(&first, &store) else { panic!("expected a challenge") };
        exchange.next(&client.next(&challenge).unwrap().unwrap(), &store)
    };
    match run("id-of-token", true) {
        SaslStep::Done { user, is_token_authenticated: true, expires_unix_ms: Some(99), .. } => {
            assert_eq!(user, "alice")
        }
        other => panic!("{other:?}"),
    }
    // A token id is not accepted as a user name, nor the reverse.
    assert!(matches!(run("id-of-token", false), SaslStep::Failed { .. }));
    assert!(matches!(run("alice", true), SaslStep::Failed { .. }));
}

#[test]
fn client_rejects_invalid_server_messages() {
    let start = || Client::with_nonce(Mechanism::ScramSha256, "bob", Secret::new("x"), false, "mine".into()).0;
    for bad in [
        "",
        "v=",
        "r=mine,s=AAAA,i=4096",
        "r=other,s=AAAA,i=4096",
        "r=mineyours,s=AAAA,i=1",
        "r=mineyours,s=AAAA,i=4000000000",
        "r=mineyours,s=AAAA,i=99999999999",
        "r=mineyours,s=A,i=4096",
    ] {
        let mut client = start();
        assert!(client.next(bad.as_bytes()).is_err(), "{bad}");
        assert!(client.next(b"v=").is_err());
    }
    for bad in ["", "v=", "v=AAAA", "e=invalid-proof"] {
        let mut client = start();
        client.next(b"r=mineyours,s=AAAA,i=4096").unwrap();
        assert!(client.next(bad.as_bytes()).is_err(), "{bad}");
    }
}

#[test]
fn credential_is_redacted_and_matches_only_its_password() {
    let credential = ScramCredential::from_password(Mechanism::ScramSha512, &Secret::new("a"), b"salt".to_vec(), 0);
    assert_eq!(format!("{credential:?}"), "ScramCredential { iterations: 0, .. }");
    assert!(credential.matches_password(Mechanism::ScramSha512, &Secret::new("a")));
    assert!(!credential.matches_password(Mechanism::ScramSha512, &Secret::new("b")));
    assert!(!credential.matches_password(Mechanism::ScramSha256, &Secret::new("a")));
}
