//! Stores SCRAM credentials (KIP-554). Only password verifiers are stored, never passwords.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use protocol::ErrorCode;

use super::api_error::ApiError;
use super::image::Image;
use super::scram_credential::{ScramAlteration, ScramCredentials, StoredScramCredential};

/// Maximum number of SCRAM users, because every broker keeps all of them in memory.
pub const SCRAM_USERS_MAX: usize = 100_000;
/// The allowed PBKDF2 iteration counts, as in Kafka. Fewer make brute force cheap; more cost too much broker CPU.
pub const SCRAM_ITERATIONS: RangeInclusive<u32> = 4_096..=16_384;
/// Kafka's mechanism codes for SCRAM-SHA-256 and SCRAM-SHA-512.
pub const SCRAM_MECHANISMS: [i8; 2] = [1, 2];
const USER_MAX_BYTES: usize = 512;
const SALT_MAX_BYTES: usize = 256;

impl Image {
    /// Returns a user's credential for a mechanism code.
    pub fn scram_credential(&self, user: &str, mechanism: i8) -> Option<&StoredScramCredential> {
        self.scram.get(user)?.get(&mechanism)
    }

    /// Returns all of a user's credentials.
    pub fn scram_credentials(&self, user: &str) -> Option<&ScramCredentials> {
        self.scram.get(user)
    }

    /// All users with credentials, in name order.
    pub fn all_scram_credentials(&self) -> impl Iterator<Item = (&str, &ScramCredentials)> {
        self.scram.iter().map(|(user, credentials)| (&**user, credentials))
    }

    /// Validates a credential change, using Kafka's error messages where they exist.
    ///
    /// # Errors
    /// `UNACCEPTABLE_CREDENTIAL`, `UNSUPPORTED_SASL_MECHANISM`, `RESOURCE_NOT_FOUND` when deleting a credential that
    /// does not exist, or `POLICY_VIOLATION` if there are too many users.
    pub fn check_scram(&self, alteration: &ScramAlteration) -> Result<(), ApiError> {
        let user = &alteration.user;
        check_user(user)?;
        for (mechanism, credential) in &alteration.changes {
            if !SCRAM_MECHANISMS.contains(mechanism) {
                return Err(ApiError::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism"));
            }
            match credential {
                Some(credential) => check_credential(credential)?,
                None if self.scram_credential(user, *mechanism).is_some() => {}
                None => {
                    let message = "Attempt to delete a user credential that does not exist";
                    return Err(ApiError::new(ErrorCode::RESOURCE_NOT_FOUND, message));
                }
            }
        }
        if self.scram.len() >= SCRAM_USERS_MAX && self.scram.get(&**user).is_none() {
            let message =
                format!("The limit of {SCRAM_USERS_MAX} SCRAM users has been reached. Delete unused credentials.");
            return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
        }
        Ok(())
    }

    pub(super) fn alter_scram(&mut self, alteration: &ScramAlteration) -> Result<(), ApiError> {
        self.check_scram(alteration)?;
        let user = &*alteration.user;
        let mut credentials = self.scram.get(user).map_or_else(BTreeMap::new, |old| (**old).clone());
        for (mechanism, credential) in &alteration.changes {
            match credential {
                Some(credential) => credentials.insert(*mechanism, credential.clone()),
                None => credentials.remove(mechanism),
            };
        }
        if credentials.is_empty() {
            self.scram.remove(user);
        } else {
            self.scram.insert(user.into(), Arc::new(credentials));
        }
        Ok(())
    }
}

fn unacceptable(message: impl Into<String>) -> Result<(), ApiError> {
    Err(ApiError::new(ErrorCode::UNACCEPTABLE_CREDENTIAL, message))
}

fn check_user(user: &str) -> Result<(), ApiError> {
    match user {
        "" => unacceptable("Username must not be empty"),
        "*" => unacceptable("Username must not be *, which is the ACL wildcard"),
        _ if user.len() > USER_MAX_BYTES => {
            unacceptable(format!("Username must not be longer than {USER_MAX_BYTES} bytes"))
        }
        _ if user.contains(char::is_control) => unacceptable("Username must not contain control characters"),
        _ => Ok(()),
    }
}

fn check_credential(credential: &StoredScramCredential) -> Result<(), ApiError> {
    if credential.iterations < *SCRAM_ITERATIONS.start() {
        return unacceptable("Too few iterations");
    }
    if credential.iterations > *SCRAM_ITERATIONS.end() {
        return unacceptable("Too many iterations");
    }
    if credential.salt.len() > SALT_MAX_BYTES {
        return unacceptable(format!("The salt must not be longer than {SALT_MAX_BYTES} bytes"));
    }
    Ok(())
}
