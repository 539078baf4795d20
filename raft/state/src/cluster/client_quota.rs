//! The types of a client quota (KIP-546): the entity that it applies to, its values, and a change to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::serde_adapters;

/// The protocol name of the user entity type.
pub const USER: &str = "user";
/// The protocol name of the client ID entity type.
pub const CLIENT_ID: &str = "client-id";
/// The protocol name of the IP address entity type.
pub const IP: &str = "ip";

/// The subject of a quota: a user, a client ID, both together, or an IP address.
///
/// Maps each entity type to a name, or to `None` for the default entity.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QuotaEntity(pub BTreeMap<String, Option<String>>);

impl std::fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts = self.0.iter().map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("<default>")));
        f.write_str(&parts.collect::<Vec<_>>().join(","))
    }
}

/// A quota: bytes, mutations or connections per second, or a percentage of one CPU.
///
/// Compared bitwise, so that images can be compared exactly.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct QuotaValue(#[serde(with = "serde_adapters::float")] pub f64);

impl PartialEq for QuotaValue {
    fn eq(&self, other: &QuotaValue) -> bool {
        self.0.to_bits() == other.0.to_bits()
    }
}

impl Eq for QuotaValue {}

/// The quotas of one entity, by quota key.
pub type Quotas = Arc<BTreeMap<String, QuotaValue>>;

/// A change to one entity's quotas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaAlteration {
    /// The user, client ID or IP address whose quotas change.
    pub entity: QuotaEntity,
    /// The new value of each key; `None` removes the quota.
    pub changes: BTreeMap<String, Option<QuotaValue>>,
}
