//! No request or sequence of requests takes a broker past `ottla.memory.limit`, kills it or stalls other clients.
//!
//! Each broker runs in a cgroup with that limit, if this user may create one. Its anonymous memory is sampled in any case.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cgroup;
mod client_isolation;
mod decompression_bombs;
mod every_api;
mod every_route;
mod large_requests;
mod limited_broker;
mod shared_pod;
mod state_budget;
