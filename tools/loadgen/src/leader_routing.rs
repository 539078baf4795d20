//! Routes a producer's partitions to their leaders, with one connection per leader. There is a single connection until
//! a leader changes.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::Poll;

use client::{ClientError, Cluster};
use protocol::ErrorCode;

use crate::connection::{ConnectionError, RawConnection};
use crate::schedule::DueBatch;

/// An in-flight request.
pub(crate) struct InFlightRequest {
    pub(crate) batch: DueBatch,
    pub(crate) correlation_id: i32,
    pub(crate) sent_at: u64,
    /// The index into the producer's partition list.
    pub(crate) partition_index: usize,
    /// When these records were first sent, before any retries.
    pub(crate) first_sent_at: u64,
}

/// A broker connection and its in-flight requests, oldest first.
pub(crate) struct Route {
    address: String,
    pub(crate) connection: RawConnection,
    pub(crate) is_open: bool,
    pub(crate) in_flight: VecDeque<InFlightRequest>,
}

impl Route {
    fn new(address: String, connection: RawConnection) -> Route {
        Route { address, connection, is_open: true, in_flight: VecDeque::new() }
    }
}

/// The connections of one producer, at most one per broker. Entries are never removed, so their indexes are stable.
pub(crate) struct Routes {
    pub(crate) all: Vec<Route>,
    /// For each entry of the producer's partition list, the index in `all` of the connection that serves it.
    route_by_partition: Vec<usize>,
}

impl Routes {
    /// Routes all partitions to one broker.
    pub(crate) fn single(address: String, connection: RawConnection, partition_count: usize) -> Routes {
        Routes { all: vec![Route::new(address, connection)], route_by_partition: vec![0; partition_count] }
    }

    /// Returns the connection index for the partition at index `partition_index`.
    pub(crate) fn route_index(&self, partition_index: usize) -> usize {
        self.route_by_partition[partition_index]
    }

    /// Returns the number of in-flight requests across all connections.
    pub(crate) fn in_flight(&self) -> usize {
        self.all.iter().map(|route| route.in_flight.len()).sum()
    }

    /// Returns the connection index and send time of the oldest in-flight request.
    pub(crate) fn oldest(&self) -> Option<(usize, u64)> {
        let oldest = self
            .all
            .iter()
            .enumerate()
            .filter_map(|(route_index, route)| Some((route_index, route.in_flight.front()?.sent_at)));
        oldest.min_by_key(|(_, sent_at)| *sent_at)
    }

    /// Waits until any connection is readable or connection `to_write` is writable. An error carries the index of the
    /// failed connection. Cancel safe.
    pub(crate) async fn ready(&mut self, to_write: Option<usize>) -> Result<(), (usize, ConnectionError)> {
        poll_fn(|context| {
            let mut found = Poll::Pending;
            for (route_index, route) in self.all.iter_mut().enumerate().filter(|(_, route)| route.is_open) {
                match route.connection.poll_ready(context, to_write == Some(route_index)) {
                    Poll::Ready(Err(error)) => return Poll::Ready(Err((route_index, error))),
                    Poll::Ready(Ok(())) => found = Poll::Ready(Ok(())),
                    Poll::Pending => {}
                }
            }
            found
        })
        .await
    }

    /// Refreshes the partition leaders and opens any missing connections.
    pub(crate) async fn refresh_leaders(
        &mut self,
        cluster: &Cluster,
        topic: &str,
        partitions: &[i32],
    ) -> Result<(), ClientError> {
        let topic = cluster.topic(topic).await?;
        let mut route_by_partition = Vec::with_capacity(partitions.len());
        for partition in partitions {
            let partition_metadata =
                topic.partitions.iter().find(|partition_metadata| partition_metadata.index == *partition);
            let address = partition_metadata.and_then(|partition_metadata| cluster.address(partition_metadata.leader?));
            let address = address.ok_or_else(|| no_leader(&topic.name, *partition))?;
            route_by_partition.push(self.connect(cluster, address).await?);
        }
        self.route_by_partition = route_by_partition;
        Ok(())
    }

    /// Returns whether a connection's SASL session is about to expire, so that it must be replaced.
    pub(crate) fn is_session_expiring(&self) -> bool {
        self.all.iter().any(|route| route.is_open && route.connection.is_session_expiring())
    }

    /// Marks connections with an expiring SASL session as closed. No requests may be in flight.
    pub(crate) fn close_expiring(&mut self) {
        self.all
            .iter_mut()
            .filter(|route| route.connection.is_session_expiring())
            .for_each(|route| route.is_open = false);
    }

    /// Reopens the closed connections.
    pub(crate) async fn reopen(&mut self) -> Result<(), ClientError> {
        for route in self.all.iter_mut().filter(|route| !route.is_open) {
            route.connection = route.connection.connect_to(&route.address).await?;
            route.is_open = true;
        }
        Ok(())
    }

    /// Returns the index of an open connection to `address`, connecting if necessary.
    async fn connect(&mut self, cluster: &Cluster, address: String) -> Result<usize, ClientError> {
        let Some(route_index) = self.all.iter().position(|route| route.address == address) else {
            let connection = RawConnection::connect(&address, cluster.security()).await?;
            self.all.push(Route::new(address, connection));
            return Ok(self.all.len() - 1);
        };
        let route = &mut self.all[route_index];
        if !route.is_open {
            route.connection = route.connection.connect_to(&address).await?;
            route.is_open = true;
        }
        Ok(route_index)
    }
}

fn no_leader(topic: &str, partition: i32) -> ClientError {
    ClientError::Kafka {
        what: format!("partition {partition} of topic {topic}"),
        code: ErrorCode::LEADER_NOT_AVAILABLE,
        message: None,
    }
}

/// Returns whether the error code only indicates a leader change, which does not count as a failure.
pub(crate) fn is_leader_change(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::LEADER_NOT_AVAILABLE
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::UNKNOWN_LEADER_EPOCH
    )
}
