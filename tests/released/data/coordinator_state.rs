//! Lists the state of the coordinators and the controller: groups, transactions, producers, configs and quotas.

use std::time::Instant;

use client::{Cluster, Connection, TopicPartition, fetch_committed};
use protocol::messages::consumer_group_describe::ConsumerGroupDescribeRequest;
use protocol::messages::describe_client_quotas::*;
use protocol::messages::describe_configs::*;
use protocol::messages::describe_groups::DescribeGroupsRequest;
use protocol::messages::describe_producers::{DescribeProducersRequest, ProducerState, TopicRequest};
use protocol::messages::describe_transactions::{DescribeTransactionsRequest, TransactionState};
use protocol::messages::list_config_resources::ListConfigResourcesRequest;
use protocol::messages::list_groups::ListGroupsRequest;
use protocol::messages::list_transactions::ListTransactionsRequest;
use test_support::broker_process::DEADLINE;

use super::state_listing::{format_bytes, leader_connection};

const BROKER: i8 = 4;
const BROKER_LOGGERS: i8 = 8;
/// The DescribeConfigs `config_source` values for static and default configs, which are not stored in the data
/// directory.
const UNSTORED_SOURCES: [i8; 2] = [4, 5];

pub(super) async fn lines(cluster: &Cluster) -> Vec<String> {
    let mut lines = Vec::new();
    // Each broker lists only the groups and transactions that it coordinates, and only its own settings.
    for connection in cluster.brokers().await.unwrap() {
        lines.extend(groups(cluster, &connection).await);
        lines.extend(transactions(cluster, &connection).await);
        lines.extend(settings(&connection).await);
        lines.extend(quotas(&connection).await);
    }
    for topic in cluster.topics(None).await.unwrap().into_iter().map(Result::unwrap).filter(|t| !t.is_internal) {
        for partition in 0..topic.partition_count() {
            for producer in producers(cluster, &TopicPartition::new(&*topic.name, partition)).await {
                let ProducerState { producer_id, producer_epoch, last_sequence, .. } = producer;
                let (coordinator_epoch, open) = (producer.coordinator_epoch, producer.current_txn_start_offset);
                lines.push(format!(
                    "producer {}-{partition} {producer_id}/{producer_epoch}/{last_sequence} \
                     coordinator-epoch={coordinator_epoch} open-from={open}",
                    topic.name
                ));
            }
        }
    }
    lines
}

/// The active producers of a partition.
pub(super) async fn producers(cluster: &Cluster, topic_partition: &TopicPartition) -> Vec<ProducerState> {
    let topic =
        TopicRequest { name: topic_partition.topic.to_string(), partition_indexes: vec![topic_partition.partition] };
    let connection = leader_connection(cluster, topic_partition).await;
    let mut response = connection.send(&DescribeProducersRequest { topics: vec![topic] }).await.unwrap();
    response.topics.remove(0).partitions.remove(0).active_producers
}

async fn groups(cluster: &Cluster, connection: &Connection) -> Vec<String> {
    let mut lines = Vec::new();
    for group in connection.send(&ListGroupsRequest::default()).await.unwrap().groups {
        let id = &group.group_id;
        let (kind, state, protocol) = (&group.group_type, &group.group_state, &group.protocol_type);
        lines.push(format!("group {id} type={kind} state={state} protocol={protocol}"));
        for (topic_partition, committed) in fetch_committed(cluster, id, None).await.unwrap() {
            let (offset, epoch, metadata) = (committed.offset, committed.leader_epoch, committed.metadata);
            lines.push(format!("offset {id} {topic_partition} {offset} epoch={epoch} metadata={metadata:?}"));
        }
        match kind.as_str() {
            "consumer" => lines.extend(consumer_members(connection, id).await),
            _ => lines.extend(classic_members(connection, id).await),
        }
    }
    lines
}

async fn classic_members(connection: &Connection, id: &str) -> Vec<String> {
    let request = DescribeGroupsRequest { groups: vec![id.to_owned()], ..Default::default() };
    let group = connection.send(&request).await.unwrap().groups.remove(0);
    let members = group.members.iter().map(|member| {
        let (metadata, assignment) =
            (format_bytes(Some(&member.member_metadata)), format_bytes(Some(&member.member_assignment)));
        let (member_id, instance, client) = (&member.member_id, &member.group_instance_id, &member.client_id);
        format!("member {id} {member_id} instance={instance:?} client={client} {metadata} has={assignment}")
    });
    members.collect()
}

