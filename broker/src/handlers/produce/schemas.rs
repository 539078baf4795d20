//! Topics whose records need a schema.

use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::ProduceRequest;
use protocol::messages::produce::ProduceResponse;

use super::{at, fail};
use crate::context::Context;
use crate::error::AppendFailure;
use crate::panics::contained;
use crate::partition::AppendJob;

/// Refuses batches with records that lack the schema which their topic wants.
pub(super) async fn check_schemas(context: &Context, response: &mut ProduceResponse, jobs: &mut Vec<AppendJob>) {
    let mut checked = Vec::with_capacity(jobs.len());
    let mut is_lost = false;
    for job in jobs.drain(..) {
        if job.partition.needs_schemas() {
            let topic = job.partition.topic();
            let wanted = context.broker.partitions().topic_config(topic).schema_validation;
            if is_lost {
                // Nobody waits for the registry more than once.
                fail(at(response, job.place), AppendFailure::code(ErrorCode::NOT_LEADER_OR_FOLLOWER), -1);
                continue;
            }
            let looked = context.broker.schema_registry().check(topic, wanted, &job.batch, ProduceRequest::KEY);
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
