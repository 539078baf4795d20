//! Authorization checks for handlers, and the error code of each denial.
//!
//! Handlers authorize before they reveal anything about a resource, including whether it exists.

use std::sync::Arc;

use coordinators::group::Topics;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource, ResourceType};
use state::cluster::ApiError;

use crate::Context;

impl Context {
    /// Authorizes an operation on a resource.
    ///
    /// # Errors
    /// The authorization error code of the resource type.
    pub fn check(&self, operation: Operation, resource: Resource<'_>) -> Result<(), ErrorCode> {
        if self.authorize(operation, resource) { Ok(()) } else { Err(authorization_error_code(resource.kind)) }
    }

    /// Authorizes an operation on a topic given by id, or by name if the id is zero. An unknown id passes this check,
    /// and the handler's lookup then reports it as unknown; topic ids are not secret.
    ///
    /// # Errors
    /// `TOPIC_AUTHORIZATION_FAILED`.
    pub fn check_topic(&self, operation: Operation, name: &str, id: Uuid) -> Result<(), ErrorCode> {
        if self.broker.authorizer().is_disabled() {
            return Ok(());
        }
        if id.is_zero() && !name.is_empty() {
            return self.check(operation, Resource::topic(name));
        }
        match self.broker.image().topic_by_id(id) {
            Some(topic) => self.check(operation, Resource::topic(&topic.name)),
            None => Ok(()),
        }
    }

    /// Authorizes an operation on the cluster.
    ///
    /// # Errors
    /// `CLUSTER_AUTHORIZATION_FAILED`, with Kafka's message.
    pub fn check_cluster(&self, operation: Operation) -> Result<(), ApiError> {
        self.check(operation, Resource::CLUSTER).map_err(default_error)
    }

    /// Authorizes one of Ottla's own inter-broker requests. Without ACLs everyone has `ClusterAction`, so this also refuses
    /// a client that cannot be another broker.
    ///
    /// # Errors
    /// `CLUSTER_AUTHORIZATION_FAILED`.
    pub fn check_other_broker(&self) -> Result<(), ApiError> {
        if !self.broker.authorizer().is_disabled() {
            return self.check_cluster(Operation::ClusterAction);
        }
        let (connection, config) = (&self.connection, self.broker.config());
        // Brokers never wrap these requests in an Envelope, in which any principal can be asserted.
        let is_forwarded = Arc::ptr_eq(&connection.authenticator, self.broker.authn().internal());
        let is_sasl_client = connection.session.is_some()
            && !connection.principal().is_broker
            && config.own_login_listener() != Some(&connection.listener.name);
        match self.broker.cluster().quorum().is_single_node() || is_forwarded || is_sasl_client {
            true => Err(default_error(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)),
            false => Ok(()),
        }
    }

    /// Requires that a request that names a cluster names this one.
    ///
    /// # Errors
    /// `INCONSISTENT_CLUSTER_ID`.
    pub fn check_cluster_id(&self, cluster_id: Option<&str>) -> Result<(), ApiError> {
        let own_id = self.broker.cluster().quorum().cluster_id();
        if cluster_id.is_none_or(|cluster_id| cluster_id == own_id) {
            return Ok(());
        }
        let message = format!("The request is for another cluster. This cluster's ID is {own_id}.");
        Err(ApiError::new(ErrorCode::INCONSISTENT_CLUSTER_ID, message))
    }

    /// Requires `Create` on either the cluster or the topic.
    ///
    /// # Errors
    /// `TOPIC_AUTHORIZATION_FAILED`.
    pub fn check_create_topic(&self, topic: &str) -> Result<(), ErrorCode> {
        match self.authorize_quietly(Operation::Create, Resource::CLUSTER) {
            true => Ok(()),
            false => self.check(Operation::Create, Resource::topic(topic)),
        }
    }

    /// The topics that a group member's subscription patterns may match: those it is allowed to describe.
    pub fn describable_topics(&self) -> Topics {
        let topics = Topics::new(self.broker.image());
        if self.broker.authorizer().is_disabled() {
            return topics;
        }
        let member = self.clone();
        topics.with_visibility(Arc::new(move |name: &str| {
            member.authorize_quietly(Operation::Describe, Resource::topic(name))
        }))
    }

    /// Whether the client has `ClusterAction`. A negative result is not logged as a denial.
    pub fn has_cluster_action(&self) -> bool {
        self.authorize_quietly(Operation::ClusterAction, Resource::CLUSTER)
    }
}

/// An error with Kafka's default message for `code`.
pub fn default_error(code: ErrorCode) -> ApiError {
    ApiError::new(code, code.default_message())
}

fn authorization_error_code(kind: ResourceType) -> ErrorCode {
    match kind {
        ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ResourceType::Cluster => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ResourceType::DelegationToken | ResourceType::User => ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED,
    }
}
