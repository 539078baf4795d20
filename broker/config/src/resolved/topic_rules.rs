//! The operator's rules for topics.

use std::collections::BTreeMap;

use client::health::DOCTOR_TOPIC_PREFIX;
use protocol::ErrorCode;
use re2::Pattern;
use state::cluster::{ApiError, NewTopic, SCHEMAS_TOPIC, is_internal};

use super::typed_reader::TypedReader;
use crate::ConfigSource;

const NAME_KEY: &str = "ottla.topic.name.pattern";
const PARTITIONS_KEY: &str = "ottla.topic.partitions.max";
const REPLICATION_FACTOR_KEY: &str = "ottla.topic.replication.factor.min";
pub(crate) const KEYS: [&str; 3] = [NAME_KEY, PARTITIONS_KEY, REPLICATION_FACTOR_KEY];

/// The broker's own topics are exempt, because no client could work without them.
#[derive(Clone, Debug)]
pub struct TopicRules {
    /// The pattern, and its text.
    name: Option<(Pattern, String)>,
    partitions_max: Option<u64>,
    replication_factor_min: usize,
}

impl TypedReader<'_> {
    pub(super) fn topic_rules(&self) -> TopicRules {
        let text = self.text(NAME_KEY).filter(|text| !text.is_empty());
        TopicRules {
            name: text.and_then(|text| Some((Pattern::new(&text).ok()?, text))),
            partitions_max: self.unsigned_if_set(PARTITIONS_KEY),
            replication_factor_min: self.size(REPLICATION_FACTOR_KEY),
        }
    }
}

impl ConfigSource {
    /// The topic rules among this node's own settings.
    pub fn topic_rules(&self) -> BTreeMap<String, String> {
        let rules = KEYS.into_iter().filter_map(|key| Some((key.to_owned(), self.get(key)?.value.trim().to_owned())));
        ordered::map(rules.filter(|(_, value)| !value.is_empty()))
    }
}

impl TopicRules {
    /// # Errors
    /// `POLICY_VIOLATION`, with the rule in the message.
    pub fn check(&self, topic: &NewTopic) -> Result<(), ApiError> {
        self.check_partitions(&topic.name, topic.assignments.len())?;
        if topic.name.starts_with(DOCTOR_TOPIC_PREFIX) {
            return Ok(());
        }
        self.check_name(&topic.name)?;
        topic.assignments.iter().try_for_each(|replicas| self.check_replication_factor(&topic.name, replicas.len()))
    }

    /// # Errors
    /// As [`TopicRules::check`].
    pub fn check_replication_factor(&self, topic: &str, factor: usize) -> Result<(), ApiError> {
        match Some(self.replication_factor_min).filter(|min| factor < *min) {
            Some(min) => {
                violation(topic, format!("its replication factor {factor} is below {REPLICATION_FACTOR_KEY}={min}"))
            }
            None => Ok(()),
        }
    }

    /// # Errors
    /// As [`TopicRules::check`].
    pub fn check_name(&self, topic: &str) -> Result<(), ApiError> {
        match self.name.as_ref().filter(|(pattern, _)| !pattern.matches(topic)) {
            Some((_, text)) => violation(topic, format!("its name does not match {NAME_KEY}={text}")),
            None => Ok(()),
        }
    }

    /// # Errors
    /// As [`TopicRules::check`].
    pub fn check_partitions(&self, topic: &str, count: usize) -> Result<(), ApiError> {
        match self.partitions_max.filter(|max| count as u64 > *max) {
            Some(max) => violation(topic, format!("{count} partitions exceed {PARTITIONS_KEY}={max}")),
            None => Ok(()),
        }
    }
}

fn violation(topic: &str, reason: String) -> Result<(), ApiError> {
    if is_internal(topic) || topic == SCHEMAS_TOPIC {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::POLICY_VIOLATION, format!("Topic '{topic}' breaks a rule: {reason}.")))
}
