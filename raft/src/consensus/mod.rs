//! What this crate adds to openraft's elections and replication.
//!
//! `election.rs` decides when to campaign, `keepalive.rs` preserves leadership during slow flushes, and
//! `request_validation.rs` guards openraft against peers that have lost data.

pub(crate) mod election;
pub(crate) mod keepalive;
pub(crate) mod request_validation;
