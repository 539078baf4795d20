//! `kafka-reassign-partitions --generate`: proposes a plan that spreads partitions over the given brokers.

use std::collections::BTreeMap;

use client::TopicPartition;
use ordered::{CollectOrdered, OrderBy};
use toolkit::admin::nodes;
use toolkit::error::{Failure, Outcome};
use toolkit::small_file::read_text;
use toolkit::terminal_output::print_text;

use super::super::connect;
use super::super::flags::ParsedArgs;
use super::dir_moves::ReplicaDirs;
use super::{current_replicas, plan};

/// A broker that can take replicas.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    id: i32,
    rack: Option<&'a str>,
}

pub(super) async fn run(parsed: &ParsedArgs) -> Outcome {
    let broker_ids = brokers(parsed.required("broker-list")?)?;
    let topics = plan::read_topics(&read_text(parsed.required("topics-to-move-json-file")?)?)?;
    let cluster = connect(parsed).await?;
    let current = current_replicas(&cluster, &topics.iter().map(String::as_str).collect_set()).await?;
    let mut available_brokers = nodes::describe(&cluster).await?.brokers;
    available_brokers.retain(|broker| broker_ids.contains(&broker.broker_id));
    let is_rack_aware = !parsed.has("disable-rack-aware");
    let candidates: Vec<Candidate<'_>> = available_brokers
        .iter()
        .map(|broker| Candidate { id: broker.broker_id, rack: broker.rack.as_deref().filter(|_| is_rack_aware) })
        .collect();
    if candidates.iter().any(|broker| broker.rack.is_some() != candidates[0].rack.is_some()) {
        let text = "Not all brokers have rack information. Add --disable-rack-aware in command line to make replica \
             assignment without rack information.";
        return Err(Failure::Input(text.into()));
    }
    let proposed = assign_round_robin(&current, &alternate_racks(&candidates))?;
    print_text(&format!(
        "Current partition replica assignment\n{}\n\nProposed partition reassignment configuration\n{}\n",
        plan::to_json(&current, &ReplicaDirs::query(&cluster, &current).await?.current)?,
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

/// Orders the brokers so that the first broker of every rack comes before the second broker of any rack, and so on.
fn alternate_racks<'a>(brokers: &[Candidate<'a>]) -> Vec<Candidate<'a>> {
    let earlier_in_rack =
        |index: usize| brokers[..index].iter().filter(|other| other.rack == brokers[index].rack).count();
    let mut order: Vec<usize> = (0..brokers.len()).collect();
    order.order_by_key(|index| (earlier_in_rack(*index), brokers[*index].rack));
    order.into_iter().map(|index| brokers[index]).collect()
}

/// Assigns replicas round-robin: each partition's leader is one broker further along the list than the previous
/// partition's, and the brokers after the leader are its followers, except that no rack gets a second replica
/// while another has none.
fn assign_round_robin(
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    brokers: &[Candidate<'_>],
) -> Result<BTreeMap<TopicPartition, Vec<i32>>, Failure> {
    let assignments = current.iter().enumerate().map(|(first, (partition, replicas))| {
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
        let mut chosen: Vec<Candidate<'_>> = Vec::with_capacity(count);
        for _ in 0..count {
            let rotated = (0..available).map(|offset| brokers[(first + offset) % available]);
            let unused = rotated.filter(|broker| chosen.iter().all(|other| other.id != broker.id));
            let next = unused.min_by_key(|broker| chosen.iter().filter(|other| other.rack == broker.rack).count());
            chosen.extend(next);
        }
        Ok((partition.clone(), chosen.iter().map(|broker| broker.id).collect()))
    });
    assignments.try_collect_map()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_spread_over_brokers() {
        let current = |count: usize| BTreeMap::from([0, 1, 2].map(|id| (TopicPartition::new("t", id), vec![1; count])));
        let spread_over = |count: usize| {
            assign_round_robin(&current(count), &[4, 5].map(|id| Candidate { id, rack: None }))
                .map(|plan| plan.into_values().collect::<Vec<_>>())
        };
        assert_eq!(spread_over(2).unwrap(), [[4, 5], [5, 4], [4, 5]]);
        assert!(spread_over(3).unwrap_err().to_string().contains("only 2 broker(s)"));
        assert!(brokers("1,1").is_err() && brokers("x").is_err());
    }

    #[test]
    fn topics_with_one_partition_do_not_share_a_leader() {
        let current = ["a", "b"].map(|topic| (TopicPartition::new(topic, 0), vec![1])).into();
        let plan = assign_round_robin(&current, &[4, 5].map(|id| Candidate { id, rack: None })).unwrap();
        assert_eq!(plan.into_values().collect::<Vec<_>>(), [[4], [5]]);
    }

    #[test]
    fn each_partition_is_spread_over_the_racks() {
        let brokers = [(1, "a"), (2, "a"), (3, "a"), (4, "b")].map(|(id, rack)| Candidate { id, rack: Some(rack) });
        let current = (0..4).map(|index| (TopicPartition::new("t", index), vec![1, 2])).collect();
        let plan = assign_round_robin(&current, &alternate_racks(&brokers)).unwrap();
        assert_eq!(plan.into_values().collect::<Vec<_>>(), [[1, 4], [4, 2], [2, 4], [3, 4]]);
    }
}
