//! `kafka-consumer-groups --delete` and `--delete-offsets`.

use client::Cluster;
use ordered::OrderBy;
use protocol::ErrorCode;
use security::escape;
use toolkit::admin::{groups, partition_args, topics};
use toolkit::error::{Failure, Outcome};
use toolkit::table::Column;
use toolkit::terminal_output::{print_line, print_text};

use super::super::errors::exception;
use super::super::flags::ParsedArgs;
use super::super::table::{NAME_WIDTH, paragraph};
use super::{print_group_error, selected_groups};

/// Shown in the partition column for an error that applies to the whole topic.
const NO_PARTITION: &str = "-";

pub(super) async fn groups(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let (mut deleted, mut failed) = (Vec::new(), Vec::new());
    for id in selected_groups(cluster, parsed).await? {
        match groups::delete(cluster, &id).await {
            Ok(()) => deleted.push(id),
            Err(error) if error.code().is_some() => failed.push((id, exception(&error))),
            Err(error) => return Err(error.into()),
        }
    }
    print_deletions("consumer", &deleted, &failed)
}

/// Prints the deleted groups of a type, and the others with the reason why they were not deleted.
pub(crate) fn print_deletions(group_type: &str, deleted: &[String], failed: &[(String, String)]) -> Outcome {
    let names: Vec<String> = deleted.iter().map(|id| format!("'{id}'")).collect();
    let names = names.join(", ");
    if failed.is_empty() {
        return print_line(&format!("Deletion of requested {group_type} groups ({names}) was successful."));
    }
    print_group_error(&format!("Deletion of some {group_type} groups failed:"))?;
    for (id, reason) in failed {
        print_line(&format!("* Group '{id}' could not be deleted due to: {reason}"))?;
    }
    if deleted.is_empty() {
        return Ok(());
    }
    print_text(&format!("\nThese {group_type} groups were deleted successfully: {names}\n"))
}

pub(super) async fn offsets(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    delete_topic_offsets(cluster, parsed.required("group")?, parsed.values("topic").collect()).await
}

/// Deletes a group's offsets in topics that are written as `name` or `name:0,1`, and prints a row for each partition.
pub(crate) async fn delete_topic_offsets(cluster: &Cluster, id: &str, topics: Vec<&str>) -> Outcome {
    // The topic, partition and error of each row.
    let mut rows: Vec<(String, String, Option<String>)> = Vec::new();
    let mut wanted = Vec::new();
    for text in topics {
        match partition_args::parse(text)? {
            (_, Some(_)) => wanted.extend(partition_args::resolve(cluster, std::iter::once(text)).await?),
            (topic, None) => match topics::partitions(cluster, topic).await {
                Ok(found) => wanted.extend(found),
                Err(error) => rows.push((topic.into(), NO_PARTITION.into(), Some(exception(&error)))),
            },
        }
    }
    let mut error_code = None;
    if !wanted.is_empty() {
        match groups::delete_offsets(cluster, id, &wanted).await {
            Ok(results) => {
                for (topic_partition, result) in results {
                    let error = result.err();
                    error_code = error_code.or(error.as_ref().and_then(client::ClientError::code));
                    let message = error.as_ref().map(exception);
                    rows.push((topic_partition.topic.to_string(), topic_partition.partition.to_string(), message));
                }
            }
            Err(error) => {
                error_code = error.code();
                if error_code.is_none() {
                    return Err(Failure::Client(error));
                }
                let message = exception(&error);
                let line = |topic_partition: client::TopicPartition| {
                    (topic_partition.topic.to_string(), topic_partition.partition.to_string(), Some(message.clone()))
                };
                rows.extend(wanted.into_iter().map(line));
            }
        }
    }
    match error_code {
        None => print_text(&format!("Request succeeded for deleting offsets from group {}.\n", escape::line(id)))?,
        Some(
            code @ (ErrorCode::INVALID_GROUP_ID
            | ErrorCode::GROUP_ID_NOT_FOUND
            | ErrorCode::GROUP_AUTHORIZATION_FAILED
            | ErrorCode::NON_EMPTY_GROUP),
        ) => print_group_error(code.default_message())?,
        Some(
            ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC
            | ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ) => print_group_error("Encountered some partition-level error, see the follow-up details.")?,
        Some(code) => print_group_error(&format!("Encountered some unknown error: {code}"))?,
    }
    // Like Kafka's tool, sort by the topic name concatenated with the partition number.
    rows.order_by_cached_key(|(topic, partition, _)| format!("{topic}{}", partition.replace(NO_PARTITION, "-1")));
    let status =
        |message: &Option<_>| message.as_ref().map_or("Successful".into(), |message| format!("Error: {message}"));
    print_text(&paragraph(&[
        Column::fitted("TOPIC", NAME_WIDTH, rows.iter().map(|(topic, ..)| topic.to_string()).collect()),
        Column::fixed("PARTITION", 10, rows.iter().map(|(_, partition, _)| partition.clone()).collect()),
        Column::fixed("STATUS", 15, rows.iter().map(|(.., message)| status(message)).collect()),
    ]))
}
