//! No request or sequence of requests takes a broker past `ottla.memory.limit`, kills it or stalls other clients.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "../system/broker_process.rs"]
#[allow(dead_code, reason = "shared with the system tests")]
mod broker_process;
#[path = "../system/http_client.rs"]
#[allow(dead_code, reason = "shared with the system tests")]
mod http_client;

#[path = "../released/programs/routes.rs"]
mod routes;

mod every_api;
mod every_route;
mod large_requests;
mod limited_broker;
mod records;
mod stalls;
mod state;
