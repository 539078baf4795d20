//! Derives the tasks of a topology and the partition counts of its internal topics from the cluster's topics.
//!
//! The counts must equal those that Kafka Streams computes in the classic protocol, or an application could not keep its
//! internal topics when it changes protocol.

use ordered::{CollectOrdered, OrderBy};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal::streams_group::{
    CopartitionGroup, StreamsGroupTopologyValue as Topology, Subtopology, TopicConfig, TopicInfo,
};
use protocol::messages::streams_group_heartbeat as wire;

use crate::group::heap_size::{names_bytes, text_bytes};
use crate::group::topic_metadata::Topics;
use state::cluster::ApiError;

/// Kafka Streams numbers its subtopologies, so real IDs are short.
pub(super) const SUBTOPOLOGY_ID_MAX_BYTES: usize = 64;
/// The limit on the partitions that all subtopologies read together. It bounds the number of tasks and the size of
/// responses.
pub(super) const INPUT_PARTITIONS_MAX: usize = 100_000;
/// The number of topics that a status names.
const NAMED_TOPICS_MAX: usize = 3;

/// Why a topology has no tasks yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Problem {
    /// The text names the topics.
    MissingSourceTopics(String),
    /// The text names the topics and their partition counts.
    IncorrectlyPartitioned(String),
    /// The partition count of each internal topic that must be created.
    MissingInternalTopics(BTreeMap<String, i32>),
}

/// The tasks of one subtopology.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SubtopologyTasks {
    pub(super) count: i32,
    pub(super) is_stateful: bool,
}

/// The tasks of a topology, by subtopology ID.
pub(super) type TaskCounts = BTreeMap<Arc<str>, SubtopologyTasks>;

/// A topology compared with the cluster's topics.
#[derive(Debug)]
pub(super) struct ResolvedTopology {
    /// The metadata with which it was compared.
    pub(super) topics: Topics,
    pub(super) metadata_hash: i64,
    pub(super) tasks: Result<TaskCounts, Problem>,
}

/// Why partition counts cannot be derived.
enum Failure {
    NotReady(Problem),
    Invalid(ApiError),
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::STREAMS_INVALID_TOPOLOGY, message)
}

fn mismatch(message: String) -> Failure {
    Failure::NotReady(Problem::IncorrectlyPartitioned(message))
}

/// Checks that a topology is consistent in itself.
pub(super) fn validate(topology: &wire::Topology) -> Result<(), ApiError> {
    if topology.epoch < 0 {
        return Err(invalid("The topology epoch must not be negative.".into()));
    }
    let mut ids = BTreeSet::new();
    for subtopology in &topology.subtopologies {
        let id = &subtopology.subtopology_id;
        if id.len() > SUBTOPOLOGY_ID_MAX_BYTES {
            return Err(invalid(format!("A subtopology ID is longer than {SUBTOPOLOGY_ID_MAX_BYTES} bytes.")));
        }
        if !ids.insert(id) {
            return Err(invalid(format!("The subtopology ID {id} is used twice.")));
        }
        if let Some(wire::TopicInfo { name, partitions, .. }) =
            subtopology.state_changelog_topics.iter().find(|topic| topic.partitions != 0)
        {
            let message = format!(
                "Changelog topic {name} must have an undefined partition count, but it is set to {partitions}."
            );
            return Err(invalid(message));
        }
        if let Some(topic) = subtopology.repartition_source_topics.iter().find(|topic| topic.partitions < 0) {
            return Err(invalid(format!("Repartition topic {} has a negative partition count.", topic.name)));
        }
        let are_below =
            |indexes: &[i16], end| indexes.iter().all(|&index| usize::try_from(index).is_ok_and(|index| index < end));
        if !subtopology.copartition_groups.iter().all(|group| {
            are_below(&group.source_topics, subtopology.source_topics.len())
                && are_below(&group.repartition_source_topics, subtopology.repartition_source_topics.len())
        }) {
            return Err(invalid(format!("A copartition group of subtopology {id} has a topic index out of range.")));
        }
    }
    Ok(())
}

