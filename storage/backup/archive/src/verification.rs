//! Reads everything that a restore point refers to.

use std::collections::BTreeSet;
use std::ops::Range;

use protocol::messages::backup::{BackupRequest, DamagedOffset};
use protocol::records::batches;

use crate::audit::Suspect;
use crate::error::ArchiveError;
use crate::key_id::KeyId;
use crate::keys::PointKey;
use crate::point::Coverage;
use crate::reader::BlockStream;
use crate::store::Archive;

/// Small, because a verification may run in a broker or its container.
const READ_AHEAD_BYTES: usize = 4 << 20;

/// The progress and the result of [`Archive::verify`].
#[derive(Debug, Default)]
pub struct Verification {
    /// About how much there is to read.
    pub total_bytes: u64,
    /// What was found intact.
    pub bytes: u64,
    pub records: i64,
    pub topic_count: usize,
    pub damaged_blocks: usize,
    /// Some of the damaged blocks, for the cluster to confirm and repair. One per partition is enough for that.
    pub suspects: Vec<Suspect>,
    pub excluded_topics: BTreeSet<String>,
    /// The partitions that were unavailable when the point was taken.
    pub lacks: Option<String>,
    /// `None` stands for objects that are not encrypted.
    pub keys: BTreeSet<Option<KeyId>>,
}

/// The request that tells a cluster what a verification of `point` has found.
pub fn damage_report(point: &PointKey, suspects: &[Suspect]) -> BackupRequest {
    let offset = |Suspect { partition, offset }: &Suspect| DamagedOffset {
        topic_id: partition.topic_id,
        partition: partition.partition,
        offset: *offset,
    };
    BackupRequest {
        damaged_point: point.to_string(),
        damaged_offsets: suspects.iter().map(offset).collect(),
        ..Default::default()
    }
}

/// Records that are missing or corrupt.
#[derive(Debug)]
pub struct DamagedRecords<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub offsets: Range<i64>,
    pub problem: String,
}

impl Archive {
    /// Downloads and checks a restore point, and calls `on_block` after each block.
    ///
    /// # Errors
    /// If the bucket fails, or the point itself is damaged.
    pub async fn verify(
        &self,
        key: &PointKey,
        mut on_block: impl FnMut(&Verification, Option<DamagedRecords<'_>>),
    ) -> Result<Verification, ArchiveError> {
        // A cached manifest would hide the loss of its object.
        let archive = &self.with_empty_cache().reading_ahead(READ_AHEAD_BYTES);
        let point = archive.point(&key.to_string()).await?;
        let names = archive.topic_names(&point).await?;
        let mut found = Verification { total_bytes: point.size_bytes, topic_count: names.len(), ..Default::default() };
        for partition in archive.partitions(&point).await? {
            let Some(topic) = names.get(&partition.partition.topic_id) else { continue };
            if partition.coverage == Coverage::Excluded {
                found.excluded_topics.insert(topic.clone());
            }
            let mut blocks = BlockStream::new(archive, &partition, partition.start_offset, READ_AHEAD_BYTES);
            while let Some((offsets, block)) = blocks.next().await {
                let problem = match block {
                    Ok(block) if batches(&block.batches).flatten().all(|batch| batch.is_crc_valid()) => {
                        let data = batches(&block.batches).flatten().filter(|batch| !batch.is_control());
                        found.records += data.map(|batch| i64::from(batch.record_count())).sum::<i64>();
                        found.bytes += block.batches.len() as u64;
                        None
                    }
                    Ok(_) => Some("a batch has the wrong checksum".to_owned()),
                    Err(error) if error.is_damage() => Some(error.to_string()),
                    Err(error) => return Err(error),
                };
                found.damaged_blocks += usize::from(problem.is_some());
                let is_known = found.suspects.last().is_some_and(|last| last.partition == partition.partition);
                if problem.is_some() && !is_known && found.suspects.len() < Suspect::COUNT_MAX {
                    found.suspects.push(Suspect { partition: partition.partition, offset: offsets.start });
                }
                let partition = partition.partition.partition;
                on_block(&found, problem.map(|problem| DamagedRecords { topic, partition, offsets, problem }));
            }
        }
        Ok(Verification { lacks: point.lacks, keys: archive.used_keys(), ..found })
    }
}
