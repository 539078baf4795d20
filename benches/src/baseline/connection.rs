//! Serves one connection of the baseline server, responding in request order.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::frame::RequestHeader;
use rustix::fs::sendfile;
use rustix::io::ioctl_fionread;
use tokio_rustls::rustls::{ServerConnection, StreamOwned};

use super::BaselineServer;
use super::handlers::{self, ResponseChunk};

const PRODUCE: i16 = 0;
/// Maximum frame size, far above what the benchmark clients send.
const FRAME_MAX_BYTES: usize = 100 << 20;
/// While more requests are waiting, Produce responses are buffered and written together, as in Ottla. The buffer is
/// written once the requests that it responds to total this many bytes.
const COALESCE_MAX_BYTES: usize = 256 << 10;

/// A client connection.
pub(super) trait ClientStream: Read + Write {
    /// Sends a range of a file.
    fn send_file(&mut self, file: &File, range: Range<u64>) -> io::Result<()>;

    /// The underlying socket.
    fn socket(&self) -> &TcpStream;
}

impl ClientStream for TcpStream {
    fn socket(&self) -> &TcpStream {
        self
    }

    fn send_file(&mut self, file: &File, Range { mut start, end }: Range<u64>) -> io::Result<()> {
        while start < end {
            let length = (end - start) as usize;
            if sendfile(&*self, file, Some(&mut start), length)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }
}

impl ClientStream for StreamOwned<ServerConnection, TcpStream> {
    fn socket(&self) -> &TcpStream {
        &self.sock
    }

    fn send_file(&mut self, file: &File, range: Range<u64>) -> io::Result<()> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        file.read_exact_at(&mut bytes, range.start)?;
        self.write_all(&bytes)
    }
}

/// Serves requests until the peer disconnects.
pub(super) fn serve(mut stream: impl ClientStream, server: &BaselineServer) -> io::Result<()> {
    let (mut frame, mut pending_responses, mut request_bytes) = (Vec::new(), Vec::new(), 0);
    let mut sink_buffer = Vec::new();
    loop {
        let mut size = [0; 4];
        stream.read_exact(&mut size)?;
        let size = u32::from_be_bytes(size) as usize;
        if size > FRAME_MAX_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        // The buffer never shrinks, so its pages are faulted in only once.
        if frame.len() < size {
            frame.resize(size, 0);
        }
        let frame = &mut frame[..size];
        stream.read_exact(frame)?;
        let is_produce = frame.starts_with(&PRODUCE.to_be_bytes());
        if let Some(sink) = server.sink.as_ref().filter(|_| is_produce) {
            sink.write(frame, &mut sink_buffer)?;
        } else if is_produce {
            let response = produce(frame, server)?.ok_or(io::ErrorKind::InvalidData)?;
            pending_responses.extend(response);
            request_bytes += size;
            if request_bytes >= COALESCE_MAX_BYTES || ioctl_fionread(stream.socket())? == 0 {
                stream.write_all(&std::mem::take(&mut pending_responses))?;
                request_bytes = 0;
            }
            continue;
        }
        stream.write_all(&std::mem::take(&mut pending_responses))?;
        let (header, body) = RequestHeader::decode(Bytes::copy_from_slice(frame)).map_err(io::Error::other)?;
        for chunk in handlers::handle_request(&header, body, server)? {
            match chunk {
                ResponseChunk::Memory(bytes) => stream.write_all(&bytes)?,
                ResponseChunk::File(file, range) => stream.send_file(&file, range)?,
            }
        }
    }
}

