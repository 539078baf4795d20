//! Reads standard input as chunks of lines.
//!
//! A line may contain arbitrary bytes. Artifacts of how a file was saved are removed: line endings, a byte-order mark,
//! UTF-16 encoding and trailing blank lines.

use std::io::{self, BufRead, BufReader, Cursor, IsTerminal, Read};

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
const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// Lines without their line endings.
pub type Chunk = io::Result<Vec<Vec<u8>>>;

/// Reads standard input on a dedicated thread, because it cannot be read asynchronously. A chunk holds the lines that
/// are already available, so interactive input is sent line by line.
pub(crate) fn line_chunks() -> mpsc::Receiver<Chunk> {
    let (sender, receiver) = mpsc::channel(CHUNKS_AHEAD);
    std::thread::spawn(move || {
        let mut input = Lines::new(Box::new(io::stdin()), io::stdin().is_terminal());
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

struct Lines {
    input: BufReader<Box<dyn Read>>,
    /// Whether standard input is a terminal. There, an empty line is intentional and is sent immediately.
    is_interactive: bool,
    has_started: bool,
    has_content: bool,
    /// Blank lines are held back until a line with content shows that they are not the end of the input.
    pending_blank: Vec<Vec<u8>>,
}

impl Lines {
    fn new(input: Box<dyn Read>, is_interactive: bool) -> Lines {
        let input = BufReader::with_capacity(READ_BYTES, input);
        Lines { input, is_interactive, has_started: false, has_content: false, pending_blank: Vec::new() }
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
        let is_first = !std::mem::replace(&mut self.has_started, true);
        if is_first {
            self.decode_utf16()?;
        }
        let mut line = Vec::new();
        if (&mut self.input).take(LINE_MAX_BYTES).read_until(b'\n', &mut line)? == 0 {
            return Ok(None);
        }
        let has_line_feed = line.pop_if(|last| *last == b'\n').is_some();
        if !has_line_feed && line.len() as u64 >= LINE_MAX_BYTES {
            return Err(io::Error::other(format!("a line of standard input is longer than {LINE_MAX_BYTES} bytes")));
        }
        if is_first && line.starts_with(UTF8_BOM) {
            line.drain(..UTF8_BOM.len());
        }
        if !has_line_feed && is_first && line.contains(&b'\r') && is_text(&line) {
            // The input has CRs but no LF, so treat CR as the line ending, as classic Mac OS and its spreadsheets do.
            line.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
            self.replace_input(line);
            return self.next_line();
        }
        if has_line_feed || line.ends_with(b"\r") && is_text(&line) {
            line.pop_if(|last| *last == b'\r');
        }
        Ok((has_line_feed || !line.is_empty()).then_some(line))
    }

    /// Converts UTF-16 input to UTF-8. Binary data can resemble UTF-16, so detection requires a UTF-16 line ending, or
    /// a byte-order mark followed by an ASCII character.
    fn decode_utf16(&mut self) -> io::Result<()> {
        let start = self.input.fill_buf()?;
        let has_bom = matches!(start, [0xff, 0xfe, b' '..=b'~', 0, ..] | [0xfe, 0xff, 0, b' '..=b'~', ..]);
        let has_line_end = || start.as_chunks::<2>().0.iter().any(|unit| matches!(unit, [b'\n', 0] | [0, b'\n']));
        let is_plain = |text: String| is_text(text.as_bytes());
        let reads_as_text = || config_files::decode(start).map_or(start.starts_with(b"\xff\xfe"), is_plain);
        if !(has_bom || config_files::is_utf16(start) && has_line_end() && reads_as_text()) {
            return Ok(());
        }
        let source = config_files::read_stream("standard input in UTF-16", &mut self.input, LINE_MAX_BYTES);
        self.replace_input(source.map_err(io::Error::other)?.text.into_bytes());
        Ok(())
    }

    fn replace_input(&mut self, bytes: Vec<u8>) {
        self.input = BufReader::with_capacity(READ_BYTES, Box::new(Cursor::new(bytes)));
    }
}

fn is_text(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok_and(|text| !text.contains(|c: char| c.is_control() && !c.is_whitespace()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunks_of(bytes: &[u8]) -> Vec<Vec<Vec<u8>>> {
        let mut input = Lines::new(Box::new(Cursor::new(bytes.to_vec())), false);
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
    fn encoding_and_line_endings_do_not_change_the_records() {
        for end in ["\n", "\r\n", "\r"] {
            for tail in [String::new(), end.to_owned(), format!("{end}{end}  {end}")] {
                let text = format!("\u{feff}a{end}{end}ü {tail}");
                let utf16 = |order: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(order).collect::<Vec<u8>>();
                for bytes in
                    [&text.as_bytes()[3..], text.as_bytes(), &utf16(u16::to_le_bytes), &utf16(u16::to_be_bytes)]
                {
                    assert_eq!(chunks_of(bytes).concat(), ["a", "", "ü "].map(str::as_bytes), "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn binary_lines_and_lone_empty_lines_are_kept() {
        for line in [&b"\xff\xfe\x01"[..], b"\0\0\0\0\x01\r\x02", b"a\0b\0", b"\x08\r"] {
            assert_eq!(chunks_of(line), [[line]]);
        }
        assert_eq!(read("a\rb\n"), [["a\rb"]]);
        assert_eq!(read("\n\n").concat(), ["", ""]);
        let many = read(&format!("{}a\n", "\n".repeat(CHUNK_LINES + 1)));
        assert_eq!(many.iter().map(Vec::len).collect::<Vec<_>>(), [CHUNK_LINES, 2]);
    }
}
