//! The handshake that starts every connection between nodes.
//!
//! The caller sends its `Hello`, and the listener replies with its own. Both then prove knowledge of the cluster
//! secret, in the same order. A proof is an HMAC-SHA-256 over both `Hello` messages. Each `Hello` has a fresh nonce, so
//! a proof cannot be replayed on another connection. Without TLS, the traffic that follows is not encrypted.
//!
//! While the secret is being changed, a caller has two and sends a proof of each. The listener answers with one that both have.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, OnceLock};

use protocol::Uuid;
use security::{HmacAlgorithm, Secret};
use serde::{Deserialize, Serialize};
use state::cluster::MetadataVersion;
use tokio::sync::watch;

use super::framed_stream::{CONFIRM, FramedStream, HANDSHAKE_REJECTED, HELLO, PROOF, ReceivedFrame};
use super::message::{CallError, HandshakeRejected};
use super::recovery_guard::RecoveryGuard;
use super::secret_rollout::SecretRollout;
use crate::clock::wall_ms;
use crate::config::{MemberTls, NodeRole, PeerAuthn};
use crate::error::RaftError;
use crate::meta_properties::{RecoveryId, random_uuid};
use crate::mutex::lock;
use crate::types::{Address, Member};

/// The version of the protocol between nodes.
const PROTOCOL_VERSION: u16 = 2;
/// The size limit of a handshake message. It is small because the sender is not authenticated yet.
const HANDSHAKE_BYTES_MAX: usize = 4 * 1024;

/// The clock skew in milliseconds above which a warning is logged. It must exceed the handshake latency.
const CLOCK_SKEW_MAX_MS: u64 = 10_000;

/// The node ID with which a joining node makes its first contact. No member has it.
pub(crate) const UNASSIGNED_NODE_ID: i32 = i32::MAX;

/// The size of one proof.
const PROOF_BYTES: usize = 32;

const CALLER: u8 = 0;
const LISTENER: u8 = 1;

/// The handshake message that identifies a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Hello {
    protocol: u16,
    /// `None` until the node belongs to a cluster.
    cluster_id: Option<String>,
    pub(crate) node_id: i32,
    pub(crate) directory_id: String,
    /// The node's advertised address.
    pub(crate) address: Address,
    /// Random for each connection.
    pub(crate) nonce: String,
    /// The node's wall clock, in milliseconds since 1970.
    pub(super) now_ms: i64,
    /// The newest metadata version that the node can apply.
    pub(crate) metadata_version: MetadataVersion,
    /// A random ID of the sending process, which distinguishes two processes with the same node ID.
    instance: String,
    /// Identifies the last `ottla cluster recover` that the node has been through. `None` while the node has no log.
    recovery: Option<RecoveryId>,
    /// Whether the node belongs to a quorum with an active controller.
    pub(super) has_controller: bool,
    /// Whether the node may still refuse to start because its recovery was a mistake.
    pub(super) may_yield: bool,
    /// Whether the node has `ottla.cluster.secret`.
    has_secret: bool,
    pub(crate) role: NodeRole,
    /// Whether the sender proved on this connection that it knows the cluster secret. The receiver sets this field; it
    /// is not transmitted.
    #[serde(skip)]
    pub(super) has_proven_secret: bool,
}

/// The fields that the [`Hello`] of any release can be read as, so that a node which is too old can be named.
#[derive(Deserialize)]
struct HelloOfAnyRelease {
    node_id: i32,
    address: Address,
    #[serde(default)]
    metadata_version: MetadataVersion,
}

impl Hello {
    /// Returns the ID of the last `ottla cluster recover` that the sender has been through. `None` if the sender has no
    /// log yet, and so may join its cluster regardless of recoveries.
    pub(crate) fn recovery(&self) -> Option<RecoveryId> {
        self.recovery.clone()
    }

    /// Whether the sender says that it has a metadata log, and so belongs to a cluster already.
    pub(crate) fn has_log(&self) -> bool {
        self.recovery.is_some()
    }

