//! The `ottla-initial-quorum` file: the option with which `kafka-storage format` defined the first voters (KIP-853).

use std::path::Path;

use storage::{Disk, file_io};

use crate::error::RaftError;

const FILE_NAME: &str = "ottla-initial-quorum";
const STANDALONE: &str = "standalone";
const NO_CONTROLLERS: &str = "no-initial-controllers";
const CONTROLLERS_PREFIX: &str = "initial-controllers=";

/// The part that a node without a metadata log takes in creating its cluster. Such a cluster has dynamic membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InitialQuorum {
    /// The node creates the cluster alone, unless a listed node already belongs to one.
    Standalone,
    /// The node never creates a cluster.
    NoControllers,
    /// These nodes create the cluster together. The list has the format of `controller.quorum.voters`.
    Controllers(String),
}

impl InitialQuorum {
    /// Reads the file. `None` if the directory was formatted without such an option, or not at all.
    ///
    /// # Errors
    /// If I/O fails.
    pub fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<InitialQuorum>, RaftError> {
        let path = dir.join(FILE_NAME);
        let content = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?;
        Ok(content.map(|content| {
            let text = String::from_utf8_lossy(&content);
            match text.trim().strip_prefix(CONTROLLERS_PREFIX) {
                Some(list) => InitialQuorum::Controllers(list.to_owned()),
                None if text.trim() == STANDALONE => InitialQuorum::Standalone,
                // A damaged file must not permit a new cluster.
                None => InitialQuorum::NoControllers,
            }
        }))
    }

    /// Durably writes the file. Call this before formatting the directory, so that it is never formatted without the file.
    ///
    /// # Errors
    /// If I/O fails.
    pub fn write(&self, disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
        let content = match self {
            InitialQuorum::Standalone => format!("{STANDALONE}\n"),
            InitialQuorum::NoControllers => format!("{NO_CONTROLLERS}\n"),
            InitialQuorum::Controllers(list) => format!("{CONTROLLERS_PREFIX}{list}\n"),
        };
        let path = dir.join(FILE_NAME);
        file_io::create_dir(disk, dir).map_err(RaftError::io("create", dir))?;
        file_io::write_file(disk, &path, content.as_bytes()).map_err(RaftError::io("write", &path))
    }
}
