//! Embedded messages: the keys and values of internal topics, and the consumer protocol.
//!
//! Each is a two-byte version followed by a message in that version. Versions are not negotiated, so a reader must
//! handle any version that a broker or client ever wrote.

mod consumer_group;
mod consumer_offsets;
mod consumer_protocol;
mod share_group;
mod share_state;
pub mod streams_group;
mod transaction_state;

use std::ops::RangeInclusive;

use bytes::Bytes;

pub use consumer_group::{
    ClassicMemberMetadata, ClassicProtocol, ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataKey, ConsumerGroupMetadataValue, ConsumerGroupPartitionMetadata,
    ConsumerGroupPartitionMetadataKey, ConsumerGroupPartitionMetadataValue, ConsumerGroupRegularExpressionKey,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMemberValue, ConsumerGroupTargetAssignmentMetadataKey,
    ConsumerGroupTargetAssignmentMetadataValue, ConsumerGroupTopicMetadata, CurrentTopicPartitions,
    TargetTopicPartition,
};
pub use consumer_offsets::{GroupMetadataKey, GroupMetadataValue, MemberMetadata, OffsetCommitKey, OffsetCommitValue};
pub use consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition};
pub use share_group::{
    ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataKey,
    ShareGroupMemberMetadataValue, ShareGroupMetadataKey, ShareGroupMetadataValue, ShareGroupStatePartitionMetadataKey,
    ShareGroupStatePartitionMetadataValue, ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue, SharedTopicPartition,
    SharedTopicPartitions, TopicInfo, TopicPartitionsInfo,
};
pub use share_state::{ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue, StateBatch};
use streams_group::*;
pub use transaction_state::{PartitionsSchema, TransactionLogKey, TransactionLogValue};

use crate::api::{Message, recode};
use crate::field::StructInfo;
use crate::wire::{DecodeError, Decoder, Encoder};

/// A message that is prefixed with its version.
pub trait Versioned: Message {
    /// Every version that was ever written.
    const VERSIONS: RangeInclusive<i16>;
}

/// Returns the version prefix. In a key, it also identifies the record type.
pub fn version_of(bytes: &[u8]) -> Option<i16> {
    bytes.first_chunk().map(|version| i16::from_be_bytes(*version))
}

/// Encodes a message with its version prefix.
pub fn encode<V: Versioned>(message: &V, version: i16) -> Bytes {
    let mut encoder = Encoder::new();
    encoder.i16(version);
    message.encode(&mut encoder, version);
    encoder.into_bytes()
}

/// Decodes a version prefix and the message. Trailing bytes are ignored.
///
/// # Errors
/// [`DecodeError`] if the bytes are malformed or the version is unknown.
pub fn decode<V: Versioned>(bytes: Bytes) -> Result<V, DecodeError> {
    let mut decoder = Decoder::new(bytes);
    let version = decoder.i16()?;
    if !V::VERSIONS.contains(&version) {
        return Err(DecodeError::UnknownVersion(version));
    }
    V::decode(&mut decoder, version)
}

/// Like [`decode`], but decodes a newer version as the latest known version. Use it only for the consumer protocol,
/// which guarantees that fields are only ever appended.
///
/// # Errors
/// [`DecodeError`] if the bytes are malformed or the version is negative.
pub fn decode_or_newer<V: Versioned>(bytes: Bytes) -> Result<V, DecodeError> {
    let mut decoder = Decoder::new(bytes);
    let version = decoder.i16()?;
    if version < *V::VERSIONS.start() {
        return Err(DecodeError::UnknownVersion(version));
    }
    V::decode(&mut decoder, version.min(*V::VERSIONS.end()))
}

/// A description of a versioned message type, for tests.
pub struct VersionedInfo {
    /// Every version that was ever written.
    pub versions: RangeInclusive<i16>,
    /// The first flexible version.
    pub flexible_from: Option<i16>,
    /// The name and fields.
    pub fields: &'static StructInfo,
    /// Decodes and re-encodes a message without its version prefix.
    pub recode: fn(&mut Decoder, i16) -> Result<Encoder, DecodeError>,
}

impl VersionedInfo {
    const fn of<V: Versioned>() -> VersionedInfo {
        VersionedInfo { versions: V::VERSIONS, flexible_from: V::FLEXIBLE_FROM, fields: V::INFO, recode: recode::<V> }
    }
}

macro_rules! all {
    ($($name:ident)*) => {
        /// Every kind of message in this module.
        pub static ALL: &[VersionedInfo] = &[$(VersionedInfo::of::<$name>()),*];

        /// Visits every message type.
        #[cfg(feature = "arbitrary")]
        pub(crate) fn visit_all(visitor: &mut impl crate::message_visitor::Visitor) {
            $(visitor.visit::<$name>($name::VERSIONS);)*
        }
    };
}

