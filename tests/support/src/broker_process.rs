//! Runs a broker in a child process, on a free loopback port and in a temporary directory.

use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader};
use std::iter;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::binary_under_test::ottla_path;

/// Timeout for any wait, on a machine that is busy with other tests. A wait that exceeds it may start its panic message
/// with `[timeout]`, and `cargo xtask test` then retries the test once. An assertion about data must not use that
/// prefix.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// A running broker. It is killed when the test ends.
pub struct BrokerProcess {
    process: Child,
    /// The address of the first listener.
    pub address: String,
    /// The log output so far.
    log: Arc<Mutex<String>>,
    /// The thread that reads the log until the process exits.
    log_reader: Option<JoinHandle<()>>,
    directory: Arc<TempDir>,
    /// The program and leading arguments, kept for restarts.
    program: Vec<OsString>,
    settings: Vec<String>,
    /// Time from process start to the ready log line.
    pub ready_after: Duration,
}

impl BrokerProcess {
    /// Starts a broker on an empty directory, with additional `key=value` settings.
    pub fn start(settings: &[&str]) -> BrokerProcess {
        BrokerProcess::start_with_command(Command::new(ottla_path()), settings)
    }

    /// Like `start`, but runs `command`, with the broker's arguments appended, instead of the default binary.
    pub fn start_with_command(command: Command, settings: &[&str]) -> BrokerProcess {
        BrokerProcess::start_with_directory(command, tempfile::tempdir().expect("a temporary directory"), settings)
    }

    /// Like `start_with_command`, in an empty directory of the test's choice.
    pub fn start_with_directory(command: Command, directory: TempDir, settings: &[&str]) -> BrokerProcess {
        let settings = settings.iter().map(|setting| setting.to_string()).collect();
        BrokerProcess::spawn(command, Arc::new(directory), settings)
    }

    /// Starts a broker in `directory` through `command`, to which the broker's arguments are appended.
    pub fn start_in_directory(command: Command, directory: Arc<TempDir>) -> BrokerProcess {
        BrokerProcess::spawn(command, directory, Vec::new())
    }

    fn spawn(mut command: Command, directory: Arc<TempDir>, settings: Vec<String>) -> BrokerProcess {
        let started = Instant::now();
        let program = iter::once(command.get_program()).chain(command.get_args()).map(OsString::from).collect();
        command.args(["--set", "listeners=PLAINTEXT://127.0.0.1:0"]);
        command.args(["--set", "ottla.http.listener=127.0.0.1:0"]);
        command.args(["--set", &format!("log.dirs={}", directory.path().join("data").display())]);
        for setting in &settings {
            command.args(["--set", setting]);
        }
        // Remove the test harness's `OTTLA_` variables, which the broker would read as settings.
        for name in ["OTTLA_SEED", "OTTLA_CYCLES", "OTTLA_BIN", "OTTLA_SAMPLE", "OTTLA_PREVIOUS_BIN"] {
            command.env_remove(name);
        }
        let mut process = command.stderr(Stdio::piped()).stdin(Stdio::null()).spawn().expect("the broker starts");
        let log = Arc::<Mutex<String>>::default();
        let (ready, log_reader) = spawn_log_reader(process.stderr.take().expect("stderr is piped"), Arc::clone(&log));
        match ready.recv_timeout(DEADLINE) {
            Ok(address) => {
                let (log_reader, ready_after) = (Some(log_reader), started.elapsed());
                BrokerProcess { process, address, log, log_reader, directory, program, settings, ready_after }
            }
            Err(error) => {
                let _ = process.kill();
                let cause = match error {
                    RecvTimeoutError::Timeout => "[timeout] the broker did not log its listener address",
                    RecvTimeoutError::Disconnected => "the broker exited before it was ready",
                };
                let log = log.lock().expect("the lock is not poisoned").clone();
                panic!("{cause}:\n{log}")
            }
        }
    }

    /// Restarts the broker with the same directory and settings.
    pub fn restart(self) -> BrokerProcess {
        let (directory, settings, program) = (Arc::clone(&self.directory), self.settings.clone(), self.program.clone());
        drop(self);
        let (program, arguments) = program.split_first().expect("a program was started");
        let mut command = Command::new(program);
        command.args(arguments);
        BrokerProcess::spawn(command, directory, settings)
    }

    /// Like `restart`, with additional settings.
    pub fn restart_with(mut self, extra_settings: &[&str]) -> BrokerProcess {
        self.settings.extend(extra_settings.iter().map(|setting| setting.to_string()));
        self.restart()
    }

