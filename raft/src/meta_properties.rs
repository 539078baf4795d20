//! `meta.properties`: the identity of a data directory.
//!
//! The file has Kafka's format: `version=1`, `cluster.id`, `node.id` and `directory.id`. It prevents a node from
//! serving another node's directory that was mounted by mistake.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use protocol::Uuid;
use serde::{Deserialize, Serialize};
use storage::{Disk, file_io};

use crate::error::RaftError;
use crate::types::{RaftId, raft_id};

const FILE_NAME: &str = "meta.properties";
const VERSION: &str = "1";
/// Ottla-specific keys, which Kafka ignores.
const GENERATION: &str = "ottla.quorum.generation";
const MEMBER_ID: &str = "ottla.quorum.member.id";
const RECOVERY: &str = "ottla.quorum.recovery";
/// The number of leading bytes that a member id (the node's id in the quorum) shares with the directory.id of its data
/// directory.
const DIRECTORY_PREFIX_BYTES: usize = 10;

/// Identifies the last `ottla cluster recover` in a data directory's history. Nodes with different ids reject each
/// other.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RecoveryId {
    /// The number of recoveries so far; 0 for most clusters.
    pub(crate) count: u32,
    /// Random, to tell apart two recoveries of the same cluster.
    pub(crate) id: String,
}

/// Whether two member ids, or a member id and a directory.id, belong to the same data directory.
pub(crate) fn is_same_directory(one: &str, other: &str) -> bool {
    let prefix = |id: &str| id.parse::<Uuid>().ok().map(|id| id.0[..DIRECTORY_PREFIX_BYTES].to_vec());
    prefix(one).is_some_and(|one| Some(one) == prefix(other))
}

/// The identity of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MetaProperties {
    pub(crate) cluster_id: String,
    pub(crate) node_id: i32,
    pub(crate) directory_id: Uuid,
    /// The number of earlier metadata logs that this node has had in the quorum.
    pub(crate) generation: u32,
    /// The UUID that identifies the node in the quorum after it has rejoined with a new metadata log. The node keeps
    /// its partitions when it rejoins, so directory.id does not change.
    pub(crate) member_id: Option<Uuid>,
    pub(crate) recovery: RecoveryId,
}

impl MetaProperties {
    /// The properties of a directory that has never been in a quorum.
    pub(crate) fn new(cluster_id: String, node_id: i32, directory_id: Uuid) -> MetaProperties {
        MetaProperties {
            cluster_id,
            node_id,
            directory_id,
            generation: 0,
            member_id: None,
            recovery: RecoveryId::default(),
        }
    }

    pub(crate) fn raft_id(&self) -> RaftId {
        raft_id(self.node_id, self.generation)
    }

    pub(crate) fn member_id(&self) -> Uuid {
        self.member_id.unwrap_or(self.directory_id)
    }

    /// Generates a member id that this directory has not used before.
    pub(crate) fn next_member_id(&self) -> Result<Uuid, RaftError> {
        let mut id = random_uuid()?;
        id.0[..DIRECTORY_PREFIX_BYTES].copy_from_slice(&self.directory_id.0[..DIRECTORY_PREFIX_BYTES]);
        Ok(id)
    }

    /// Parses the file's text, accepting any node id.
    pub(crate) fn from_text(text: &str) -> Option<MetaProperties> {
        let found = parse(text);
        Self::check(Path::new(FILE_NAME), &found, found.get("node.id")?.parse().ok()?, None).ok()
    }

    pub(crate) fn to_text(&self) -> String {
        self.render(&BTreeMap::new())
    }

    /// Reads the file, accepting any node id. `None` if the file is missing or damaged.
    pub(crate) fn read_any(disk: &dyn Disk, dir: &Path) -> Result<Option<MetaProperties>, RaftError> {
        let path = dir.join(FILE_NAME);
        let found = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?;
        Ok(found.and_then(|found| Self::from_text(&String::from_utf8_lossy(&found))))
    }

    /// Whether a data directory has a `meta.properties` file.
    pub(crate) fn exists(disk: &dyn Disk, dir: &Path) -> Result<bool, RaftError> {
        let path = dir.join(FILE_NAME);
        Ok(file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?.is_some())
    }

    /// Writes the properties, preserving unknown keys. The caller must hold the directory lock.
    pub(crate) fn save(&self, disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
        let path = dir.join(FILE_NAME);
        check_cluster_id(&self.cluster_id)?;
        let found = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?.unwrap_or_default();
        self.write(disk, &path, &parse(&String::from_utf8_lossy(&found)))
    }

