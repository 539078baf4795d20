//! AddRaftVoter and RemoveRaftVoter: change the voters of the metadata quorum (KIP-853).
//!
//! AddRaftVoter v1 can ask for a response before the change is committed; Ottla always responds afterwards. The new
//! voter's listeners are ignored, because a node announces its own address.

use context::Context;
use protocol::ErrorCode;
use protocol::messages::{AddRaftVoterRequest, AddRaftVoterResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use raft::{QuorumChange, VoterKey};
use state::acl::Operation;
use state::cluster::ApiError;
use tracing::warn;

pub(crate) async fn add(context: Context, request: AddRaftVoterRequest) -> AddRaftVoterResponse {
    let voter = VoterKey { node_id: request.voter_id, directory_id: request.voter_directory_id.0 };
    let (error_code, error_message) = change(&context, request.cluster_id, QuorumChange::AddVoter(voter)).await;
    AddRaftVoterResponse { error_code, error_message, ..Default::default() }
}

pub(crate) async fn remove(context: Context, request: RemoveRaftVoterRequest) -> RemoveRaftVoterResponse {
    let voter = VoterKey { node_id: request.voter_id, directory_id: request.voter_directory_id.0 };
    let (error_code, error_message) = change(&context, request.cluster_id, QuorumChange::RemoveVoter(voter)).await;
    RemoveRaftVoterResponse { error_code, error_message, ..Default::default() }
}

async fn change(context: &Context, cluster_id: Option<String>, change: QuorumChange) -> (ErrorCode, Option<String>) {
    let changed = async {
        context.check_cluster(Operation::Alter)?;
        context.check_cluster_id(cluster_id.as_deref())?;
        context.broker.cluster().change_quorum(change).await
    };
    let Err(ApiError { error, message }) = changed.await else { return (ErrorCode::NONE, None) };
    warn!(client_id = &*context.client_id, reason = message, "refused to change the voters of the metadata quorum");
    (error, Some(message))
}
