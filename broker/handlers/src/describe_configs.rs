//! DescribeConfigs: config values with their sources and documentation.
//!
//! v1 adds sources and synonyms (KIP-226), and v3 types and documentation (KIP-569).

use client::health::{
    Finding, Level, WARNING_KEY, corrupt_logs, hanging_transactions, offline_logs, rejected_writes, stalled_disk,
    unfinished_tier_exits,
};
use config::{self, DescribedConfig};
use context::Context;
use foundation::memory::blocking;
use partition::RepairStatus;
use protocol::ErrorCode;
use protocol::messages::DescribeConfigsRequest;
use protocol::messages::describe_configs::*;
use state::acl::{Operation, Resource};
use state::cluster::{ApiError, ConfigResource, check_topic_name};
use storage::TopicPartition;

use super::broker_loggers;
use super::config_resources::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC, authorize_configs};

/// The config type of an unknown key.
const UNKNOWN_TYPE: i8 = 0;
/// The most warnings that a broker reports. More would not help an operator.
const WARNINGS_MAX: usize = 50;

type DescribeResult = Result<Vec<DescribedConfig>, (ErrorCode, String)>;

pub(crate) async fn handle(context: Context, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let may_describe = || context.authorize_quietly(Operation::DescribeConfigs, Resource::CLUSTER);
    if request.resources.iter().any(|resource| requests(resource, WARNING_KEY)) && may_describe() {
        context.broker.share_partitions().refresh_monitor().await;
    }
    let (with_synonyms, with_docs) = (request.include_synonyms, request.include_documentation);
    let results = request.resources.into_iter().map(|resource| {
        let (resource_type, resource_name) = (resource.resource_type, &resource.resource_name);
        // Brokers compare their retention defaults, and need only `ClusterAction` for that.
        if !(resource_type == BROKER && (context.is_from_broker() || requests_only_the_registry(&resource)))
            && let Err(error) = authorize_configs(&context, Operation::DescribeConfigs, resource_type, resource_name)
        {
            return error_result(&resource, error);
        }
        if resource.resource_type == BROKER_LOGGER {
            return describe_loggers(&context, &resource);
        }
        let described = match resource.resource_type {
            TOPIC => describe_topic(&context, &resource.resource_name),
            BROKER => describe_broker(&context, &resource),
            CLIENT_METRICS => describe_client_metrics(&context, &resource.resource_name),
            GROUP => describe_group(&context, &resource.resource_name),
            other => Err((ErrorCode::INVALID_REQUEST, format!("resource type {other} is not supported"))),
        };
        let (error_code, error_message, entries) = match described {
            Ok(entries) => (ErrorCode::NONE, None, entries),
            Err((code, message)) => (code, Some(message), Vec::new()),
        };
        let is_requested = |entry: &DescribedConfig| {
            // An empty key list selects all keys, like null.
            let keys = resource.configuration_keys.as_deref().filter(|keys| !keys.is_empty());
            keys.is_none_or(|keys| keys.iter().any(|key| *key == entry.name))
        };
        DescribeConfigsResult {
            error_code,
            error_message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs: entries
                .into_iter()
                .filter(is_requested)
                .map(|entry| config_entry(entry, with_synonyms, with_docs))
                .collect(),
        }
    });
    DescribeConfigsResponse { results: results.collect(), ..Default::default() }
}

fn error_result(resource: &DescribeConfigsResource, error: ApiError) -> DescribeConfigsResult {
    DescribeConfigsResult {
        error_code: error.error,
        error_message: Some(error.message),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..Default::default()
    }
}

fn describe_loggers(context: &Context, resource: &DescribeConfigsResource) -> DescribeConfigsResult {
    // An empty key list selects all keys, like null.
    let keys = resource.configuration_keys.as_deref().filter(|keys| !keys.is_empty());
    let (resource_type, resource_name) = (resource.resource_type, resource.resource_name.clone());
    match broker_loggers::describe(context, &resource.resource_name, keys) {
        Ok(configs) => DescribeConfigsResult { configs, resource_type, resource_name, ..Default::default() },
        Err(error) => error_result(resource, error),
    }
}

fn describe_topic(context: &Context, name: &str) -> DescribeResult {
    check_topic_name(name).map_err(|error| (error.error, error.message))?;
    let image = context.broker.image();
    if image.topic(name).is_none() {
        return Err((ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, format!("The topic '{name}' does not exist.")));
    }
    let overrides = image.topic_configs(name).map(|configs| (**configs).clone()).unwrap_or_default();
    Ok(config::describe_topic(&context.broker.config(), &overrides))
}

/// Every client may learn where the Schema Registry is. One that had to guess could send its password to the wrong place.
fn requests_only_the_registry(resource: &DescribeConfigsResource) -> bool {
    resource.configuration_keys.as_deref().is_some_and(|keys| keys == ["ottla.registry.listener"])
}

fn requests(resource: &DescribeConfigsResource, name: &str) -> bool {
    resource.configuration_keys.iter().flatten().any(|key| key == name)
}

