//! `/api/quotas`: client quotas by user, client id and IP address.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::alter_client_quotas::{OpData, RequestedEntityData, RequestedEntryData};
use protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use serde::Deserialize;
use serde_json::{Value, json};

use super::asker::Asker;
use super::listing::Listing;
use super::{Problem, checked};

/// `GET /api/quotas`
pub(super) async fn list(asker: &Asker) -> Result<Listing, Problem> {
    let answer = asker.ask(&DescribeClientQuotasRequest { components: Vec::new(), strict: false }).await?;
    checked(answer.error_code, answer.error_message)?;
    let quotas = answer.entries.unwrap_or_default().into_iter().map(|entry| {
        let entity: BTreeMap<_, _> =
            entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name)).collect();
        let limits: BTreeMap<_, _> = entry.values.into_iter().map(|limit| (limit.key, limit.value)).collect();
        json!({ "entity": entity, "limits": limits })
    });
    Ok(Listing::new(&json!({}), "quotas", quotas))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    /// Entity names keyed by `user`, `client-id` or `ip`. Null selects the default entity.
    entity: BTreeMap<String, Option<String>>,
    /// Null removes a limit.
    limits: BTreeMap<String, Option<f64>>,
}

/// `PUT /api/quotas`
pub(super) async fn set(asker: &Asker, body: &[u8]) -> Result<Value, Problem> {
    let Change { entity, limits } =
        serde_json::from_slice(body).map_err(|error| Problem::invalid(error.to_string()))?;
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
    let answer = asker.ask(&AlterClientQuotasRequest { entries: vec![entry], validate_only: false }).await?;
    match answer.entries.into_iter().next() {
        Some(entry) => checked(entry.error_code, entry.error_message)?,
        None => return Err(Problem::of(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
    Ok(json!({ "entity": entity, "limits": limits }))
}
