//! Nisshi (formerly Tansu), the other single-binary native broker on crates.io. It runs on SQLite, its storage engine
//! for local disk.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::{RunningServer, START_TIMEOUT};
use crate::cargo_build;

const VERSION: &str = "0.8.1";
const POLL_INTERVAL: Duration = Duration::from_millis(2);

fn install_dir() -> PathBuf {
    cargo_build::target_dir().join(format!("benches-nisshi-{VERSION}"))
}

fn binary_path() -> PathBuf {
    install_dir().join("bin/nisshi")
}

/// Builds Nisshi unless it is already built.
pub(crate) fn prepare() -> Result<(), String> {
    if binary_path().exists() {
        return Ok(());
    }
    eprintln!("building nisshi {VERSION}, which takes about 15 minutes");
    let mut install = cargo_build::cargo();
    // Pass `--ignore-rust-version`, because some dependencies declare a newer Rust version than they need.
    install.args(["install", "--quiet", "nisshi", "--version", VERSION, "--locked", "--ignore-rust-version"]);
    install.args(["--no-default-features", "--features", "dynostore,libsql", "--root"]).arg(install_dir());
    cargo_build::output(install).map(drop)
}

pub(super) fn start(directory: &Path) -> Result<RunningServer, String> {
    // Nisshi needs an explicit port and does not report readiness, so pick a free port here and poll it below.
    let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|socket| socket.local_addr());
    let address = free.map_err(|error| error.to_string())?;
    let url = format!("tcp://{address}");
    let mut command = Command::new(binary_path());
    command.args(["broker", "--silent", "--storage-engine", "sqlite://nisshi.db"]).current_dir(directory);
    command.args(["--listener-url", &url, "--advertised-listener-url", &url]);
    let process = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().map_err(|error| error.to_string())?;
    let (running, started) = (RunningServer::from_child(process, address.to_string()), Instant::now());
    while TcpStream::connect(address).is_err() {
        if started.elapsed() > START_TIMEOUT {
            return Err("timed out waiting for nisshi to listen".to_owned());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(running)
}
