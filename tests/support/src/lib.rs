//! Code that several test, benchmark and fuzz targets share.
//!
//! Without features this crate has no dependencies. A feature adds only the crates that its modules need, so testing
//! one low-level crate does not build the client or tokio.
//!
//! A crate's unit tests must not use modules of this crate that depend on the crate under test. Cargo would build that
//! crate twice, and the two copies' types would be incompatible.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[cfg(feature = "process")]
pub mod acked_record_checks;
pub mod allocator;
#[cfg(feature = "process")]
pub mod backup;
#[cfg(feature = "process")]
pub mod binary_under_test;
#[cfg(feature = "process")]
pub mod broker_process;
#[cfg(feature = "process")]
pub mod clock_shim;
#[cfg(feature = "storage")]
pub mod compaction_model;
#[cfg(feature = "process")]
pub mod direct_requests;
#[cfg(feature = "fake-s3")]
pub mod fake_s3;
#[cfg(feature = "process")]
pub mod fault_injection;
pub mod fuzz;
#[cfg(feature = "fuzz-protocol")]
pub mod golden;
#[cfg(feature = "process")]
pub mod http_client;
#[cfg(feature = "process")]
pub mod http_routes;
#[cfg(feature = "process")]
pub mod journal_power_loss;
#[cfg(feature = "process")]
pub mod load;
#[cfg(feature = "process")]
pub mod log_dirs;
#[cfg(feature = "storage")]
pub mod log_fixture;
#[cfg(feature = "fake-s3")]
pub mod mock_http;
#[cfg(feature = "process")]
pub mod partition_reader;
pub mod ports;
pub mod seeds;
pub mod skips;
#[cfg(feature = "process")]
pub mod streams_member;
#[cfg(feature = "process")]
pub mod supervisor;
#[cfg(feature = "process")]
pub mod tool_broker;
#[cfg(feature = "process")]
pub mod topics;
#[cfg(feature = "process")]
pub mod transactional_producer;
