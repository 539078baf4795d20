//! Decodes the records of `__consumer_offsets`, `__transaction_state` and `__share_group_state` to JSON.

use std::ops::RangeInclusive;

use bytes::Bytes;
use protocol::internal::{
    self, GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue, TransactionLogKey,
    TransactionLogValue, Versioned,
};

use super::internal_record_json::{json, json_with_embedded};

/// The key types that classic groups write to `__consumer_offsets`.
const LEGACY_OFFSET: i16 = 0;
const OFFSET: i16 = 1;
const GROUP: i16 = 2;

/// The coordinator that wrote a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coordinator {
    /// The group coordinator (`__consumer_offsets`).
    Group,
    /// The transaction coordinator (`__transaction_state`).
    Transaction,
    /// The share coordinator (`__share_group_state`).
    Share,
}

/// A decoded record, with the type and version that prefix its key and value.
#[derive(Debug, PartialEq, Eq)]
pub struct DecodedRecord {
    /// The name of the record type.
    pub name: &'static str,
    /// The numeric record type.
    pub key_type: i16,
    /// The key as JSON.
    pub key: String,
    /// The value's version and JSON. `None` for a tombstone.
    pub value: Option<(i16, String)>,
}

/// The decoders and supported value versions of a record type.
struct RecordType {
    name: &'static str,
    key: JsonDecoder,
    value: JsonDecoder,
    versions: RangeInclusive<i16>,
}

type JsonDecoder = fn(&Bytes) -> Result<String, protocol::wire::DecodeError>;

impl RecordType {
    fn of<K: Versioned, V: Versioned>() -> RecordType {
        let name = K::INFO.name.trim_end_matches("Key");
        RecordType { name, key: json::<K>, value: json::<V>, versions: V::VERSIONS }
    }
}

impl Coordinator {
    /// Returns the coordinator that owns a topic, or `None` for other topics.
    pub fn for_topic(name: &str) -> Option<Coordinator> {
        match name {
            "__consumer_offsets" => Some(Coordinator::Group),
            "__transaction_state" => Some(Coordinator::Transaction),
            "__share_group_state" => Some(Coordinator::Share),
            _ => None,
        }
    }

    fn record_type(self, key_type: i16) -> Option<RecordType> {
        let found = match (self, key_type) {
            (Coordinator::Group, LEGACY_OFFSET) => {
                RecordType { versions: 0..=0, ..RecordType::of::<OffsetCommitKey, OffsetCommitValue>() }
            }
            (Coordinator::Group, OFFSET) => RecordType::of::<OffsetCommitKey, OffsetCommitValue>(),
            (Coordinator::Group, GROUP) => RecordType::of::<GroupMetadataKey, GroupMetadataValue>(),
            (Coordinator::Group, _) => return heartbeat_group_record_type(key_type),
            (Coordinator::Transaction, 0) => RecordType::of::<TransactionLogKey, TransactionLogValue>(),
            (Coordinator::Share, 0) => RecordType::of::<internal::ShareSnapshotKey, internal::ShareSnapshotValue>(),
            (Coordinator::Share, 1) => RecordType::of::<internal::ShareUpdateKey, internal::ShareUpdateValue>(),
            (Coordinator::Transaction | Coordinator::Share, _) => return None,
        };
        Some(found)
    }

    /// Decodes a record, or returns `None` if its type is unknown. With `decodes_embedded`, the embedded subscriptions and
    /// assignments of group members are decoded too.
    ///
    /// # Errors
    /// The record is malformed. The messages match Kafka's.
    pub fn read(
        self,
        key: &Bytes,
        value: Option<&Bytes>,
        decodes_embedded: bool,
    ) -> Result<Option<DecodedRecord>, String> {
        let key_type = internal::version_of(key).ok_or("Could not read version from key's buffer.")?;
        let Some(record_type) = self.record_type(key_type) else { return Ok(None) };
        let RecordType { name, key: read_key, value: mut read_value, versions } = record_type;
        if decodes_embedded && (self, key_type) == (Coordinator::Group, GROUP) {
            read_value = json_with_embedded::<GroupMetadataValue>;
        }
        let malformed = |version: i16, part: &str, error: protocol::wire::DecodeError| {
            format!("Could not read record with version {version} from {part}'s buffer due to: {error}.")
        };
        let key = read_key(key).map_err(|error| malformed(key_type, "key", error))?;
        let Some(bytes) = value else { return Ok(Some(DecodedRecord { name, key_type, key, value: None })) };
        let version = internal::version_of(bytes).ok_or("Could not read version from value's buffer.")?;
        if !versions.contains(&version) {
            return Err(format!("Found an unknown record version {version} for {key_type} type"));
        }
        let value = read_value(bytes).map_err(|error| malformed(version, "value", error))?;
        Ok(Some(DecodedRecord { name, key_type, key, value: Some((version, value)) }))
    }
}

