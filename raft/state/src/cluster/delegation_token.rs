//! A delegation token (KIP-48): when it expires, and which principals may renew or describe it.

use serde::{Deserialize, Serialize};

/// A delegation token. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegationToken {
    /// A random ID that is never reused.
    pub id: String,
    /// The principal that the token authenticates as, such as `User:alice`.
    pub owner: String,
    /// The principal that requested the token.
    pub requester: String,
    /// The principals besides the owner that may renew the token.
    pub renewers: Vec<String>,
    /// The creation time.
    pub issue_timestamp_ms: i64,
    /// The expiry time, which a renewal can extend.
    pub expiry_timestamp_ms: i64,
    /// The latest possible expiry time, which no renewal can exceed.
    pub max_timestamp_ms: i64,
}

impl DelegationToken {
    /// Whether `principal` is the owner or a renewer, and may therefore renew or expire the token.
    pub fn is_owner_or_renewer(&self, principal: &str) -> bool {
        self.owner == principal || self.renewers.iter().any(|renewer| renewer == principal)
    }

    /// Whether `principal` is the owner, a renewer or the requester, and may therefore describe the token.
    pub fn is_visible_to(&self, principal: &str) -> bool {
        self.requester == principal || self.is_owner_or_renewer(principal)
    }

    /// Whether the token has expired.
    pub fn is_expired(&self, now_unix_ms: i64) -> bool {
        now_unix_ms > self.expiry_timestamp_ms.min(self.max_timestamp_ms)
    }
}
