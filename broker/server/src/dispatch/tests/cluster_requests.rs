//! Test requests for config and cluster-wide APIs.

use protocol::ErrorCode;
use protocol::messages::*;

use super::api_case::{ApiCase, RequestParams, api_case};

const TOPIC_DENIED: &[ErrorCode] = &[ErrorCode::TOPIC_AUTHORIZATION_FAILED];
const GROUP_DENIED: &[ErrorCode] = &[ErrorCode::GROUP_AUTHORIZATION_FAILED];
const CLUSTER_DENIED: &[ErrorCode] = &[ErrorCode::CLUSTER_AUTHORIZATION_FAILED];
const NO_SASL: &[ErrorCode] = &[ErrorCode::ILLEGAL_SASL_STATE];
const NO_TOKENS: &[ErrorCode] = &[ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED];

/// Config resource type codes. The tests use the same resource name for every type. A broker resource's name must be a
/// number, but an unauthorized client is rejected before that is checked.
pub(super) const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
const LOGGER_RESOURCE: i8 = 8;
const CLIENT_METRICS_RESOURCE: i8 = 16;
const GROUP_RESOURCE: i8 = 32;

pub(super) fn cases() -> Vec<ApiCase> {
    vec![
        api_case(&[], |_| ApiVersionsRequest {
            client_software_name: "client".to_owned(),
            client_software_version: "1".to_owned(),
            ..Default::default()
        }),
        api_case(&[], |_| DescribeClusterRequest::default()),
        // Expect an error, because the test listener does not use SASL.
        api_case(NO_SASL, |_| SaslHandshakeRequest { mechanism: "PLAIN".to_owned() }),
        api_case(NO_SASL, |_| SaslAuthenticateRequest::default()),
        api_case(NO_TOKENS, |_| CreateDelegationTokenRequest::default()),
        api_case(NO_TOKENS, |_| RenewDelegationTokenRequest::default()),
        api_case(NO_TOKENS, |_| ExpireDelegationTokenRequest::default()),
        api_case(NO_TOKENS, |_| DescribeDelegationTokenRequest::default()),
        api_case(TOPIC_DENIED, describe_configs::<TOPIC_RESOURCE>),
        api_case(GROUP_DENIED, describe_configs::<GROUP_RESOURCE>),
        api_case(CLUSTER_DENIED, describe_configs::<BROKER_RESOURCE>),
        api_case(CLUSTER_DENIED, describe_configs::<LOGGER_RESOURCE>),
        api_case(CLUSTER_DENIED, describe_configs::<CLIENT_METRICS_RESOURCE>),
        api_case(TOPIC_DENIED, alter_configs::<TOPIC_RESOURCE>),
        api_case(GROUP_DENIED, alter_configs::<GROUP_RESOURCE>),
        api_case(CLUSTER_DENIED, alter_configs::<BROKER_RESOURCE>),
        api_case(CLUSTER_DENIED, alter_configs::<CLIENT_METRICS_RESOURCE>),
        api_case(TOPIC_DENIED, incremental_alter_configs::<TOPIC_RESOURCE>),
        api_case(GROUP_DENIED, incremental_alter_configs::<GROUP_RESOURCE>),
        api_case(CLUSTER_DENIED, incremental_alter_configs::<BROKER_RESOURCE>),
        api_case(CLUSTER_DENIED, incremental_alter_configs::<LOGGER_RESOURCE>),
        api_case(CLUSTER_DENIED, incremental_alter_configs::<CLIENT_METRICS_RESOURCE>),
        api_case(CLUSTER_DENIED, |_| ListConfigResourcesRequest::default()),
        api_case(CLUSTER_DENIED, alter_replica_log_dirs),
        // Versions 0 to 2 have no top-level error code in which to report the denial.
        api_case(&[], |_| DescribeLogDirsRequest { topics: None }).in_versions(0..=2),
        api_case(CLUSTER_DENIED, |_| DescribeLogDirsRequest { topics: None }).in_versions(3..=i16::MAX),
        api_case(CLUSTER_DENIED, elect_leaders),
        api_case(CLUSTER_DENIED, alter_partition_reassignments),
        api_case(CLUSTER_DENIED, |_| ListPartitionReassignmentsRequest::default()),
        api_case(CLUSTER_DENIED, |_| DescribeClientQuotasRequest::default()),
        api_case(CLUSTER_DENIED, alter_client_quotas),
        api_case(CLUSTER_DENIED, |_| DescribeQuorumRequest::default()),
        api_case(CLUSTER_DENIED, |_| UpdateFeaturesRequest::default()),
        api_case(CLUSTER_DENIED, |_| UnregisterBrokerRequest { broker_id: 2 }),
        api_case(CLUSTER_DENIED, |_| UnregisterControllerRequest { controller_id: 2 }),
        api_case(CLUSTER_DENIED, |_| AddRaftVoterRequest::default()),
        api_case(CLUSTER_DENIED, |_| RemoveRaftVoterRequest::default()),
        api_case(CLUSTER_DENIED, |_| fence_standalone::FenceStandaloneRequest::default()),
        api_case(CLUSTER_DENIED, |_| share_state::ShareStateRequest::default()),
        api_case(CLUSTER_DENIED, |_| write_dead_letters::WriteDeadLettersRequest::default()),
        api_case(CLUSTER_DENIED, |_| resume_dead_letters::ResumeDeadLettersRequest::default()),
        api_case(CLUSTER_DENIED, |_| prepare_join::PrepareJoinRequest::default()),
        api_case(CLUSTER_DENIED, |_| backup::BackupRequest::default()),
        api_case(CLUSTER_DENIED, |_| backup_step::BackupStepRequest::default()),
        api_case(CLUSTER_DENIED, |_| mirror::MirrorRequest::default()),
        api_case(CLUSTER_DENIED, |_| tiered_end::TieredEndRequest::default()),
        api_case(CLUSTER_DENIED, |_| local_starts::LocalStartsRequest::default()),
        api_case(CLUSTER_DENIED, |_| remove_nodes::RemoveNodesRequest { node_ids: vec![2], ..Default::default() }),
        api_case(CLUSTER_DENIED, |_| DescribeUserScramCredentialsRequest { users: None }),
        api_case(CLUSTER_DENIED, alter_user_scram_credentials),
        api_case(CLUSTER_DENIED, describe_acls),
        api_case(CLUSTER_DENIED, create_acls),
        api_case(CLUSTER_DENIED, delete_acls),
        api_case(CLUSTER_DENIED, |_| EnvelopeRequest::default()),
        // Telemetry needs no permission, but pushing requires an assigned instance id.
        api_case(&[], |_| GetTelemetrySubscriptionsRequest::default()),
        api_case(&[ErrorCode::INVALID_REQUEST], |_| PushTelemetryRequest::default()),
    ]
}

