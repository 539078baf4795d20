//! MirrorMaker 2 in dedicated mode, as `connect-mirror-maker.sh` starts it.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use super::RunningServer;
use crate::{BenchResult, cargo_build};

/// The launch script's options.
const JVM_OPTIONS: &str =
    "-Xms256M -Xmx2G -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:MaxInlineLevel=15";

/// Each cluster has one broker. The session timeout lets the benchmark suspend the process without causing a rebalance.
const SETTINGS: &str = "\
clusters=source,destination
source->destination.enabled=true
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
source.session.timeout.ms=60000
destination.session.timeout.ms=60000
";

/// Starts copying `topic` to `source.TOPIC` at `destination`, which is the address of the result.
pub(crate) fn start(directory: &Path, source: &str, destination: &str, topic: &str) -> BenchResult<RunningServer> {
    let properties = directory.join("mirror-maker.properties");
    let servers = format!("source.bootstrap.servers={source}\ndestination.bootstrap.servers={destination}");
    fs::write(&properties, format!("{SETTINGS}{servers}\nsource->destination.topics={topic}\n"))?;
    // `xtask oracle tool` would be the JVM's parent, and the benchmark needs the JVM's process ID.
    let mut fetch = cargo_build::xtask();
    fetch.args(["oracle", "fetch"]);
    let output = cargo_build::output(fetch)?;
    let (jars, log) = (output.trim(), File::create(directory.join("mirror-maker.log"))?);
    let mut java = Command::new("java");
    java.args(JVM_OPTIONS.split(' ')).arg(format!("-Dlog4j2.configurationFile={jars}/log4j2.properties"));
    java.args(["-cp", &format!("{jars}/*"), "org.apache.kafka.connect.mirror.MirrorMaker"]).arg(properties);
    let process = java.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?;
    Ok(RunningServer::from_child(process, destination.to_owned()))
}
