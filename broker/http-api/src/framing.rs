//! Rejects requests whose length a proxy in front of the broker could read differently (request smuggling).
//!
//! hyper resolves a repeated `Content-Length`, or one next to `Transfer-Encoding`, and removes the evidence from the header
//! map. So [`FramingCheck`] counts those lines in the bytes on their way to hyper. The fuzz target includes this file.

use hyper::Request;
use hyper::body::Body;
use hyper::header::{EXPECT, HOST, TRANSFER_ENCODING};

const CONTENT_LENGTH: &[u8] = b"content-length:";

/// The status and reason with which a request is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HttpRejection {
    pub(super) status: u16,
    pub(super) reason: &'static str,
}

/// Scans one connection's input for `Content-Length` headers that make a request's length ambiguous.
#[derive(Default)]
pub(super) struct FramingCheck {
    /// How many bytes of the current request's body are still to be passed on without scanning, if its length is known.
    ///
    /// A chunked body has no known length, so it is scanned like headers. That is harmless: it ends with an empty line,
    /// which resets `content_length_count` before the next request.
    body_left_bytes: u64,
    line: Line,
    /// The number of `Content-Length` lines since the last empty line; `None` until a non-empty line has been seen.
    content_length_count: Option<usize>,
    /// The number of `Content-Length` lines in the most recently completed request head.
    head_content_length_count: usize,
}

#[derive(Default)]
struct Line {
    /// The length of the current line so far in bytes, not counting carriage returns.
    length: usize,
    /// How many of the line's leading bytes match [`CONTENT_LENGTH`].
    matched: usize,
}

impl FramingCheck {
    /// Scans `bytes` and returns how many to pass to hyper now. Stops at the end of a request's headers, so that hyper
    /// cannot read past that request before [`FramingCheck::accept`] has checked it.
    pub(super) fn scan(&mut self, bytes: &[u8]) -> usize {
        if self.body_left_bytes > 0 {
            let count = bytes.len().min(usize::try_from(self.body_left_bytes).unwrap_or(usize::MAX));
            self.body_left_bytes -= count as u64;
            return count;
        }
        for (index, byte) in bytes.iter().enumerate() {
            match byte {
                b'\r' => {}
                b'\n' => {
                    let line = std::mem::take(&mut self.line);
                    if line.length > 0 {
                        *self.content_length_count.get_or_insert(0) +=
                            usize::from(line.matched == CONTENT_LENGTH.len());
                    } else if let Some(content_length_count) = self.content_length_count.take() {
                        self.head_content_length_count = content_length_count;
                        return index + 1;
                    }
                }
                _ => {
                    let is_match = CONTENT_LENGTH.get(self.line.length) == Some(&byte.to_ascii_lowercase());
                    self.line.matched += usize::from(is_match);
                    self.line.length += 1;
                }
            }
        }
        bytes.len()
    }

    /// Checks the request that hyper has just parsed. After a rejection the connection must be closed.
    pub(super) fn accept(&mut self, request: &Request<impl Body>) -> Result<(), HttpRejection> {
        self.body_left_bytes = request.body().size_hint().exact().unwrap_or(0);
        let headers = request.headers();
        let [hosts, codings] = [HOST, TRANSFER_ENCODING].map(|name| headers.get_all(name).iter().count());
        let has_other_value = |name, expected: &[u8]| {
            headers.get_all(name).iter().any(|value| !value.as_bytes().eq_ignore_ascii_case(expected))
        };
        if hosts > 1 || self.head_content_length_count + codings > 1 {
            let reason = "a request may have only one Host header, and either one Content-Length or one Transfer-Encoding \
                 header";
            Err(HttpRejection { status: 400, reason })
        } else if has_other_value(TRANSFER_ENCODING, b"chunked") {
            Err(HttpRejection { status: 501, reason: "the only supported Transfer-Encoding is chunked" })
        } else if has_other_value(EXPECT, b"100-continue") {
            Err(HttpRejection { status: 417, reason: "the only supported expectation is 100-continue" })
        } else {
            Ok(())
        }
    }
}
