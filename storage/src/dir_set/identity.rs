//! Which node a directory belongs to: Kafka's `meta.properties`, and `ottla-dir-label`.
//!
//! `meta.properties` has no checksum and describes only its own directory. Each directory of a node with several
//! therefore also has a label, which repeats the IDs and names the node's metadata directory. Earlier releases ignore
//! the label and do not update it, so an outdated one may only make the node more cautious.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;

use protocol::Uuid;

use super::replica_table::{DirRecord, checked_rows, with_checksum};
use super::unusable;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{read_file, write_file};
use crate::format_version::{self, NEWEST};

/// The file that identifies a directory, in Kafka's format.
pub(super) const IDENTITY_FILE: &str = "meta.properties";
pub(super) const LABEL_FILE: &str = "ottla-dir-label";

/// The IDs of `meta.properties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DirIdentity {
    pub(super) cluster_id: String,
    pub(super) node_id: i32,
    pub(super) id: Uuid,
}

impl DirIdentity {
    /// Returns the directory's identity, from its label if `meta.properties` is damaged. `None` if it is unformatted.
    pub(super) fn find(disk: &dyn Disk, dir: &Path) -> Result<Option<DirIdentity>, StorageError> {
        let file = DirIdentity::read(disk, dir);
        let Some(DirLabel { identity, .. }) = DirLabel::read(disk, dir)? else { return file };
        match file {
            // The directory was formatted again for another node.
            Ok(Some(file)) if file.id != identity.id && !file.is_owned_by(&identity.cluster_id, identity.node_id) => {
                Ok(Some(file))
            }
            _ => Ok(Some(identity)),
        }
    }

    /// Reads `meta.properties`. Returns `None` if there is none.
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<DirIdentity>, StorageError> {
        let path = dir.join(IDENTITY_FILE);
        let Some(content) = read_file(disk, &path).map_err(StorageError::io("read", &path))? else { return Ok(None) };
        let reason = "an ID is missing; restore the file from a backup".to_owned();
        let identity = DirIdentity::parse(&String::from_utf8_lossy(&content));
        identity.map(Some).ok_or(StorageError::Corrupt { path, position: 0, reason })
    }

    /// Whether `meta.properties` is intact and has this identity.
    pub(super) fn is_stored(&self, disk: &dyn Disk, dir: &Path) -> bool {
        let content = read_file(disk, &dir.join(IDENTITY_FILE)).ok().flatten().unwrap_or_default();
        let text = String::from_utf8_lossy(&content);
        DirIdentity::parse(&text).as_ref() == Some(self) && values(&text, "version").eq(["1"])
    }

    /// Replaces `meta.properties` durably. The caller must hold the directory's lock.
    pub(super) fn write(&self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        let path = dir.join(IDENTITY_FILE);
        let text = format!("{}version=1\n", self.render());
        write_file(disk, &path, text.as_bytes()).map_err(StorageError::io("write", &path))
    }

    fn is_owned_by(&self, cluster_id: &str, node_id: i32) -> bool {
        self.cluster_id == cluster_id && self.node_id == node_id
    }

    /// Fails if the directory `dir`, which has this identity, belongs to another node.
    pub(super) fn check_owner(&self, dir: &Path, cluster_id: &str, node_id: i32) -> Result<(), StorageError> {
        if self.is_owned_by(cluster_id, node_id) {
            return Ok(());
        }
        let reason = format!(
            "it belongs to node {} of cluster {}, but this is node {node_id} of cluster {cluster_id}; check the mounts \
             and log.dirs",
            self.node_id, self.cluster_id
        );
        Err(unusable(dir, reason))
    }

    fn render(&self) -> String {
        format!("cluster.id={}\ndirectory.id={}\nnode.id={}\n", self.cluster_id, self.id, self.node_id)
    }