    /// Whether both handshakes come from the same process.
    pub(super) fn is_same_process(&self, other: &Hello) -> bool {
        (&self.instance, &self.address) == (&other.instance, &other.address)
    }

    pub(crate) fn member(&self) -> Member {
        Member {
            node_id: self.node_id,
            directory_id: self.directory_id.clone(),
            address: Some(self.address.clone()),
            ..Member::default()
        }
    }
}

/// This node's identity and credentials.
pub(crate) struct NodeIdentity {
    pub(crate) node_id: i32,
    pub(crate) directory_id: Uuid,
    /// A random ID of this process, which distinguishes it from another process with the same node ID.
    pub(crate) instance: Uuid,
    pub(crate) member_identity: watch::Sender<MemberIdentity>,
    pub(crate) address: Address,
    /// Never changes once set.
    pub(crate) cluster_id: OnceLock<String>,
    pub(crate) secret: Option<Secret>,
    pub(crate) previous_secret: Option<Secret>,
    pub(crate) peer_check: PeerAuthn,
    pub(crate) role: NodeRole,
    pub(crate) secret_rollout: SecretRollout,
    pub(crate) recovery_guard: RecoveryGuard,
    /// The nonces of the handshakes that this node has started and not finished.
    pub(crate) outbound_nonces: Mutex<BTreeSet<Vec<u8>>>,
    pub(crate) tls: Option<Arc<MemberTls>>,
}

/// Removes a nonce from [`NodeIdentity::outbound_nonces`] when its handshake ends or is cancelled.
struct NonceGuard<'a> {
    identity: &'a NodeIdentity,
    nonce: Vec<u8>,
}

impl Drop for NonceGuard<'_> {
    fn drop(&mut self) {
        lock(&self.identity.outbound_nonces).remove(&self.nonce);
    }
}

/// The part of a node's identity that can change during its startup. A change closes existing connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberIdentity {
    pub(crate) member_id: Uuid,
    pub(crate) recovery: Option<RecoveryId>,
}

impl NodeIdentity {
    pub(crate) fn member(&self) -> Member {
        Member {
            node_id: self.node_id,
            directory_id: self.member_id().to_string(),
            address: Some(self.address.clone()),
            ..Member::default()
        }
    }

    pub(crate) fn member_identity(&self) -> MemberIdentity {
        self.member_identity.borrow().clone()
    }

    pub(crate) fn member_id(&self) -> Uuid {
        self.member_identity.borrow().member_id
    }

    pub(crate) fn set_member_id(&self, member_id: Uuid) {
        self.member_identity.send_modify(|member_identity| member_identity.member_id = member_id);
    }

    pub(crate) fn recovery(&self) -> Option<RecoveryId> {
        self.member_identity().recovery
    }

    pub(crate) fn set_recovery(&self, recovery: Option<RecoveryId>) {
        self.member_identity.send_modify(|member_identity| member_identity.recovery = recovery);
    }

    /// Whether the `other` handshake comes from this very process, which has connected to itself through another
    /// address.
    pub(crate) fn is_own_process(&self, other: &Hello) -> bool {
        other.instance == self.instance.to_string()
    }

    /// Whether this process is in the middle of a handshake that it began with this nonce.
    pub(crate) fn has_outbound_nonce(&self, nonce: &[u8]) -> bool {
        lock(&self.outbound_nonces).contains(nonce)
    }

    /// Whether a connecting node that passed the handshake must still be authenticated by checking its address.
    pub(crate) fn must_check_address(&self, caller: &Hello) -> bool {
        match self.peer_check {
            _ if caller.has_proven_secret => false,
            PeerAuthn::Password(_) => false,
            PeerAuthn::Address => true,
            PeerAuthn::None => self.secret.is_some(),
        }
    }

    /// Whether any host that reaches the port passes the handshake.
    pub(crate) fn admits_any_host(&self) -> bool {
        self.secret.is_none() && self.tls.is_none() && self.peer_check == PeerAuthn::None
    }

    /// Whether this node accepts the peer without the cluster secret.
    pub(super) fn accepts_without_secret(&self, peer: &Hello) -> bool {
        self.secret.is_none() || (!peer.has_secret && self.secret_rollout.is_pending(peer.node_id))
    }

