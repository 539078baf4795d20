//! Bounds the memory that the kernel holds for slow readers, which counts against a container's limit too.
//!
//! A socket's queue pins the page cache that `sendfile` gave it, or holds a copy of the bytes, until the client has read
//! them. A connection therefore needs a permit to send a large response at full speed, and keeps it until the next request
//! shows that the client is reading. Without a permit it sends small copies, and lets the kernel queue only a few of them.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use config::BrokerConfig;
use foundation::memory::{ByteBudget, BytePermit};
use storage::file_location;

use super::socket_writer::{WriteHalf, read_file_part};

/// Output up to this size needs no permit. The log never returns so little as a file range.
const FREE_BYTES: usize = 16 << 10;
/// What the queues of both ends are assumed to hold at most for a client that has stopped reading.
const QUEUED_MAX_BYTES: usize = 1 << 20;
/// The size of a write without a permit. It is part of a connection's fixed cost.
const PIECE_BYTES: usize = 4 << 10;

/// The value of TCP_NOTSENT_LOWAT for `socket.send.buffer.bytes`; 0 selects the system's default. SO_SNDBUF would limit
/// in-flight data too, which halves the throughput with many consumers.
pub(super) fn unsent_max_bytes(config: &BrokerConfig) -> u32 {
    config.socket_send_buffer_bytes.map_or(0, |bytes| bytes.saturating_mul(2))
}

/// A socket that sends large responses at full speed only while it has a permit.
pub(super) struct BudgetedSocket<S> {
    socket: S,
    /// `None` if there is no budget.
    permit: Option<BytePermit>,
    unsent_max_bytes: u32,
    is_restricted: bool,
}

impl<S> BudgetedSocket<S> {
    pub(super) fn new(socket: S, budget: Option<&Arc<ByteBudget>>, unsent_max_bytes: u32) -> BudgetedSocket<S> {
        BudgetedSocket {
            socket,
            permit: budget.cloned().map(BytePermit::empty),
            unsent_max_bytes,
            is_restricted: false,
        }
    }
}

impl<S: WriteHalf + Send> WriteHalf for BudgetedSocket<S> {
    async fn send(&mut self, chunks: &VecDeque<Bytes>) -> io::Result<usize> {
        let Some(permit) = &mut self.permit else { return self.socket.send(chunks).await };
        let bytes = chunks.iter().map(Bytes::len).sum::<usize>().min(QUEUED_MAX_BYTES);
        let is_restricted = if bytes > FREE_BYTES { !permit.try_grow_to(bytes) } else { self.is_restricted };
        if std::mem::replace(&mut self.is_restricted, is_restricted) != is_restricted {
            self.socket.limit_unsent(if is_restricted { 2 * PIECE_BYTES as u32 } else { self.unsent_max_bytes });
        }
        match chunks.front().filter(|_| is_restricted) {
            None => self.socket.send(chunks).await,
            // Boxed, so that the rare case does not enlarge every connection's future.
            Some(chunk) => Box::pin(send_piece(&mut self.socket, chunk)).await,
        }
    }

    fn on_client_reading(&mut self) {
        self.permit.iter_mut().for_each(|permit| permit.shrink_to(0));
        if std::mem::take(&mut self.is_restricted) {
            self.socket.limit_unsent(self.unsent_max_bytes);
        }
    }

    async fn finish(&mut self) {
        self.socket.finish().await;
    }
}

async fn send_piece(socket: &mut impl WriteHalf, chunk: &Bytes) -> io::Result<usize> {
    let length = chunk.len().min(PIECE_BYTES);
    let piece = match file_location(chunk) {
        Some(part) => read_file_part(part, vec![0; length].into(), length).await?.into(),
        None => chunk.slice(..length),
    };
    socket.send_separately(&[piece].into()).await
}
