//! CreatePartitions: adds partitions to topics.
//!
//! v3 adds THROTTLING_QUOTA_EXCEEDED (KIP-599).

use std::collections::BTreeSet;

use access::quota::MutationQuota;
use context::Context;
use context::authorization::default_error;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::CreatePartitionsRequest;
use protocol::messages::create_partitions::*;
use state::acl::{Operation, Resource};
use state::cluster::ApiError;
use tracing::info;

const FIRST_THROTTLED_VERSION: i16 = 3;

/// Adds partitions to each topic, or only validates the request.
pub(crate) async fn handle(context: Context, request: CreatePartitionsRequest) -> CreatePartitionsResponse {
    let mut seen = BTreeSet::new();
    let duplicates: BTreeSet<String> =
        request.topics.iter().filter(|topic| !seen.insert(&topic.name)).map(|topic| topic.name.clone()).collect_set();
    let mut results = Vec::with_capacity(request.topics.len());
    let mut reported = BTreeSet::new();
    let mut mutations = MutationQuota::new(context.quota_account(), context.version >= FIRST_THROTTLED_VERSION);
    for topic in request.topics {
        let name = topic.name.clone();
        let outcome = if duplicates.contains(&name) {
            if !reported.insert(name.clone()) {
                continue;
            }
            Err(ApiError::new(ErrorCode::INVALID_REQUEST, "Duplicate topic name."))
        } else {
            create(&context, topic, request.validate_only, &mut mutations).await
        };
        let (error_code, error_message) = match outcome {
            Ok(()) => (ErrorCode::NONE, None),
            Err(error) => (error.error, Some(error.message)),
        };
        results.push(CreatePartitionsTopicResult { name, error_code, error_message });
    }
    CreatePartitionsResponse { throttle_time_ms: mutations.throttle_ms(), results }
}

async fn create(
    context: &Context,
    requested: CreatePartitionsTopic,
    validate_only: bool,
    mutations: &mut MutationQuota,
) -> Result<(), ApiError> {
    context.check(Operation::Alter, Resource::topic(&requested.name)).map_err(default_error)?;
    let manual_assignments: Option<Vec<Vec<i32>>> =
        requested.assignments.map(|assignments| assignments.into_iter().map(|a| a.broker_ids).collect());
    let add_partitions = async |validate_only| {
        context
            .broker
            .cluster()
            .create_partitions(&requested.name, requested.count, manual_assignments.as_deref(), validate_only)
            .await
    };
    add_partitions(true).await?;
    let existing = context.broker.image().topic(&requested.name).map_or(0, |topic| topic.partition_count());
    mutations.record(usize::try_from(requested.count - existing).unwrap_or(0))?;
    if !validate_only {
        add_partitions(false).await?;
        info!(
            topic = requested.name,
            partitions = requested.count,
            client_id = &*context.client_id,
            "partitions added"
        );
    }
    Ok(())
}
