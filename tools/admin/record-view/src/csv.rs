//! Exports records as CSV (RFC 4180) for spreadsheets, with protection against formula injection.
//!
//! Spreadsheets treat text that starts with `=`, `+`, `-` or `@` as a formula. In locales whose list separator is `;`,
//! as in much of Europe, they also ignore the quotes and start new cells inside a field. These characters, and the
//! apostrophe itself, are therefore prefixed with an apostrophe at the start of a field and after each `;`, tab or
//! line break. Removing one apostrophe at each such position restores the original text.

use std::io::{self, Write};

use crate::{hex, text};

/// The header row, preceded by the byte-order mark by which spreadsheets detect UTF-8.
pub const HEADER_ROW: &str = "\u{feff}partition,offset,timestamp_ms,key_format,key,value_format,value,headers\r\n";

/// Some spreadsheets start a new cell after these bytes, regardless of quotes.
const CELL_ENDS: [u8; 4] = *b";\t\r\n";
/// How many bytes are converted to hexadecimal at a time.
const HEX_PIECE_BYTES: usize = 4096;

/// A key or a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cell<'a> {
    /// A null key or value.
    Null,
    /// Raw bytes, written as text if possible and otherwise as hexadecimal.
    Bytes(&'a [u8]),
    /// JSON decoded with the record's schema.
    Json(&'a str),
}

/// One record as a CSV row.
#[derive(Clone, Debug)]
pub struct Row<'a, H> {
    /// The record's partition.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// Milliseconds since the Unix epoch, or -1 if the record has no timestamp.
    pub timestamp_ms: i64,
    /// The record's key.
    pub key: Cell<'a>,
    /// The record's value.
    pub value: Cell<'a>,
    /// An iterator over header names and values.
    pub headers: H,
}

impl<'h, N: AsRef<str>, H: Iterator<Item = (N, Option<&'h [u8]>)>> Row<'_, H> {
    /// Formats the row as a CSV line.
    pub fn line(self) -> String {
        let mut line = Vec::new();
        // Writing to memory does not fail, and everything that is written is UTF-8.
        let _ = self.write_to(&mut line);
        String::from_utf8(line).unwrap_or_default()
    }

    /// Writes the line without buffering it in memory.
    pub fn write_to(self, out: &mut impl Write) -> io::Result<()> {
        write!(out, "{},{},{},", self.partition, self.offset, self.timestamp_ms)?;
        for cell in [self.key, self.value] {
            let (format, content) = match cell {
                Cell::Null => ("null", Ok("")),
                Cell::Json(json) => ("json", Ok(json)),
                Cell::Bytes(bytes) => text(bytes).map_or(("hex", Err(bytes)), |text| ("text", Ok(text))),
            };
            write!(out, "{format},\"")?;
            match content {
                Ok(text) => QuotedCellWriter::new(out).write_all(text.as_bytes())?,
                Err(bytes) => write_hex(out, bytes)?,
            }
            out.write_all(b"\",")?;
        }
        out.write_all(b"\"")?;
        let mut json = QuotedCellWriter::new(out);
        json.write_all(b"[")?;
        for (index, (name, value)) in self.headers.enumerate() {
            json.write_all(if index == 0 { b"{" } else { b",{" })?;
            write_header(&mut json, name.as_ref(), value)?;
            json.write_all(b"}")?;
        }
        json.write_all(b"]")?;
        out.write_all(b"\"\r\n")
    }
}

/// Writes a record header as the fields of a JSON object.
fn write_header(out: &mut impl Write, name: &str, value: Option<&[u8]>) -> io::Result<()> {
    let binary = value.filter(|bytes| text(bytes).is_none());
    if let Some(bytes) = binary {
        out.write_all(b"\"hex\":\"")?;
        write_hex(out, bytes)?;
        out.write_all(b"\",")?;
    }
    out.write_all(b"\"name\":")?;
    serde_json::to_writer(&mut *out, name)?;
    if binary.is_none() {
        out.write_all(b",\"value\":")?;
        serde_json::to_writer(out, &value.and_then(text))?;
    }
    Ok(())
}

fn write_hex(out: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    bytes.chunks(HEX_PIECE_BYTES).try_for_each(|piece| out.write_all(hex(piece).as_bytes()))
}

/// Escapes the text of a quoted cell.
struct QuotedCellWriter<'a, W> {
    out: &'a mut W,
    /// Whether a spreadsheet might start a cell at the next byte.
    at_start: bool,
}

impl<'a, W> QuotedCellWriter<'a, W> {
    fn new(out: &'a mut W) -> QuotedCellWriter<'a, W> {
        QuotedCellWriter { out, at_start: true }
    }
}

impl<W: Write> Write for QuotedCellWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for run in bytes.split_inclusive(|byte| *byte == b'"' || CELL_ENDS.contains(byte)) {
            if self.at_start && matches!(run[0], b'=' | b'+' | b'-' | b'@' | b'\'') {
                self.out.write_all(b"'")?;
            }
            self.out.write_all(run)?;
            let last = run[run.len() - 1];
            if last == b'"' {
                self.out.write_all(b"\"")?;
            }
            self.at_start = CELL_ENDS.contains(&last);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formula_injection_is_escaped_reversibly() {
        let line = |key, value, headers: &[(&str, Option<&'static [u8]>)]| {
            Row { partition: 1, offset: 2, timestamp_ms: -1, key, value, headers: headers.iter().copied() }.line()
        };
        assert_eq!(line(Cell::Null, Cell::Bytes(b"a\"b,\n"), &[]), "1,2,-1,null,\"\",text,\"a\"\"b,\n\",\"[]\"\r\n");
        let headers = [("h", Some(&b"="[..])), ("none", None), ("b", Some(b"\xff"))];
        let expected = r#"1,2,-1,hex,"0007",json,"'-5","[{""name"":""h"",""value"":""=""},{""name"":""none"",""value"":null},{""hex"":""ff"",""name"":""b""}]""#;
        assert_eq!(line(Cell::Bytes(b"\0\x07"), Cell::Json("-5"), &headers), format!("{expected}\r\n"));
        for text in ["=1+1", "+1", "-1", "@SUM(A1)", "\t=1", "\r=1", "\n=1", "x;=1+1;'y", "'=1", "''", "'", "", "a=1;b"]
        {
            let mut field = Vec::new();
            QuotedCellWriter::new(&mut field).write_all(text.as_bytes()).unwrap();
            let (shown, ends) = (String::from_utf8(field).unwrap(), CELL_ENDS.map(char::from));
            assert!(shown.split(ends).all(|cell| !cell.starts_with(['=', '+', '-', '@'])), "{text:?}");
            let cells = shown.split_inclusive(ends).map(|cell| cell.strip_prefix('\'').unwrap_or(cell));
            assert_eq!(cells.collect::<String>(), text);
        }
        assert_eq!(HEADER_ROW.split(',').count(), line(Cell::Null, Cell::Null, &[]).split(',').count());
    }
}
