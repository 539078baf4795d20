//! The APIs of the controller listener (KIP-919): those that Kafka's controllers offer to admin clients.

use context::ConnectionInfo;
use protocol::api::Request;
use protocol::messages::*;

/// Envelope and Fetch are absent, although Kafka's controllers have them: Ottla's nodes use their own protocol on this
/// listener.
const CONTROLLER_API_KEYS: &[i16] = &[
    ApiVersionsRequest::KEY,
    SaslHandshakeRequest::KEY,
    SaslAuthenticateRequest::KEY,
    CreateTopicsRequest::KEY,
    DeleteTopicsRequest::KEY,
    CreatePartitionsRequest::KEY,
    DescribeAclsRequest::KEY,
    CreateAclsRequest::KEY,
    DeleteAclsRequest::KEY,
    DescribeConfigsRequest::KEY,
    AlterConfigsRequest::KEY,
    IncrementalAlterConfigsRequest::KEY,
    CreateDelegationTokenRequest::KEY,
    RenewDelegationTokenRequest::KEY,
    ExpireDelegationTokenRequest::KEY,
    DescribeDelegationTokenRequest::KEY,
    ElectLeadersRequest::KEY,
    AlterPartitionReassignmentsRequest::KEY,
    ListPartitionReassignmentsRequest::KEY,
    AlterClientQuotasRequest::KEY,
    DescribeUserScramCredentialsRequest::KEY,
    AlterUserScramCredentialsRequest::KEY,
    DescribeQuorumRequest::KEY,
    AddRaftVoterRequest::KEY,
    RemoveRaftVoterRequest::KEY,
    UpdateFeaturesRequest::KEY,
    DescribeClusterRequest::KEY,
    UnregisterBrokerRequest::KEY,
    UnregisterControllerRequest::KEY,
];

/// Whether the listener of `connection` offers the API with this key, given that the dispatch table has it.
pub(super) fn is_offered(connection: &ConnectionInfo, key: i16) -> bool {
    !connection.is_controller_listener || CONTROLLER_API_KEYS.contains(&key)
}