async fn consumer_members(connection: &Connection, id: &str) -> Vec<String> {
    let request = ConsumerGroupDescribeRequest { group_ids: vec![id.to_owned()], ..Default::default() };
    let group = connection.send(&request).await.unwrap().groups.remove(0);
    let mut lines = vec![format!(
        "epoch {id} {} assigned={} by={}",
        group.group_epoch, group.assignment_epoch, group.assignor_name
    )];
    for member in group.members {
        let assigned = member.assignment.topic_partitions.iter();
        let assigned: Vec<String> = assigned.map(|t| format!("{}{:?}", t.topic_name, t.partitions)).collect();
        let (member_id, epoch, topics) = (&member.member_id, member.member_epoch, &member.subscribed_topic_names);
        lines.push(format!("member {id} {member_id} epoch={epoch} {topics:?} has={}", assigned.join(",")));
    }
    lines
}

async fn transactions(cluster: &Cluster, connection: &Connection) -> Vec<String> {
    let listed = connection.send(&ListTransactionsRequest::default()).await.unwrap().transaction_states;
    let mut lines = Vec::new();
    for transaction in listed {
        let state = describe_transaction(cluster, &transaction.transactional_id).await;
        let topics: Vec<String> = state.topics.iter().map(|t| format!(" {}{:?}", t.topic, t.partitions)).collect();
        lines.push(format!(
            "transaction {} {} producer={}/{} timeout={} since={}{}",
            state.transactional_id,
            state.transaction_state,
            state.producer_id,
            state.producer_epoch,
            state.transaction_timeout_ms,
            state.transaction_start_time_ms,
            topics.concat()
        ));
    }
    lines
}

/// Waits until the markers of all ended transactions are written.
pub(super) async fn await_transaction_markers(cluster: &Cluster) {
    let started = Instant::now();
    loop {
        let mut listed = Vec::new();
        for broker in cluster.brokers().await.unwrap() {
            listed.extend(broker.send(&ListTransactionsRequest::default()).await.unwrap().transaction_states);
        }
        if !listed.iter().any(|transaction| transaction.transaction_state.starts_with("Prepare")) {
            return;
        }
        assert!(started.elapsed() < DEADLINE, "{listed:?}");
    }
}

/// Describes the transaction of a transactional ID.
pub(super) async fn describe_transaction(cluster: &Cluster, transactional_id: &str) -> TransactionState {
    let connection = cluster.transaction_coordinator(transactional_id).await.unwrap();
    let request = DescribeTransactionsRequest { transactional_ids: vec![transactional_id.to_owned()] };
    let state = connection.send(&request).await.unwrap().transaction_states.remove(0);
    assert!(!state.error_code.is_error(), "{state:?}");
    state
}

async fn settings(connection: &Connection) -> Vec<String> {
    let listed = connection.send(&ListConfigResourcesRequest::default()).await.unwrap().config_resources;
    let mut resources: Vec<DescribeConfigsResource> = listed
        .into_iter()
        .filter(|resource| resource.resource_type != BROKER_LOGGERS)
        .map(|resource| DescribeConfigsResource {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configuration_keys: None,
        })
        .collect();
    // The empty name selects the cluster-wide defaults.
    resources.push(DescribeConfigsResource { resource_type: BROKER, ..Default::default() });
    let mut lines = Vec::new();
    for result in connection.send(&DescribeConfigsRequest { resources, ..Default::default() }).await.unwrap().results {
        let (kind, name) = (result.resource_type, result.resource_name);
        for config in result.configs.into_iter().filter(|config| !UNSTORED_SOURCES.contains(&config.config_source)) {
            let value = config.value.unwrap_or_default();
            lines.push(format!("setting {kind} {name:?} {}={value} from={}", config.name, config.config_source));
        }
    }
    lines
}

async fn quotas(connection: &Connection) -> Vec<String> {
    let entries = connection.send(&DescribeClientQuotasRequest::default()).await.unwrap().entries.unwrap_or_default();
    let mut lines = Vec::new();
    for entry in entries {
        let entity: Vec<String> = entry
            .entity
            .iter()
            .map(|component| format!("{}={:?}", component.entity_type, component.entity_name))
            .collect();
        lines.extend(
            entry.values.iter().map(|value| format!("quota {} {}={}", entity.join(","), value.key, value.value)),
        );
    }
    lines
}
