//! AlterClientQuotas: sets and removes quotas (KIP-546). A change is in effect by the time it is acknowledged.

use std::collections::BTreeMap;

use context::Context;
use foundation::error::not_committed;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::AlterClientQuotasRequest;
use protocol::messages::alter_client_quotas::*;
use state::acl::Operation;
use state::cluster::{ApiError, Command, QuotaAlteration, QuotaEntity, QuotaValue};
use tracing::info;

type Outcomes = BTreeMap<QuotaEntity, Result<(), ApiError>>;

/// Alters or validates the quotas of each entity.
///
/// As in Kafka, if an entity appears twice, the first change is applied and the response reports the second as
/// ignored.
pub(crate) async fn handle(context: Context, request: AlterClientQuotasRequest) -> AlterClientQuotasResponse {
    let permitted = context.check_cluster(Operation::AlterConfigs);
    let (mut outcomes, mut alterations) = (Outcomes::new(), Vec::new());
    for RequestedEntryData { entity, ops } in request.entries {
        let entity = QuotaEntity(entity.into_iter().map(|part| (part.entity_type, part.entity_name)).collect_map());
        let outcome = match &permitted {
            Err(error) => Err(error.clone()),
            Ok(()) if outcomes.contains_key(&entity) => invalid(format!("Ignoring duplicate entity {entity}")),
            Ok(()) => alteration(&context, &entity, ops).map(|alteration| alterations.push(alteration)),
        };
        outcomes.insert(entity, outcome);
    }
    if !request.validate_only && !alterations.is_empty() {
        alter(&context, alterations, &mut outcomes).await;
    }
    let entries = outcomes.into_iter().map(|(entity, outcome)| entry(entity, outcome)).collect();
    AlterClientQuotasResponse { entries, ..Default::default() }
}

/// Formats the changes for logging: `producer_byte_rate=1000000,request_percentage=<removed>`.
fn format_changes(changes: &BTreeMap<String, Option<QuotaValue>>) -> String {
    let described = changes.iter().map(|(key, value)| match value {
        Some(QuotaValue(value)) => format!("{key}={value}"),
        None => format!("{key}=<removed>"),
    });
    described.collect::<Vec<_>>().join(",")
}

fn alteration(context: &Context, entity: &QuotaEntity, ops: Vec<OpData>) -> Result<QuotaAlteration, ApiError> {
    let mut changes = BTreeMap::new();
    for OpData { key, value, remove } in ops {
        let message = format!("Duplicate quota key {key} not updating quota for this entity {entity}");
        if changes.insert(key, (!remove).then_some(QuotaValue(value))).is_some() {
            return invalid(message);
        }
    }
    let alteration = QuotaAlteration { entity: entity.clone(), changes };
    context.broker.image().check_quotas(&alteration)?;
    Ok(alteration)
}

fn invalid<T>(message: String) -> Result<T, ApiError> {
    Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
}

async fn alter(context: &Context, alterations: Vec<QuotaAlteration>, outcomes: &mut Outcomes) {
    let results = match context.broker.cluster().propose(Command::AlterClientQuotas(alterations.clone())).await {
        Ok(result) => result.into_items(),
        Err(code) => {
            vec![Err(not_committed(code)); alterations.len()]
        }
    };
    for (alteration, result) in alterations.into_iter().zip(results) {
        match result {
            Ok(()) => {
                let (entity, changes) = (alteration.entity.to_string(), format_changes(&alteration.changes));
                info!(entity, changes, client_id = &*context.client_id, "quotas changed");
            }
            Err(error) => {
                outcomes.insert(alteration.entity, Err(error));
            }
        }
    }
}

fn entry(entity: QuotaEntity, outcome: Result<(), ApiError>) -> EntryData {
    let part = |(entity_type, entity_name)| EntityData { entity_type, entity_name };
    let entity = entity.0.into_iter().map(part).collect();
    match outcome {
        Ok(()) => EntryData { error_code: ErrorCode::NONE, error_message: None, entity },
        Err(error) => EntryData { error_code: error.error, error_message: Some(error.message), entity },
    }
}
