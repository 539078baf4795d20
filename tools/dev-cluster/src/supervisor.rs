//! The life of `ottla dev`: start the cluster, report it, run the command, and leave nothing behind.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitCode};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, getppid, kill_process};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::signal::unix::{self, SignalKind, signal};
use tokio::time::{Instant, Interval, interval, sleep_until, timeout};

use crate::cluster::Cluster;
use crate::{DevConfig, http, report};

/// The environment variable with the URL of the fault API.
pub const URL_VARIABLE: &str = "OTTLA_DEV_URL";
/// The variables that the command gets, with the fields of the cluster's description that they hold.
const VARIABLES: [(&str, &str); 7] = [
    ("KAFKA_BOOTSTRAP_SERVERS", "bootstrap_servers"),
    ("KAFKA_BROKERS", "bootstrap_servers"),
    ("SPRING_KAFKA_BOOTSTRAP_SERVERS", "bootstrap_servers"),
    ("OTTLA_BOOTSTRAP_SERVER", "bootstrap_servers"),
    ("SCHEMA_REGISTRY_URL", "schema_registry_url"),
    ("OTTLA_REGISTRY_URL", "schema_registry_url"),
    (URL_VARIABLE, "dev_url"),
];
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the command has to end after a signal, before it is killed.
const COMMAND_STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// No portable signal reports the parent's exit.
const PARENT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Runs the cluster until the command ends, a signal arrives or the parent process exits. Returns the command's exit code.
pub fn run(config: &DevConfig) -> ExitCode {
    let parent = getppid().filter(|_| !config.outlives_parent);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.map_err(|error| error.to_string()).and_then(|runtime| runtime.block_on(supervise(config, parent))) {
        Ok(code) => ExitCode::from(code),
        Err(message) => {
            report(&message);
            ExitCode::FAILURE
        }
    }
}

async fn supervise(config: &DevConfig, parent: Option<Pid>) -> Result<u8, String> {
    let system_error = |error: io::Error| format!("cannot start: {error}");
    let mut requests = StopRequests::new(parent).map_err(system_error)?;
    let listener = TcpListener::bind("127.0.0.1:0").await.map_err(system_error)?;
    let url = format!("http://{}", listener.local_addr().map_err(system_error)?);
    let cluster = Arc::new(Cluster::new(config, url)?);
    let result = tokio::select! {
        result = start_and_wait(&cluster, config, &mut requests) => result,
        () = http::serve(Arc::clone(&cluster), listener) => Err("the fault API has stopped".to_owned()),
    };
    cluster.kill().await;
    result
}

async fn start_and_wait(cluster: &Cluster, config: &DevConfig, requests: &mut StopRequests) -> Result<u8, String> {
    tokio::select! {
        started = timeout(START_TIMEOUT, cluster.start(&config.topics)) => {
            let timed_out = |_| "the cluster did not start in time; --set ottla.log.level=info shows why";
            started.map_err(timed_out)?.map_err(|error| error.message)?;
        }
        signal = requests.next() => return Ok(code_for_signal(signal.as_raw())),
    }
    let description = cluster.describe();
    report("this cluster is not durable: it flushes nothing, and its data is deleted when it stops");
    let Some((program, arguments)) = config.command.split_first() else {
        writeln!(io::stdout(), "{description}").map_err(|error| format!("cannot print the addresses: {error}"))?;
        platform::raise_open_file_limit();
        requests.next().await;
        return Ok(0);
    };
    // Standard output belongs to the command, which runs even if this cannot be printed.
    let _ = io::stderr().write_all(format!("{description}\n").as_bytes());
    match spawn(program, arguments, &description) {
        Ok(child) => {
            cluster.dir.set_dependent(Some(Pid::from_child(&child)));
            let code = wait(child, requests).await.map_err(|error| format!("cannot wait for the command: {error}"))?;
            cluster.dir.set_dependent(None);
            Ok(code)
        }
        Err(error) => {
            report(&format!("cannot run {program:?}: {error}"));
            // As in a shell.
            Ok(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 })
        }
    }
}

fn spawn(program: &OsString, arguments: &[OsString], description: &Value) -> io::Result<Child> {
    let variables = VARIABLES.map(|(name, field)| (name, description[field].as_str().unwrap_or_default()));
    // That file is for another cluster.
    Command::new(program).args(arguments).envs(variables).env_remove("OTTLA_CLIENT_CONFIG").spawn()
}

/// Passes signals on to the command, and keeps the cluster running while the command cleans up.
async fn wait(mut child: Child, requests: &mut StopRequests) -> io::Result<u8> {
    // Only now, because the command would inherit the limit.
    platform::raise_open_file_limit();
    let mut exits = signal(SignalKind::child())?;
    // A terminal sends Ctrl-C to the command itself, and test runners take a second one as an order to skip their cleanup.
    let has_terminal = io::stdin().is_terminal() || io::stderr().is_terminal();
    let mut kill_at = None;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status.code().map_or_else(|| code_for_signal(status.signal().unwrap_or(0)), |code| code as u8));
        }
        let signal = tokio::select! {
            _ = exits.recv() => continue,
            signal = requests.next() => signal,
            () = sleep_until(kill_at.unwrap_or_else(Instant::now)), if kill_at.is_some() => Signal::KILL,
        };
        match signal {
            Signal::INT if has_terminal => continue,
            Signal::KILL => kill_at = None,
            _ => kill_at = kill_at.or(Some(Instant::now() + COMMAND_STOP_TIMEOUT)),
        }
        // The command may have exited, or belong to another user.
        let _ = kill_process(Pid::from_child(&child), signal);
    }
}

fn code_for_signal(signal: i32) -> u8 {
    (128 + signal) as u8
}

/// The signals that end the cluster. The parent's exit counts as SIGTERM.
struct StopRequests {
    interrupt: unix::Signal,
    terminate: unix::Signal,
    hangup: unix::Signal,
    parent: Option<Pid>,
    checks: Interval,
}

impl StopRequests {
    fn new(parent: Option<Pid>) -> io::Result<StopRequests> {
        Ok(StopRequests {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
            parent,
            checks: interval(PARENT_CHECK_INTERVAL),
        })
    }

    async fn next(&mut self) -> Signal {
        loop {
            tokio::select! {
                _ = self.interrupt.recv() => return Signal::INT,
                _ = self.terminate.recv() => return Signal::TERM,
                // The end of the terminal is the end of a parent.
                _ = self.hangup.recv() => if self.parent.is_some() {
                    return Signal::HUP;
                },
                _ = self.checks.tick(), if self.parent.is_some() => if getppid() != self.parent {
                    self.parent = None;
                    return Signal::TERM;
                },
            }
        }
    }
}
