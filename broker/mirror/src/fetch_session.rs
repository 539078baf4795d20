//! Builds incremental fetch requests (KIP-227), so that idle partitions cost the source nothing.

use std::collections::HashMap;
use std::sync::Arc;

use protocol::Uuid;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic};

/// A partition to fetch.
pub(super) struct Wanted<'a> {
    pub(super) topic: &'a str,
    pub(super) topic_id: Uuid,
    pub(super) partition: FetchPartition,
    /// Identifies the partition among those of the session.
    pub(super) number: usize,
}

/// What the source knows of a connection's partitions.
#[derive(Default)]
pub(super) struct FetchSession {
    /// 0 while the source has granted none.
    id: i32,
    epoch: i32,
    sent: HashMap<usize, (Arc<str>, Uuid, FetchPartition)>,
    /// Without a session, the source fills each response from the start of the request, which therefore rotates.
    turn: usize,
}

impl FetchSession {
    /// Returns a request after which the session has exactly the `wanted` partitions.
    pub(super) fn request(&mut self, mut wanted: Vec<Wanted<'_>>) -> FetchRequest {
        let mut before = std::mem::take(&mut self.sent);
        if self.id == 0 {
            (self.epoch, self.turn) = (0, (self.turn + 1) % wanted.len().max(1));
            wanted.rotate_left(self.turn);
            before.clear();
        }
        let mut request = FetchRequest { session_id: self.id, session_epoch: self.epoch, ..Default::default() };
        for Wanted { topic, topic_id, partition, number } in wanted {
            let known = before.remove(&number);
            if known.as_ref().is_none_or(|(.., sent)| *sent != partition) {
                if request.topics.last().is_none_or(|last| *last.topic != *topic) {
                    request.topics.push(FetchTopic { topic: topic.into(), topic_id, partitions: Vec::new() });
                }
                request.topics.last_mut().into_iter().for_each(|last| last.partitions.push(partition.clone()));
            }
            self.sent.insert(number, (known.map_or_else(|| topic.into(), |(name, ..)| name), topic_id, partition));
        }
        let forget = |(topic, topic_id, sent): (Arc<str>, Uuid, FetchPartition)| ForgottenTopic {
            topic,
            topic_id,
            partitions: vec![sent.partition],
        };
        request.forgotten_topics_data = before.into_values().map(forget).collect();
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        request
    }

    /// Takes the session ID of a response. With 0, the next request lists all partitions.
    pub(super) fn set_id(&mut self, id: i32) {
        self.id = id;
    }

    /// The partitions that the last request covered.
    pub(super) fn partitions(&self) -> impl Iterator<Item = usize> {
        self.sent.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Requests these partitions at these offsets. Returns those that are listed, and those that are forgotten.
    fn request(session: &mut FetchSession, offsets: &[(i32, i64)]) -> (Vec<i32>, Vec<i32>) {
        let wanted = |(partition, fetch_offset): &(i32, i64)| Wanted {
            topic: "t",
            topic_id: Uuid::ZERO,
            partition: FetchPartition { partition: *partition, fetch_offset: *fetch_offset, ..Default::default() },
            number: *partition as usize,
        };
        let request = session.request(offsets.iter().map(wanted).collect());
        let listed = request.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.partition);
        (listed.collect(), request.forgotten_topics_data.into_iter().flat_map(|topic| topic.partitions).collect())
    }

    #[test]
    fn session_lists_only_changes_and_its_absence_rotates_the_partitions() {
        let mut session = FetchSession::default();
        assert_eq!(request(&mut session, &[(0, 5), (1, 5), (2, 5)]), (vec![1, 2, 0], vec![]));
        assert_eq!(request(&mut session, &[(0, 5), (1, 5), (2, 5)]), (vec![2, 0, 1], vec![]));
        session.set_id(7);
        assert_eq!(request(&mut session, &[(0, 5), (1, 6)]), (vec![1], vec![2]));
        assert_eq!(request(&mut session, &[(0, 5), (1, 6), (2, 5)]), (vec![2], vec![]));
    }
}
