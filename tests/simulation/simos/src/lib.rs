//! A deterministic, simulated Linux. It runs unchanged programs as processes on several machines, all on one real thread.
//!
//! The seam is the system call. `cpu/` traps every one, and `syscalls.rs` serves it from simulated threads, clocks,
//! sockets and disks. A call that it does not know fails the run, so nothing reaches the real machine unnoticed.
//!
//! Time advances only when a thread makes a call or all threads wait, and one seeded generator makes every choice. A
//! seed therefore gives the same run each time. A killed process is never scheduled again, so no destructor runs.
//!
//! Start at `control.rs`, which has the interface, and `kernel.rs`, which has the state and the scheduler.
//! `campaign.rs` is the command line that runs many seeds.

#![cfg(all(target_arch = "x86_64", target_os = "linux", target_env = "gnu"))]

pub mod campaign;
mod control;
mod cpu;
mod descriptors;
mod files;
mod kernel;
mod network;
mod sockets;
mod syscalls;
mod threads;
mod volume;

pub use control::{
    Machine, Process, Summary, call_count, elapsed, fail, forbid_output, forward_output, last_write_position, run,
    skip_time,
};
pub use cpu::check_support;
pub use kernel::{Exit, Trigger};
pub use network::Link;
