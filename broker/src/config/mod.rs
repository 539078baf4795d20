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

pub(crate) use checks::controller_access::ControllerAccess;
pub(crate) use dynamic::client_metrics::{describe_client_metrics, validate_client_metrics};
pub(crate) use dynamic::deletion_protection::{check_protected_retention, check_unprotected};
pub(crate) use dynamic::describe::{
    DescribedConfig, describe_broker, describe_clock_problem, describe_default_broker, describe_new_topic,
    describe_status, describe_topic, describe_warning,
};
pub(crate) use dynamic::group::{describe_group, group_intervals, validate_group_configs};
pub(crate) use dynamic::mirrored_topic::{ESSENTIAL_MIRRORED_KEYS, check_mirrored_settings, mirrored_keys};
pub(crate) use dynamic::share_group::{DeadLetterQueue, OffsetReset, ShareGroupSettings, check_dead_letter_topic};
pub(crate) use dynamic::streams_group::streams_settings;
pub(crate) use dynamic::tiered_topic::validate_tiering_change;
pub(crate) use dynamic::validate::{
    BrokerConfigChange, is_list, list_default, no_effect_changes, validate_topic_configs,
};
pub(crate) use keys::reference::reference;
pub use keys::support::check_setting;
pub(crate) use keys::support::is_broker_key;
pub(crate) use keys::unsupported::harmless_keys as harmless_key_names;
pub use load::{ConfigError, ConfigInput};
pub(crate) use memory_limits::Limits;
pub(crate) use node_identity::ClusterLayout;
pub(crate) use resolved::backup_config::BackupConfig;
pub(crate) use resolved::broker_config::BrokerConfig;
pub(crate) use resolved::connect_clusters::ConnectClusters;
pub(crate) use resolved::log_dirs::absolute as absolute_dir;
pub(crate) use resolved::membership::Membership;
pub(crate) use resolved::quota_windows::{QuotaWindows, SampleWindows};
pub(crate) use resolved::subsystems::StateTopicConfig;
pub(crate) use resolved::topic_config::{SchemaValidation, SubjectNameStrategy, TopicConfig};
pub(crate) use security::authz::{AuthorizerConfig, DelegationTokenConfig};
pub(crate) use security::cors::CorsConfig;
pub(crate) use security::generated_certificates::GeneratedCertificates;
pub(crate) use security::http_listener::HttpListener;
pub(crate) use security::peer_security::PeerSecurity;
pub(crate) use sources::environment::special_variables;
pub(crate) use sources::initial_topics::{InitialTopic, KEYS as INITIAL_TOPICS_KEYS};
pub(crate) use sources::quorum_settings::{DEFAULT_CONTROLLER_PORT, address as member_address};
pub(crate) use sources::roles::Roles;
pub use sources::static_config::ConfigSource;
pub(crate) use values::byte_size::VolumeShare;
pub(crate) use values::http::HttpService;
#[cfg(test)]
pub(crate) use values::listener_security::ListenerSecurity;
pub(crate) use values::listener_security::SaslSettings;
pub(crate) use values::listeners::Listener;
