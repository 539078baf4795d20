//! Merges the responses to the pages (smaller sub-requests) of a request.
//!
//! The items of the paged lists are concatenated. A struct's other fields come from the first page on which that struct
//! has an error, so that a partial result is never taken for a complete one. Without an error they come from the last
//! page, which has the newest throttle time.

use std::io;

use bytes::Bytes;
use foundation::memory::Memory;

use super::message_walker::{Layout, ResponseCosts, Walker};
use super::split::PagePosition;

/// Response items are buffered up to this size before they are charged to a memory budget or spilled to disk.
const BUFFER_BYTES: usize = 32 << 10;
const LENGTH_BYTES: usize = 4;
const CORRELATION_ID_BYTES: usize = 4;

/// A response struct that is still open: the responses to later sub-requests may add items to its list.
struct OpenStruct {
    /// The index of the output chunk reserved for the list's length and the fields before the list.
    chunk: usize,
    head: Vec<u8>,
    tail: Vec<u8>,
    count: usize,
    has_error: bool,
}

/// Builds the merged response incrementally.
pub(in crate::dispatch) struct ResponseMerger<'a> {
    layout: &'a Layout,
    memory: &'a Memory,
    /// The merged response so far. The first chunk is reserved for the frame length and response header.
    chunks: Vec<Bytes>,
    header: Vec<u8>,
    buffer: Vec<u8>,
    /// The open structs, outermost first.
    open: Vec<OpenStruct>,
}

impl<'a> ResponseMerger<'a> {
    pub(in crate::dispatch) fn new(layout: &'a Layout, memory: &'a Memory) -> ResponseMerger<'a> {
        ResponseMerger {
            layout,
            memory,
            chunks: vec![Bytes::new()],
            header: Vec::new(),
            buffer: Vec::new(),
            open: Vec::new(),
        }
    }

    /// Adds the response frame of the next page (sub-request).
    ///
    /// # Errors
    /// Fails if the frame fits neither in memory nor in a spill file.
    pub(in crate::dispatch) fn add(&mut self, page: PagePosition, frame: Vec<Bytes>) -> io::Result<()> {
        let frame = <[Bytes; 1]>::try_from(frame).map_or_else(|chunks| chunks.concat().into(), |[whole]| whole);
        let mut position = LENGTH_BYTES + CORRELATION_ID_BYTES + usize::from(self.layout.is_flexible);
        self.header = frame[LENGTH_BYTES..position].to_vec();
        self.close_to(page.shared_depth)?;
        let mut shape = &self.layout.root;
        for level in 0..page.depth {
            let split = Walker::new(self.layout, &frame, position, ResponseCosts::default()).split_struct(shape, 0);
            let split = split.ok().flatten().ok_or_else(|| io::Error::other("the response has no list to merge"))?;
            if level == self.open.len() {
                self.open_struct()?;
            }
            let open = &mut self.open[level];
            if !open.has_error {
                (open.head, open.tail) = (frame[split.head].to_vec(), frame[split.tail].to_vec());
                open.has_error = split.has_error;
            }
            if level + 1 < page.depth && split.count == 1 {
                (shape, position) = (split.item, split.items.start);
                continue;
            }
            if split.count > 0 {
                self.close_to(level + 1)?;
                self.open[level].count += split.count;
                self.write(&frame[split.items])?;
            }
            break;
        }
        Ok(())
    }

    /// Returns the merged response as a complete frame.
    ///
    /// # Errors
    /// The errors of [`ResponseMerger::add`], or the frame exceeds the protocol's limit of 2 GiB.
    pub(in crate::dispatch) fn finish(mut self) -> io::Result<Vec<Bytes>> {
        self.close_to(0)?;
        self.flush()?;
        let length = i32::try_from(self.header.len() + self.chunks.iter().map(Bytes::len).sum::<usize>());
        let length = length.map_err(|_| io::Error::other("the response exceeds 2 GiB"))?;
        self.chunks[0] = [&length.to_be_bytes(), &self.header[..]].concat().into();
        Ok(self.chunks)
    }

    fn open_struct(&mut self) -> io::Result<()> {
        self.flush()?;
        if let Some(parent) = self.open.last_mut() {
            parent.count += 1;
        }
        self.open.push(OpenStruct {
            chunk: self.chunks.len(),
            head: Vec::new(),
            tail: Vec::new(),
            count: 0,
            has_error: false,
        });
        self.chunks.push(Bytes::new());
        Ok(())
    }

    /// Closes all but the outermost `depth` structs.
    fn close_to(&mut self, depth: usize) -> io::Result<()> {
        for OpenStruct { chunk, mut head, tail, count, .. } in
            self.open.split_off(depth.min(self.open.len())).into_iter().rev()
        {
            self.layout.put_count(&mut head, count);
            self.chunks[chunk] = self.memory.charge_or_spill_buffer(head)?;
            self.write(&tail)?;
        }
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= BUFFER_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            self.chunks.push(self.memory.charge_or_spill_buffer(std::mem::take(&mut self.buffer))?);
        }
        Ok(())
    }
}
