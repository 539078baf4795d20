//! Cluster-wide feature levels (KIP-584).

use client::ClientError;
use protocol::messages::api_versions::ApiVersionsResponse;
use protocol::messages::update_features::FeatureUpdateKey;
use protocol::messages::{ApiVersionsRequest, UpdateFeaturesRequest};

use super::TIMEOUT_MS;
use super::endpoint::Endpoint;

/// The upgrade type of a feature update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeType {
    Upgrade,
    /// A downgrade that is allowed only if no metadata is lost.
    SafeDowngrade,
    UnsafeDowngrade,
}

/// Returns the supported and finalized features of the given node, or of the endpoint's node if `node_id` is `None`.
pub async fn describe(endpoint: &Endpoint, node_id: Option<i32>) -> Result<ApiVersionsResponse, ClientError> {
    let request = ApiVersionsRequest {
        client_software_name: "ottla".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    let response = match node_id {
        Some(id) => endpoint.node(id).await?.send(&request).await?,
        None => endpoint.send(&request).await?,
    };
    ClientError::check("ApiVersions", response.error_code, None)?;
    Ok(response)
}

/// Updates feature levels atomically. With `validate_only`, the cluster validates the update without applying it.
pub async fn update(
    endpoint: &Endpoint,
    levels: &[(String, i16)],
    direction: UpgradeType,
    validate_only: bool,
) -> Result<(), ClientError> {
    let update = |(feature, level): &(String, i16)| FeatureUpdateKey {
        feature: feature.clone(),
        max_version_level: *level,
        allow_downgrade: direction != UpgradeType::Upgrade,
        upgrade_type: match direction {
            UpgradeType::Upgrade => 1,
            UpgradeType::SafeDowngrade => 2,
            UpgradeType::UnsafeDowngrade => 3,
        },
    };
    let request = UpdateFeaturesRequest {
        timeout_ms: TIMEOUT_MS,
        feature_updates: levels.iter().map(update).collect(),
        validate_only,
    };
    let response = endpoint.send(&request).await?;
    ClientError::check("the features", response.error_code, response.error_message)?;
    for result in response.results {
        ClientError::check(format!("feature {}", result.feature), result.error_code, result.error_message)?;
    }
    Ok(())
}
