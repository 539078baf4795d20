//! DeleteTopics.
//!
//! v5 adds error messages and THROTTLING_QUOTA_EXCEEDED (KIP-599). v6 adds deletion by topic id.

use std::collections::{BTreeMap, BTreeSet};

use access::quota::MutationQuota;
use cluster::check_schemas_topic_deletion;
use config::{check_internal_topic_deletion, check_unprotected};
use context::Context;
use ordered::CollectOrdered;
use protocol::messages::DeleteTopicsRequest;
use protocol::messages::delete_topics::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use state::cluster::{Command, Image};
use tracing::info;

/// Below this version topics come as a plain list of names.
const FIRST_ID_VERSION: i16 = 6;
const FIRST_THROTTLED_VERSION: i16 = 5;
/// Below this version a client does not know TOPIC_DELETION_DISABLED.
const FIRST_DISABLED_VERSION: i16 = 3;

/// Deletes each existing topic. The deletion is visible to any request after the response.
pub(crate) async fn handle(context: Context, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let requested: Vec<DeleteTopicState> = if context.version < FIRST_ID_VERSION {
        let named = |name| DeleteTopicState { name: Some(name), ..Default::default() };
        request.topic_names.into_iter().map(named).collect()
    } else {
        request.topics
    };
    let (requested, mut results) = without_duplicates(requested);
    let mut to_delete: BTreeMap<Uuid, usize> = BTreeMap::new();
    let mut duplicates = Vec::new();
    let image = context.broker.image();
    let mut mutations = MutationQuota::new(context.quota_account(), context.version >= FIRST_THROTTLED_VERSION);
    for topic in requested {
        let result = DeletableTopicResult { name: topic.name.clone(), topic_id: topic.topic_id, ..Default::default() };
        if !may_delete(&context, &topic) {
            results.push(unauthorized_result(&context, &image, result));
            continue;
        }
        let found = find(&context, &image, &topic).and_then(|(name, id)| {
            let partitions = image.topic_by_id(id).map_or(0, |topic| topic.partitions.len());
            let allowed = check_schemas_topic_deletion(&name, &context.broker.config())
                .and_then(|()| check_unprotected(&context.broker.config(), &image, &name))
                .and_then(|()| check_internal_topic_deletion(&image, &name))
                .and_then(|()| mutations.record(partitions));
            allowed.map_err(|error| (error.error, error.message))?;
            Ok((name, id))
        });
        match found {
            Ok((name, id)) if !to_delete.contains_key(&id) => {
                to_delete.insert(id, results.len());
                results.push(DeletableTopicResult { name: Some(name), topic_id: id, ..result });
            }
            Ok((_, id)) => duplicates.push(id),
            Err((error_code, message)) => {
                results.push(DeletableTopicResult { error_code, error_message: Some(message), ..result });
            }
        }
    }
    // Reject the topics that were listed both by name and by id.
    for id in duplicates {
        if let Some(index) = to_delete.remove(&id) {
            results[index].error_code = ErrorCode::INVALID_REQUEST;
            results[index].error_message = Some("Duplicate topic in the request.".into());
        }
    }
    delete(&context, &mut results, &to_delete).await;
    DeleteTopicsResponse { throttle_time_ms: mutations.throttle_ms(), responses: results }
}

/// Removes duplicate names from the request and returns one error for each.
fn without_duplicates(mut requested: Vec<DeleteTopicState>) -> (Vec<DeleteTopicState>, Vec<DeletableTopicResult>) {
    let mut seen = BTreeSet::new();
    let duplicates: BTreeSet<String> = requested
        .iter()
        .filter_map(|topic| topic.name.as_ref())
        .filter(|name| !seen.insert(*name))
        .cloned()
        .collect_set();
    requested.retain(|topic| topic.name.as_ref().is_none_or(|name| !duplicates.contains(name)));
    let error_result = |name| DeletableTopicResult {
        name: Some(name),
        error_code: ErrorCode::INVALID_REQUEST,
        error_message: Some("Duplicate topic name.".into()),
        ..Default::default()
    };
    (requested, duplicates.into_iter().map(error_result).collect())
}

