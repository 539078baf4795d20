//! Broker configuration: a table of keys, four sources, and the typed struct that the broker reads.
//!
//! `key_table.rs` lists the keys, `load.rs` defines the precedence of the sources, and `broker_config.rs` holds the
//! result.

mod accounts;
mod authz_config;
mod authz_keys;
mod broker_config;
mod broker_keys;
mod byte_size;
mod cgroup;
mod change_rules;
mod client_metrics_keys;
mod client_samples;
mod cluster_keys;
mod conflicts;
mod connect_clusters;
mod connections_per_ip;
mod container_security;
mod describe;
mod environment;
mod generated_certificates;
mod group_keys;
mod http_listener;
mod indirect_values;
mod initial_topics;
#[cfg(test)]
mod kafka_keys_tests;
#[cfg(test)]
mod kafka_samples_tests;
mod key;
mod key_table;
mod layers;
mod limits;
mod listener_security;
mod listeners;
mod load;
mod log_keys;
mod membership;
mod network_config;
mod no_effect_keys;
mod node_identity;
mod node_security;
mod ottla_keys;
mod peer_security;
mod per_listener;
mod quota_windows;
mod reference;
mod registry_environment;
mod registry_keys;
mod roles;
mod sasl_keys;
mod security_checks;
mod security_config;
mod security_resolver;
#[cfg(test)]
mod security_tests;
mod source;
mod ssl_keys;
mod topic_config;
mod topic_keys;
mod transaction_keys;
mod typed_reader;
mod unknown_keys;
mod unsupported_keys;
mod validate;

pub(crate) use authz_config::{AuthorizerConfig, DelegationTokenConfig};
pub(crate) use broker_config::BrokerConfig;
pub(crate) use client_metrics_keys::{describe_client_metrics, validate_client_metrics};
pub(crate) use connect_clusters::ConnectClusters;
pub(crate) use describe::{
    DescribedConfig, describe_broker, describe_default_broker, describe_new_topic, describe_topic,
};
pub(crate) use environment::special_variables;
pub(crate) use generated_certificates::GeneratedCertificates;
pub(crate) use group_keys::{describe_group, group_intervals, validate_group_configs};
pub(crate) use http_listener::{HttpListener, HttpService};
pub(crate) use initial_topics::{InitialTopic, KEYS as FIRST_TOPICS_KEYS};
pub(crate) use limits::Limits;
#[cfg(test)]
pub(crate) use listener_security::ListenerSecurity;
pub(crate) use listener_security::SaslSettings;
pub(crate) use listeners::Listener;
pub use load::{ConfigError, ConfigInput};
pub(crate) use membership::Membership;
pub(crate) use peer_security::PeerSecurity;
pub(crate) use quota_windows::{QuotaWindows, SampleWindows};
pub(crate) use reference::reference;
pub(crate) use registry_keys::CorsConfig;
pub(crate) use roles::{ClusterLayout, Roles};
pub use source::ConfigSource;
pub(crate) use topic_config::{SchemaValidation, SubjectNameStrategy, TopicConfig};
pub(crate) use unsupported_keys::harmless_keys as harmless_key_names;
pub(crate) use validate::{BrokerConfigChange, is_list, list_default, no_effect_changes, validate_topic_configs};
