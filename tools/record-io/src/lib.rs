//! Producing, consuming and decoding records on the command line.

// Replaces the standard `eprint` and `eprintln` in every module.
#[macro_use]
extern crate toolkit;

pub mod consume;
pub mod produce;
pub mod record_json;
pub mod record_printer;
pub mod record_template;
pub mod replay;
pub mod schema;
pub mod stdin;
