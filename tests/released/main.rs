//! What users of a release have goes on working in every later one: the programs (`programs.rs`), and the data (`data.rs`).
//!
//! Between two releases there is nothing to keep up: what is new is free, and what is gone or different fails here. A
//! release makes its own promises:
//!
//! 1. `UPDATE=1 cargo test --test released programs` adds to `programs.txt` what the release offers and the one before did
//!    not. It takes nothing back, and the diff is what to read before others rely on it.
//! 2. `OTTLA_BIN=path/to/ottla OTTLA_SAMPLE=VERSION cargo test --test released -- --ignored` writes `samples/VERSION` with
//!    the release's own program: one node and three nodes, each stopped and killed. The program must be dynamically linked,
//!    as `cargo build` makes it. Existing samples are never overwritten, and every later release must read them. Between
//!    two version numbers, VERSION carries a date, as in `0.1.0+2026-12-21`.
//!
//! A format that the release before would misread has a new version: `raft/src/format_version.rs`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "../system/broker_process.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod broker_process;
mod data;
mod format_version;
#[path = "../system/http_client.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod http_client;
mod programs;
#[path = "../cluster/supervisor.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod supervisor;
#[path = "../system/transactional.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod transactional;
