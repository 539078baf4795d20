//! Up-conversion of an old producer's message set to a record batch.

use bytes::BytesMut;

use super::super::{BatchBuilder, Codec, CodecError, decompress};
use super::message::{Message, messages};
use super::{MessageError, NO_TIMESTAMP};

/// Size limits for an up-conversion.
#[derive(Clone, Copy, Debug)]
pub struct UpLimits {
    /// The maximum size of each message as the producer sent it. A wrapper (a message that holds compressed messages)
    /// counts with its compressed size.
    pub max_message_bytes: usize,
    /// The maximum total size of the decompressed messages, and of the uncompressed batch.
    pub max_uncompressed_bytes: usize,
}

/// The result of an up-conversion.
#[derive(Clone, Debug)]
pub struct UpConverted {
    /// The batch, with base offset 0 and no producer ID.
    pub batch: BytesMut,
    /// The number of records, at least one.
    pub record_count: usize,
}

/// Converts a whole message set into one batch, using the codec and level of `target`, or else the first wrapper's
/// codec. Returns `None` for an empty set.
///
/// Like Kafka 0.11 to 3.9, this ignores the keys of wrappers and all offsets that the producer wrote, including inside
/// wrappers, because some clients get them wrong. A set may mix wrappers and uncompressed messages, which Kafka
/// accepted until 2.3.
///
/// # Errors
/// The first problem in the set. A truncated message is an error rather than the end of the set, because the producer
/// takes an acknowledgment to cover the whole set.
pub fn up_convert(
    set: &[u8],
    target: Option<(Codec, Option<i32>)>,
    limits: UpLimits,
) -> Result<Option<UpConverted>, MessageError> {
    let mut conversion = UpConversion { builder: BatchBuilder::new(0), limits, decompressed_bytes: 0 };
    let mut first: Option<Message<'_>> = None;
    let mut codec = Codec::None;
    for message in messages(set) {
        let message = check_crc(message?)?;
        if message.size_bytes() > limits.max_message_bytes {
            let (size_bytes, max_bytes) = (message.size_bytes(), limits.max_message_bytes);
            return Err(MessageError::TooLarge { size_bytes, max_bytes });
        }
        if first.get_or_insert(message).format != message.format {
            return Err(MessageError::Invalid("the message set mixes message format versions"));
        }
        if message.is_log_append_time() {
            return Err(MessageError::InvalidTimestamp("producers must not set the timestamp type to LogAppendTime"));
        }
        match Codec::from_id(message.codec_id()) {
            Some(Codec::None) => conversion.append(&message)?,
            Some(Codec::Zstd) | None => {
                return Err(MessageError::Invalid("the message format version does not support the compression codec"));
            }
            Some(wrapper_codec) => {
                conversion.append_inner_messages(&message, wrapper_codec)?;
                if codec == Codec::None {
                    codec = wrapper_codec;
                }
            }
        }
    }
    if conversion.builder.is_empty() {
        return Ok(None);
    }
    let (codec, level) = target.unwrap_or((codec, None));
    let record_count = conversion.builder.record_count();
    Ok(Some(UpConverted { batch: conversion.builder.codec(codec, level).build(), record_count }))
}

struct UpConversion {
    builder: BatchBuilder,
    limits: UpLimits,
    decompressed_bytes: usize,
}

impl UpConversion {
    /// Decompresses the messages inside `wrapper` and appends them to the batch.
    fn append_inner_messages(&mut self, wrapper: &Message<'_>, codec: Codec) -> Result<(), MessageError> {
        let value = wrapper.value.ok_or(MessageError::Invalid("a compressed message has no value"))?;
        let left = self.limits.max_uncompressed_bytes - self.decompressed_bytes;
        let set = decompress(codec, value, left)?;
        self.decompressed_bytes += set.len();
        let before = self.builder.record_count();
        for message in messages(&set) {
            let message = check_crc(message?)?;
            if message.format != wrapper.format {
                return Err(MessageError::Invalid(
                    "an inner message has a different format version than its wrapper message",
                ));
            }
            if message.codec_id() != 0 {
                return Err(MessageError::Invalid("nested compressed messages are not allowed"));
            }
            self.append(&message)?;
        }
        if self.builder.record_count() == before {
            return Err(MessageError::Invalid("a compressed message contains no inner messages"));
        }
        Ok(())
    }

    fn append(&mut self, message: &Message<'_>) -> Result<(), MessageError> {
        if message.timestamp < NO_TIMESTAMP {
            return Err(MessageError::InvalidTimestamp("a timestamp is negative"));
        }
        self.builder.append(message.timestamp, message.key, message.value, &[]);
        let max_bytes = self.limits.max_uncompressed_bytes;
        match self.builder.size_estimate() > max_bytes {
            true => Err(CodecError::TooLarge { max_bytes }.into()),
            false => Ok(()),
        }
    }
}

fn check_crc(message: Message<'_>) -> Result<Message<'_>, MessageError> {
    message.is_crc_valid().then_some(message).ok_or(MessageError::Checksum)
}
