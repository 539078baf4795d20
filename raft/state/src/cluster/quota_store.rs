//! Stores and validates client quotas (KIP-546).

use core::net::IpAddr;
use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;

use super::api_error::ApiError;
use super::client_quota::{CLIENT_ID, IP, QuotaAlteration, QuotaEntity, Quotas, USER};
use super::image::Image;

/// Maximum number of quota entities, because every broker keeps all of them in memory.
pub const QUOTA_ENTITIES_MAX: usize = 10_000;

/// The numeric type of a quota value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueType {
    Long,
    Int,
    Double,
}

const CLIENT_QUOTA_KEYS: [(&str, ValueType); 4] = [
    ("producer_byte_rate", ValueType::Long),
    ("consumer_byte_rate", ValueType::Long),
    ("request_percentage", ValueType::Double),
    ("controller_mutation_rate", ValueType::Double),
];
const IP_QUOTA_KEYS: [(&str, ValueType); 1] = [("connection_creation_rate", ValueType::Int)];

impl Image {
    /// Every entity that has quotas.
    pub fn all_quotas(&self) -> impl Iterator<Item = (&QuotaEntity, &Quotas)> {
        self.quotas.iter()
    }

    /// Whether both images have the same quotas. Cheap if one image was derived from the other.
    pub fn has_same_quotas(&self, other: &Image) -> bool {
        self.quotas.differences(&other.quotas, Arc::ptr_eq).is_empty()
    }

    /// Validates a quota change.
    ///
    /// # Errors
    /// `INVALID_REQUEST` for invalid entities and values, checked in Kafka's order. `POLICY_VIOLATION` if there are
    /// too many entities.
    pub fn check_quotas(&self, alteration: &QuotaAlteration) -> Result<(), ApiError> {
        let keys = supported_keys(&alteration.entity)?;
        for (key, value) in &alteration.changes {
            if let Some(value) = value {
                check_value(keys, key, value.0)?;
            }
        }
        if self.quotas.len() >= QUOTA_ENTITIES_MAX && self.quotas.get(&alteration.entity).is_none() {
            let message =
                format!("The limit of {QUOTA_ENTITIES_MAX} quota entities has been reached. Delete unused quotas.");
            return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
        }
        Ok(())
    }

    pub(super) fn alter_quotas(&mut self, alteration: &QuotaAlteration) -> Result<(), ApiError> {
        self.check_quotas(alteration)?;
        let old = self.quotas.get(&alteration.entity);
        let mut quotas = old.map_or_else(BTreeMap::new, |old| (**old).clone());
        for (key, value) in &alteration.changes {
            match value {
                Some(value) => quotas.insert(key.clone(), *value),
                None => quotas.remove(key),
            };
        }
        if quotas.is_empty() {
            self.quotas.remove(&alteration.entity);
        } else if old.is_none_or(|old| **old != quotas) {
            self.quotas.insert(alteration.entity.clone(), Arc::new(quotas));
        }
        Ok(())
    }
}

fn invalid<T>(message: impl Into<String>) -> Result<T, ApiError> {
    Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
}

/// Validates an entity and returns the quota keys that it supports.
fn supported_keys(entity: &QuotaEntity) -> Result<&'static [(&'static str, ValueType)], ApiError> {
    if entity.0.is_empty() {
        return invalid("Invalid empty client quota entity");
    }
    for (kind, name) in &entity.0 {
        if ![USER, CLIENT_ID, IP].contains(&kind.as_str()) {
            return invalid(format!("Unhandled client quota entity type: {kind}"));
        }
        if name.as_deref() == Some("") {
            return invalid(format!("Empty {kind} not supported"));
        }
    }
    match entity.0.get(IP) {
        None => Ok(&CLIENT_QUOTA_KEYS),
        Some(_) if entity.0.len() > 1 => {
            invalid("Invalid quota entity combination, IP entity should not be combined with User or ClientId")
        }
        Some(Some(name)) if name.parse::<IpAddr>().is_err() => invalid(format!("{name} is not a valid IP.")),
        Some(_) => Ok(&IP_QUOTA_KEYS),
    }
}

fn check_value(keys: &[(&str, ValueType)], key: &str, value: f64) -> Result<(), ApiError> {
    let Some((_, kind)) = keys.iter().find(|(known, _)| *known == key) else {
        return invalid(format!("Invalid configuration key {key}"));
    };
    // NaN compares false with everything, so reject it explicitly.
    if value.is_nan() || value <= 0.0 {
        return invalid(format!("Quota {key} must be greater than 0"));
    }
    let (largest, name) = match kind {
        ValueType::Double => return Ok(()),
        ValueType::Long => (i64::MAX as f64, "a LONG"),
        ValueType::Int => (f64::from(i32::MAX), "an INT"),
    };
    if value > largest {
        return invalid(format!("Proposed value for {key} is too large for {name}."));
    }
    if value.fract() > 1e-6 {
        return invalid(format!("{key} cannot be a fractional value."));
    }
    Ok(())
}
