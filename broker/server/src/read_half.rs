//! The read half of a connection, with or without TLS, and the ways in which reading a frame from it can fail.

use std::future::Future;
use std::io;
use std::time::Duration;

use tokio::io::AsyncRead;
use tokio::net::tcp::OwnedReadHalf;

/// How long a partially received frame may stall. Its buffer holds memory budget that other connections need.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The read half of a connection. Reading and all methods below must be cancel-safe.
pub(crate) trait ReadHalf: AsyncRead + Unpin + Send {
    /// Waits until the stream is readable or has ended. May wake spuriously.
    fn readable(&mut self) -> impl Future<Output = io::Result<()>> + Send;

    /// Waits for data or the end of the stream, and returns whether there is data.
    fn has_more(&mut self) -> impl Future<Output = io::Result<bool>> + Send;
}

impl ReadHalf for OwnedReadHalf {
    async fn readable(&mut self) -> io::Result<()> {
        OwnedReadHalf::readable(self).await
    }

    async fn has_more(&mut self) -> io::Result<bool> {
        Ok(self.peek(&mut [0]).await? > 0)
    }
}

/// Why no further frame can be read.
#[derive(Debug)]
pub(crate) enum ReadError {
    /// The peer closed between frames.
    Closed,
    /// The peer closed mid-frame, after sending `received` of `announced` bytes.
    Truncated {
        announced: usize,
        received: usize,
    },
    /// The read timed out, either within a frame or between frames.
    Idle {
        mid_frame: bool,
    },
    NegativeSize(i32),
    TooLarge {
        announced: usize,
        limit: usize,
    },
    Io(io::Error),
    /// The request did not fit in memory, and writing it to a temporary spill file failed.
    Spill(io::Error),
}