/// Requires `Delete` on either the cluster or the topic.
fn may_delete(context: &Context, topic: &DeleteTopicState) -> bool {
    context.authorize_quietly(Operation::Delete, Resource::CLUSTER)
        || context.check_topic(Operation::Delete, topic.name.as_deref().unwrap_or_default(), topic.topic_id).is_ok()
}

/// Builds the result for a topic that the client may not delete. If the request gave only a topic ID, the result
/// includes the topic's name only if the client has `Describe` on the topic.
fn unauthorized_result(context: &Context, image: &Image, result: DeletableTopicResult) -> DeletableTopicResult {
    let is_visible = |name: &String| context.authorize_quietly(Operation::Describe, Resource::topic(name));
    let visible_name = image.topic_by_id(result.topic_id).map(|topic| topic.name.to_string()).filter(is_visible);
    let error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    let error_message = Some(error_code.default_message().to_string());
    DeletableTopicResult { name: result.name.or(visible_name), error_code, error_message, ..result }
}

fn find(context: &Context, image: &Image, topic: &DeleteTopicState) -> Result<(String, Uuid), (ErrorCode, String)> {
    if !context.broker.config().delete_topic_enable {
        let code = if context.version < FIRST_DISABLED_VERSION {
            ErrorCode::INVALID_REQUEST
        } else {
            ErrorCode::TOPIC_DELETION_DISABLED
        };
        return Err((code, "Topic deletion is disabled (delete.topic.enable=false).".into()));
    }
    let unknown = |code: ErrorCode| (code, code.default_message().to_string());
    match &topic.name {
        Some(_) if !topic.topic_id.is_zero() => {
            Err((ErrorCode::INVALID_REQUEST, "You may not specify both topic name and topic id.".into()))
        }
        Some(name) => {
            let found = image.topic(name).ok_or_else(|| unknown(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))?;
            Ok((found.name.to_string(), found.id))
        }
        None if topic.topic_id.is_zero() => {
            Err((ErrorCode::INVALID_REQUEST, "Neither topic name nor id were specified.".into()))
        }
        None => {
            let found = image.topic_by_id(topic.topic_id).ok_or_else(|| unknown(ErrorCode::UNKNOWN_TOPIC_ID))?;
            Ok((found.name.to_string(), found.id))
        }
    }
}

async fn delete(context: &Context, results: &mut [DeletableTopicResult], to_delete: &BTreeMap<Uuid, usize>) {
    if to_delete.is_empty() {
        return;
    }
    let ids: Vec<Uuid> = to_delete.keys().copied().collect();
    match context.broker.cluster().propose(Command::DeleteTopics(ids.clone())).await {
        Ok(applied) => {
            for (id, outcome) in ids.iter().zip(applied.into_items()) {
                if let Err(error) = outcome {
                    let result = &mut results[to_delete[id]];
                    result.error_code = error.error;
                    result.error_message = Some(error.message);
                }
            }
            // Delete committed offsets only for the topics that this request deleted. If another request deleted a
            // topic first, its name may already belong to a new topic.
            let deleted =
                to_delete.values().map(|index| &results[*index]).filter(|result| !result.error_code.is_error());
            let named = deleted.filter_map(|result| Some((result.name.clone()?, result.topic_id)));
            let topics: Vec<(String, Uuid)> = named.collect();
            let names: Vec<&str> = topics.iter().map(|(name, _)| name.as_str()).collect();
            info!(topics = names.join(","), client_id = &*context.client_id, "topics deleted");
            context.broker.share_partitions().coordinators().spawn_cleanup();
            context.broker.groups().delete_topic_offsets(topics).await;
        }
        Err(code) => {
            for index in to_delete.values() {
                results[*index].error_code = code;
            }
        }
    }
}