/// Converts a request's topology to its stored form.
pub(super) fn from_request(topology: &wire::Topology) -> Topology {
    let topics = |topics: Vec<wire::TopicInfo>| {
        let topics = topics.into_iter().map(|topic| TopicInfo {
            name: topic.name,
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            topic_configs: topic
                .topic_configs
                .into_iter()
                .map(|wire::KeyValue { key, value }| TopicConfig { key, value })
                .collect(),
        });
        topics.collect()
    };
    let group = |group: wire::CopartitionGroup| CopartitionGroup {
        source_topics: group.source_topics,
        source_topic_regex: group.source_topic_regex,
        repartition_source_topics: group.repartition_source_topics,
    };
    let subtopologies = topology.subtopologies.iter().cloned().map(|subtopology| Subtopology {
        subtopology_id: subtopology.subtopology_id,
        source_topics: subtopology.source_topics,
        source_topic_regex: subtopology.source_topic_regex,
        state_changelog_topics: topics(subtopology.state_changelog_topics),
        repartition_sink_topics: subtopology.repartition_sink_topics,
        repartition_source_topics: topics(subtopology.repartition_source_topics),
        copartition_groups: subtopology.copartition_groups.into_iter().map(group).collect(),
    });
    Topology { epoch: topology.epoch, subtopologies: subtopologies.collect() }
}

/// The subtopologies by ID.
pub(super) fn by_id(topology: &Topology) -> BTreeMap<&str, &Subtopology> {
    topology.subtopologies.iter().map(|subtopology| (subtopology.subtopology_id.as_str(), subtopology)).collect_map()
}

/// The source and repartition topics that a subtopology reads.
pub(super) fn inputs(subtopology: &Subtopology) -> impl Iterator<Item = &String> {
    subtopology.source_topics.iter().chain(subtopology.repartition_source_topics.iter().map(|topic| &topic.name))
}

/// The repartition and changelog topics, which the coordinator creates.
pub(super) fn internal_topics(topology: &Topology) -> impl Iterator<Item = &TopicInfo> {
    let subtopologies = topology.subtopologies.iter();
    subtopologies
        .flat_map(|subtopology| subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics))
}

/// The memory used by a topology and its resolved form.
pub(super) fn heap_bytes(topology: &Topology) -> usize {
    let subtopologies = topology.subtopologies.iter().map(|subtopology| {
        let groups = subtopology.copartition_groups.iter().map(|group| {
            128 + 4
                * (group.source_topics.len() + group.source_topic_regex.len() + group.repartition_source_topics.len())
        });
        512 + names_bytes(&subtopology.source_topics)
            + names_bytes(&subtopology.repartition_sink_topics)
            + groups.sum::<usize>()
    });
    let topics = internal_topics(topology).map(|topic| {
        let configs = topic.topic_configs.iter().map(|config| 96 + text_bytes(config.key.len() + config.value.len()));
        192 + 2 * text_bytes(topic.name.len()) + configs.sum::<usize>()
    });
    subtopologies.chain(topics).sum()
}

/// Names the first few topics, as Kafka's statuses do.
pub(super) fn summarize<'a>(names: impl ExactSizeIterator<Item = &'a String>) -> String {
    let omitted = names.len().saturating_sub(NAMED_TOPICS_MAX);
    let named = names.take(NAMED_TOPICS_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
    if omitted == 0 { named } else { format!("{named} and {omitted} additional topics") }
}

/// Compares a topology with the cluster's topics.
///
/// # Errors
/// `STREAMS_INVALID_TOPOLOGY` if no set of topics could make the topology usable, or it is too large.
pub(super) fn resolve(topology: &Topology, topics: &Topics) -> Result<ResolvedTopology, ApiError> {
    let tasks = match (PartitionCounts { topics, derived: BTreeMap::new() }).derive_tasks(topology) {
        Ok(tasks) => Ok(tasks),
        Err(Failure::NotReady(problem)) => Err(problem),
        Err(Failure::Invalid(error)) => return Err(error),
    };
    let sources = topology.subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
    let names = sources.chain(internal_topics(topology).map(|topic| &topic.name)).collect_set();
    Ok(ResolvedTopology { topics: topics.without_visibility(), metadata_hash: topics.hash(&names), tasks })
}

struct PartitionCounts<'a> {
    topics: &'a Topics,
    /// The count that each internal topic must have.
    derived: BTreeMap<&'a str, i32>,
}

