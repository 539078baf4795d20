//! Broker configuration: a table of keys, four sources of values, and the typed struct that the broker reads.
//!
//! Each submodule imports only from those before it in this list: `values`, `keys`, `sources`, `security`, `resolved`,
//! `checks`, `dynamic`. `load.rs` uses them to load the static configuration, and defines the precedence of the
//! sources.

mod checks;
mod dynamic;
mod health_check_address;
mod join_identity;
#[cfg(test)]
mod kafka_samples_tests;
mod keys;
mod load;
mod memory_limits;
mod new_cluster;
mod node_identity;
mod resolved;
mod security;
mod sources;
mod values;

pub use checks::controller_access::ControllerAccess;
pub use dynamic::client_metrics::{describe_client_metrics, validate_client_metrics};
pub use dynamic::deletion_protection::{check_internal_topic_deletion, check_protected_retention, check_unprotected};
pub use dynamic::describe::{
    DescribedConfig, describe_broker, describe_clock_problem, describe_default_broker, describe_new_topic,
    describe_status, describe_topic, describe_warning,
};
pub use dynamic::group::{describe_group, group_intervals, validate_group_configs};
pub use dynamic::mirrored_topic::{ESSENTIAL_MIRRORED_KEYS, check_mirrored_settings, mirrored_keys};
pub use dynamic::share_group::{DeadLetterQueue, OffsetReset, ShareGroupSettings, check_dead_letter_topic};
pub use dynamic::streams_group::streams_settings;
pub use dynamic::tiered_topic::validate_tiering_change;
pub use dynamic::validate::{BrokerConfigChange, is_list, list_default, no_effect_changes, validate_topic_configs};
pub use keys::reference::reference;
pub use keys::support::check_setting;
pub use keys::support::is_broker_key;
pub use keys::unsupported::harmless_keys as harmless_key_names;
pub use load::{ConfigError, ConfigInput};
pub use memory_limits::Limits;
pub use node_identity::ClusterLayout;
pub use resolved::backup_config::BackupConfig;
pub use resolved::broker_config::BrokerConfig;
pub use resolved::connect_clusters::ConnectClusters;
pub use resolved::log_dirs::absolute as absolute_dir;
pub use resolved::membership::Membership;
pub use resolved::quota_windows::{QuotaWindows, SampleWindows};
pub use resolved::subsystems::StateTopicConfig;
pub use resolved::topic_config::{SchemaValidation, SubjectNameStrategy, TopicConfig};
pub use security::authz::{AuthorizerConfig, DelegationTokenConfig};
pub use security::cors::CorsConfig;
pub use security::generated_certificates::GeneratedCertificates;
pub use security::http_listener::HttpListener;
pub use security::peer_security::PeerSecurity;
pub use security::protections::Protection;
pub use sources::environment::special_variables;
pub use sources::initial_topics::{InitialTopic, KEYS as INITIAL_TOPICS_KEYS};
pub use sources::quorum_settings::{DEFAULT_CONTROLLER_PORT, address as member_address};
pub use sources::roles::Roles;
pub use sources::static_config::ConfigSource;
pub use values::byte_size::VolumeShare;
pub use values::http::HttpService;
pub use values::listener_security::ListenerSecurity;
pub use values::listener_security::SaslSettings;
pub use values::listeners::Listener;
