//! The mutants and the tests that must catch them. There is one file per crate, plus files for compaction,
//! transactions, follower logs, the journal, producer state, authorization, authentication and backup.

mod authn;
mod authz;
mod backup;
mod broker;
mod compaction;
mod follower;
mod journal;
mod producers;
mod protocol;
mod raft;
pub(super) mod simulated;
mod state;
mod storage;
mod transactions;

/// A mutant: a deliberate bug that must make `cargo test -p <package> --test <target> <test>` fail. The target `lib`
/// means `--lib`.
#[derive(Debug)]
pub(super) struct Mutant {
    pub(super) name: &'static str,
    pub(super) file: &'static str,
    /// The text to replace, which must occur exactly once in the file.
    pub(super) find: &'static str,
    pub(super) replace: &'static str,
    pub(super) package: &'static str,
    pub(super) target: &'static str,
    pub(super) test: &'static str,
    /// The consequence of this bug in production.
    pub(super) consequence: &'static str,
}

/// Returns all mutants.
pub(super) fn all() -> impl Iterator<Item = &'static Mutant> {
    let crates = [protocol::MUTANTS, storage::MUTANTS, state::MUTANTS, raft::MUTANTS, broker::MUTANTS];
    let logs = [compaction::MUTANTS, follower::MUTANTS, journal::MUTANTS, producers::MUTANTS, transactions::MUTANTS];
    crates.into_iter().chain(logs).chain([authz::MUTANTS, authn::MUTANTS, backup::MUTANTS]).flatten()
}
