//! `kafka-reassign-partitions --generate`: proposes a plan that spreads partitions over the given brokers.

use std::collections::BTreeMap;

use client::TopicPartition;

use super::super::connect;
use super::super::flags::ParsedArgs;
use super::{current_replicas, log_dirs, plan};
use crate::admin::nodes;
use crate::error::{Failure, Outcome};

use crate::small_file::read_text;
use crate::terminal_output::print_text;

pub(super) async fn run(parsed: &ParsedArgs) -> Outcome {
    let broker_ids = brokers(parsed.required("broker-list")?)?;
    let topics = plan::read_topics(&read_text(parsed.required("topics-to-move-json-file")?)?)?;
    let cluster = connect(parsed).await?;
    let current = current_replicas(&cluster, &topics.iter().map(String::as_str).collect()).await?;
    let mut available_brokers = nodes::describe(&cluster).await?.brokers;
    available_brokers.retain(|broker| broker_ids.contains(&broker.broker_id));
    if !parsed.has("disable-rack-aware")
        && available_brokers.iter().any(|broker| broker.rack != available_brokers[0].rack)
    {
        let text = "the brokers are in several racks, but this tool does not support rack-aware assignment; use \
             --disable-rack-aware";
        return Err(Failure::Input(text.into()));
    }
    let ids: Vec<i32> = available_brokers.iter().map(|broker| broker.broker_id).collect();
    let proposed = assign_round_robin(&current, &ids)?;
    print_text(&format!(
        "Current partition replica assignment\n{}\n\nProposed partition reassignment configuration\n{}\n",
        plan::to_json(&current, &log_dirs(&cluster, &current).await?)?,
        plan::to_json(&proposed, &BTreeMap::new())?
    ))
}

fn brokers(text: &str) -> Result<Vec<i32>, Failure> {
    let number = |text: &str| text.parse().map_err(|_| Failure::Input(format!("For input string: \"{text}\"")));
    let ids: Vec<i32> = text.split(',').map(number).collect::<Result<_, _>>()?;
    match plan::duplicates(ids.iter()) {
        duplicates if duplicates.is_empty() => Ok(ids),
        duplicates => {
            let duplicates = super::joined(duplicates.iter(), ", ");
            Err(Failure::Input(format!("Broker list contains duplicate entries: [{duplicates}]")))
        }
    }
}

/// Assigns replicas round-robin: each partition's leader is one broker further along the list than the previous
/// partition's, and the brokers after the leader are its followers.
fn assign_round_robin(
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    brokers: &[i32],
) -> Result<BTreeMap<TopicPartition, Vec<i32>>, Failure> {
    let assignments = current.iter().map(|(partition, replicas)| {
        let (count, available) = (replicas.len(), brokers.len());
        if available == 0 {
            let text = "All brokers are currently fenced, or have all their log directories cordoned.";
            return Err(Failure::Input(text.into()));
        }
        if count > available {
            return Err(Failure::Input(format!(
                "The target replication factor of {count} cannot be reached because only {available} broker(s) are \
                 registered."
            )));
        }
        let first = usize::try_from(partition.partition).unwrap_or(0);
        Ok((partition.clone(), (0..count).map(|replica| brokers[(first + replica) % available]).collect()))
    });
    assignments.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_spread_over_brokers() {
        let current = |count: usize| BTreeMap::from([0, 1, 2].map(|id| (TopicPartition::new("t", id), vec![1; count])));
        let spread_over = |count: usize| {
            assign_round_robin(&current(count), &[4, 5]).map(|plan| plan.into_values().collect::<Vec<_>>())
        };
        assert_eq!(spread_over(2).unwrap(), [[4, 5], [5, 4], [4, 5]]);
        assert!(spread_over(3).unwrap_err().to_string().contains("only 2 broker(s)"));
        assert!(brokers("1,1").is_err() && brokers("x").is_err());
    }
}
