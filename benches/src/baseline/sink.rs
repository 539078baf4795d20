//! The flushing sink: the least that a server can do for a durable write. It writes each Produce request with one
//! synchronous, direct write into blocks that are already written, and then responds. It keeps no log.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use protocol::messages::ProduceRequest;
use protocol::messages::produce::{PartitionProduceResponse, ProduceResponse, TopicProduceResponse};
use rustix::fs::OFlags;

/// Direct writes need their position, length and memory aligned to this.
const BLOCK_BYTES: usize = 4096;
/// Writes start within this many bytes, and may continue beyond them.
const RING_BYTES: u64 = 16 << 20;
/// The largest request that the clients send is 1 MiB and its header.
const WRITE_MAX_BYTES: usize = 2 << 20;

/// The file that all connections write to.
pub(crate) struct Sink {
    file: File,
    written_bytes: AtomicU64,
}

impl Sink {
    pub(super) fn create(path: &Path) -> io::Result<Sink> {
        let flags = (OFlags::DIRECT | OFlags::DSYNC).bits().cast_signed();
        let file = File::options().write(true).create(true).truncate(true).custom_flags(flags).open(path)?;
        let (sink, filler, mut buffer) =
            (Sink { file, written_bytes: AtomicU64::new(0) }, vec![1; WRITE_MAX_BYTES], Vec::new());
        for position in (0..=RING_BYTES).step_by(WRITE_MAX_BYTES) {
            sink.file.write_all_at(align(&filler, &mut buffer), position)?;
        }
        Ok(sink)
    }

    /// Makes `request` durable. `buffer` is scratch memory that the connection keeps.
    pub(super) fn write(&self, request: &[u8], buffer: &mut Vec<u8>) -> io::Result<()> {
        if request.len() > WRITE_MAX_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let blocks = align(request, buffer);
        self.file
            .write_all_at(blocks, self.written_bytes.fetch_add(blocks.len() as u64, Ordering::Relaxed) % RING_BYTES)
    }
}

/// Copies `bytes` into whole, aligned blocks of `buffer`.
fn align<'a>(bytes: &[u8], buffer: &'a mut Vec<u8>) -> &'a [u8] {
    let length = bytes.len().next_multiple_of(BLOCK_BYTES);
    buffer.resize(buffer.len().max(length + BLOCK_BYTES), 0);
    let start = buffer.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
    buffer[start..start + bytes.len()].copy_from_slice(bytes);
    &buffer[start..start + length]
}

/// Acknowledges every partition at offset 0.
pub(super) fn acknowledge(request: ProduceRequest) -> ProduceResponse {
    let topics = request.topic_data.into_iter().map(|topic| {
        let indexes = topic.partition_data.iter().map(|partition| partition.index);
        let partition_responses =
            indexes.map(|index| PartitionProduceResponse { index, ..Default::default() }).collect();
        TopicProduceResponse { name: topic.name, partition_responses, ..Default::default() }
    });
    ProduceResponse { responses: topics.collect(), ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_overwrite_blocks_and_never_extend_the_file() {
        let directory = tempfile::tempdir_in(crate::cargo_build::target_dir()).unwrap();
        let (path, mut buffer) = (directory.path().join("ring"), Vec::new());
        let sink = Sink::create(&path).unwrap();
        let length = std::fs::metadata(&path).unwrap().len();
        sink.write(b"first", &mut buffer).unwrap();
        sink.write(b"second", &mut buffer).unwrap();
        let written = std::fs::read(&path).unwrap();
        assert!(written.starts_with(b"first") && written[BLOCK_BYTES..].starts_with(b"second"));
        (0..10).for_each(|_| sink.write(&vec![0; WRITE_MAX_BYTES], &mut buffer).unwrap());
        assert_eq!(std::fs::metadata(&path).unwrap().len(), length);
    }
}
