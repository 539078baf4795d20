//! Starts Apache Kafka and Ottla, and stops them even if the test fails.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use test_support::ports::free_port;

const KAFKA_VERSION: &str = "4.4.0";
/// Settings for both brokers. One offsets partition and a short rebalance delay make groups fast. The authorizer is
/// enabled but allows everything that has no ACL.
const SETTINGS: &[&str] = &[
    "auto.create.topics.enable=false",
    "offsets.topic.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
    "group.initial.rebalance.delay.ms=20",
    "group.streams.initial.rebalance.delay.ms=0",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
];
/// Extra settings that make Kafka compute assignments immediately and synchronously, instead of once a second in the
/// background.
const KAFKA_SETTINGS: &[&str] = &[
    "group.consumer.assignment.interval.ms=0",
    "group.consumer.assignor.offload.enable=false",
    "group.share.assignor.offload.enable=false",
    "group.streams.assignment.interval.ms=0",
    "group.streams.assignor.offload.enable=false",
];
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// The two running brokers.
pub(crate) struct Brokers {
    pub(crate) kafka: SocketAddr,
    pub(crate) ottla: SocketAddr,
    _running: (Kafka, Ottla),
}

impl Brokers {
    /// Starts both brokers. Fails if a required tool is missing.
    pub(crate) fn start(dir: &Path) -> Result<Brokers, String> {
        for (tool, version) in [("java", "-version"), ("mvn", "-version")] {
            let found = Command::new(tool).arg(version).stdout(Stdio::null()).stderr(Stdio::null()).status();
            if !found.is_ok_and(|status| status.success()) {
                return Err(format!("{tool} is missing"));
            }
        }
        let kafka = Kafka::start(&dir.join("kafka"));
        let ottla = Ottla::start(&dir.join("ottla"));
        Ok(Brokers { kafka: kafka.address, ottla: ottla.address, _running: (kafka, ottla) })
    }
}

struct Kafka {
    address: SocketAddr,
    dir: PathBuf,
}

impl Kafka {
    fn start(dir: &Path) -> Kafka {
        let mut kafka = Kafka { address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), dir: dir.to_path_buf() };
        let mut start = xtask();
        start.args(["oracle", "start"]).arg(dir).args(["--heap", "512m"]).args(SETTINGS).args(KAFKA_SETTINGS);
        let output = start.stderr(Stdio::inherit()).output().expect("cargo runs");
        let address = String::from_utf8_lossy(&output.stdout);
        kafka.address = address.trim().parse().unwrap_or_else(|_| panic!("Kafka did not start: {address:?}"));
        kafka
    }
}

impl Drop for Kafka {
    fn drop(&mut self) {
        let _ = xtask().args(["oracle", "stop"]).arg(&self.dir).status();
    }
}

fn xtask() -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(env!("CARGO_MANIFEST_DIR")).env("KAFKA_VERSION", KAFKA_VERSION).arg("xtask");
    cargo
}

struct Ottla {
    address: SocketAddr,
    log: PathBuf,
    process: Child,
}

impl Ottla {
    fn start(dir: &Path) -> Ottla {
        std::fs::create_dir_all(dir).expect("the directory can be created");
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let log = File::create(dir.join("out.log")).expect("the log file can be created");
        let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
        let listeners = format!("listeners=PLAINTEXT://{address}");
        let data = format!("log.dirs={}", dir.join("data").display());
        for setting in [&listeners, &data, "node.id=1", "ottla.http.listener=none"] {
            command.args(["--set", setting]);
        }
        for setting in SETTINGS {
            command.args(["--set", setting]);
        }
        let errors = log.try_clone().expect("the file handle can be cloned");
        let process = command.stdout(log).stderr(errors).spawn().expect("the binary was just built");
        let mut ottla = Ottla { address, log: dir.join("out.log"), process };
        let deadline = Instant::now() + START_TIMEOUT;
        while TcpStream::connect(address).is_err() {
            let ended = ottla.process.try_wait().expect("try_wait succeeds");
            let log = || std::fs::read_to_string(dir.join("out.log")).unwrap_or_default();
            assert!(ended.is_none() && Instant::now() < deadline, "Ottla did not start: {}", log());
            sleep(Duration::from_millis(10));
        }
        ottla
    }
}

impl Drop for Ottla {
    fn drop(&mut self) {
        if let Some(log) = std::env::var_os("DIFFERENTIAL_OTTLA_LOG") {
            let _ = std::fs::copy(&self.log, log);
        }
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
