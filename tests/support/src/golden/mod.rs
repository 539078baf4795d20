//! Parses the golden frame files, which Kafka's own classes wrote.

pub mod corpus;

use std::fmt;
use std::ops::RangeInclusive;

use bytes::Bytes;
use protocol::api::ApiInfo;
use protocol::messages;

const FILES: [&str; 2] = [
    include_str!("../../../../protocol/tests/messages/golden/frames-4.4.0.txt"),
    include_str!("../../../../protocol/tests/messages/golden/frames-3.9.1.txt"),
];

/// One line of a golden file: a frame that Kafka's Java classes encoded. Its bytes are the same in all of `versions`.
pub struct GoldenFrame {
    pub key: i16,
    pub versions: RangeInclusive<i16>,
    /// `request`, `response`, `request_header` or `response_header`.
    pub kind: &'static str,
    /// How the fields are filled: `full` (every field set), `null` (null or empty wherever allowed) or `default`.
    pub value: &'static str,
    pub bytes: Bytes,
}

impl GoldenFrame {
    pub fn all() -> impl Iterator<Item = GoldenFrame> {
        FILES.iter().flat_map(|file| file.lines()).map(GoldenFrame::read)
    }

    fn read(line: &'static str) -> GoldenFrame {
        let fields: Vec<&'static str> = line.split(' ').collect();
        let [key, versions, kind, value, hex] = fields[..] else { panic!("expected five fields: {line}") };
        let number = |text: &str| text.parse::<i16>().unwrap_or_else(|_| panic!("expected a number: {line}"));
        let (first, last) = versions.split_once("..").unwrap_or((versions, versions));
        GoldenFrame { key: number(key), versions: number(first)..=number(last), kind, value, bytes: from_hex(hex) }
    }

    pub fn api(&self) -> &'static ApiInfo {
        messages::ALL.iter().find(|api| api.key == self.key).unwrap_or_else(|| panic!("no API {}", self.key))
    }
}

impl fmt::Display for GoldenFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?} {} {}", self.api().name, self.versions, self.kind, self.value)
    }
}

fn from_hex(text: &str) -> Bytes {
    if text == "-" {
        return Bytes::new();
    }
    (0..text.len()).step_by(2).map(|i| u8::from_str_radix(&text[i..i + 2], 16).expect("hexadecimal")).collect()
}
