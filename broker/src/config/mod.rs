//! Broker configuration: a table of keys, four sources, and the typed struct that the broker reads.
//!
//! `table.rs` lists the keys, `load.rs` defines the precedence of the sources, and `broker_config.rs` holds the
//! result.

mod access_config;
mod access_keys;
mod accounts;
mod broker_config;
mod broker_keys;
mod certificates;
mod cgroup;
mod changes;
mod client_lines;
mod client_metrics;
mod cluster_keys;
mod connect;
mod connections_per_ip;
mod contradictions;
mod describe;
mod environment;
mod first_topics;
mod group_keys;
mod http_listener;
mod identity;
mod idle_keys;
mod image_security;
mod indirect;
#[cfg(test)]
mod kafka_keys;
#[cfg(test)]
mod kafkas_files;
mod key;
mod layers;
mod limits;
mod listener_security;
mod listeners;
mod load;
mod log_keys;
mod membership;
mod node_security;
mod one_listener;
mod ottla_keys;
mod peer_security;
mod quota_windows;
mod reach;
mod reader;
mod reference;
mod registry_environment;
mod registry_keys;
mod roles;
mod sasl_keys;
mod secured;
mod security_config;
#[cfg(test)]
mod security_tests;
mod size;
mod source;
mod ssl_keys;
mod strays;
mod table;
mod topic_config;
mod topic_keys;
mod transaction_keys;
mod unenforced;
mod unread;
mod validate;

pub(crate) use access_config::{AuthorizerConfig, TokenConfig};
pub(crate) use broker_config::BrokerConfig;
pub(crate) use certificates::MadeCertificates;
pub(crate) use client_metrics::{describe_client_metrics, validate_client_metrics};
pub(crate) use connect::ConnectClusters;
pub(crate) use describe::{
    DescribedConfig, describe_broker, describe_default_broker, describe_new_topic, describe_topic,
};
pub(crate) use environment::special as special_variables;
pub(crate) use first_topics::{FirstTopic, KEYS as FIRST_TOPICS_KEYS};
pub(crate) use group_keys::{describe_group, group_intervals, validate_group_configs};
pub(crate) use http_listener::{HttpListener, HttpService};
pub(crate) use limits::Limits;
#[cfg(test)]
pub(crate) use listener_security::ListenerSecurity;
pub(crate) use listener_security::SaslSettings;
pub(crate) use listeners::Listener;
pub use load::{ConfigError, ConfigInput};
pub(crate) use membership::Membership;
pub(crate) use peer_security::PeerSecurity;
pub(crate) use quota_windows::{QuotaWindows, Windows};
pub(crate) use reference::reference;
pub(crate) use registry_keys::CorsConfig;
pub(crate) use roles::{Layout, Roles};
pub use source::ConfigSource;
pub(crate) use topic_config::{SchemaValidation, SubjectNames, TopicConfig};
pub(crate) use unenforced::harmless as harmless_names;
pub(crate) use validate::{BrokerChange, default_of_list, idle_changes, is_list, validate_topic_configs};
