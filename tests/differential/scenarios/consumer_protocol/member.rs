//! A simulated group member that, like a real consumer, reports the last epoch and assignment that it received.

use protocol::messages::consumer_group_heartbeat::RequestedTopicPartitions;
use protocol::messages::*;

use super::{heartbeat_request, join_request};
use crate::broker_client::BrokerClient;
use crate::broker_pair::{BrokerPair, ResponsePair};

type Heartbeat = ConsumerGroupHeartbeatRequest;

/// A group member that exists on both of the compared brokers. Its epoch and assignment are kept in each broker's
/// `BrokerClient`, because the two brokers may return different ones.
#[derive(Clone, Copy)]
pub(crate) struct SimulatedMember<'a> {
    pub(crate) group: &'a str,
    pub(crate) member: &'a str,
    /// The topics that may be assigned to the member.
    pub(crate) topics: &'a [&'a str],
}

impl SimulatedMember<'_> {
    /// A join request that subscribes to all of `topics`.
    pub(crate) fn join_request(&self) -> Heartbeat {
        Heartbeat {
            subscribed_topic_names: Some(self.topics.iter().map(ToString::to_string).collect()),
            ..join_request(self.group, self.member)
        }
    }

    pub(crate) fn join(&self, pair: &mut BrokerPair, label: &str) {
        self.send(pair, label, |_| self.join_request());
    }

    /// A heartbeat with no optional fields.
    pub(crate) fn heartbeat_request(&self, side: &BrokerClient) -> Heartbeat {
        self.heartbeat_at_epoch(side, 0)
    }

    pub(crate) fn heartbeat(&self, pair: &mut BrokerPair, label: &str) {
        self.send(pair, label, |side| self.heartbeat_request(side));
    }

    /// A heartbeat with the member's epoch plus `epoch_delta`.
    pub(crate) fn heartbeat_at_epoch(&self, side: &BrokerClient, epoch_delta: i32) -> Heartbeat {
        heartbeat_request(self.group, self.member, self.epoch(side) + epoch_delta)
    }

    /// A heartbeat that acknowledges the last assignment.
    pub(crate) fn ack_request(&self, side: &BrokerClient) -> Heartbeat {
        let assigned = |topic: &&str| {
            let mask = side.number(&self.assignment_key(topic)).max(0);
            let partitions: Vec<i32> = (0..63).filter(|partition| mask & (1 << partition) != 0).collect();
            let topic_id = side.topic_id(topic);
            (!partitions.is_empty()).then_some(RequestedTopicPartitions { topic_id, partitions })
        };
        Heartbeat {
            topic_partitions: Some(self.topics.iter().filter_map(assigned).collect()),
            ..self.heartbeat_request(side)
        }
    }

    pub(crate) fn acknowledge(&self, pair: &mut BrokerPair, label: &str) {
        self.send(pair, label, |side| self.ack_request(side));
    }

    /// Leaves permanently (epoch -1) or temporarily (epoch -2).
    pub(crate) fn leave(&self, pair: &mut BrokerPair, label: &str, epoch: i32) {
        pair.compare_latest(label, |_| heartbeat_request(self.group, self.member, epoch));
    }

    /// The last epoch that the member received.
    pub(crate) fn epoch(&self, side: &BrokerClient) -> i32 {
        i32::try_from(side.number(&self.epoch_key())).expect("the epoch fits in i32")
    }

    /// Sends a heartbeat to both brokers and stores the returned epoch and assignment.
    pub(crate) fn send(&self, pair: &mut BrokerPair, label: &str, build: impl Fn(&BrokerClient) -> Heartbeat) {
        self.send_version(pair, label, pair.latest_version::<Heartbeat>(), build);
    }

    pub(crate) fn send_version(
        &self,
        pair: &mut BrokerPair,
        label: &str,
        version: i16,
        build: impl Fn(&BrokerClient) -> Heartbeat,
    ) {
        let both = pair.compare(label, version, build);
        self.store_responses(pair, &both);
    }

    /// Polls each broker until it assigns `partitions` partitions to the member.
    pub(crate) fn await_assignment(
        &self,
        pair: &mut BrokerPair,
        label: &str,
        partitions: usize,
        build: impl Fn(&BrokerClient) -> Heartbeat,
    ) {
        pair.compare_when(label, build, |side, response| {
            self.store_response(side, response);
            let assigned = response.assignment.iter().flat_map(|assignment| &assignment.topic_partitions);
            response.assignment.is_some() && assigned.map(|topic| topic.partitions.len()).sum::<usize>() == partitions
        });
    }

    fn store_responses(&self, pair: &mut BrokerPair, both: &ResponsePair<ConsumerGroupHeartbeatResponse>) {
        for (side, response) in [(&mut pair.kafka, &both.kafka), (&mut pair.ottla, &both.ottla)] {
            if let Some(response) = response {
                self.store_response(side, response);
            }
        }
    }

    fn store_response(&self, side: &mut BrokerClient, response: &ConsumerGroupHeartbeatResponse) {
        if response.member_epoch <= 0 {
            return;
        }
        side.set_number(&self.epoch_key(), i64::from(response.member_epoch));
        let Some(assignment) = &response.assignment else { return };
        for topic in self.topics {
            let id = side.topic_id(topic);
            let topic_assignments = assignment.topic_partitions.iter().filter(|assigned| assigned.topic_id == id);
            let assigned = topic_assignments
                .flat_map(|assigned| &assigned.partitions)
                .fold(0, |mask, partition| mask | 1 << partition);
            side.set_number(&self.assignment_key(topic), assigned);
        }
    }

    fn epoch_key(&self) -> String {
        format!("epoch of {} in {}", self.member, self.group)
    }

    fn assignment_key(&self, topic: &str) -> String {
        format!("partitions of {topic} for {} in {}", self.member, self.group)
    }
}
