//! CreateTopics.
//!
//! v1 adds `validate_only` and error messages, v4 broker defaults via −1 (KIP-464), v5 the topic's configs in the
//! response (KIP-525), v6 THROTTLING_QUOTA_EXCEEDED (KIP-599), and v7 topic ids.

use std::collections::{BTreeMap, BTreeSet};

use access::quota::MutationQuota;
use cluster::{default_schemas_cleanup_policy, follows_default_factor, new_id};
use config::{self, DescribedConfig};
use context::Context;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::CreateTopicsRequest;
use protocol::messages::create_topics::*;
use state::acl::{Operation, Resource};
use state::cluster::{
    ApiError, Command, MAX_PARTITIONS_PER_COMMAND, NewTopic, TopicLayout, check_topic_name, too_many_partitions,
};
use tracing::info;

const FIRST_THROTTLED_VERSION: i16 = 6;

/// Creates each topic that is valid; the others get their own error.
pub(crate) async fn handle(context: Context, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let mut seen = BTreeSet::new();
    let duplicates: BTreeSet<String> =
        request.topics.iter().filter(|topic| !seen.insert(&topic.name)).map(|topic| topic.name.clone()).collect_set();
    let mut results = Vec::with_capacity(request.topics.len());
    let (mut valid, mut partitions) = (Vec::new(), 0);
    let mut reported = BTreeSet::new();
    let mut mutations = MutationQuota::new(context.quota_account(), context.version >= FIRST_THROTTLED_VERSION);
    for topic in request.topics {
        let name = topic.name.clone();
        if duplicates.contains(&name) {
            if reported.insert(name.clone()) {
                results.push(error_result(name, ApiError::new(ErrorCode::INVALID_REQUEST, "Duplicate topic name.")));
            }
            continue;
        }
        let permitted = context.check_create_topic(&name).map_err(|code| ApiError::new(code, "Authorization failed."));
        let validated = permitted.and_then(|()| validate(&context, topic, partitions)).and_then(|new| {
            context.broker.cluster().check_case(&new.name, &valid)?;
            mutations.record(new.assignments.len())?;
            // Applying the metadata command checks the partition limit too. Checking it early avoids holding an
            // oversized request's replica assignments in memory until then.
            if partitions + new.assignments.len() > MAX_PARTITIONS_PER_COMMAND {
                return Err(too_many_partitions());
            }
            Ok(new)
        });
        match validated {
            Ok(new) => {
                partitions += new.assignments.len();
                valid.push(new);
            }
            Err(error) => results.push(error_result(name, error)),
        }
    }
    if request.validate_only {
        results.extend(valid.into_iter().map(|new| success_result(&context, &new)));
    } else {
        results.extend(create(&context, valid).await);
    }
    CreateTopicsResponse { throttle_time_ms: mutations.throttle_ms(), topics: results }
}

fn error_result(name: String, error: ApiError) -> CreatableTopicResult {
    CreatableTopicResult {
        name,
        error_code: error.error,
        error_message: Some(error.message),
        num_partitions: -1,
        replication_factor: -1,
        configs: Some(Vec::new()),
        ..Default::default()
    }
}

fn validate(context: &Context, topic: CreatableTopic, preceding_partitions: usize) -> Result<NewTopic, ApiError> {
    let image = context.broker.image();
    // Check the name first, because it is the most common mistake.
    check_topic_name(&topic.name)?;
    let mut configs = BTreeMap::new();
    for entry in topic.configs {
        let Some(value) = entry.value else {
            let message = format!("Null value not supported for topic configs: {}", entry.name);
            return Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
        };
        configs.insert(entry.name, value);
    }
    let schemas_check = default_schemas_cleanup_policy(&topic.name, &mut configs);
    let assignments: Vec<_> = topic.assignments.into_iter().map(|a| (a.partition_index, a.broker_ids)).collect();
    let layout = TopicLayout {
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: &assignments,
    };
    let assignments = context.broker.cluster().assign_replicas(&image, &layout, preceding_partitions);
    let id = new_id().map_err(|code| ApiError::new(code, "failed to generate a random topic id"))?;
    // TOPIC_ALREADY_EXISTS takes precedence over an invalid layout or configuration.
    if image.topic(&topic.name).is_some() {
        return Err(ApiError::new(ErrorCode::TOPIC_ALREADY_EXISTS, format!("Topic '{}' already exists.", topic.name)));
    }
    schemas_check?;
    let follows_default_factor = follows_default_factor(&image, &layout);
    let new = NewTopic { name: topic.name, id, assignments: assignments?, configs, follows_default_factor };
    image.check_new_topic(&new)?;
    config::validate_topic_configs(&context.broker.config(), &new.configs)?;
    config::validate_tiering_change(&image, &new.name, &new.configs)?;
    context.broker.config().topic_rules.check(&new)?;
    Ok(new)
}

async fn create(context: &Context, valid: Vec<NewTopic>) -> Vec<CreatableTopicResult> {
    if valid.is_empty() {
        return Vec::new();
    }
    let results = match context.broker.cluster().propose(Command::CreateTopics(valid.clone())).await {
        Ok(applied) => applied.into_items(),
        Err(code) => {
            let error = ApiError::new(code, "the topic could not be committed to the metadata log");
            return valid.into_iter().map(|new| error_result(new.name, error.clone())).collect();
        }
    };
    let mut responses = Vec::with_capacity(valid.len());
    for (new, result) in valid.into_iter().zip(results) {
        match result {
            Ok(()) => {
                let (topic, partitions, client_id) = (&new.name, new.assignments.len(), &*context.client_id);
                info!(topic, partitions, client_id, "topic created");
                responses.push(success_result(context, &new));
            }
            Err(error) => responses.push(error_result(new.name, error)),
        }
    }
    responses
}

/// Builds the result for a created topic. Its partition count, replication factor and configs are included only if the
/// client has the `DescribeConfigs` permission on the topic.
fn success_result(context: &Context, new: &NewTopic) -> CreatableTopicResult {
    if !context.authorize_quietly(Operation::DescribeConfigs, Resource::topic(&new.name)) {
        let (name, topic_id, topic_config_error_code) =
            (new.name.clone(), new.id, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        return CreatableTopicResult { name, topic_id, topic_config_error_code, ..Default::default() };
    }
    let described = config::describe_new_topic(&context.broker.config(), &new.configs);
    CreatableTopicResult {
        name: new.name.clone(),
        topic_id: new.id,
        num_partitions: new.assignments.len() as i32,
        replication_factor: new.assignments.first().map_or(0, Vec::len) as i16,
        configs: Some(described.into_iter().map(config_entry).collect()),
        ..Default::default()
    }
}

fn config_entry(described: DescribedConfig) -> CreatableTopicConfigs {
    CreatableTopicConfigs {
        name: described.name.to_string(),
        value: described.value,
        read_only: described.read_only,
        config_source: described.source as i8,
        is_sensitive: described.is_sensitive,
    }
}
