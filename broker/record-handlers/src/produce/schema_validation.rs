//! The Schema Registry's checks of produced batches.

use context::Context;
use foundation::error::AppendFailure;
use foundation::panics::contained;
use partition::AppendJob;
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::ProduceRequest;
use protocol::messages::produce::ProduceResponse;
use state::cluster::SCHEMAS_TOPIC;

use super::{partition_response_mut, set_error};

/// Rejects batches that fail schema validation, and direct writes to `_schemas` that would exceed the memory budget for
/// long-lived state.
pub(super) async fn check_schemas(context: &Context, response: &mut ProduceResponse, jobs: &mut Vec<AppendJob>) {
    let mut checked = Vec::with_capacity(jobs.len());
    let mut is_registry_unavailable = false;
    for job in jobs.drain(..) {
        if job.partition.needs_schema_check() {
            let topic = job.partition.topic();
            let validation = context.broker.partitions().topic_config(topic).schema_validation;
            if is_registry_unavailable {
                // The Schema Registry was unavailable for an earlier batch of this request, so fail without waiting for
                // it again.
                set_error(
                    partition_response_mut(response, job.response_index),
                    AppendFailure::code(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                    -1,
                );
                continue;
            }
            let registry = context.broker.schema_registry();
            let result = async {
                match topic == SCHEMAS_TOPIC {
                    true => registry.admit_direct_write(&job.batch).await,
                    false => registry.validate_batch(topic, validation, &job.batch, ProduceRequest::KEY).await,
                }
            };
            // Boxed, so that the future of every produce request stays small.
            let result = Box::pin(contained(result)).await;
            let result = result.unwrap_or_else(|_| Err(AppendFailure::code(ErrorCode::UNKNOWN_SERVER_ERROR)));
            if let Err(failure) = result {
                is_registry_unavailable = failure.code == ErrorCode::NOT_LEADER_OR_FOLLOWER;
                set_error(
                    partition_response_mut(response, job.response_index),
                    failure,
                    job.partition.log_start_offset(),
                );
                continue;
            }
        }
        checked.push(job);
    }
    *jobs = checked;
}
