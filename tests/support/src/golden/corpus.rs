//! The golden files as seed inputs for fuzzers and mutation tests.

use super::{GoldenFrame, from_hex};

const BATCHES: &str = include_str!("../../../../protocol/tests/messages/golden_batches/batches.txt");
const MESSAGES: &str = include_str!("../../../../protocol/tests/messages/golden_messages/messages.txt");

/// Returns a frame, without its length prefix, for every version of every request.
pub fn requests() -> Vec<Vec<u8>> {
    framed("request", "request_header", |_, _| Vec::new())
}

/// Returns a frame for every version of every response, prefixed with the API key and version.
pub fn responses() -> Vec<Vec<u8>> {
    framed("response", "response_header", |key, version| [key.to_be_bytes(), version.to_be_bytes()].concat())
}

fn framed(kind: &str, header_kind: &str, prefix: fn(i16, i16) -> Vec<u8>) -> Vec<Vec<u8>> {
    let (headers, bodies): (Vec<_>, Vec<_>) = GoldenFrame::all()
        .filter(|golden| golden.kind == kind || golden.kind == header_kind)
        .partition(|golden| golden.kind == header_kind);
    let mut inputs = Vec::new();
    for body in bodies {
        for version in body.versions.clone() {
            let header = headers.iter().find(|header| header.key == body.key && header.versions.contains(&version));
            let header = header.expect("every version has a header");
            inputs.push([&prefix(body.key, version)[..], &header.bytes, &body.bytes].concat());
        }
    }
    inputs
}

/// Returns every batch, and the concatenation of all batches.
pub fn batches() -> Vec<Vec<u8>> {
    let mut inputs: Vec<Vec<u8>> = Vec::new();
    for line in BATCHES.lines() {
        match line.split_once(' ') {
            Some(("batch", _)) => inputs.push(Vec::new()),
            Some(("bytes", hex)) => inputs.last_mut().expect("batches have a name").extend(&from_hex(hex)),
            _ => {}
        }
    }
    inputs.push(inputs.concat());
    inputs
}

/// Returns every legacy message set that a producer may send.
pub fn message_sets() -> Vec<Vec<u8>> {
    let may_send = |golden: &&str| !golden.contains("log_append_time") && !golden.contains("stamped");
    let golden = MESSAGES.split("\n\n").filter(may_send);
    golden.filter_map(|golden| golden.trim().rsplit_once("bytes ")).map(|(_, hex)| from_hex(hex).to_vec()).collect()
}
