//! ApiVersions: reports the APIs in the dispatch table.
//!
//! v3 adds the client software name and version (KIP-511) and finalized features (KIP-584). v4 allows features with
//! minimum level 0. v5 names the cluster and node that the client means to reach (KIP-1242). An unknown version gets
//! UNSUPPORTED_VERSION in the v0 layout, which every client can read.

use bytes::Bytes;
use cluster::PEER_CLIENT_ID_PREFIX;
use context::Context;
use foundation::features::{Feature, features};
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::frame;
use protocol::messages::api_versions::*;
use protocol::messages::{ApiVersionsRequest, EnvelopeRequest, GetTelemetrySubscriptionsRequest, PushTelemetryRequest};
use tracing::debug;

/// The first version that carries the client software name.
const FIRST_SOFTWARE_NAME_VERSION: i16 = 3;
/// From this version on a feature may have level 0.
const FIRST_ZERO_LEVEL_VERSION: i16 = 4;
/// The node ID in a request that names no node.
const NO_NODE_ID: i32 = -1;
/// The response version for an unsupported request version.
const FALLBACK_VERSION: i16 = 0;
/// APIs that are advertised only while a client metrics subscription exists. Clients call these APIs whenever they are
/// advertised, and some clients log that call on every connection. Kafka also omits the APIs when nothing receives the
/// metrics.
const TELEMETRY_API_KEYS: [i16; 2] = [GetTelemetrySubscriptionsRequest::KEY, PushTelemetryRequest::KEY];

/// Inter-broker APIs, hidden because some clients would log them as unknown.
const INTER_BROKER_API_KEYS: [i16; 1] = [EnvelopeRequest::KEY];

/// Returns the supported APIs and features. `api_keys` lists the APIs in the dispatch table.
pub async fn handle(
    context: Context,
    request: ApiVersionsRequest,
    mut api_keys: Vec<ApiVersion>,
) -> ApiVersionsResponse {
    if context.version >= FIRST_SOFTWARE_NAME_VERSION {
        let (name, version) = (request.client_software_name, request.client_software_version);
        let is_partial_target = request.cluster_id.is_some() != (request.node_id != NO_NODE_ID);
        if is_partial_target || !is_software_name(&name) || !is_software_name(&version) {
            return ApiVersionsResponse { error_code: ErrorCode::INVALID_REQUEST, ..Default::default() };
        }
        context.connection.set_software(name, version);
    }
    let image = context.broker.image();
    // As in Kafka, only broker listeners check the target.
    if let Some(cluster_id) = request.cluster_id.filter(|_| !context.connection.is_controller_listener)
        && (request.node_id != context.broker.node_id() || image.cluster_id() != Some(&cluster_id))
    {
        let (node_id, peer) = (request.node_id, context.connection.peer);
        debug!(%peer, node_id, ?cluster_id, "client meant to reach another broker; asking it to bootstrap again");
        return ApiVersionsResponse { error_code: ErrorCode::REBOOTSTRAP_REQUIRED, ..Default::default() };
    }
    if image.client_metrics().next().is_none() {
        api_keys.retain(|api| !TELEMETRY_API_KEYS.contains(&api.api_key));
    }
    if !context.client_id.starts_with(PEER_CLIENT_ID_PREFIX) {
        api_keys.retain(|api| !INTER_BROKER_API_KEYS.contains(&api.api_key));
    }
    // The features epoch grows on every restart, so that clients prefer the features of an upgraded broker, and when an
    // upgrade is finalized.
    let broker_epoch = image.broker(context.broker.node_id()).map_or(0, |registered| registered.epoch);
    let epoch = broker_epoch + i64::from(image.metadata_version().0);
    let features = features(image.metadata_version());
    ApiVersionsResponse {
        api_keys,
        supported_features: supported_features(&features, context.version),
        finalized_features_epoch: epoch,
        finalized_features: finalized_features(&features),
        ..Default::default()
    }
}

/// Returns the supported features. Before v4, features with a minimum level of 0 are omitted, because some clients
/// cannot read them (KAFKA-17492).
fn supported_features(features: &[Feature], version: i16) -> Vec<SupportedFeatureKey> {
    let visible = features.iter().filter(|feature| version >= FIRST_ZERO_LEVEL_VERSION || *feature.levels.start() > 0);
    visible
        .map(|feature| SupportedFeatureKey {
            name: feature.name.into(),
            min_version: *feature.levels.start(),
            max_version: *feature.levels.end(),
        })
        .collect()
}

fn finalized_features(features: &[Feature]) -> Vec<FinalizedFeatureKey> {
    let key = |feature: &Feature| FinalizedFeatureKey {
        name: feature.name.into(),
        max_version_level: feature.level,
        min_version_level: feature.level,
    };
    features.iter().filter(|feature| feature.level > 0).map(key).collect()
}

/// Builds the response to an unsupported ApiVersions version, whose body was not read. `supported` is the supported
/// range.
pub fn unsupported_version_response(context: &Context, supported: ApiVersion) -> Vec<Bytes> {
    let api_keys = vec![supported];
    let response = ApiVersionsResponse { error_code: ErrorCode::UNSUPPORTED_VERSION, api_keys, ..Default::default() };
    frame::encode_response(ApiVersionsRequest::KEY, FALLBACK_VERSION, context.correlation_id, &response)
}

/// Whether `text` matches `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`, Kafka's pattern for a client software name or
/// version.
fn is_software_name(text: &str) -> bool {
    let bytes = text.as_bytes();
    let (Some(first), Some(last)) = (bytes.first(), bytes.last()) else { return false };
    first.is_ascii_alphanumeric()
        && last.is_ascii_alphanumeric()
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_with_min_level_0_are_hidden_before_v4() {
        let all = features(state::cluster::MetadataVersion::V1);
        let supported = |version| -> Vec<(String, i16, i16)> {
            let features = supported_features(&all, version).into_iter();
            features.map(|feature| (feature.name, feature.min_version, feature.max_version)).collect()
        };
        let metadata = ("metadata.version".to_owned(), 7, 33);
        assert!(supported(3).contains(&metadata) && supported(3).iter().all(|(_, min, _)| *min > 0));
        assert!(supported(4).contains(&metadata) && supported(4).len() == all.len());
        let finalized = finalized_features(&all).into_iter().find(|feature| feature.name == metadata.0);
        assert_eq!(finalized.map(|feature| (feature.min_version_level, feature.max_version_level)), Some((30, 30)));
    }

    #[test]
    fn software_names_are_checked_as_kafka_does() {
        for good in ["sarama", "apache-kafka-java", "4.3.1", "a"] {
            assert!(is_software_name(good), "{good}");
        }
        for bad in ["", "-a", "a-", "a b", "ä", "a/b"] {
            assert!(!is_software_name(bad), "{bad}");
        }
    }
}
