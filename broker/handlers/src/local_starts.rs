//! LocalStarts: tells another replica of a partition that leaves tiered storage where this broker's log starts.

use context::Context;
use protocol::ErrorCode;
use protocol::messages::local_starts::*;

pub(crate) async fn handle(context: Context, request: LocalStartsRequest) -> LocalStartsResponse {
    if let Err(error) = context.check_other_broker() {
        return LocalStartsResponse { error_code: error.error, ..Default::default() };
    }
    let start = |requested: &LocalStartsPartition| {
        context.broker.partitions().get_open(requested.topic_id, requested.partition)?.settled_local_start()
    };
    let offsets = request.partitions.iter().map(|requested| start(requested).unwrap_or(-1)).collect();
    LocalStartsResponse { error_code: ErrorCode::NONE, offsets }
}
