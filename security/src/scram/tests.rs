//! Tests client and server against published vectors, each other, and malicious clients.

use super::*;
use crate::exchange::tests::Known;
use crate::{Exchange, Secret, Step, base64};

const FAILED: &str =
    "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256";

/// Checks both sides' messages with fixed nonces. The first vector is from RFC 7677, section 3. The second was
/// computed with another implementation and has special characters in the name and password.
#[test]
fn both_sides_say_what_the_vectors_do() {
    let (short, long) = (Mechanism::ScramSha256, Mechanism::ScramSha512);
    let salt = base64::decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
    let mut known = Known::new();
    known.add(short, "user", "pencil", &salt);
    known.add(long, "alice,admin", "päss,=word", b"0123456789");
    for (mechanism, user, password, nonces, messages) in [
        (
            short,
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
            long,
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
        let Ok(Step::Challenge(challenge)) = server.begin(&first, &known, nonces[1]) else { panic!("refused") };
        assert_eq!(String::from_utf8(challenge.clone()).unwrap(), messages[1]);
        let proof = client.next(&challenge).unwrap().unwrap();
        assert_eq!(String::from_utf8(proof.clone()).unwrap(), messages[2]);
        let Ok(Step::Done { answer, user: logged_in, .. }) = server.next(&proof, &known) else { panic!("refused") };
        assert_eq!(String::from_utf8(answer.clone()).unwrap(), messages[3]);
        assert_eq!(logged_in, user);
        assert_eq!(client.next(&answer), Ok(None));
    }
}

/// Runs an exchange in which `cheat` may modify the client's final message.
fn log_in(user: &str, password: &str, cheat: impl Fn(String) -> String) -> Result<String, (usize, String, String)> {
    let known = Known::new();
    let mut exchange = Exchange::new(Mechanism::ScramSha256);
    let (mut client, first) = Client::begin(Mechanism::ScramSha256, user, Secret::new(password), false).unwrap();
    let challenge = match exchange.next(&first, &known) {
        Step::Challenge(challenge) => challenge,
        Step::Failed { told, reason } => return Err((1, told, reason)),
        other => panic!("{other:?}"),
    };
    let proof = String::from_utf8(client.next(&challenge).unwrap().unwrap()).unwrap();
    match exchange.next(cheat(proof).as_bytes(), &known) {
        Step::Done { answer, user, by_token: false, expires_unix_ms: None } => {
            assert_eq!(client.next(&answer), Ok(None));
            Ok(user)
        }
        Step::Failed { told, reason } => Err((2, told, reason)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_wrong_password_and_an_unknown_user_look_alike() {
    assert_eq!(log_in("bob", "ham,=mer", |proof| proof), Ok("bob".into()));
    for (user, reason) in [
        ("bob", "wrong password for bob"),
        ("nobody", "unknown user nobody, or the user has no SCRAM-SHA-256 credentials"),
    ] {
        assert_eq!(log_in(user, "pencil", |proof| proof), Err((2, FAILED.into(), reason.into())));
    }
    // An unknown user gets the same salt every time, like a real user.
    let salt = |_| match Exchange::new(Mechanism::ScramSha256).next(b"n,,n=nobody,r=x", &Known::new()) {
        Step::Challenge(challenge) => String::from_utf8(challenge).unwrap().split_once(',').unwrap().1.to_owned(),
        other => panic!("{other:?}"),
    };
    assert_eq!(salt(0), salt(1));
}

#[test]
fn who_has_credentials_for_the_other_hash_is_told_in_the_log() {
    let known = Known::new();
    let mut exchange = Exchange::new(Mechanism::ScramSha512);
    exchange.next(b"n,,n=bob,r=x", &known);
    match exchange.next(b"c=biws,r=x,p=", &known) {
        Step::Failed { reason, .. } => assert!(reason.contains("nonce"), "{reason}"),
        other => panic!("{other:?}"),
    }
    let mut exchange = Exchange::new(Mechanism::ScramSha512);
    let (mut client, first) = Client::begin(Mechanism::ScramSha512, "bob", Secret::new("ham,=mer"), false).unwrap();
    let Step::Challenge(challenge) = exchange.next(&first, &known) else { panic!("refused") };
    match exchange.next(&client.next(&challenge).unwrap().unwrap(), &known) {
        Step::Failed { reason, .. } => assert_eq!(reason, "bob has credentials for SCRAM-SHA-256 only"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn what_the_last_message_repeats_is_compared_whole() {
    let proof_of = |proof: &str| proof.rsplit_once(",p=").unwrap().1.to_owned();
    type Cheat<'a> = &'a dyn Fn(String) -> String;
    let cheats: [(&str, Cheat<'_>); 7] = [
        ("a nonce with something before it", &|proof| proof.replace("r=", "r=x")),
        ("a nonce with something behind it", &|proof| proof.replace(",p=", "x,p=")),
        ("the header of another first message", &|proof| proof.replace("biws", "eSws")),
        ("no proof", &|proof| proof.replace(&proof_of(&proof), "")),
        ("a short proof", &|proof| proof.replace(&proof_of(&proof), "AAAA")),
        ("a long proof", &|proof| proof.replace(&proof_of(&proof), &"AAAA".repeat(99))),
        ("what was not signed", &|proof| proof.replace(",p=", ",ext=1,p=")),
    ];
    for (what, cheat) in cheats {
        match log_in("bob", "ham,=mer", cheat) {
            Err((2, told, _)) => assert_eq!(told, FAILED, "{what}"),
            other => panic!("{what}: {other:?}"),
        }
    }
}

#[test]
fn an_old_librdkafka_repeats_its_nonce_and_comes_in() {
    let (mechanism, salt) = (Mechanism::ScramSha256, b"0123456789");
    let mut known = Known::new();
    known.add(mechanism, "user", "pencil", salt);
    let log_in = |nonces: &str| {
        let mut server = Server::new(mechanism);
        let Ok(Step::Challenge(challenge)) = server.begin(b"n,,n=user,r=abc", &known, "def") else { panic!("refused") };
        let (hash, challenge) = (Hash::of(mechanism), String::from_utf8(challenge).unwrap());
        let salted = salted_password(mechanism, &Secret::new("pencil"), salt, ITERATIONS_MIN);
        let key = credential::client_key(hash, &salted);
        let without_proof = format!("c=biws,r={nonces}");
        let all = format!("n=user,r=abc,{challenge},{without_proof}");
        let proof = base64::encode(&xor(&key, &hash.hmac(&hash.digest(&key), all.as_bytes())));
        server.next(format!("{without_proof},p={proof}").as_bytes(), &known).is_ok()
    };
    assert!(log_in("abcdef") && log_in("abcabcdef"));
    for other in ["xabcdef", "abcabcabcdef", "abdabcdef", "bcabcdef", "abcdefx", "def"] {
        assert!(!log_in(other), "{other}");
    }
}

#[test]
fn first_messages_are_read_as_kafka_reads_them() {
    let known = Known::new();
    let answer = |message: &str| match Exchange::new(Mechanism::ScramSha256).next(message.as_bytes(), &known) {
        Step::Challenge(_) => "go on".to_owned(),
        Step::Failed { told, .. } => told,
        other => panic!("{other:?}"),
    };
    for good in ["n,,n=bob,r=x", "y,,n=bob,r=x", "n,a=bob,n=bob,r=x,tokenauth=false,trace=a=b", "n,,n=b=2Cc=3D,r=x"] {
        assert_eq!(answer(good), "go on", "{good}");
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
        assert_eq!(answer(bad), FAILED, "{bad:?}");
    }
    for user in ["bob", "nobody"] {
        assert_eq!(
            answer(&format!("n,a=admin,n={user},r=x")),
            "Authentication failed: Client requested an authorization id that is different from username"
        );
    }
}

#[test]
fn a_delegation_token_logs_in_its_owner_until_it_runs_out() {
    let known = Known::new();
    let run = |id: &str, is_token: bool| {
        let mut exchange = Exchange::new(Mechanism::ScramSha512);
        let (mut client, first) = Client::begin(Mechanism::ScramSha512, id, Secret::new("aG1hYw=="), is_token).unwrap();
        let Step::Challenge(challenge) = exchange.next(&first, &known) else { panic!("refused") };
        exchange.next(&client.next(&challenge).unwrap().unwrap(), &known)
    };
    match run("id-of-token", true) {
        Step::Done { user, by_token: true, expires_unix_ms: Some(99), .. } => assert_eq!(user, "alice"),
        other => panic!("{other:?}"),
    }
    // A token id is not accepted as a user name, nor the reverse.
    assert!(matches!(run("id-of-token", false), Step::Failed { .. }));
    assert!(matches!(run("alice", true), Step::Failed { .. }));
}

#[test]
fn a_client_believes_no_server_that_only_claims() {
    let begin = || Client::with_nonce(Mechanism::ScramSha256, "bob", Secret::new("x"), false, "mine".into()).0;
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
        let mut client = begin();
        assert!(client.next(bad.as_bytes()).is_err(), "{bad}");
        assert!(client.next(b"v=").is_err());
    }
    for bad in ["", "v=", "v=AAAA", "e=invalid-proof"] {
        let mut client = begin();
        client.next(b"r=mineyours,s=AAAA,i=4096").unwrap();
        assert!(client.next(bad.as_bytes()).is_err(), "{bad}");
    }
}

#[test]
fn a_credential_shows_nothing_and_fits_one_password() {
    let credential = ScramCredential::of_password(Mechanism::ScramSha512, &Secret::new("a"), b"salt".to_vec(), 0);
    assert_eq!(format!("{credential:?}"), "ScramCredential { iterations: 0, .. }");
    assert!(credential.fits(Mechanism::ScramSha512, &Secret::new("a")));
    assert!(!credential.fits(Mechanism::ScramSha512, &Secret::new("b")));
    assert!(!credential.fits(Mechanism::ScramSha256, &Secret::new("a")));
}
