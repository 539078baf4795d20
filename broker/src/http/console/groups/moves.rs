//! `POST /api/groups/ID/offsets`: resets a group's committed offsets, or previews the reset.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::messages::OffsetCommitRequest;
use protocol::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use state::cluster::Topic;

use super::super::Problem;
use super::super::asker::{Asker, EARLIEST, LATEST, Offsets, unavailable};
use super::{coordinator, members, positions, refused};

/// The hint for a malformed request body.
const TARGETS: &str =
    r#""to" must be "earliest", "latest", {"offset": 42}, {"since_ms": 1767225600000} or {"by": -100}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Order {
    to: Target,
    /// Defaults to all topics for which the group has committed offsets.
    topic: Option<String>,
    /// Defaults to all partitions.
    partition: Option<i32>,
    /// Whether to return the plan without committing it.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Target {
    Earliest,
    Latest,
    Offset(i64),
    /// The first record at or after this timestamp, or the log end if there is none.
    SinceMs(i64),
    /// Shifts the offset forward or back by this many records.
    By(i64),
}

/// The offset change for one partition.
#[derive(Serialize)]
struct Move {
    topic: Arc<str>,
    partition: i32,
    from: Option<i64>,
    to: i64,
    /// The numbers of records that will be reread and skipped. `None` if there was no committed offset.
    again: Option<i64>,
    skipped: Option<i64>,
}

pub(in super::super) async fn run(asker: &Asker, id: &str, body: &[u8]) -> Result<Value, Problem> {
    let order: Order = serde_json::from_slice(body).map_err(|error| Problem::invalid(format!("{error}; {TARGETS}")))?;
    if order.partition.is_some() && order.topic.is_none() {
        return Err(Problem::invalid("partition requires topic"));
    }
    let coordinator = coordinator(asker, id).await?;
    let members = match members::describe(asker, coordinator, id).await {
        Ok(group) => group.members.len(),
        // With an explicit topic, offsets can be set for a group that does not exist yet.
        Err(problem) if problem.is(ErrorCode::GROUP_ID_NOT_FOUND) && order.topic.is_some() => 0,
        Err(problem) => return Err(problem),
    };
    if members > 0 && !order.dry_run {
        return Err(refused(id, ErrorCode::NON_EMPTY_GROUP));
    }
    let moves = plan(asker, coordinator, id, &order).await?;
    if moves.is_empty() {
        return Err(Problem::invalid(format!(
            "group {id} has no committed offsets to reset on the selected partitions"
        )));
    }
    if !order.dry_run {
        commit(asker, coordinator, id, &moves).await?;
    }
    let sum = |count: fn(&Move) -> Option<i64>| moves.iter().filter_map(count).sum::<i64>();
    Ok(json!({
        "id": id,
        "dry_run": order.dry_run,
        "members": members,
        "again": sum(|one| one.again),
        "skipped": sum(|one| one.skipped),
        "partitions": moves,
    }))
}

