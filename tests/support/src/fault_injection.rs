//! Injects disk delays and errors with strace.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::broker_process::BrokerProcess;
use crate::skips::{Missing, skip};

/// Timeout for strace to detach, which normally takes milliseconds.
const DETACH_TIMEOUT: Duration = Duration::from_secs(10);

/// A fault injected into a broker's system calls until this is dropped.
pub struct InjectedFault {
    strace: Child,
}

impl InjectedFault {
    /// Starts injecting for `path`, or for all files. `injection` uses strace's `inject=` syntax, such as
    /// `fdatasync:error=EIO`. Returns `None` if strace is missing or not permitted to trace, which is not allowed in
    /// CI.
    pub fn inject(broker: &BrokerProcess, injection: &str, path: Option<&Path>) -> Option<InjectedFault> {
        InjectedFault::attach(broker.pid(), injection, path)
    }

    /// Like `inject`, for the process `pid`.
    pub fn attach(pid: u32, injection: &str, path: Option<&Path>) -> Option<InjectedFault> {
        let (calls, _) = injection.split_once(':').expect("the format is syscalls:fault");
        let mut command = Command::new("strace");
        command.args(["-f", "-o", "/dev/null", "-e", &format!("trace={calls}")]);
        command.args(["-e", &format!("inject={injection}"), "-p", &pid.to_string()]);
        if let Some(path) = path {
            command.arg("-P").arg(path);
        }
        let attached = command.stderr(Stdio::piped()).stdin(Stdio::null()).spawn().and_then(|mut strace| {
            let mut first_line = String::new();
            let mut lines = BufReader::new(strace.stderr.take().expect("stderr is piped"));
            lines.read_line(&mut first_line)?;
            // Drain strace's messages about threads, so that it never blocks on the pipe.
            std::thread::spawn(move || for _ in lines.lines() {});
            if first_line.contains("attached") {
                Ok(InjectedFault { strace })
            } else {
                Err(std::io::Error::other(first_line))
            }
        });
        attached.inspect_err(|error| skip(Missing::Program, format!("strace cannot be used: {error}"))).ok()
    }

    /// Kills strace after the broker was sent SIGKILL. Otherwise strace would hold up the exit for the injected delay.
    pub fn remove_after_kill(mut self) {
        let _ = self.strace.kill();
    }

    /// Removes the fault.
    pub fn remove(self) {}
}

impl Drop for InjectedFault {
    fn drop(&mut self) {
        if let Some(id) = i32::try_from(self.strace.id()).ok().and_then(Pid::from_raw) {
            // SIGTERM lets strace detach cleanly; SIGKILL could leave a system call unfinished.
            let _ = kill_process(id, Signal::TERM);
        }
        // strace can hang on a thread of a process that is exiting, so kill it after a timeout.
        let deadline = Instant::now() + DETACH_TIMEOUT;
        while self.strace.try_wait().is_ok_and(|ended| ended.is_none()) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(5));
        }
        let _ = self.strace.kill();
        let _ = self.strace.wait();
    }
}
