//! Stored SCRAM credentials, which can verify a client's proof but cannot produce one, and the hash functions that
//! derive them. Both SCRAM and PLAIN authenticate against these credentials.

use crate::secret::constant_time_eq;
use crate::{Mechanism, Secret};
use ring::{digest, hmac, pbkdf2};
use std::fmt;
use std::num::NonZeroU32;

/// The credential stored per user and mechanism.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// The PBKDF2 salt.
    pub salt: Vec<u8>,
    /// The hash of the client key, used to verify the client's proof.
    pub stored_key: Vec<u8>,
    /// The key with which the server signs its final message.
    pub server_key: Vec<u8>,
    /// The PBKDF2 iteration count.
    pub iterations: u32,
}

impl ScramCredential {
    /// Derives a credential from a cleartext password. Takes milliseconds.
    pub fn from_password(mechanism: Mechanism, password: &Secret, salt: Vec<u8>, iterations: u32) -> ScramCredential {
        let salted = salted_password(mechanism, password, &salt, iterations);
        ScramCredential::from_salted_password(mechanism, &salted, salt, iterations)
    }

    /// Derives a credential from the salted password in AlterUserScramCredentials.
    pub fn from_salted_password(
        mechanism: Mechanism,
        salted: &[u8],
        salt: Vec<u8>,
        iterations: u32,
    ) -> ScramCredential {
        let hash = ScramHash::for_mechanism(mechanism);
        let stored_key = hash.digest(&client_key(hash, salted));
        ScramCredential { salt, stored_key, server_key: server_key(hash, salted), iterations }
    }

    /// Checks a cleartext password against this credential, for PLAIN authentication. Takes milliseconds.
    pub fn matches_password(&self, mechanism: Mechanism, password: &Secret) -> bool {
        let other = ScramCredential::from_password(mechanism, password, self.salt.clone(), self.iterations);
        constant_time_eq(&self.stored_key, &other.stored_key)
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

/// The credential parameters that the server's first message reveals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramParameters {
    /// The salt.
    pub salt: Vec<u8>,
    /// The PBKDF2 iteration count.
    pub iterations: u32,
}

/// The digest, HMAC and PBKDF2 algorithms of one mechanism.
#[derive(Clone, Copy)]
pub(crate) struct ScramHash {
    pub(crate) digest: &'static digest::Algorithm,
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

    pub(crate) fn digest(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.digest, bytes).as_ref().to_vec()
    }

    pub(crate) fn hmac(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.hmac, key), message).as_ref().to_vec()
    }
}

/// Computes the salted password that AlterUserScramCredentials carries. It is enough to authenticate, so it is as
/// sensitive as the password.
pub fn salted_password(mechanism: Mechanism, password: &Secret, salt: &[u8], iterations: u32) -> Vec<u8> {
    let hash = ScramHash::for_mechanism(mechanism);
    let mut salted = vec![0; hash.digest.output_len()];
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(hash.pbkdf2, iterations, salt, password.reveal().as_bytes(), &mut salted);
    salted
}

pub(crate) fn client_key(hash: ScramHash, salted_password: &[u8]) -> Vec<u8> {
    hash.hmac(salted_password, b"Client Key")
}

pub(crate) fn server_key(hash: ScramHash, salted_password: &[u8]) -> Vec<u8> {
    hash.hmac(salted_password, b"Server Key")
}
