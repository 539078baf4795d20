//! The contenders, that is, the systems under test. Each runs in its own process on a fresh directory.

mod baseline;
mod certificates;
mod cgroup;
mod cluster;
mod kafka;
mod mirror_maker;
mod nisshi;
mod ottla;
mod signals;

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, Command};
use std::sync::mpsc;
use std::time::Duration;

use serde::Serialize;

use crate::usage::ResidentMemory;

pub(crate) use baseline::start_sink;
pub(crate) use certificates::Certificates;
pub(crate) use cgroup::Cgroup;
pub(crate) use cluster::BrokerCluster;
pub(crate) use mirror_maker::start as start_mirror_maker;
pub(crate) use nisshi::prepare as prepare_nisshi;
pub(crate) use ottla::start_with as start_ottla_with;
pub(crate) use signals::signal;

/// The broker IDs of a three-broker cluster.
pub(crate) const BROKER_IDS: [i32; 3] = [1, 2, 3];

/// Timeout for a process to report its listen address.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Settings for all brokers. They remove a deleted topic's files after 100 ms instead of a minute, because the next
/// round needs the disk space and page cache.
const SETTINGS: [&str; 1] = ["log.segment.delete.delay.ms=100"];

/// Broker settings for a TLS listener that uses `key_store`.
fn tls_settings(key_store: &Path) -> [String; 2] {
    ["ssl.keystore.type=PEM".to_owned(), format!("ssl.keystore.location={}", key_store.display())]
}

/// A system under test: a broker or the baseline server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Contender {
    /// Ottla with default settings: acks=all is acknowledged after an fdatasync.
    Ottla,
    /// Ottla with `ottla.durability=kafka`: acks=all is acknowledged from the page cache, as Kafka does.
    OttlaKafkaMode,
    /// Apache Kafka with its start script's default heap.
    Kafka,
    /// Apache Kafka with `flush.messages=1`, which gives it Ottla's guarantee.
    KafkaFlush,
    /// Apache Kafka with a 512 MB heap.
    Kafka512m,
    /// Another broker in Rust, on SQLite.
    Nisshi,
    /// A minimal server that serves as the reference for the best performance that this machine allows.
    #[serde(rename = "limit")]
    Baseline,
    /// A minimal server that makes each request durable with one write.
    Sink,
}

impl Contender {
    pub(crate) const ALL: [Contender; 8] = [
        Contender::Ottla,
        Contender::OttlaKafkaMode,
        Contender::Kafka,
        Contender::KafkaFlush,
        Contender::Kafka512m,
        Contender::Nisshi,
        Contender::Baseline,
        Contender::Sink,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Contender::Ottla => "ottla",
            Contender::OttlaKafkaMode => "ottla-kafka-mode",
            Contender::Kafka => "kafka",
            Contender::KafkaFlush => "kafka-flush",
            Contender::Kafka512m => "kafka-512m",
            Contender::Nisshi => "nisshi",
            Contender::Baseline => "baseline",
            Contender::Sink => "sink",
        }
    }

    /// Whether this is a real broker and not the baseline server.
    pub(crate) fn is_broker(self) -> bool {
        !matches!(self, Contender::Baseline | Contender::Sink)
    }

    pub(crate) fn is_ottla(self) -> bool {
        matches!(self, Contender::Ottla | Contender::OttlaKafkaMode)
    }

    pub(crate) fn is_kafka(self) -> bool {
        matches!(self, Contender::Kafka | Contender::KafkaFlush | Contender::Kafka512m)
    }

    /// Estimated time to start and stop.
    pub(crate) fn estimate(self) -> Duration {
        Duration::from_secs(if self.is_kafka() { 7 } else { 1 })
    }

    /// Starts the contender on an empty `directory` and waits until it listens. `ottla` is the Ottla binary. A
    /// `key_store` enables TLS.
    pub(crate) fn start(
        self,
        directory: &Path,
        ottla: &Path,
        key_store: Option<&Path>,
    ) -> Result<RunningServer, String> {
        match self {
            Contender::Ottla => ottla::start(directory, ottla, "fsync", key_store),
            Contender::OttlaKafkaMode => ottla::start(directory, ottla, "kafka", key_store),
            Contender::Kafka => kafka::start(directory, "1g", key_store),
            Contender::KafkaFlush => kafka::start_flushing(directory, "1g"),
            Contender::Kafka512m => kafka::start(directory, "512m", key_store),
            Contender::Nisshi => nisshi::start(directory),
            Contender::Baseline => baseline::start(directory, key_store),
            Contender::Sink => start_sink(directory, |program| Command::new(program)),
        }
    }

    /// Returns the bytes of memory in use: the live heap for a JVM, otherwise anonymous RSS.
    pub(crate) fn used_memory_bytes(self, pid: u32) -> Result<u64, String> {
        match self.is_kafka() {
            true => kafka::live_heap_bytes(pid),
            false => ResidentMemory::of(pid).map(|resident| resident.anonymous).map_err(|error| error.to_string()),
        }
    }
}

/// A running contender, stopped on drop.
pub(crate) struct RunningServer {
    /// The bootstrap address.
    pub(crate) bootstrap: String,
    pub(crate) pid: u32,
    stop: Box<dyn FnMut() + Send>,
}

impl RunningServer {
    /// Wraps a child process that is killed on drop.
    fn from_child(mut process: Child, bootstrap: String) -> RunningServer {
        let pid = process.id();
        let stop = move || {
            let _ = process.kill();
            let _ = process.wait();
        };
        RunningServer { bootstrap, pid, stop: Box::new(stop) }
    }

    /// Waits until the child prints its listen address. The `address` function extracts the address from a line of
    /// output.
    fn await_listening(
        process: Child,
        output: impl Read + Send + 'static,
        address: impl Fn(&str) -> Option<String> + Send + 'static,
    ) -> Result<RunningServer, String> {
        let (sender, listening) = mpsc::channel();
        std::thread::spawn(move || {
            let mut lines = BufReader::new(output).lines().map_while(Result::ok);
            let mut seen = Vec::new();
            for line in lines.by_ref() {
                if let Some(address) = address(&line) {
                    // The send fails only if the receiver has timed out.
                    let _ = sender.send(Ok(address));
                    break;
                }
                seen.push(line);
            }
            let _ = sender.send(Err(seen.join("\n")));
            // Keep draining the pipe so that the child does not block on it.
            lines.for_each(drop);
        });
        let result = listening
            .recv_timeout(START_TIMEOUT)
            .unwrap_or_else(|_| Err("timed out waiting for its listen address".to_owned()));
        let mut running = RunningServer::from_child(process, String::new());
        running.bootstrap = result.map_err(|log| format!("the server did not start:\n{log}"))?;
        Ok(running)
    }
}

impl Drop for RunningServer {
    fn drop(&mut self) {
        (self.stop)();
    }
}
