//! Decides whether a directory can be imported, and what the result will be.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::Serialize;
use state::cluster::{Command, ConfigResource, Image, MetadataVersion, PartitionState, Record, check_topic_name};
use storage::TopicPartition;

use crate::error::{Result, damaged, refuse, unsupported};
use crate::kafka_dir::KafkaDir;
use crate::layout::{self, Contents, IGNORED_BY_KAFKA, METADATA_LOG};
use crate::log_plan::LogPlan;
use crate::metadata::{Configs, Metadata};
use crate::progress::Progress;
use crate::{metadata_log, staging};

/// An import that has passed all checks.
pub struct Plan {
    pub(crate) source: KafkaDir,
    /// See [`metadata_log::position`].
    pub(crate) metadata_position: Option<String>,
    metadata: Metadata,
    pub(crate) logs: Vec<LogPlan>,
    warnings: Vec<String>,
}

/// What an import keeps.
#[derive(Clone, Debug, Serialize)]
#[allow(missing_docs, reason = "the names say it all")]
pub struct Report {
    /// False for a dry run.
    pub imported: bool,
    pub cluster_id: String,
    pub node_id: i32,
    pub data_dir: PathBuf,
    pub topics: usize,
    pub partitions: usize,
    pub size_bytes: u64,
    /// The disk space that the import needs, or has taken.
    pub copied_bytes: u64,
    pub users: usize,
    pub acls: usize,
    pub quotas: usize,
    /// What is left out or changed.
    pub warnings: Vec<String>,
}

impl Plan {
    /// Reads and checks Kafka's data directory, and writes nothing. `report` gets lines about the progress.
    ///
    /// # Errors
    /// Why it cannot be imported.
    pub fn read(dir: &Path, report: &dyn Fn(&str)) -> Result<Plan> {
        if layout::contents(dir) == Contents::Ottla {
            return refuse("it has Ottla's data already; start the broker with this directory in log.dirs");
        }
        let (source, metadata_position) = (KafkaDir::read(dir)?, metadata_log::position(dir)?);
        let metadata = Metadata::read(dir)?;
        let mut plan = Plan { source, metadata_position, metadata, logs: Vec::new(), warnings: Vec::new() };
        plan.check_cluster()?;
        let count = plan.metadata.topics.values().map(|topic| topic.partitions.len()).sum();
        let mut progress = Progress::start(report, "checking", count);
        for (topic_id, topic) in &plan.metadata.topics {
            for index in topic.partitions.keys() {
                let partition = TopicPartition { topic: topic.name.as_str().into(), index: *index };
                plan.logs.push(LogPlan::read(&plan.source, partition, *topic_id)?);
                progress.reach(plan.logs.len());
            }
        }
        plan.image()?;
        staging::check_space(dir, staging::needed_bytes(&plan.logs))?;
        plan.note_omissions()?;
        Ok(plan)
    }

    fn check_cluster(&self) -> Result<()> {
        let (topics, node_id) = (|| self.metadata.topics.values(), self.source.node_id);
        let mut nodes: BTreeSet<i32> = metadata_log::voters(&self.source.path)?.into_iter().collect_set();
        nodes.extend(&self.metadata.nodes);
        nodes.extend(topics().flat_map(|topic| topic.partitions.values()).flat_map(|partition| &partition.replicas));
        if nodes.iter().any(|id| *id != node_id) {
            return unsupported(format!(
                "Kafka's node {node_id} is one of several: its cluster has the nodes {nodes:?}"
            ));
        }
        let is_tiered = |name: &&String| {
            let enabled = self.metadata.configs.get(&ConfigResource::Topic((*name).clone()));
            enabled
                .and_then(|values| values.get("remote.storage.enable"))
                .is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
        };
        if let Some(name) = topics().map(|topic| &topic.name).find(is_tiered) {
            return unsupported(format!("topic {name} is tiered, so not all of its records are in this directory"));
        }
        for topic in topics() {
            // The name becomes part of a path.
            if check_topic_name(&topic.name).is_err()
                || !topic.partitions.keys().copied().eq((0..).take(topic.partitions.len()))
            {
                return damaged(&self.source.path.join(METADATA_LOG), format!("topic {:?} is invalid", topic.name));
            }
        }
        Ok(())
    }

