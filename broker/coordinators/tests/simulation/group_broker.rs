//! The broker of the consumer and migration simulations: a group coordinator with its log, clock and topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use coordinators::coordinator_trait::{Machine, Now, Output, ReplyTo};
use coordinators::group::{GroupCoordinator, GroupRecord, GroupRequest, Topics};
use protocol::Uuid;
use state::cluster::{Command, Image, NewPartitions, NewTopic, RegisterBroker};

/// Returns the ID of the topic with this index.
pub(crate) fn id(topic: usize) -> Uuid {
    Uuid([topic as u8 + 1; 16])
}

pub(crate) struct GroupBroker {
    pub(crate) now: Now,
    pub(crate) topics: Topics,
    pub(crate) machine: GroupCoordinator,
    new_machine: fn() -> GroupCoordinator,
    topic_names: &'static [&'static str],
    image: Image,
    log: Vec<GroupRecord>,
    last_request_id: u64,
}

impl GroupBroker {
    /// Creates the topics, calling `partition_count` once for each.
    pub(crate) fn new(
        topic_names: &'static [&'static str],
        mut partition_count: impl FnMut() -> usize,
        new_machine: fn() -> GroupCoordinator,
    ) -> GroupBroker {
        let mut image = Image::default();
        image.apply(&Command::RegisterBroker(RegisterBroker {
            broker_id: 0,
            incarnation_id: id(200),
            directory_id: id(201),
            listeners: Vec::new(),
            rack: None,
            fenced: false,
            replaces_epoch: -1,
            lost_records: false,
        }));
        let topic = |(index, name): (usize, &&str)| NewTopic {
            name: (*name).to_owned(),
            id: id(index),
            assignments: vec![vec![0]; partition_count()],
            configs: BTreeMap::new(),
            ..Default::default()
        };
        image.apply(&Command::CreateTopics(topic_names.iter().enumerate().map(topic).collect()));
        GroupBroker {
            now: Now { monotonic_ms: 1, wall_ms: 1 },
            topics: Topics::new(Arc::new(image.clone())),
            machine: new_machine(),
            new_machine,
            topic_names,
            image,
            log: Vec::new(),
            last_request_id: 0,
        }
    }

    pub(crate) fn partition_count(&self, topic: usize) -> i32 {
        self.image.topic(self.topic_names[topic]).expect("the topic is never deleted").partition_count()
    }

    pub(crate) fn add_partition(&mut self, topic: usize) {
        let count = self.partition_count(topic) + 1;
        let new_partitions = NewPartitions { topic_id: id(topic), count, assignments: vec![vec![0]] };
        self.image.apply(&Command::CreatePartitions(vec![new_partitions]));
        self.topics = Topics::new(Arc::new(self.image.clone()));
    }

    /// Returns the request's ID and the coordinator's output, whose records are not applied yet.
    pub(crate) fn handle(&mut self, request: GroupRequest) -> (u64, Output<GroupCoordinator>) {
        self.last_request_id += 1;
        (self.last_request_id, self.machine.handle(self.now, ReplyTo(self.last_request_id), request))
    }

    /// Applies and logs `records`.
    pub(crate) fn append(&mut self, records: &[GroupRecord]) {
        for record in records {
            self.machine.apply(record);
            self.log.push(record.clone());
        }
    }

    /// Restarts the coordinator from the log without its last `lost` records.
    pub(crate) fn restart(&mut self, lost: usize) {
        self.log.truncate(self.log.len() - lost);
        self.machine = (self.new_machine)();
        for record in &self.log {
            self.machine.apply(record);
        }
        self.machine.on_loaded(self.now);
    }

    /// Advances the clock to the coordinator's next deadline and returns the output of `expire`. If no deadline is due
    /// by `until_ms`, advances the clock to `until_ms` and returns `None`.
    pub(crate) fn expire_next(&mut self, until_ms: u64) -> Option<Output<GroupCoordinator>> {
        let deadline_ms = self.machine.next_deadline_ms().filter(|next_ms| *next_ms <= until_ms);
        let monotonic_ms = deadline_ms.unwrap_or(until_ms).max(self.now.monotonic_ms);
        self.now = Now { monotonic_ms, wall_ms: monotonic_ms as i64 };
        deadline_ms.map(|_| self.machine.expire(self.now))
    }
}
