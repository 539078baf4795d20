//! Backup and BackupStep: the requests of `ottla backup`, and those between brokers for a restore point.

use backup::{TopicRestoreRequest, status_without_bucket};
use context::authorization::default_error;
use context::{Context, HandlerOutcome};
use protocol::ErrorCode;
use protocol::messages::backup::*;
use protocol::messages::backup_step::*;
use state::acl::{Operation, Resource};
use state::cluster::ApiError;

pub(crate) async fn handle(context: Context, request: BackupRequest) -> HandlerOutcome<BackupResponse> {
    HandlerOutcome::defer(async move {
        execute(&context, &request).await.unwrap_or_else(|ApiError { error: error_code, message }| BackupResponse {
            error_code,
            error_message: Some(message),
            ..Default::default()
        })
    })
}

async fn execute(context: &Context, request: &BackupRequest) -> Result<BackupResponse, ApiError> {
    let (restores_topic, reports_damage) = (!request.restore_topic.is_empty(), !request.damaged_point.is_empty());
    let is_change = request.point_after_ms != 0 || request.is_full || restores_topic || reports_damage;
    context.check_cluster(if is_change { Operation::Alter } else { Operation::Describe })?;
    let Some(backup) = context.broker.backup().filter(|backup| backup.is_writable() || !is_change) else {
        return match is_change {
            true => {
                Err(ApiError::new(ErrorCode::INVALID_REQUEST, "There is no backup. Set ottla.bucket on all nodes."))
            }
            false => Ok(status_without_bucket(context.broker.cluster())),
        };
    };
    if request.is_full {
        backup.upload_again().await?;
    }
    if reports_damage {
        backup.report_damage(request).await?;
    }
    let mut restored_point_ms = 0;
    if restores_topic {
        // The copy may have other ACLs than the original, so making it counts as reading the original.
        context.check(Operation::Read, Resource::topic(&request.restore_topic)).map_err(default_error)?;
        let restore = TopicRestoreRequest {
            topic: &request.restore_topic,
            new_name: &request.restore_as,
            time_ms: request.restore_time_ms,
            generation: Some(request.restore_generation.as_str()).filter(|name| !name.is_empty()),
        };
        restored_point_ms = backup.restore_topic(restore).await?;
    }
    Ok(BackupResponse { restored_point_ms, ..backup.describe(request.point_after_ms).await })
}

pub(crate) async fn handle_step(context: Context, request: BackupStepRequest) -> HandlerOutcome<BackupStepResponse> {
    HandlerOutcome::defer(async move {
        let result = async {
            context.check_other_broker().map_err(|error| error.error)?;
            context.broker.backup().ok_or(ErrorCode::INVALID_CONFIG)?.run_encoded_step(&request.step).await
        };
        match result.await {
            Ok(result) => BackupStepResponse { error_code: ErrorCode::NONE, result },
            Err(error_code) => BackupStepResponse { error_code, ..Default::default() },
        }
    })
}
