//! Tests the image in real containers: podman with runc, a read-only root, a memory limit, an arbitrary user, and only
//! loopback or a test-created network.
//!
//! `cargo xtask image test` builds the image and runs these tests. They are skipped with a message if `OTTLA_IMAGE`
//! (the image path) is unset or podman cannot run containers.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cluster;
mod dapr;
mod drop_in;
mod env_mapping;
mod foreign_arch;
mod go_suite;
mod layout;
mod limits;
mod load;
mod podman;
mod sarama;
mod secured;
mod testcontainers;
