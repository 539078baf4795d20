//! The format strings of `ottla consume --format`.

use std::io::{self, Write};

use bytes::Bytes;
use client::FetchedRecord;

#[derive(Clone, Debug)]
pub struct Template(Vec<Piece>);

#[derive(Clone, Copy, Debug)]
enum Piece {
    Character(char),
    Topic,
    Partition,
    Offset,
    Timestamp,
    Key,
    KeySize,
    Value,
    ValueSize,
    Headers,
}

impl Template {
    pub fn parse(text: &str) -> Result<Template, String> {
        let (mut pieces, mut characters) = (Vec::new(), text.chars());
        while let Some(first) = characters.next() {
            let second = if matches!(first, '%' | '\\') { characters.next() } else { None };
            pieces.push(match (first, second) {
                ('%', Some('t')) => Piece::Topic,
                ('%', Some('p')) => Piece::Partition,
                ('%', Some('o')) => Piece::Offset,
                ('%', Some('T')) => Piece::Timestamp,
                ('%', Some('k')) => Piece::Key,
                ('%', Some('K')) => Piece::KeySize,
                ('%', Some('s' | 'v')) => Piece::Value,
                ('%', Some('S')) => Piece::ValueSize,
                ('%', Some('h')) => Piece::Headers,
                ('%', Some('%')) | ('\\', Some('\\')) => Piece::Character(first),
                ('\\', Some('n')) => Piece::Character('\n'),
                ('\\', Some('r')) => Piece::Character('\r'),
                ('\\', Some('t')) => Piece::Character('\t'),
                ('%', _) => return Err("% must be followed by one of t p o T k K s v S h %".into()),
                ('\\', _) => return Err("\\ must be followed by one of n r t \\".into()),
                _ => Piece::Character(first),
            });
        }
        Ok(Template(pieces))
    }

    pub fn write(&self, out: &mut (impl Write + ?Sized), record: &FetchedRecord) -> io::Result<()> {
        let size = |bytes: &Option<Bytes>| bytes.as_ref().map_or(-1, |bytes| bytes.len().cast_signed());
        self.0.iter().try_for_each(|piece| match piece {
            Piece::Character(character) => write!(out, "{character}"),
            Piece::Topic => write!(out, "{}", record.topic),
            Piece::Partition => write!(out, "{}", record.partition),
            Piece::Offset => write!(out, "{}", record.offset),
            Piece::Timestamp => write!(out, "{}", record.timestamp_ms),
            Piece::Key => out.write_all(record.key.as_deref().unwrap_or_default()),
            Piece::KeySize => write!(out, "{}", size(&record.key)),
            Piece::Value => out.write_all(record.value.as_deref().unwrap_or_default()),
            Piece::ValueSize => write!(out, "{}", size(&record.value)),
            Piece::Headers => write_headers(out, record, b"="),
        })
    }
}

/// Writes the headers with commas between them, and `separator` between each name and its value.
pub(crate) fn write_headers(
    out: &mut (impl Write + ?Sized),
    record: &FetchedRecord,
    separator: &[u8],
) -> io::Result<()> {
    for (index, (name, value)) in record.headers.iter().enumerate() {
        out.write_all(if index == 0 { b"" } else { b"," })?;
        out.write_all(record.binary_header_names.get(&index).map_or(name.as_bytes(), |name| name))?;
        out.write_all(separator)?;
        out.write_all(value.as_deref().unwrap_or(b"null"))?;
    }
    Ok(())
}
