//! End-to-end tests of the command-line tools against a broker in a child process.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod client;
mod completion;
mod connector;
mod consume;
mod convert;
mod dev;
mod doctor;
mod every_tool;
mod group;
mod import;
mod json_output;
mod mirror;
mod perf;
mod profiles;
mod record_formats;
mod schema;
mod secured;
mod startup;
mod topic_apply;
mod user_input;