fn describe_broker(context: &Context, resource: &DescribeConfigsResource) -> DescribeResult {
    let (image, name) = (context.broker.image(), resource.resource_name.as_str());
    if name.is_empty() {
        return Ok(config::describe_default_broker(&image));
    }
    let node_id = context.broker.node_id();
    match name.parse::<i32>() {
        Ok(id) if id == node_id => {
            let cluster = context.broker.cluster();
            let mut entries = config::describe_broker(cluster.config_source(), &image, node_id);
            entries.extend(cluster.clock_problem().map(config::describe_clock_problem));
            if requests(resource, RepairStatus::KEY) {
                let may_describe = |topic: &str| context.authorize_quietly(Operation::Describe, Resource::topic(topic));
                let status = serde_json::to_string(&context.broker.partitions().repair_status(may_describe));
                entries.extend(status.map(|status| config::describe_status(RepairStatus::KEY, status)));
            }
            if requests(resource, WARNING_KEY) {
                entries.extend(warnings(context).iter().take(WARNINGS_MAX).map(config::describe_warning));
            }
            Ok(entries)
        }
        Ok(id) => {
            let message = format!("Unexpected broker id, expected {node_id} or empty string, but received {id}");
            Err((ErrorCode::INVALID_REQUEST, message))
        }
        Err(_) => Err((ErrorCode::INVALID_REQUEST, format!("Broker id must be an integer, but it is: {name}"))),
    }
}

/// The problems that only this broker can see, without those of groups that the client may not describe.
fn warnings(context: &Context) -> Vec<Finding> {
    let may_describe = |group_id: &str| context.authorize_quietly(Operation::Describe, Resource::group(group_id));
    let registry = context.broker.config().open_registry_warning();
    let report = |mut logs: Vec<TopicPartition>, finding: fn(i32, usize, &[String]) -> Finding| {
        let count = logs.len();
        logs.retain(|partition| context.authorize_quietly(Operation::Describe, Resource::topic(&partition.topic)));
        let names: Vec<String> = logs.iter().map(ToString::to_string).collect();
        (count > 0).then(|| finding(context.broker.node_id(), count, &names))
    };
    let partitions = context.broker.partitions();
    let leaving = partitions.all().into_iter().filter(|partition| partition.is_leader() && partition.is_leaving_tier());
    let logs = [
        report(partitions.offline_only_replicas(), offline_logs),
        report(partitions.corrupt_logs(), corrupt_logs),
        report(hanging(context), hanging_transactions),
        report(leaving.map(|partition| partition.log().partition().clone()).collect(), unfinished_tier_exits),
        partitions.disk_stall().map(|stall| stalled_disk(context.broker.node_id(), &stall)),
    ];
    let mut findings: Vec<_> = logs.into_iter().flatten().chain(registry).collect();
    for dir in partitions.dirs() {
        if let (reserve_bytes, true) = dir.space.reserve() {
            let path = dir.log_dir.path().display().to_string();
            findings.push(rejected_writes(context.broker.node_id(), &path, reserve_bytes));
        }
    }
    findings.extend(context.broker.check_certificates().into_iter().filter(|finding| finding.level != Level::Ok));
    findings.extend(context.broker.share_partitions().findings(may_describe));
    findings
}

/// The partitions led here whose oldest open transaction has been idle for twice as long as any coordinator allows.
fn hanging(context: &Context) -> Vec<TopicPartition> {
    let limit_ms =
        context.broker.clock().now().wall_ms - 2 * i64::from(context.broker.config().transaction.max_timeout_ms);
    let mut partitions = context.broker.partitions().all();
    partitions.retain(|partition| partition.is_leader() && partition.log().first_open_txn_offset().is_some());
    if !partitions.is_empty() {
        blocking(|| {
            partitions.retain(|one| one.log().first_open_txn_written_ms().is_some_and(|time_ms| time_ms < limit_ms))
        });
    }
    partitions.iter().map(|partition| partition.log().partition().clone()).collect()
}

/// Describes a client metrics subscription, or returns the defaults if it does not exist.
fn describe_client_metrics(context: &Context, name: &str) -> DescribeResult {
    if name.is_empty() {
        return Err((ErrorCode::INVALID_REQUEST, "Client metrics subscription name must not be empty".to_owned()));
    }
    let image = context.broker.image();
    let overrides = image.configs(&ConfigResource::ClientMetrics(name.to_owned()));
    Ok(config::describe_client_metrics(&overrides.map(|configs| (**configs).clone()).unwrap_or_default()))
}

/// Describes a group's configs, or returns the defaults if the group does not exist.
fn describe_group(context: &Context, name: &str) -> DescribeResult {
    if name.is_empty() {
        return Err((ErrorCode::INVALID_REQUEST, "Group name must not be empty".to_owned()));
    }
    let image = context.broker.image();
    let overrides = image.configs(&ConfigResource::Group(name.to_owned()));
    let overrides = overrides.map(|configs| (**configs).clone()).unwrap_or_default();
    Ok(config::describe_group(&context.broker.config(), &overrides))
}

fn config_entry(entry: DescribedConfig, with_synonyms: bool, with_docs: bool) -> DescribeConfigsResourceResult {
    let synonyms = entry.synonyms.into_iter().map(|synonym| DescribeConfigsSynonym {
        name: synonym.name.to_string(),
        value: synonym.value,
        source: synonym.source as i8,
    });
    DescribeConfigsResourceResult {
        name: entry.name.to_string(),
        value: entry.value,
        read_only: entry.read_only,
        is_default: entry.is_default,
        config_source: entry.source as i8,
        is_sensitive: entry.is_sensitive,
        synonyms: if with_synonyms { synonyms.collect() } else { Vec::new() },
        config_type: entry.config_type.map_or(UNKNOWN_TYPE, |kind| kind as i8),
        documentation: entry.documentation.filter(|_| with_docs).map(str::to_owned),
    }
}
