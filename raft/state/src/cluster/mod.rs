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
//! separate from the operations on the image (such as `acl_store.rs`), so that imports point one way.

mod acl_binding;
mod acl_store;
mod api_error;
mod apply;
mod backup_change;
mod backup_state;
mod backup_store;
mod brokers;
mod client_quota;
mod command;
mod configs;
mod cow_map;
mod delegation_token;
mod election;
mod heap_size;
mod image;
mod image_delta;
mod leader_balance;
mod log_election;
mod log_election_state;
mod log_summary;
mod metadata_version;
mod mirror_state;
mod mirror_store;
mod node_changes;
mod node_state;
mod partition;
mod partition_commands;
mod placement;
mod quota_store;
mod recovery;
mod replica_reports;
mod scram_credential;
mod scram_store;
mod serde_adapters;
mod snapshot;
mod tier_exit;
mod token_store;
mod topic_name;
mod topic_types;
mod topics;

pub use acl_binding::{AclBinding, AclFilter, PatternFilter};
pub use acl_store::{ACL_FILTERS_MAX, ACLS_MAX, ACLS_PER_DELETION_MAX};
pub use api_error::ApiError;
pub use backup_change::{BackupChange, BackupCommit, RestoredTopic};
pub use backup_state::{
    BlockRef, ClusterBackup, ClusterRestore, PartitionBackup, PointTimes, TopicRestore, TopicSource,
};
pub use client_quota::{CLIENT_ID, IP, QuotaAlteration, QuotaEntity, QuotaValue, Quotas, USER};
pub use command::{
    AlterPartition, BrokerIncarnation, Command, CommandResult, ConfigAlteration, ConfigChange, ConfigOperation,
    ElectionKind, IsrChange, NewPartitions, NewTopic, PartitionId, ProducerIdBlock, Reassignment, RegisterBroker,
    ReplicaFinding, ReplicaMove, ReplicaReport,
};
pub use configs::CLIENT_METRICS_MAX;
pub use delegation_token::DelegationToken;
pub use image::{BrokerRegistration, ConfigResource, Configs, Image, Listener, SecurityProtocol, Topic};
pub use image_delta::{Change, changes};
pub use log_election::LeaderlessReason;
pub use log_election_state::{CopyState, InSyncCopy, LogElection, LogReport, Loss, ReplicaLoss};
pub use log_summary::{EpochStart, LogSummary};
pub use metadata_version::MetadataVersion;
pub use mirror_state::{
    FinishedPartition, Mirror, MirrorChange, MirrorEnd, MirrorSpec, MirroredTopic, NewMirroredTopic, SourceFindings,
};
pub use mirror_store::{MIRRORS_MAX, PRODUCER_ID_FLOORS};
pub use node_state::{Balancing, NodeChange, NodeState, Removal};
pub use partition::{NO_LEADER, PartitionState};
pub use placement::{TopicDefaults, TopicLayout, check_replicas, place_new_partitions, place_topic};
pub use quota_store::QUOTA_ENTITIES_MAX;
pub use recovery::RecoveryOutcome;
pub use scram_credential::{ScramAlteration, ScramCredentials, StoredScramCredential};
pub use scram_store::{SCRAM_ITERATIONS, SCRAM_MECHANISMS, SCRAM_USERS_MAX};
pub use snapshot::{InvalidRecord, Record};
pub use token_store::TOKENS_MAX;
pub use topic_name::{
    MAX_TOPIC_NAME_LENGTH, OFFSETS_TOPIC, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, check_topic_name,
    is_internal,
};
pub use topics::{MAX_PARTITIONS_PER_COMMAND, too_many_partitions};
