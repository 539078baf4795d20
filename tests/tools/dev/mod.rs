//! `ottla dev` and `ottla fault`. `tests/clients/faults/` has the tests with other clients.

mod faults;
mod lifetime;
mod operations;

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use client::Cluster;
use serde_json::Value;
use test_support::binary_under_test::{ottla, run_to_completion};

/// A running `ottla dev`, which is killed when this is dropped.
struct Dev {
    process: Child,
    description: Value,
}

impl Dev {
    fn start(args: &str) -> Dev {
        let mut command = ottla();
        command.arg("dev").args(args.split_whitespace());
        Dev::start_with(command)
    }

    fn start_with(mut command: Command) -> Dev {
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        Dev { process, description: serde_json::from_str(&line).expect("the cluster starts") }
    }

    fn field(&self, name: &str) -> &str {
        self.description[name].as_str().unwrap()
    }

    async fn connect(&self, client_id: &str) -> Cluster {
        Cluster::connect(self.field("bootstrap_servers"), client_id).await.unwrap()
    }

    /// Runs a command of `ottla`, and returns its output or its error message.
    fn try_run(&self, line: &str, input: &str) -> Result<String, String> {
        let mut command = ottla();
        command.args(line.split_whitespace());
        command
            .env("OTTLA_DEV_URL", self.field("dev_url"))
            .env("OTTLA_BOOTSTRAP_SERVER", self.field("bootstrap_servers"));
        let output = run_to_completion(command, input);
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    fn run(&self, line: &str) -> String {
        self.try_run(line, "").expect(line)
    }

    fn fault(&self, line: &str) -> Value {
        serde_json::from_str(&self.run(&format!("fault {line} -o json"))).unwrap()
    }

    fn values(&self, topic: &str) -> Vec<String> {
        self.run(&format!("consume {topic} --from-beginning --exit-at-end")).lines().map(str::to_owned).collect()
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
