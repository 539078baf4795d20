//! Protocol invariants that must hold for arbitrary input. They are checked by the fuzz targets and by a bounded
//! mutation test in the protocol crate.

use bytes::Bytes;
use protocol::api::ApiInfo;
use protocol::frame::{self, RequestHeader};
use protocol::messages;
use protocol::records::legacy::{DownConversion, Message, MessageFormat, UpLimits, down_convert, messages, up_convert};
use protocol::records::{Batch, BatchBuilder, Codec, TimestampType, batches, patch, rewrite, walk_records};
use protocol::wire::{DecodeError, Decoder, Encoder};

/// The decompression limit. It is small, so that the fuzzer's memory limit catches a decoder that exceeds it.
const MAX_UNCOMPRESSED_BYTES: usize = 1 << 20;

/// Checks a request frame without its length prefix. Returns whether it decodes.
pub fn check_request(frame: &[u8]) -> bool {
    let Ok((header, body)) = RequestHeader::decode(Bytes::copy_from_slice(frame)) else { return false };
    let Some(api) = find_api(header.api_key, header.api_version) else { return false };
    round_trips(api.recode_request, body, header.api_version)
}

/// Checks an API key and version followed by a response frame without its length prefix. Returns whether it decodes.
pub fn check_response(bytes: &[u8]) -> bool {
    let mut decoder = Decoder::new(Bytes::copy_from_slice(bytes));
    let (Ok(key), Ok(version)) = (decoder.i16(), decoder.i16()) else { return false };
    let Some(api) = find_api(key, version) else { return false };
    if frame::skip_response_header(key, version, &mut decoder).is_err() {
        return false;
    }
    round_trips(api.recode_response, decoder.rest(), version)
}

fn find_api(key: i16, version: i16) -> Option<&'static ApiInfo> {
    messages::ALL.iter().find(|api| api.key == key && api.versions.contains(&version))
}

/// Returns whether the body decodes, and asserts that a decoded message round-trips.
fn round_trips(recode: fn(&mut Decoder, i16) -> Result<Encoder, DecodeError>, body: Bytes, version: i16) -> bool {
    let Ok(written) = recode(&mut Decoder::new(body.clone()), version) else { return false };
    let written = written.into_bytes();
    // Append the original body as padding, so that the decoder's input is at least as long as before. The decoder
    // limits item counts by the input size, so without padding it could reject the re-encoded message, which is shorter
    // if unknown tagged fields were dropped.
    let mut decoder = Decoder::new([&written[..], &body[..]].concat().into());
    let again = recode(&mut decoder, version).expect("an encoded message decodes");
    assert_eq!(decoder.remaining(), body.len(), "decoding consumes the whole encoded message");
    assert_eq!(again.into_bytes(), written, "re-encoding yields the same bytes");
    true
}

/// Validates, decompresses, rebuilds and patches a sequence of record batches. Returns the number of batches before
/// the first invalid one.
pub fn check_batches(bytes: &[u8]) -> usize {
    batches(bytes).map_while(Result::ok).map(|batch| check_batch(&batch)).count()
}

/// Returns whether the input is a legacy message set, and checks its up-conversion. Also tries the input with
/// corrected checksums, so that mutations get past the CRC check.
pub fn check_messages(bytes: &[u8]) -> bool {
    check_message_set(&with_checksums(bytes)) | check_message_set(bytes)
}

fn with_checksums(bytes: &[u8]) -> Vec<u8> {
    let mut fixed = bytes.to_vec();
    let mut start = 0;
    while let Some(size) = fixed.get(start + 8..start + 12).and_then(|size| size.first_chunk()) {
        let end = usize::try_from(i32::from_be_bytes(*size)).map_or(start, |size| start + 12 + size);
        if end < start + 16 || end > fixed.len() {
            break;
        }
        let crc = crc32fast::hash(&fixed[start + 16..end]);
        fixed[start + 12..start + 16].copy_from_slice(&crc.to_be_bytes());
        start = end;
    }
    fixed
}

fn check_message_set(bytes: &[u8]) -> bool {
    let limits = UpLimits { max_message_bytes: bytes.len(), max_uncompressed_bytes: MAX_UNCOMPRESSED_BYTES };
    let Ok(Some(converted)) = up_convert(bytes, None, limits) else { return false };
    let batch = Batch::parse(&converted.batch).expect("a built batch is complete");
    assert!(batch.is_crc_valid());
    let mut record_count = 0;
    let walked = walk_records(&batch, MAX_UNCOMPRESSED_BYTES, |_| record_count += 1);
    assert!(walked.expect("an up-converted batch is valid").is_in_order);
    assert_eq!(record_count, converted.record_count);
    check_down_conversion(&batch);
    true
}