impl<'a> PartitionCounts<'a> {
    fn existing(&self, name: &str) -> Option<i32> {
        self.topics.get(name).map(|(_, count)| i32::try_from(count).unwrap_or(i32::MAX))
    }

    /// The count that a topic has, or will have once it is created.
    fn of(&self, name: &str) -> i32 {
        self.existing(name).or_else(|| self.derived.get(name).copied()).unwrap_or(0)
    }

    fn derive_tasks(mut self, topology: &'a Topology) -> Result<TaskCounts, Failure> {
        // Kafka Streams numbers subtopologies from its sources to its sinks, and derives the counts in that order.
        let mut subtopologies: Vec<&Subtopology> = topology.subtopologies.iter().collect();
        subtopologies.order_by_key(|subtopology| (subtopology.subtopology_id.len(), &subtopology.subtopology_id));
        let sources = subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
        let missing: BTreeSet<&String> = sources.filter(|name| self.existing(name).is_none()).collect_set();
        if !missing.is_empty() {
            let message = format!("Source topics {} are missing.", summarize(missing.into_iter()));
            return Err(Failure::NotReady(Problem::MissingSourceTopics(message)));
        }
        self.derive_repartition_topics(&subtopologies).map_err(Failure::Invalid)?;
        for subtopology in &subtopologies {
            subtopology.copartition_groups.iter().try_for_each(|group| self.copartition(subtopology, group))?;
        }
        let (mut tasks, mut input_partitions) = (TaskCounts::new(), 0);
        for subtopology in subtopologies {
            let (id, changelogs) = (&subtopology.subtopology_id, &subtopology.state_changelog_topics);
            let counts: Vec<i32> = inputs(subtopology).map(|name| self.of(name)).collect();
            input_partitions += counts.iter().map(|count| count.unsigned_abs() as usize).sum::<usize>();
            let no_sources = || Failure::Invalid(invalid(format!("No source topics found for subtopology {id}")));
            let count = counts.into_iter().max().ok_or_else(no_sources)?;
            self.derived.extend(changelogs.iter().map(|topic| (topic.name.as_str(), count)));
            tasks.insert(id.as_str().into(), SubtopologyTasks { count, is_stateful: !changelogs.is_empty() });
        }
        if input_partitions > INPUT_PARTITIONS_MAX {
            return Err(Failure::Invalid(invalid(format!(
                "The topology reads {input_partitions} partitions, which exceeds the limit of {INPUT_PARTITIONS_MAX}. \
                 Split the application."
            ))));
        }
        self.check_internal_topics(topology).map(|()| tasks)
    }

