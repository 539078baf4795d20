//! A test token issuer with every supported key type.

use super::rfc_vectors::{DP, DQ, MODULUS, P, PRIVATE_EXPONENT, Q, QI};
use crate::base64;
use ring::rand::SystemRandom;
use ring::rsa::{KeyPair, KeyPairComponents, PublicKeyComponents};
use ring::signature::{
    EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256, RSA_PKCS1_SHA384,
    RSA_PKCS1_SHA512, RSA_PSS_SHA256, RSA_PSS_SHA384, RSA_PSS_SHA512, RsaEncoding,
};
use serde_json::{Value, json};

pub(super) enum Signer {
    Rsa(KeyPair),
    Ecdsa(EcdsaKeyPair, &'static str),
    Ed25519(Ed25519KeyPair),
}

impl Signer {
    pub(super) fn rsa() -> Signer {
        let number = |text| base64::decode_url(text).unwrap();
        let components = KeyPairComponents {
            public_key: PublicKeyComponents { n: number(MODULUS), e: number("AQAB") },
            d: number(PRIVATE_EXPONENT),
            p: number(P),
            q: number(Q),
            dP: number(DP),
            dQ: number(DQ),
            qInv: number(QI),
        };
        Signer::Rsa(KeyPair::from_components(&components).unwrap())
    }

    pub(super) fn ecdsa(algorithm: &'static EcdsaSigningAlgorithm, name: &'static str) -> Signer {
        let random = SystemRandom::new();
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        Signer::Ecdsa(EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random).unwrap(), name)
    }

    pub(super) fn ed25519() -> Signer {
        Signer::Ed25519(Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap())
    }

    /// Returns the public key as a JWK.
    pub(super) fn public_jwk(&self, id: &str) -> Value {
        match self {
            Signer::Rsa(_) => json!({"kty": "RSA", "kid": id, "n": MODULUS, "e": "AQAB"}),
            Signer::Ed25519(pair) => {
                let public = base64::encode_url(pair.public_key().as_ref());
                json!({"kty": "OKP", "kid": id, "crv": "Ed25519", "x": public})
            }
            Signer::Ecdsa(pair, curve) => {
                let point = &pair.public_key().as_ref()[1..];
                let (x, y) = point.split_at(point.len() / 2);
                json!({"kty": "EC", "kid": id, "crv": curve, "x": base64::encode_url(x), "y": base64::encode_url(y)})
            }
        }
    }

    pub(super) fn sign(&self, algorithm: &str, id: Option<&str>, claims: &Value) -> String {
        let mut header = json!({"alg": algorithm});
        if let Some(id) = id {
            header["kid"] = id.into();
        }
        self.sign_parts(&header.to_string(), &claims.to_string())
    }

    pub(super) fn sign_parts(&self, header: &str, claims: &str) -> String {
        let message = format!("{}.{}", base64::encode_url(header.as_bytes()), base64::encode_url(claims.as_bytes()));
        let random = SystemRandom::new();
        let signature = match self {
            Signer::Rsa(pair) => {
                let padding: &'static dyn RsaEncoding =
                    match serde_json::from_str::<Value>(header).unwrap()["alg"].as_str() {
                        Some("RS384") => &RSA_PKCS1_SHA384,
                        Some("RS512") => &RSA_PKCS1_SHA512,
                        Some("PS256") => &RSA_PSS_SHA256,
                        Some("PS384") => &RSA_PSS_SHA384,
                        Some("PS512") => &RSA_PSS_SHA512,
                        _ => &RSA_PKCS1_SHA256,
                    };
                let mut signature = vec![0; pair.public().modulus_len()];
                pair.sign(padding, &random, message.as_bytes(), &mut signature).unwrap();
                signature
            }
            Signer::Ed25519(pair) => pair.sign(message.as_bytes()).as_ref().to_vec(),
            Signer::Ecdsa(pair, _) => pair.sign(&random, message.as_bytes()).unwrap().as_ref().to_vec(),
        };
        format!("{message}.{}", base64::encode_url(&signature))
    }
}