    fn note_omissions(&mut self) -> Result<()> {
        for log in self.logs.iter().filter(|log| log.torn_bytes > 0) {
            let (partition, bytes, offset) = (&log.partition, log.torn_bytes, log.end_offset);
            self.warnings.push(format!(
                "{partition}: Kafka was killed; {bytes} bytes of an incomplete write at offset {offset} are left out"
            ));
        }
        let known: BTreeSet<String> = self.logs.iter().map(|log| log.partition.to_string()).collect_set();
        for name in layout::list(&self.source.path)?.unwrap_or_default() {
            let is_expected = known.contains(&name)
                || [METADATA_LOG, IGNORED_BY_KAFKA].contains(&name.as_str())
                || name.ends_with("-delete");
            if !is_expected && self.source.path.join(&name).is_dir() {
                self.warnings.push(format!("the directory {name:?} is left out: it belongs to no topic"));
            }
        }
        let (owner, user) = (self.source.path.metadata().map_or(0, |found| found.uid()), rustix::process::geteuid());
        if user.is_root() && owner != 0 {
            self.warnings.push(format!(
                "Ottla's files belong to root, and Kafka's to user {owner}; to run Ottla as that user, chown them"
            ));
        }
        Ok(())
    }

    /// The node's ID in Kafka.
    pub fn node_id(&self) -> i32 {
        self.source.node_id
    }

    /// The settings of topics, brokers and groups. The caller must remove those that are invalid in Ottla.
    pub fn configs_mut(&mut self) -> &mut Configs {
        &mut self.metadata.configs
    }

    /// For each topic with records, the time by which retention judges its oldest segment.
    pub fn oldest_timestamps(&self) -> BTreeMap<String, i64> {
        let mut oldest = BTreeMap::new();
        for (log, timestamp) in self.logs.iter().filter_map(|log| Some((log, log.oldest_ms?))) {
            let entry = oldest.entry(log.partition.topic.to_string()).or_insert(timestamp);
            *entry = timestamp.min(*entry);
        }
        oldest
    }

    /// Adds a line to [`Report::warnings`].
    pub fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }

    /// Describes the import without making it.
    pub fn report(&self) -> Report {
        Report {
            imported: false,
            cluster_id: self.source.cluster_id.clone(),
            node_id: self.source.node_id,
            data_dir: layout::data_dir(&self.source.path),
            topics: self.metadata.topics.len(),
            partitions: self.logs.len(),
            size_bytes: self.logs.iter().map(LogPlan::size_bytes).sum(),
            copied_bytes: staging::needed_bytes(&self.logs),
            users: self.metadata.credentials.len(),
            acls: self.metadata.acls.len(),
            quotas: self.metadata.quotas.len(),
            warnings: self.warnings.clone(),
        }
    }

    /// Makes the import.
    ///
    /// # Errors
    /// Nothing is imported then, and the import can be repeated.
    pub fn execute(self, report: &dyn Fn(&str)) -> Result<Report> {
        let copied_bytes = staging::import(&self, &self.image()?, report)?;
        Ok(Report { imported: true, copied_bytes, ..self.report() })
    }

    /// The metadata that Ottla starts with.
    fn image(&self) -> Result<Image> {
        let node_id = self.source.node_id;
        let mut records = vec![Record::Cluster {
            cluster_id: Some(self.source.cluster_id.clone()),
            features: BTreeMap::new(),
            controller_id: None,
            controller_epoch: 0,
            next_broker_epoch: 0,
            next_producer_id: self.metadata.next_producer_id,
            min_insync_replicas: None,
            unclean_leader_election: false,
            metadata_version: MetadataVersion::LATEST,
        }];
        // The logs are in the order of the topics and their partitions.
        let mut logs = self.logs.iter();
        for (id, topic) in &self.metadata.topics {
            let partitions = topic.partitions.values().zip(&mut logs).map(|(partition, log)| PartitionState {
                // Clients ignore a leader with a lower epoch, and a log refuses a coordinator with one.
                leader_epoch: partition.leader_epoch.max(log.last_epoch).saturating_add(1),
                ..PartitionState::new(vec![node_id], vec![node_id], node_id)
            });
            let (name, partitions) = (topic.name.clone(), partitions.collect());
            records.push(Record::Topic { id: *id, name, partitions, follows_default_factor: false });
        }
        let configs = self.metadata.configs.clone().into_iter().filter(|(_, configs)| !configs.is_empty());
        records.extend(configs.map(|(resource, configs)| Record::Configs { resource, configs }));
        let mut image = Image::default();
        for record in records {
            image.add_record(record).or_else(|error| damaged(&self.source.path.join(METADATA_LOG), error))?;
        }
        self.metadata.access_control_commands().try_for_each(|command| apply(&mut image, &command))?;
        Ok(image)
    }
}

/// Leaving out a user would lock it out, and leaving out an ACL could let one in.
fn apply(image: &mut Image, command: &Command) -> Result<()> {
    match image.apply(command).into_items().into_iter().find_map(std::result::Result::err) {
        None => Ok(()),
        Some(error) => refuse(format!(
            "Ottla rejects one of Kafka's users, ACLs, quotas or tokens; remove it in Kafka: {}",
            error.message
        )),
    }
}
