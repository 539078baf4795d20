//! Share groups (KIP-932) on the broker: sessions, record locks, acknowledgements, start offsets and monitoring.
//!
//! At a partition's leader, a member's ShareFetch requests form a session (`session.rs`), which keeps the member's share
//! partitions loaded (`session_partition.rs`, `registry.rs`). Each share partition (`leader.rs`) wraps the state machine
//! of the `state` crate, reads the log (`delivery.rs`), and has a task that expires locks and saves progress
//! (`persistence.rs`), and writes undeliverable records to the group's dead-letter queue (`dead_letters/`).
//!
//! A group's coordinator saves its start offsets (`start_offsets.rs`) and watches its progress (`monitor.rs`). A leader
//! that finds none asks it (`unsaved_start.rs`). Nothing runs or takes memory until share groups are used.

mod dead_letters;
mod delivery;
mod leader;
mod log_offsets;
mod monitor;
mod persistence;
mod progress;
mod queue_status;
mod receipt;
mod registry;
mod session;
mod session_partition;
mod start_offsets;
mod unsaved_start;

pub use dead_letters::{DeadLetterCounts, append_dead_letters, resume_dead_letters};
pub use delivery::{DeliveredRecords, DeliveryRequest};
pub use leader::PendingSave;
pub use monitor::monitor_queues;
pub use progress::{PartitionProgress, read_progress};
pub use receipt::Receipt;
pub use registry::{SharePartitionLease, SharePartitions, ShareTotals};
pub use session::{ConnectionSessions, ShareSession, ShareSessions};
pub use session_partition::{FetchPass, RECHECK_INTERVAL};
pub use start_offsets::{StartFailure, mark_known, save_start_offsets};
