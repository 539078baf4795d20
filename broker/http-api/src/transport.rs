//! Connects hyper to a socket or a TLS stream, and reports the traffic to the connection's `Slot` (timeouts) and
//! `FramingCheck` (request smuggling).

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use foundation::mutex::lock;
use hyper::rt::ReadBufCursor;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop::unconstrained;

use super::connection_slots::Slot;
use super::framing::FramingCheck;

const READ_BYTES: usize = 8 << 10;
const READ_AHEAD_BYTES: usize = 64 << 10;

/// A socket, or TLS over one.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub(super) struct Transport {
    stream: Box<dyn Stream>,
    slot: Arc<Slot>,
    framing: Arc<Mutex<FramingCheck>>,
    /// Bytes that were received but not yet passed to hyper.
    unread: Bytes,
    is_at_end: bool,
}

impl Transport {
    pub(super) fn new(stream: Box<dyn Stream>, slot: Arc<Slot>, framing: Arc<Mutex<FramingCheck>>) -> Transport {
        Transport { stream, slot, framing, unread: Bytes::new(), is_at_end: false }
    }

    pub(super) fn into_stream(self) -> Box<dyn Stream> {
        self.stream
    }

    /// Adds input to `unread`, or sets `is_at_end`.
    fn poll_receive(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut bytes = [std::mem::MaybeUninit::uninit(); READ_BYTES];
        let mut buffer = ReadBuf::uninit(&mut bytes);
        // Treat a read error, such as a connection reset, like EOF. The current request is still handled, and the
        // error then surfaces when its response is written.
        let result = ready!(Pin::new(&mut self.stream).poll_read(context, &mut buffer));
        self.is_at_end = result.is_err() || buffer.filled().is_empty();
        if !self.is_at_end {
            self.unread = [&self.unread, buffer.filled()].concat().into();
            self.slot.on_read(buffer.filled().len());
        }
        Poll::Ready(())
    }

    /// Looks for an EOF behind further input, such as a pipelined request. hyper does not read while it has any.
    fn may_be_at_end(&mut self, context: &mut Context<'_>) -> bool {
        while !self.is_at_end && self.unread.len() < READ_AHEAD_BYTES {
            // Otherwise the end of the task's time slice would pass for an open connection.
            if pin!(unconstrained(poll_fn(|context| self.poll_receive(context)))).poll(context).is_pending() {
                return false;
            }
        }
        true
    }
}

impl hyper::rt::Read for Transport {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        mut cursor: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.unread.is_empty() && !this.is_at_end {
            ready!(this.poll_receive(context));
        }
        if this.unread.is_empty() {
            // hyper drops the current request on EOF, so hide the EOF while a request is in progress. This cannot hang:
            // `slot` wakes this task when the connection moves on to its next phase.
            return if this.slot.on_end_of_input() { Poll::Ready(Ok(())) } else { Poll::Pending };
        }
        let count = lock(&this.framing).scan(&this.unread[..this.unread.len().min(cursor.remaining())]);
        cursor.put_slice(&this.unread.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl hyper::rt::Write for Transport {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.slot.on_write(written.is_pending());
        written
    }

    /// Always true. Otherwise hyper would copy each response into a buffer that it keeps for the life of the
    /// connection.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // hyper flushes whenever its task runs.
        for query in self.slot.take_eof_queries() {
            let _ = query.send(self.may_be_at_end(context));
        }
        let flushed = Pin::new(&mut self.stream).poll_flush(context);
        if flushed.is_pending() {
            self.slot.on_write(true)
        } else {
            self.slot.on_flush()
        }
        flushed
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
