//! `ottla backup verify`: reads everything that a restore point refers to.

use std::collections::BTreeSet;

use archive::{Archive, BlockStream, Coverage, PointKey, format_time};
use client::health::size;
use protocol::records::batches;

use super::progress::Progress;
use crate::error::{Failure, Outcome};
use crate::terminal_output::print_line;

/// Small, because the command may run in a broker's container.
const READ_AHEAD_BYTES: usize = 4 << 20;

pub(super) async fn run(archive: &Archive, key: &PointKey) -> Outcome {
    let archive = &archive.reading_ahead(READ_AHEAD_BYTES);
    let point = archive.point(&key.to_string()).await?;
    let names = archive.topic_names(&point).await?;
    let mut progress = Progress::new(format!("of about {} verified", size(point.size_bytes)));
    let (mut bytes, mut records, mut is_damaged, mut excluded) = (0, 0, false, BTreeSet::new());
    for partition in archive.partitions(&point).await? {
        let Some(topic) = names.get(&partition.partition.topic_id) else { continue };
        if partition.coverage == Coverage::Excluded && excluded.insert(topic) {
            eprintln!("topic {topic} is excluded from the backup");
        }
        let mut blocks = BlockStream::new(archive, &partition, partition.start_offset, READ_AHEAD_BYTES);
        while let Some((offsets, block)) = blocks.next().await {
            let problem = match block {
                Ok(block) if batches(&block.batches).flatten().all(|batch| batch.is_crc_valid()) => {
                    let data = batches(&block.batches).flatten().filter(|batch| !batch.is_control());
                    records += data.map(|batch| i64::from(batch.record_count())).sum::<i64>();
                    bytes += block.batches.len() as u64;
                    progress.update(bytes);
                    continue;
                }
                Ok(_) => "a batch has the wrong checksum".to_owned(),
                Err(error) if error.is_damage() => error.to_string(),
                Err(error) => return Err(Failure::Input(format!("the verification is incomplete: {error}"))),
            };
            is_damaged = true;
            let (index, first, last) = (partition.partition.partition, offsets.start, offsets.end - 1);
            print_line(&format!("{topic}-{index}, offsets {first} to {last}: {problem}"))?;
        }
    }
    let name = format!("restore point {} of generation {}", format_time(key.time_ms), key.generation);
    if is_damaged {
        return Err(Failure::Input(format!(
            "{name} is damaged\n  put the objects back, or run `ottla backup now --full` to upload the local logs again"
        )));
    } else if let Some(lacks) = &point.lacks {
        return Err(Failure::Input(format!(
            "{name} lacks the newest records of {lacks}, which were unavailable\n  `ottla backup list --points` shows the \
             complete ones"
        )));
    }
    let keys = archive.used_keys();
    if keys.iter().any(Option::is_some) {
        let names: Vec<_> = keys.iter().map(|key| key.map_or("none".to_owned(), |id| id.to_string())).collect();
        eprintln!("encryption keys in use: {}", names.join(", "));
    }
    let count = |count: i64, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let (topics, records) = (count(names.len() as i64, "topic"), count(records, "record"));
    print_line(&format!("{name} is intact: {topics}, {records}, {}", size(bytes)))
}