    /// Performs the caller's side of the handshake.
    pub(super) async fn handshake_outbound(&self, framed: &mut FramedStream) -> Result<Hello, CallError> {
        let own_hello = self.hello().map_err(CallError::Unreachable)?;
        let guard = NonceGuard { identity: self, nonce: own_hello.nonce.clone().into_bytes() };
        lock(&self.outbound_nonces).insert(guard.nonce.clone());
        let own_hello = send_hello(framed, &own_hello).await?;
        let peer_hello = receive_or_rejection(framed).await?;
        self.check_release(&peer_hello.json(HELLO).map_err(CallError::Unreachable)?)
            .map_err(CallError::HandshakeRejected)?;
        let mut hello: Hello = peer_hello.json(HELLO).map_err(CallError::Unreachable)?;
        self.check_ids(&hello).map_err(CallError::HandshakeRejected)?;
        hello.has_proven_secret = !self.accepts_without_secret(&hello);
        let keys = if hello.has_proven_secret { self.secrets().map(Some).collect() } else { vec![self.password()] };
        let transcript = |prover| proof_transcript(prover, &own_hello, peer_hello.payload());
        let proofs: Vec<u8> = keys.iter().flat_map(|key| proof(*key, &transcript(CALLER))).collect();
        framed.send(PROOF, &proofs).await.map_err(CallError::Unreachable)?;
        let peer_proof = receive_or_rejection(framed).await?;
        if !keys.iter().any(|key| is_valid_proof(&peer_proof, *key, &transcript(LISTENER))) {
            return Err(CallError::HandshakeRejected(self.secret_mismatch(&hello)));
        }
        self.recovery_guard.check(self.recovery(), &hello).map_err(CallError::HandshakeRejected)?;
        Ok(hello)
    }

    /// Performs the listener's side of the handshake and returns the caller's `Hello`. `authorize` may reject the
    /// caller after its proof is verified. Returns `None` if the peer did not start a handshake, but only asked whether
    /// this node sent a certain `Hello` (see `request_confirmation`).
    pub(crate) async fn handshake_inbound<F: Future<Output = Result<(), HandshakeRejected>>>(
        &self,
        framed: &mut FramedStream,
        authorize: impl FnOnce(Hello) -> F,
    ) -> Result<Option<Hello>, CallError> {
        let first_message = receive_message(framed).await?;
        if first_message.kind() == CONFIRM {
            let is_own = self.has_outbound_nonce(first_message.payload());
            return framed.send_json(CONFIRM, &is_own).await.map(|()| None).map_err(CallError::Unreachable);
        }
        if let Err(reason) = self.check_release(&first_message.json(HELLO).map_err(CallError::Unreachable)?) {
            return Err(reject(framed, reason).await);
        }
        let mut hello: Hello = first_message.json(HELLO).map_err(CallError::Unreachable)?;
        if let Err(reason) = self.check_ids(&hello) {
            return Err(reject(framed, reason).await);
        }
        let own_hello = send_hello(framed, &self.hello().map_err(CallError::Unreachable)?).await?;
        let (peer_proof, transcript) =
            (receive_message(framed).await?, proof_transcript(CALLER, first_message.payload(), &own_hello));
        let proven = self.secrets().find(|secret| is_valid_proof(&peer_proof, Some(secret), &transcript));
        hello.has_proven_secret = proven.is_some();
        let key = proven.or(self.password());
        if !hello.has_proven_secret {
            if self.secret.is_some() {
                self.secret_rollout.wait_until_loaded().await;
            }
            if !(self.accepts_without_secret(&hello) && is_valid_proof(&peer_proof, key, &transcript)) {
                return Err(reject(framed, self.secret_mismatch(&hello)).await);
            }
        }
        if let Err(reason) = authorize(hello.clone()).await {
            return Err(reject(framed, reason).await);
        }
        framed
            .send(PROOF, &proof(key, &proof_transcript(LISTENER, first_message.payload(), &own_hello)))
            .await
            .map_err(CallError::Unreachable)?;
        // Check that both nodes have been through the same `ottla cluster recover`. Do so only after sending the proof,
        // so that the caller can trust this node's `Hello` and detect a mismatch too.
        self.recovery_guard.check(self.recovery(), &hello).map_err(CallError::HandshakeRejected)?;
        Ok(Some(hello))
    }

