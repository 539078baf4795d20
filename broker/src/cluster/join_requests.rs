//! Passes join requests from their handler to the task that opens a standalone node's controller listener.

use std::net::IpAddr;

use tokio::sync::{Mutex, mpsc, oneshot};

/// The host and port of the controller listener, or the reason why no node can join.
pub(crate) type JoinResponse = Result<(String, u16), String>;

/// A node's request to join this standalone node.
pub(crate) struct JoinRequest {
    /// The name by which the joining node has reached this one.
    pub(crate) host: String,
    /// The local address of its connection.
    pub(crate) local_ip: IpAddr,
    pub(crate) respond: oneshot::Sender<JoinResponse>,
}

/// A queue of one request. Further handlers wait for their turn.
pub(crate) struct JoinRequests {
    sender: mpsc::Sender<JoinRequest>,
    receiver: Mutex<mpsc::Receiver<JoinRequest>>,
}

impl JoinRequests {
    pub(super) fn new() -> JoinRequests {
        let (sender, receiver) = mpsc::channel(1);
        JoinRequests { sender, receiver: Mutex::new(receiver) }
    }

    /// Waits for the response to a request.
    pub(crate) async fn send(&self, host: String, local_ip: IpAddr) -> JoinResponse {
        let (respond, response) = oneshot::channel();
        // Cannot fail: this queue owns the receiver.
        let _ = self.sender.send(JoinRequest { host, local_ip, respond }).await;
        match response.await {
            Ok(response) => response,
            // This node is restarting. Closing the connection makes the joining node retry.
            Err(_) => std::future::pending().await,
        }
    }

    /// Waits for the next request.
    pub(crate) async fn receive(&self) -> JoinRequest {
        match self.receiver.lock().await.recv().await {
            Some(request) => request,
            None => std::future::pending().await,
        }
    }
}
