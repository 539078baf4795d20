//! JSON Web Key Sets (RFC 7517). The key's type, not the token, determines which algorithms are allowed.

use crate::base64;
use ring::signature::{self, EcdsaVerificationAlgorithm, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;

/// The maximum number of keys in a key set; no issuer publishes that many. The limit matters because a token without a
/// key id is tried against every key.
const KEYS_MAX: usize = 100;

#[derive(Debug)]
pub(super) struct Jwk {
    pub(super) id: Option<String>,
    /// The only algorithm that the key may be used with, if specified.
    algorithm: Option<String>,
    public: JwkPublicKey,
}

#[derive(Debug)]
enum JwkPublicKey {
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
    /// An uncompressed elliptic curve point, with its 0x04 prefix.
    P256(Vec<u8>),
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

/// The supported signature algorithms.
pub(super) const ALGORITHMS: &[&str] =
    &["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA", "Ed25519"];

/// Parses a JWKS and returns its usable signature verification keys, possibly none.
pub(super) fn read_keys(text: &[u8]) -> Result<Vec<Jwk>, String> {
    let document: Value = serde_json::from_str(&config_files::decode(text)?).map_err(|_| "it is not valid JSON")?;
    let listed = document.get("keys").and_then(Value::as_array).ok_or("it has no list of keys")?;
    if listed.len() > KEYS_MAX {
        return Err(format!("it has {} keys, but at most {KEYS_MAX} are supported", listed.len()));
    }
    Ok(listed.iter().filter_map(Jwk::read).collect())
}

impl Jwk {
    fn read(key: &Value) -> Option<Jwk> {
        let text = |name: &str| key.get(name).and_then(Value::as_str);
        let number = |name: &str| base64::decode_url(text(name)?);
        let is_for_signatures = text("use").is_none_or(|purpose| purpose == "sig")
            && key
                .get("key_ops")
                .and_then(Value::as_array)
                .is_none_or(|uses| uses.iter().any(|operation| operation == "verify"));
        let point = |size: usize| {
            let (x, y) = (padded(number("x")?, size)?, padded(number("y")?, size)?);
            Some([&[4][..], &x, &y].concat())
        };
        let public = match (text("kty")?, text("crv")) {
            ("RSA", _) => JwkPublicKey::Rsa {
                modulus: strip_leading_zeros(number("n")?),
                exponent: strip_leading_zeros(number("e")?),
            },
            ("EC", Some("P-256")) => JwkPublicKey::P256(point(32)?),
            ("EC", Some("P-384")) => JwkPublicKey::P384(point(48)?),
            ("OKP", Some("Ed25519")) => JwkPublicKey::Ed25519(number("x")?),
            _ => return None,
        };
        let (id, algorithm) = (text("kid").map(str::to_owned), text("alg").map(str::to_owned));
        is_for_signatures.then_some(Jwk { id, algorithm, public })
    }

    /// Verifies a signature. Returns false if `algorithm` is not allowed for this key.
    pub(super) fn verify(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        if self.algorithm.as_ref().is_some_and(|only| only != algorithm) {
            return false;
        }
        let verify_rsa = |parameters: &RsaParameters, n: &Vec<u8>, e: &Vec<u8>| {
            RsaPublicKeyComponents { n, e }.verify(parameters, message, signature).is_ok()
        };
        let verify_ecdsa = |algorithm: &'static EcdsaVerificationAlgorithm, point: &Vec<u8>| {
            UnparsedPublicKey::new(algorithm, point).verify(message, signature).is_ok()
        };
        match (&self.public, algorithm) {
            (JwkPublicKey::Rsa { modulus, exponent }, _) => {
                let parameters = match algorithm {
                    "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
                    "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
                    "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
                    "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
                    "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
                    "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
                    _ => return false,
                };
                verify_rsa(parameters, modulus, exponent)
            }
            (JwkPublicKey::P256(point), "ES256") => verify_ecdsa(&signature::ECDSA_P256_SHA256_FIXED, point),
            (JwkPublicKey::P384(point), "ES384") => verify_ecdsa(&signature::ECDSA_P384_SHA384_FIXED, point),
            (JwkPublicKey::Ed25519(key), "EdDSA" | "Ed25519") => {
                UnparsedPublicKey::new(&signature::ED25519, key).verify(message, signature).is_ok()
            }
            _ => false,
        }
    }
}

/// Strips leading zeros, which some issuers add when the high bit is set.
fn strip_leading_zeros(number: Vec<u8>) -> Vec<u8> {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    number[zeros..].to_vec()
}

/// Left-pads a coordinate, because some issuers omit leading zeros.
fn padded(number: Vec<u8>, size: usize) -> Option<Vec<u8>> {
    let number = strip_leading_zeros(number);
    let mut padded = vec![0; size.checked_sub(number.len())?];
    padded.extend(number);
    Some(padded)
}
