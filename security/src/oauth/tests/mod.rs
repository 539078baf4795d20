//! Tests valid and forged tokens with all algorithms, and the related settings.

mod network;
mod published;
mod signer;

use super::keys::read_keys;
use super::*;
use crate::{ClientLogin, base64};
use published::{ES256, MODULUS, RS256, X, Y};
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING};
use serde_json::{Value, json};
use signer::Signer;
use std::collections::BTreeMap;

/// The current time in the tests, in seconds and in milliseconds.
const NOW: i64 = 1_800_000_000;
const NOW_MS: i64 = NOW * 1000;

fn claims() -> Value {
    json!({"iss": "https://issuer", "aud": "kafka", "sub": "alice", "iat": NOW - 100, "exp": NOW + 60})
}

/// Builds a verifier with a JWKS file that contains these keys.
fn verifier(keys: &[Value], others: &[(&str, &str)]) -> (BearerVerifier, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("jwks.json");
    std::fs::write(&path, json!({"keys": keys}).to_string()).unwrap();
    let url = format!("file://{}", path.display());
    let mut settings = BTreeMap::from([
        ("sasl.oauthbearer.jwks.endpoint.url", url.as_str()),
        ("sasl.oauthbearer.expected.issuer", "https://issuer"),
        ("sasl.oauthbearer.expected.audience", "other, kafka"),
    ]);
    settings.extend(others.iter().copied());
    let verifier = BearerVerifier::new(read(&settings).unwrap());
    verifier.refresh(NOW_MS).unwrap();
    (verifier, directory)
}

fn read(settings: &BTreeMap<&str, &str>) -> Result<BearerSettings, String> {
    BearerSettings::read(&|key| settings.get(key).map(|value| (*value).to_owned()))
}

#[test]
fn published_tokens_are_checked_by_their_keys() {
    let keys = json!({"keys": [
        {"kty": "oct", "k": "AAAA"},
        {"kty": "RSA", "use": "enc", "n": MODULUS, "e": "AQAB"},
        {"kty": "RSA", "n": MODULUS, "e": "AQAB"},
        {"kty": "EC", "crv": "P-256", "x": X, "y": Y},
        {"kty": "EC", "crv": "P-521", "x": X, "y": Y},
    ]});
    let keys = read_keys(keys.to_string().as_bytes()).unwrap();
    assert_eq!(keys.len(), 2);
    for (token, algorithm, key) in [(RS256, "RS256", &keys[0]), (ES256, "ES256", &keys[1])] {
        let (message, signature) = token.rsplit_once('.').unwrap();
        let signature = base64::decode_url(signature).unwrap();
        assert!(key.has_signed(algorithm, message.as_bytes(), &signature));
        assert!(!key.has_signed(algorithm, &message.as_bytes()[1..], &signature));
        assert!(!key.has_signed("none", message.as_bytes(), &[]));
    }
}

#[test]
fn tokens_of_each_algorithm_name_their_user() {
    let (rsa, small, large) = (
        Signer::rsa(),
        Signer::curve(&ECDSA_P256_SHA256_FIXED_SIGNING, "P-256"),
        Signer::curve(&ECDSA_P384_SHA384_FIXED_SIGNING, "P-384"),
    );
    let edwards = Signer::edwards();
    let keys = [rsa.public("r"), small.public("s"), large.public("l"), edwards.public("e")];
    let (verifier, _directory) = verifier(&keys, &[]);
    for (signer, id, algorithms) in [
        (&edwards, "e", &["EdDSA", "Ed25519"][..]),
        (&rsa, "r", &["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"][..]),
        (&small, "s", &["ES256"]),
        (&large, "l", &["ES384"]),
    ] {
        for algorithm in algorithms {
            for id in [Some(id), None] {
                let bearer = verifier.verify(&signer.sign(algorithm, id, &claims()), NOW_MS).unwrap();
                assert_eq!((bearer.user.as_str(), bearer.expires_unix_ms), ("alice", NOW_MS + 60_000));
            }
        }
    }
}

