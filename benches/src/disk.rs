//! Raw disk baseline: writes the workload's batches directly to files, flushing as rarely as its in-flight requests
//! allow.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use client::Acks;
use load::{ProducerSettings, RunLength, Workload};
use protocol::records::BatchBuilder;

use crate::measure::{Measure, Numbers};

/// Whether the workload is disk-bound: unthrottled acks=all producers and no consumers.
pub(crate) fn is_limit_of(workload: &Workload) -> bool {
    let is_flat_out = workload.produce.as_ref().is_some_and(|from| from.acks == Acks::All && from.rate.is_none());
    is_flat_out && workload.consume.is_none()
}

/// The write pattern of the producers.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Writing {
    files: usize,
    /// Batches written to a file between two flushes.
    batches: usize,
    batch_bytes: usize,
}

impl Writing {
    /// Assumes that all in-flight batches are written concurrently.
    fn of(workload: &Workload) -> Option<Writing> {
        let (produce, create) = (workload.produce.as_ref()?, workload.topics.create.as_ref()?);
        let in_flight = produce.connections * produce.in_flight;
        let files = in_flight.min(create.partitions.unsigned_abs() as usize).max(1);
        Some(Writing { files, batches: in_flight / files, batch_bytes: full_batch_bytes(produce) })
    }
}

/// Returns the size of a real full batch, which is not page-aligned. Aligned writes use larger pages and are about a
/// sixth faster.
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
pub(crate) async fn measure(directory: &Path, workload: &Workload) -> io::Result<Numbers> {
    let (Some(writing), RunLength::Time(length)) = (Writing::of(workload), workload.length) else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    let files = tempfile::tempdir_in(directory)?;
    let warmup = workload.warmup;
    let written = tokio::task::spawn_blocking(move || write_all(files.path(), writing, warmup, length)).await??;
    let seconds = length.as_secs_f64();
    let batches = written as f64 / writing.batch_bytes as f64;
    Ok(Numbers::from([
        (Measure::MbPerSecond, written as f64 / 1e6 / seconds),
        (Measure::RequestsPerSecond, batches / seconds),
    ]))
}

/// Returns the bytes flushed within `length` after the warm-up.
fn write_all(directory: &Path, writing: Writing, warmup: Duration, length: Duration) -> io::Result<u64> {
    let from = Instant::now() + warmup;
    let until = from + length;
    std::thread::scope(|scope| {
        let writers: Vec<_> = (0..writing.files)
            .map(|number| directory.join(number.to_string()))
            .map(|path| scope.spawn(move || write_one(&path, writing, from, until)))
            .collect();
        let written =
            writers.into_iter().map(|writer| writer.join().unwrap_or_else(|_| Err(io::ErrorKind::Other.into())));
        written.sum()
    })
}

fn write_one(path: &Path, writing: Writing, from: Instant, until: Instant) -> io::Result<u64> {
    let mut file = File::create(path)?;
    let batch = vec![b'x'; writing.batch_bytes];
    let mut written = 0;
    loop {
        for _ in 0..writing.batches {
            file.write_all(&batch)?;
        }
        file.sync_data()?;
        let now = Instant::now();
        if now >= until {
            return Ok(written);
        }
        if now >= from {
            written += (writing.batches * writing.batch_bytes) as u64;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workloads::{self, Kind};

    #[test]
    fn all_that_is_in_flight_is_written_between_two_flushes() {
        let of = |name: &str| {
            let row = workloads::rows(1.0).into_iter().find(|row| row.name == name).unwrap();
            let Kind::Load(workload) = row.kind else { panic!("{name} is no load") };
            (is_limit_of(&workload), Writing::of(&workload).unwrap())
        };
        let batch_bytes = 61 + 63 * 1033;
        assert_eq!(of(workloads::DURABLE_1), (true, Writing { files: 5, batches: 1, batch_bytes }));
        assert_eq!(of(workloads::DURABLE_16), (true, Writing { files: 12, batches: 6, batch_bytes }));
        assert!(!of(workloads::LARGE).0 && !of(workloads::PACED).0);
    }

    #[tokio::test]
    async fn what_the_disk_takes_is_counted() {
        let directory = tempfile::tempdir().unwrap();
        let row = workloads::rows(0.1).into_iter().find(|row| row.name == workloads::DURABLE_1).unwrap();
        let Kind::Load(workload) = row.kind else { panic!("no load") };
        let numbers = measure(directory.path(), &workload).await.unwrap();
        assert!(numbers[&Measure::MbPerSecond] > 0.0, "{numbers:?}");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "nothing stays");
    }
}
