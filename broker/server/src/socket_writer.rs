//! Writes to a socket, with vectored writes from memory or `sendfile` from the page cache.

use std::collections::VecDeque;
use std::future::{Future, ready};
use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use foundation::instruments::ListenerTraffic;
use storage::{FileLocation, file_location};
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::task::spawn_blocking;

/// Chunks per system call; Linux allows up to 1024.
pub(super) const MAX_SLICES: usize = 64;
/// The minimum size of a chunk that is checked for being part of a mapped file, and so sendable with `sendfile`. The
/// log never returns a smaller memory-mapped range.
pub(super) const FILE_MIN_BYTES: usize = 4096;

/// The write half of a connection.
pub(crate) trait WriteHalf {
    /// Writes a prefix of the non-empty `chunks` once the socket is writable, and returns the byte count. Cancel-safe.
    ///
    /// # Errors
    /// A socket or disk error.
    fn send(&mut self, chunks: &VecDeque<Bytes>) -> impl Future<Output = io::Result<usize>> + Send;

    /// As [`WriteHalf::send`] for one chunk in memory, but the kernel appends no later bytes to it. It checks the limit on
    /// unsent bytes only before it starts a new buffer, which may otherwise grow to 64 KiB.
    fn send_separately(&mut self, chunks: &VecDeque<Bytes>) -> impl Future<Output = io::Result<usize>> + Send {
        self.send(chunks)
    }

    /// Sets how many unsent bytes the kernel queues.
    fn limit_unsent(&self, _bytes: u32) {}

    /// Reports a request that arrived after all earlier responses were written.
    fn on_client_reading(&mut self) {}

    /// Ends the stream; nothing more is sent.
    fn finish(&mut self) -> impl Future<Output = ()> + Send {
        ready(())
    }
}

impl WriteHalf for OwnedWriteHalf {
    /// Sends file-backed chunks without copying them through this process.
    async fn send(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        let mut slices = [IoSlice::new(&[]); MAX_SLICES];
        let (mut count, mut file_part) = (0, None);
        for (slice, chunk) in slices.iter_mut().zip(chunks) {
            if chunk.len() >= FILE_MIN_BYTES {
                file_part = file_location(chunk).map(|part| (part, chunk.len()));
            }
            if file_part.is_some() {
                break;
            }
            *slice = IoSlice::new(chunk);
            count += 1;
        }
        let memory = &slices[..count];
        match file_part {
            None => self.write_vectored(memory).await,
            Some((part, length)) if memory.is_empty() => {
                let stream: &TcpStream = (*self).as_ref();
                stream.async_io(Interest::WRITABLE, || send_part(stream, &part, length)).await
            }
            // A file chunk follows. The preceding bytes may share a packet with it.
            Some(_) => {
                let stream: &TcpStream = (*self).as_ref();
                stream.async_io(Interest::WRITABLE, || platform::send_with_more(stream.as_fd(), memory)).await
            }
        }
    }

    async fn send_separately(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        let (stream, slices): (&TcpStream, _) =
            ((*self).as_ref(), [IoSlice::new(chunks.front().map_or(&[], |chunk| chunk))]);
        stream.async_io(Interest::WRITABLE, || platform::send_separately(stream.as_fd(), &slices)).await
    }

    fn limit_unsent(&self, bytes: u32) {
        let stream: &TcpStream = self.as_ref();
        platform::limit_unsent(stream.as_fd(), bytes);
    }
}

/// A socket that counts outgoing bytes, before encryption.
pub(crate) struct CountedSocket<S> {
    pub socket: S,
    pub traffic: Arc<ListenerTraffic>,
}

impl<S: WriteHalf + Send> WriteHalf for CountedSocket<S> {
    async fn send(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        let sent = self.socket.send(chunks).await?;
        self.traffic.outgoing_bytes.add(sent as u64);
        Ok(sent)
    }

    fn on_client_reading(&mut self) {
        self.socket.on_client_reading();
    }

