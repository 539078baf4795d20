//! Test requests for config and cluster-wide APIs.

use protocol::ErrorCode;
use protocol::messages::*;

use super::row::{About, Row, row};

const TOPIC: &[ErrorCode] = &[ErrorCode::TOPIC_AUTHORIZATION_FAILED];
const GROUP: &[ErrorCode] = &[ErrorCode::GROUP_AUTHORIZATION_FAILED];
const CLUSTER: &[ErrorCode] = &[ErrorCode::CLUSTER_AUTHORIZATION_FAILED];
const NO_LOGIN: &[ErrorCode] = &[ErrorCode::ILLEGAL_SASL_STATE];
const NO_TOKENS: &[ErrorCode] = &[ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED];

/// Config resource types. A broker's name must be a number, but an unauthorized client is rejected before that check.
pub(super) const OF_TOPIC: i8 = 2;
const OF_BROKER: i8 = 4;
const OF_LOGGERS: i8 = 8;
const OF_CLIENT_METRICS: i8 = 16;
const OF_GROUP: i8 = 32;

pub(super) fn rows() -> Vec<Row> {
    vec![
        row(&[], |_| ApiVersionsRequest {
            client_software_name: "client".to_owned(),
            client_software_version: "1".to_owned(),
        }),
        row(&[], |_| DescribeClusterRequest::default()),
        // The test listener has no authentication.
        row(NO_LOGIN, |_| SaslHandshakeRequest { mechanism: "PLAIN".to_owned() }),
        row(NO_LOGIN, |_| SaslAuthenticateRequest::default()),
        row(NO_TOKENS, |_| CreateDelegationTokenRequest::default()),
        row(NO_TOKENS, |_| RenewDelegationTokenRequest::default()),
        row(NO_TOKENS, |_| ExpireDelegationTokenRequest::default()),
        row(NO_TOKENS, |_| DescribeDelegationTokenRequest::default()),
        row(TOPIC, describe_configs::<OF_TOPIC>),
        row(GROUP, describe_configs::<OF_GROUP>),
        row(CLUSTER, describe_configs::<OF_BROKER>),
        row(CLUSTER, describe_configs::<OF_LOGGERS>),
        row(CLUSTER, describe_configs::<OF_CLIENT_METRICS>),
        row(TOPIC, alter_configs::<OF_TOPIC>),
        row(GROUP, alter_configs::<OF_GROUP>),
        row(CLUSTER, alter_configs::<OF_BROKER>),
        row(CLUSTER, alter_configs::<OF_CLIENT_METRICS>),
        row(TOPIC, incremental_alter_configs::<OF_TOPIC>),
        row(GROUP, incremental_alter_configs::<OF_GROUP>),
        row(CLUSTER, incremental_alter_configs::<OF_BROKER>),
        row(CLUSTER, incremental_alter_configs::<OF_LOGGERS>),
        row(CLUSTER, incremental_alter_configs::<OF_CLIENT_METRICS>),
        row(CLUSTER, |_| ListConfigResourcesRequest::default()),
        row(CLUSTER, alter_replica_log_dirs),
        // Older versions have no top-level error code.
        row(&[], |_| DescribeLogDirsRequest { topics: None }).in_versions(0..=2),
        row(CLUSTER, |_| DescribeLogDirsRequest { topics: None }).in_versions(3..=i16::MAX),
        row(CLUSTER, elect_leaders),
        row(CLUSTER, alter_partition_reassignments),
        row(CLUSTER, |_| ListPartitionReassignmentsRequest::default()),
        row(CLUSTER, |_| DescribeClientQuotasRequest::default()),
        row(CLUSTER, alter_client_quotas),
        row(CLUSTER, |_| DescribeQuorumRequest::default()),
        row(CLUSTER, |_| UpdateFeaturesRequest::default()),
        row(CLUSTER, |_| UnregisterBrokerRequest { broker_id: 2 }),
        row(CLUSTER, |_| DescribeUserScramCredentialsRequest { users: None }),
        row(CLUSTER, alter_user_scram_credentials),
        row(CLUSTER, describe_acls),
        row(CLUSTER, create_acls),
        row(CLUSTER, delete_acls),
        row(CLUSTER, |_| EnvelopeRequest::default()),
        // Telemetry needs no permission, but pushing requires an assigned instance id.
        row(&[], |_| GetTelemetrySubscriptionsRequest::default()),
        row(&[ErrorCode::INVALID_REQUEST], |_| PushTelemetryRequest::default()),
    ]
}

