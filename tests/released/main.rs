//! Backward compatibility with earlier releases: public interfaces (`programs.rs`) and stored data (`data.rs`).
//!
//! No maintenance is needed between releases: additions pass, and removals or changes fail. To record a release:
//!
//! - `UPDATE=1 cargo test --test released programs` adds the release's new interfaces to `programs.txt` and never
//!   removes any. Review the diff before users rely on them.
//! - `OTTLA_BIN=path/to/ottla OTTLA_SAMPLE=VERSION cargo test --test released -- --ignored --test-threads=1 create_`
//!   writes the directory VERSION below `samples` and each `*-samples`, with the release's own binary. The binary must be
//!   dynamically linked, as `cargo build` makes it. Existing samples are never overwritten, and every later release must
//!   read them. Between two version numbers, VERSION includes a date and the commit, as in `0.1.0+2027-01-09.ae9c7197`.
//! - Name the release in `xtask/src/upgrade.rs`, and its metadata version in `MetadataVersion::PREVIOUS_RELEASE`.
//!
//! A format change that the previous release would misread needs a new version in `storage/src/format_version.rs`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod data;
mod format_version;
mod programs;
