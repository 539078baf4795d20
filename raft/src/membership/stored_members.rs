//! Reads the members from the metadata log before startup, so that a node can tell whether it is standalone.

use std::sync::Arc;

use openraft::StorageHelper;

use crate::config::{METADATA_DIR, QuorumConfig};
use crate::data_dir::{Directory, MetadataLog, run_blocking};
use crate::error::RaftError;
use crate::types::node_id;

/// The members that the metadata log of a data directory names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredMembers {
    /// Node ids of the voters.
    pub voters: Vec<i32>,
    /// Node ids of the other members.
    pub observers: Vec<i32>,
    /// Whether the log was written by a standalone node: its only member has never had a quorum address.
    pub is_standalone: bool,
}

/// Reads the members from a data directory that is not in use. `None` if it has no metadata log.
///
/// # Errors
/// If the directory belongs to another node, is in use, or cannot be read.
pub async fn stored_members(config: QuorumConfig) -> Result<Option<StoredMembers>, RaftError> {
    let open = |config: &QuorumConfig| match config.disk.list(&config.dir.join(METADATA_DIR)) {
        Ok(_) => Directory::open(config).and_then(|directory| MetadataLog::open(config, &directory.dir)).map(Some),
        Err(_) => Ok(None),
    };
    let Some(mut opened) = run_blocking(&Arc::new(config), open).await?.filter(MetadataLog::has_entries) else {
        return Ok(None);
    };
    let state = StorageHelper::new(&mut opened.wal, &mut opened.state_machine)
        .get_membership()
        .await
        .map_err(RaftError::not_started)?;
    let membership = state.effective().membership();
    Ok(Some(StoredMembers {
        voters: membership.voter_ids().map(node_id).collect(),
        observers: membership.learner_ids().map(node_id).collect(),
        is_standalone: membership.nodes().map(|(_, member)| member.address.is_none()).eq([true]),
    }))
}
