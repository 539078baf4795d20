//! Routes a producer's partitions to their leaders, with one connection per leader. There is a single connection until
//! a leader changes.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::Poll;

use client::{ClientError, Cluster};
use protocol::ErrorCode;

use crate::link::{Link, Lost};
use crate::schedule::Due;

/// An in-flight request.
pub(crate) struct Sent {
    pub(crate) due: Due,
    pub(crate) correlation_id: i32,
    pub(crate) made_at: u64,
    /// The index into the producer's partition list.
    pub(crate) place: usize,
    /// When these records were first sent, before any retries.
    pub(crate) first_made_at: u64,
}

/// A broker connection and its in-flight requests, oldest first.
pub(crate) struct Route {
    address: String,
    pub(crate) link: Link,
    pub(crate) is_open: bool,
    pub(crate) in_flight: VecDeque<Sent>,
}

impl Route {
    fn new(address: String, link: Link) -> Route {
        Route { address, link, is_open: true, in_flight: VecDeque::new() }
    }
}

/// The connections of one producer, at most one per broker. Entries are never removed, so their indexes are stable.
pub(crate) struct Routes {
    pub(crate) all: Vec<Route>,
    /// The index of each partition's connection, by index into the partition list.
    of_place: Vec<usize>,
}

impl Routes {
    /// Routes all partitions to one broker.
    pub(crate) fn one(address: String, link: Link, places: usize) -> Routes {
        Routes { all: vec![Route::new(address, link)], of_place: vec![0; places] }
    }

    /// Returns the connection index for the partition at index `place`.
    pub(crate) fn of(&self, place: usize) -> usize {
        self.of_place[place]
    }

    /// Returns the number of in-flight requests across all connections.
    pub(crate) fn in_flight(&self) -> usize {
        self.all.iter().map(|route| route.in_flight.len()).sum()
    }

    /// Returns the connection index and creation time of the oldest in-flight request.
    pub(crate) fn oldest(&self) -> Option<(usize, u64)> {
        let oldest =
            self.all.iter().enumerate().filter_map(|(number, route)| Some((number, route.in_flight.front()?.made_at)));
        oldest.min_by_key(|(_, made_at)| *made_at)
    }

    /// Waits until any connection is readable or connection `to_write` is writable. An error carries the index of the
    /// failed connection. Cancel safe.
    pub(crate) async fn ready(&mut self, to_write: Option<usize>) -> Result<(), (usize, Lost)> {
        poll_fn(|context| {
            let mut found = Poll::Pending;
            for (number, route) in self.all.iter_mut().enumerate().filter(|(_, route)| route.is_open) {
                match route.link.poll_ready(context, to_write == Some(number)) {
                    Poll::Ready(Err(lost)) => return Poll::Ready(Err((number, lost))),
                    Poll::Ready(Ok(())) => found = Poll::Ready(Ok(())),
                    Poll::Pending => {}
                }
            }
            found
        })
        .await
    }

    /// Refreshes the partition leaders and opens any missing connections.
    pub(crate) async fn renew(
        &mut self,
        cluster: &Cluster,
        topic: &str,
        partitions: &[i32],
    ) -> Result<(), ClientError> {
        let topic = cluster.topic(topic).await?;
        let mut of_place = Vec::with_capacity(partitions.len());
        for partition in partitions {
            let known = topic.partitions.iter().find(|known| known.index == *partition);
            let address = known.and_then(|known| cluster.address(known.leader?));
            let address = address.ok_or_else(|| no_leader(&topic.name, *partition))?;
            of_place.push(self.to(cluster, address).await?);
        }
        self.of_place = of_place;
        Ok(())
    }

    /// Returns whether a connection's SASL session is about to expire, so that it must be replaced.
    pub(crate) fn is_stale(&self) -> bool {
        self.all.iter().any(|route| route.is_open && route.link.is_stale())
    }

    /// Marks the stale connections as closed. No requests may be in flight.
    pub(crate) fn close_stale(&mut self) {
        self.all.iter_mut().filter(|route| route.link.is_stale()).for_each(|route| route.is_open = false);
    }

    /// Reopens the closed connections.
    pub(crate) async fn reopen(&mut self) -> Result<(), ClientError> {
        for route in self.all.iter_mut().filter(|route| !route.is_open) {
            route.link = route.link.another(&route.address).await?;
            route.is_open = true;
        }
        Ok(())
    }

    /// Returns the index of an open connection to `address`, connecting if necessary.
    async fn to(&mut self, cluster: &Cluster, address: String) -> Result<usize, ClientError> {
        let Some(number) = self.all.iter().position(|route| route.address == address) else {
            let link = Link::connect(&address, cluster.security()).await?;
            self.all.push(Route::new(address, link));
            return Ok(self.all.len() - 1);
        };
        let route = &mut self.all[number];
        if !route.is_open {
            route.link = route.link.another(&address).await?;
            route.is_open = true;
        }
        Ok(number)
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
pub(crate) fn has_moved(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::LEADER_NOT_AVAILABLE
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::UNKNOWN_LEADER_EPOCH
    )
}
