//! DeleteTopics.
//!
//! v5 adds error messages and THROTTLING_QUOTA_EXCEEDED (KIP-599). v6 adds deletion by topic id.

use std::collections::{BTreeMap, BTreeSet};

use protocol::messages::DeleteTopicsRequest;
use protocol::messages::delete_topics::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use state::cluster::{Command, Image};
use tracing::info;

use crate::cluster::check_deletion;
use crate::context::Context;
use crate::quota::Mutations;

/// Below this version topics come as a plain list of names.
const FIRST_ID_VERSION: i16 = 6;
const FIRST_THROTTLED_VERSION: i16 = 5;
/// Below this version a client does not know TOPIC_DELETION_DISABLED.
const FIRST_DISABLED_VERSION: i16 = 3;

/// Deletes each existing topic. The deletion is visible to any request after the response.
pub(crate) async fn handle(context: Context, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let wanted: Vec<DeleteTopicState> = if context.version < FIRST_ID_VERSION {
        let named = |name| DeleteTopicState { name: Some(name), ..Default::default() };
        request.topic_names.into_iter().map(named).collect()
    } else {
        request.topics
    };
    let (wanted, mut results) = without_duplicates(wanted);
    let mut doomed: BTreeMap<Uuid, usize> = BTreeMap::new();
    let mut twice = Vec::new();
    let image = context.broker.image();
    let mut mutations = Mutations::of(context.account(), context.version >= FIRST_THROTTLED_VERSION);
    for topic in wanted {
        let answer = DeletableTopicResult { name: topic.name.clone(), topic_id: topic.topic_id, ..Default::default() };
        if !may_delete(&context, &topic) {
            results.push(forbidden(&context, &image, answer));
            continue;
        }
        let found = find(&context, &image, &topic).and_then(|(name, id)| {
            let partitions = image.topic_by_id(id).map_or(0, |topic| topic.partitions.len());
            let allowed = check_deletion(&name, &context.broker.config()).and_then(|()| mutations.record(partitions));
            allowed.map_err(|refusal| (refusal.error, refusal.message))?;
            Ok((name, id))
        });
        match found {
            Ok((name, id)) if !doomed.contains_key(&id) => {
                doomed.insert(id, results.len());
                results.push(DeletableTopicResult { name: Some(name), topic_id: id, ..answer });
            }
            Ok((_, id)) => twice.push(id),
            Err((error_code, message)) => {
                results.push(DeletableTopicResult { error_code, error_message: Some(message), ..answer });
            }
        }
    }
    // These topics were listed both by name and by id.
    for id in twice {
        if let Some(place) = doomed.remove(&id) {
            results[place].error_code = ErrorCode::INVALID_REQUEST;
            results[place].error_message = Some("Duplicate topic in the request.".into());
        }
    }
    delete(&context, &mut results, &doomed).await;
    DeleteTopicsResponse { throttle_time_ms: mutations.throttle_ms(), responses: results }
}

/// Removes duplicate names from the request and returns one error for each.
fn without_duplicates(mut wanted: Vec<DeleteTopicState>) -> (Vec<DeleteTopicState>, Vec<DeletableTopicResult>) {
    let mut seen = BTreeSet::new();
    let twice: BTreeSet<String> =
        wanted.iter().filter_map(|topic| topic.name.as_ref()).filter(|name| !seen.insert(*name)).cloned().collect();
    wanted.retain(|topic| topic.name.as_ref().is_none_or(|name| !twice.contains(name)));
    let refused = |name| DeletableTopicResult {
        name: Some(name),
        error_code: ErrorCode::INVALID_REQUEST,
        error_message: Some("Duplicate topic name.".into()),
        ..Default::default()
    };
    (wanted, twice.into_iter().map(refused).collect())
}

/// Requires `Delete` on either the cluster or the topic.
fn may_delete(context: &Context, topic: &DeleteTopicState) -> bool {
    context.may_see(Operation::Delete, Resource::CLUSTER)
        || context.check_topic(Operation::Delete, topic.name.as_deref().unwrap_or_default(), topic.topic_id).is_ok()
}

/// Builds the authorization error. The name behind a topic id is revealed only with `Describe`.
fn forbidden(context: &Context, image: &Image, answer: DeletableTopicResult) -> DeletableTopicResult {
    let is_seen = |name: &String| context.may_see(Operation::Describe, Resource::topic(name));
    let known = image.topic_by_id(answer.topic_id).map(|topic| topic.name.to_string()).filter(is_seen);
    let error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    let error_message = Some(error_code.default_message().to_string());
    DeletableTopicResult { name: answer.name.or(known), error_code, error_message, ..answer }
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

async fn delete(context: &Context, results: &mut [DeletableTopicResult], doomed: &BTreeMap<Uuid, usize>) {
    if doomed.is_empty() {
        return;
    }
    let ids: Vec<Uuid> = doomed.keys().copied().collect();
    match context.broker.cluster().propose(Command::DeleteTopics(ids.clone())).await {
        Ok(applied) => {
            for (id, outcome) in ids.iter().zip(applied.into_items()) {
                if let Err(refusal) = outcome {
                    let result = &mut results[doomed[id]];
                    result.error_code = refusal.error;
                    result.error_message = Some(refusal.message);
                }
            }
            // Skip topics that another request deleted first, because their name may already belong to a new topic.
            let deleted = doomed.values().map(|place| &results[*place]).filter(|result| !result.error_code.is_error());
            let named = deleted.filter_map(|result| Some((result.name.clone()?, result.topic_id)));
            let topics: Vec<(String, Uuid)> = named.collect();
            let names: Vec<&str> = topics.iter().map(|(name, _)| name.as_str()).collect();
            info!(topics = names.join(","), client_id = &*context.client_id, "topics deleted");
            context.broker.groups().topics_deleted(topics).await;
        }
        Err(code) => {
            for place in doomed.values() {
                results[*place].error_code = code;
            }
        }
    }
}
