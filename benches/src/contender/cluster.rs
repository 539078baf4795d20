//! A three-broker cluster whose brokers can be killed, stopped, paused and restarted on their existing data.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::signals::{POLL_INTERVAL, signal};
use super::{BROKER_IDS, Contender, RunningServer, kafka, ottla};
use crate::usage::is_running;

/// Timeout for a graceful stop. Kafka's controlled shutdown waits for the other brokers.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of clusters that this process has started.
static CLUSTERS_STARTED: AtomicU32 = AtomicU32::new(0);

/// A function that starts the broker with the given ID, on its existing data if any, and waits until it listens.
type StartFn = Box<dyn Fn(i32) -> Result<RunningServer, String> + Send + Sync>;

/// The running brokers, stopped on drop.
pub(crate) struct BrokerCluster {
    /// Comma-separated addresses of all three brokers.
    pub(crate) bootstrap: String,
    running: BTreeMap<i32, RunningServer>,
    start: StartFn,
}

impl BrokerCluster {
    /// Starts three brokers on an empty `directory` and waits until all listen. `ottla` is the Ottla binary.
    pub(crate) fn start(contender: Contender, directory: &Path, ottla: &Path) -> Result<BrokerCluster, String> {
        let binary = ottla.to_owned();
        let command = move || Command::new(&binary);
        match contender {
            Contender::Ottla => BrokerCluster::start_ottla(directory, command, "fsync"),
            Contender::OttlaKafkaMode => BrokerCluster::start_ottla(directory, command, "kafka"),
            Contender::Kafka => BrokerCluster::start_kafka(directory, "1g"),
            Contender::Kafka512m => BrokerCluster::start_kafka(directory, "512m"),
            Contender::KafkaFlush | Contender::Nisshi | Contender::Baseline | Contender::Sink => {
                Err("this contender does not run as a cluster".to_owned())
            }
        }
    }

    /// Starts three Ottla brokers, each with a new `command`.
    pub(crate) fn start_ottla(
        directory: &Path,
        command: impl Fn() -> Command + Send + Sync + 'static,
        durability: &'static str,
    ) -> Result<BrokerCluster, String> {
        // All of 127/8 is loopback. Each node gets its own address, so it can use Kafka's default ports across
        // restarts.
        let number = CLUSTERS_STARTED.fetch_add(1, Ordering::Relaxed);
        let subnet = format!("127.{}.{}", 2 + std::process::id() % 250, number % 256);
        let bootstrap = BROKER_IDS.map(|id| format!("{subnet}.{id}:9092")).join(",");
        let directory = directory.to_owned();
        let start: StartFn =
            Box::new(move |id| ottla::start_node(&directory.join(id.to_string()), command(), durability, &subnet, id));
        let started = std::thread::scope(|scope| {
            let start = &start;
            let threads = BROKER_IDS.map(|id| (id, scope.spawn(move || start(id))));
            let joined = threads.map(|(id, thread)| {
                let running =
                    thread.join().unwrap_or_else(|_| Err("the thread that starts the broker panicked".to_owned()));
                running.map(|running| (id, running))
            });
            joined.into_iter().collect::<Result<BTreeMap<_, _>, String>>()
        });
        Ok(BrokerCluster { bootstrap, running: started?, start })
    }

    fn start_kafka(directory: &Path, heap: &'static str) -> Result<BrokerCluster, String> {
        let addresses = kafka::start_all(directory, heap, BROKER_IDS.len())?;
        let running = BROKER_IDS
            .iter()
            .zip(&addresses)
            .map(|(id, address)| Ok((*id, kafka::running_node(directory, *id, address)?)));
        let running = running.collect::<Result<BTreeMap<_, _>, String>>()?;
        let (directory, bootstrap) = (directory.to_owned(), addresses.join(","));
        Ok(BrokerCluster { bootstrap, running, start: Box::new(move |id| kafka::restart(&directory, id, heap)) })
    }

    /// PIDs of the running brokers.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.running.values().map(|running| running.pid).collect()
    }

    /// Sends SIGKILL.
    pub(crate) fn kill(&mut self, id: i32) {
        drop(self.running.remove(&id));
    }

    /// Sends SIGTERM and waits up to `STOP_TIMEOUT` for the broker to exit.
    pub(crate) fn stop(&mut self, id: i32) -> Result<(), String> {
        let running = self.running.remove(&id).ok_or("the broker is not running")?;
        signal(running.pid, Signal::TERM)?;
        let started_at = Instant::now();
        while is_running(running.pid) {
            if started_at.elapsed() > STOP_TIMEOUT {
                return Err(format!("broker {id} did not stop within {STOP_TIMEOUT:?}"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Sends SIGSTOP. The broker's connections stay open.
    pub(crate) fn pause(&self, id: i32) -> Result<(), String> {
        signal(self.running.get(&id).ok_or("the broker is not running")?.pid, Signal::STOP)
    }

    /// Sends SIGCONT.
    pub(crate) fn resume(&self, id: i32) -> Result<(), String> {
        signal(self.running.get(&id).ok_or("the broker is not running")?.pid, Signal::CONT)
    }

    /// Restarts a broker that was killed or stopped.
    pub(crate) fn restart(&mut self, id: i32) -> Result<(), String> {
        self.running.insert(id, (self.start)(id)?);
        Ok(())
    }
}
