//! `kafka-reassign-partitions --execute` and `--cancel`.

use std::collections::{BTreeMap, BTreeSet};

use client::{ClientError, TopicPartition};
use protocol::ErrorCode;

use super::super::flags::Parsed;
use super::super::{cluster_endpoint, connect, of_cluster};
use super::plan::{self, Placed};
use super::{LogDirs, clear_throttles, joined, log_dirs, missing, replicas_of, throttles};
use crate::admin::reassignments;
use crate::failure::{Failure, Outcome};
use crate::output::say;
use crate::small_file::read_text;

const ALREADY_MOVING: &str = "Cannot execute because there is an existing partition assignment.  Use --additional to \
    override this and create a new partition assignment in addition to the existing one. The --additional flag can also \
    be used to change the throttle by resubmitting the current reassignment.";

const RUN_VERIFY: &str = "Warning: You must run --verify periodically, until the reassignment completes, to ensure the \
    throttle is removed.\n";

type Outcomes = BTreeMap<TopicPartition, Result<(), ClientError>>;

pub(super) async fn run(parsed: &Parsed) -> Outcome {
    // A negative value means no throttle.
    let limit = |flag| Ok::<_, Failure>(parsed.number::<i64>(flag)?.filter(|limit| *limit >= 0));
    let (between_brokers, between_dirs) = (limit("throttle")?, limit("replica-alter-log-dirs-throttle")?);
    let placed = plan::read(&read_text(parsed.required("reassignment-json-file")?)?)?;
    plan::check(&placed)?;
    let endpoint = cluster_endpoint(parsed).await?;
    let moving = reassignments::list(&endpoint, None).await.map_err(of_cluster)?;
    if !parsed.has("additional") && !moving.is_empty() {
        say(&format!("{ALREADY_MOVING}\n"))?;
        return Err(Failure::Said);
    }
    let is_there = |id: &i32| endpoint.cluster.brokers.iter().any(|broker| broker.broker_id == *id);
    if let Some(unknown) = placed.iter().flat_map(|placed| &placed.replicas).find(|id| !is_there(id)) {
        return Err(Failure::Input(format!("Unknown broker id {unknown}")));
    }
    let cluster = connect(parsed).await?;
    let mut current = replicas_of(&cluster, &placed.iter().map(|placed| &*placed.place.topic).collect()).await?;
    let places: BTreeSet<&TopicPartition> = placed.iter().map(|placed| &placed.place).collect();
    if let Some(unknown) = places.iter().find(|place| !current.contains_key(place)) {
        let text = format!("Unable to find partition: {unknown}");
        return Err(missing(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, text));
    }
    current.retain(|place, _| places.contains(place));
    let dirs = log_dirs(&cluster, &current).await?;
    check_log_dirs(&placed, &dirs)?;
    say(&format!(
        "Current partition replica assignment\n\n{}\n\nSave this to use as the --reassignment-json-file option during \
         rollback\n",
        plan::to_json(&current, &dirs)?
    ))?;
    if between_brokers.or(between_dirs).is_some() {
        say(RUN_VERIFY)?;
    }
    if let Some(limit) = between_brokers {
        throttles::set(&cluster, limit, &placed, &current, &moving).await?;
    }
    if let Some(limit) = between_dirs {
        throttles::set_for_directories(&cluster, limit, &placed).await?;
    }
    let moves = placed.iter().map(|placed| (placed.place.clone(), Some(placed.replicas.clone()))).collect();
    let any_factor = !parsed.has("disallow-replication-factor-change");
    let outcomes = reassignments::alter(&endpoint, &moves, any_factor).await.map_err(of_cluster)?;
    check_all(&outcomes, "Error reassigning partition(s):")?;
    let s = if places.len() == 1 { "" } else { "s" };
    say(&format!("Successfully started partition reassignment{s} for {}\n", joined(places.iter(), ",")))?;
    placed.iter().try_for_each(|placed| {
        placed.log_dirs.iter().try_for_each(|(broker, dir)| {
            let place = &placed.place;
            say(&format!(
                "Successfully started moving log directory to {dir} for replica {place} with broker {broker} \n"
            ))
        })
    })
}

/// Rejects moves between log directories. A plan may name a replica's current directory, because the printed rollback
/// plan does so.
fn check_log_dirs(placed: &[Placed], dirs: &LogDirs) -> Outcome {
    let mut chosen = placed.iter().flat_map(|placed| placed.log_dirs.iter().map(|chosen| (&placed.place, chosen)));
    let moved = chosen.find(|(place, (broker, dir))| dirs.get(&((*place).clone(), **broker)) != Some(dir));
    match moved {
        None => Ok(()),
        Some((place, (broker, dir))) => Err(Failure::Input(format!(
            "{place} cannot be moved to {dir} on broker {broker}: choosing a log directory is not supported; use \
             \"any\""
        ))),
    }
}

fn check_all(outcomes: &Outcomes, heading: &str) -> Outcome {
    let failed = outcomes.iter().filter_map(|(place, outcome)| outcome.as_ref().err().map(|error| (place, error)));
    let failed: Vec<String> = failed.map(|(place, error)| format!("{place}: {}\n", error.kafka_message())).collect();
    if failed.is_empty() {
        return Ok(());
    }
    say(&format!("{heading}\n{}", failed.concat()))?;
    Err(Failure::Said)
}

pub(super) async fn cancel(parsed: &Parsed) -> Outcome {
    let placed = plan::read(&read_text(parsed.required("reassignment-json-file")?)?)?;
    let endpoint = cluster_endpoint(parsed).await?;
    let places: Vec<TopicPartition> = placed.iter().map(|placed| placed.place.clone()).collect();
    let moving = match places.is_empty() {
        true => BTreeMap::new(),
        false => reassignments::list(&endpoint, Some(&places)).await.map_err(of_cluster)?,
    };
    if moving.is_empty() {
        say("None of the specified partition reassignments are active.\n")?;
    } else {
        let s = if moving.len() == 1 { "" } else { "s" };
        let cancelled = moving.keys().map(|place| (place.clone(), None)).collect();
        let outcomes = reassignments::alter(&endpoint, &cancelled, true).await.map_err(of_cluster)?;
        check_all(&outcomes, &format!("Error cancelling partition reassignment{s} for:"))?;
        say(&format!("Successfully cancelled partition reassignment{s} for: {}\n", joined(moving.keys(), ",")))?;
    }
    // Log directory moves are never active. Kafka's tool prints no newline after this message.
    say("None of the specified partition moves are active.")?;
    match parsed.has("preserve-throttles") {
        true => Ok(()),
        false => clear_throttles(&connect(parsed).await?, &placed).await,
    }
}
