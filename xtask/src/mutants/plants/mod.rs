//! The mutants and the tests that must catch them. There is one file per crate, plus files for compaction,
//! transactions, follower logs, authorization and authentication.

mod access;
mod broker;
mod compaction;
mod following;
mod logins;
mod protocol;
mod raft;
mod state;
mod storage;
mod transactions;

/// A mutant, which must make `cargo test -p <package> --test <target> <test>` fail. The target `lib` means `--lib`.
#[derive(Debug)]
pub(super) struct Plant {
    pub(super) name: &'static str,
    pub(super) file: &'static str,
    /// The text to replace, which must occur exactly once in the file.
    pub(super) find: &'static str,
    pub(super) replace: &'static str,
    pub(super) package: &'static str,
    pub(super) target: &'static str,
    pub(super) test: &'static str,
    /// The consequence of this bug in production.
    pub(super) why: &'static str,
}

/// Returns all mutants.
pub(super) fn all() -> impl Iterator<Item = &'static Plant> {
    let crates = [protocol::PLANTS, storage::PLANTS, state::PLANTS, raft::PLANTS, broker::PLANTS];
    let subjects = [compaction::PLANTS, following::PLANTS, transactions::PLANTS, access::PLANTS, logins::PLANTS];
    crates.into_iter().chain(subjects).flatten()
}
