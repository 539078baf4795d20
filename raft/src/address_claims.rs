//! What the quorum contributes when its broker claims another broker's address from a standalone node that runs there.
//!
//! The claim travels over the Kafka protocol, where any client could make it. The standalone node therefore has it
//! confirmed at the claimant's controller listener.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use protocol::Uuid;
use state::cluster::Image;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::mutex::lock;
use crate::transport::member_map::MEMBERS_MAX;

/// A handle that the broker and its member of the quorum share. It works while the member is still starting.
#[derive(Clone, Debug, Default)]
pub struct AddressClaims(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    challenges: Mutex<BTreeSet<String>>,
    exits: watch::Sender<BTreeMap<i32, Instant>>,
    waiting: watch::Sender<Option<ClusterView>>,
}

/// A member's knowledge of its cluster.
#[derive(Clone, Debug)]
pub struct ClusterView {
    /// The metadata, which has the brokers' addresses.
    pub image: Arc<Image>,
    /// See [`Quorum::recovery_id`](crate::Quorum::recovery_id).
    pub recovery_id: String,
    /// The host and port of the member's own controller listener.
    pub controller_address: (String, u16),
}

/// The controller listener confirms a claim until this is dropped.
#[derive(Debug)]
pub struct OpenClaim<'a> {
    claims: &'a AddressClaims,
    challenge: String,
}

impl Drop for OpenClaim<'_> {
    fn drop(&mut self) {
        lock(&self.claims.0.challenges).remove(&self.challenge);
    }
}

impl AddressClaims {
    /// Opens a claim on the standalone node that issued `challenge`.
    pub fn open(&self, challenge: Uuid) -> OpenClaim<'_> {
        lock(&self.0.challenges).insert(challenge.to_string());
        OpenClaim { claims: self, challenge: challenge.to_string() }
    }

    /// Subscribes to the time at which each node was last found gone after its connection had closed.
    pub fn exits(&self) -> watch::Receiver<BTreeMap<i32, Instant>> {
        self.0.exits.subscribe()
    }

    /// Resolves if this node restarts and has to wait for other nodes, with what its own log says about them.
    pub async fn waiting(&self) -> ClusterView {
        let view = self.0.waiting.subscribe().wait_for(Option::is_some).await.ok().and_then(|view| view.clone());
        match view {
            Some(view) => view,
            None => std::future::pending().await,
        }
    }

    pub(crate) fn is_open(&self, challenge: &str) -> bool {
        lock(&self.0.challenges).contains(challenge)
    }

    pub(crate) fn record_exit(&self, node_id: i32) {
        self.0.exits.send_modify(|exits| {
            if exits.len() >= MEMBERS_MAX {
                exits.clear();
            }
            exits.insert(node_id, Instant::now());
        });
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.0.waiting.borrow().is_some()
    }

    pub(crate) fn set_waiting(&self, view: Option<ClusterView>) {
        self.0.waiting.send_replace(view);
    }
}
