//! A zero-copy DER reader and a DER writer for certificates and keys.

pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const NULL: u8 = 0x05;
pub(crate) const OID: u8 = 0x06;
pub(crate) const UTF8_STRING: u8 = 0x0c;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;
/// The explicit context-specific tag `[0]`.
pub(crate) const EXPLICIT_0: u8 = 0xa0;

/// The maximum BER nesting depth; a PKCS12 store needs about ten levels.
const MAX_DEPTH: usize = 24;

/// A DER element.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Element<'a> {
    pub(crate) tag: u8,
    pub(crate) content: &'a [u8],
    /// The complete encoding, including tag and length.
    pub(crate) der: &'a [u8],
}

/// Reads consecutive elements. Methods return `None` on malformed or unexpected input.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader(bytes)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn next_tag(&self) -> Option<u8> {
        self.0.first().copied()
    }

    pub(crate) fn next_element(&mut self) -> Option<Element<'a>> {
        let (tag, header_bytes, length) = parse_header(self.0)?;
        let end = header_bytes.checked_add(length?)?;
        let der = self.0.get(..end)?;
        self.0 = &self.0[end..];
        Some(Element { tag, content: &der[header_bytes..], der })
    }

    /// Returns the content of the next element if it has this tag. Otherwise the reader does not advance.
    pub(crate) fn take(&mut self, tag: u8) -> Option<&'a [u8]> {
        if self.next_tag() != Some(tag) {
            return None;
        }
        self.next_element().map(|element| element.content)
    }

    /// Returns a reader over the content of the next element, which must have this tag.
    pub(crate) fn enter(&mut self, tag: u8) -> Option<Reader<'a>> {
        self.take(tag).map(Reader)
    }

    /// Reads a non-negative INTEGER of at most eight bytes.
    pub(crate) fn small_integer(&mut self) -> Option<u64> {
        let content = self.take(INTEGER)?;
        if content.is_empty() || content[0] & 0x80 != 0 || content.len() > 8 {
            return None;
        }
        Some(content.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }
}

/// Returns the tag, the header length and the content length, which is `None` for an indefinite length.
fn parse_header(bytes: &[u8]) -> Option<(u8, usize, Option<usize>)> {
    let tag = *bytes.first()?;
    if tag & 0x1f == 0x1f {
        return None; // Multi-byte tags do not occur in these formats.
    }
    match *bytes.get(1)? {
        short @ 0..0x80 => Some((tag, 2, Some(usize::from(short)))),
        0x80 => Some((tag, 2, None)),
        long @ 0x81..=0x84 => {
            let count = usize::from(long & 0x7f);
            let length = bytes.get(2..2 + count)?.iter().fold(0, |length, byte| length << 8 | usize::from(*byte));
            Some((tag, 2 + count, Some(length)))
        }
        _ => None,
    }
}

/// Converts the first BER element of `bytes` to definite lengths and primitive strings. Some programs write PKCS12 in
/// BER.
pub(crate) fn from_ber(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(bytes.len());
    convert(bytes, 0, &mut out)?;
    Some(out)
}

/// The recursive step of `from_ber`: appends the converted first element of `bytes` to `out`. Returns the number of
/// input bytes consumed.
fn convert(bytes: &[u8], depth: usize, out: &mut Vec<u8>) -> Option<usize> {
    let (tag, start, length) = parse_header(bytes)?;
    let is_constructed = tag & 0x20 != 0;
    if depth == MAX_DEPTH || (length.is_none() && !is_constructed) {
        return None;
    }
    let end = length.map(|length| start.checked_add(length)).map_or(Some(None), |end| end.map(Some))?;
    if !is_constructed {
        let end = end?;
        write_element(out, tag, &[bytes.get(start..end)?]);
        return Some(end);
    }
    let inside = bytes.get(..end.unwrap_or(bytes.len()))?;
    let (mut at, mut content) = (start, Vec::new());
    while end != Some(at) {
        if end.is_none() && inside.get(at..at + 2)? == [0, 0] {
            at += 2;
            break;
        }
        at += convert(&inside[at..], depth + 1, &mut content)?;
    }
    if tag == OCTET_STRING | 0x20 {
        write_element(out, OCTET_STRING, &[&join_segments(&content)?]);
    } else {
        write_element(out, tag, &[&content]);
    }
    Some(at)
}

/// Concatenates the segments of a constructed OCTET STRING.
pub(crate) fn join_segments(content: &[u8]) -> Option<Vec<u8>> {
    let (mut reader, mut joined) = (Reader::new(content), Vec::with_capacity(content.len()));
    while !reader.is_empty() {
        joined.extend_from_slice(reader.take(OCTET_STRING)?);
    }
    Some(joined)
}

/// Encodes an element whose content is the concatenation of `parts`.
pub(crate) fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut out = Vec::new();
    write_element(&mut out, tag, parts);
    out
}

pub(crate) fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    element(SEQUENCE, parts)
}

/// Encodes unsigned big-endian bytes as an INTEGER.
pub(crate) fn integer(bytes: &[u8]) -> Vec<u8> {
    let zeros = bytes.iter().take_while(|byte| **byte == 0).count().min(bytes.len().saturating_sub(1));
    let bytes = &bytes[zeros..];
    let sign: &[u8] = if bytes.first().is_none_or(|first| first & 0x80 != 0) { &[0] } else { &[] };
    element(INTEGER, &[sign, bytes])
}

fn write_element(out: &mut Vec<u8>, tag: u8, parts: &[&[u8]]) {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    out.push(tag);
    if length < 0x80 {
        out.push(length as u8);
    } else {
        let bytes = length.to_be_bytes();
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        out.push(0x80 | (bytes.len() - zeros) as u8);
        out.extend_from_slice(&bytes[zeros..]);
    }
    for part in parts {
        out.extend_from_slice(part);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_round_trip() {
        for length in [0, 1, 0x7f, 0x80, 0xff, 0x100, 70_000] {
            let bytes = sequence(&[&integer(&[0, 0, 0x80]), &element(OCTET_STRING, &[&vec![7; length]])]);
            let mut reader = Reader::new(&bytes);
            let mut inside = reader.enter(SEQUENCE).unwrap();
            assert_eq!(inside.take(OCTET_STRING), None, "the integer is next");
            assert_eq!(inside.small_integer(), Some(0x80));
            assert_eq!(inside.take(OCTET_STRING).unwrap().len(), length);
            assert!(inside.is_empty() && reader.is_empty());
            assert_eq!(from_ber(&bytes).unwrap(), bytes);
        }
        assert_eq!(integer(&[]), [INTEGER, 1, 0]);
        assert_eq!(integer(&[0, 0]), [INTEGER, 1, 0]);
    }

    #[test]
    fn ber_indefinite_lengths_and_constructed_strings_convert_to_der() {
        let ber = [0x30, 0x80, 0x24, 0x80, 4, 1, 7, 4, 2, 8, 9, 0, 0, 2, 1, 5, 0, 0, 99];
        assert_eq!(from_ber(&ber).unwrap(), sequence(&[&[4, 3, 7, 8, 9], &[2, 1, 5]]));
        for length in 0..ber.len() - 1 {
            assert_eq!(from_ber(&ber[..length]), None);
        }
        assert_eq!(from_ber(&[0x30, 0x80].repeat(10_000)), None, "deep nesting is rejected");
    }
}
