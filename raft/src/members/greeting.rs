//! The handshake that starts every connection between nodes.
//!
//! The caller sends its `Hello`, and the listener replies with its own. Both then prove knowledge of the secret, in
//! the same order. A proof is an HMAC-SHA-256 over both `Hello` messages, each of which has a fresh nonce, so it
//! cannot be replayed on another connection. Without TLS, the traffic that follows is not encrypted.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, OnceLock};

use protocol::Uuid;
use security::{HmacAlgorithm, Secret};
use serde::{Deserialize, Serialize};
use state::cluster::MetadataVersion;
use tokio::sync::watch;

use super::lock;
use super::message::{CallError, Unwelcome};
use super::secret_rollout::SecretRollout;
use super::stream::MemberTls;
use super::wire::{CONFIRM, HELLO, Message, PROOF, UNWELCOME, Wire};
use crate::clock::wall_ms;
use crate::config::{METADATA_DIR, PeerCheck};
use crate::error::RaftError;
use crate::meta_properties::{Recovery, random_uuid};
use crate::types::{Address, Member};

/// The newest protocol version that this release supports. Two nodes use the lower of their versions.
const PROTOCOL: u16 = 2;
/// The size limit of a handshake message. It is small because the sender is not authenticated yet.
const GREETING_BYTES_MAX: usize = 4 * 1024;

/// The clock skew in milliseconds above which a warning is logged. It must exceed the handshake latency.
const CLOCKS_APART_MAX_MS: u64 = 10_000;

const CALLER: u8 = 0;
const CALLED: u8 = 1;

/// The handshake message that identifies a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Hello {
    protocol: u16,
    /// `None` until the node belongs to a cluster.
    cluster_id: Option<String>,
    pub(super) node_id: i32,
    pub(super) directory_id: String,
    /// The node's advertised address.
    pub(super) address: Address,
    /// Random for each connection.
    pub(super) nonce: String,
    /// The node's wall clock, in milliseconds since 1970.
    #[serde(default)]
    now_ms: Option<i64>,
    /// The newest metadata version that the node can apply.
    #[serde(default)]
    pub(super) metadata_version: MetadataVersion,
    /// Random for each process.
    #[serde(default)]
    instance: Option<String>,
    /// `None` while the node has no log, and always in protocol 1.
    #[serde(default)]
    recovery: Option<Recovery>,
    /// Whether the node has `ottla.cluster.secret`. `None` from older releases, which do not support [`CONFIRM`]
    /// either.
    #[serde(default)]
    pub(super) has_secret: Option<bool>,
    /// Whether the node proved the cluster secret on this connection. Set by the receiver.
    #[serde(skip)]
    pub(super) has_proven_secret: bool,
}

/// The credential to offer a pending member whose release does not report whether it has the cluster secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    WithSecret,
    WithoutSecret,
}

impl Hello {
    /// Whether requests and replies are wrapped in an `Envelope`.
    pub(super) fn uses_envelopes(&self) -> bool {
        self.protocol >= 2
    }

    /// `None` if the node may join any recovery of its cluster.
    pub(super) fn recovery(&self) -> Option<Recovery> {
        if self.protocol >= 2 { self.recovery.clone() } else { Some(Recovery::default()) }
    }

    /// Whether both handshakes come from the same process. Protocol 1 has no instance id, so only the addresses are
    /// compared.
    pub(super) fn is_same_process(&self, other: &Hello) -> bool {
        (&self.instance, &self.address) == (&other.instance, &other.address)
    }

    pub(super) fn member(&self) -> Member {
        Member { node_id: self.node_id, directory_id: self.directory_id.clone(), address: Some(self.address.clone()) }
    }
}

