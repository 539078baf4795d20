//! The Schema Registry's checks of produced batches.

use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::ProduceRequest;
use protocol::messages::produce::ProduceResponse;
use state::cluster::SCHEMAS_TOPIC;

use super::{at, fail};
use crate::context::Context;
use crate::error::AppendFailure;
use crate::panics::contained;
use crate::partition::AppendJob;

/// Refuses batches that fail schema validation, and direct writes to `_schemas` that would exceed the state budget.
pub(super) async fn check_schemas(context: &Context, response: &mut ProduceResponse, jobs: &mut Vec<AppendJob>) {
    let mut checked = Vec::with_capacity(jobs.len());
    let mut is_lost = false;
    for job in jobs.drain(..) {
        if job.partition.needs_schemas() {
            let topic = job.partition.topic();
            let wanted = context.broker.partitions().topic_config(topic).schema_validation;
            if is_lost {
                // Wait for an unavailable registry at most once per request.
                fail(at(response, job.place), AppendFailure::code(ErrorCode::NOT_LEADER_OR_FOLLOWER), -1);
                continue;
            }
            let registry = context.broker.schema_registry();
            let looked = async {
                match topic == SCHEMAS_TOPIC {
                    true => registry.admit_direct_write(&job.batch).await,
                    false => registry.check(topic, wanted, &job.batch, ProduceRequest::KEY).await,
                }
            };
            // Boxed, so that the future of every produce request stays small.
            let looked = Box::pin(contained(looked)).await;
            let looked = looked.unwrap_or_else(|_| Err(AppendFailure::code(ErrorCode::UNKNOWN_SERVER_ERROR)));
            if let Err(failure) = looked {
                is_lost = failure.code == ErrorCode::NOT_LEADER_OR_FOLLOWER;
                fail(at(response, job.place), failure, job.partition.log_start_offset());
                continue;
            }
        }
        checked.push(job);
    }
    *jobs = checked;
}
