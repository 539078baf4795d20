//! No request or sequence of requests takes a broker past `ottla.memory.limit`, kills it or stalls other clients.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod client_isolation;
mod decompression_bombs;
mod every_api;
mod every_route;
mod large_requests;
mod limited_broker;
mod state_budget;