    fn parse(text: &str) -> Option<DirIdentity> {
        Some(DirIdentity {
            // Java writes `=` as `\=`.
            cluster_id: values(text, "cluster.id").next()?.replace('\\', ""),
            node_id: values(text, "node.id").next()?.parse().ok()?,
            id: values(text, "directory.id").next()?.parse().ok()?,
        })
    }
}

/// The contents of `ottla-dir-label`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DirLabel {
    pub(super) identity: DirIdentity,
    /// The version in `ottla-format`. A release that raises it must update the label first.
    pub(super) format: u32,
    /// The ID and location of the node's metadata directory.
    pub(super) metadata_dir: (Uuid, DirRecord),
    /// In the metadata directory: a copy of the replica table's directories.
    pub(super) dirs: BTreeMap<Uuid, DirRecord>,
}

impl DirLabel {
    /// Returns `None` if the file is missing or damaged.
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<DirLabel>, StorageError> {
        let path = dir.join(LABEL_FILE);
        let content = read_file(disk, &path).map_err(StorageError::io("read", &path))?;
        Ok(content.and_then(|content| DirLabel::parse(checked_rows(&String::from_utf8_lossy(&content))?)))
    }

    /// Replaces the file durably, unless it has these contents. The caller must hold the directory's lock.
    pub(super) fn store(&self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        let (path, text) = (dir.join(LABEL_FILE), with_checksum(&self.render()));
        if read_file(disk, &path).map_err(StorageError::io("read", &path))?.as_deref() == Some(text.as_bytes()) {
            return Ok(());
        }
        match write_file(disk, &path, text.as_bytes()) {
            // A full disk must still open, so that space can be freed. The running node writes the label later.
            Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Ok(()),
            written => written.map_err(StorageError::io("write", &path)),
        }
    }

    fn render(&self) -> String {
        let DirLabel { identity, format, metadata_dir: (metadata_id, metadata_dir), dirs } = self;
        let dirs: String = dirs.iter().map(|(id, record)| format!("log.dir={}\n", record.render(*id))).collect();
        format!("{}format={format}\nmetadata.dir={}\n{dirs}", identity.render(), metadata_dir.render(*metadata_id))
    }

    fn parse(rows: &str) -> Option<DirLabel> {
        Some(DirLabel {
            identity: DirIdentity::parse(rows)?,
            format: values(rows, "format").next()?.parse().ok()?,
            metadata_dir: DirRecord::parse(values(rows, "metadata.dir").next()?)?,
            dirs: values(rows, "log.dir").map(DirRecord::parse).collect::<Option<_>>()?,
        })
    }
}

fn values<'a>(text: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    let entries = text.lines().filter_map(|line| line.split_once('='));
    entries.filter(move |(name, _)| name.trim() == key).map(|(_, value)| value.trim())
}

/// Fails if a newer release wrote the log directory `dir`. A version that is one bit away from the label's is damage.
pub(super) fn check_format(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    let version = format_version::version(disk, dir).map_err(StorageError::io("read", dir))?;
    let version = match DirLabel::read(disk, dir)? {
        Some(label) if format_version::is_flipped(version, label.format) && label.format <= NEWEST => label.format,
        Some(label) => version.max(label.format),
        None => version,
    };
    if version <= NEWEST {
        return Ok(());
    }
    let reason = format!(
        "it is in format {version}, but this release supports formats up to {NEWEST}; start the release that wrote it \
         or a later one"
    );
    Err(unusable(dir, reason))
}

/// Fails if `dir` has neither of the files that identify it, as the mount point of a disk that was unmounted.
///
/// # Errors
/// The error from opening `meta.properties`.
pub fn check_present(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let open = |name| disk.open(&dir.join(name), false).map(drop);
    open(IDENTITY_FILE).or_else(|error| open(LABEL_FILE).map_err(|_| error))
}

/// Whether Ottla has used `dir`. Formatting it does not count.
pub fn was_used(disk: &dyn Disk, dir: &Path) -> bool {
    [LABEL_FILE, format_version::FILE_NAME].iter().any(|name| disk.open(&dir.join(name), false).is_ok())
}
