//! Partition assignment for classic groups: Kafka's range and round-robin assignors, run by the group leader.

use ordered::{CollectOrdered, OrderBy};
use std::collections::{BTreeMap, BTreeSet};

use crate::TopicPartition;

/// A partition assignment strategy. Every member of the group must support it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Assignor {
    /// Each member gets a contiguous range of each topic's partitions.
    #[default]
    Range,
    /// The partitions of all topics are assigned to the members in turn.
    RoundRobin,
}

impl Assignor {
    /// The protocol name sent in JoinGroup.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Range => "range",
            Assignor::RoundRobin => "roundrobin",
        }
    }

    /// Assigns the partitions of `topics` (name to partition count). The result has an entry for every member.
    pub(crate) fn assign(
        self,
        members: Vec<Subscriber>,
        topics: &BTreeMap<String, i32>,
    ) -> BTreeMap<String, Vec<TopicPartition>> {
        match self {
            Assignor::Range => assign_ranges(members, topics),
            Assignor::RoundRobin => assign_round_robin(members, topics),
        }
    }
}

/// A group member and its subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Subscriber {
    pub(crate) member_id: String,
    /// Static members are sorted by this id, so that they keep their partitions across restarts (KIP-345).
    pub(crate) group_instance_id: Option<String>,
    pub(crate) topics: Vec<String>,
}

/// Sorts by id, with static members first so that their positions are stable.
fn sort(members: &mut [Subscriber]) {
    members.order_by_key(|member| {
        let is_dynamic = member.group_instance_id.is_none();
        (is_dynamic, member.group_instance_id.clone(), member.member_id.clone())
    });
}

/// Returns an empty assignment for every member.
fn empty_assignment(members: &[Subscriber]) -> BTreeMap<String, Vec<TopicPartition>> {
    members.iter().map(|member| (member.member_id.clone(), Vec::new())).collect_map()
}

/// Splits each topic among its subscribers in sorted order. If the split is uneven, the first members get one extra
/// partition.
fn assign_ranges(
    mut members: Vec<Subscriber>,
    topics: &BTreeMap<String, i32>,
) -> BTreeMap<String, Vec<TopicPartition>> {
    sort(&mut members);
    let mut assignment = empty_assignment(&members);
    for (topic, partitions) in topics {
        let subscribers: Vec<&Subscriber> = members.iter().filter(|member| member.topics.contains(topic)).collect();
        let Some(count) = i32::try_from(subscribers.len()).ok().filter(|count| *count > 0) else { continue };
        let mut next = 0;
        for (index, subscriber) in (0..count).zip(subscribers) {
            let share = partitions / count + i32::from(index < partitions % count);
            let range = (next..next + share).map(|partition| TopicPartition::new(topic.as_str(), partition));
            assignment.entry(subscriber.member_id.clone()).or_default().extend(range);
            next += share;
        }
    }
    assignment
}

/// Assigns each partition to the next member that subscribes to its topic.
fn assign_round_robin(
    mut members: Vec<Subscriber>,
    topics: &BTreeMap<String, i32>,
) -> BTreeMap<String, Vec<TopicPartition>> {
    sort(&mut members);
    let mut assignment = empty_assignment(&members);
    let subscribed_topics: BTreeSet<&String> = members.iter().flat_map(|member| &member.topics).collect_set();
    let mut member_cycle = members.iter().cycle();
    for (topic, partitions) in topics.iter().filter(|(topic, _)| subscribed_topics.contains(topic)) {
        for partition in 0..*partitions {
            // The topic has at least one subscriber, so the search terminates.
            if let Some(subscriber) = member_cycle.find(|member| member.topics.contains(topic)) {
                let topic_partition = TopicPartition::new(topic.as_str(), partition);
                assignment.entry(subscriber.member_id.clone()).or_default().push(topic_partition);
            }
        }
    }
    assignment
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: &str, instance: Option<&str>, topics: &[&str]) -> Subscriber {
        Subscriber {
            member_id: id.into(),
            group_instance_id: instance.map(str::to_owned),
            topics: topics.iter().map(|topic| topic.to_string()).collect(),
        }
    }

    fn assigned(members: Vec<Subscriber>, topics: &[(&str, i32)]) -> Vec<(String, String)> {
        let topics = topics.iter().map(|(topic, count)| (topic.to_string(), *count)).collect();
        let text =
            |partitions: Vec<TopicPartition>| partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        assign_ranges(members, &topics).into_iter().map(|(member, partitions)| (member, text(partitions))).collect()
    }

    fn expect(expected: &[(&str, &str)]) -> Vec<(String, String)> {
        expected.iter().map(|(member, partitions)| (member.to_string(), partitions.to_string())).collect()
    }

    #[test]
    fn range_gives_extra_partitions_to_first_members() {
        let members = vec![member("b", None, &["t", "u"]), member("a", None, &["t", "u"])];
        let found = assigned(members, &[("t", 3), ("u", 3)]);
        assert_eq!(found, expect(&[("a", "t-0 t-1 u-0 u-1"), ("b", "t-2 u-2")]));
    }

    #[test]
    fn only_subscribers_are_assigned_a_topic() {
        let members = vec![member("a", None, &["t"]), member("b", None, &["u"]), member("c", None, &["gone"])];
        let found = assigned(members, &[("t", 1), ("u", 2), ("unsubscribed", 1)]);
        assert_eq!(found, expect(&[("a", "t-0"), ("b", "u-0 u-1"), ("c", "")]));
    }

    #[test]
    fn static_members_sort_first_by_instance_id() {
        let members = vec![member("a", None, &["t"]), member("x", Some("2"), &["t"]), member("y", Some("1"), &["t"])];
        let found = assigned(members, &[("t", 2)]);
        assert_eq!(found, expect(&[("a", ""), ("x", "t-1"), ("y", "t-0")]));
    }

    #[test]
    fn round_robin_continues_across_topics() {
        let members = vec![member("b", None, &["t", "u"]), member("a", None, &["t", "u"]), member("c", None, &["u"])];
        let topics = [("t", 3), ("u", 3), ("unsubscribed", 1)].map(|(topic, count)| (topic.to_string(), count)).into();
        let text =
            |partitions: &Vec<TopicPartition>| partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        let found = Assignor::RoundRobin.assign(members, &topics);
        let found: Vec<(String, String)> =
            found.iter().map(|(member, partitions)| (member.clone(), text(partitions))).collect();
        assert_eq!(found, expect(&[("a", "t-0 t-2 u-2"), ("b", "t-1 u-0"), ("c", "u-1")]));
    }

    #[test]
    fn surplus_members_get_no_partitions() {
        let members = (0..3).map(|id| member(&id.to_string(), None, &["t"])).collect();
        assert_eq!(assigned(members, &[("t", 2)]), expect(&[("0", "t-0"), ("1", "t-1"), ("2", "")]));
    }
}