/// The record types of consumer protocol groups (KIP-848), share groups (KIP-932) and streams groups (KIP-1071).
fn heartbeat_group_record_type(key_type: i16) -> Option<RecordType> {
    use internal::streams_group::*;
    use internal::*;
    Some(match key_type {
        3 => RecordType::of::<ConsumerGroupMetadataKey, ConsumerGroupMetadataValue>(),
        4 => RecordType::of::<ConsumerGroupPartitionMetadataKey, ConsumerGroupPartitionMetadataValue>(),
        5 => RecordType::of::<ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue>(),
        6 => RecordType::of::<ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue>(),
        7 => RecordType::of::<ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue>(),
        8 => RecordType::of::<ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue>(),
        10 => RecordType::of::<ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue>(),
        11 => RecordType::of::<ShareGroupMetadataKey, ShareGroupMetadataValue>(),
        12 => RecordType::of::<ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue>(),
        13 => RecordType::of::<ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue>(),
        14 => RecordType::of::<ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue>(),
        15 => RecordType::of::<ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue>(),
        16 => RecordType::of::<ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue>(),
        17 => RecordType::of::<StreamsGroupMetadataKey, StreamsGroupMetadataValue>(),
        19 => RecordType::of::<StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue>(),
        20 => RecordType::of::<StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue>(),
        21 => RecordType::of::<StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue>(),
        22 => RecordType::of::<StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue>(),
        23 => RecordType::of::<StreamsGroupTopologyKey, StreamsGroupTopologyValue>(),
        _ => return None,
    })
}

impl DecodedRecord {
    /// Whether the record is the metadata of a classic group.
    pub fn is_group(&self) -> bool {
        self.key_type == GROUP
    }

    /// Whether the record is a committed offset.
    pub fn is_offset(&self) -> bool {
        [LEGACY_OFFSET, OFFSET].contains(&self.key_type)
    }

    /// Formats the record as the console consumer's message formatters do, without a trailing newline.
    pub fn formatted(&self) -> String {
        let value = match &self.value {
            None => "null".to_string(),
            Some((version, data)) => format!(r#"{{"version":{version},"data":{data}}}"#),
        };
        format!(r#"{{"key":{{"type":{},"data":{}}},"value":{value}}}"#, self.key_type, self.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(coordinator: Coordinator, key: &'static [u8], value: Option<&'static [u8]>) -> Result<String, String> {
        let value = value.map(Bytes::from_static);
        let decoded = coordinator.read(&Bytes::from_static(key), value.as_ref(), false)?;
        Ok(decoded.map(|decoded| decoded.formatted()).unwrap_or_default())
    }

    #[test]
    fn records_are_formatted_like_kafka_formatters() {
        let key = b"\0\x01\0\x01g\0\x01t\0\0\0\x03";
        let expected = r#"{"key":{"type":1,"data":{"group":"g","topic":"t","partition":3}},"value":null}"#;
        assert_eq!(read(Coordinator::Group, key, None).unwrap(), expected);
        let expected = r#"{"key":{"type":0,"data":{"transactionalId":"x"}},"value":null}"#;
        assert_eq!(read(Coordinator::Transaction, b"\0\0\0\x01x", None).unwrap(), expected);
        let expected = r#"{"key":{"type":3,"data":{"groupId":"g"}},"value":{"version":0,"data":{"epoch":7}}}"#;
        assert_eq!(read(Coordinator::Group, b"\0\x03\0\x01g", Some(b"\0\0\0\0\0\x07\0")).unwrap(), expected);
        assert_eq!(read(Coordinator::Transaction, key, None).unwrap(), "", "a record type of another topic");
        let unknown = read(Coordinator::Group, key, Some(b"\0\x63")).unwrap_err();
        assert_eq!(unknown, "Found an unknown record version 99 for 1 type");
        assert_eq!(read(Coordinator::Group, b"", None).unwrap_err(), "Could not read version from key's buffer.");
        assert!(read(Coordinator::Group, b"\0\x01\0\x09", None).unwrap_err().contains("from key's buffer due to: "));
    }
}
