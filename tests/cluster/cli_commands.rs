//! Runs `ottla` subcommands against a test cluster.

use std::process::Command;

use test_support::binary_under_test::{ottla_path, run_to_completion};

use crate::test_cluster::TestCluster;

#[derive(Debug)]
pub(crate) struct CommandOutput {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

pub(crate) fn run_with_stdin(nodes: &TestCluster, command_line: &str, input: &str) -> CommandOutput {
    let mut command = Command::new(ottla_path());
    command
        .args(command_line.split(' '))
        .args(["--bootstrap-server", &nodes.bootstrap])
        .env("OTTLA_REGISTRY_URL", "none");
    let output = run_to_completion(command, input);
    let text = |bytes| String::from_utf8(bytes).unwrap();
    CommandOutput { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

pub(crate) fn run(nodes: &TestCluster, command_line: &str) -> CommandOutput {
    run_with_stdin(nodes, command_line, "")
}

pub(crate) fn run_ok(nodes: &TestCluster, command_line: &str) -> String {
    let output = run(nodes, command_line);
    assert_eq!(output.code, Some(0), "{command_line}: {output:?}");
    output.stdout
}

/// Runs a command that must fail with `reason` in its error output.
pub(crate) fn run_failing(nodes: &TestCluster, command_line: &str, reason: &str) -> String {
    let output = run(nodes, command_line);
    assert!(output.code == Some(1) && output.stderr.contains(reason), "{command_line}: {output:?}");
    output.stdout
}
