//! ApiVersions: the first request on a connection, which asks for the APIs and versions that the broker supports. The
//! response also carries the cluster's features (KIP-584).

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Lists the APIs and versions that a broker supports.
    ApiVersions = 18, versions 0..=5, flexible 3..;

    request ApiVersionsRequest {
        client_software_name: String [since 3],
        client_software_version: String [since 3],
        /// The cluster and node that the client means to reach. It sets both or neither.
        cluster_id: Option<String> [since 5, nullable 5],
        node_id: i32 [since 5] = -1,
    }

    response ApiVersionsResponse {
        error_code: ErrorCode,
        api_keys: Vec<ApiVersion>,
        throttle_time_ms: i32 [since 1],
        supported_features: Vec<SupportedFeatureKey> [since 3, tag 0],
        finalized_features_epoch: i64 [since 3, tag 1] = -1,
        finalized_features: Vec<FinalizedFeatureKey> [since 3, tag 2],
        zk_migration_ready: bool [since 3, tag 3],
    }

    struct ApiVersion {
        api_key: i16,
        min_version: i16,
        max_version: i16,
    }

    struct SupportedFeatureKey {
        name: String [since 3],
        min_version: i16 [since 3],
        max_version: i16 [since 3],
    }

    struct FinalizedFeatureKey {
        name: String [since 3],
        max_version_level: i16 [since 3],
        min_version_level: i16 [since 3],
    }
}
