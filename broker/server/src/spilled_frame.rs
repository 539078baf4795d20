//! A request that is received into a spill file instead of memory.

use std::io::{self, Write};
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use foundation::memory::{Memory, blocking};
use storage::spill::SpillFile;
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

use super::poll_once::now_or_never;
use super::read_half::{ReadError, ReadHalf, STALL_TIMEOUT};

/// How much is copied from the socket to the file at a time.
const PIECE_BYTES: usize = 256 << 10;

/// A partially received frame. Holds no buffer while it waits for the peer.
pub(super) struct SpilledFrame {
    memory: Arc<Memory>,
    /// `None` once the frame is complete.
    file: Option<SpillFile>,
    size_bytes: usize,
    received_bytes: usize,
}

impl SpilledFrame {
    /// Starts a frame of `size_bytes` with the part that has been `received`. Cancel-safe.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub(super) async fn create(memory: &Arc<Memory>, received: &[u8], size_bytes: usize) -> io::Result<SpilledFrame> {
        let _permit = memory.request_spills.acquire().await;
        let file = blocking(|| {
            let mut file = memory.spill_file()?;
            file.write_all(received)?;
            file.flush().map(|()| file)
        })?;
        Ok(SpilledFrame { memory: Arc::clone(memory), file: Some(file), size_bytes, received_bytes: received.len() })
    }

    /// Receives the rest of the frame, and nothing after it. Cancel-safe.
    pub(super) async fn receive(&mut self, stream: &mut impl ReadHalf) -> Result<Bytes, ReadError> {
        loop {
            let readable = timeout(STALL_TIMEOUT, stream.readable()).await;
            readable.map_err(|_| ReadError::Idle { mid_frame: true })?.map_err(ReadError::Io)?;
            let _permit = self.memory.request_spills.acquire().await;
            let wanted_bytes = (self.size_bytes - self.received_bytes).min(PIECE_BYTES);
            let mut piece = Vec::with_capacity(wanted_bytes).limit(wanted_bytes);
            while piece.has_remaining_mut() {
                match now_or_never(stream.read_buf(&mut piece)).await {
                    None => break,
                    Some(Ok(0)) => {
                        return Err(ReadError::Truncated { announced: self.size_bytes, received: self.received_bytes });
                    }
                    Some(Ok(_)) => {}
                    Some(Err(error)) => return Err(ReadError::Io(error)),
                }
            }
            let piece = piece.into_inner();
            if piece.is_empty() {
                // The read may have been pending only because this task has used up its Tokio time slice, so yield
                // before retrying.
                tokio::task::yield_now().await;
                continue;
            }
            self.received_bytes += piece.len();
            let is_complete = self.received_bytes == self.size_bytes;
            let written = blocking(|| {
                self.file.as_mut().map_or(Ok(()), |file| file.write_all(&piece))?;
                self.file.take_if(|_| is_complete).map(SpillFile::finish).transpose()
            });
            if let Some(bytes) = written.map_err(ReadError::Spill)? {
                return Ok(bytes);
            }
        }
    }
}