/// This node's identity and credentials.
pub(super) struct Identity {
    pub(super) node_id: i32,
    pub(super) directory_id: Uuid,
    /// Random for each process.
    pub(super) instance: Uuid,
    pub(super) role: watch::Sender<Role>,
    pub(super) address: Address,
    /// Never changes once set.
    pub(super) cluster_id: OnceLock<String>,
    pub(super) secret: Option<Secret>,
    pub(super) peer_check: PeerCheck,
    pub(super) rollout: SecretRollout,
    /// The nonces of the handshakes that this node has begun and not finished.
    pub(super) calling: Mutex<BTreeSet<Vec<u8>>>,
    pub(super) tls: Option<Arc<MemberTls>>,
}

/// Removes a nonce from [`Identity::calling`] when its handshake ends or is cancelled.
struct Calling<'a> {
    identity: &'a Identity,
    nonce: Vec<u8>,
}

impl Drop for Calling<'_> {
    fn drop(&mut self) {
        lock(&self.identity.calling).remove(&self.nonce);
    }
}

/// The part of a node's identity that can change during its startup. Connections made under another role are closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Role {
    pub(super) member_id: Uuid,
    pub(super) recovery: Option<Recovery>,
}

impl Identity {
    pub(super) fn member(&self) -> Member {
        Member {
            node_id: self.node_id,
            directory_id: self.member_id().to_string(),
            address: Some(self.address.clone()),
        }
    }

    pub(super) fn role(&self) -> Role {
        self.role.borrow().clone()
    }

    pub(super) fn member_id(&self) -> Uuid {
        self.role.borrow().member_id
    }

    pub(super) fn set_member_id(&self, member_id: Uuid) {
        self.role.send_modify(|role| role.member_id = member_id);
    }

    pub(super) fn recovery(&self) -> Option<Recovery> {
        self.role().recovery
    }

    pub(super) fn set_recovery(&self, recovery: Option<Recovery>) {
        self.role.send_modify(|role| role.recovery = recovery);
    }

    /// Whether this process has connected to itself through another address.
    pub(super) fn is_myself(&self, other: &Hello) -> bool {
        other.instance == Some(self.instance.to_string())
    }

    /// Whether this process is in the middle of a handshake that it began with this nonce.
    pub(super) fn is_calling_with(&self, nonce: &[u8]) -> bool {
        lock(&self.calling).contains(nonce)
    }

    /// Whether a caller that passed the handshake has yet to be authenticated by its address.
    pub(super) fn must_check_address(&self, caller: &Hello) -> bool {
        match self.peer_check {
            _ if caller.has_proven_secret => false,
            PeerCheck::Password(_) => false,
            PeerCheck::Address => true,
            PeerCheck::None => self.secret.is_some(),
        }
    }

    /// Whether any host that reaches the port passes the handshake.
    pub(super) fn admits_any_host(&self) -> bool {
        self.secret.is_none() && self.tls.is_none() && self.peer_check == PeerCheck::None
    }

    /// Whether this node accepts the peer without the cluster secret.
    pub(super) fn waives_secret(&self, peer: &Hello) -> bool {
        self.secret.is_none() || (peer.has_secret != Some(true) && self.rollout.is_pending(peer.node_id))
    }

    /// Performs the caller's side of the handshake.
    pub(super) async fn greet(&self, wire: &mut Wire, attempt: Attempt) -> Result<Hello, CallError> {
        let mine = self.hello().map_err(CallError::Unreachable)?;
        let calling = Calling { identity: self, nonce: mine.nonce.clone().into_bytes() };
        lock(&self.calling).insert(calling.nonce.clone());
        let mine = send_hello(wire, &mine).await?;
        let answer = next(wire).await?;
        let mut hello: Hello = answer.json(HELLO).map_err(CallError::Unreachable)?;
        self.check(&hello).map_err(CallError::Unwelcome)?;
        let lacks_secret = hello.has_secret == Some(false) || attempt == Attempt::WithoutSecret;
        hello.has_proven_secret = self.secret.is_some() && !(lacks_secret && self.waives_secret(&hello));
        let key = self.key_for(&hello);
        wire.send(PROOF, &proof(key, &both(CALLER, &mine, answer.payload()))).await.map_err(CallError::Unreachable)?;
        if !is_proof(&next(wire).await?, key, &both(CALLED, &mine, answer.payload())) {
            return Err(CallError::Unwelcome(self.stranger(&hello)));
        }
        self.check_recovery(&hello).map_err(CallError::Unwelcome)?;
        Ok(hello)
    }

