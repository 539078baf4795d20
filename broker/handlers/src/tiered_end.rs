//! TieredEnd: tells a follower where to start its log, so that it need not copy what tiered storage has.

use context::Context;
use foundation::disk_pool::{self, WriterClass};
use protocol::ErrorCode;
use protocol::messages::tiered_end::*;

pub(crate) async fn handle(context: Context, request: TieredEndRequest) -> TieredEndResponse {
    find(&context, &request).await.unwrap_or_else(|error_code| TieredEndResponse { error_code, ..Default::default() })
}

async fn find(context: &Context, request: &TieredEndRequest) -> Result<TieredEndResponse, ErrorCode> {
    context.check_other_broker().map_err(|error| error.error)?;
    let partition = context.broker.partitions().leader_by_id(request.topic_id, request.partition)?;
    partition.check_leader_epoch(request.leader_epoch)?;
    partition.tier().ok_or(ErrorCode::OFFSET_NOT_AVAILABLE)?;
    let offset = partition.replication_start_offset().max(partition.log().log_start_offset());
    let snapshot = disk_pool::run(WriterClass::Followers, move || partition.log().producer_snapshot_at(offset)).await;
    let producer_snapshot = snapshot.map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?.into();
    Ok(TieredEndResponse { error_code: ErrorCode::NONE, offset, producer_snapshot })
}
