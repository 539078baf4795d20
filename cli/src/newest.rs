//! The newest records of topics, those that fulfil a condition if there is one: from the ends back, as far as it takes.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::ops::Range;
use std::time::Duration;

use client::{Cluster, Consumer, FetchedRecord, Isolation, StartOffset, TopicPartition, list_offsets};

use crate::consume::{ReadArgs, WriteRecord};
use crate::failure::Outcome;
use crate::subscription::Subscription;

/// Offsets of a partition that are looked at in a round: at first no more than are wanted, and more where little is found.
const WINDOW: i64 = 500;
const WINDOW_MAX: i64 = 100_000;
/// After so long it is looked whether anything is still to come.
const WAIT: Duration = Duration::from_millis(20);

/// Lines by the time, the offset and the partition of their records.
type Lines = BTreeMap<(i64, i64, i32), Vec<u8>>;

/// Writes the newest records that count to standard output, the newest first as well as their times tell.
pub(crate) async fn read(cluster: &Cluster, args: &ReadArgs, count: usize, write: WriteRecord<'_>) -> Outcome {
    let (_, partitions) = Subscription::open(cluster, args).await?;
    let first = list_offsets(cluster, &partitions, StartOffset::Earliest).await?;
    let mut ends = list_offsets(cluster, &partitions, StartOffset::Latest).await?;
    let mut consumer = Consumer::new(cluster).isolation(Isolation::ReadCommitted);
    let (mut left, mut width) = (count, WINDOW.min(i64::try_from(count).unwrap_or(WINDOW)));
    let mut out = crate::output::data();
    while left > 0 && !ends.is_empty() {
        let mut found = Lines::new();
        for (place, end) in &mut ends {
            let begin = (*end - width).max(first.get(place).copied().unwrap_or(0));
            let mut take = |record: &FetchedRecord| {
                let mut line = Vec::new();
                if write(&mut line, record)? {
                    found.insert((record.timestamp_ms, record.offset, record.partition), line);
                }
                if found.len() > left {
                    found.pop_first();
                }
                Ok(())
            };
            look(&mut consumer, place, begin..*end, &mut take).await?;
            *end = begin;
        }
        left -= found.len();
        for line in found.values().rev() {
            out.write_all(line)?;
        }
        out.flush()?;
        ends.retain(|place, end| first.get(place).is_some_and(|first| first < end));
        let is_rare = found.len() <= left / 4;
        width = if is_rare { (width * 4).min(WINDOW_MAX) } else { width };
    }
    Ok(())
}

/// Gives out the records of a part of a partition.
async fn look(
    consumer: &mut Consumer,
    place: &TopicPartition,
    part: Range<i64>,
    take: &mut impl FnMut(&FetchedRecord) -> io::Result<()>,
) -> Outcome {
    consumer.assign_at(BTreeMap::from([(place.clone(), part.start)]), Some(StartOffset::Earliest));
    let mut next = part.start;
    while next < part.end {
        next = match consumer.next(WAIT).await? {
            Some(record) if record.offset < part.end => {
                take(&record)?;
                record.offset + 1
            }
            Some(_) => return Ok(()),
            // Nobody sees what follows, as the ends of transactions and what is not committed.
            None if consumer.is_caught_up() => return Ok(()),
            None => consumer.positions().get(place).copied().unwrap_or(part.end),
        };
    }
    Ok(())
}
