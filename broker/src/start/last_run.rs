//! The file in which a node tells its next run what that must not lose by a slip: its protections, retention and topic rules,
//! the time, and the knowledge of corrupt records.
//!
//! The file holds no data, so a node also starts without it, or on a disk that refuses to write it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use config::{BrokerConfig, Protection};
use context::Broker;
use partition::{CorruptOffset, Partitions};
use state::cluster::Image;
use storage::{OsDisk, file_io};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::warn;

use super::BrokerError;

const FILE_NAME: &str = "ottla-last-run";
/// Well below the gap that counts as a jump of the clock, so that a shutdown need not write the file.
const UPDATE_INTERVAL: Duration = Duration::from_mins(10);
/// How often a node checks whether it has come to trust its clock.
const UNTRUSTED_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LastRun {
    /// The latest time that the node trusted.
    pub(super) time_ms: Option<i64>,
    protections: Vec<Protection>,
    retention: BTreeMap<String, String>,
    pub(super) topic_rules: BTreeMap<String, String>,
    corrupt: Vec<CorruptOffset>,
}

impl LastRun {
    /// Reads the file, and checks that `config` has the protections in it. A bucket may be written next.
    pub(super) fn resume(config: &BrokerConfig) -> Result<LastRun, BrokerError> {
        // If the directory is unusable, opening it says why.
        let content = foundation::memory::blocking(|| file_io::read_file(&OsDisk, &path(config)));
        let last = LastRun::parse(&String::from_utf8_lossy(&content.ok().flatten().unwrap_or_default()));
        Ok(LastRun {
            protections: config.continue_protections(&last.protections).map_err(BrokerError::Config)?,
            ..last
        })
    }

    /// Checks that `config`, which includes the dynamic settings, shortens no retention by omission.
    pub(super) fn check_retention(&mut self, config: &BrokerConfig) -> Result<(), BrokerError> {
        self.retention = config.continue_retention(&self.retention).map_err(BrokerError::Config)?;
        Ok(())
    }

    /// Saves this run's protections before any client relies on them, and keeps the file current until `stop` changes.
    pub(super) async fn keep_current(
        mut self,
        broker: &Broker,
        mut stop: watch::Receiver<bool>,
    ) -> Result<(), BrokerError> {
        check_stored_acls(&broker.config(), &broker.image())?;
        self.topic_rules = broker.cluster().config_source().topic_rules();
        if let Some(gap) = broker.cluster().suspect_gap() {
            warn!("nothing expires on this node: {gap}");
        }
        let partitions = Arc::clone(broker.partitions());
        let (worker, corrupt) = (Arc::clone(&partitions), self.corrupt.clone());
        // The panic hook reports a panic.
        let _ = spawn_blocking(move || worker.verify_offsets(&corrupt)).await;
        let mut saved = None;
        let mut interval = self.update(&partitions, &mut saved).await;
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    () = sleep(interval) => {}
                    () = partitions.corruption_found() => {}
                    _ = stop.changed() => return,
                }
                interval = self.update(&partitions, &mut saved).await;
            }
        });
        Ok(())
    }

    /// Writes the file if it differs from `saved`, and returns when to do so again.
    async fn update(&mut self, partitions: &Partitions, saved: &mut Option<LastRun>) -> Duration {
        let now_ms = partitions.expiry_clock().now_ms();
        (self.time_ms, self.corrupt) = (now_ms.or(self.time_ms), partitions.corrupt_offsets());
        if saved.replace(self.clone()).as_ref() != Some(self) {
            let (path, text) = (path(&partitions.config()), self.to_text());
            if let Err(error) = spawn_blocking(move || write(&path, &text)).await.map_err(io::Error::other).flatten() {
                warn!(%error, "failed to write {FILE_NAME}; retrying within ten minutes; check the disk and its free space");
            }
        }
        if now_ms.is_some() { UPDATE_INTERVAL } else { UNTRUSTED_INTERVAL }
    }

    fn parse(text: &str) -> LastRun {
        let values = |key: &'static str| text.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix('='));
        let corrupt_offset = |value: &str| {
            let mut words = value.split(' ');
            let key = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
            Some(CorruptOffset { key, offset: words.next()?.parse().ok()? })
        };
        let setting = |value: &str| value.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
        let is_listed = |protection: &Protection| values("protection").any(|name| name == protection.name());
        LastRun {
            time_ms: values("time.ms").find_map(|value| value.parse().ok()),
            protections: Protection::ALL.into_iter().filter(is_listed).collect(),
            retention: ordered::map(values("retention").filter_map(setting)),
            topic_rules: ordered::map(values("rule").filter_map(setting)),
            corrupt: values("corrupt").filter_map(corrupt_offset).collect(),
        }
    }

    fn to_text(&self) -> String {
        let time = self.time_ms.map(|time_ms| format!("time.ms={time_ms}\n"));
        let protections = self.protections.iter().map(|protection| format!("protection={}\n", protection.name()));
        let corrupt =
            self.corrupt.iter().map(|CorruptOffset { key, offset }| format!("corrupt={} {} {offset}\n", key.0, key.1));
        let retention = self.retention.iter().map(|(key, value)| format!("retention={key}={value}\n"));
        let rules = self.topic_rules.iter().map(|(key, value)| format!("rule={key}={value}\n"));
        time.into_iter().chain(protections).chain(retention).chain(rules).chain(corrupt).collect()
    }
}

/// Refuses to serve data that has ACLs without them, unless only this machine can connect and clients do not log in. This covers
/// the directories whose file knows nothing of that yet, such as a restored cluster's or a replaced node's.
fn check_stored_acls(config: &BrokerConfig, image: &Image) -> Result<(), BrokerError> {
    let is_local = config.listeners.iter().all(|listener| listener.is_loopback_only());
    if image.acl_count() == 0 || is_local && !config.has_protection(Protection::Authentication) {
        return Ok(());
    }
    config.continue_protections(&[Protection::Acls]).map(drop).map_err(BrokerError::Config)
}

fn path(config: &BrokerConfig) -> PathBuf {
    config.data_dir().join(FILE_NAME)
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    file_io::write_file(&OsDisk, path, text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_read_back_and_a_damaged_line_costs_only_itself() {
        let corrupt = vec![CorruptOffset { key: (protocol::Uuid([7; 16]), 2), offset: 700 }];
        let topic_rules = ordered::map([("ottla.topic.name.pattern".to_owned(), "a=.+".to_owned())]);
        let protections = vec![Protection::Acls, Protection::BackupEncryption];
        let retention = ordered::map([("log.retention.ms".to_owned(), "-1".to_owned())]);
        let run = LastRun { time_ms: Some(5), protections, retention, topic_rules, corrupt };
        assert_eq!(LastRun::parse(&run.to_text()), run);
        assert_eq!(LastRun::parse(&run.to_text().replace("=5", "=\0")), LastRun { time_ms: None, ..run });
    }
}