    pub fn data_dir(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// The directory of a broker with one log directory, also if a setting has replaced [`Self::data_dir`].
    pub(crate) fn log_dir(&self) -> PathBuf {
        let configured = self.settings.iter().rev().find_map(|setting| setting.strip_prefix("log.dirs="));
        configured.map_or_else(|| self.data_dir(), PathBuf::from)
    }

    /// Returns the log output so far.
    pub fn log(&self) -> String {
        self.log.lock().expect("the lock is not poisoned").clone()
    }

    /// Waits for a log line that contains all of `fragments`, and returns it.
    pub fn await_line(&self, fragments: &[&str]) -> String {
        let started = Instant::now();
        loop {
            let log = self.log();
            if let Some(line) = log.lines().find(|line| fragments.iter().all(|fragment| line.contains(fragment))) {
                return line.to_string();
            }
            assert!(started.elapsed() < DEADLINE, "[timeout] no line with {fragments:?} in:\n{log}");
            std::thread::yield_now();
        }
    }

    /// The address of the health and metrics listener.
    pub fn http_address(&self) -> String {
        self.logged_address("over HTTP")
    }

    /// The address of the Schema Registry.
    pub fn registry_address(&self) -> String {
        self.logged_address("the Schema Registry over HTTP")
    }

    fn logged_address(&self, service: &str) -> String {
        let line = self.await_line(&[service, "address="]);
        let (_, address) = line.split_once("address=").expect("the line has an address");
        address.trim().to_string()
    }

    /// The process ID.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Resident memory in bytes.
    pub fn resident_bytes(&self) -> u64 {
        self.status_bytes("VmRSS:")
    }

    /// Anonymous RSS in bytes. This excludes mapped files such as the executable, which is large in test builds.
    pub fn anonymous_bytes(&self) -> u64 {
        self.status_bytes("RssAnon:")
    }

    /// A size from `/proc/PID/status`, in bytes.
    pub fn status_bytes(&self, key: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("the broker is running");
        let line = status.lines().find_map(|line| line.strip_prefix(key)).expect("the status file has the field");
        let kib: u64 = line.trim().trim_end_matches(" kB").parse().expect("a number");
        kib * 1024
    }

    /// Sends SIGTERM and waits for the exit.
    pub fn stop(&mut self) -> ExitStatus {
        self.stop_with(Signal::TERM)
    }

    /// Sends `signal` and waits for the exit.
    pub(crate) fn stop_with(&mut self, signal: Signal) -> ExitStatus {
        self.signal(signal);
        let started = Instant::now();
        loop {
            if let Some(status) = self.process.try_wait().expect("try_wait succeeds") {
                return status;
            }
            assert!(started.elapsed() < DEADLINE, "[timeout] the broker did not stop:\n{}", self.log());
            std::thread::yield_now();
        }
    }

    /// Sends SIGKILL and waits until the log has been read completely.
    pub fn crash(&mut self) {
        self.signal(Signal::KILL);
        self.process.wait().expect("wait succeeds");
        self.finish_log();
    }

    /// Sends SIGSTOP. The broker's connections stay open.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Sends SIGCONT.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn finish_log(&mut self) {
        if let Some(log_reader) = self.log_reader.take() {
            log_reader.join().expect("the log reader does not panic");
        }
    }

    fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.pid()).ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(pid, signal).expect("the broker is running");
    }
}

impl Drop for BrokerProcess {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if !std::thread::panicking() {
            self.finish_log();
            assert!(!self.log().contains("panicked at"), "the broker panicked:\n{}", self.log());
        } else if self.log().contains("panicked at") {
            // The test is already panicking, so only print: a second panic would abort the test binary. When `cargo
            // xtask test` sees this message, it does not retry the test as a mere timeout.
            eprintln!("the broker panicked:\n{}", self.log());
        }
    }
}

/// Collects the log on a thread and sends the listen address when it appears.
fn spawn_log_reader(
    stderr: impl std::io::Read + Send + 'static,
    log: Arc<Mutex<String>>,
) -> (Receiver<String>, JoinHandle<()>) {
    let (sender, receiver) = mpsc::channel();
    let log_reader = std::thread::spawn(move || {
        for line in BufReader::new(stderr).lines().map_while(Result::ok) {
            if let Some((_, rest)) = line.split_once("listeners=[")
                && let Some(address) = rest.split([',', ']']).next()
            {
                // Send the first listener's address. The receiver may already be gone.
                let _ = sender.send(address.to_string());
            }
            let mut log = log.lock().expect("the lock is not poisoned");
            log.push_str(&line);
            log.push('\n');
        }
    });
    (receiver, log_reader)
}
