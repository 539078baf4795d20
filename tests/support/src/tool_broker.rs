//! A broker for tests of the command-line tools, with methods that run a tool against it.

use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::binary_under_test::{ottla, run_to_completion};
use crate::broker_process::BrokerProcess;

/// Timeout for any wait in these tests, on a machine that is busy with other tests.
pub const DEADLINE: Duration = Duration::from_secs(60);

const SETTINGS: [&str; 3] = ["ottla.http.listener=none", "ottla.registry.listener=127.0.0.1:0", "num.partitions=1"];

/// A broker with a Schema Registry, killed when the test ends.
pub struct ToolBroker {
    process: BrokerProcess,
    pub address: String,
    /// The URL of its Schema Registry.
    pub registry: String,
}

impl ToolBroker {
    /// Starts a broker on an empty directory, with `args` as its first arguments.
    pub fn start(args: &[&str]) -> ToolBroker {
        let mut command = ottla();
        command.args(args);
        ToolBroker::new(BrokerProcess::start_with_command(command, &SETTINGS))
    }

    fn new(process: BrokerProcess) -> ToolBroker {
        ToolBroker {
            address: process.address.clone(),
            registry: format!("http://{}", process.registry_address()),
            process,
        }
    }

    /// Stops the broker with SIGINT and restarts it with the same directory and port.
    pub fn restart(mut self) -> ToolBroker {
        assert_eq!(self.process.stop_with(Signal::INT).code(), Some(0), "the broker shuts down cleanly");
        ToolBroker::new(self.process.restart_with(&[&format!("listeners=PLAINTEXT://{}", self.address)]))
    }

    /// A command for a tool that connects to this broker.
    pub fn tool(&self, args: &[&str]) -> Command {
        let mut command = ottla();
        command.args(args).env("OTTLA_BOOTSTRAP_SERVER", &self.address).env("OTTLA_REGISTRY_URL", &self.registry);
        command
    }

    /// Runs a tool, asserts success and returns its stdout.
    pub fn run(&self, args: &[&str]) -> String {
        self.run_with_stdin(args, "")
    }

    pub fn run_with_stdin(&self, args: &[&str], input: &str) -> String {
        let output = run_to_completion(self.tool(args), input);
        assert_eq!(output.status.code(), Some(0), "{args:?}: {}", text(&output.stderr));
        text(&output.stdout)
    }

    /// Runs a tool, asserts exit code 1 and returns its stderr.
    pub fn run_failing(&self, args: &[&str], input: &str) -> String {
        let output = run_to_completion(self.tool(args), input);
        assert_eq!(output.status.code(), Some(1), "{args:?}: {}", text(&output.stdout));
        text(&output.stderr)
    }

    pub fn run_json(&self, args: &[&str]) -> Value {
        serde_json::from_str(&self.run(args)).unwrap()
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}