    /// The cluster secret, and then the previous one.
    fn secrets(&self) -> impl Iterator<Item = &Secret> {
        self.secret.iter().chain(self.previous_secret.iter().filter(|_| self.secret.is_some()))
    }

    /// The HMAC key for a peer that does not use the cluster secret, or `None` if there is no key.
    fn password(&self) -> Option<&Secret> {
        match &self.peer_check {
            PeerAuthn::Password(password) => Some(password),
            PeerAuthn::None | PeerAuthn::Address => None,
        }
    }

    fn hello(&self) -> io::Result<Hello> {
        let MemberIdentity { member_id, recovery } = self.member_identity();
        Ok(Hello {
            protocol: PROTOCOL_VERSION,
            cluster_id: self.cluster_id.get().cloned(),
            node_id: self.node_id,
            directory_id: member_id.to_string(),
            address: self.address.clone(),
            nonce: random_uuid().map_err(io::Error::other)?.to_string(),
            now_ms: wall_ms(),
            metadata_version: MetadataVersion::LATEST,
            instance: self.instance.to_string(),
            recovery,
            has_controller: self.recovery_guard.has_controller(),
            may_yield: self.recovery_guard.may_yield(),
            has_secret: self.secret.is_some(),
            role: self.role,
            has_proven_secret: false,
        })
    }

    /// Returns a warning if the clock in a just-received handshake is skewed from this node's.
    pub(crate) fn clock_skew_warning(&self, other: &Hello) -> Option<String> {
        let ahead_ms = other.now_ms.saturating_sub(wall_ms());
        // The warning says only "seconds", "minutes" and so on, without a number. The thresholds lie away from common
        // skews such as exactly one hour, where jitter would change the text from one handshake to the next.
        let unit = match ahead_ms.unsigned_abs() {
            skew_ms if skew_ms <= CLOCK_SKEW_MAX_MS => return None,
            ..50_000 => "seconds",
            50_000..3_000_000 => "minutes",
            3_000_000..80_000_000 => "hours",
            _ => "days",
        };
        let (ahead, behind) = if ahead_ms > 0 { (other.node_id, self.node_id) } else { (self.node_id, other.node_id) };
        Some(format!(
            "clock skew: the clock of node {ahead} is {unit} ahead of node {behind}, so timestamps and retention \
             may be affected; synchronize the clocks with chrony or systemd-timesyncd"
        ))
    }

    fn check_release(&self, other: &HelloOfAnyRelease) -> Result<(), HandshakeRejected> {
        if other.metadata_version >= MetadataVersion::PREVIOUS_RELEASE {
            return Ok(());
        }
        // Every release decodes this variant, logs its text and keeps running.
        Err(HandshakeRejected::Unauthenticated(format!(
            "node {} at {} runs a release that is too old to run beside node {}: first upgrade all nodes to a release \
             with metadata version {}, or stop all nodes and start them all with the new release",
            other.node_id,
            other.address,
            self.node_id,
            MetadataVersion::PREVIOUS_RELEASE.0
        )))
    }

    fn check_ids(&self, other: &Hello) -> Result<(), HandshakeRejected> {
        let (id, other_id, address) = (self.node_id, other.node_id, &other.address);
        if let (Some(own), Some(peer)) = (self.cluster_id.get(), &other.cluster_id)
            && own != peer
        {
            return Err(HandshakeRejected::ClusterMismatch(format!(
                "cluster id mismatch: node {id} belongs to cluster {own}, but node {other_id} at {address} belongs \
                 to cluster {peer}. To move a node to another cluster, give it an empty data directory and no \
                 cluster id; otherwise correct its list of nodes (controller.quorum.bootstrap.servers)"
            )));
        }
        if id == other_id && !self.is_own_process(other) {
            return Err(HandshakeRejected::Unauthenticated(format!(
                "two nodes have node.id={id}, this node and the one at {address}: give each node a unique node.id"
            )));
        }
        Ok(())
    }

