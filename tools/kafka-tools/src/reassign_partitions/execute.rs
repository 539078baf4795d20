//! `kafka-reassign-partitions --execute` and `--cancel`.

use std::collections::{BTreeMap, BTreeSet};

use client::{ClientError, TopicPartition};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use toolkit::admin::reassignments;
use toolkit::error::{Failure, Outcome};
use toolkit::small_file::read_text;
use toolkit::terminal_output::print_text;

use super::super::flags::ParsedArgs;
use super::super::{cluster_endpoint, connect, to_java_failure};
use super::dir_moves::{self, ReplicaDirs};
use super::plan;
use super::{clear_throttles, current_replicas, java_exception_failure, joined, throttles};

const REASSIGNMENT_IN_PROGRESS_MESSAGE: &str = "Cannot execute because there is an existing partition assignment.  Use --additional to \
    override this and create a new partition assignment in addition to the existing one. The --additional flag can also \
    be used to change the throttle by resubmitting the current reassignment.";

const RUN_VERIFY_WARNING: &str = "Warning: You must run --verify periodically, until the reassignment completes, to ensure the \
    throttle is removed.\n";

type PartitionResults = BTreeMap<TopicPartition, Result<(), ClientError>>;

pub(super) async fn run(parsed: &ParsedArgs) -> Outcome {
    // A negative value means no throttle.
    let limit = |flag| Ok::<_, Failure>(parsed.number::<i64>(flag)?.filter(|limit| *limit >= 0));
    let (broker_throttle, log_dir_throttle) = (limit("throttle")?, limit("replica-alter-log-dirs-throttle")?);
    let planned = plan::read(&read_text(parsed.required("reassignment-json-file")?)?)?;
    plan::validate(&planned)?;
    let endpoint = cluster_endpoint(parsed).await?;
    let ongoing = reassignments::list(endpoint.connection(), None).await.map_err(to_java_failure)?;
    if !parsed.has("additional") && !ongoing.is_empty() {
        print_text(&format!("{REASSIGNMENT_IN_PROGRESS_MESSAGE}\n"))?;
        return Err(Failure::AlreadyReported);
    }
    let is_registered = |id: &i32| endpoint.cluster.brokers.iter().any(|broker| broker.broker_id == *id);
    if let Some(unknown) = planned.iter().flat_map(|planned| &planned.replicas).find(|id| !is_registered(id)) {
        return Err(Failure::Input(format!("Unknown broker id {unknown}")));
    }
    let cluster = connect(parsed).await?;
    let mut current =
        current_replicas(&cluster, &planned.iter().map(|planned| &*planned.topic_partition.topic).collect_set())
            .await?;
    let partitions: BTreeSet<&TopicPartition> = planned.iter().map(|planned| &planned.topic_partition).collect_set();
    if let Some(unknown) = partitions.iter().find(|partition| !current.contains_key(partition)) {
        let text = format!("Unable to find partition: {unknown}");
        return Err(java_exception_failure(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, text));
    }
    current.retain(|partition, _| partitions.contains(partition));
    let dirs = ReplicaDirs::query(&cluster, &current).await?.current;
    print_text(&format!(
        "Current partition replica assignment\n\n{}\n\nSave this to use as the --reassignment-json-file option during \
         rollback\n",
        plan::to_json(&current, &dirs)?
    ))?;
    if broker_throttle.or(log_dir_throttle).is_some() {
        print_text(RUN_VERIFY_WARNING)?;
    }
    if let Some(limit) = broker_throttle {
        throttles::set(&cluster, limit, &planned, &current, &ongoing).await?;
    }
    if let Some(limit) = log_dir_throttle {
        throttles::set_for_log_dirs(&cluster, limit, &planned).await?;
    }
    let moves =
        planned.iter().map(|planned| (planned.topic_partition.clone(), Some(planned.replicas.clone()))).collect_map();
    let allow_factor_change = !parsed.has("disallow-replication-factor-change");
    let outcomes =
        reassignments::alter(endpoint.connection(), &moves, allow_factor_change).await.map_err(to_java_failure)?;
    require_all_succeeded(&outcomes, "Error reassigning partition(s):")?;
    let plural = if partitions.len() == 1 { "" } else { "s" };
    print_text(&format!(
        "Successfully started partition reassignment{plural} for {}\n",
        joined(partitions.iter(), ",")
    ))?;
    dir_moves::start(&cluster, parsed, dir_moves::planned_dirs(&planned)).await
}

fn require_all_succeeded(outcomes: &PartitionResults, heading: &str) -> Outcome {
    let failed =
        outcomes.iter().filter_map(|(partition, outcome)| outcome.as_ref().err().map(|error| (partition, error)));
    let failed: Vec<String> =
        failed.map(|(partition, error)| format!("{partition}: {}\n", error.kafka_message())).collect();
    if failed.is_empty() {
        return Ok(());
    }
    print_text(&format!("{heading}\n{}", failed.concat()))?;
    Err(Failure::AlreadyReported)
}

pub(super) async fn cancel(parsed: &ParsedArgs) -> Outcome {
    let planned = plan::read(&read_text(parsed.required("reassignment-json-file")?)?)?;
    let endpoint = cluster_endpoint(parsed).await?;
    let partitions: Vec<TopicPartition> = planned.iter().map(|planned| planned.topic_partition.clone()).collect();
    let ongoing = match partitions.is_empty() {
        true => BTreeMap::new(),
        false => reassignments::list(endpoint.connection(), Some(&partitions)).await.map_err(to_java_failure)?,
    };
    if ongoing.is_empty() {
        print_text("None of the specified partition reassignments are active.\n")?;
    } else {
        let plural = if ongoing.len() == 1 { "" } else { "s" };
        let cancelled = ongoing.keys().map(|partition| (partition.clone(), None)).collect_map();
        let outcomes = reassignments::alter(endpoint.connection(), &cancelled, true).await.map_err(to_java_failure)?;
        require_all_succeeded(&outcomes, &format!("Error cancelling partition reassignment{plural} for:"))?;
        print_text(&format!(
            "Successfully cancelled partition reassignment{plural} for: {}\n",
            joined(ongoing.keys(), ",")
        ))?;
    }
    let cluster = match endpoint.is_controller() {
        true if !dir_moves::planned_dirs(&planned).is_empty() => {
            return Err(Failure::Input(
                "moves between log directories can be cancelled only with --bootstrap-server".into(),
            ));
        }
        true => endpoint.controllers(),
        false => connect(parsed).await?,
    };
    // Moving a replica to its current directory cancels its move.
    let moving = ReplicaDirs::query_planned(&cluster, &planned).await?.moving(&planned);
    if moving.is_empty() {
        // Kafka's tool prints no newline after this message.
        print_text("None of the specified partition moves are active.")?;
    } else {
        dir_moves::start(&cluster, parsed, moving).await?;
    }
    match parsed.has("preserve-throttles") {
        true => Ok(()),
        false => clear_throttles(&cluster, &planned).await,
    }
}
