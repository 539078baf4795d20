//! `ottla backup verify`: reads everything that a restore point refers to.

use archive::{Archive, BlockStream, PointKey, format_time};
use client::health::size;
use protocol::records::batches;

use super::progress::Progress;
use crate::error::{Failure, Outcome};
use crate::terminal_output::print_line;

/// Small, because the command may run in a broker's container.
const READ_AHEAD_BYTES: usize = 6 << 20;

pub(super) async fn run(archive: &Archive, key: &PointKey) -> Outcome {
    let point = archive.point(&key.to_string()).await?;
    let names = archive.topic_names(&point).await?;
    let mut progress = Progress::new(format!("of about {} verified", size(point.size_bytes)));
    let (mut bytes, mut records, mut is_damaged) = (0, 0, false);
    for partition in archive.partitions(&point).await? {
        let Some(topic) = names.get(&partition.partition.topic_id) else { continue };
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
    }
    let count = |count: i64, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let (topics, records) = (count(names.len() as i64, "topic"), count(records, "record"));
    print_line(&format!("{name} is intact: {topics}, {records}, {}", size(bytes)))
}
