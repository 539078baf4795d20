//! Starts the baseline server by re-executing this program with the `baseline` subcommand.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::RunningServer;

pub(super) fn start(directory: &Path, key_store: Option<&Path>) -> Result<RunningServer, String> {
    let mut command = Command::new(this_program()?);
    command.arg("baseline").arg(directory.join("data"));
    if let Some(key_store) = key_store {
        command.arg("--keys").arg(key_store);
    }
    launch(command)
}

/// Starts the flushing sink. `command` makes the command that runs a program.
pub(crate) fn start_sink(directory: &Path, command: impl Fn(&Path) -> Command) -> Result<RunningServer, String> {
    let mut command = command(&this_program()?);
    command.args(["baseline", "--sink"]).arg(directory.join("data"));
    launch(command)
}

fn this_program() -> Result<PathBuf, String> {
    std::env::current_exe().map_err(|error| error.to_string())
}

fn launch(mut command: Command) -> Result<RunningServer, String> {
    let mut process = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().map_err(|error| error.to_string())?;
    let stdout = process.stdout.take().ok_or("the baseline server's output is not piped")?;
    RunningServer::await_listening(process, stdout, |line| line.strip_prefix("listening on ").map(str::to_owned))
}
