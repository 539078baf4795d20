//! SCRAM (RFC 5802, RFC 7677): mutual authentication without sending the password.

mod client;
mod decoy;
mod messages;
mod server;

pub(crate) use client::Client;
pub use decoy::ScramDecoys;
pub(crate) use server::Server;

use ring::rand::{SecureRandom, SystemRandom};

/// Kafka's minimum PBKDF2 iteration count. Fewer iterations would make a stolen credential cheap to brute-force.
pub(crate) const ITERATIONS_MIN: u32 = 4096;

/// Generates a random 24-character nonce.
fn nonce() -> Result<String, String> {
    let mut random = [0; 18];
    SystemRandom::new().fill(&mut random).map_err(|_| "the system's random number generator failed")?;
    Ok(crate::base64::encode(&random))
}

/// XORs two byte strings. In SCRAM, `ClientProof = ClientKey XOR ClientSignature`, so this both computes the proof and
/// recovers the key from it.
fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

#[cfg(test)]
mod tests;
