//! Measures restart time after a kill as the data size grows.
//!
//! The logs are written directly as sparse files with all-zero record values, so they take almost no disk space or
//! time.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

use client::{Acks, Cluster, Producer};
use protocol::records::{BatchBuilder, Codec, patch};

use crate::contender::{Contender, RunningServer};
use crate::load_builders::TOPIC_NAME;
use crate::metrics::{Measurements, Metric};
use crate::usage::now_seconds;
use crate::{BenchResult, scale_benchmarks};

const PARTITIONS: i32 = 10;
/// Value size of the single record in each batch.
const VALUE_BYTES: usize = 10_000_000;
/// The number of batches per segment, which makes each segment 1 GB.
const SEGMENT_BATCHES: i64 = 100;
/// The length of the start of a batch that holds all its non-zero bytes. The rest can be a hole in a sparse file.
const HEAD_BYTES: usize = 128;

/// Measures the time from restarting a killed broker with `gigabytes` of logs until every partition has acknowledged a
/// record.
pub(crate) async fn measure(
    contender: Contender,
    gigabytes: u32,
    scratch: &Path,
    ottla: &Path,
) -> BenchResult<Measurements> {
    let directory = tempfile::tempdir_in(scratch)?;
    let start = || contender.start(directory.path(), ottla, None);
    let server = start()?;
    scale_benchmarks::create_topic(&Cluster::connect(&server.bootstrap, "benches").await?, TOPIC_NAME, PARTITIONS)
        .await?;
    produce_to_all_and_kill(server, 0).await?;
    let batches = i64::from(gigabytes) * SEGMENT_BATCHES / i64::from(PARTITIONS);
    write_logs(&directory.path().join("data"), batches)?;
    produce_to_all_and_kill(start()?, batches).await?;
    let started = Instant::now();
    let acknowledged = produce_to_all_and_kill(start()?, batches + 1).await?;
    Ok(Measurements::from([(Metric::Seconds, (acknowledged - started).as_secs_f64())]))
}

/// Produces one record to each partition, checks that it gets `offset`, and kills the broker. Returns the time of the
/// last acknowledgement.
async fn produce_to_all_and_kill(server: RunningServer, offset: i64) -> BenchResult<Instant> {
    let cluster = Cluster::connect(&server.bootstrap, "benches").await?;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let records = [scale_benchmarks::record(100)];
    for partition in 0..PARTITIONS {
        let base_offset = producer.send(TOPIC_NAME, partition, &records).await?.base_offset;
        if base_offset != offset {
            return Err(format!("partition {partition} resumed at offset {base_offset}, expected {offset}").into());
        }
    }
    Ok(Instant::now())
}

/// Replaces each partition's log with `batches` batches in Kafka's format, checkpointed as flushed.
fn write_logs(data: &Path, batches: i64) -> io::Result<()> {
    let timestamp_ms = i64::try_from(now_seconds() * 1000).unwrap_or_default();
    let mut builder = BatchBuilder::new(0);
    builder.append(timestamp_ms, None, Some(&vec![0; VALUE_BYTES]), &[]);
    let mut batch = builder.build();
    patch::set_partition_leader_epoch(&mut batch, 0);
    let mut checkpoint = format!("0\n{PARTITIONS}\n");
    for partition in 0..PARTITIONS {
        let log = data.join(format!("{TOPIC_NAME}-{partition}"));
        for entry in fs::read_dir(&log)? {
            let path = entry?.path();
            if !path.ends_with("partition.metadata") {
                fs::remove_file(path)?;
            }
        }
        for base in (0..batches).step_by(SEGMENT_BATCHES as usize) {
            write_segment(&log, base..batches.min(base + SEGMENT_BATCHES), &mut batch, timestamp_ms)?;
        }
        File::create(log.join(format!("{batches:020}.log")))?;
        let no_producers = 0_i32.to_be_bytes();
        let snapshot = [&1_i16.to_be_bytes()[..], &crc32c::crc32c(&no_producers).to_be_bytes(), &no_producers];
        fs::write(log.join(format!("{batches:020}.snapshot")), snapshot.concat())?;
        fs::write(log.join("leader-epoch-checkpoint"), "0\n1\n0 0\n")?;
        checkpoint.push_str(&format!("{TOPIC_NAME} {partition} {batches}\n"));
    }
    fs::write(data.join("recovery-point-offset-checkpoint"), checkpoint)?;
    // Empty the broker's partition inventory file, because it holds checksums of the files that were just replaced.
    fs::write(data.join("ottla-partition-inventory"), "")?;
    rustix::fs::sync();
    Ok(())
}

fn write_segment(log: &Path, offsets: std::ops::Range<i64>, batch: &mut [u8], timestamp_ms: i64) -> io::Result<()> {
    let path = |suffix: &str| log.join(format!("{:020}.{suffix}", offsets.start));
    let file = File::create(path("log"))?;
    let (mut index, mut position) = (Vec::new(), 0);
    for (relative, offset) in (0_u32..).zip(offsets.clone()) {
        patch::set_base_offset(batch, offset);
        file.write_all_at(&batch[..HEAD_BYTES], u64::from(position))?;
        if relative > 0 {
            index.extend([relative, position].map(u32::to_be_bytes).as_flattened());
        }
        position += batch.len() as u32;
    }
    file.set_len(position.into())?;
    fs::write(path("index"), index)?;
    fs::write(path("timeindex"), [&timestamp_ms.to_be_bytes()[..], &[0; 4]].concat())
}