    /// Performs the listener's side of the handshake. `vet` may reject the caller after its proof is verified. Returns
    /// `None` if the peer only asked this node to confirm one of its own outbound handshakes.
    pub(super) async fn answer<F: Future<Output = Result<(), Unwelcome>>>(
        &self,
        wire: &mut Wire,
        vet: impl FnOnce(Hello) -> F,
    ) -> Result<Option<Hello>, CallError> {
        let greeting = heard(wire).await?;
        if greeting.kind() == CONFIRM {
            let is_own = self.is_calling_with(greeting.payload());
            return wire.send_json(CONFIRM, &is_own).await.map(|()| None).map_err(CallError::Unreachable);
        }
        let mut hello: Hello = greeting.json(HELLO).map_err(CallError::Unreachable)?;
        if let Err(reason) = self.check(&hello) {
            return Err(turn_away(wire, reason).await);
        }
        let mine = send_hello(wire, &self.hello().map_err(CallError::Unreachable)?).await?;
        let (shown, transcript) = (heard(wire).await?, both(CALLER, greeting.payload(), &mine));
        hello.has_proven_secret = self.secret.is_some() && is_proof(&shown, self.secret.as_ref(), &transcript);
        let key = self.key_for(&hello);
        if !hello.has_proven_secret {
            if self.secret.is_some() {
                self.rollout.loaded().await;
            }
            if !(self.waives_secret(&hello) && is_proof(&shown, key, &transcript)) {
                return Err(turn_away(wire, self.stranger(&hello)).await);
            }
        }
        if let Err(reason) = vet(hello.clone()).await {
            return Err(turn_away(wire, reason).await);
        }
        wire.send(PROOF, &proof(key, &both(CALLED, greeting.payload(), &mine)))
            .await
            .map_err(CallError::Unreachable)?;
        // Checked after sending the proof, so that the caller can trust this node's `Hello` and reach the same
        // conclusion.
        self.check_recovery(&hello).map_err(CallError::Unwelcome)?;
        Ok(Some(hello))
    }

    /// The HMAC key for both proofs on a connection with this peer.
    fn key_for(&self, peer: &Hello) -> Option<&Secret> {
        match &self.peer_check {
            _ if peer.has_proven_secret => self.secret.as_ref(),
            PeerCheck::Password(password) => Some(password),
            PeerCheck::None | PeerCheck::Address => None,
        }
    }

    fn hello(&self) -> io::Result<Hello> {
        let Role { member_id, recovery } = self.role();
        Ok(Hello {
            protocol: PROTOCOL,
            cluster_id: self.cluster_id.get().cloned(),
            node_id: self.node_id,
            directory_id: member_id.to_string(),
            address: self.address.clone(),
            nonce: random_uuid().map_err(io::Error::other)?.to_string(),
            now_ms: Some(wall_ms()),
            metadata_version: MetadataVersion::LATEST,
            instance: Some(self.instance.to_string()),
            recovery,
            has_secret: Some(self.secret.is_some()),
            has_proven_secret: false,
        })
    }

    /// Returns a warning if the clock in a just-received handshake is skewed from this node's.
    pub(super) fn doubt_clocks(&self, other: &Hello) -> Option<String> {
        let ahead_ms = other.now_ms?.saturating_sub(wall_ms());
        // The thresholds avoid common skews, such as one hour, at which the message would alternate between
        // handshakes.
        let unit = match ahead_ms.unsigned_abs() {
            apart_ms if apart_ms <= CLOCKS_APART_MAX_MS => return None,
            ..50_000 => "seconds",
            50_000..3_000_000 => "minutes",
            3_000_000..80_000_000 => "hours",
            _ => "days",
        };
        let (ahead, behind) = if ahead_ms > 0 { (other.node_id, self.node_id) } else { (self.node_id, other.node_id) };
        Some(format!(
            "clock skew: the clock of node {ahead} is {unit} ahead of node {behind}, so records, offsets and tokens \
             may expire early or late; synchronize the clocks with chrony or systemd-timesyncd"
        ))
    }

