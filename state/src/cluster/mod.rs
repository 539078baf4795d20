//! What the cluster agrees on: brokers, topics, partitions, configs, quotas, producer ids; who may log in, and do what.
//!
//! An [`Image`] is the whole of it at one moment. A [`Command`] asks for a change; [`Image::apply`] checks its
//! preconditions against the image it meets, so two proposals that were made at the same time cannot both win, and
//! the loser learns why in a [`Refusal`]. Everything that is not a function of the image (ids, placement, time) stands
//! in the command: every replica of the log comes to the same image.
//!
//! Images share what did not change, so a clone costs a few counters and [`changes`] compares pointers first.
//!
//! Start at `image.rs` and `partition.rs` for the nouns, `command.rs` for the verbs, `apply.rs` for what they do to
//! each other, `election.rs` and `log_election.rs` for who leads.

mod acls;
mod apply;
mod balance;
mod brokers;
mod changes;
mod command;
mod configs;
mod election;
mod footprint;
mod image;
mod log_election;
mod log_summary;
mod metadata_version;
mod partition;
mod partitions;
mod placement;
mod quotas;
mod record;
mod recovery;
mod replica_reports;
mod scram;
mod serde_form;
mod shared_map;
mod tokens;
mod topic_name;
mod topics;

pub use acls::{ACL_FILTERS_MAX, ACLS_MAX, ACLS_PER_DELETION_MAX, AclBinding, AclFilter, PatternFilter};
pub use changes::{Change, changes};
pub use command::{
    AlterPartition, Applied, BrokerRun, Command, ConfigAlteration, ConfigChange, ConfigOperation, ElectionKind,
    IsrChange, MorePartitions, NewTopic, PartitionId, ProducerIdBlock, Reassignment, Refusal, RegisterBroker,
};
pub use configs::CLIENT_METRICS_MAX;
pub use image::{BrokerRegistration, ConfigResource, Configs, Image, Listener, SecurityProtocol, Topic};
pub use log_election::{LogElection, LogReport, Loss, ReplicaLoss, Undecided};
pub use log_summary::{EpochStart, LogSummary};
pub use metadata_version::MetadataVersion;
pub use partition::{NO_LEADER, PartitionState};
pub use placement::{PartitionCounts, TopicShape, check_replicas, place_more_partitions, place_topic};
pub use quotas::{CLIENT_ID, IP, QUOTA_ENTITIES_MAX, QuotaAlteration, QuotaEntity, QuotaValue, Quotas, USER};
pub use record::{InvalidRecord, Record};
pub use recovery::Takeover;
pub use replica_reports::{Finding, ReplicaReport};
pub use scram::{SCRAM_ITERATIONS, SCRAM_MECHANISMS, SCRAM_USERS_MAX, ScramAlteration, ScramCredentials, StoredScram};
pub use tokens::{DelegationToken, TOKENS_MAX};
pub use topic_name::{
    MAX_TOPIC_NAME_LENGTH, OFFSETS_TOPIC, SCHEMAS_TOPIC, TRANSACTIONS_TOPIC, check_topic_name, is_internal,
};
pub use topics::{MAX_PARTITIONS_PER_COMMAND, too_many_partitions};
