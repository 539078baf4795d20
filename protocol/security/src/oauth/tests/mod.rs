//! Tests valid and forged tokens with all algorithms, and the related settings.

mod network;
mod rfc_vectors;
mod signer;

use super::jwks::read_keys;
use super::*;
use crate::{SaslClient, base64};
use rfc_vectors::{ES256, MODULUS, RS256, X, Y};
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
fn rfc_example_tokens_verify_with_their_keys() {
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
        assert!(key.verify(algorithm, message.as_bytes(), &signature));
        assert!(!key.verify(algorithm, &message.as_bytes()[1..], &signature));
        assert!(!key.verify("none", message.as_bytes(), &[]));
    }
}

#[test]
fn tokens_of_every_algorithm_yield_their_subject() {
    let (rsa, p256, p384) = (
        Signer::rsa(),
        Signer::ecdsa(&ECDSA_P256_SHA256_FIXED_SIGNING, "P-256"),
        Signer::ecdsa(&ECDSA_P384_SHA384_FIXED_SIGNING, "P-384"),
    );
    let ed25519 = Signer::ed25519();
    let keys = [rsa.public_jwk("r"), p256.public_jwk("s"), p384.public_jwk("l"), ed25519.public_jwk("e")];
    let (verifier, _directory) = verifier(&keys, &[]);
    for (signer, id, algorithms) in [
        (&ed25519, "e", &["EdDSA", "Ed25519"][..]),
        (&rsa, "r", &["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"][..]),
        (&p256, "s", &["ES256"]),
        (&p384, "l", &["ES384"]),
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
fn forged_tokens_are_rejected() {
    let (rsa, unknown_signer) = (Signer::rsa(), Signer::ecdsa(&ECDSA_P256_SHA256_FIXED_SIGNING, "P-256"));
    let mut ps256_only = rsa.public_jwk("narrow");
    ps256_only["alg"] = "PS256".into();
    let (verifier, _directory) = verifier(&[rsa.public_jwk("r"), ps256_only], &[]);
    let good = rsa.sign("RS256", Some("r"), &claims());
    let assert_rejected = |token: &str, reason: &str| {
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
    assert_rejected(&hs256(&base64::decode_url(MODULUS).unwrap()), "its signature algorithm HS256 is not supported");
    assert_rejected(&hs256(MODULUS.as_bytes()), "its signature algorithm HS256 is not supported");
    for algorithm in ["none", "None", "RS1", "ES512", ""] {
        assert_rejected(
            &rsa.sign(algorithm, Some("r"), &claims()),
            "is not supported: configure the issuer to use one of RS256",
        );
    }
    assert_rejected(&rsa.sign("ES256", Some("r"), &claims()), "its ES256 signature");
    assert_rejected(
        &jwt::encode_unsigned(claims().as_object().unwrap()),
        "its signature algorithm none is not supported",
    );
    assert_rejected(&unknown_signer.sign("ES256", Some("r"), &claims()), "its ES256 signature");
    assert_rejected(&unknown_signer.sign("ES256", None, &claims()), "its ES256 signature");
    assert_rejected(&rsa.sign("RS256", Some("narrow"), &claims()), "its RS256 signature");
    assert_rejected(&rsa.sign("RS256", Some("x\ny"), &claims()), "its key ID is [x\\ny], but");
    assert_rejected(&rsa.sign_parts(r#"{"alg":"RS256","crit":["b64"],"b64":false}"#, &claims().to_string()), "crit");
    assert_rejected(&good[..good.len() - 6], "its RS256 signature");

    // Modify the claims but keep the original signature.
    let parts: Vec<&str> = good.split('.').collect();
    let admin_claims = base64::encode_url(claims().to_string().replace("alice", "admin").as_bytes());
    assert_rejected(&format!("{}.{admin_claims}.{}", parts[0], parts[2]), "its RS256 signature");
    for junk in ["", ".", "..", "a.b.c", "e30.e30.", "W10.W10.AA", &good.replace('.', "")] {
        assert!(verifier.verify(junk, NOW_MS).is_err(), "{junk}");
    }
}

#[test]
fn issuer_audience_subject_and_time_claims_are_validated() {
    let rsa = Signer::rsa();
    let (verifier, _directory) = verifier(&[rsa.public_jwk("r")], &[]);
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

#[test]
fn byte_order_mark_and_null_claims_are_tolerated() {
    let rsa = Signer::rsa();
    let jwks = format!("\u{feff}{}", json!({"keys": [rsa.public_jwk("r")]}));
    assert_eq!(read_keys(jwks.as_bytes()).unwrap().len(), 1);
    let (verifier, _directory) = verifier(&[rsa.public_jwk("r")], &[]);
    let mut claims = claims();
    (claims["nbf"], claims["scope"]) = (Value::Null, Value::Null);
    assert!(verifier.verify(&rsa.sign("RS256", None, &claims), NOW_MS).is_ok());
}

#[test]
fn jwks_without_a_usable_key_revokes_cached_keys() {
    let rsa = Signer::rsa();
    let token = rsa.sign("RS256", Some("r"), &claims());
    let mut for_encryption = rsa.public_jwk("r");
    for_encryption["use"] = "enc".into();
    for (jwks, is_revoked) in [
        (json!({"keys": []}).to_string(), true),
        (json!({"keys": [for_encryption]}).to_string(), true),
        (json!({"keys": [{"kty": "oct", "kid": "r", "k": "AAAA"}]}).to_string(), true),
        // A partly written file and an error page are not key sets, so they must not revoke the cached keys.
        (String::new(), false),
        (json!({"error": "busy"}).to_string(), false),
    ] {
        let (verifier, directory) = verifier(&[rsa.public_jwk("r")], &[]);
        std::fs::write(directory.path().join("jwks.json"), &jwks).unwrap();
        verifier.refresh(NOW_MS).unwrap_err();
        assert_eq!(verifier.verify(&token, NOW_MS).is_err(), is_revoked, "{jwks}");
    }
}

#[test]
fn jwks_file_must_exist_and_list_keys() {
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
    std::fs::write(&path, Signer::rsa().public_jwk("r").to_string()).unwrap();
    assert!(check().contains("it has no list of keys: save the issuer's JWKS there"), "{}", check());
    std::fs::write(&path, json!({"keys": [Signer::rsa().public_jwk("r")]}).to_string()).unwrap();
    assert_eq!(settings.check_file(), Ok(()));
}

#[test]
fn incomplete_settings_are_rejected_with_remedy() {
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
fn unsigned_tokens_are_accepted_only_in_unsecured_mode() {
    let jaas = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                unsecuredLoginStringClaim_sub=\"alice\" unsecuredLoginListClaim_scope=\"|a|b\" unsecuredValidatorRequiredScope=b;";
    let settings = BTreeMap::from([("ottla.oauthbearer.unsecured", "true"), ("sasl.jaas.config", jaas)]);
    let development = BearerVerifier::new(read(&settings).unwrap());
    assert!(!development.needs_refresh(NOW_MS));
    let (strict, _directory) = verifier(&[Signer::rsa().public_jwk("r")], &[]);

    let token = sent_token(&[("sasl.mechanism", "OAUTHBEARER"), ("sasl.jaas.config", jaas)], NOW_MS).unwrap();
    assert_eq!(development.verify(&token, NOW_MS).map(|bearer| bearer.user).as_deref(), Ok("alice"));
    assert!(development.verify(&token, NOW_MS + 3_600_000).unwrap_err().starts_with("it expired"));
    assert!(strict.verify(&token, NOW_MS).is_err());
    assert!(
        development
            .verify(&Signer::rsa().sign("RS256", None, &claims()), NOW_MS)
            .unwrap_err()
            .starts_with("it is signed")
    );

    let librdkafka_settings = [
        ("sasl.mechanisms", "OAUTHBEARER"),
        ("enable.sasl.oauthbearer.unsecure.jwt", "true"),
        ("sasl.oauthbearer.config", "principal=bob scope=b lifeSeconds=60"),
    ];
    let token = sent_token(&librdkafka_settings, NOW_MS).unwrap();
    let bearer = development.verify(&token, NOW_MS).unwrap();
    assert_eq!((bearer.user.as_str(), bearer.expires_unix_ms), ("bob", NOW_MS + 60_000));
}

/// Returns the token in the first message of a client with these settings.
fn sent_token(settings: &[(&str, &str)], now_unix_ms: i64) -> Result<String, String> {
    let message = sasl_client(settings)?.start(now_unix_ms)?.1;
    let message = String::from_utf8(message).unwrap();
    Ok(message.split_once("auth=Bearer ").unwrap().1.split('\u{1}').next().unwrap().to_owned())
}

fn sasl_client(settings: &[(&str, &str)]) -> Result<SaslClient, String> {
    let settings: BTreeMap<&str, &str> = settings.iter().copied().collect();
    SaslClient::read(&|key| settings.get(key).map(|value| (*value).to_owned()))
}

#[test]
fn client_rereads_token_file_and_acknowledges_rejection() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("token");
    let url = format!("file://{}", path.display());
    let settings = [("sasl.mechanism", "OAUTHBEARER"), ("sasl.oauthbearer.token.endpoint.url", url.as_str())];
    assert!(sent_token(&settings, 0).unwrap_err().starts_with("cannot read the token file "));
    for token in ["one", "two"] {
        std::fs::write(&path, format!("{token}\n")).unwrap();
        assert_eq!(sent_token(&settings, 0).as_deref(), Ok(token));
    }
    let (mut exchange, _) = sasl_client(&settings).unwrap().start(0).unwrap();
    assert_eq!(exchange.next(br#"{"status":"invalid_token"}"#), Ok(Some(vec![1])));
    assert!(exchange.next(b"").unwrap_err().contains("invalid_token"));
    let (mut exchange, _) = sasl_client(&settings).unwrap().start(0).unwrap();
    assert_eq!(exchange.next(b""), Ok(None));
}

#[test]
fn missing_token_source_error_names_the_setting() {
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
        let error = sasl_client(&settings).err().unwrap();
        assert!(error.starts_with(reason), "{error}");
    }
}
