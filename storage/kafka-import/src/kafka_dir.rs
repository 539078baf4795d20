//! The files at the top of Kafka's data directory: its identity, lock and checkpoints.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::io::Errno;
use storage::{Disk, OsDisk};

use crate::error::{Result, damaged, io_error, refuse, unsupported};
use crate::layout::{self, IDENTITY_FILE, LOCK_FILE, METADATA_LOG, read_text};

/// An offset for each partition, by the name of its directory.
pub(crate) type Offsets = BTreeMap<String, i64>;

pub(crate) struct KafkaDir {
    pub(crate) path: PathBuf,
    pub(crate) cluster_id: String,
    pub(crate) node_id: i32,
    pub(crate) was_stopped_cleanly: bool,
    pub(crate) log_starts: Offsets,
    pub(crate) recovery_points: Offsets,
    pub(crate) high_watermarks: Offsets,
    pub(crate) cleaner_offsets: Offsets,
}

impl KafkaDir {
    pub(crate) fn read(path: &Path) -> Result<KafkaDir> {
        check_writable(path)?;
        let identity_file = path.join(IDENTITY_FILE);
        let Some(text) = read_text(&identity_file)? else {
            return refuse(format!("it has no {IDENTITY_FILE}; name the directory that Kafka has in log.dirs"));
        };
        let properties = config_files::properties::parse(text.as_bytes()).unwrap_or_default();
        let value =
            |key: &str| properties.iter().rfind(|property| property.key == key).map(|property| property.value.trim());
        let (cluster_id, node_id) = match (value("version"), value("cluster.id"), value("node.id").map(str::parse)) {
            (Some("0"), ..) => {
                return unsupported("Kafka ran in ZooKeeper mode, so its metadata is not in this directory");
            }
            (Some("1"), Some(cluster_id), Some(Ok(node_id))) => (cluster_id.to_owned(), node_id),
            _ => {
                return refuse(format!(
                    "{} lacks version=1, cluster.id or node.id; restore it",
                    identity_file.display()
                ));
            }
        };
        if is_locked(path)? {
            return in_use(path);
        }
        if !path.join(METADATA_LOG).exists() {
            return refuse(format!(
                "it has no {METADATA_LOG}; if Kafka has several log.dirs or a metadata.log.dir, copy all their partitions into one \
                 directory first"
            ));
        }
        Ok(KafkaDir {
            path: path.to_owned(),
            cluster_id,
            node_id,
            was_stopped_cleanly: path.join(layout::CLEAN_SHUTDOWN_FILE).exists(),
            log_starts: read_offsets(&path.join(layout::LOG_STARTS_FILE))?,
            recovery_points: read_offsets(&path.join(layout::RECOVERY_POINTS_FILE))?,
            high_watermarks: read_offsets(&path.join(layout::HIGH_WATERMARKS_FILE))?,
            cleaner_offsets: read_offsets(&path.join(layout::CLEANER_OFFSETS_FILE))?,
        })
    }
}

/// Ottla writes to the directory, and Linux links only files that the user may write.
pub(crate) fn check_writable(path: &Path) -> Result<()> {
    match access(path, Access::READ_OK | Access::WRITE_OK) {
        Ok(()) => Ok(()),
        Err(Errno::ACCESS | Errno::PERM) => {
            let owner = path.ancestors().find_map(|path| path.metadata().ok()).map_or(0, |found| found.uid());
            refuse(format!(
                "{} belongs to user {owner}, and user {} may not write to it; run Ottla as its owner, with `user: \"{owner}\"` in \
                 Compose or `runAsUser: {owner}` in Kubernetes",
                path.display(),
                rustix::process::geteuid().as_raw()
            ))
        }
        Err(error) => Err(io_error("write to", path)(error.into())),
    }
}

/// Whether a broker has the directory. Creates no file.
pub(crate) fn is_locked(dir: &Path) -> Result<bool> {
    let path = dir.join(LOCK_FILE);
    match path.exists().then(|| OsDisk.lock(&path)) {
        None | Some(Ok(_)) => Ok(false),
        Some(Err(error)) if error.kind() == ErrorKind::WouldBlock => Ok(true),
        Some(Err(error)) => Err(io_error("lock", &path)(error)),
    }
}

/// Keeps Kafka and other imports out of the directory until the result is dropped.
pub(crate) fn lock(dir: &Path) -> Result<Box<dyn Send + Sync>> {
    let path = dir.join(LOCK_FILE);
    let is_new = !path.exists();
    let lock = match OsDisk.lock(&path) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => return in_use(dir),
        locked => locked.map_err(io_error("lock", &path))?,
    };
    // Kafka's user must be able to take the lock later.
    if is_new && dir.metadata().is_ok_and(|found| found.uid() != rustix::process::geteuid().as_raw()) {
        std::fs::set_permissions(&path, Permissions::from_mode(0o666)).map_err(io_error("share", &path))?;
    }
    Ok(lock)
}

fn in_use<T>(dir: &Path) -> Result<T> {
    refuse(format!("Kafka or another broker is running on {}; stop it first", dir.display()))
}

/// Reads a checkpoint: a version, a count, and that many lines of topic, partition and offset.
fn read_offsets(path: &Path) -> Result<Offsets> {
    let text = read_text(path)?.unwrap_or_default();
    let mut lines = text.lines();
    let entry = |line: &str| {
        let [topic, partition, offset] = line.split_whitespace().collect::<Vec<_>>()[..] else { return None };
        Some((format!("{topic}-{partition}"), offset.parse().ok()?))
    };
    match (lines.next(), lines.next().map(str::parse::<usize>), lines.map(entry).collect::<Option<Offsets>>()) {
        (None, ..) => Ok(Offsets::new()),
        (Some("0"), Some(Ok(count)), Some(offsets)) if offsets.len() == count => Ok(offsets),
        _ => damaged(path, "it is not a checkpoint"),
    }
}
