//! Parses partition arguments of the form `topic` or `topic:0,1`.

use client::{Cluster, TopicPartition};
use ordered::OrderBy;

use super::topics;
use crate::error::Failure;

/// Splits an argument into the topic and its optional partition list.
pub fn parse(text: &str) -> Result<(&str, Option<Vec<i32>>), Failure> {
    let Some((topic, list)) = text.split_once(':') else { return Ok((text, None)) };
    if list.contains(':') || list.is_empty() {
        return Err(Failure::Usage(format!("Invalid topic arg '{text}', expected topic name and partitions")));
    }
    let number = |partition: &str| {
        partition
            .parse()
            .map_err(|_| Failure::Usage(format!("Invalid partition '{partition}' specified in topic arg '{text}''")))
    };
    Ok((topic, Some(list.split(',').map(number).collect::<Result<_, _>>()?)))
}

/// Expands the arguments into a sorted list of distinct partitions.
///
/// # Errors
/// Fails if an argument is malformed, or if a topic given without partitions does not exist.
pub async fn resolve<'a>(
    cluster: &Cluster,
    texts: impl Iterator<Item = &'a str>,
) -> Result<Vec<TopicPartition>, Failure> {
    let mut resolved = Vec::new();
    for text in texts {
        match parse(text)? {
            (topic, Some(partitions)) => {
                resolved.extend(partitions.into_iter().map(|partition| TopicPartition::new(topic, partition)));
            }
            (topic, None) => resolved.extend(topics::partitions(cluster, topic).await?),
        }
    }
    resolved.order();
    resolved.dedup();
    Ok(resolved)
}