/// Handles a Produce v9 request in place, without decoding it into structs. Returns the encoded response (empty for
/// acks=0), or `None` if the request is malformed.
fn produce(frame: &mut [u8], server: &BaselineServer) -> io::Result<Option<Vec<u8>>> {
    let mut appended = Vec::new();
    let parsed = for_each_partition(frame, |topic, partition, batch| {
        let written = match server.log(topic, partition) {
            None => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            Some(log) => log.append(batch)?.ok_or(ErrorCode::CORRUPT_MESSAGE),
        };
        appended.push((topic.to_owned(), partition, written));
        Ok(())
    })?;
    let Some((correlation_id, acks)) = parsed else { return Ok(None) };
    if acks == 0 {
        return Ok(Some(Vec::new()));
    }
    let mut response = vec![0; 4];
    response.extend(correlation_id.to_be_bytes());
    response.push(0);
    // One topic entry per partition, in request order. Grouping by topic is not required.
    put_uvarint(&mut response, appended.len() + 1);
    for (topic, partition, written) in appended {
        put_uvarint(&mut response, topic.len() + 1);
        response.extend(topic.as_bytes());
        response.push(2);
        response.extend(partition.to_be_bytes());
        response.extend(written.err().unwrap_or(ErrorCode::NONE).0.to_be_bytes());
        response.extend(written.unwrap_or(-1).to_be_bytes());
        response.extend((-1_i64).to_be_bytes()); // log append time
        response.extend(0_i64.to_be_bytes()); // log start offset
        response.extend([1, 0, 0, 0]); // no record errors, no message, no tags of partition and topic
    }
    response.extend([0; 5]); // throttle time, no tags
    let size = response.len() as u32 - 4;
    response[..4].copy_from_slice(&size.to_be_bytes());
    Ok(Some(response))
}

fn put_uvarint(response: &mut Vec<u8>, mut value: usize) {
    while value > 0x7f {
        response.push(value as u8 | 0x80);
        value >>= 7;
    }
    response.push(value as u8);
}

/// Calls `each` with the records of every partition. Returns the correlation ID and acks.
fn for_each_partition(
    frame: &mut [u8],
    mut each: impl FnMut(&str, i32, &mut [u8]) -> io::Result<()>,
) -> io::Result<Option<(i32, i16)>> {
    let mut cursor = Cursor { rest: frame };
    let mut parse = || -> Option<io::Result<(i32, i16)>> {
        cursor.take(4)?; // key and version
        let correlation_id = cursor.i32()?;
        let client_id_len = i16::from_be_bytes(cursor.take(2)?.try_into().ok()?);
        cursor.take(usize::try_from(client_id_len).unwrap_or(0))?;
        cursor.no_tags()?;
        let transactional_id_len = cursor.uvarint()?;
        cursor.take(transactional_id_len.saturating_sub(1))?;
        let acks = i16::from_be_bytes(cursor.take(2)?.try_into().ok()?);
        cursor.i32()?; // timeout
        for _ in 1..cursor.uvarint()? {
            let length = cursor.uvarint()?;
            let topic = cursor.take(length.saturating_sub(1))?;
            let topic = str::from_utf8(topic).ok()?;
            for _ in 1..cursor.uvarint()? {
                let partition = cursor.i32()?;
                let length = cursor.uvarint()?;
                let records = cursor.take(length.saturating_sub(1))?;
                if let Err(error) = each(topic, partition, records) {
                    return Some(Err(error));
                }
                cursor.no_tags()?;
            }
            cursor.no_tags()?;
        }
        Some(Ok((correlation_id, acks)))
    };
    parse().transpose()
}

struct Cursor<'a> {
    rest: &'a mut [u8],
}

impl<'a> Cursor<'a> {
    fn take(&mut self, count: usize) -> Option<&'a mut [u8]> {
        let (taken, rest) = std::mem::take(&mut self.rest).split_at_mut_checked(count)?;
        self.rest = rest;
        Some(taken)
    }

    fn i32(&mut self) -> Option<i32> {
        Some(i32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn uvarint(&mut self) -> Option<usize> {
        let mut value = 0;
        for shift in (0..35).step_by(7) {
            let byte = self.take(1)?[0];
            value |= usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
        }
        None
    }

    /// Reads an empty list of tagged fields, or returns `None` if it is not empty. The benchmark clients send no tagged
    /// fields in Produce requests.
    fn no_tags(&mut self) -> Option<()> {
        (self.uvarint()? == 0).then_some(())
    }
}
