//! The write-ahead log: votes, entries, truncations and purges in one serial order on disk.
//!
//! openraft requires votes and entries to become durable in the order in which it wrote them. There is therefore one
//! sequence of files, `wal-<number>.log`, each a list of records (`record.rs`), and one thread that writes and flushes
//! them (`writer.rs`). Entry positions and the most recent entries are kept in memory (`memory_state.rs`). A file is deleted
//! once all its entries are purged, so each file starts with the state that must outlive earlier files.
//!
//! `store.rs` implements openraft's storage traits, and `recovery.rs` replays the log at startup. `checkpoint.rs`
//! records how much was flushed, so that corruption is never mistaken for a torn write. `salvage.rs` reads the intact
//! parts of a damaged log, and `verify.rs` checks the log while it is in use.

mod checkpoint;
mod memory_state;
mod record;
mod recovery;
mod salvage;
mod store;
mod unreadable;
mod verify;
mod writer;

#[cfg(test)]
mod tests;

pub(crate) use checkpoint::{Checkpoint, WalPosition};
pub(crate) use recovery::create_after;
pub(crate) use salvage::SalvagedLog;
pub(crate) use store::WalStore;
pub(crate) use unreadable::UnreadableEntries;
#[cfg(test)]
pub(crate) use writer::WriterThread;
