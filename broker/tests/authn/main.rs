//! Client authentication tests against an in-process broker: each mechanism, timeouts and impersonation.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod certificates;
mod fixture;
mod http;
mod inter_broker;
mod jwks_rotation;
mod mechanisms;
mod reauthentication;
mod unauthenticated;
mod user_enumeration;
