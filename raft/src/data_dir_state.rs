//! `ottla-metadata/node.state`: whether this node's data directory is intact, stale or restored.
//!
//! The file holds a checksummed copy of `meta.properties`, which has no checksum of its own. The file also records the
//! identity that the file system gave it. Copying a directory file by file changes that identity, so the copy is
//! detected even without evidence from other nodes.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use storage::{Disk, file_io};

use crate::config::METADATA_DIR;
use crate::disk_frame;
use crate::error::RaftError;
use crate::meta_properties::MetaProperties;

const FILE_NAME: &str = "node.state";
const KIND: u8 = 25;
/// The version of this file's layout: the data format that introduced it.
const LAYOUT: u32 = 2;

/// The content of the `node.state` file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeState {
    pub(crate) meta: MetaProperties,
    /// Whether the metadata log may lack votes or entries that this node acknowledged. Cleared when the node has caught
    /// up with a leader.
    pub(crate) is_stale: bool,
    /// Whether the partitions may lack records that this node acknowledged. Cleared when the controller has been
    /// informed.
    pub(crate) is_restored: bool,
}

#[derive(Serialize, Deserialize)]
struct NodeStateFile {
    format: u32,
    meta_properties: String,
    is_stale: bool,
    is_restored: bool,
    file_identity: Option<String>,
}

impl NodeState {
    pub(crate) fn intact(meta: MetaProperties) -> NodeState {
        NodeState { meta, is_stale: false, is_restored: false }
    }

    /// The state of a directory that is, or may be, a restored copy.
    pub(crate) fn restored(meta: MetaProperties) -> NodeState {
        NodeState { meta, is_stale: true, is_restored: true }
    }

    /// Returns `None` if the file is missing, damaged or in another format.
    pub(crate) fn read(disk: &dyn Disk, data_dir: &Path) -> Result<Option<NodeState>, RaftError> {
        let path = path(data_dir);
        let Some(bytes) = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))? else {
            return Ok(None);
        };
        let stored = disk_frame::decode_json::<NodeStateFile>(&bytes, KIND).filter(|stored| stored.format == LAYOUT);
        let Some(stored) = stored else { return Ok(None) };
        let Some(meta) = MetaProperties::from_text(&stored.meta_properties) else { return Ok(None) };
        if disk.open(&path, false).map_err(RaftError::io("open", &path))?.identity() != stored.file_identity {
            return Ok(Some(NodeState::restored(meta)));
        }
        Ok(Some(NodeState { meta, is_stale: stored.is_stale, is_restored: stored.is_restored }))
    }

    /// Replaces the file durably.
    pub(crate) fn write(&self, disk: &dyn Disk, data_dir: &Path) -> Result<(), RaftError> {
        let path = path(data_dir);
        let written = file_io::replace_file(disk, &path, |out| {
            let stored = NodeStateFile {
                format: LAYOUT,
                meta_properties: self.meta.to_text(),
                is_stale: self.is_stale,
                is_restored: self.is_restored,
                file_identity: out.get_ref().file().identity(),
            };
            std::io::Write::write_all(out, &disk_frame::encode_json(KIND, &stored)?)
        });
        written.map_err(RaftError::io("write", &path))
    }
}

fn path(data_dir: &Path) -> PathBuf {
    data_dir.join(METADATA_DIR).join(FILE_NAME)
}
