//! One node: its broker process, and the proxy in front of it. `broker/src/dev_node.rs` is the other end.

use std::collections::VecDeque;
use std::io::{self, PipeWriter};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::error::DevError;
use crate::ports::NodePorts;
use crate::proxy::Proxy;
use crate::{lock, report};

/// The hidden command of a node's process.
pub const NODE_COMMAND: &str = "__dev-node";
/// A controlled shutdown needs the quorum, which may be stopped. The node is killed after this time.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const QUEUED_ORDERS_MAX: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeState {
    Starting,
    /// With the broker's own address, behind the proxy.
    Running(SocketAddr),
    /// With the reason, unless that was requested.
    Stopped(Option<String>),
}

enum Order {
    Stop,
    Kill,
    /// A line for the broker, which responds with one.
    Ask(Value, oneshot::Sender<Value>),
}

pub(crate) struct Node {
    pub(crate) id: i32,
    pub(crate) ports: NodePorts,
    settings: Vec<String>,
    state: watch::Sender<NodeState>,
    /// The orders for the latest process.
    orders: Mutex<Option<mpsc::Sender<Order>>>,
}

impl Node {
    pub(crate) fn new(id: i32, ports: NodePorts, settings: Vec<String>) -> Node {
        Node { id, ports, settings, state: watch::Sender::new(NodeState::Stopped(None)), orders: Mutex::new(None) }
    }

    pub(crate) fn state(&self) -> NodeState {
        self.state.borrow().clone()
    }

    pub(crate) fn is_stopped(&self) -> bool {
        matches!(self.state(), NodeState::Stopped(_))
    }

    pub(crate) fn describe(&self) -> Value {
        let state = match self.state() {
            NodeState::Starting => "starting",
            NodeState::Running(_) => "running",
            NodeState::Stopped(_) => "stopped",
        };
        json!({
            "id": self.id,
            "state": state,
            "address": self.ports.kafka.address(),
            "console_url": format!("http://{}", self.ports.console.address()),
            "schema_registry_url": format!("http://{}", self.ports.registry.address()),
        })
    }

    /// Starts the process of a stopped node. It exits when this process does, because its standard input then closes.
    pub(crate) fn spawn(self: &Arc<Self>, program: &Path, keep_dir: PipeWriter, proxy: Arc<Proxy>) -> io::Result<()> {
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let control = UnixStream::from_std(ours)?;
        let mut command = Command::new(program);
        // In its own process group, it keeps serving a test that cleans up after Ctrl-C.
        let child = command.arg(NODE_COMMAND).stdin(OwnedFd::from(theirs)).stdout(keep_dir).process_group(0).spawn()?;
        let (sender, orders) = mpsc::channel(QUEUED_ORDERS_MAX);
        *lock(&self.orders) = Some(sender);
        self.state.send_replace(NodeState::Starting);
        tokio::spawn(Arc::clone(self).supervise(child, control, orders, proxy));
        Ok(())
    }

    async fn supervise(
        self: Arc<Self>,
        mut child: Child,
        control: UnixStream,
        orders: mpsc::Receiver<Order>,
        proxy: Arc<Proxy>,
    ) {
        let mut proxy_task = JoinSet::new();
        let failure = self.serve(control, orders, proxy, &mut proxy_task).await.err();
        // The process may have exited already.
        let _ = child.kill();
        proxy_task.shutdown().await;
        let _ = tokio::task::spawn_blocking(move || child.wait()).await;
        if let (Some(reason), NodeState::Running(_)) = (&failure, self.state()) {
            report(&format!("node {} failed: {reason}", self.id));
        }
        self.state.send_replace(NodeState::Stopped(failure));
    }

    /// Returns when the process has exited or is to be killed.
    async fn serve(
        &self,
        control: UnixStream,
        mut orders: mpsc::Receiver<Order>,
        proxy: Arc<Proxy>,
        proxy_task: &mut JoinSet<()>,
    ) -> Result<(), String> {
        let (reader, mut writer) = control.into_split();
        let (mut lines, mut waiting, mut is_stopping) = (BufReader::new(reader).lines(), VecDeque::new(), false);
        let mut outgoing = Some(json!(self.settings));
        loop {
            if let Some(message) = outgoing.take() {
                // If the process has exited, the next read tells.
                let _ = writer.write_all(format!("{message}\n").as_bytes()).await;
            }
            tokio::select! {
                order = orders.recv() => match order {
                    Some(Order::Ask(message, reply)) => {
                        outgoing = Some(message);
                        waiting.push_back(reply);
                    }
                    Some(Order::Stop) if self.state() != NodeState::Starting => {
                        (outgoing, is_stopping) = (Some(json!("stop")), true);
                    }
                    _ => return Ok(()),
                },
                line = lines.next_line() => {
                    let Some(message) = line.ok().flatten().and_then(|line| serde_json::from_str::<Value>(&line).ok()) else {
                        return if is_stopping { Ok(()) } else { Err("its process exited".to_owned()) };
                    };
                    if let Some(reason) = message["failed"].as_str() {
                        return Err(reason.to_owned());
                    } else if let Some(broker) = message["ready"].as_str().and_then(|address| address.parse().ok()) {
                        let kafka = &self.ports.kafka;
                        let listener = kafka.listen().map_err(|error| format!("cannot listen on {}: {error}", kafka.address()))?;
                        proxy_task.spawn(Arc::clone(&proxy).serve(self.id, listener, broker));
                        self.state.send_replace(NodeState::Running(broker));
                    } else if let Some(reply) = waiting.pop_front() {
                        // The HTTP client may be gone.
                        let _ = reply.send(message);
                    }
                }
            }
        }
    }

    /// Waits until the node is no longer starting.
    pub(crate) async fn await_running(&self) -> Result<(), DevError> {
        match self.await_state(|state| *state != NodeState::Starting).await {
            NodeState::Stopped(reason) => Err(DevError::conflict(format!(
                "node {} did not start: {}",
                self.id,
                reason.as_deref().unwrap_or("it was stopped")
            ))),
            _ => Ok(()),
        }
    }

    /// Stops the node as SIGTERM would, so that it first hands over its partitions.
    pub(crate) async fn stop(&self) {
        if timeout(STOP_TIMEOUT, self.end(Order::Stop)).await.is_err() {
            self.kill().await;
        }
    }

    pub(crate) async fn kill(&self) {
        self.end(Order::Kill).await;
    }

    async fn end(&self, order: Order) {
        self.send(order).await;
        self.await_state(|state| matches!(state, NodeState::Stopped(_))).await;
    }

    /// Has the broker do something, and returns its response.
    pub(crate) async fn ask(&self, message: Value) -> Result<Value, DevError> {
        let (sender, reply) = oneshot::channel();
        self.send(Order::Ask(message, sender)).await;
        let reply = reply.await.map_err(|_| DevError::conflict(format!("node {} has stopped", self.id)))?;
        match reply["error"].as_str() {
            Some(message) => Err(DevError::conflict(message)),
            None => Ok(reply),
        }
    }

    /// A stopped node drops the order.
    async fn send(&self, order: Order) {
        let orders = lock(&self.orders).clone();
        if let Some(orders) = orders {
            let _ = orders.send(order).await;
        }
    }

    async fn await_state(&self, is_wanted: impl FnMut(&NodeState) -> bool) -> NodeState {
        // The wait cannot fail, because `self` has the sender.
        self.state.subscribe().wait_for(is_wanted).await.map_or(NodeState::Stopped(None), |state| state.clone())
    }
}
