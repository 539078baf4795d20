//! Drives librdkafka through a Python script in a dedicated virtual environment.

use std::path::PathBuf;
use std::process::Command;

use serde::Deserialize;

use super::{Task, ToolReport};
use crate::cargo_build;
use crate::metrics::{Measurements, Metric};

/// The Python client package, pinned to the version that the client tests use.
const PACKAGE: &str = "confluent-kafka==2.16.2";
const SCRIPT: &str = include_str!("rdkafka.py");

/// The script's JSON output.
#[derive(Deserialize)]
struct ScriptOutput {
    records: f64,
    records_with_warmup: f64,
    seconds: f64,
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
    p999_ms: Option<f64>,
    max_ms: Option<f64>,
}

fn venv_dir() -> PathBuf {
    cargo_build::target_dir().join("benches-python")
}

fn python() -> Command {
    Command::new(venv_dir().join("bin/python"))
}

/// Creates the virtual environment if necessary.
pub(super) fn prepare() -> Result<(), String> {
    let mut probe = python();
    probe.args(["-c", "import confluent_kafka"]);
    if cargo_build::output(probe).is_ok() {
        return Ok(());
    }
    eprintln!("installing {PACKAGE}");
    let mut create_venv = Command::new("python3");
    create_venv.args(["-m", "venv", "--clear"]).arg(venv_dir());
    cargo_build::output(create_venv)
        .map_err(|error| format!("the librdkafka driver requires Python with the venv module: {error}"))?;
    let mut install = python();
    install.args(["-m", "pip", "-q", "install", "--disable-pip-version-check", "--only-binary=:all:", PACKAGE]);
    cargo_build::output(install).map(|_| ())
}

pub(super) fn run(task: &Task, bootstrap: &str) -> Result<ToolReport, String> {
    let mut command = python();
    command.args(["-c", SCRIPT]).args(script_args(task, bootstrap));
    let output: ScriptOutput =
        serde_json::from_str(&cargo_build::output(command)?).map_err(|error| error.to_string())?;
    let latencies = [
        (Metric::P50Ms, output.p50_ms),
        (Metric::P99Ms, output.p99_ms),
        (Metric::P999Ms, output.p999_ms),
        (Metric::MaxMs, output.max_ms),
    ];
    Ok(ToolReport {
        records: output.records,
        seconds: output.seconds,
        records_with_warmup: output.records_with_warmup,
        latencies: Measurements::from_iter(latencies.into_iter().filter_map(|(metric, value)| Some((metric, value?)))),
    })
}

fn script_args(task: &Task, bootstrap: &str) -> Vec<String> {
    let topic = crate::load_builders::TOPIC_NAME;
    match task {
        Task::Produce { value_bytes, acks, seconds, rate } => [
            "produce",
            bootstrap,
            topic,
            &value_bytes.to_string(),
            acks,
            &(seconds / 2.0).to_string(),
            &seconds.to_string(),
            &rate.unwrap_or(0).to_string(),
        ]
        .map(str::to_owned)
        .to_vec(),
        Task::Consume { bytes } => {
            ["consume", bootstrap, topic, &(bytes / task.record_bytes()).to_string()].map(str::to_owned).to_vec()
        }
    }
}
