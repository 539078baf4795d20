//! Sends signals to brokers by process ID.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::usage::is_running;

/// How often to check whether a signalled process has exited.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(crate) fn signal(pid: u32, signal: Signal) -> Result<(), String> {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).ok_or("invalid process ID")?;
    kill_process(pid, signal).map_err(|error| format!("process {}: {error}", pid.as_raw_nonzero()))
}

/// Sends SIGKILL to a process that is not a child, and waits until it is gone.
pub(super) fn kill_and_wait(pid: u32) {
    while is_running(pid) && signal(pid, Signal::KILL).is_ok() {
        std::thread::sleep(POLL_INTERVAL);
    }
}