async fn plan(asker: &Asker, coordinator: i32, id: &str, order: &Order) -> Result<Vec<Move>, Problem> {
    let image = asker.image();
    let mut committed = positions::committed(asker, coordinator, id).await?;
    let topics: Vec<Arc<Topic>> = match &order.topic {
        Some(name) => vec![asker.topic(name)?],
        None => committed.keys().filter_map(|topic_id| image.topic_by_id(*topic_id)).map(Arc::clone).collect(),
    };
    let named: Vec<&Topic> = topics.iter().map(|topic| &**topic).collect();
    let (first, end) = (asker.offsets_of(&named, EARLIEST).await?, asker.offsets_of(&named, LATEST).await?);
    let since = match order.to {
        Target::SinceMs(since_ms) => asker.offsets_of(&named, since_ms.max(0)).await?,
        _ => BTreeMap::new(),
    };
    let mut moves = Vec::new();
    for topic in &topics {
        let before = committed.remove(&topic.id).unwrap_or_default();
        let partitions: Vec<i32> = match order.partition {
            Some(partition) if topic.partition(partition).is_none() => {
                return Err(Problem::of(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None));
            }
            Some(partition) => vec![partition],
            None if order.topic.is_some() => (0..topic.partition_count()).collect(),
            None => before.keys().copied().collect(),
        };
        let at = |offsets: &BTreeMap<Arc<str>, Offsets>, partition| offsets.get(&topic.name)?.get(&partition).copied();
        for partition in partitions {
            let offline = || unavailable(&topic.name, &[partition]);
            let (first, end) = at(&first, partition).zip(at(&end, partition)).ok_or_else(offline)?;
            let from = before.get(&partition).copied();
            let to = match order.to {
                Target::Earliest => Some(first),
                Target::Latest => Some(end),
                Target::Offset(offset) => Some(offset),
                Target::SinceMs(_) => Some(at(&since, partition).ok_or_else(offline)?.min(end)),
                Target::By(count) => from.map(|from| from.saturating_add(count)),
            };
            moves.extend(to.map(|to| Move::new(&topic.name, partition, from, to, (first, end))));
        }
    }
    Ok(moves)
}

impl Move {
    /// Clamps the target between the log start and end offsets.
    fn new(topic: &Arc<str>, partition: i32, from: Option<i64>, to: i64, (first, end): (i64, i64)) -> Move {
        let to = to.min(end).max(first);
        let forward = from.map(|from| to - from.min(end).max(first));
        let (again, skipped) = (forward.map(|count| (-count).max(0)), forward.map(|count| count.max(0)));
        Move { topic: Arc::clone(topic), partition, from, to, again, skipped }
    }
}

async fn commit(asker: &Asker, coordinator: i32, id: &str, moves: &[Move]) -> Result<(), Problem> {
    let image = asker.image();
    let one = |one: &Move| OffsetCommitRequestPartition {
        partition_index: one.partition,
        committed_offset: one.to,
        committed_metadata: Some(String::new()),
        ..Default::default()
    };
    let topic = |moves: &[Move]| OffsetCommitRequestTopic {
        name: moves[0].topic.to_string(),
        topic_id: image.topic(&moves[0].topic).map_or(protocol::Uuid::ZERO, |topic| topic.id),
        partitions: moves.iter().map(one).collect(),
    };
    let topics = moves.chunk_by(|a, b| a.topic == b.topic).map(topic).collect();
    let request = OffsetCommitRequest { group_id: id.to_owned(), topics, ..Default::default() };
    let answer = asker.ask_broker(coordinator, &request).await?;
    let codes = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    match codes.into_iter().find(|code| *code != ErrorCode::NONE) {
        None => Ok(()),
        Some(code) => Err(refused(id, code)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_stays_in_the_log_and_counts_what_is_there() {
        let way = |from, to| {
            let one = Move::new(&"t".into(), 0, from, to, (10, 20));
            (one.to, one.again, one.skipped)
        };
        assert_eq!(way(Some(15), 12), (12, Some(3), Some(0)));
        assert_eq!(way(Some(15), 99), (20, Some(0), Some(5)));
        assert_eq!(way(Some(2), 0), (10, Some(0), Some(0)), "what retention has taken is not read again");
        assert_eq!(way(None, 20), (20, None, None));
    }

    #[test]
    fn targets_are_words_or_numbers_with_a_name() {
        for right in [r#""earliest""#, r#""latest""#, r#"{"offset": 5}"#, r#"{"since_ms": 1}"#, r#"{"by": -100}"#] {
            assert!(serde_json::from_str::<Order>(&format!(r#"{{"to": {right}}}"#)).is_ok(), "{right}");
        }
        for wrong in [r#""now""#, "5", r#"{"offset": "5"}"#, r#"{"offset": 5, "by": 1}"#] {
            assert!(serde_json::from_str::<Order>(&format!(r#"{{"to": {wrong}}}"#)).is_err(), "{wrong}");
        }
    }
}
