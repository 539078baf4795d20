//! The definitions of all config keys, and the handling of unknown and unsupported names. `key_table.rs` joins the
//! modules' key lists into one table.

mod authz;
mod backup;
mod broker;
mod cluster;
#[cfg(test)]
mod kafka_parity_tests;
pub(super) mod key;
pub(super) mod key_table;
pub(super) mod log;
pub(super) mod near_miss;
mod no_effect;
pub(super) mod no_effect_reasons;
mod ottla;
pub(super) mod per_listener;
pub(super) mod reference;
pub(super) mod sasl;
mod schema_registry;
mod share;
pub(super) mod ssl;
mod streams;
pub(super) mod support;
pub(super) mod topic;
mod transaction;
pub(super) mod unknown;
pub(super) mod unsupported;
