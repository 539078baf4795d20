//! Starts the Ottla binary under test.

use std::path::Path;
use std::process::{Command, Stdio};

use super::RunningServer;

/// The client port and the inter-broker port.
const PORTS: [u16; 2] = [9092, 9093];

pub(super) fn start(
    directory: &Path,
    binary: &Path,
    durability: &str,
    key_store: Option<&Path>,
) -> Result<RunningServer, String> {
    let protocol = if key_store.is_some() { "SSL" } else { "PLAINTEXT" };
    let mut settings = vec![format!("listeners={protocol}://127.0.0.1:0")];
    settings.extend(key_store.into_iter().flat_map(super::tls_settings));
    launch(&directory.join("data"), Command::new(binary), durability, &settings)
}

/// Starts a plaintext broker with the default durability. `command` runs the binary, for example in a cgroup.
pub(crate) fn start_with(directory: &Path, command: Command) -> Result<RunningServer, String> {
    launch(&directory.join("data"), command, "fsync", &["listeners=PLAINTEXT://127.0.0.1:0".to_owned()])
}

/// Starts one node of a three-node cluster. `id` is also the last octet of its address.
pub(super) fn start_node(
    data: &Path,
    command: Command,
    durability: &str,
    subnet: &str,
    id: i32,
) -> Result<RunningServer, String> {
    let [client_port, controller_port] = PORTS;
    let voters = super::BROKER_IDS.map(|id| format!("{id}@{subnet}.{id}:{controller_port}")).join(",");
    let settings = [
        format!("node.id={id}"),
        "process.roles=broker,controller".to_owned(),
        "controller.listener.names=CONTROLLER".to_owned(),
        format!("controller.quorum.voters={voters}"),
        format!("listeners=PLAINTEXT://{subnet}.{id}:{client_port},CONTROLLER://{subnet}.{id}:{controller_port}"),
    ];
    launch(data, command, durability, &settings)
}

fn launch(data: &Path, mut command: Command, durability: &str, settings: &[String]) -> Result<RunningServer, String> {
    command.args(["--set", "ottla.http.listener=none"]);
    command.args(["--set", &format!("log.dirs={}", data.display())]);
    command.args(["--set", &format!("ottla.durability={durability}")]);
    for setting in super::SETTINGS.into_iter().chain(settings.iter().map(String::as_str)) {
        command.args(["--set", setting]);
    }
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut process = command.spawn().map_err(|error| format!("{}: {error}", command.get_program().display()))?;
    let log = process.stderr.take().ok_or("the broker's log is not piped")?;
    RunningServer::await_listening(process, log, |line| {
        let (_, address) = line.split_once("listeners=[")?;
        Some(address.split_once(']')?.0.to_owned())
    })
}
