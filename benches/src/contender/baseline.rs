//! Starts the baseline server by re-executing this program with the `baseline` subcommand.

use std::path::Path;
use std::process::{Command, Stdio};

use super::RunningServer;

pub(super) fn start(directory: &Path, key_store: Option<&Path>) -> Result<RunningServer, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut command = Command::new(program);
    command.arg("baseline").arg(directory.join("data"));
    if let Some(key_store) = key_store {
        command.arg("--keys").arg(key_store);
    }
    let mut process = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().map_err(|error| error.to_string())?;
    let stdout = process.stdout.take().ok_or("the baseline server's output is not piped")?;
    RunningServer::await_listening(process, stdout, |line| line.strip_prefix("listening on ").map(str::to_owned))
}
