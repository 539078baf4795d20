//! Tests that reach into a running broker.

#![allow(clippy::unwrap_used)]

mod client_metrics;
mod coordinator_leadership;
mod transaction_verification;