    fn check(&self, other: &Hello) -> Result<(), Unwelcome> {
        let (id, other_id, address) = (self.node_id, other.node_id, &other.address);
        if let (Some(mine), Some(theirs)) = (self.cluster_id.get(), &other.cluster_id)
            && mine != theirs
        {
            return Err(Unwelcome::AnotherCluster(format!(
                "cluster id mismatch: node {id} belongs to cluster {mine}, but node {other_id} at {address} belongs \
                 to cluster {theirs}. To move a node to another cluster, give it an empty data directory and no \
                 cluster id; otherwise correct its list of nodes (controller.quorum.bootstrap.servers)"
            )));
        }
        if id == other_id && !self.is_myself(other) {
            return Err(Unwelcome::Stranger(format!(
                "two nodes have node.id={id}, this node and the one at {address}: give each node a unique node.id"
            )));
        }
        Ok(())
    }

    fn check_recovery(&self, other: &Hello) -> Result<(), Unwelcome> {
        let (Some(mine), Some(theirs)) = (self.recovery(), other.recovery()) else { return Ok(()) };
        let (id, address) = (other.node_id, &other.address);
        if mine == theirs {
            Ok(())
        } else if mine.count > theirs.count {
            Err(Unwelcome::Stranger(format!(
                "node {id} at {address} is fenced: it has the metadata from before `ottla cluster recover`"
            )))
        } else {
            Err(Unwelcome::Fenced(format!(
                "this node is fenced: `ottla cluster recover` has restarted the cluster from another directory, and node {id} \
                 at {address} belongs to the recovered cluster. This node's files are unchanged. To join that cluster, copy \
                 what you need from the data directory, move {METADATA_DIR} out of it, and start the node again"
            )))
        }
    }

    fn stranger(&self, other: &Hello) -> Unwelcome {
        Unwelcome::Stranger(format!(
            "node {} and node {} at {} do not have the same secret: set the same ottla.cluster.secret on all nodes",
            self.node_id, other.node_id, other.address
        ))
    }
}

/// Asks the node at the other end whether it is the process that sent `caller`.
pub(super) async fn request_confirmation(wire: &mut Wire, caller: &Hello) -> Result<bool, CallError> {
    wire.send(CONFIRM, caller.nonce.as_bytes()).await.map_err(CallError::Unreachable)?;
    heard(wire).await?.json(CONFIRM).map_err(CallError::Unreachable)
}

/// Returns the bytes that were sent, which the proofs cover.
async fn send_hello(wire: &mut Wire, hello: &Hello) -> Result<Vec<u8>, CallError> {
    let bytes = serde_json::to_vec(hello).map_err(|error| CallError::Unreachable(error.into()))?;
    wire.send(HELLO, &bytes).await.map_err(CallError::Unreachable)?;
    Ok(bytes)
}

/// Computes the proof, which is empty without a key.
fn proof(key: Option<&Secret>, transcript: &[u8]) -> Vec<u8> {
    key.map_or_else(Vec::new, |key| HmacAlgorithm::Sha256.sign(key, transcript))
}

fn is_proof(shown: &Message, key: Option<&Secret>, transcript: &[u8]) -> bool {
    let is_right = |key| HmacAlgorithm::Sha256.verify(key, transcript, shown.payload());
    shown.kind() == PROOF && key.map_or(shown.payload().is_empty(), is_right)
}

/// Builds the transcript that a proof covers: the prover's role and both `Hello` messages.
fn both(role: u8, caller: &[u8], called: &[u8]) -> Vec<u8> {
    let length = (caller.len() as u64).to_le_bytes();
    [&[role], length.as_slice(), caller, called].concat()
}

