//! Turns the topics of a restore point into topics of this cluster.

use std::collections::BTreeMap;

use archive::PartitionPoint;
use protocol::Uuid;
use state::cluster::{
    ApiError, ConfigResource, Image, MAX_PARTITIONS_PER_COMMAND, NewTopic, PartitionState, Record, RestoredTopic,
    TopicDefaults, TopicLayout, TopicSource, place_topic,
};

/// A topic in a restore point.
pub(super) struct SavedTopic<'a> {
    pub(super) id: Uuid,
    pub(super) name: &'a str,
    pub(super) partitions: &'a [PartitionState],
    follows_default_factor: bool,
    configs: Option<&'a BTreeMap<String, String>>,
}

/// Returns the topics by name, without copies that were themselves still being restored.
pub(super) fn saved_topics(records: &[Record]) -> BTreeMap<&str, SavedTopic<'_>> {
    let mut topics = BTreeMap::new();
    // A topic's record precedes the others about it.
    for record in records {
        match record {
            Record::Topic { id, name, partitions, follows_default_factor } => {
                let follows_default_factor = *follows_default_factor;
                topics.insert(
                    name.as_str(),
                    SavedTopic { id: *id, name, partitions, follows_default_factor, configs: None },
                );
            }
            Record::Configs { resource: ConfigResource::Topic(name), configs } => {
                topics.entry(name.as_str()).and_modify(|topic| topic.configs = Some(configs));
            }
            Record::TopicRestore { topic_id, .. } => topics.retain(|_, topic| topic.id != *topic_id),
            _ => {}
        }
    }
    topics
}

/// Returns the rows of one topic in a restore point's partition table.
pub(super) fn topic_rows(table: &[PartitionPoint], topic_id: Uuid) -> &[PartitionPoint] {
    let rest = &table[table.partition_point(|row| row.partition.topic_id < topic_id)..];
    &rest[..rest.partition_point(|row| row.partition.topic_id == topic_id)]
}

impl SavedTopic<'_> {
    /// Places the topic on this cluster's brokers. With too few of them, it gains its other replicas as brokers join.
    pub(super) fn place(&self, image: &Image, point_key: &str, seed: u64) -> Result<RestoredTopic, ApiError> {
        let brokers = image.brokers().filter(|broker| image.accepts_replicas(broker.broker_id)).count();
        let saved_factor = self.partitions.first().map_or(1, PartitionState::replication_factor);
        let replication_factor = i16::try_from(saved_factor.min(brokers)).unwrap_or(i16::MAX);
        let mut assignments = Vec::new();
        for chunk in self.partitions.chunks(MAX_PARTITIONS_PER_COMMAND) {
            let partitions = chunk.len() as i32;
            let layout = TopicLayout { partitions, replication_factor, assignments: &[] };
            assignments.extend(place_topic(image, &layout, TopicDefaults { partitions, replication_factor }, seed)?);
        }
        let mut configs = self.configs.cloned().unwrap_or_default();
        // These name the brokers of the original cluster.
        configs.retain(|key, _| !key.ends_with(".replication.throttled.replicas"));
        let follows_default_factor = self.follows_default_factor || brokers < saved_factor;
        let leader_epoch = self.partitions.iter().map(|state| state.leader_epoch).max().unwrap_or(0);
        Ok(RestoredTopic {
            topic: NewTopic { name: self.name.to_owned(), id: self.id, assignments, configs, follows_default_factor },
            source: TopicSource {
                point_key: point_key.to_owned(),
                own_point_number: None,
                topic_id: self.id,
                leader_epoch,
                tiered: BTreeMap::new(),
            },
        })
    }
}