/// Down-conversion must either fail or yield complete messages in the requested format.
fn check_down_conversion(batch: &Batch<'_>) {
    for format in [MessageFormat::V0, MessageFormat::V1] {
        let conversion = DownConversion {
            format,
            first_offset: 0,
            max_bytes: MAX_UNCOMPRESSED_BYTES,
            at_least_one: false,
            max_uncompressed_bytes: MAX_UNCOMPRESSED_BYTES,
        };
        let mut set = Vec::new();
        if down_convert(batch.as_bytes(), &conversion, &mut set).is_err() {
            continue;
        }
        assert!(set.len() <= MAX_UNCOMPRESSED_BYTES);
        let is_valid = |message: Message<'_>| message.is_crc_valid() && message.format == format;
        assert!(messages(&set).all(|message| message.is_ok_and(is_valid)));
    }
}

fn check_batch(batch: &Batch<'_>) {
    check_down_conversion(batch);
    check_walk(batch);
    batch.control_type();
    batch.end_txn_marker();
    let mut patched = batch.as_bytes().to_vec();
    patch::set_create_time(&mut patched, 1);
    assert!(Batch::parse(&patched).is_ok_and(|patched| patched.is_crc_valid()));

    let Ok(records) = batch.records(MAX_UNCOMPRESSED_BYTES) else { return };
    assert!(records.uncompressed_bytes() <= MAX_UNCOMPRESSED_BYTES);
    let mut copy = BatchBuilder::like(batch);
    let mut copied = Vec::new();
    for record in records.iter().flatten() {
        assert_eq!(record.headers.iter().count(), record.headers.len());
        if copy.append_record(&record).is_ok() {
            copied.push(record);
        }
    }
    // The copied records must read back unchanged.
    let copy = copy.build();
    let copy = Batch::parse(&copy).expect("a built batch is complete");
    let again = copy.records(usize::MAX).expect("a built batch decompresses");
    assert_eq!(again.len(), copied.len());
    for (again, record) in again.iter().zip(copied) {
        let again = again.expect("a built record is well-formed");
        assert_eq!((again.offset, again.timestamp), (record.offset, record.timestamp));
        assert_eq!((again.key, again.value, again.headers), (record.key, record.value, record.headers));
    }
}

/// Streaming and full decoding must agree on the records or both fail. An accepted batch must be rewritable in every
/// codec with ordered offsets.
fn check_walk(batch: &Batch<'_>) {
    let mut summaries = Vec::new();
    let walked = walk_records(batch, MAX_UNCOMPRESSED_BYTES, |record| summaries.push(*record));
    let records = batch.records(MAX_UNCOMPRESSED_BYTES);
    let records =
        records.as_ref().map_or(Err(()), |records| records.iter().collect::<Result<Vec<_>, _>>().map_err(drop));
    assert_eq!(walked.is_ok(), records.is_ok(), "{walked:?}");
    let (Ok(walked), Ok(records)) = (walked, records) else { return };
    let is_log_append_time = batch.timestamp_type() == TimestampType::LogAppendTime;
    assert_eq!(summaries.len(), records.len());
    for (summary, record) in summaries.iter().zip(&records) {
        assert_eq!(summary.has_key, record.key.is_some());
        assert_eq!(batch.base_offset().saturating_add(i64::from(summary.offset_delta)), record.offset);
        assert!(is_log_append_time || summary.timestamp == record.timestamp);
    }
    for codec in Codec::ALL {
        let rewritten = rewrite(batch, &walked, (codec, None), usize::MAX).expect("a validated batch can be rewritten");
        let rewritten = Batch::parse(&rewritten).expect("the rewritten batch parses");
        assert!(rewritten.is_crc_valid() && rewritten.codec() == codec);
        let again = walk_records(&rewritten, 2 * MAX_UNCOMPRESSED_BYTES, |_| {}).expect("the rewritten batch is valid");
        assert!(again.is_in_order && again.is_common && again.max_timestamp == walked.max_timestamp);
        let set = rewritten.records(2 * MAX_UNCOMPRESSED_BYTES).expect("the rewritten batch decompresses");
        for (again, record) in set.iter().zip(&records) {
            let again = again.expect("the rewritten records are well-formed");
            assert_eq!((again.key, again.value, again.headers), (record.key, record.value, record.headers));
        }
    }
}
