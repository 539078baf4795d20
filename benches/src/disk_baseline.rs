//! Raw disk baseline: writes the workload's batches directly to files, flushing as rarely as its in-flight requests
//! allow.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use client::Acks;
use loadgen::{ProducerSettings, RunLength, Workload};
use protocol::records::BatchBuilder;

use crate::metrics::{Measurements, Metric};

/// Whether the workload is disk-bound: unthrottled acks=all producers and no consumers.
pub(crate) fn is_disk_bound(workload: &Workload) -> bool {
    let is_unthrottled =
        workload.produce.as_ref().is_some_and(|produce| produce.acks == Acks::All && produce.rate.is_none());
    is_unthrottled && workload.consume.is_none()
}

/// The write pattern of the producers.
#[derive(Clone, Copy, Debug, PartialEq)]
struct WritePattern {
    files: usize,
    /// Batches written to a file between two flushes.
    batches_per_flush: usize,
    batch_bytes: usize,
}

impl WritePattern {
    /// Derives the write pattern from the workload's producers, assuming that all in-flight batches are written
    /// concurrently.
    fn for_workload(workload: &Workload) -> Option<WritePattern> {
        let (produce, create) = (workload.produce.as_ref()?, workload.topics.create.as_ref()?);
        let in_flight = produce.connections * produce.in_flight;
        let files = in_flight.min(create.partitions.unsigned_abs() as usize).max(1);
        Some(WritePattern { files, batches_per_flush: in_flight / files, batch_bytes: full_batch_bytes(produce) })
    }
}

/// Returns the exact size of a full encoded batch, which is not page-aligned. A round size would overstate the disk's
/// speed: aligned writes use larger pages and are about a sixth faster.
fn full_batch_bytes(produce: &ProducerSettings) -> usize {
    let value = vec![0; produce.values.bytes()];
    let mut batch = BatchBuilder::new(0);
    while batch.is_empty() || batch.size_estimate() + value.len() < produce.batch_bytes {
        batch.append(0, None, Some(&value), &[]);
    }
    batch.build().len()
}

/// Writes batches to files in `directory` for the duration of the workload.
///
/// # Errors
/// I/O errors, or `InvalidInput` unless this is a timed produce workload that creates its topic.
pub(crate) async fn measure(directory: &Path, workload: &Workload) -> io::Result<Measurements> {
    let (Some(pattern), RunLength::Time(duration)) = (WritePattern::for_workload(workload), workload.length) else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    let scratch_dir = tempfile::tempdir_in(directory)?;
    let warmup = workload.warmup;
    let written =
        tokio::task::spawn_blocking(move || write_all(scratch_dir.path(), pattern, warmup, duration)).await??;
    let seconds = duration.as_secs_f64();
    let batches = written as f64 / pattern.batch_bytes as f64;
    Ok(Measurements::from([
        (Metric::MbPerSecond, written as f64 / 1e6 / seconds),
        (Metric::RequestsPerSecond, batches / seconds),
    ]))
}

/// Returns the bytes flushed within `duration` after the warm-up.
fn write_all(directory: &Path, pattern: WritePattern, warmup: Duration, duration: Duration) -> io::Result<u64> {
    let from = Instant::now() + warmup;
    let until = from + duration;
    std::thread::scope(|scope| {
        let writers: Vec<_> = (0..pattern.files)
            .map(|number| directory.join(number.to_string()))
            .map(|path| scope.spawn(move || write_file(&path, pattern, from, until)))
            .collect();
        let written =
            writers.into_iter().map(|writer| writer.join().unwrap_or_else(|_| Err(io::ErrorKind::Other.into())));
        written.sum()
    })
}

fn write_file(path: &Path, pattern: WritePattern, from: Instant, until: Instant) -> io::Result<u64> {
    let mut file = File::create(path)?;
    let batch = vec![b'x'; pattern.batch_bytes];
    let (mut written, mut started) = (0, Instant::now().min(from));
    while started < until {
        for _ in 0..pattern.batches_per_flush {
            file.write_all(&batch)?;
        }
        file.sync_data()?;
        let now = Instant::now();
        // A flush counts by the share of its time that was measured, so that a single slow one does not count as nothing.
        let share = now.min(until).saturating_duration_since(started.max(from)).div_duration_f64(now - started);
        written += ((pattern.batches_per_flush * pattern.batch_bytes) as f64 * share).ceil() as u64;
        started = now;
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workloads::{self, Kind};

    #[test]
    fn in_flight_batches_are_written_between_two_flushes() {
        let pattern_of = |name: &str| {
            let benchmark = workloads::benchmarks(1.0).into_iter().find(|benchmark| benchmark.name == name).unwrap();
            let Kind::Load(workload) = benchmark.kind else { panic!("{name} is not a load benchmark") };
            (is_disk_bound(&workload), WritePattern::for_workload(&workload).unwrap())
        };
        let batch_bytes = 61 + 63 * 1033;
        assert_eq!(
            pattern_of(workloads::DURABLE_1_PRODUCER),
            (true, WritePattern { files: 5, batches_per_flush: 1, batch_bytes })
        );
        assert_eq!(
            pattern_of(workloads::DURABLE_16_PRODUCERS),
            (true, WritePattern { files: 12, batches_per_flush: 6, batch_bytes })
        );
        assert!(!pattern_of(workloads::LARGE_BATCHES).0 && !pattern_of(workloads::PACED).0);
    }

    #[tokio::test]
    async fn disk_throughput_is_measured_and_files_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let benchmark = workloads::benchmarks(0.1)
            .into_iter()
            .find(|benchmark| benchmark.name == workloads::DURABLE_1_PRODUCER)
            .unwrap();
        let Kind::Load(workload) = benchmark.kind else { panic!("not a load benchmark") };
        let measurements = measure(directory.path(), &workload).await.unwrap();
        assert!(measurements[&Metric::MbPerSecond] > 0.0, "{measurements:?}");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "all files are removed");
    }
}
