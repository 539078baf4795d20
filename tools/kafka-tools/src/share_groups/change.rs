//! `kafka-share-groups --delete`, `--delete-offsets` and `--reset-offsets`.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, TopicPartition};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use toolkit::admin::{groups, partition_args, share_groups};
use toolkit::error::{Failure, Outcome};
use toolkit::table::Column;
use toolkit::terminal_output::print_text;

use super::super::consumer_groups::{plan_absolute_reset, print_deletions, print_group_error, reset_table};
use super::super::errors::exception;
use super::super::flags::ParsedArgs;
use super::super::table::paragraph;
use super::{all_groups, selected_groups};

pub(super) async fn delete_groups(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let (existing, mut deleted, mut failed) = (all_groups(cluster).await?, Vec::new(), Vec::new());
    for id in selected_groups(cluster, parsed).await? {
        // DeleteGroups would also delete a consumer group.
        if existing.iter().all(|group| group.group_id != id) {
            let reason = format!("java.lang.IllegalArgumentException: Group '{id}' is not a share group.");
            failed.push((id, reason));
            continue;
        }
        match groups::delete(cluster, &id).await {
            Ok(()) => deleted.push(id),
            Err(ClientError::Kafka { what, code, message }) => {
                let not_empty =
                    (code == ErrorCode::NON_EMPTY_GROUP).then(|| format!("Share group '{id}' is not EMPTY."));
                failed.push((id, exception(&ClientError::Kafka { what, code, message: not_empty.or(message) })));
            }
            Err(error) => return Err(error.into()),
        }
    }
    print_deletions("share", &deleted, &failed)
}

pub(super) async fn delete_offsets(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let error_status = |error: &ClientError| format!("Error: {}", error.kafka_message());
    let results = share_groups::delete_offsets(cluster, parsed.required("group")?, parsed.values("topic")).await;
    let statuses: BTreeMap<String, String> = match results {
        Ok(results) => {
            let status =
                |result: Result<(), _>| result.map_or_else(|error| error_status(&error), |()| "Successful".into());
            results.into_iter().map(|(topic, result)| (topic, status(result))).collect_map()
        }
        Err(error) if error.code().is_some() => {
            print_group_error(&error.kafka_message())?;
            parsed.values("topic").map(|topic| (topic.to_owned(), error_status(&error))).collect_map()
        }
        Err(error) => return Err(error.into()),
    };
    let (topics, statuses) = statuses.into_iter().unzip();
    print_text(&paragraph(&[Column::fitted("TOPIC", 15, topics), Column::unpadded("STATUS", statuses)]))
}

pub(super) async fn reset_offsets(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let id = parsed.required("group")?;
    match share_groups::describe(cluster, id).await {
        Ok(group) if !group.members.is_empty() => {
            return Err(Failure::Input(format!("Share group '{id}' is not empty.")));
        }
        Err(error) if error.code() != Some(ErrorCode::GROUP_ID_NOT_FOUND) => {
            return Err(Failure::Input(error.kafka_message()));
        }
        _ => {}
    }
    let partitions: Vec<TopicPartition> = match parsed.has("topic") {
        true => partition_args::resolve(cluster, parsed.values("topic")).await?,
        false => share_groups::offsets(cluster, id).await?.into_keys().collect(),
    };
    let plan = plan_absolute_reset(cluster, parsed, partitions).await?;
    if parsed.has("execute") && !plan.is_empty() {
        share_groups::reset(cluster, id, &plan).await?;
    }
    print_text(&reset_table(&ordered::map([(id.to_owned(), plan)])))
}
