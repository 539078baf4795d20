//! Stores delegation tokens (KIP-48): their owners, renewers and expiry times. A token's HMAC is derived from its ID
//! and a secret key, which is not stored here.

use std::sync::Arc;

use protocol::ErrorCode;

use super::api_error::ApiError;
use super::delegation_token::DelegationToken;
use super::image::Image;

/// Maximum number of tokens, because finding a token by its HMAC is a linear scan.
pub const TOKENS_MAX: usize = 10_000;
/// Maximum combined length of a token's ID, owner, requester and renewers.
const TEXT_MAX_BYTES: usize = 4_096;

impl Image {
    /// A token by its id.
    pub fn token(&self, id: &str) -> Option<&Arc<DelegationToken>> {
        self.tokens.get(id)
    }

    /// All tokens in ID order, including recently expired ones that have not been removed yet.
    pub fn tokens(&self) -> impl Iterator<Item = &Arc<DelegationToken>> {
        self.tokens.iter().map(|(_, token)| token)
    }

    /// Adds a token. Succeeds if an identical token already exists.
    pub(super) fn create_token(&mut self, token: &DelegationToken) -> Result<(), ApiError> {
        match self.token(&token.id) {
            Some(old) if **old == *token => return Ok(()),
            Some(_) => {
                return Err(ApiError::new(
                    ErrorCode::UNKNOWN_SERVER_ERROR,
                    "A delegation token with this id already exists.",
                ));
            }
            None => {}
        }
        let texts = [&token.id, &token.owner, &token.requester].into_iter().chain(&token.renewers);
        if texts.map(String::len).sum::<usize>() > TEXT_MAX_BYTES {
            let message = format!("The owner, requester and renewers must not exceed {TEXT_MAX_BYTES} bytes in total.");
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        }
        if self.tokens.len() >= TOKENS_MAX {
            let message = format!(
                "The limit of {TOKENS_MAX} delegation tokens has been reached. Expire unused tokens, or shorten \
                     their lifetime."
            );
            return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
        }
        self.tokens.insert(token.id.as_str().into(), Arc::new(token.clone()));
        Ok(())
    }

    /// Sets the token's expiry time, capped at its maximum lifetime.
    pub(super) fn renew_token(&mut self, id: &str, expiry_timestamp_ms: i64) -> Result<(), ApiError> {
        let Some(token) = self.token(id) else {
            return Err(ApiError::new(
                ErrorCode::DELEGATION_TOKEN_NOT_FOUND,
                format!("Delegation token {id} does not exist."),
            ));
        };
        let expiry_timestamp_ms = expiry_timestamp_ms.min(token.max_timestamp_ms);
        let token = DelegationToken { expiry_timestamp_ms, ..(**token).clone() };
        self.tokens.insert(id.into(), Arc::new(token));
        Ok(())
    }

    /// Removes a token if it exists.
    pub(super) fn remove_token(&mut self, id: &str) {
        self.tokens.remove(id);
    }
}