#[test]
fn forged_tokens_are_refused() {
    let (rsa, stranger) = (Signer::rsa(), Signer::curve(&ECDSA_P256_SHA256_FIXED_SIGNING, "P-256"));
    let mut narrow = rsa.public("narrow");
    narrow["alg"] = "PS256".into();
    let (verifier, _directory) = verifier(&[rsa.public("r"), narrow], &[]);
    let good = rsa.sign("RS256", Some("r"), &claims());
    let refused = |token: &str, reason: &str| {
        let error = verifier.verify(token, NOW_MS).unwrap_err();
        assert!(error.contains(reason), "{error}");
    };
    assert!(verifier.verify(&good, NOW_MS).is_ok());

    // Algorithm confusion: use the public key as an HMAC secret, which works against libraries that trust `alg`.
    let hs256 = |secret: &[u8]| {
        let header = base64::encode_url(br#"{"alg":"HS256","kid":"r"}"#);
        let message = format!("{header}.{}", base64::encode_url(claims().to_string().as_bytes()));
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, secret);
        format!("{message}.{}", base64::encode_url(ring::hmac::sign(&key, message.as_bytes()).as_ref()))
    };
    refused(&hs256(&base64::decode_url(MODULUS).unwrap()), "its signature algorithm HS256 is not supported");
    refused(&hs256(MODULUS.as_bytes()), "its signature algorithm HS256 is not supported");
    for algorithm in ["none", "None", "RS1", "ES512", ""] {
        refused(
            &rsa.sign(algorithm, Some("r"), &claims()),
            "is not supported: configure the issuer to use one of RS256",
        );
    }
    refused(&rsa.sign("ES256", Some("r"), &claims()), "its ES256 signature");
    refused(&jwt::unsigned(claims().as_object().unwrap()), "its signature algorithm none is not supported");
    refused(&stranger.sign("ES256", Some("r"), &claims()), "its ES256 signature");
    refused(&stranger.sign("ES256", None, &claims()), "its ES256 signature");
    refused(&rsa.sign("RS256", Some("narrow"), &claims()), "its RS256 signature");
    refused(&rsa.sign("RS256", Some("x\ny"), &claims()), "its key ID is [x\\ny], but");
    refused(&rsa.sign_parts(r#"{"alg":"RS256","crit":["b64"],"b64":false}"#, &claims().to_string()), "crit");
    refused(&good[..good.len() - 6], "its RS256 signature");

    // Modified claims with the original signature.
    let parts: Vec<&str> = good.split('.').collect();
    let root = base64::encode_url(claims().to_string().replace("alice", "admin").as_bytes());
    refused(&format!("{}.{root}.{}", parts[0], parts[2]), "its RS256 signature");
    for junk in ["", ".", "..", "a.b.c", "e30.e30.", "W10.W10.AA", &good.replace('.', "")] {
        assert!(verifier.verify(junk, NOW_MS).is_err(), "{junk}");
    }
}

#[test]
fn claims_have_to_be_of_the_issuer_for_us_and_in_time() {
    let rsa = Signer::rsa();
    let (verifier, _directory) = verifier(&[rsa.public("r")], &[]);
    let check = |claim: &str, value: Value| {
        let mut claims = claims();
        match value {
            Value::Null => drop(claims.as_object_mut().unwrap().remove(claim)),
            value => claims[claim] = value,
        }
        verifier.verify(&rsa.sign("RS256", None, &claims), NOW_MS).map(|bearer| bearer.user)
    };
    for (claim, value) in [
        ("aud", json!(["x", "other"])),
        ("exp", json!(NOW - 29)),
        ("exp", json!(NOW as f64 + 0.5)),
        ("iat", json!(NOW + 59)),
        ("nbf", json!(NOW + 30)),
        ("sub", json!(" alice ")),
        ("scope", json!("a b")),
        ("scope", json!(["a", "b"])),
        ("scope", json!({})),
    ] {
        assert_eq!(check(claim, value.clone()).as_deref(), Ok("alice"), "{claim}: {value}");
    }
    for (claim, value, reason) in [
        ("iss", json!("https://issuer/"), "its issuer is https://issuer/, not https://issuer"),
        ("iss", Value::Null, "it has no issuer (iss); expected https://issuer"),
        ("aud", json!("kafka2"), "its audience (aud) is [kafka2], not other or kafka"),
        ("aud", Value::Null, "its audience (aud) is [], not other or kafka"),
        ("aud", json!(7), "its audience (aud) is not a string or a list of strings"),
        ("exp", json!(NOW - 30), "it expired 30 s ago"),
        ("exp", json!(-1e300), "it expired"),
        ("exp", json!("soon"), "its exp claim is not a valid timestamp"),
        ("exp", Value::Null, "it has no expiration time (exp)"),
        ("iat", Value::Null, "it has no issue time (iat)"),
        ("iat", json!(NOW + 61), "its expiration time (exp) is before its issue time (iat)"),
        ("nbf", json!(NOW + 3600), "it is not valid for another 3600 s (nbf); check for clock skew"),
        ("sub", json!("  "), "it has no subject claim (sub)"),
        ("sub", json!(["alice"]), "it has no subject claim (sub)"),
        ("sub", Value::Null, "it has no subject claim (sub)"),
    ] {
        let error = check(claim, value).unwrap_err();
        assert!(error.starts_with(reason), "{claim}: {error}");
    }
}

/// A byte order mark and null claims are tolerated.
#[test]
fn files_and_claims_are_read_as_people_write_them() {
    let rsa = Signer::rsa();
    let published = format!("\u{feff}{}", json!({"keys": [rsa.public("r")]}));
    assert_eq!(read_keys(published.as_bytes()).unwrap().len(), 1);
    let (verifier, _directory) = verifier(&[rsa.public("r")], &[]);
    let mut claims = claims();
    (claims["nbf"], claims["scope"]) = (Value::Null, Value::Null);
    assert!(verifier.verify(&rsa.sign("RS256", None, &claims), NOW_MS).is_ok());
}

#[test]
fn a_key_set_without_a_usable_key_withdraws_the_keys() {
    let rsa = Signer::rsa();
    let token = rsa.sign("RS256", Some("r"), &claims());
    let mut for_encryption = rsa.public("r");
    for_encryption["use"] = "enc".into();
    for (published, is_withdrawn) in [
        (json!({"keys": []}).to_string(), true),
        (json!({"keys": [for_encryption]}).to_string(), true),
        (json!({"keys": [{"kty": "oct", "kid": "r", "k": "AAAA"}]}).to_string(), true),
        // Neither is a key set: a partly written file, and an error page.
        (String::new(), false),
        (json!({"error": "busy"}).to_string(), false),
    ] {
        let (verifier, directory) = verifier(&[rsa.public("r")], &[]);
        std::fs::write(directory.path().join("jwks.json"), &published).unwrap();
        verifier.refresh(NOW_MS).unwrap_err();
        assert_eq!(verifier.verify(&token, NOW_MS).is_err(), is_withdrawn, "{published}");
    }
}

#[test]
fn a_file_of_keys_has_to_be_there() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("jwks.json");
    let url = format!("file://{}", path.display());
    let settings = BTreeMap::from([
        ("sasl.oauthbearer.jwks.endpoint.url", url.as_str()),
        ("sasl.oauthbearer.expected.issuer", "https://issuer"),
        ("sasl.oauthbearer.expected.audience", "kafka"),
    ]);
    let settings = read(&settings).unwrap();
    let check = || settings.check_file().unwrap_err();
    assert!(check().contains("jwks.json: No such file"), "{}", check());
    std::fs::write(&path, Signer::rsa().public("r").to_string()).unwrap();
    assert!(check().contains("it has no list of keys: save the issuer's JWKS there"), "{}", check());
    std::fs::write(&path, json!({"keys": [Signer::rsa().public("r")]}).to_string()).unwrap();
    assert_eq!(settings.check_file(), Ok(()));
}

#[test]
fn half_a_configuration_is_refused_with_its_cure() {
    let url = ("sasl.oauthbearer.jwks.endpoint.url", "file:///keys.json");
    let issuer = ("sasl.oauthbearer.expected.issuer", "https://issuer");
    let audience = ("sasl.oauthbearer.expected.audience", "kafka");
    let unsecured = ("ottla.oauthbearer.unsecured", "true");
    for (settings, reason) in [
        (vec![], "sasl.oauthbearer.jwks.endpoint.url is not set"),
        (vec![issuer, audience], "sasl.oauthbearer.jwks.endpoint.url is not set"),
        (vec![url, audience], "sasl.oauthbearer.expected.issuer is not set"),
        (
            vec![url],
            "sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience are not set, so tokens \
             intended for other services would be accepted: set sasl.oauthbearer.expected.issuer to the iss of",
        ),
        (
            vec![url, issuer, ("sasl.oauthbearer.expected.audience", " ")],
            "sasl.oauthbearer.expected.audience is not set",
        ),
        (vec![url, issuer, audience, unsecured], "ottla.oauthbearer.unsecured=true accepts unsigned tokens, but"),
        (
            vec![url, issuer, audience, ("sasl.oauthbearer.clock.skew.seconds", "-1")],
            "sasl.oauthbearer.clock.skew.seconds",
        ),
        (vec![("ottla.oauthbearer.unsecured", "yes")], "ottla.oauthbearer.unsecured must be true or false"),
    ] {
        let error = read(&settings.into_iter().collect()).unwrap_err();
        assert!(error.starts_with(reason), "{error}");
    }
    let waived =
        [("sasl.oauthbearer.allow.unverified.issuer", "true"), ("sasl.oauthbearer.allow.unverified.audience", "true")];
    assert_eq!(read(&waived.into_iter().chain([url]).collect()).map(|settings| settings.warnings().len()), Ok(2));
    assert_eq!(read(&[url, issuer, audience].into()).map(|settings| settings.warnings().len()), Ok(0));
    assert_eq!(read(&[unsecured].into()).map(|settings| settings.warnings().len()), Ok(1));
}

#[test]
fn unsigned_tokens_pass_only_where_nothing_is_signed() {
    let jaas = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                unsecuredLoginStringClaim_sub=\"alice\" unsecuredLoginListClaim_scope=\"|a|b\" unsecuredValidatorRequiredScope=b;";
    let settings = BTreeMap::from([("ottla.oauthbearer.unsecured", "true"), ("sasl.jaas.config", jaas)]);
    let development = BearerVerifier::new(read(&settings).unwrap());
    assert!(!development.needs_refresh(NOW_MS));
    let (strict, _directory) = verifier(&[Signer::rsa().public("r")], &[]);

    let token = shown_token(&[("sasl.mechanism", "OAUTHBEARER"), ("sasl.jaas.config", jaas)], NOW_MS).unwrap();
    assert_eq!(development.verify(&token, NOW_MS).map(|bearer| bearer.user).as_deref(), Ok("alice"));
    assert!(development.verify(&token, NOW_MS + 3_600_000).unwrap_err().starts_with("it expired"));
    assert!(strict.verify(&token, NOW_MS).is_err());
    assert!(
        development
            .verify(&Signer::rsa().sign("RS256", None, &claims()), NOW_MS)
            .unwrap_err()
            .starts_with("it is signed")
    );

    let of_librdkafka = [
        ("sasl.mechanisms", "OAUTHBEARER"),
        ("enable.sasl.oauthbearer.unsecure.jwt", "true"),
        ("sasl.oauthbearer.config", "principal=bob scope=b lifeSeconds=60"),
    ];
    let token = shown_token(&of_librdkafka, NOW_MS).unwrap();
    let bearer = development.verify(&token, NOW_MS).unwrap();
    assert_eq!((bearer.user.as_str(), bearer.expires_unix_ms), ("bob", NOW_MS + 60_000));
}

/// Returns the token in the first message of a client with these settings.
fn shown_token(settings: &[(&str, &str)], now_unix_ms: i64) -> Result<String, String> {
    let message = login(settings)?.begin(now_unix_ms)?.1;
    let message = String::from_utf8(message).unwrap();
    Ok(message.split_once("auth=Bearer ").unwrap().1.split('\u{1}').next().unwrap().to_owned())
}

fn login(settings: &[(&str, &str)]) -> Result<ClientLogin, String> {
    let settings: BTreeMap<&str, &str> = settings.iter().copied().collect();
    ClientLogin::read(&|key| settings.get(key).map(|value| (*value).to_owned()))
}

#[test]
fn a_client_reads_a_token_file_each_time_and_hears_a_refusal_out() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("token");
    let url = format!("file://{}", path.display());
    let settings = [("sasl.mechanism", "OAUTHBEARER"), ("sasl.oauthbearer.token.endpoint.url", url.as_str())];
    assert!(shown_token(&settings, 0).unwrap_err().starts_with("cannot read the token file "));
    for token in ["one", "two"] {
        std::fs::write(&path, format!("{token}\n")).unwrap();
        assert_eq!(shown_token(&settings, 0).as_deref(), Ok(token));
    }
    let (mut exchange, _) = login(&settings).unwrap().begin(0).unwrap();
    assert_eq!(exchange.next(br#"{"status":"invalid_token"}"#), Ok(Some(vec![1])));
    assert!(exchange.next(b"").unwrap_err().contains("invalid_token"));
    let (mut exchange, _) = login(&settings).unwrap().begin(0).unwrap();
    assert_eq!(exchange.next(b""), Ok(None));
}

#[test]
fn a_client_that_cannot_have_a_token_is_told_what_to_set() {
    let oauth = ("sasl.mechanism", "OAUTHBEARER");
    for (settings, reason) in [
        (vec![oauth], "no token source is configured: set sasl.oauthbearer.token.endpoint.url"),
        (
            vec![oauth, ("sasl.oauthbearer.token.endpoint.url", "http://127.0.0.1:1/")],
            "sasl.oauthbearer.token.endpoint.url requires client credentials",
        ),
        (
            vec![oauth, ("sasl.login.callback.handler.class", "com.example.Handler")],
            "sasl.login.callback.handler.class=com.example.Handler is not supported",
        ),
    ] {
        let error = login(&settings).err().unwrap();
        assert!(error.starts_with(reason), "{error}");
    }
}
