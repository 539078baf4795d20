//! The APIs of share groups (KIP-932), and the checks that they have in common.

pub(crate) mod acknowledge;
mod acknowledgements;
pub(crate) mod alter_offsets;
pub(crate) mod dead_letters;
pub(crate) mod delete_offsets;
pub(crate) mod describe;
pub(crate) mod describe_deliveries;
pub(crate) mod describe_offsets;
pub(crate) mod fetch;
pub(crate) mod heartbeat;
pub(crate) mod state_operation;

use context::Context;
use context::authorization::default_error;
use coordinators::group::{ShareGroup, ShareGroupOperation};
use foundation::features::{SHARE_GROUPS_VERSION, require_finalized};
use protocol::ErrorCode;
use state::acl::{Operation, Resource};
use state::cluster::ApiError;

/// The length of a UUID, which is what clients use.
const MEMBER_ID_MAX_CHARS: usize = 36;

/// Requires that share groups are enabled, and that the client may perform `operation` on the group.
fn check_group(context: &Context, operation: Operation, group_id: &str) -> Result<(), ApiError> {
    require_finalized(&context.broker.image(), SHARE_GROUPS_VERSION, "Share groups", "share.version=2")?;
    context.check(operation, Resource::group(group_id)).map_err(default_error)
}

/// Checks the IDs in a member's request.
fn check_ids(group_id: &str, member_id: &str) -> Result<(), ApiError> {
    if member_id.trim().is_empty() || member_id.chars().nth(MEMBER_ID_MAX_CHARS).is_some() {
        return Err(invalid_request(format!("MemberId must have 1 to {MEMBER_ID_MAX_CHARS} characters.")));
    }
    if !is_valid_group_id(group_id) {
        return Err(invalid_request("GroupId can't be empty, or longer than 32767 bytes."));
    }
    Ok(())
}

/// Whether `group_id` fits in the keys of the internal topics.
fn is_valid_group_id(group_id: &str) -> bool {
    !group_id.is_empty() && i16::try_from(group_id.len()).is_ok()
}

fn invalid_request(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::INVALID_REQUEST, message)
}

/// Runs an operation at the group's coordinator, which must be on this broker.
async fn operate(context: &Context, group_id: &str, operation: ShareGroupOperation) -> Result<ShareGroup, ApiError> {
    if !is_valid_group_id(group_id) {
        return Err(default_error(ErrorCode::INVALID_GROUP_ID));
    }
    context.broker.groups().operate_share_group(group_id, operation).await
}

/// Splits a result into the error fields of a response.
fn error_fields(result: Result<(), ApiError>) -> (ErrorCode, Option<String>) {
    result.map_or_else(|error| (error.error, Some(error.message)), |()| (ErrorCode::NONE, None))
}