pub(super) fn describe_configs<const TYPE: i8>(params: &RequestParams) -> DescribeConfigsRequest {
    let resource = describe_configs::DescribeConfigsResource {
        resource_type: TYPE,
        resource_name: params.name.to_owned(),
        configuration_keys: None,
    };
    DescribeConfigsRequest { resources: vec![resource], ..Default::default() }
}

fn alter_configs<const TYPE: i8>(params: &RequestParams) -> AlterConfigsRequest {
    let config = alter_configs::AlterableConfig { name: "retention.ms".to_owned(), value: Some("1000".to_owned()) };
    let resource = alter_configs::AlterConfigsResource {
        resource_type: TYPE,
        resource_name: params.name.to_owned(),
        configs: vec![config],
    };
    AlterConfigsRequest { resources: vec![resource], validate_only: true }
}

pub(super) fn incremental_alter_configs<const TYPE: i8>(params: &RequestParams) -> IncrementalAlterConfigsRequest {
    let (name, value) = ("retention.ms".to_owned(), Some("1000".to_owned()));
    let config = incremental_alter_configs::AlterableConfig { name, value, config_operation: 0 };
    let resource = incremental_alter_configs::AlterConfigsResource {
        resource_type: TYPE,
        resource_name: params.name.to_owned(),
        configs: vec![config],
    };
    IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: true }
}

fn alter_replica_log_dirs(params: &RequestParams) -> AlterReplicaLogDirsRequest {
    let topic = alter_replica_log_dirs::AlterReplicaLogDirTopic { name: params.name.to_owned(), partitions: vec![0] };
    let dir = alter_replica_log_dirs::AlterReplicaLogDir { path: "/data".to_owned(), topics: vec![topic] };
    AlterReplicaLogDirsRequest { dirs: vec![dir] }
}

fn elect_leaders(params: &RequestParams) -> ElectLeadersRequest {
    let topic = elect_leaders::TopicPartitions { topic: params.name.to_owned(), partitions: vec![0] };
    ElectLeadersRequest { topic_partitions: Some(vec![topic]), ..Default::default() }
}

fn alter_partition_reassignments(params: &RequestParams) -> AlterPartitionReassignmentsRequest {
    let partition =
        alter_partition_reassignments::ReassignablePartition { partition_index: 0, replicas: Some(vec![1]) };
    let topic =
        alter_partition_reassignments::ReassignableTopic { name: params.name.to_owned(), partitions: vec![partition] };
    AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() }
}

fn alter_client_quotas(params: &RequestParams) -> AlterClientQuotasRequest {
    let (entity_type, entity_name) = ("user".to_owned(), Some(params.name.to_owned()));
    let op = alter_client_quotas::OpData { key: "producer_byte_rate".to_owned(), value: 1024.0, remove: false };
    let entry = alter_client_quotas::RequestedEntryData {
        entity: vec![alter_client_quotas::RequestedEntityData { entity_type, entity_name }],
        ops: vec![op],
    };
    AlterClientQuotasRequest { entries: vec![entry], validate_only: false }
}

fn alter_user_scram_credentials(params: &RequestParams) -> AlterUserScramCredentialsRequest {
    let deletion = alter_user_scram_credentials::ScramCredentialDeletion { name: params.name.to_owned(), mechanism: 1 };
    AlterUserScramCredentialsRequest { deletions: vec![deletion], ..Default::default() }
}

/// Matches any resource type, operation or permission.
const ANY: i8 = 1;

fn describe_acls(_: &RequestParams) -> DescribeAclsRequest {
    let (resource_type_filter, operation, permission_type) = (ANY, ANY, ANY);
    DescribeAclsRequest { resource_type_filter, operation, permission_type, ..Default::default() }
}

fn create_acls(params: &RequestParams) -> CreateAclsRequest {
    let creation = create_acls::AclCreation {
        resource_type: TOPIC_RESOURCE,
        resource_name: params.name.to_owned(),
        principal: "User:nobody".to_owned(),
        host: "*".to_owned(),
        operation: 3,
        permission_type: 3,
        ..Default::default()
    };
    CreateAclsRequest { creations: vec![creation] }
}

fn delete_acls(_: &RequestParams) -> DeleteAclsRequest {
    let filter = delete_acls::DeleteAclsFilter {
        resource_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    DeleteAclsRequest { filters: vec![filter] }
}
