//! The replicated cluster metadata: brokers, topics, partitions, configs, quotas, producer IDs, credentials and ACLs.
//!
//! An [`Image`] is a snapshot of all of it, and a [`Command`] proposes a change. [`Image::apply`] checks the command's
//! preconditions against the current image, so of two conflicting proposals only one succeeds and the other gets an
//! [`ApiError`]. Every nondeterministic input (IDs, placement, time) is part of the command, so all replicas of the log
//! compute the same image.
//!
//! Images share unchanged structure, so cloning is cheap and [`changes`] can compare pointers first.
//!
//! `image.rs` and `partition.rs` define the data, `command.rs` the commands and `apply.rs` their effects.
//! `election.rs` and `log_election.rs` elect leaders. The types that an image stores (such as `acl_binding.rs`) are
//! separate from the operations on the image (such as `acls.rs`), so that imports point one way.

mod acl_binding;
mod acls;
mod api_error;
mod apply;
mod brokers;
mod changes;
mod client_quota;
mod command;
mod configs;
mod delegation_token;
mod election;
mod footprint;
mod image;
mod leader_balance;
mod log_election;
mod log_election_state;
mod log_summary;
mod metadata_version;
mod partition;
mod partition_commands;
mod placement;
mod quotas;
mod recovery;
mod replica_reports;
mod scram;
mod scram_credential;
mod serde_form;
mod shared_map;
mod snapshot;
mod tokens;
mod topic_name;
mod topics;

pub use acl_binding::{AclBinding, AclFilter, PatternFilter};
pub use acls::{ACL_FILTERS_MAX, ACLS_MAX, ACLS_PER_DELETION_MAX};
pub use api_error::ApiError;
pub use changes::{Change, changes};
pub use client_quota::{CLIENT_ID, IP, QuotaAlteration, QuotaEntity, QuotaValue, Quotas, USER};
pub use command::{
    AlterPartition, BrokerIncarnation, Command, CommandResult, ConfigAlteration, ConfigChange, ConfigOperation,
    ElectionKind, IsrChange, NewPartitions, NewTopic, PartitionId, ProducerIdBlock, Reassignment, RegisterBroker,
    ReplicaFinding, ReplicaReport,
};
pub use configs::CLIENT_METRICS_MAX;
pub use delegation_token::DelegationToken;
pub use image::{BrokerRegistration, ConfigResource, Configs, Image, Listener, SecurityProtocol, Topic};
pub use log_election::LeaderlessReason;
pub use log_election_state::{LogElection, LogReport, Loss, ReplicaLoss};
pub use log_summary::{EpochStart, LogSummary};
pub use metadata_version::MetadataVersion;
pub use partition::{NO_LEADER, PartitionState};
pub use placement::{TopicDefaults, TopicLayout, check_replicas, place_new_partitions, place_topic};
pub use quotas::QUOTA_ENTITIES_MAX;
pub use recovery::RecoveryOutcome;
pub use scram::{SCRAM_ITERATIONS, SCRAM_MECHANISMS, SCRAM_USERS_MAX};
pub use scram_credential::{ScramAlteration, ScramCredentials, StoredScramCredential};
pub use snapshot::{InvalidRecord, Record};
pub use tokens::TOKENS_MAX;
pub use topic_name::{
    MAX_TOPIC_NAME_LENGTH, OFFSETS_TOPIC, SCHEMAS_TOPIC, TRANSACTIONS_TOPIC, check_topic_name, is_internal,
};
pub use topics::{MAX_PARTITIONS_PER_COMMAND, too_many_partitions};
