//! SCRAM (RFC 5802, RFC 7677): mutual authentication without sending the password.

mod client;
mod credential;
mod decoy;
mod messages;
mod server;

pub(crate) use client::Client;
pub use credential::{ScramCredential, salted_password};
pub use decoy::{ScramDecoys, ScramParameters};
pub(crate) use server::Server;

use crate::Mechanism;
use ring::rand::{SecureRandom, SystemRandom};
use ring::{digest, hmac, pbkdf2};

/// Kafka's minimum. Fewer iterations would make a stolen credential cheap to brute-force.
pub(crate) const ITERATIONS_MIN: u32 = 4096;

/// The digest, HMAC and PBKDF2 algorithms of one mechanism.
#[derive(Clone, Copy)]
pub(crate) struct ScramHash {
    digest: &'static digest::Algorithm,
    hmac: hmac::Algorithm,
    pbkdf2: pbkdf2::Algorithm,
}

impl ScramHash {
    /// Selects SHA-512 for SCRAM-SHA-512, and SHA-256 otherwise.
    pub(crate) fn for_mechanism(mechanism: Mechanism) -> ScramHash {
        match mechanism {
            Mechanism::ScramSha512 => {
                ScramHash { digest: &digest::SHA512, hmac: hmac::HMAC_SHA512, pbkdf2: pbkdf2::PBKDF2_HMAC_SHA512 }
            }
            _ => ScramHash { digest: &digest::SHA256, hmac: hmac::HMAC_SHA256, pbkdf2: pbkdf2::PBKDF2_HMAC_SHA256 },
        }
    }

    fn digest(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.digest, bytes).as_ref().to_vec()
    }

    fn hmac(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.hmac, key), message).as_ref().to_vec()
    }
}

/// Generates a random 24-character nonce.
fn nonce() -> Result<String, String> {
    let mut random = [0; 18];
    SystemRandom::new().fill(&mut random).map_err(|_| "the system's random number generator failed")?;
    Ok(crate::base64::encode(&random))
}

/// Computes the proof from the client key and signature, or recovers the key from the proof.
fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

#[cfg(test)]
mod tests;
