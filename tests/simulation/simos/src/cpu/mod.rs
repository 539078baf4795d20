//! The boundary between the programs and the simulated kernel. All unsafe code of the crate is here.

#![allow(unsafe_code, reason = "this module switches stacks and reads the memory that system calls point to")]

mod context;
mod directories;
mod entry;
mod interpose;
mod memory;

pub(crate) use context::{Context, Statics, spawn_thread};
pub use entry::check_support;
pub(crate) use entry::{real_syscall, start, stop, with_kernel};
pub(crate) use memory::{Address, zeroed};