    /// Reads and validates the file. Returns `None` if it is missing or has no directory.id.
    pub(crate) fn read(
        disk: &dyn Disk,
        dir: &Path,
        node_id: i32,
        cluster_id: Option<&str>,
    ) -> Result<Option<MetaProperties>, RaftError> {
        let path = dir.join(FILE_NAME);
        let Some(found) = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))? else {
            return Ok(None);
        };
        let found = Self::check(&path, &parse(&String::from_utf8_lossy(&found)), node_id, cluster_id)?;
        Ok(Some(found).filter(|found| !found.directory_id.is_zero()))
    }

    /// Reads the file, or creates it if it is missing. The caller must hold the directory lock.
    ///
    /// `cluster_id` is the configured id, if any. A new directory gets that id or a random one; an existing directory
    /// must match it.
    pub(crate) fn open(
        disk: &dyn Disk,
        dir: &Path,
        node_id: i32,
        cluster_id: Option<&str>,
    ) -> Result<MetaProperties, RaftError> {
        let path = dir.join(FILE_NAME);
        let Some(found) = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))? else {
            let cluster_id = match cluster_id {
                Some(configured) => check_cluster_id(configured)?.to_owned(),
                None => random_uuid()?.to_string(),
            };
            let new = MetaProperties::new(cluster_id, node_id, random_uuid()?);
            new.write(disk, &path, &BTreeMap::new())?;
            return Ok(new);
        };
        let found = String::from_utf8_lossy(&found);
        let found = parse(&found);
        let mut properties = Self::check(&path, &found, node_id, cluster_id)?;
        // Kafka before 3.7 did not write directory.id.
        if properties.directory_id.is_zero() {
            properties.directory_id = random_uuid()?;
            properties.write(disk, &path, &found)?;
        }
        Ok(properties)
    }

    /// Validates the parsed properties. The directory id is zero if the file has none.
    fn check(
        path: &Path,
        entries: &BTreeMap<&str, &str>,
        node_id: i32,
        cluster_id: Option<&str>,
    ) -> Result<MetaProperties, RaftError> {
        let mismatch = |reason| Err(RaftError::Mismatch { path: path.to_owned(), reason });
        match entries.get("version") {
            Some(&VERSION) => {}
            Some(other) => {
                return mismatch(format!(
                    "unsupported version={other} (expected {VERSION}): another release wrote the file"
                ));
            }
            None => {
                return mismatch(
                    "version is missing: restore the file from a backup, or move the directory aside".to_owned(),
                );
            }
        }
        let Some(stored_node_id) = entries.get("node.id").and_then(|id| id.parse::<i32>().ok()) else {
            return mismatch(
                "node.id is missing: restore the file from a backup, or move the directory aside".to_owned(),
            );
        };
        if stored_node_id != node_id {
            return mismatch(format!(
                "the directory belongs to node.id={stored_node_id}, but this is node.id={node_id}: set node.id={stored_node_id}, \
                 or choose another data directory (log.dirs)"
            ));
        }
        let Some(stored_cluster_id) = entries.get("cluster.id").filter(|id| !id.is_empty()) else {
            return mismatch(
                "cluster.id is missing: restore the file from a backup, or move the directory aside".to_owned(),
            );
        };
        let stored_cluster_id = unescape(stored_cluster_id);
        if let Some(configured) = cluster_id
            && configured != stored_cluster_id
        {
            return mismatch(format!(
                "the directory belongs to cluster {stored_cluster_id}, but cluster {configured} is configured: remove \
                 the cluster id from the configuration, or choose another data directory (log.dirs)"
            ));
        }
        let generation = match entries.get(GENERATION).map(|generation| generation.parse()) {
            None => 0,
            Some(Ok(generation)) => generation,
            Some(Err(_)) => return mismatch(format!("{GENERATION} is not a number: restore the file from a backup")),
        };
        let mut properties =
            MetaProperties { generation, ..MetaProperties::new(stored_cluster_id, node_id, Uuid::ZERO) };
        match entries.get(MEMBER_ID).map(|id| id.parse()).transpose() {
            Ok(member_id) => properties.member_id = member_id,
            Err(_) => return mismatch(format!("{MEMBER_ID} is not a valid id: restore the file from a backup")),
        }
        if let Some(recovery) = entries.get(RECOVERY) {
            match recovery.split_once('.').map(|(count, id)| (count.parse(), id.to_owned())) {
                Some((Ok(count), id)) => properties.recovery = RecoveryId { count, id },
                _ => return mismatch(format!("{RECOVERY} is damaged: restore the file from a backup")),
            }
        }
        if let Some(id) = entries.get("directory.id") {
            match id.parse() {
                Ok(id) => properties.directory_id = id,
                Err(error) => return mismatch(format!("directory.id={id} is not a valid id: {error}")),
            }
        }
        Ok(properties)
    }

    /// Writes the file durably, including `other_keys`.
    fn write(&self, disk: &dyn Disk, path: &Path, other_keys: &BTreeMap<&str, &str>) -> Result<(), RaftError> {
        file_io::write_file(disk, path, self.render(other_keys).as_bytes()).map_err(RaftError::io("write", path))
    }

    fn render(&self, other_keys: &BTreeMap<&str, &str>) -> String {
        let (node_id, directory_id) = (self.node_id.to_string(), self.directory_id.to_string());
        let mut all = other_keys.clone();
        all.insert("version", VERSION);
        all.insert("cluster.id", &self.cluster_id);
        all.insert("node.id", &node_id);
        all.insert("directory.id", &directory_id);
        let RecoveryId { count, id } = &self.recovery;
        let optional = [
            (GENERATION, (self.generation > 0).then(|| self.generation.to_string())),
            (MEMBER_ID, self.member_id.map(|id| id.to_string())),
            (RECOVERY, (*count > 0).then(|| format!("{count}.{id}"))),
        ];
        for (key, value) in &optional {
            all.remove(key);
            all.extend(value.as_deref().map(|value| (*key, value)));
        }
        let mut text = String::new();
        for (key, value) in all {
            writeln!(text, "{key}={value}").expect("writing to a String cannot fail");
        }
        text
    }
}

