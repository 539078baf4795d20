//! Decides what a standalone node does when a cluster claims its address (`address_claims.rs`).
//!
//! Anything in a claim is public, so it counts only with a proof of the cluster secret, or if the claimant's controller
//! listener confirms it. Where nodes do not authenticate, any host can pose as one. Its claim stops only a node that has just
//! started and acknowledged nothing. Otherwise it suspends writes while it is repeated, which any client of such an open
//! broker can also do by changing a setting.

use std::net::IpAddr;
use std::time::Duration;

use config::BrokerConfig;
use foundation::clock::wall_ms;
use futures_util::future::BoxFuture;
use protocol::messages::fence_standalone::{FenceStandaloneRequest, FenceStandaloneResponse};
use protocol::{ErrorCode, Uuid};
use raft::MemberAddress;
use security::HmacAlgorithm;
use storage::{Disk, OsDisk, file_io};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::{error, warn};

use super::{Cluster, UnconfirmedClaim};

/// The file that keeps a fenced node from starting standalone again, for example under a supervisor.
const FENCED_FILE: &str = "ottla-fenced";
/// The end of that file. Some earlier releases lack it, and wrote the file at any client's request.
const CHECKED_SUFFIX: &str = "\nThe claim was checked.\n";
/// The file with which an operator overrules the fence.
const UNFENCED_FILE: &str = "ottla-unfenced";
/// A node that has been standalone for longer may be unrelated to the cluster, so only an operator may stop it.
const STRAY_AGE_MAX_MS: u64 = 60 * 60 * 1000;
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);

/// The prefix makes the proof useless wherever else the cluster secret is the key.
pub(super) fn proof_message(challenge: Uuid) -> Vec<u8> {
    [b"FenceStandalone".as_slice(), &challenge.0].concat()
}

