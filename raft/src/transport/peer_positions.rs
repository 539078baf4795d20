//! The last known log positions of this node's peers, used to detect rollbacks.
//!
//! Every message between running nodes carries the sender's durable log position. A node that later starts with a
//! lower position has been rolled back, and any peer that remembers the higher one can prove it. The positions are
//! saved in `peer-positions`; an older or missing file only weakens the evidence.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use storage::{Disk, file_io};

use super::member_map::insert_bounded;
use crate::blocking::blocking;
use crate::disk_frame;
use crate::error::RaftError;
use crate::mutex::lock;
use crate::wal::{WalPosition, WalStore};

pub(crate) const FILE_NAME: &str = "peer-positions";
const KIND: u8 = 26;

/// Log positions by member id.
pub(crate) type Positions = BTreeMap<String, WalPosition>;

#[derive(Default)]
pub(crate) struct PeerPositions {
    /// This node's metadata log, set once the node has been admitted to the quorum. Reporting the log's position before
    /// that would overwrite the higher position by which peers detect a rollback.
    wal: OnceLock<WalStore>,
    positions: Mutex<Positions>,
    /// The positions last written to the `peer-positions` file. Locked while the file is written.
    saved: tokio::sync::Mutex<Positions>,
}

impl PeerPositions {
    /// Reads the saved positions. Blocks on disk I/O.
    pub(crate) fn read_file(disk: &dyn Disk, dir: &Path) -> Result<Positions, RaftError> {
        let path = dir.join(FILE_NAME);
        let bytes = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?;
        Ok(bytes.and_then(|bytes| disk_frame::decode_json(&bytes, KIND)).unwrap_or_default())
    }

    /// Adds the positions that were saved before this node restarted. A position that a peer has reported since the
    /// restart takes precedence.
    pub(crate) fn load(&self, mut stored: Positions) {
        let mut positions = lock(&self.positions);
        stored.append(&mut positions);
        *positions = stored;
    }

    /// Writes the positions of the given members, if they changed.
    pub(crate) async fn save(&self, disk: &Arc<dyn Disk>, dir: &Path, is_member: impl Fn(&str) -> bool) {
        let mut saved = self.saved.lock().await;
        let mut positions = self.positions();
        positions.retain(|member_id, _| is_member(member_id));
        if positions == *saved {
            return;
        }
        let (disk, path, content) = (Arc::clone(disk), dir.join(FILE_NAME), disk_frame::encode_json(KIND, &positions));
        match blocking(move || file_io::write_file(&*disk, &path, &content?)).await.flatten() {
            Ok(()) => *saved = positions,
            Err(error) => tracing::debug!(%error, "failed to save the peers' log positions; retrying"),
        }
    }

    pub(crate) fn start_reporting(&self, wal: WalStore) {
        let _ = self.wal.set(wal);
    }

    pub(super) fn own_position(&self) -> Option<WalPosition> {
        Some(self.wal.get()?.flush_state().durable)
    }

    /// Records a member's latest position, even if it is lower than before: a node that was admitted with a shorter log
    /// continues from that log's end.
    pub(crate) fn record(&self, member_id: &str, position: WalPosition) {
        insert_bounded(&mut lock(&self.positions), member_id, position);
    }

    pub(crate) fn positions(&self) -> Positions {
        lock(&self.positions).clone()
    }
}