    /// Gives each repartition topic without a fixed count the largest input count of the subtopology that writes it.
    fn derive_repartition_topics(&mut self, subtopologies: &[&'a Subtopology]) -> Result<(), ApiError> {
        let mut readers: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let mut ready = BTreeSet::new();
        for (index, subtopology) in subtopologies.iter().enumerate() {
            for topic in &subtopology.repartition_source_topics {
                readers.entry(&topic.name).or_default().push(index);
                if topic.partitions != 0 {
                    self.derived.insert(&topic.name, topic.partitions);
                }
            }
            ready.extend((!subtopology.source_topics.is_empty()).then_some(index));
        }
        ready.extend(self.derived.keys().filter_map(|name| readers.get(name)).flatten());
        let (mut position, mut visited) = (0, BTreeSet::new());
        // Visit each subtopology once it has an input with a known count, in repeated passes over the list.
        while let Some(&index) = ready.range(position..).next().or(ready.first()) {
            position = index;
            ready.remove(&index);
            if !visited.insert(index) {
                continue;
            }
            let subtopology = subtopologies[index];
            let sources = subtopology.source_topics.iter().filter_map(|name| self.existing(name));
            let repartitioned =
                subtopology.repartition_source_topics.iter().filter_map(|topic| self.derived.get(topic.name.as_str()));
            let count = sources.chain(repartitioned.copied()).max().unwrap_or(0);
            for sink in &subtopology.repartition_sink_topics {
                if !self.derived.contains_key(sink.as_str()) {
                    self.derived.insert(sink, count);
                    ready.extend(readers.get(sink.as_str()).into_iter().flatten());
                }
            }
        }
        let mut sinks = subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_sink_topics);
        let cause = if sinks.any(|name| !self.derived.contains_key(name.as_str())) {
            ". There may be loops in the topology that cannot be resolved."
        } else if readers.keys().any(|name| !self.derived.contains_key(name)) {
            ", because a repartition source topic is never used as a sink topic."
        } else {
            return Ok(());
        };
        Err(invalid(format!("Failed to compute number of partitions for all repartition topics{cause}")))
    }

    /// Gives the repartition topics of a copartition group the count that its other topics have.
    fn copartition(&mut self, subtopology: &'a Subtopology, group: &CopartitionGroup) -> Result<(), Failure> {
        let sources = select(&subtopology.source_topics, &group.source_topics);
        let sources: BTreeMap<&str, i32> = sources.map(|name| (name.as_str(), self.of(name))).collect_map();
        let repartitioned = || select(&subtopology.repartition_source_topics, &group.repartition_source_topics);
        let fixed = repartitioned().filter(|topic| topic.partitions != 0);
        let fixed: BTreeMap<&str, i32> = fixed.map(|topic| (topic.name.as_str(), self.of(&topic.name))).collect_map();
        let deciding = if sources.is_empty() { &fixed } else { &sources };
        let largest = || repartitioned().map(|topic| self.of(&topic.name)).max().unwrap_or(0);
        let count = deciding.values().next().copied().unwrap_or_else(largest);
        if deciding.values().any(|other| *other != count) {
            let counts: Vec<_> = deciding.iter().map(|(name, count)| format!("{name}={count}")).collect();
            let counts = counts.join(", ");
            return Err(mismatch(format!(
                "Following topics do not have the same number of partitions: [{{{counts}}}]"
            )));
        }
        if let Some((name, other)) = fixed.iter().find(|(_, other)| **other != count) {
            return Err(mismatch(format!(
                "Number of partitions [{other}] of repartition topic [{name}] doesn't match number of partitions \
                 [{count}] of the source topic."
            )));
        }
        let flexible = repartitioned().filter(|topic| topic.partitions == 0);
        self.derived.extend(flexible.map(|topic| (topic.name.as_str(), count)));
        Ok(())
    }

    fn check_internal_topics(&self, topology: &Topology) -> Result<(), Failure> {
        let mut missing = BTreeMap::new();
        for TopicInfo { name, .. } in internal_topics(topology) {
            let expected = self.derived.get(name.as_str()).copied().unwrap_or(0);
            match self.existing(name) {
                None => drop(missing.insert(name.clone(), expected)),
                Some(found) if found != expected => {
                    return Err(mismatch(format!(
                        "Existing topic {name} has different number of partitions: expected {expected}, found {found}"
                    )));
                }
                Some(_) => {}
            }
        }
        if missing.is_empty() { Ok(()) } else { Err(Failure::NotReady(Problem::MissingInternalTopics(missing))) }
    }
}

fn select<'a, T>(items: &'a [T], indexes: &[i16]) -> impl Iterator<Item = &'a T> {
    indexes.iter().filter_map(|&index| items.get(usize::try_from(index).ok()?))
}
