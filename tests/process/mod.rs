//! Runs the binary in a child process on a free port.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use tempfile::TempDir;

/// Timeout for any wait, on a machine that is busy with other tests.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// A broker with a temporary directory, killed when the test ends.
pub(crate) struct Broker {
    process: Child,
    pub(crate) address: String,
    /// The address of its Schema Registry.
    pub(crate) registry: String,
    directory: TempDir,
}

impl Broker {
    /// Starts a broker on an empty directory, with `args` as its first arguments.
    pub(crate) fn start(args: &[&str]) -> Broker {
        let directory = tempfile::tempdir().unwrap();
        let (process, [address, registry]) = start_process(&directory, "127.0.0.1:0", args);
        Broker { process, address, registry, directory }
    }

    /// Stops the broker with SIGINT and restarts it with the same directory and port.
    pub(crate) fn restart(&mut self) {
        interrupt(&self.process);
        assert_eq!(self.process.wait().unwrap().code(), Some(0), "the broker shuts down cleanly");
        (self.process, [self.address, self.registry]) = start_process(&self.directory, &self.address, &[]);
    }
}

/// Returns the process and the addresses of its Kafka listener and Schema Registry.
fn start_process(directory: &TempDir, listen: &str, args: &[&str]) -> (Child, [String; 2]) {
    let mut process = ottla()
        .args(args)
        .args(["--set", "ottla.http.listener=none", "--set", "ottla.registry.listener=127.0.0.1:0"])
        .args(["--set", &format!("listeners=PLAINTEXT://{listen}"), "--set", "num.partitions=1"])
        .args(["--set", &format!("log.dirs={}", directory.path().display())])
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let log = BufReader::new(process.stderr.take().unwrap());
    let addresses = parse_addresses(log).unwrap_or_else(|log| panic!("the broker did not log its listeners:\n{log}"));
    (process, addresses)
}

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub(crate) fn ottla() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    for name in ["OTTLA_BOOTSTRAP_SERVER", "OTTLA_CLIENT_CONFIG", "SCHEMA_REGISTRY_URL"] {
        command.env_remove(name);
    }
    // Never contact a registry that the test did not start.
    command.env("OTTLA_REGISTRY_URL", "none").stdin(Stdio::null());
    command
}

/// Sends SIGINT.
pub(crate) fn interrupt(process: &Child) {
    let status = Command::new("kill").args(["-INT", &process.id().to_string()]).status().unwrap();
    assert!(status.success());
}

/// Parses the listen addresses from the log, then keeps draining it so that the broker never blocks.
fn parse_addresses(mut log: impl BufRead + Send + 'static) -> Result<[String; 2], String> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut seen = String::new();
        loop {
            let before = seen.len();
            if log.read_line(&mut seen).unwrap_or(0) == 0 {
                let _ = sender.send(Err(seen));
                return;
            }
            let address = seen[before..].split_once("listeners=[").and_then(|(_, rest)| rest.split_once(']'));
            if let Some((address, _)) = address {
                let registry =
                    seen.split_once("the Schema Registry over HTTP").and_then(|(_, rest)| rest.split_once("address="));
                let registry = registry.and_then(|(_, rest)| rest.split_whitespace().next()).unwrap_or_default();
                let _ = sender.send(Ok([address.to_string(), format!("http://{registry}")]));
                break;
            }
        }
        let _ = std::io::copy(&mut log, &mut std::io::sink());
    });
    receiver.recv_timeout(DEADLINE).unwrap_or_else(|_| Err("nothing, and it still runs".into()))
}
