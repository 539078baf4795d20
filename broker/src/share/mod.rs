//! The partition leader's side of share groups (KIP-932): sessions, record locks and acknowledgements.
//!
//! A member's ShareFetch requests form a session (`session.rs`), which keeps the member's share partitions loaded
//! (`registry.rs`). Each share partition (`leader.rs`) wraps the state machine of the `state` crate, reads the log
//! (`delivery.rs`), and has a task that expires locks and saves progress (`persistence.rs`), and writes
//! undeliverable records to the group's dead-letter queue (`dead_letters/`). Nothing runs or takes memory until share
//! groups are used.

mod dead_letters;
mod delivery;
mod end_offsets;
mod leader;
mod persistence;
mod registry;
mod session;

pub(crate) use dead_letters::{DeadLetterCounts, append_dead_letters, resume_dead_letters};
pub(crate) use delivery::{DeliveredRecords, DeliveryRequest};
pub(crate) use end_offsets::end_offsets;
pub(crate) use leader::PendingSave;
pub(crate) use registry::{SharePartitionLease, SharePartitions, ShareTotals};
pub(crate) use session::{ConnectionSessions, ShareSession, ShareSessions};
