//! Keeps two partitions from sharing a directory on a file system that ignores case, as those of macOS and Windows do.
//!
//! There, `orders-0` would find the directory of `Orders-0`, take it for that of a deleted topic, and remove it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;

use super::LogDir;
use crate::mutex::lock;
use crate::{StorageError, TopicPartition};

/// The partition that uses each directory name, by the name in lower case.
#[derive(Debug, Default)]
pub(super) struct NameClaims(Mutex<BTreeMap<String, TopicPartition>>);

impl LogDir {
    /// Whether the file system takes names that differ only in case for the same.
    pub fn ignores_case(&self) -> bool {
        self.name_claims.is_some()
    }

    pub(super) fn claim_existing_names(&self) -> Result<(), StorageError> {
        if !self.ignores_case() {
            return Ok(());
        }
        self.partitions()?.iter().try_for_each(|found| self.claim_name(&found.partition))
    }

    /// Fails if another partition uses this one's directory.
    pub(super) fn claim_name(&self, partition: &TopicPartition) -> Result<(), StorageError> {
        let Some(mut claims) = self.name_claims.as_ref().map(|claims| lock(&claims.0)) else { return Ok(()) };
        let owner = claims.entry(folded_name(partition)).or_insert_with(|| partition.clone());
        if owner == partition {
            return Ok(());
        }
        let reason =
            format!("the file system ignores case, so it is the directory of {owner}; delete one of the topics");
        Err(StorageError::io("use", &self.partition_dir(partition))(io::Error::other(reason)))
    }

    pub(super) fn release_name(&self, partition: &TopicPartition) {
        let Some(mut claims) = self.name_claims.as_ref().map(|claims| lock(&claims.0)) else { return };
        let name = folded_name(partition);
        if claims.get(&name) == Some(partition) {
            claims.remove(&name);
        }
    }
}

fn folded_name(partition: &TopicPartition) -> String {
    partition.to_string().to_ascii_lowercase()
}
