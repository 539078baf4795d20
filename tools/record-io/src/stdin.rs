//! Reads standard input as chunks of lines.
//!
//! A line may contain arbitrary bytes, which are never decoded. Only line endings (LF or CRLF) and trailing blank lines
//! are removed.

use std::io::{self, BufRead, BufReader, IsTerminal, Read};

use tokio::sync::mpsc;

/// The maximum line length. A broker would reject a larger record anyway.
const LINE_MAX_BYTES: u64 = 64 << 20;
/// A chunk of lines is complete once it has at least this many bytes, or `CHUNK_LINES` lines.
const CHUNK_BYTES: usize = 512 << 10;
const CHUNK_LINES: usize = 10_000;
/// The number of chunks to read ahead.
const CHUNKS_AHEAD: usize = 2;
const READ_BYTES: usize = 64 << 10;
/// The maximum length of a whitespace-only line that counts as blank. This bounds the memory for blank lines, which are
/// held back because trailing ones are dropped.
const BLANK_MAX_BYTES: usize = 256;

/// Lines without their line endings.
pub type Chunk = io::Result<Vec<Vec<u8>>>;

/// Reads standard input on a dedicated thread, because it cannot be read asynchronously. A chunk holds the lines that
/// are already available, so interactive input is sent line by line.
pub(crate) fn line_chunks() -> mpsc::Receiver<Chunk> {
    let (sender, receiver) = mpsc::channel(CHUNKS_AHEAD);
    std::thread::spawn(move || {
        let mut input = Lines::new(io::stdin(), io::stdin().is_terminal());
        loop {
            let chunk = input.next_chunk();
            let is_last = !matches!(&chunk, Ok(lines) if !lines.is_empty());
            if sender.blocking_send(chunk).is_err() || is_last {
                break;
            }
        }
    });
    receiver
}

struct Lines<R> {
    input: BufReader<R>,
    /// Whether standard input is a terminal. There, an empty line is intentional and is sent immediately.
    is_interactive: bool,
    has_content: bool,
    /// Blank lines are held back until a line with content shows that they are not the end of the input.
    pending_blank: Vec<Vec<u8>>,
}

impl<R: Read> Lines<R> {
    fn new(input: R, is_interactive: bool) -> Lines<R> {
        let input = BufReader::with_capacity(READ_BYTES, input);
        Lines { input, is_interactive, has_content: false, pending_blank: Vec::new() }
    }

    /// Waits for a line, then returns it with the lines that are already buffered. An empty chunk means the end of the
    /// input.
    fn next_chunk(&mut self) -> Chunk {
        let (mut lines, mut bytes) = (Vec::new(), 0);
        while let Some(line) = self.next_line()? {
            bytes += line.len();
            let is_blank =
                !self.is_interactive && line.len() <= BLANK_MAX_BYTES && line.iter().all(|byte| *byte == b' ');
            self.pending_blank.push(line);
            if !is_blank || self.pending_blank.len() >= CHUNK_LINES {
                self.has_content = true;
                lines.append(&mut self.pending_blank);
            }
            let is_full = bytes >= CHUNK_BYTES || lines.len() >= CHUNK_LINES;
            if !lines.is_empty() && (is_full || !self.input.buffer().contains(&b'\n')) {
                return Ok(lines);
            }
        }
        // At the end of the input, drop trailing blank lines. But if the input had nothing else, as with a bare `echo`,
        // return them as the intended records.
        Ok(if self.has_content { lines } else { std::mem::take(&mut self.pending_blank) })
    }

    fn next_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        if (&mut self.input).take(LINE_MAX_BYTES).read_until(b'\n', &mut line)? == 0 {
            return Ok(None);
        }
        let has_line_feed = line.pop_if(|last| *last == b'\n').is_some();
        if !has_line_feed && line.len() as u64 >= LINE_MAX_BYTES {
            return Err(io::Error::other(format!("a line of standard input is longer than {LINE_MAX_BYTES} bytes")));
        }
        if has_line_feed {
            line.pop_if(|last| *last == b'\r');
        }
        Ok(Some(line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunks_of(bytes: &[u8]) -> Vec<Vec<Vec<u8>>> {
        let mut input = Lines::new(bytes, false);
        std::iter::repeat_with(|| input.next_chunk().unwrap()).take_while(|chunk| !chunk.is_empty()).collect()
    }

    fn read(text: &str) -> Vec<Vec<String>> {
        let texts = |chunk: Vec<Vec<u8>>| chunk.into_iter().map(|line| String::from_utf8(line).unwrap()).collect();
        chunks_of(text.as_bytes()).into_iter().map(texts).collect()
    }

    #[test]
    fn only_line_endings_are_stripped() {
        assert_eq!(read("a\r\n\n b \n"), [["a", "", " b "]]);
        assert_eq!(read("a\nlast"), [["a"], ["last"]]);
        assert!(read("").is_empty());
    }

    #[test]
    fn chunks_are_bounded() {
        let text = "x\n".repeat(CHUNK_LINES + 1);
        let lengths: Vec<usize> = read(&text).iter().map(Vec::len).collect();
        assert_eq!(lengths.iter().sum::<usize>(), CHUNK_LINES + 1);
        assert!(lengths.iter().all(|length| *length <= CHUNK_LINES), "{lengths:?}");
    }

    #[test]
    fn trailing_blank_lines_are_dropped() {
        for end in ["\n", "\r\n"] {
            for tail in [String::new(), end.to_owned(), format!("{end}{end}  {end}")] {
                assert_eq!(read(&format!("a{end}{end}ü {tail}")).concat(), ["a", "", "ü "], "{tail:?}");
            }
        }
    }

    #[test]
    fn byte_order_marks_and_utf16_are_not_interpreted() {
        assert_eq!(read("\u{feff}a\n"), [["\u{feff}a"]]);
        assert_eq!(chunks_of(b"\xff\xfea\0\n\0").concat(), [&b"\xff\xfea\0"[..], b"\0"]);
    }

    #[test]
    fn binary_lines_and_lone_empty_lines_are_kept() {
        for line in [&b"\xff\xfe\x01"[..], b"\0\0\0\0\x01\r\x02", b"a\0b\0", b"\x08\r", b"a\rb\r"] {
            assert_eq!(chunks_of(line), [[line]]);
        }
        assert_eq!(read("a\rb\n"), [["a\rb"]]);
        assert_eq!(read("\n\n").concat(), ["", ""]);
        let many = read(&format!("{}a\n", "\n".repeat(CHUNK_LINES + 1)));
        assert_eq!(many.iter().map(Vec::len).collect::<Vec<_>>(), [CHUNK_LINES, 2]);
    }
}