all! {
    OffsetCommitKey
    OffsetCommitValue
    GroupMetadataKey
    GroupMetadataValue
    ConsumerGroupCurrentMemberAssignmentKey
    ConsumerGroupCurrentMemberAssignmentValue
    ConsumerGroupMemberMetadataKey
    ConsumerGroupMemberMetadataValue
    ConsumerGroupMetadataKey
    ConsumerGroupMetadataValue
    ConsumerGroupPartitionMetadataKey
    ConsumerGroupPartitionMetadataValue
    ConsumerGroupRegularExpressionKey
    ConsumerGroupRegularExpressionValue
    ConsumerGroupTargetAssignmentMemberKey
    ConsumerGroupTargetAssignmentMemberValue
    ConsumerGroupTargetAssignmentMetadataKey
    ConsumerGroupTargetAssignmentMetadataValue
    ConsumerProtocolSubscription
    ConsumerProtocolAssignment
    ShareGroupCurrentMemberAssignmentKey
    ShareGroupCurrentMemberAssignmentValue
    ShareGroupMemberMetadataKey
    ShareGroupMemberMetadataValue
    ShareGroupMetadataKey
    ShareGroupMetadataValue
    ShareGroupStatePartitionMetadataKey
    ShareGroupStatePartitionMetadataValue
    ShareGroupTargetAssignmentMemberKey
    ShareGroupTargetAssignmentMemberValue
    ShareGroupTargetAssignmentMetadataKey
    ShareGroupTargetAssignmentMetadataValue
    ShareSnapshotKey
    ShareSnapshotValue
    ShareUpdateKey
    ShareUpdateValue
    StreamsGroupCurrentMemberAssignmentKey
    StreamsGroupCurrentMemberAssignmentValue
    StreamsGroupMemberMetadataKey
    StreamsGroupMemberMetadataValue
    StreamsGroupMetadataKey
    StreamsGroupMetadataValue
    StreamsGroupTargetAssignmentMemberKey
    StreamsGroupTargetAssignmentMemberValue
    StreamsGroupTargetAssignmentMetadataKey
    StreamsGroupTargetAssignmentMetadataValue
    StreamsGroupTopologyKey
    StreamsGroupTopologyValue
    TransactionLogKey
    TransactionLogValue
}

/// Declares a version-prefixed message, with the field syntax of `api!`.
macro_rules! versioned {
    (
        $(#[$meta:meta])*
        $name:ident, versions $min:literal ..= $max:literal $(, flexible $flexible:literal ..)?; $body:tt
    ) => {
        $crate::api::message! { $(#[$meta])* $name $(, flexible $flexible ..)?; $body }

        impl $crate::internal::Versioned for $name {
            const VERSIONS: std::ops::RangeInclusive<i16> = $min..=$max;
        }
    };
}

use versioned;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_starts_with_version_prefix() {
        let key = OffsetCommitKey { group: "g".into(), topic: "t".into(), partition: 3 };
        let bytes = encode(&key, 1);
        assert_eq!(bytes[..], *b"\0\x01\0\x01g\0\x01t\0\0\0\x03");
        assert_eq!(version_of(&bytes), Some(1));
        assert_eq!(decode(bytes), Ok(key));
        assert_eq!(version_of(b"\0"), None);
    }

    #[test]
    fn unknown_version_and_truncated_input_are_distinct_errors() {
        let unknown = |version| Err::<GroupMetadataKey, _>(DecodeError::UnknownVersion(version));
        assert_eq!(decode::<GroupMetadataKey>(Bytes::from_static(b"\0\x03\0\x01g")), unknown(3));
        assert_eq!(decode::<GroupMetadataKey>(Bytes::from_static(b"\xff\xff")), unknown(-1));
        assert_eq!(decode::<GroupMetadataKey>(Bytes::from_static(b"\0")), Err(DecodeError::Truncated));
    }

    #[test]
    fn newer_subscriptions_are_read_as_the_newest_known() {
        let subscription =
            ConsumerProtocolSubscription { topics: vec!["t".into()], rack_id: Some("r".into()), ..Default::default() };
        let mut newer = encode(&subscription, 3).to_vec();
        newer[1] = 9;
        newer.extend_from_slice(b"more");
        assert_eq!(decode_or_newer(newer.clone().into()), Ok(subscription));
        assert_eq!(decode::<ConsumerProtocolSubscription>(newer.into()), Err(DecodeError::UnknownVersion(9)));
        let negative = decode_or_newer::<ConsumerProtocolSubscription>(Bytes::from_static(b"\xff\xff\0\0\0\0"));
        assert_eq!(negative, Err(DecodeError::UnknownVersion(-1)));
    }
}
