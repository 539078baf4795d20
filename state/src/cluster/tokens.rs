//! Delegation tokens (KIP-48): who may log in as whom with one, and until when. What a client needs to know to use one
//! follows from its id and a secret that is not here.

use std::sync::Arc;

use protocol::ErrorCode;
use serde::{Deserialize, Serialize};

use super::command::Refusal;
use super::image::Image;

/// How many tokens there may be. One is found by trying all of them, so there is an end.
pub const TOKENS_MAX: usize = 10_000;
/// What the texts of a token may have together, bytes.
const TEXT_MAX_BYTES: usize = 4_096;

/// A token. Times are milliseconds since 1970-01-01 UTC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegationToken {
    /// Random, and never used again.
    pub id: String,
    /// As whom one logs in with it: `User:alice`.
    pub owner: String,
    /// Who asked for it.
    pub requester: String,
    /// Who may make it last longer, besides the owner.
    pub renewers: Vec<String>,
    /// When it was made.
    pub issue_timestamp_ms: i64,
    /// When it ends, unless it is renewed.
    pub expiry_timestamp_ms: i64,
    /// When it ends, whatever anybody does.
    pub max_timestamp_ms: i64,
}

impl DelegationToken {
    /// Whether the principal owns it, or may renew it. He may also end it.
    pub fn is_of(&self, principal: &str) -> bool {
        self.owner == principal || self.renewers.iter().any(|renewer| renewer == principal)
    }

    /// Whether the principal finds it among his: also who asked for it on behalf of another.
    pub fn is_seen_by(&self, principal: &str) -> bool {
        self.requester == principal || self.is_of(principal)
    }

    /// Whether it is of no use any more.
    pub fn is_expired(&self, now_unix_ms: i64) -> bool {
        now_unix_ms > self.expiry_timestamp_ms.min(self.max_timestamp_ms)
    }
}

impl Image {
    /// A token by its id.
    pub fn token(&self, id: &str) -> Option<&Arc<DelegationToken>> {
        self.tokens.get(id)
    }

    /// Every token, ids ascending; among them some that have expired of late.
    pub fn tokens(&self) -> impl Iterator<Item = &Arc<DelegationToken>> {
        self.tokens.iter().map(|(_, token)| token)
    }

    /// The same token again is no error.
    pub(super) fn create_token(&mut self, token: &DelegationToken) -> Result<(), Refusal> {
        match self.token(&token.id) {
            Some(old) if **old == *token => return Ok(()),
            Some(_) => {
                return Err(Refusal::new(
                    ErrorCode::UNKNOWN_SERVER_ERROR,
                    "A delegation token with this id already exists.",
                ));
            }
            None => {}
        }
        let texts = [&token.id, &token.owner, &token.requester].into_iter().chain(&token.renewers);
        if texts.map(String::len).sum::<usize>() > TEXT_MAX_BYTES {
            let message = format!("The owner, requester and renewers must not exceed {TEXT_MAX_BYTES} bytes in total.");
            return Err(Refusal::new(ErrorCode::INVALID_REQUEST, message));
        }
        if self.tokens.len() >= TOKENS_MAX {
            let message = format!(
                "The limit of {TOKENS_MAX} delegation tokens has been reached. Expire unused tokens, or shorten \
                     their lifetime."
            );
            return Err(Refusal::new(ErrorCode::POLICY_VIOLATION, message));
        }
        self.tokens.insert(token.id.as_str().into(), Arc::new(token.clone()));
        Ok(())
    }

    /// It ends then, and never after it may at all.
    pub(super) fn renew_token(&mut self, id: &str, expiry_timestamp_ms: i64) -> Result<(), Refusal> {
        let Some(token) = self.token(id) else {
            return Err(Refusal::new(
                ErrorCode::DELEGATION_TOKEN_NOT_FOUND,
                format!("Delegation token {id} does not exist."),
            ));
        };
        let expiry_timestamp_ms = expiry_timestamp_ms.min(token.max_timestamp_ms);
        let token = DelegationToken { expiry_timestamp_ms, ..(**token).clone() };
        self.tokens.insert(id.into(), Arc::new(token));
        Ok(())
    }

    /// One that is gone already is no error.
    pub(super) fn remove_token(&mut self, id: &str) {
        self.tokens.remove(id);
    }
}
