//! The checks that a peer's Raft request passes before openraft sees it.
//!
//! openraft assumes that no node ever loses data. After an unnoticed data loss, a leader may lack committed entries,
//! and openraft would keep this node's entries and append the leader's after them. These checks stop the node instead.

use std::io;
use std::path::Path;
use std::sync::Arc;

use openraft::raft::AppendEntriesResponse;

use crate::blocking::blocking;
use crate::config::METADATA_DIR;
use crate::disk_frame::MAX_RECORD_BYTES;
use crate::handles::RaftHandles;
use crate::network::{PeerReply, PeerRequest, serve};
use crate::node::Node;
use crate::snapshot;
use crate::transport::framed_stream::{FILE_CHUNK, FramedStream};
use crate::transport::message::Reply;
use crate::types::{LogId, SnapshotFile, SnapshotMeta, Vote, log_ids_conflict, node_id};

pub(crate) async fn handle(node: &Node, handles: &RaftHandles, request: PeerRequest) -> Reply {
    let Ok(_permit) = node.raft_request_permits.try_acquire() else {
        return Reply::Rejected(format!("node {} is waiting for its disk", node.me.node_id));
    };
    if let Some(reason) = rejection_reason(node, handles, &request) {
        return Reply::Rejected(reason);
    }
    let reply = serve(&handles.raft, request).await;
    match &reply {
        PeerReply::Vote(Ok(response)) if response.vote_granted => {
            node.elections.on_vote_granted(node.election_flush_allowance())
        }
        PeerReply::AppendEntries(Ok(AppendEntriesResponse::HigherVote(_))) => {}
        PeerReply::AppendEntries(Ok(_)) => node.elections.renew_leader_lease(),
        _ => {}
    }
    reply.into()
}

fn rejection_reason(node: &Node, handles: &RaftHandles, request: &PeerRequest) -> Option<String> {
    if node.has_failed() {
        return Some(format!("node {} is stopping", node.me.node_id));
    }
    match request {
        PeerRequest::Vote(_) if node.is_active_controller(handles) => {
            Some("the voter is the active controller".to_owned())
        }
        PeerRequest::Vote(request) => node.elections.vote_rejection_reason(request).map(str::to_owned),
        PeerRequest::AppendEntries(request) => {
            let entries = request.entries.iter().map(|entry| entry.log_id);
            check_history(node, handles, request.vote, request.prev_log_id.into_iter().chain(entries))
        }
        PeerRequest::Snapshot { vote, meta, .. } => check_history(node, handles, *vote, meta.last_log_id.into_iter()),
    }
}

/// Stops the node, and returns the reason, if one of the current leader's `log_ids` conflicts with this node's last
/// committed entry.
fn check_history(
    node: &Node,
    handles: &RaftHandles,
    leader: Vote,
    mut log_ids: impl Iterator<Item = LogId>,
) -> Option<String> {
    // Skip the check for a deposed leader. Its uncommitted entries may legitimately diverge, and openraft rejects its
    // requests anyway.
    let committed = handles.wal.committed().filter(|_| leader >= handles.wal.vote())?;
    log_ids.find(|log_id| log_ids_conflict(committed, *log_id))?;
    let reason = lost_entries_message(node_id(leader.leader_id.node_id), committed);
    node.fail(reason.clone());
    Some(reason)
}

/// The error message for a node that has committed entries which the active controller lacks.
pub(crate) fn lost_entries_message(controller_id: i32, committed: LogId) -> String {
    format!(
        "the cluster has lost committed metadata: this node has committed entry {}, and the active controller, node \
         {controller_id}, does not have it. Other nodes were probably restored from older copies while this node was down, \
         or one was formatted again with --standalone: if so, stop that one, and start the others first. \
         This node's files are unchanged. To keep its data, stop the other nodes and run `ottla cluster recover` here; to \
         discard it, empty this node's data directory",
        committed.index
    )
}

/// Receives the file that follows a snapshot request, and installs it.
pub(crate) async fn receive_snapshot(
    node: &Node,
    handles: &RaftHandles,
    vote: Vote,
    meta: SnapshotMeta,
    framed: &mut FramedStream,
) -> io::Result<Reply> {
    let SnapshotFile { path } = snapshot::temp_file_for_receiving(&node.dir.join(METADATA_DIR));
    let reply = match receive_file(node, &path, framed).await {
        Ok(()) => {
            let file = SnapshotFile { path: path.clone() };
            Ok(handle(node, handles, PeerRequest::Snapshot { vote, meta, file }).await)
        }
        Err(error) => Err(error),
    };
    let disk = Arc::clone(&node.disk);
    if let Err(error) = blocking(move || storage::file_io::remove_if_exists(&*disk, &path)).await.flatten() {
        tracing::warn!(%error, "failed to delete a received snapshot; the next start deletes it");
    }
    reply
}

async fn receive_file(node: &Node, path: &Path, framed: &mut FramedStream) -> io::Result<()> {
    let (disk, created) = (Arc::clone(&node.disk), path.to_owned());
    let file = blocking(move || disk.open(&created, true)).await??;
    let mut position = 0;
    loop {
        let message = framed.receive(MAX_RECORD_BYTES).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        if message.kind() != FILE_CHUNK {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let length = message.payload().len() as u64;
        if length == 0 {
            break;
        }
        let file = Arc::clone(&file);
        blocking(move || file.write_at(message.payload(), position)).await??;
        position += length;
    }
    // Verify the snapshot first: a failed installation is fatal to openraft, and damage on the leader's disk must not
    // stop its followers.
    let (disk, path) = (Arc::clone(&node.disk), path.to_owned());
    blocking(move || snapshot::read(&*disk, &path)).await?.map(drop).map_err(io::Error::other)
}
