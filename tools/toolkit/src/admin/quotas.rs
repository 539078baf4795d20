//! Describes and alters the quotas of users, client IDs and IP addresses (KIP-546).

use std::collections::BTreeMap;

use client::{ClientError, Cluster};
use ordered::CollectOrdered;
use protocol::messages::alter_client_quotas::{
    AlterClientQuotasRequest, OpData, RequestedEntityData, RequestedEntryData,
};
use protocol::messages::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};

/// A component of a quota entity: the protocol's entity type, and a name that is empty for the default entity.
pub type EntityComponent<'a> = (&'static str, &'a str);

/// Quotas of one entity.
pub struct EntityQuotas {
    /// Maps each entity type, such as `user` or `client-id`, to the entity's name. `None` means that type's default
    /// entity.
    pub entity: BTreeMap<String, Option<String>>,
    pub values: BTreeMap<String, f64>,
}

/// Describes the quotas of entities that have exactly the types in `filter`. A name of `None` matches any name. An
/// empty `filter` matches all entities.
pub async fn describe(
    cluster: &Cluster,
    filter: &[(&'static str, Option<&str>)],
) -> Result<Vec<EntityQuotas>, ClientError> {
    let component = |(kind, name): &(&'static str, Option<&str>)| {
        let (match_type, name) = match name {
            Some("") => (1, None),
            Some(name) => (0, Some((*name).to_owned())),
            None => (2, None),
        };
        ComponentData { entity_type: (*kind).into(), match_type, r#match: name }
    };
    let components = filter.iter().map(component).collect();
    let request = DescribeClientQuotasRequest { components, strict: !filter.is_empty() };
    let response = cluster.any().await?.send(&request).await?;
    ClientError::check("the quotas", response.error_code, response.error_message)?;
    let described = response.entries.unwrap_or_default().into_iter().map(|entry| EntityQuotas {
        entity: entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name)).collect_map(),
        values: entry.values.into_iter().map(|value| (value.key, value.value)).collect_map(),
    });
    Ok(described.collect())
}

/// Alters the quotas of one entity atomically. A value of `None` removes the quota.
pub async fn alter(
    cluster: &Cluster,
    entity: &[EntityComponent<'_>],
    changes: Vec<(String, Option<f64>)>,
) -> Result<(), ClientError> {
    let part = |(kind, name): &EntityComponent<'_>| RequestedEntityData {
        entity_type: (*kind).into(),
        entity_name: (!name.is_empty()).then(|| (*name).to_owned()),
    };
    let op =
        |(key, value): (String, Option<f64>)| OpData { key, value: value.unwrap_or_default(), remove: value.is_none() };
    let ops = changes.into_iter().map(op).collect();
    let entries = vec![RequestedEntryData { entity: entity.iter().map(part).collect(), ops }];
    let request = AlterClientQuotasRequest { entries, validate_only: false };
    let response = cluster.any().await?.send(&request).await?;
    response
        .entries
        .into_iter()
        .try_for_each(|entry| ClientError::check("the quotas", entry.error_code, entry.error_message))
}
