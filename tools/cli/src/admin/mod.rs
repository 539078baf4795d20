//! Admin operations shared by the native subcommands and the Kafka-compatible tools, which differ in their output.

pub(crate) mod acls;
pub(crate) mod configs;
pub(crate) mod delete_records;
pub(crate) mod elections;
pub(crate) mod endpoint;
pub(crate) mod features;
pub(crate) mod groups;
pub(crate) mod nodes;
pub(crate) mod offsets;
pub(crate) mod partial_queries;
pub(crate) mod partition_args;
pub(crate) mod quorum;
pub(crate) mod quotas;
pub(crate) mod reassignments;
pub(crate) mod scram;
pub(crate) mod share_groups;
pub(crate) mod streams_groups;
pub(crate) mod tokens;
pub(crate) mod topics;
pub(crate) mod transactions;

use client::{ClientError, Connection};
use protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};

/// The broker-side timeout of admin requests, in milliseconds.
const TIMEOUT_MS: i32 = 20_000;

/// Whether the broker is Ottla. Apache Kafka closes the connection on a request for one of Ottla's own APIs.
pub(crate) async fn is_ottla(connection: &Connection) -> Result<bool, ClientError> {
    Ok(max_metadata_version(connection).await?.is_some())
}

/// The newest `ottla.metadata.version` that the broker supports, or `None` if it is not Ottla.
pub(crate) async fn max_metadata_version(connection: &Connection) -> Result<Option<i16>, ClientError> {
    let features = api_versions(connection).await?.supported_features;
    let feature = features.iter().find(|feature| feature.name == client::health::METADATA_VERSION_FEATURE);
    Ok(feature.map(|feature| feature.max_version))
}

pub(crate) async fn api_versions(connection: &Connection) -> Result<ApiVersionsResponse, ClientError> {
    let request = ApiVersionsRequest {
        client_software_name: "ottla".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    connection.send(&request).await
}