    async fn finish(&mut self) {
        self.socket.finish().await;
    }
}

/// Reads the start of a file part into `buffer`. The data is normally still in the page cache; otherwise the
/// read moves to a blocking thread.
pub(super) async fn read_file_part(part: FileLocation, mut buffer: Box<[u8]>, length: usize) -> io::Result<Box<[u8]>> {
    if platform::read_cached(&part.file, &mut buffer[..length], part.position).is_ok() {
        return Ok(buffer);
    }
    let reading = spawn_blocking(move || {
        let result = part.file.read_exact_at(&mut buffer[..length], part.position);
        result.inspect_err(|error| part.report_send_error(error)).map(|()| buffer)
    });
    reading.await.map_err(io::Error::other)?
}

fn send_part(socket: impl AsFd, part: &FileLocation, length: usize) -> io::Result<usize> {
    match platform::send_file(socket.as_fd(), &part.file, part.position, length) {
        // The file is shorter than the log expects.
        Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
        sent => sent.inspect_err(|error| part.report_send_error(error)),
    }
}

#[cfg(test)]
impl WriteHalf for tokio::io::DuplexStream {
    async fn send(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        match chunks.front() {
            Some(chunk) => self.write(chunk).await,
            None => Ok(0),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use protocol::Uuid;
    use protocol::records::BatchBuilder;
    use storage::{AppendOrigin, LogConfig, LogDir, OsDisk, SharedLimits, TopicPartition};
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    /// Returns file-backed batches from a log with no tail cache.
    pub(crate) fn file_backed_chunks(path: &std::path::Path) -> Vec<Bytes> {
        let limits = SharedLimits { tail_cache_bytes: 0, ..SharedLimits::default() };
        let dir = LogDir::open(Arc::new(OsDisk), path, limits).unwrap();
        let partition = TopicPartition { topic: "t".into(), index: 0 };
        let config = LogConfig { timestamp_after_max_ms: None, ..LogConfig::default() };
        let log = dir.open_log(&partition, Uuid::from_random([1; 16]).unwrap(), config).unwrap();
        for value in 0..20 {
            let mut batch = BatchBuilder::new(0);
            batch.append(0, None, Some(&vec![value; 100_000]), &[]);
            log.append_as_leader(batch.build().freeze(), 0, AppendOrigin::Client, 0).unwrap();
        }
        (0..20)
            .flat_map(|offset| log.read_zero_copy(offset, 300_000, i64::MAX, true).unwrap().records.chunks().to_vec())
            .collect()
    }

    pub(crate) async fn send_all(writer: &mut impl WriteHalf, mut chunks: VecDeque<Bytes>) {
        while let Some(front) = chunks.front() {
            let total: usize = chunks.iter().map(Bytes::len).sum();
            let mut sent = writer.send(&chunks).await.unwrap();
            assert!(sent > 0 && sent <= total && !front.is_empty());
            while let Some(front) = chunks.front_mut().filter(|_| sent > 0) {
                let taken = sent.min(front.len());
                sent -= taken;
                bytes::Buf::advance(front, taken);
                if front.is_empty() {
                    chunks.pop_front();
                }
            }
        }
    }

    #[tokio::test]
    async fn file_and_memory_chunks_arrive_in_order() {
        let path = tempfile::tempdir().unwrap();
        let mut chunks: VecDeque<Bytes> = VecDeque::new();
        for window in file_backed_chunks(path.path()) {
            assert!(file_location(&window).is_some());
            chunks.extend([Bytes::from_static(b"head"), window, Bytes::from_static(b"tail")]);
        }
        let expected = chunks.make_contiguous().concat();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (_reader, mut writer) = listener.accept().await.unwrap().0.into_split();
        let sending = tokio::spawn(async move { send_all(&mut writer, chunks).await });
        let mut arrived = Vec::new();
        client.read_to_end(&mut arrived).await.unwrap();
        sending.await.unwrap();
        assert!(arrived == expected);
    }
}
