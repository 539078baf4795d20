//! Reads the members from the metadata log before startup, so that a node can tell whether it is standalone.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use openraft::StorageHelper;

use crate::config::{METADATA_DIR, QuorumConfig};
use crate::data_dir::{Directory, MetadataLog, run_blocking};
use crate::error::RaftError;
use crate::types::node_id;

/// The members that the metadata log of a data directory names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredMembers {
    /// Node ids of the voters.
    pub voters: Vec<i32>,
    /// Node ids of the other members.
    pub observers: Vec<i32>,
    /// Whether the log was written by a standalone node: its only member has never had a quorum address.
    pub is_standalone: bool,
    /// Whether the log determines the voters, so that the configured list need not name them.
    pub is_dynamic: bool,
    /// The hosts and ports of all members' controller listeners.
    pub addresses: Vec<(String, u16)>,
    /// The host and port of this node's controller listener when it last ran.
    pub own_address: Option<(String, u16)>,
}

/// Reads the members from a data directory that is not in use. `None` if it has no metadata log.
///
/// # Errors
/// If the directory belongs to another node, is in use, or cannot be read.
pub fn stored_members(config: QuorumConfig) -> BoxFuture<'static, Result<Option<StoredMembers>, RaftError>> {
    Box::pin(async move {
        let own_id = config.node_id;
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
        let own = membership.nodes().filter(|(_, member)| member.node_id == own_id).last();
        Ok(Some(StoredMembers {
            is_dynamic: membership.nodes().any(|(_, member)| member.is_dynamic),
            addresses: membership
                .nodes()
                .filter_map(|(_, member)| member.address.clone())
                .map(|address| (address.host, address.port))
                .collect(),
            own_address: own.and_then(|(_, member)| member.address.clone()).map(|address| (address.host, address.port)),
            voters: membership.voter_ids().map(node_id).collect(),
            observers: membership.learner_ids().map(node_id).collect(),
            is_standalone: membership.nodes().map(|(_, member)| member.address.is_none()).eq([true]),
        }))
    })
}
