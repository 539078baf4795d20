//! Request handlers, one file per API. Handlers map requests to responses and never touch sockets.
//!
//! Produce and Fetch are in `record_handlers`, which is optimized for speed.

// Proving that the mirror handler's future is `Send` takes about the default limit, and more in some incremental builds.
#![recursion_limit = "256"]

mod acls;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_user_scram_credentials;
pub mod api_versions;
mod apis;
mod backup;
mod broker_loggers;
mod config_resources;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod create_partitions;
mod create_topics;
mod delegation_tokens;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod elect_leaders;
mod end_txn;
pub mod envelope;
mod fence_standalone;
mod find_coordinator;
mod get_telemetry_subscriptions;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod local_starts;
mod metadata;
mod mirror;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod prepare_join;
mod push_telemetry;
mod raft_voters;
mod reachable_brokers;
mod remove_nodes;
pub mod sasl_authenticate;
mod sasl_handshake;
mod share;
mod streams_group_describe;
mod streams_group_heartbeat;
mod sync_group;
mod tiered_end;
mod txn_offset_commit;
mod unregister_broker;
mod unregister_controller;
mod update_features;
mod write_txn_markers;

pub use apis::apis;
