//! A node of `ottla dev`: a broker that never flushes, and that its supervisor (`tools/dev-cluster/src/node.rs`) controls.
//!
//! Standard input is a socket, which carries one JSON value per line in each direction. The first has all settings, so that
//! no variable or file of a real broker can give this one its directory.

use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::sync::Arc;

use config::{ConfigInput, ConfigSource};
use foundation::logging;
use partition::{CleanupTask, clean_up_now};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tracing::warn;

use crate::run;
use crate::start::{RunningBroker, start};

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Order {
    Stop,
    Compact(String),
    Retention(String),
}

/// Runs the node until its supervisor stops it or exits.
pub fn run_dev_node() -> ExitCode {
    let Ok(control) = io::stdin().as_fd().try_clone_to_owned().map(UnixStream::from) else { return ExitCode::FAILURE };
    match load_and_serve(&control) {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            send(&control, &json!({ "failed": reason.to_string() }));
            ExitCode::FAILURE
        }
    }
}

fn load_and_serve(control: &UnixStream) -> Result<(), Box<dyn std::error::Error>> {
    // This fails unless standard input is a socket.
    control.peer_addr()?;
    let mut lines = BufReader::new(control.try_clone()?).lines();
    let set = serde_json::from_str(&lines.next().transpose()?.unwrap_or_default())?;
    let (sender, orders) = mpsc::channel(1);
    std::thread::Builder::new().name("supervisor".into()).spawn(move || {
        let mut parsed = lines.map_while(|line| serde_json::from_str(&line.ok()?).ok());
        let _ = parsed.try_for_each(|order| sender.blocking_send(order));
        // The supervisor is gone, and the data is about to be deleted.
        std::process::exit(0);
    })?;
    let (source, warnings) = ConfigSource::load(&ConfigInput { set, ..ConfigInput::default() })?;
    // A test would pass without the setting that it meant.
    if !source.unknown_keys.is_empty() {
        return Err(warnings.join("; ").replace("unknown and ignored", "unknown").into());
    }
    logging::init(&source.startup_value("ottla.log.level"), &source.startup_value("ottla.log.format"));
    warnings.iter().for_each(|warning| warn!("{warning}"));
    storage::disable_flushes();
    platform::raise_open_file_limit();
    let runtime = run::runtime()?;
    let served = runtime.block_on(async { serve(start(source).await?, control, orders).await });
    runtime.shutdown_background();
    served
}

async fn serve(
    running: RunningBroker,
    control: &UnixStream,
    mut orders: mpsc::Receiver<Order>,
) -> Result<(), Box<dyn std::error::Error>> {
    send(control, &json!({ "ready": running.addresses().first() }));
    loop {
        let (task, topic) = tokio::select! {
            order = orders.recv() => match order {
                Some(Order::Compact(topic)) => (CleanupTask::Compaction, topic),
                Some(Order::Retention(topic)) => (CleanupTask::Retention, topic),
                Some(Order::Stop) | None => return Ok(running.stop().await?),
            },
            error = running.failed() => return Err(error.into()),
        };
        let partitions = Arc::clone(running.broker().partitions());
        let reply = match tokio::task::spawn_blocking(move || clean_up_now(&partitions, &topic, task)).await? {
            Ok(removed_bytes) => json!({ "removed_bytes": removed_bytes }),
            Err(reason) => json!({ "error": reason }),
        };
        send(control, &reply);
    }
}

/// A failure means that the supervisor has exited, which the reading thread notices.
fn send(mut control: &UnixStream, message: &Value) {
    let _ = control.write_all(format!("{message}\n").as_bytes());
}
