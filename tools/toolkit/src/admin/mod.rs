//! Admin operations shared by the native subcommands and the Kafka-compatible tools, which differ in their output.

pub mod acls;
pub mod configs;
pub mod delete_records;
pub mod elections;
pub mod endpoint;
pub mod features;
pub mod groups;
pub mod nodes;
pub mod offsets;
pub mod partial_queries;
pub mod partition_args;
pub mod quorum;
pub mod quotas;
pub mod reassignments;
pub mod scram;
pub mod share_groups;
pub mod streams_groups;
pub mod tokens;
pub mod topics;
pub mod transactions;

use client::{ClientError, Connection};
use protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};

/// The broker-side timeout of admin requests, in milliseconds.
const TIMEOUT_MS: i32 = 20_000;

/// Whether the broker is Ottla. Apache Kafka closes the connection on a request for one of Ottla's own APIs.
pub async fn is_ottla(connection: &Connection) -> Result<bool, ClientError> {
    Ok(max_metadata_version(connection).await?.is_some())
}

/// The newest `ottla.metadata.version` that the broker supports, or `None` if it is not Ottla.
pub async fn max_metadata_version(connection: &Connection) -> Result<Option<i16>, ClientError> {
    let features = api_versions(connection).await?.supported_features;
    let feature = features.iter().find(|feature| feature.name == client::health::METADATA_VERSION_FEATURE);
    Ok(feature.map(|feature| feature.max_version))
}

pub async fn api_versions(connection: &Connection) -> Result<ApiVersionsResponse, ClientError> {
    let request = ApiVersionsRequest {
        client_software_name: "ottla".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    connection.send(&request).await
}
