//! The systems under test. Each runs in its own process on a fresh directory.

mod kafka;
mod keys;
mod limit;
mod nisshi;
mod ottla;
mod trio;

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::Child;
use std::sync::mpsc;
use std::time::Duration;

use serde::Serialize;

use crate::usage::Resident;

pub(crate) use keys::Keys;
pub(crate) use nisshi::prepare as prepare_nisshi;
pub(crate) use trio::{IDS, Trio};

/// Timeout for a process to report its listen address.
const START_LIMIT: Duration = Duration::from_secs(60);

/// Settings for all brokers. By default a deleted topic's files remain for a minute, but the next round needs the disk
/// space and page cache.
const SETTINGS: [&str; 1] = ["log.segment.delete.delay.ms=100"];

/// Broker settings for a TLS listener that uses `key_store`.
fn tls_settings(key_store: &Path) -> [String; 2] {
    ["ssl.keystore.type=PEM".to_owned(), format!("ssl.keystore.location={}", key_store.display())]
}

/// One of the brokers, or the machine's own limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Contender {
    /// Ottla as it comes: acks=all is answered after an fdatasync.
    Ottla,
    /// Ottla with `ottla.durability=kafka`: acks=all is answered from the page cache, as Kafka does.
    OttlaKafkaMode,
    /// Apache Kafka with the heap that its script gives it.
    Kafka,
    /// Apache Kafka with half of that.
    Kafka512m,
    /// Another broker in Rust, on SQLite.
    Nisshi,
    /// The sink and source of `limit/`.
    Limit,
}

impl Contender {
    pub(crate) const ALL: [Contender; 6] = [
        Contender::Ottla,
        Contender::OttlaKafkaMode,
        Contender::Kafka,
        Contender::Kafka512m,
        Contender::Nisshi,
        Contender::Limit,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Contender::Ottla => "ottla",
            Contender::OttlaKafkaMode => "ottla-kafka-mode",
            Contender::Kafka => "kafka",
            Contender::Kafka512m => "kafka-512m",
            Contender::Nisshi => "nisshi",
            Contender::Limit => "limit",
        }
    }

    /// Whether this is a real broker and not the baseline server.
    pub(crate) fn is_broker(self) -> bool {
        self != Contender::Limit
    }

    pub(crate) fn is_ottla(self) -> bool {
        matches!(self, Contender::Ottla | Contender::OttlaKafkaMode)
    }

    pub(crate) fn is_kafka(self) -> bool {
        matches!(self, Contender::Kafka | Contender::Kafka512m)
    }

    /// Estimated time to start and stop.
    pub(crate) fn estimate(self) -> Duration {
        Duration::from_secs(if self.is_kafka() { 7 } else { 1 })
    }

    /// Starts the contender on an empty `directory` and waits until it listens. `ottla` is the Ottla binary. A
    /// `key_store` enables TLS.
    pub(crate) fn start(self, directory: &Path, ottla: &Path, key_store: Option<&Path>) -> Result<Running, String> {
        match self {
            Contender::Ottla => ottla::start(directory, ottla, "fsync", key_store),
            Contender::OttlaKafkaMode => ottla::start(directory, ottla, "kafka", key_store),
            Contender::Kafka => kafka::start(directory, "1g", key_store),
            Contender::Kafka512m => kafka::start(directory, "512m", key_store),
            Contender::Nisshi => nisshi::start(directory),
            Contender::Limit => limit::start(directory, key_store),
        }
    }

    /// Returns the bytes of memory in use: the live heap for a JVM, otherwise anonymous RSS.
    pub(crate) fn held_bytes(self, pid: u32) -> Result<u64, String> {
        match self {
            Contender::Kafka | Contender::Kafka512m => kafka::live_bytes(pid),
            _ => Resident::of(pid).map(|resident| resident.anonymous).map_err(|error| error.to_string()),
        }
    }
}

/// A running contender, stopped on drop.
pub(crate) struct Running {
    /// The bootstrap address.
    pub(crate) bootstrap: String,
    pub(crate) pid: u32,
    end: Box<dyn FnMut() + Send>,
}

impl Running {
    /// Wraps a child process that is killed on drop.
    fn of(mut process: Child, bootstrap: String) -> Running {
        let pid = process.id();
        let end = move || {
            let _ = process.kill();
            let _ = process.wait();
        };
        Running { bootstrap, pid, end: Box::new(end) }
    }

    /// Waits until `address` extracts the listen address from a line of the child's output.
    fn await_listening(
        process: Child,
        says: impl Read + Send + 'static,
        address: impl Fn(&str) -> Option<String> + Send + 'static,
    ) -> Result<Running, String> {
        let (sender, listening) = mpsc::channel();
        std::thread::spawn(move || {
            let mut lines = BufReader::new(says).lines().map_while(Result::ok);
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
        let said = listening.recv_timeout(START_LIMIT).unwrap_or_else(|_| Err("it says nothing".to_owned()));
        let mut running = Running::of(process, String::new());
        running.bootstrap = said.map_err(|log| format!("it did not start:\n{log}"))?;
        Ok(running)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        (self.end)();
    }
}