pub(super) fn describe_configs<const TYPE: i8>(about: &About) -> DescribeConfigsRequest {
    let resource = describe_configs::DescribeConfigsResource {
        resource_type: TYPE,
        resource_name: about.name.to_owned(),
        configuration_keys: None,
    };
    DescribeConfigsRequest { resources: vec![resource], ..Default::default() }
}

fn alter_configs<const TYPE: i8>(about: &About) -> AlterConfigsRequest {
    let config = alter_configs::AlterableConfig { name: "retention.ms".to_owned(), value: Some("1000".to_owned()) };
    let resource = alter_configs::AlterConfigsResource {
        resource_type: TYPE,
        resource_name: about.name.to_owned(),
        configs: vec![config],
    };
    AlterConfigsRequest { resources: vec![resource], validate_only: true }
}

pub(super) fn incremental_alter_configs<const TYPE: i8>(about: &About) -> IncrementalAlterConfigsRequest {
    let (name, value) = ("retention.ms".to_owned(), Some("1000".to_owned()));
    let config = incremental_alter_configs::AlterableConfig { name, value, config_operation: 0 };
    let resource = incremental_alter_configs::AlterConfigsResource {
        resource_type: TYPE,
        resource_name: about.name.to_owned(),
        configs: vec![config],
    };
    IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: true }
}

fn alter_replica_log_dirs(about: &About) -> AlterReplicaLogDirsRequest {
    let topic = alter_replica_log_dirs::AlterReplicaLogDirTopic { name: about.name.to_owned(), partitions: vec![0] };
    let dir = alter_replica_log_dirs::AlterReplicaLogDir { path: "/data".to_owned(), topics: vec![topic] };
    AlterReplicaLogDirsRequest { dirs: vec![dir] }
}

fn elect_leaders(about: &About) -> ElectLeadersRequest {
    let topic = elect_leaders::TopicPartitions { topic: about.name.to_owned(), partitions: vec![0] };
    ElectLeadersRequest { topic_partitions: Some(vec![topic]), ..Default::default() }
}

fn alter_partition_reassignments(about: &About) -> AlterPartitionReassignmentsRequest {
    let partition =
        alter_partition_reassignments::ReassignablePartition { partition_index: 0, replicas: Some(vec![1]) };
    let topic =
        alter_partition_reassignments::ReassignableTopic { name: about.name.to_owned(), partitions: vec![partition] };
    AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() }
}

fn alter_client_quotas(about: &About) -> AlterClientQuotasRequest {
    let (entity_type, entity_name) = ("user".to_owned(), Some(about.name.to_owned()));
    let op = alter_client_quotas::OpData { key: "producer_byte_rate".to_owned(), value: 1024.0, remove: false };
    let entry = alter_client_quotas::RequestedEntryData {
        entity: vec![alter_client_quotas::RequestedEntityData { entity_type, entity_name }],
        ops: vec![op],
    };
    AlterClientQuotasRequest { entries: vec![entry], validate_only: false }
}

fn alter_user_scram_credentials(about: &About) -> AlterUserScramCredentialsRequest {
    let deletion = alter_user_scram_credentials::ScramCredentialDeletion { name: about.name.to_owned(), mechanism: 1 };
    AlterUserScramCredentialsRequest { deletions: vec![deletion], ..Default::default() }
}

/// Matches any resource type, operation or permission.
const ANY: i8 = 1;

fn describe_acls(_: &About) -> DescribeAclsRequest {
    let (resource_type_filter, operation, permission_type) = (ANY, ANY, ANY);
    DescribeAclsRequest { resource_type_filter, operation, permission_type, ..Default::default() }
}

fn create_acls(about: &About) -> CreateAclsRequest {
    let creation = create_acls::AclCreation {
        resource_type: OF_TOPIC,
        resource_name: about.name.to_owned(),
        principal: "User:nobody".to_owned(),
        host: "*".to_owned(),
        operation: 3,
        permission_type: 3,
        ..Default::default()
    };
    CreateAclsRequest { creations: vec![creation] }
}

fn delete_acls(_: &About) -> DeleteAclsRequest {
    let filter = delete_acls::DeleteAclsFilter {
        resource_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    DeleteAclsRequest { filters: vec![filter] }
}
