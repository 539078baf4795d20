//! `/api/quotas`: client quotas by user, client id and IP address.

use std::collections::BTreeMap;

use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::alter_client_quotas::{OpData, RequestedEntityData, RequestedEntryData};
use protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use serde::Deserialize;
use serde_json::{Value, json};

use super::json_list::Listing;
use super::kafka_client::ConsoleSession;
use super::{ApiError, check_code};

/// `GET /api/quotas`
pub(super) async fn list(session: &ConsoleSession) -> Result<Listing, ApiError> {
    let response = session.send(&DescribeClientQuotasRequest { components: Vec::new(), strict: false }).await?;
    check_code(response.error_code, response.error_message)?;
    let quotas = response.entries.unwrap_or_default().into_iter().map(|entry| {
        let entity = entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name)).collect_map();
        let limits = entry.values.into_iter().map(|limit| (limit.key, limit.value)).collect_map();
        json!({ "entity": entity, "limits": limits })
    });
    Ok(Listing::new(&json!({}), "quotas", quotas))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct QuotaChange {
    /// Entity names keyed by `user`, `client-id` or `ip`. Null selects the default entity.
    entity: BTreeMap<String, Option<String>>,
    /// Quota values by quota name. Null removes that quota.
    limits: BTreeMap<String, Option<f64>>,
}

/// `PUT /api/quotas`
pub(super) async fn set(session: &ConsoleSession, body: &[u8]) -> Result<Value, ApiError> {
    let QuotaChange { entity, limits } =
        serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    let part = |(entity_type, entity_name): (&String, &Option<String>)| RequestedEntityData {
        entity_type: entity_type.clone(),
        entity_name: entity_name.clone(),
    };
    let op = |(key, limit): (&String, &Option<f64>)| OpData {
        key: key.clone(),
        value: limit.unwrap_or_default(),
        remove: limit.is_none(),
    };
    let entry = RequestedEntryData { entity: entity.iter().map(part).collect(), ops: limits.iter().map(op).collect() };
    let response = session.send(&AlterClientQuotasRequest { entries: vec![entry], validate_only: false }).await?;
    match response.entries.into_iter().next() {
        Some(entry) => check_code(entry.error_code, entry.error_message)?,
        None => return Err(ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
    Ok(json!({ "entity": entity, "limits": limits }))
}
