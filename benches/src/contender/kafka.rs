//! Apache Kafka, downloaded and started by `cargo xtask oracle`.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Command;

use super::{RunningServer, signals};
use crate::cargo_build;

/// The number of ports that a broker needs: one each for the plaintext, controller and TLS listeners.
const PORT_COUNT: u16 = 3;

pub(super) fn start(directory: &Path, heap: &str, key_store: Option<&Path>) -> Result<RunningServer, String> {
    let bootstrap = match key_store {
        Some(key_store) => start_with_tls(directory, heap, key_store)?,
        None => start_all(directory, heap, 1)?.remove(0),
    };
    stopped_on_drop(directory, bootstrap)
}

/// Starts a broker that flushes every append before it responds.
pub(super) fn start_flushing(directory: &Path, heap: &str) -> Result<RunningServer, String> {
    let output = launch(directory, heap, &["log.flush.interval.messages=1".to_owned()])?;
    stopped_on_drop(directory, output.trim().to_owned())
}

fn stopped_on_drop(directory: &Path, bootstrap: String) -> Result<RunningServer, String> {
    let (pid, directory) = (pid(directory, 1)?, directory.to_owned());
    let stop = move || {
        let mut command = cargo_build::xtask();
        command.args(["oracle", "stop"]).arg(&directory);
        // Errors are ignored: `oracle stop` kills a broker that does not exit, and a process that still survived would
        // show in the next round's memory figures.
        let _ = cargo_build::output(command);
    };
    Ok(RunningServer { bootstrap, pid, stop: Box::new(stop) })
}

/// Starts a cluster of `nodes` brokers and returns their addresses.
pub(super) fn start_all(directory: &Path, heap: &str, nodes: usize) -> Result<Vec<String>, String> {
    let output = launch(directory, heap, &["--nodes".to_owned(), nodes.to_string()])?;
    let invalid_address = || format!("{output:?} is not a host:port address");
    let (host, port) = output.trim().rsplit_once(':').ok_or_else(invalid_address)?;
    let port: usize = port.parse().map_err(|_| invalid_address())?;
    // Each node takes two consecutive ports, for clients and for the controller, so client ports are two apart.
    Ok((0..nodes).map(|index| format!("{host}:{}", port + 2 * index)).collect())
}

/// Starts a broker and returns its TLS address. The broker also has a plaintext listener, which the readiness check
/// needs.
fn start_with_tls(directory: &Path, heap: &str, key_store: &Path) -> Result<String, String> {
    let port = find_free_port_range()?;
    let plaintext = format!("PLAINTEXT://127.0.0.1:{port}");
    let address = format!("127.0.0.1:{}", port + 2);
    let mut arguments = vec![
        "--port".to_owned(),
        port.to_string(),
        format!("listeners={plaintext},CONTROLLER://127.0.0.1:{},SSL://{address}", port + 1),
        format!("advertised.listeners={plaintext},SSL://{address}"),
    ];
    arguments.extend(super::tls_settings(key_store));
    launch(directory, heap, &arguments)?;
    Ok(address)
}

/// Starts Apache Kafka with `xtask oracle start` and returns that command's output once all brokers are ready.
fn launch(directory: &Path, heap: &str, arguments: &[String]) -> Result<String, String> {
    let mut command = cargo_build::xtask();
    command.args(["oracle", "start"]).arg(directory).args(["--heap", heap]).args(arguments).args(super::SETTINGS);
    cargo_build::output(command)
}

/// Returns the first of `PORT_COUNT` consecutive free ports. They are below the ephemeral range, so outgoing connections
/// cannot take them.
fn find_free_port_range() -> Result<u16, String> {
    let first = 20_000 + (std::process::id() % 10_000) as u16;
    let is_free = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    let mut candidates = (first..32_000).step_by(usize::from(PORT_COUNT));
    candidates.find(|first| (*first..*first + PORT_COUNT).all(is_free)).ok_or_else(|| "no free ports".to_owned())
}

/// Returns the live heap bytes. The heap size is not useful because the JVM starts with its maximum heap.
pub(super) fn live_heap_bytes(pid: u32) -> Result<u64, String> {
    let mut command = Command::new("jcmd");
    command.args([&pid.to_string(), "GC.class_histogram"]);
    let table = cargo_build::output(command)?;
    // The last line has the total object count and bytes.
    let total = table.lines().rev().find_map(|line| line.strip_prefix("Total"));
    let bytes = total.and_then(|total| total.split_whitespace().next_back()?.parse().ok());
    bytes.ok_or_else(|| "the output of jcmd has no heap total".to_owned())
}

/// Returns a handle to the running broker `id`.
pub(super) fn running_node(directory: &Path, id: i32, bootstrap: &str) -> Result<RunningServer, String> {
    let pid = pid(directory, id)?;
    Ok(RunningServer { bootstrap: bootstrap.to_owned(), pid, stop: Box::new(move || signals::kill_and_wait(pid)) })
}

fn pid(directory: &Path, id: i32) -> Result<u32, String> {
    let pid = fs::read_to_string(directory.join(id.to_string()).join("pid"));
    let pid = pid.map_err(|error| format!("cannot read Kafka's PID file: {error}"))?;
    pid.trim().parse().map_err(|_| format!("{pid:?} is not a process ID"))
}

/// Restarts a broker that has exited.
pub(super) fn restart(directory: &Path, id: i32, heap: &str) -> Result<RunningServer, String> {
    let mut command = cargo_build::xtask();
    command.args(["oracle", "restart"]).arg(directory).args([&id.to_string(), "--heap", heap]);
    let bootstrap = cargo_build::output(command)?;
    running_node(directory, id, bootstrap.trim())
}
