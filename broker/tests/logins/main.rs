//! Client authentication tests against an in-process broker: each mechanism, timeouts and impersonation.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

mod certificates;
mod cluster;
mod decoys;
mod http;
mod mechanisms;
mod renewal;
mod rig;
mod strangers;
mod token_keys;
