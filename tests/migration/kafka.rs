//! Runs an Apache Kafka broker, its clients and its tools.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use tempfile::TempDir;
use test_support::skips::{Missing, skip};

/// The Kafka release to test against, unless `KAFKA_VERSION` is set.
const RELEASE: &str = "4.3.1";

/// Kafka's settings: few partitions and a continuously running log cleaner.
const SETTINGS: &[&str] = &[
    "log.cleaner.backoff.ms=20",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "auto.create.topics.enable=false",
];

fn target_dir() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from)
}

/// A locally available Kafka release.
pub(crate) struct KafkaRelease {
    jars: PathBuf,
    xtask: PathBuf,
}

impl KafkaRelease {
    /// Returns `None` and skips the test if the release is missing.
    pub(crate) fn find() -> Option<KafkaRelease> {
        let release = env::var("KAFKA_VERSION").unwrap_or_else(|_| RELEASE.to_owned());
        let (jars, xtask) = (target_dir().join("oracle").join(release), target_dir().join("debug/xtask"));
        if jars.join(".complete").exists() && xtask.exists() {
            return Some(KafkaRelease { jars, xtask });
        }
        skip(Missing::Program, "Apache Kafka is missing; run `cargo xtask oracle fetch`");
        None
    }

    /// A `java` command with the release on its classpath.
    pub(crate) fn java(&self) -> Command {
        let mut java = Command::new("java");
        java.args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
        java.arg(format!("-Dlog4j2.configurationFile={}", self.jars.join("log4j2.properties").display()));
        java.arg("-cp").arg(self.jars.join("*"));
        java
    }

    /// Runs `Clients.java` commands in one process and returns their output.
    pub(crate) fn run_clients(&self, commands: &[Vec<String>]) -> ClientOutput {
        let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/migration/Clients.java");
        let mut java = self.java();
        java.arg(program).args(commands.join(&",".to_owned()));
        let output = java.output().expect("a JDK runs the clients");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
        ClientOutput(text)
    }
}

/// A command of `Clients.java`.
pub(crate) fn command(args: &[&str]) -> Vec<String> {
    args.iter().map(|word| (*word).to_owned()).collect()
}

/// The output of `Clients.java`.
pub(crate) struct ClientOutput(pub(crate) String);

impl ClientOutput {
    /// Returns the lines that start with `kind` and `topic`, in order and without that prefix.
    pub(crate) fn lines_for(&self, kind: &str, topic: &str) -> Vec<&str> {
        let start = format!("{kind} {topic} ");
        self.0.lines().filter_map(|line| line.strip_prefix(&start)).collect()
    }
}

/// A Kafka broker, stopped on drop.
pub(crate) struct KafkaBroker<'r> {
    release: &'r KafkaRelease,
    dir: TempDir,
    pub(crate) address: String,
}

impl KafkaBroker<'_> {
    pub(crate) fn start(release: &KafkaRelease) -> KafkaBroker<'_> {
        let mut kafka = KafkaBroker { release, dir: tempfile::tempdir().unwrap(), address: String::new() };
        kafka.restart();
        kafka
    }

    pub(crate) fn restart(&mut self) {
        let dir = self.dir.path().to_str().unwrap().to_owned();
        let args = [&["start", &dir, "--heap", "384m"], SETTINGS].concat();
        self.address = self.oracle(&args).trim().to_owned();
    }

    pub(crate) fn stop(&self) {
        self.oracle(&["stop", self.dir.path().to_str().unwrap()]);
    }

    /// Sends SIGKILL.
    pub(crate) fn kill(&self) {
        self.oracle(&["kill", self.dir.path().to_str().unwrap(), "1"]);
        // `stop` waits until the process is gone.
        self.stop();
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.path().join("1/data")
    }

    /// The broker's log since startup.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("1/out.log")).unwrap()
    }

    fn oracle(&self, args: &[&str]) -> String {
        let output = Command::new(&self.release.xtask).arg("oracle").args(args).output().unwrap();
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }
}

impl Drop for KafkaBroker<'_> {
    fn drop(&mut self) {
        let _ = Command::new(&self.release.xtask).args(["oracle", "stop"]).arg(self.dir.path()).output();
    }
}