/// Receives a handshake message without interpreting rejections. The listener uses this, so that an unauthenticated
/// caller cannot inject text into the log.
async fn heard(wire: &mut Wire) -> Result<Message, CallError> {
    let message = wire.receive(GREETING_BYTES_MAX).await.map_err(CallError::Unreachable)?;
    message.ok_or_else(|| CallError::Unreachable(ErrorKind::UnexpectedEof.into()))
}

/// Receives the listener's next handshake message, converting a rejection to an error.
async fn next(wire: &mut Wire) -> Result<Message, CallError> {
    let message = heard(wire).await?;
    match message.kind() {
        UNWELCOME => Err(match message.json(UNWELCOME) {
            Ok(reason) => CallError::Unwelcome(reason),
            Err(error) => CallError::Unreachable(error),
        }),
        _ => Ok(message),
    }
}

/// Sends the rejection reason to the peer, on a best-effort basis.
async fn turn_away(wire: &mut Wire, reason: Unwelcome) -> CallError {
    let _ = wire.send_json(UNWELCOME, &reason).await;
    CallError::Unwelcome(reason)
}

impl From<Unwelcome> for RaftError {
    fn from(reason: Unwelcome) -> RaftError {
        RaftError::Config(reason.to_string())
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::members::stream::Stream;

    fn identity(node_id: i32) -> Identity {
        Identity {
            node_id,
            directory_id: Uuid::ZERO,
            instance: Uuid([node_id as u8; 16]),
            role: watch::Sender::new(Role { member_id: Uuid::ZERO, recovery: None }),
            address: Address { host: "localhost".to_owned(), port: 1 },
            cluster_id: OnceLock::new(),
            secret: Some(Secret::new("between us")),
            peer_check: PeerCheck::None,
            rollout: SecretRollout::new(),
            calling: Mutex::default(),
            tls: None,
        }
    }

    #[test]
    fn clocks_that_differ_are_told_of_alike_by_both() {
        let (one, two) = (identity(1), identity(2));
        let said_by = |node: &Identity, ahead_ms: i64| {
            let mut hello = node.hello().unwrap();
            hello.now_ms = hello.now_ms.map(|now_ms| now_ms + ahead_ms);
            hello
        };
        for (ahead_ms, words) in [
            (0, None),
            (5_000, None),
            (30_000, Some("node 2 is seconds ahead of node 1,")),
            (-30_000, Some("node 1 is seconds ahead of node 2,")),
            (5_400_000, Some("node 2 is hours ahead of node 1,")),
            (i64::MIN / 2, Some("node 1 is days ahead of node 2,")),
        ] {
            let doubts = [one.doubt_clocks(&said_by(&two, ahead_ms)), two.doubt_clocks(&said_by(&one, -ahead_ms))];
            assert_eq!(doubts[0], doubts[1]);
            assert_eq!(doubts[0].is_some(), words.is_some(), "{ahead_ms}");
            assert!(words.is_none_or(|words| doubts[0].as_ref().unwrap().contains(words)), "{doubts:?}");
        }
        let mut older = said_by(&two, 0);
        older.now_ms = None;
        assert_eq!(one.doubt_clocks(&older), None, "an older release does not say");
    }

    #[tokio::test]
    async fn who_calls_has_no_reason_to_give() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let caller = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (called, _) = listener.accept().await.unwrap();
        let (mut caller, mut called) =
            (Wire::new(Stream::Plain(caller)).unwrap(), Wire::new(Stream::Plain(called)).unwrap());
        let me = identity(1);
        let reason = Unwelcome::Stranger("the disk of node 1 is full".to_owned());
        caller.send_json(UNWELCOME, &reason).await.unwrap();
        assert!(matches!(me.answer(&mut called, |_| async { Ok(()) }).await, Err(CallError::Unreachable(_))));
    }
}
