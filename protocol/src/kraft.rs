//! The records of Apache Kafka's metadata log, from release 3.3 to 4.4. Ottla reads them only to import a data directory.
//!
//! Each is three unsigned varints (the frame version, the type and its version), followed by a flexible message.

use bytes::Bytes;

use crate::Uuid;
use crate::api::*;
use crate::wire::{DecodeError, Decoder};

const FRAME_VERSION: u32 = 1;
/// The value of [`PartitionChangeRecord::leader`] that does not raise the leader epoch.
pub const SAME_LEADER: i32 = -2;

/// A change to Kafka's metadata.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "the variants are named after their records")]
pub enum MetadataRecord {
    /// The ID of a broker or controller.
    RegisterNode(i32),
    UnregisterNode(i32),
    Topic(TopicRecord),
    RemoveTopic(RemovalRecord),
    Partition(PartitionRecord),
    PartitionChange(PartitionChangeRecord),
    Config(ConfigRecord),
    FeatureLevel(FeatureLevelRecord),
    ProducerIds(ProducerIdsRecord),
    Acl(AccessControlEntryRecord),
    RemoveAcl(RemovalRecord),
    ScramCredential(UserScramCredentialRecord),
    RemoveScramCredential(RemoveUserScramCredentialRecord),
    ClientQuota(ClientQuotaRecord),
    DelegationToken(DelegationTokenRecord),
    RemoveDelegationToken(RemoveDelegationTokenRecord),
    /// The records up to the next `EndTransaction` apply as a whole.
    BeginTransaction,
    EndTransaction,
    AbortTransaction,
    /// A record about a running cluster, such as the fencing of a broker.
    Transient,
}

/// Why a record cannot be decoded.
#[derive(Debug)]
pub enum RecordError {
    /// It is from a later release.
    Unknown {
        /// The record's type.
        kind: u32,
        /// The version of that type.
        version: u32,
    },
    /// It is damaged.
    Malformed(DecodeError),
}

impl From<DecodeError> for RecordError {
    fn from(error: DecodeError) -> RecordError {
        RecordError::Malformed(error)
    }
}

impl MetadataRecord {
    /// Decodes the value of a record in the metadata log or in one of its snapshots.
    ///
    /// # Errors
    /// If it is malformed, or its type or version is unknown.
    pub fn decode(value: Bytes) -> Result<MetadataRecord, RecordError> {
        let decoder = &mut Decoder::new(value);
        let (frame, kind, version) = (decoder.uvarint()?, decoder.uvarint()?, decoder.uvarint()?);
        Ok(match (kind, version) {
            _ if frame != FRAME_VERSION => return Err(RecordError::Unknown { kind, version }),
            (0, ..=4) | (27, 0) => Self::RegisterNode(decoder.i32()?),
            (1 | 29, 0) => Self::UnregisterNode(decoder.i32()?),
            (2, 0) => Self::Topic(Message::decode(decoder, 0)?),
            (3, ..=2) => Self::Partition(Message::decode(decoder, version as i16)?),
            (4, 0) => Self::Config(Message::decode(decoder, 0)?),
            (5, ..=2) => Self::PartitionChange(Message::decode(decoder, version as i16)?),
            (9, 0) => Self::RemoveTopic(Message::decode(decoder, 0)?),
            (10, 0) => Self::DelegationToken(Message::decode(decoder, 0)?),
            (11, 0) => Self::ScramCredential(Message::decode(decoder, 0)?),
            (12, 0) => Self::FeatureLevel(Message::decode(decoder, 0)?),
            (14, 0) => Self::ClientQuota(Message::decode(decoder, 0)?),
            (15, 0) => Self::ProducerIds(Message::decode(decoder, 0)?),
            (18, 0) => Self::Acl(Message::decode(decoder, 0)?),
            (19, 0) => Self::RemoveAcl(Message::decode(decoder, 0)?),
            (22, 0) => Self::RemoveScramCredential(Message::decode(decoder, 0)?),
            (23, 0) => Self::BeginTransaction,
            (24, 0) => Self::EndTransaction,
            (25, 0) => Self::AbortTransaction,
            (26, 0) => Self::RemoveDelegationToken(Message::decode(decoder, 0)?),
            (7 | 8 | 20 | 21 | 28, 0) | (17, ..=3) => Self::Transient,
            _ => return Err(RecordError::Unknown { kind, version }),
        })
    }
}

message! {
    /// A new topic.
    TopicRecord, flexible 0..;
    {
        name: String,
        topic_id: Uuid,
    }
}

message! {
    /// The removal of a topic or an ACL.
    RemovalRecord, flexible 0..;
    {
        id: Uuid,
    }
}

message! {
    /// A new partition.
    PartitionRecord, flexible 0..;
    {
        partition_id: i32,
        topic_id: Uuid,
        replicas: Vec<i32>,
        isr: Vec<i32>,
        removing_replicas: Vec<i32>,
        adding_replicas: Vec<i32>,
        leader: i32,
        leader_epoch: i32,
        partition_epoch: i32,
        directories: Vec<Uuid> [since 1],
    }
}

message! {
    /// A change to a partition.
    PartitionChangeRecord, flexible 0..;
    {
        partition_id: i32,
        topic_id: Uuid,
        leader: i32 [tag 1] = SAME_LEADER,
        /// Null if they are unchanged.
        replicas: Option<Vec<i32>> [nullable 0, tag 2],
    }
}

message! {
    /// A setting.
    ConfigRecord, flexible 0..;
    {
        resource_type: i8,
        resource_name: String,
        name: String,
        /// Null deletes it.
        value: Option<String> [nullable 0],
    }
}

message! {
    /// The level of a feature.
    FeatureLevelRecord, flexible 0..;
    {
        name: String,
        feature_level: i16,
    }
}

message! {
    /// The allocation of a block of producer IDs.
    ProducerIdsRecord, flexible 0..;
    {
        broker_id: i32,
        broker_epoch: i64,
        next_producer_id: i64,
    }
}

message! {
    /// A new ACL.
    AccessControlEntryRecord, flexible 0..;
    {
        id: Uuid,
        resource_type: i8,
        resource_name: String,
        pattern_type: i8,
        principal: String,
        host: String,
        operation: i8,
        permission_type: i8,
    }
}

message! {
    /// A user's credential for one mechanism.
    UserScramCredentialRecord, flexible 0..;
    {
        name: String,
        mechanism: i8,
        salt: Bytes,
        stored_key: Bytes,
        server_key: Bytes,
        iterations: i32,
    }
}

message! {
    /// The removal of such a credential.
    RemoveUserScramCredentialRecord, flexible 0..;
    {
        name: String,
        mechanism: i8,
    }
}

message! {
    /// A quota, or its removal.
    ClientQuotaRecord, flexible 0..;
    {
        entity: Vec<EntityData>,
        key: String,
        value: f64,
        remove: bool,
    }
}

wire_struct! {
    /// A user, client ID or IP address.
    EntityData {
        entity_type: String,
        /// Null for the default.
        entity_name: Option<String> [nullable 0],
    }
}

message! {
    /// A new or renewed delegation token.
    DelegationTokenRecord, flexible 0..;
    {
        owner: String,
        requester: String,
        renewers: Vec<String>,
        issue_timestamp: i64,
        max_timestamp: i64,
        expiration_timestamp: i64,
        token_id: String,
    }
}

message! {
    /// The removal of a delegation token.
    RemoveDelegationTokenRecord, flexible 0..;
    {
        token_id: String,
    }
}