    fn secret_mismatch(&self, other: &Hello) -> HandshakeRejected {
        HandshakeRejected::Unauthenticated(format!(
            "node {} and node {} at {} do not have the same secret: set the same ottla.cluster.secret on all nodes; \
             to change it, keep the old one in ottla.cluster.previous.secret until all nodes have the new one",
            self.node_id, other.node_id, other.address
        ))
    }
}

/// Asks the node at the other end of `framed` whether it sent `caller`, a `Hello` received on another connection. That
/// node checks the nonce against its own outbound handshakes.
pub(super) async fn request_confirmation(framed: &mut FramedStream, caller: &Hello) -> Result<bool, CallError> {
    framed.send(CONFIRM, caller.nonce.as_bytes()).await.map_err(CallError::Unreachable)?;
    receive_message(framed).await?.json(CONFIRM).map_err(CallError::Unreachable)
}

/// Sends `hello` and returns its encoded bytes, which both nodes later sign with HMAC to authenticate themselves.
async fn send_hello(framed: &mut FramedStream, hello: &Hello) -> Result<Vec<u8>, CallError> {
    let bytes = serde_json::to_vec(hello).map_err(|error| CallError::Unreachable(error.into()))?;
    framed.send(HELLO, &bytes).await.map_err(CallError::Unreachable)?;
    Ok(bytes)
}

/// Computes the HMAC that proves knowledge of the secret. Without a key, the proof is empty.
fn proof(key: Option<&Secret>, transcript: &[u8]) -> Vec<u8> {
    key.map_or_else(Vec::new, |key| HmacAlgorithm::Sha256.sign(key, transcript))
}

fn is_valid_proof(peer_proof: &ReceivedFrame, key: Option<&Secret>, transcript: &[u8]) -> bool {
    let proofs = || peer_proof.payload().chunks(PROOF_BYTES).take(2);
    let is_valid = |key| proofs().any(|proof| HmacAlgorithm::Sha256.verify(key, transcript, proof));
    peer_proof.kind() == PROOF && key.map_or(peer_proof.payload().is_empty(), is_valid)
}

/// Builds the bytes that a node signs with HMAC to authenticate itself: its role (`prover`) and both `Hello` messages.
fn proof_transcript(prover: u8, caller_hello: &[u8], listener_hello: &[u8]) -> Vec<u8> {
    let length = (caller_hello.len() as u64).to_le_bytes();
    [&[prover], length.as_slice(), caller_hello, listener_hello].concat()
}

/// Receives a handshake message, and does not convert a rejection to an error. The listener uses this function, so that
/// an unauthenticated caller cannot inject text into the broker's log through a rejection reason.
async fn receive_message(framed: &mut FramedStream) -> Result<ReceivedFrame, CallError> {
    let message = framed.receive(HANDSHAKE_BYTES_MAX).await.map_err(CallError::Unreachable)?;
    message.ok_or_else(|| CallError::Unreachable(ErrorKind::UnexpectedEof.into()))
}

/// Receives the listener's next handshake message, converting a rejection to an error.
async fn receive_or_rejection(framed: &mut FramedStream) -> Result<ReceivedFrame, CallError> {
    let message = receive_message(framed).await?;
    match message.kind() {
        HANDSHAKE_REJECTED => Err(match message.json(HANDSHAKE_REJECTED) {
            Ok(reason) => CallError::HandshakeRejected(reason),
            Err(error) => CallError::Unreachable(error),
        }),
        _ => Ok(message),
    }
}

/// Sends the rejection reason to the peer, on a best-effort basis.
async fn reject(framed: &mut FramedStream, reason: HandshakeRejected) -> CallError {
    let _ = framed.send_json(HANDSHAKE_REJECTED, &reason).await;
    CallError::HandshakeRejected(reason)
}

