//! The destination of cluster-level requests: any broker, or the active controller (KIP-919).

use std::sync::Arc;

use client::{ClientError, Cluster, Connection, Target};
use ordered::{CollectOrdered, OrderBy};
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::DescribeClusterRequest;
use protocol::messages::describe_cluster::{DescribeClusterBroker, DescribeClusterResponse};
use security::ClientSecurity;

/// The endpoint type codes of DescribeCluster.
pub(super) const BROKER_ENDPOINT_TYPE: i8 = 1;
pub(super) const CONTROLLER_ENDPOINT_TYPE: i8 = 2;

/// A connection to a node that accepts cluster-level requests.
pub struct Endpoint {
    pub(super) connection: Arc<Connection>,
    client_id: String,
    security: Arc<ClientSecurity>,
    /// The cluster's nodes, sorted by ID: brokers for a broker endpoint, controllers for a controller endpoint.
    pub cluster: DescribeClusterResponse,
}

impl Endpoint {
    /// Connects to the first bootstrap broker that responds. Brokers forward controller requests.
    pub async fn broker(
        target: &Target,
        client_id: &str,
        include_fenced_brokers: bool,
    ) -> Result<Endpoint, ClientError> {
        let connection = target.connect(client_id).await?.any().await?;
        let cluster = describe(&connection, BROKER_ENDPOINT_TYPE, include_fenced_brokers).await?;
        Ok(Endpoint { connection, client_id: client_id.into(), security: Arc::clone(&target.security), cluster })
    }

    /// Connects to the active controller, which is discovered through the first bootstrap controller that responds.
    ///
    /// # Errors
    /// `MISMATCHED_ENDPOINT_TYPE` if the address is a broker listener.
    pub async fn controller(target: &Target, client_id: &str) -> Result<Endpoint, ClientError> {
        let security = &target.security;
        let connection = connect_to_first(target, client_id).await?;
        let cluster = describe(&connection, CONTROLLER_ENDPOINT_TYPE, false).await?;
        let active = cluster.brokers.iter().find(|controller| controller.broker_id == cluster.controller_id);
        let connection = match active.map(address) {
            Some(address) if address != connection.address() => {
                Connection::connect_as(&address, client_id, security).await?
            }
            _ => connection,
        };
        let (connection, security) = (Arc::new(connection), Arc::clone(security));
        Ok(Endpoint { connection, client_id: client_id.into(), security, cluster })
    }

    pub fn is_controller(&self) -> bool {
        self.cluster.endpoint_type == CONTROLLER_ENDPOINT_TYPE
    }

    /// Connects to the node with this ID.
    ///
    /// # Errors
    /// `BROKER_ID_NOT_REGISTERED` if there is no such node.
    pub async fn node(&self, id: i32) -> Result<Connection, ClientError> {
        match self.cluster.brokers.iter().find(|node| node.broker_id == id) {
            Some(node) => Connection::connect_as(&address(node), &self.client_id, &self.security).await,
            None => Err(ClientError::Kafka {
                what: format!("node {id}"),
                code: ErrorCode::BROKER_ID_NOT_REGISTERED,
                message: Some(format!("There is no node {id}.")),
            }),
        }
    }

    /// Returns a handle to the nodes of a controller endpoint.
    pub fn controllers(&self) -> Cluster {
        let addresses = self.cluster.brokers.iter().map(|node| (node.broker_id, address(node))).collect_map();
        Cluster::of_controllers(addresses, &self.client_id, Arc::clone(&self.security))
    }

    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    pub async fn send<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.connection.send(request).await
    }
}

fn address(node: &DescribeClusterBroker) -> String {
    match node.host.contains(':') {
        true => format!("[{}]:{}", node.host, node.port),
        false => format!("{}:{}", node.host, node.port),
    }
}

async fn connect_to_first(target: &Target, client_id: &str) -> Result<Connection, ClientError> {
    let mut reason = "the list of controllers is empty".to_string();
    for address in target.bootstrap.split(',').map(str::trim).filter(|address| !address.is_empty()) {
        let address = address.split_once("://").map_or(address, |(_, address)| address);
        match Connection::connect_as(address, client_id, &target.security).await {
            Ok(connection) => return Ok(connection),
            Err(error) if error.is_authentication_error() => return Err(error),
            Err(error) => reason = error.to_string(),
        }
    }
    Err(ClientError::NoBroker { reason })
}

async fn describe(
    connection: &Connection,
    endpoint_type: i8,
    include_fenced_brokers: bool,
) -> Result<DescribeClusterResponse, ClientError> {
    let request = DescribeClusterRequest { endpoint_type, include_fenced_brokers, ..Default::default() };
    let mut response = connection.send(&request).await?;
    ClientError::check("the cluster", response.error_code, response.error_message.take())?;
    response.brokers.order_by_key(|node| node.broker_id);
    Ok(response)
}