impl Cluster {
    /// Keeps this node from accepting writes if it is a stray copy of the broker that `request` describes.
    pub fn fence_standalone(
        &self,
        request: FenceStandaloneRequest,
        peer: IpAddr,
        local_ip: IpAddr,
    ) -> BoxFuture<'_, FenceStandaloneResponse> {
        Box::pin(async move {
            let refusal = |error_code, reason: &str| FenceStandaloneResponse {
                error_code,
                error_message: Some(reason.to_owned()),
                ..Default::default()
            };
            if !self.quorum.is_single_node() {
                return refusal(ErrorCode::INVALID_REQUEST, "it is not standalone");
            }
            // Rule out what no claimant can change first, so that most nodes never connect anywhere at a client's request.
            if let Some(reason) = self.reason_to_keep_running(&request, true).await {
                return refusal(ErrorCode::POLICY_VIOLATION, reason);
            }
            self.write_gate.on_unchecked_claim();
            let challenge = self.image().broker(self.node_id()).map(|own| own.incarnation_id).unwrap_or_default();
            let Some(is_authenticated) = self.check_claim(&request, challenge, local_ip).await else {
                let reason = "it requires a proof of its ottla.cluster.secret or, without one, a confirmation by a node with the \
                          same security settings";
                return FenceStandaloneResponse {
                    challenge,
                    ..refusal(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, reason)
                };
            };
            if let Some(reason) = self.reason_to_keep_running(&request, is_authenticated).await {
                return refusal(ErrorCode::POLICY_VIOLATION, reason);
            }
            let was_suspended = self.write_gate.is_suspended();
            if self.write_gate.on_valid_claim(is_authenticated) {
                self.fenced_by.send_replace(Some((peer, request.node_id)));
            } else if !was_suspended {
                let path = self.config().data_dir().join(UNFENCED_FILE);
                let problem = stray_message(peer, request.node_id);
                error!(
                    "writes are suspended: {problem}. To run this node standalone anyway, create the file {}",
                    path.display()
                );
            }
            FenceStandaloneResponse::default()
        })
    }

    /// Returns `None` unless a node has made the claim, and otherwise whether that node had to authenticate.
    async fn check_claim(&self, request: &FenceStandaloneRequest, challenge: Uuid, local_ip: IpAddr) -> Option<bool> {
        // A SASL login cannot serve as the proof, because the inter-broker listener may have no SASL.
        let secrets = self.config().peer_secrets();
        if !secrets.is_empty() {
            let is_proven = |secret| HmacAlgorithm::Sha512.verify(secret, &proof_message(challenge), &request.proof);
            return secrets.iter().any(is_proven).then_some(true);
        }
        let host = Some(request.controller_host.clone()).filter(|host| !host.is_empty())?;
        let controller = MemberAddress { node_id: None, host, port: request.controller_port };
        let claim = UnconfirmedClaim { controller, challenge, local_ip: local_ip.to_canonical() };
        timeout(CONFIRMATION_TIMEOUT, self.unconfirmed_claims.send(claim)).await.ok()?
    }

    async fn reason_to_keep_running(
        &self,
        request: &FenceStandaloneRequest,
        is_authenticated: bool,
    ) -> Option<&'static str> {
        let recovery_id = self.quorum.recovery_id();
        if !recovery_id.is_empty() && recovery_id != request.recovery_id {
            return Some("it has replaced this cluster through `ottla cluster recover`");
        }
        let data_dir = self.config().data_dir().clone();
        let read_files = move || {
            let formatted_ms =
                OsDisk.open(&data_dir.join("meta.properties"), false).and_then(|file| file.modified_ms());
            (formatted_ms.ok(), data_dir.join(UNFENCED_FILE).exists())
        };
        let (formatted_ms, is_overruled) = spawn_blocking(read_files).await.unwrap_or_default();
        if is_overruled {
            self.write_gate.resume();
            return Some("an operator has overruled the fence");
        }
        let is_restored = request.directory_id == self.quorum.directory_id();
        // The files of a restored directory are old, and so may be those of one that was formatted ahead of its first run.
        let age_ms = match is_restored || self.incarnation.broker_epoch == 0 || self.config_source.had_unchecked_fence {
            true => self.partitions.clock().monotonic_ms(),
            false => formatted_ms.map_or(u64::MAX, |formatted_ms| wall_ms().abs_diff(formatted_ms)),
        };
        let is_stray = age_ms <= STRAY_AGE_MAX_MS || is_restored && is_authenticated || self.write_gate.is_suspended();
        (!is_stray).then_some("it has been standalone for more than an hour")
    }

    /// Resolves, with the reason and the remedy, once this standalone node has been fenced and has recorded that.
    pub async fn standalone_fenced(&self) -> String {
        let claim = self.fenced_by.subscribe().wait_for(Option::is_some).await.ok().and_then(|claim| *claim);
        let Some((peer, node_id)) = claim else { return std::future::pending().await };
        let path = self.config().data_dir().join(FENCED_FILE);
        let reason = format!(
            "{}. To run this node standalone anyway, rename {} to {UNFENCED_FILE} and start it again",
            stray_message(peer, node_id),
            path.display()
        );
        let content = format!("{reason}{CHECKED_SUFFIX}");
        let written = spawn_blocking(move || file_io::write_file(&OsDisk, &path, content.as_bytes())).await;
        if let Ok(Err(error)) = written {
            error!(%error, "failed to record that this node is fenced");
        }
        reason
    }
}

fn stray_message(peer: IpAddr, node_id: i32) -> String {
    format!(
        "this node has the address of broker {node_id} of the cluster that runs at {}, but its data directory is new or from \
         before that cluster formed. Keep the directory: it has any records that clients wrote here. To rejoin, start the node \
         with another, empty data directory, node.id={node_id} and --join; if that cluster has lost its majority, recover it \
         first with `ottla cluster recover`",
        peer.to_canonical()
    )
}

/// What the data directory says about an earlier claim.
pub enum StoredFence {
    None,
    /// The node must not start, for this reason.
    Valid(String),
    /// A client may have caused the fence, which was therefore removed. A cluster has to claim the address again.
    Removed,
}

/// Reads the fence of a starting node. Blocks on I/O.
pub fn take_stored_fence(config: &BrokerConfig) -> std::io::Result<StoredFence> {
    let path = config.data_dir().join(FENCED_FILE);
    let Some(content) = file_io::read_file(&OsDisk, &path)? else { return Ok(StoredFence::None) };
    let content = String::from_utf8_lossy(&content);
    // With a secret, those releases required a proof too.
    if let Some(reason) = content.strip_suffix(CHECKED_SUFFIX).or(config.peer_secret().map(|_| &*content)) {
        return Ok(StoredFence::Valid(reason.to_owned()));
    }
    warn!(path = %path.display(), "removing a fence that an earlier release did not check, because a client may have caused it");
    file_io::remove_if_exists(&OsDisk, &path)?;
    Ok(StoredFence::Removed)
}
