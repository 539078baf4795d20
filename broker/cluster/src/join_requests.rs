//! Passes requests from their handlers to the tasks that let a standalone node talk to other nodes.

use std::net::IpAddr;

use protocol::Uuid;
use raft::MemberAddress;
use tokio::sync::{Mutex, mpsc, oneshot};

/// A node's request to join this standalone node.
pub struct JoinRequest {
    /// The name by which the joining node has reached this one.
    pub host: String,
    /// The local address of its connection.
    pub local_ip: IpAddr,
}

/// Each response is the host and port of the controller listener, or the reason why no node can join.
pub(crate) type JoinRequests = RequestQueue<JoinRequest, Result<(String, u16), String>>;

/// A claim on this standalone node's address, which the claimant's controller listener has to confirm.
pub struct UnconfirmedClaim {
    pub controller: MemberAddress,
    pub challenge: Uuid,
    /// The local address of the claimant's connection.
    pub local_ip: IpAddr,
}

/// Each response is `None` if the claim was not confirmed, and otherwise says whether the claimant had to authenticate.
pub(crate) type UnconfirmedClaims = RequestQueue<UnconfirmedClaim, Option<bool>>;

/// A queue of one request. Further handlers wait for their turn.
pub struct RequestQueue<Q, R> {
    sender: mpsc::Sender<(Q, oneshot::Sender<R>)>,
    receiver: Mutex<mpsc::Receiver<(Q, oneshot::Sender<R>)>>,
}

impl<Q, R> RequestQueue<Q, R> {
    pub(super) fn new() -> RequestQueue<Q, R> {
        let (sender, receiver) = mpsc::channel(1);
        RequestQueue { sender, receiver: Mutex::new(receiver) }
    }

    /// Waits for the response to a request.
    pub async fn send(&self, request: Q) -> R {
        let (respond, response) = oneshot::channel();
        // Cannot fail: this queue owns the receiver.
        let _ = self.sender.send((request, respond)).await;
        match response.await {
            Ok(response) => response,
            // This node is restarting. Closing the connection makes the other node retry.
            Err(_) => std::future::pending().await,
        }
    }

    /// Waits for the next request.
    pub async fn receive(&self) -> (Q, oneshot::Sender<R>) {
        match self.receiver.lock().await.recv().await {
            Some(request) => request,
            None => std::future::pending().await,
        }
    }
}
