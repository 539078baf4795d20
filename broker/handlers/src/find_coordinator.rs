//! FindCoordinator: finds the coordinator of a group or transactional id.
//!
//! v1 adds coordinator types and v4 batching (KIP-699). The internal topic is created before responding, so the client
//! does not have to retry.

use context::Context;
use protocol::ErrorCode;
use protocol::messages::FindCoordinatorRequest;
use protocol::messages::find_coordinator::*;
use state::acl::{Operation, Resource};

const FIRST_BATCHED_VERSION: i16 = 4;
const KEY_TYPE_GROUP: i8 = 0;
const KEY_TYPE_TRANSACTION: i8 = 1;

struct CoordinatorLookup {
    error_code: ErrorCode,
    error_message: Option<String>,
    node_id: i32,
    host: String,
    port: i32,
}

impl CoordinatorLookup {
    fn error(error_code: ErrorCode, message: &str) -> CoordinatorLookup {
        CoordinatorLookup {
            error_code,
            error_message: Some(message.into()),
            node_id: -1,
            host: String::new(),
            port: -1,
        }
    }
}

pub(crate) async fn handle(context: Context, request: FindCoordinatorRequest) -> FindCoordinatorResponse {
    if context.version < FIRST_BATCHED_VERSION {
        let found = find(&context, request.key_type, &request.key).await;
        return FindCoordinatorResponse {
            error_code: found.error_code,
            error_message: found.error_message,
            node_id: found.node_id,
            host: found.host,
            port: found.port,
            ..Default::default()
        };
    }
    let mut coordinators = Vec::with_capacity(request.coordinator_keys.len());
    for key in request.coordinator_keys {
        let found = find(&context, request.key_type, &key).await;
        coordinators.push(Coordinator {
            key,
            node_id: found.node_id,
            host: found.host,
            port: found.port,
            error_code: found.error_code,
            error_message: found.error_message,
        });
    }
    FindCoordinatorResponse { coordinators, ..Default::default() }
}

async fn find(context: &Context, key_type: i8, key: &str) -> CoordinatorLookup {
    let permitted = match key_type {
        KEY_TYPE_GROUP => context.check(Operation::Describe, Resource::group(key)),
        KEY_TYPE_TRANSACTION => context.check(Operation::Describe, Resource::transactional_id(key)),
        _ => Ok(()),
    };
    if let Err(code) = permitted {
        return CoordinatorLookup::error(code, code.default_message());
    }
    let broker = &context.broker;
    let found = match key_type {
        KEY_TYPE_GROUP => broker.groups().coordinator_broker(key).await,
        KEY_TYPE_TRANSACTION => broker.transactions().coordinator_broker(key).await,
        _ => return CoordinatorLookup::error(ErrorCode::INVALID_REQUEST, "unknown coordinator type"),
    };
    match found {
        Ok(node_id) => match context.advertised_endpoint(node_id) {
            Some((host, port)) => CoordinatorLookup {
                error_code: ErrorCode::NONE,
                error_message: None,
                node_id,
                host,
                port: i32::from(port),
            },
            None => CoordinatorLookup::error(
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
                "the coordinator has no listener with this name",
            ),
        },
        // Report these temporary failures as COORDINATOR_NOT_AVAILABLE, the only code that every client retries.
        Err(ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NOT_CONTROLLER | ErrorCode::INVALID_REPLICATION_FACTOR) => {
            CoordinatorLookup::error(
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
                "the coordinator's internal topic could not be created yet",
            )
        }
        Err(code) => CoordinatorLookup::error(code, "the coordinator's internal topic is not available"),
    }
}
