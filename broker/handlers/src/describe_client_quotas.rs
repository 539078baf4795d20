//! DescribeClientQuotas: lists quotas (KIP-546).

use std::collections::BTreeMap;

use context::Context;
use protocol::ErrorCode;
use protocol::messages::DescribeClientQuotasRequest;
use protocol::messages::describe_client_quotas::*;
use state::acl::Operation;
use state::cluster::{ApiError, CLIENT_ID, IP, QuotaEntity, Quotas, USER};

const MATCH_TYPE_EXACT: i8 = 0;
const MATCH_TYPE_DEFAULT: i8 = 1;
const MATCH_TYPE_SPECIFIED: i8 = 2;

/// The filter for one entity type.
enum NameFilter {
    /// Matches this name or, if `None`, the default entity.
    Name(Option<String>),
    /// Matches any name, and the default entity.
    Any,
}

/// Lists the entities that match every component, with all their quotas.
pub(crate) async fn handle(context: Context, request: DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
    let filter = match context.check_cluster(Operation::DescribeConfigs).and_then(|()| filter(request.components)) {
        Ok(filter) => filter,
        Err(ApiError { error, message }) => {
            let (error_message, entries) = (Some(message), None);
            return DescribeClientQuotasResponse { error_code: error, error_message, entries, ..Default::default() };
        }
    };
    let image = context.broker.image();
    let matches_filter = |entity: &QuotaEntity| {
        let has = |(kind, wanted): (&String, &NameFilter)| match (entity.0.get(kind), wanted) {
            (None, _) => false,
            (Some(_), NameFilter::Any) => true,
            (Some(name), NameFilter::Name(wanted)) => name == wanted,
        };
        filter.iter().all(has) && (!request.strict || entity.0.len() == filter.len())
    };
    let entries =
        image.all_quotas().filter(|(entity, _)| matches_filter(entity)).map(|(entity, quotas)| entry(entity, quotas));
    DescribeClientQuotasResponse { entries: Some(entries.collect()), ..Default::default() }
}

fn filter(components: Vec<ComponentData>) -> Result<BTreeMap<String, NameFilter>, ApiError> {
    let invalid = |message: String| Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    let mut filter = BTreeMap::new();
    for ComponentData { entity_type, match_type, r#match } in components {
        if entity_type.is_empty() {
            return invalid("Invalid empty entity type.".into());
        }
        if filter.contains_key(&entity_type) {
            return invalid(format!("Entity type {entity_type} cannot appear more than once in the filter."));
        }
        if ![USER, CLIENT_ID, IP].contains(&entity_type.as_str()) {
            let message = format!("Unsupported entity type {entity_type}");
            return Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message));
        }
        let wanted = match (match_type, r#match) {
            (MATCH_TYPE_EXACT, Some(name)) => NameFilter::Name(Some(name)),
            (MATCH_TYPE_EXACT, None) => return invalid("An exact match requires an entity name.".into()),
            (MATCH_TYPE_DEFAULT, None) => NameFilter::Name(None),
            (MATCH_TYPE_SPECIFIED, None) => NameFilter::Any,
            (MATCH_TYPE_DEFAULT | MATCH_TYPE_SPECIFIED, Some(name)) => {
                return invalid(format!("The match type does not take an entity name, but {name} was given."));
            }
            (other, _) => return invalid(format!("Unknown match type {other}")),
        };
        filter.insert(entity_type, wanted);
    }
    if filter.contains_key(IP) && filter.len() > 1 {
        return invalid("IP filters cannot be combined with user or client id filters.".into());
    }
    Ok(filter)
}

fn entry(entity: &QuotaEntity, quotas: &Quotas) -> EntryData {
    let part =
        |(kind, name): (&String, &Option<String>)| EntityData { entity_type: kind.clone(), entity_name: name.clone() };
    let values = quotas.iter().map(|(key, limit)| ValueData { key: key.clone(), value: limit.0 });
    EntryData { entity: entity.0.iter().map(part).collect(), values: values.collect() }
}