fn parse(text: &str) -> BTreeMap<&str, &str> {
    text.lines()
        .map(str::trim)
        .filter(|line| !line.starts_with(['#', '!']))
        .filter_map(|line| line.split_once('='))
        .map(|(key, value)| (key.trim(), value.trim()))
        .collect_map()
}

/// Removes escapes. Java writes `=` as `\=` in properties files, and ids in standard base64 end with `=`.
fn unescape(value: &str) -> String {
    value.replace('\\', "")
}

/// Validates a cluster id, which may be user-supplied. It appears in responses and files, so it must be printable
/// ASCII without spaces.
fn check_cluster_id(id: &str) -> Result<&str, RaftError> {
    let is_printable = id.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '#' | '\\'));
    if id.is_empty() || id.len() > 128 || !is_printable {
        let reason = format!("cluster id {id:?} is invalid: use 1 to 128 printable ASCII characters without spaces");
        return Err(RaftError::Config(reason));
    }
    Ok(id)
}

pub(crate) fn random_uuid() -> Result<Uuid, RaftError> {
    loop {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes)
            .map_err(|error| RaftError::Config(format!("failed to generate random bytes: {error}")))?;
        if let Some(id) = Uuid::from_random(bytes) {
            return Ok(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use storage::OsDisk;

    use super::*;

    #[test]
    fn reopened_directory_keeps_its_ids() {
        let dir = tempfile::tempdir().unwrap();
        let first = MetaProperties::open(&OsDisk, dir.path(), 7, None).unwrap();
        assert_eq!(MetaProperties::open(&OsDisk, dir.path(), 7, None).unwrap(), first);
        assert_eq!(MetaProperties::open(&OsDisk, dir.path(), 7, Some(&first.cluster_id)).unwrap(), first);
        let text = fs::read_to_string(dir.path().join(FILE_NAME)).unwrap();
        assert!(text.contains("version=1\n") && text.contains("node.id=7\n"), "{text}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file remains");
    }

    #[test]
    fn wrong_node_or_cluster_id_is_rejected_with_a_remedy() {
        let dir = tempfile::tempdir().unwrap();
        MetaProperties::open(&OsDisk, dir.path(), 1, Some("mine")).unwrap();
        let error = MetaProperties::open(&OsDisk, dir.path(), 2, None).unwrap_err().to_string();
        assert!(error.contains("set node.id=1"), "{error}");
        let error = MetaProperties::open(&OsDisk, dir.path(), 1, Some("yours")).unwrap_err().to_string();
        assert!(error.contains("belongs to cluster mine"), "{error}");
    }

    #[test]
    fn kafka_file_is_read_and_unknown_keys_are_preserved() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE_NAME);
        fs::write(
            &path,
            "#\n#Fri Nov 21 08:00:00 UTC 2025\ncluster.id=4L6g3nShT-eMCtK--X86sw\nextra=1\nnode.id=1\nversion=1\n",
        )
        .unwrap();
        let found = MetaProperties::open(&OsDisk, dir.path(), 1, None).unwrap();
        assert_eq!(found.cluster_id, "4L6g3nShT-eMCtK--X86sw");
        assert!(!found.directory_id.is_zero());
        assert_eq!(MetaProperties::open(&OsDisk, dir.path(), 1, None).unwrap(), found);
        assert!(fs::read_to_string(&path).unwrap().contains("extra=1\n"));
    }

    #[test]
    fn java_escaped_cluster_id_is_unescaped() {
        let dir = tempfile::tempdir().unwrap();
        let text =
            "node.id=1\ndirectory.id=DfWpsRAwWQLThNLeFX60zA\nversion=1\ncluster.id=+9/Ax6o1SkSd+2Hn/2Zq3A\\=\\=\n";
        fs::write(dir.path().join(FILE_NAME), text).unwrap();
        let found = MetaProperties::open(&OsDisk, dir.path(), 1, Some("+9/Ax6o1SkSd+2Hn/2Zq3A==")).unwrap();
        assert_eq!(found.cluster_id, "+9/Ax6o1SkSd+2Hn/2Zq3A==");
    }

    #[test]
    fn invalid_file_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["", "version=0\nbroker.id=1\n", "version=1\nnode.id=1\n", "version=1\ncluster.id=x\nnode.id=one\n"]
        {
            fs::write(dir.path().join(FILE_NAME), text).unwrap();
            let error = MetaProperties::open(&OsDisk, dir.path(), 1, None);
            assert!(matches!(error, Err(RaftError::Mismatch { .. })), "{text:?}: {error:?}");
        }
        assert!(MetaProperties::open(&OsDisk, &dir.path().join("none"), 1, Some("two words")).is_err());
    }
}
