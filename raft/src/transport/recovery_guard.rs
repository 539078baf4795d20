//! Decides which of two nodes must stop if only one has been through `ottla cluster recover`.
//!
//! The recovered node wins, unless it has never served and the other belongs to a working quorum. The recovery was then a
//! mistake, and the quorum has acknowledged writes that the recovered node lacks.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use super::handshake::Hello;
use super::message::HandshakeRejected;
use crate::config::METADATA_DIR;
use crate::meta_properties::RecoveryId;

#[derive(Default)]
pub(crate) struct RecoveryGuard {
    /// Whether this node's last poll found an active controller.
    has_controller: AtomicBool,
    /// False until the starting node knows that it has no reason to yield.
    is_confirmed: AtomicBool,
    /// Why this node must not start, if it has never served.
    objection: OnceLock<String>,
}

impl RecoveryGuard {
    pub(super) fn has_controller(&self) -> bool {
        self.has_controller.load(Ordering::Relaxed)
    }

    pub(crate) fn set_has_controller(&self, has_controller: bool) {
        self.has_controller.store(has_controller, Ordering::Relaxed);
    }

    pub(super) fn may_yield(&self) -> bool {
        !self.is_confirmed.load(Ordering::Relaxed)
    }

    /// From now on, this node fences every node that has missed its recovery.
    pub(crate) fn confirm(&self) {
        self.is_confirmed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn objection(&self) -> Option<&String> {
        self.objection.get()
    }

    /// Checks that an authenticated peer has been through the same recoveries as this node.
    pub(super) fn check(&self, own: Option<RecoveryId>, other: &Hello) -> Result<(), HandshakeRejected> {
        let (Some(own), Some(peer)) = (own, other.recovery()) else { return Ok(()) };
        let (id, address) = (other.node_id, &other.address);
        if own == peer {
            Ok(())
        } else if own.count > peer.count {
            if other.has_controller {
                let _ = self.objection.set(format!(
                    "`ottla cluster recover` was run on this directory, but the cluster still works: node {id} at {address} has \
                     an active controller. To rejoin it, move {METADATA_DIR} out of the data directory and start this node \
                     again. To replace it with this node's older data, stop all its nodes first"
                ));
            }
            Err(HandshakeRejected::Unauthenticated(format!(
                "node {id} at {address} is fenced: it has the metadata from before `ottla cluster recover`"
            )))
        } else if other.may_yield && self.has_controller() {
            Err(HandshakeRejected::Unauthenticated(format!(
                "node {id} at {address} has been through `ottla cluster recover`, although this cluster works; see its log"
            )))
        } else {
            Err(HandshakeRejected::Fenced(format!(
                "this node is fenced: `ottla cluster recover` has restarted the cluster from another directory, and node {id} \
                 at {address} belongs to the recovered cluster. This node's files are unchanged. To join that cluster, copy \
                 what you need from the data directory, move {METADATA_DIR} out of it, and start the node again"
            )))
        }
    }
}
