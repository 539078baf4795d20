//! Lets a running cluster add `ottla.cluster.secret` by a rolling restart.
//!
//! When a member first starts with the secret, the other members in its log are *pending*: they may still authenticate
//! as they did before. A member stops being pending once it has proven the secret, and no member is pending after
//! [`ROLLOUT_WINDOW`]. The pending set is saved in `secret-rollout`, so a restart does not make members pending again.
//! A node with an empty directory has no pending members.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use storage::{Disk, file_io};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::blocking::blocking;
use crate::disk_frame;
use crate::error::RaftError;

const FILE_NAME: &str = "secret-rollout";
const KIND: u8 = 27;
/// How long after process start a member may still connect without the secret. The deadline ends the rollout even if a
/// member never returns.
const ROLLOUT_WINDOW: Duration = Duration::from_secs(24 * 60 * 60);

pub(crate) type NodeIds = BTreeSet<i32>;

/// The members that may still connect without the secret.
pub(crate) struct SecretRollout {
    /// The node ids of the members that may still connect without the secret. `None` until the data directory has been
    /// read.
    pending: watch::Sender<Option<NodeIds>>,
    /// The content of the `secret-rollout` file. Locked while the file is written.
    saved: tokio::sync::Mutex<Option<NodeIds>>,
    deadline: Instant,
}

impl SecretRollout {
    pub(crate) fn new() -> SecretRollout {
        SecretRollout {
            pending: watch::Sender::new(None),
            saved: tokio::sync::Mutex::default(),
            deadline: Instant::now() + ROLLOUT_WINDOW,
        }
    }

    /// Reads the members that may still lack the secret. Returns `None` if there is no file, and an empty set if the
    /// file is damaged. Blocks on disk I/O.
    pub(crate) fn read_file(disk: &dyn Disk, dir: &Path) -> Result<Option<NodeIds>, RaftError> {
        let path = dir.join(FILE_NAME);
        let bytes = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?;
        Ok(bytes.map(|bytes| disk_frame::decode_json(&bytes, KIND).unwrap_or_default()))
    }

    /// Removes the `secret-rollout` file on a node that runs without a secret, so that a later rollout can start
    /// afresh. Blocks on disk I/O.
    pub(crate) fn remove_file(disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
        let path = dir.join(FILE_NAME);
        file_io::remove_if_exists(disk, &path).and_then(|()| disk.sync_dir(dir)).map_err(RaftError::io("remove", &path))
    }

    pub(crate) fn load(&self, pending: NodeIds) {
        self.pending.send_replace(Some(pending));
    }

    /// Waits until the data directory, including the quorum membership, has been read.
    pub(crate) async fn wait_until_loaded(&self) {
        // The sender is a field of `self`, so the channel cannot close.
        let _ = self.pending.subscribe().wait_for(Option::is_some).await;
    }

    pub(crate) fn pending(&self) -> NodeIds {
        self.pending.borrow().clone().filter(|_| Instant::now() < self.deadline).unwrap_or_default()
    }

    pub(super) fn is_pending(&self, node_id: i32) -> bool {
        self.pending().contains(&node_id)
    }

    /// Records that a member has proven knowledge of the secret. From then on, that member must always prove it.
    pub(super) fn mark_proven(&self, node_id: i32) {
        self.pending.send_if_modified(|pending| pending.as_mut().is_some_and(|pending| pending.remove(&node_id)));
    }

    /// Saves the set of members that may still lack the secret, if the set has changed.
    pub(crate) async fn save(&self, disk: &Arc<dyn Disk>, dir: &Path) {
        let mut saved = self.saved.lock().await;
        let pending = self.pending();
        if saved.as_ref() == Some(&pending) {
            return;
        }
        let (disk, path, content) = (Arc::clone(disk), dir.join(FILE_NAME), disk_frame::encode_json(KIND, &pending));
        if let Err(error) = blocking(move || file_io::write_file(&*disk, &path, &content?)).await.flatten() {
            return tracing::debug!(%error, "failed to save the members that lack the cluster secret; retrying");
        }
        if pending.is_empty() {
            tracing::info!("all nodes now authenticate with the cluster secret");
        }
        *saved = Some(pending);
    }
}

#[cfg(test)]
mod tests {
    use storage::OsDisk;

    use super::*;

    #[tokio::test]
    async fn members_are_pending_until_they_prove_the_secret_or_the_window_ends() {
        let (dir, disk) = (tempfile::tempdir().unwrap(), Arc::new(OsDisk) as Arc<dyn Disk>);
        let stored = || SecretRollout::read_file(&*disk, dir.path()).unwrap();
        let mut rollout = SecretRollout::new();
        assert!(!rollout.is_pending(2) && stored().is_none());
        rollout.load([2, 3].into());
        rollout.mark_proven(2);
        assert!(!rollout.is_pending(2) && rollout.is_pending(3) && !rollout.is_pending(4));
        rollout.save(&disk, dir.path()).await;
        assert_eq!(stored(), Some([3].into()));

        rollout.deadline = Instant::now();
        assert!(!rollout.is_pending(3));
        rollout.save(&disk, dir.path()).await;
        assert_eq!(stored(), Some(NodeIds::new()));

        std::fs::write(dir.path().join(FILE_NAME), "damaged").unwrap();
        assert_eq!(stored(), Some(NodeIds::new()));
    }
}