impl From<HandshakeRejected> for RaftError {
    fn from(reason: HandshakeRejected) -> RaftError {
        RaftError::Config(reason.to_string())
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::transport::stream::Stream;

    fn identity(node_id: i32) -> NodeIdentity {
        NodeIdentity {
            node_id,
            directory_id: Uuid::ZERO,
            instance: Uuid([node_id as u8; 16]),
            member_identity: watch::Sender::new(MemberIdentity { member_id: Uuid::ZERO, recovery: None }),
            address: Address { host: "localhost".to_owned(), port: 1 },
            cluster_id: OnceLock::new(),
            secret: Some(Secret::new("between us")),
            previous_secret: None,
            peer_check: PeerAuthn::None,
            role: NodeRole::default(),
            secret_rollout: SecretRollout::new(),
            recovery_guard: RecoveryGuard::default(),
            outbound_nonces: Mutex::default(),
            tls: None,
        }
    }

    #[test]
    fn both_nodes_report_clock_skew_with_the_same_text() {
        let (one, two) = (identity(1), identity(2));
        let hello_from = |node: &NodeIdentity, ahead_ms: i64| {
            let mut hello = node.hello().unwrap();
            hello.now_ms += ahead_ms;
            hello
        };
        for (ahead_ms, expected) in [
            (0, None),
            (5_000, None),
            (30_000, Some("node 2 is seconds ahead of node 1,")),
            (-30_000, Some("node 1 is seconds ahead of node 2,")),
            (5_400_000, Some("node 2 is hours ahead of node 1,")),
            (i64::MIN / 2, Some("node 1 is days ahead of node 2,")),
        ] {
            let warnings = [
                one.clock_skew_warning(&hello_from(&two, ahead_ms)),
                two.clock_skew_warning(&hello_from(&one, -ahead_ms)),
            ];
            assert_eq!(warnings[0], warnings[1]);
            assert_eq!(warnings[0].is_some(), expected.is_some(), "{ahead_ms}");
            assert!(expected.is_none_or(|expected| warnings[0].as_ref().unwrap().contains(expected)), "{warnings:?}");
        }
    }

    /// Returns the caller's and the listener's end of a connection.
    async fn connection() -> (FramedStream, FramedStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let caller = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();
        (FramedStream::new(Stream::Plain(caller)).unwrap(), FramedStream::new(Stream::Plain(server)).unwrap())
    }

    #[tokio::test]
    async fn release_before_the_previous_one_is_rejected_with_a_remedy_in_both_directions() {
        let me = identity(1);
        let mut with_version_3 = serde_json::to_value(identity(2).hello().unwrap()).unwrap();
        with_version_3["metadata_version"] = 3.into();
        let without_version = serde_json::json!({"protocol": 1, "node_id": 2, "address": me.address});
        for old_hello in [with_version_3, without_version] {
            let (mut old, mut new) = connection().await;
            old.send_json(HELLO, &old_hello).await.unwrap();
            let inbound = me.handshake_inbound(&mut new, |_| async { Ok(()) }).await.unwrap_err();
            let received_by_old = receive_or_rejection(&mut old).await.err().unwrap();

            let (mut new, mut old) = connection().await;
            old.send_json(HELLO, &old_hello).await.unwrap();
            let outbound = me.handshake_outbound(&mut new).await.unwrap_err();
            for reason in [inbound, received_by_old, outbound].map(|error| error.to_string()) {
                assert!(reason.starts_with("node 2 at localhost:1 runs a release that is too old"), "{reason}");
                assert!(reason.contains("first upgrade all nodes to a release with metadata version 4"), "{reason}");
            }
        }
    }

    #[tokio::test]
    async fn listener_ignores_a_rejection_reason_sent_by_the_caller() {
        let (mut caller, mut server) = connection().await;
        let me = identity(1);
        let reason = HandshakeRejected::Unauthenticated("the disk of node 1 is full".to_owned());
        caller.send_json(HANDSHAKE_REJECTED, &reason).await.unwrap();
        assert!(matches!(
            me.handshake_inbound(&mut server, |_| async { Ok(()) }).await,
            Err(CallError::Unreachable(_))
        ));
    }
}
