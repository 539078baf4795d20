//! Refuses topics whose names differ only in case, if this broker's file system would give them the same directory.
//!
//! The controller cannot know that, so another broker may still create such a topic. Its replica here then stays offline
//! (`storage/src/log_dir/name_claims.rs`).

use protocol::ErrorCode;
use state::cluster::{
    ApiError, Command, CommandResult, NewTopic, OFFSETS_TOPIC, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC,
};
use tokio::sync::MutexGuard;

use super::Cluster;

/// The broker creates these when it first needs them.
const RESERVED_NAMES: [&str; 4] = [OFFSETS_TOPIC, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC];

impl Cluster {
    fn ignores_case(&self) -> bool {
        self.partitions().dirs().iter().any(|dir| dir.log_dir.ignores_case())
    }

    /// Compares `name` with the names of all topics, and with those in `pending`.
    ///
    /// # Errors
    /// `INVALID_TOPIC_EXCEPTION`, as for Kafka's collisions.
    pub fn check_case(&self, name: &str, pending: &[NewTopic]) -> Result<(), ApiError> {
        if !self.ignores_case() {
            return Ok(());
        }
        let image = self.image();
        let names = image.topics().map(|topic| &*topic.name).chain(pending.iter().map(|topic| &*topic.name));
        let collides = |other: &&str| *other != name && other.eq_ignore_ascii_case(name);
        let Some(other) = names.chain(RESERVED_NAMES).find(collides) else { return Ok(()) };
        let message = format!(
            "Topic '{name}' collides with existing topic: {other}, because the broker's file system ignores case."
        );
        Err(ApiError::new(ErrorCode::INVALID_TOPIC_EXCEPTION, message))
    }

    /// Checks the topics that `command` creates. No others are created until the result is dropped.
    pub(super) async fn exclude_case_collisions(
        &self,
        command: &Command,
    ) -> Result<Option<MutexGuard<'_, ()>>, CommandResult> {
        let topics = match command {
            Command::CreateTopics(topics) if self.ignores_case() => topics,
            _ => return Ok(None),
        };
        let creating = self.creating_topics.lock().await;
        let checks: Vec<_> = topics.iter().map(|topic| self.check_case(&topic.name, &[])).collect();
        if checks.iter().all(Result::is_ok) {
            return Ok(Some(creating));
        }
        let retry = ApiError::new(ErrorCode::NOT_CONTROLLER, "Another topic of this request was refused. Try again.");
        Err(CommandResult::Items(checks.into_iter().map(|check| check.and(Err(retry.clone()))).collect()))
    }
}
