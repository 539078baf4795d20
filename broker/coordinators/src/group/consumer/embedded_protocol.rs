//! Decodes subscriptions and encodes assignments in the consumer protocol embedded in JoinGroup and SyncGroup. The
//! coordinator needs this only for classic members of a consumer protocol group and for migration.

use ordered::CollectOrdered;
use std::collections::BTreeSet;

use bytes::Bytes;
use protocol::Uuid;
use protocol::internal::{self, ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition};

use crate::group::config::MAX_SUBSCRIBED_TOPICS;
use crate::group::record::{Assignment, ClassicMember, OwnedPartitions};
use crate::group::topic_metadata::Topics;

/// The `protocol_type` that consumers send in JoinGroup.
pub(super) const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// A classic member's decoded subscription.
pub(super) struct Subscription {
    /// Sorted by name.
    pub(super) topics: Vec<String>,
    pub(super) owned: Vec<TopicPartition>,
    pub(super) rack_id: Option<String>,
}

/// Decodes a subscription. Returns `None` if it is malformed or names too many topics.
pub(super) fn read_subscription(metadata: &Bytes) -> Option<Subscription> {
    let decoded: ConsumerProtocolSubscription = internal::decode_or_newer(metadata.clone()).ok()?;
    let topics: BTreeSet<String> = decoded.topics.into_iter().collect_set();
    (topics.len() <= MAX_SUBSCRIBED_TOPICS).then(|| Subscription {
        topics: topics.into_iter().collect(),
        owned: decoded.owned_partitions,
        rack_id: decoded.rack_id,
    })
}

/// Resolves topic names to IDs, dropping topics that no longer exist.
pub(super) fn resolve_topic_ids(owned: &[TopicPartition], topics: &Topics) -> Vec<(Uuid, Vec<i32>)> {
    owned.iter().filter_map(|owned| Some((topics.get(&owned.topic)?.0, owned.partitions.clone()))).collect()
}

/// The end of the error message for an embedded protocol that cannot be decoded.
pub(super) const MALFORMED: &str = "because the embedded consumer protocol is malformed.";
/// The end of the error message for an assignment with assignor user data. An upgrade would lose that data, which
/// clients such as Kafka Streams depend on.
const CUSTOM_ASSIGNOR: &str = "because an unsupported custom assignor is in use: it adds its own user data.";

/// Decodes an assignment and marks its partitions as assigned at `epoch`. Empty bytes are an empty assignment.
///
/// # Errors
/// If the assignment is malformed or contains assignor user data.
pub(super) fn read_assignment(
    assignment: &Bytes,
    topics: &Topics,
    epoch: i32,
) -> Result<OwnedPartitions, &'static str> {
    let mut owned = OwnedPartitions::new();
    if assignment.is_empty() {
        return Ok(owned);
    }
    let decoded: ConsumerProtocolAssignment = internal::decode_or_newer(assignment.clone()).map_err(|_| MALFORMED)?;
    if decoded.user_data.is_some_and(|data| !data.is_empty()) {
        return Err(CUSTOM_ASSIGNOR);
    }
    for topic in decoded.assigned_partitions {
        let Some((id, count)) = topics.get(&topic.topic) else { continue };
        let exists = |partition: &i32| usize::try_from(*partition).is_ok_and(|index| index < count);
        let partitions = topic.partitions.into_iter().filter(exists).map(|partition| (partition, epoch));
        owned.entry(id).or_default().extend(partitions);
    }
    owned.retain(|_, partitions| !partitions.is_empty());
    Ok(owned)
}

/// Encodes an assignment for a classic member's SyncGroup response, in the embedded protocol version that the member
/// uses. Topics that no longer exist are dropped.
pub(super) fn write_assignment(assigned: &Assignment, topics: &Topics, member: &ClassicMember) -> Bytes {
    let named = assigned.iter().filter_map(|(topic, partitions)| {
        let topic = topics.topic_name(*topic)?.to_owned();
        Some(TopicPartition { topic, partitions: partitions.clone() })
    });
    let value = ConsumerProtocolAssignment { assigned_partitions: named.collect(), ..Default::default() };
    internal::encode(&value, protocol_version(member))
}

/// The version of the member's embedded consumer protocol, capped at the newest version that this coordinator supports.
fn protocol_version(member: &ClassicMember) -> i16 {
    let metadata = member.protocols.first().map(|(_, metadata)| metadata.as_ref()).unwrap_or_default();
    let version = internal::version_of(metadata).unwrap_or(0);
    version.clamp(0, NEWEST_ASSIGNMENT_VERSION)
}

const NEWEST_ASSIGNMENT_VERSION: i16 = 3;

#[cfg(test)]
mod tests {
    use super::*;

    fn subscription(version: i16) -> Bytes {
        let owned = vec![TopicPartition { topic: "b".into(), partitions: vec![1] }];
        let value = ConsumerProtocolSubscription {
            topics: vec!["b".into(), "a".into(), "b".into()],
            owned_partitions: owned,
            rack_id: Some("r".into()),
            ..Default::default()
        };
        internal::encode(&value, version)
    }

    #[test]
    fn subscription_is_decoded_in_every_version() {
        for version in 0..=3 {
            let decoded = read_subscription(&subscription(version)).unwrap();
            assert_eq!(decoded.topics, ["a", "b"]);
            assert_eq!(decoded.owned.len(), usize::from(version >= 1));
            assert_eq!(decoded.rack_id.is_some(), version >= 3);
        }
        assert!(read_subscription(&Bytes::from_static(b"\0\x01garbage")).is_none());
    }

    #[test]
    fn assignment_is_encoded_in_the_members_version() {
        for version in 0..=3 {
            let member =
                ClassicMember { session_timeout_ms: 1, protocols: vec![("range".into(), subscription(version))] };
            let written = write_assignment(&Assignment::new(), &Topics::default(), &member);
            assert_eq!(internal::version_of(&written), Some(version));
        }
    }

    #[test]
    fn empty_bytes_decode_as_an_empty_assignment() {
        assert_eq!(read_assignment(&Bytes::new(), &Topics::default(), 1), Ok(OwnedPartitions::new()));
        assert_eq!(read_assignment(&Bytes::from_static(b"?"), &Topics::default(), 1), Err(MALFORMED));
    }
}
