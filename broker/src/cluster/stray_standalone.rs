//! Stops a standalone node that runs at the address of one of this cluster's brokers.
//!
//! The first node of a cluster that grew by `--join` has no setting that names the cluster. If its data directory is lost,
//! or restored from before the cluster grew, it starts standalone, and clients that bootstrap from it would write to a
//! separate cluster. So does a joined node that is started without its directory and without `--join`. The other brokers
//! therefore keep checking the addresses of brokers that are down.
//!
//! The standalone node decides whether it stops, from its own data directory. Anything in the request is public, apart from
//! the proof of the cluster secret.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use client::{ClientError, Connection};
use protocol::messages::MetadataRequest;
use protocol::messages::fence_standalone::{FenceStandaloneRequest, FenceStandaloneResponse};
use protocol::{ErrorCode, Uuid};
use security::HmacAlgorithm;
use state::cluster::{BrokerRegistration, Image};
use storage::{Disk, OsDisk, file_io};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tracing::{error, warn};

use super::Cluster;
use crate::clock::wall_ms;

/// The file that keeps a fenced node from starting standalone again, for example under a supervisor.
const FENCED_FILE: &str = "ottla-fenced";
/// The file with which an operator overrules the fence.
const UNFENCED_FILE: &str = "ottla-unfenced";
/// A node that has been standalone for longer may be unrelated to the cluster, so only an operator may stop it.
const STRAY_AGE_MAX_MS: u64 = 60 * 60 * 1000;
/// Short, because the stray node accepts writes until it is found.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The interval for checks that every broker makes, or that a running node has to answer.
const SLOW_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const ERROR_INTERVAL: Duration = Duration::from_secs(60);

/// What runs at a broker's address.
enum Occupant {
    Member,
    /// A standalone node, which is now stopping.
    Fenced,
    /// A node outside this cluster, with the reason why it keeps running.
    Foreign(String),
}

/// Checks the addresses of brokers that are down, until `stop` changes.
pub(crate) async fn fence_stray_standalones(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let (mut images, mut next_checks, mut next_errors) = (cluster.applied_images(), HashMap::new(), HashMap::new());
    let is_due = |times: &HashMap<i32, Instant>, id: i32| times.get(&id).is_none_or(|time| *time <= Instant::now());
    let work = async {
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let (suspects, interval) = cluster.suspect_brokers(&image);
            for broker in &suspects {
                let broker_id = broker.broker_id;
                if !is_due(&next_checks, broker_id) {
                    continue;
                }
                // An error is the normal case: the broker is down or starting.
                let Ok(Ok(occupant)) = timeout(CHECK_TIMEOUT, check(&cluster, &image, broker)).await else { continue };
                next_checks.insert(broker_id, Instant::now() + SLOW_CHECK_INTERVAL);
                match occupant {
                    Occupant::Fenced => warn!(
                        broker_id,
                        "broker has started standalone with a new or old data directory, and was stopped; start it with --join"
                    ),
                    Occupant::Foreign(reason) if is_due(&next_errors, broker_id) => {
                        next_errors.insert(broker_id, Instant::now() + ERROR_INTERVAL);
                        error!(
                            broker_id,
                            reason,
                            "another cluster answers at this broker's address, and clients may write to it by mistake; \
                             stop that node, or remove the broker with `ottla cluster remove`"
                        );
                    }
                    Occupant::Member | Occupant::Foreign(_) => {}
                }
            }
            if !suspects.is_empty() {
                sleep(interval).await;
            } else if let Ok(Err(_)) = timeout(interval, images.changed()).await {
                return;
            }
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.changed() => {}
    }
}

async fn check(cluster: &Cluster, image: &Image, broker: &BrokerRegistration) -> Result<Occupant, ClientError> {
    let connection = cluster.peers.connect_to_address_of(image, broker.broker_id).await?;
    let metadata = connection.send(&MetadataRequest { topics: Some(Vec::new()), ..Default::default() }).await?;
    // A standalone node has this cluster's ID if it was restored from a backup, or if its settings name that ID.
    let has_same_id = metadata.cluster_id.as_deref() == Some(cluster.quorum.cluster_id());
    if metadata.brokers.len() != 1 {
        return Ok(if has_same_id { Occupant::Member } else { Occupant::Foreign("it is not standalone".to_owned()) });
    }
    Ok(match request_fence(cluster, &connection, broker).await {
        Ok(response) if response.error_code == ErrorCode::NONE => Occupant::Fenced,
        Ok(response) if has_same_id && response.error_code == ErrorCode::INVALID_REQUEST => Occupant::Member,
        Ok(response) => Occupant::Foreign(response.error_message.unwrap_or_else(|| response.error_code.to_string())),
        Err(error) if has_same_id => return Err(error),
        // The node may be no Ottla at all.
        Err(error) => Occupant::Foreign(error.to_string()),
    })
}

async fn request_fence(
    cluster: &Cluster,
    connection: &Connection,
    broker: &BrokerRegistration,
) -> Result<FenceStandaloneResponse, ClientError> {
    let mut request = FenceStandaloneRequest {
        node_id: broker.broker_id,
        directory_id: broker.directory_id,
        recovery_id: cluster.quorum.recovery_id().to_owned(),
        ..Default::default()
    };
    let response = connection.send_version(&request, 0).await?;
    let Some(secret) = cluster.config().peer_secret().filter(|_| !response.challenge.is_zero()) else {
        return Ok(response);
    };
    request.proof = HmacAlgorithm::Sha512.sign(&secret, &proof_message(response.challenge)).into();
    connection.send_version(&request, 0).await
}

/// The prefix makes the proof useless wherever else the cluster secret is the key.
fn proof_message(challenge: Uuid) -> Vec<u8> {
    [b"FenceStandalone".as_slice(), &challenge.0].concat()
}

impl Cluster {
    /// Returns the brokers whose addresses this broker checks, and the time until the next check.
    fn suspect_brokers<'a>(&self, image: &'a Image) -> (Vec<&'a Arc<BrokerRegistration>>, Duration) {
        let (alive, fenced): (Vec<_>, Vec<_>) = image.brokers().partition(|broker| image.is_alive(broker.broker_id));
        let rank = alive.iter().position(|broker| broker.broker_id == self.node_id());
        match rank.filter(|_| self.quorum.has_dynamic_membership()) {
            // Without a majority of the voters, no controller fences the brokers that are down.
            Some(_) if !self.partitions.has_lease() => {
                let voters = self.quorum.status().voters;
                let is_other_voter = |id: i32| id != self.node_id() && voters.iter().any(|voter| voter.node_id == id);
                (image.brokers().filter(|broker| is_other_voter(broker.broker_id)).collect(), SLOW_CHECK_INTERVAL)
            }
            Some(0) if !fenced.is_empty() => (fenced, CHECK_INTERVAL),
            _ => (Vec::new(), SLOW_CHECK_INTERVAL),
        }
    }

    /// Makes this node stop if it is a stray copy of the broker that `request` describes.
    pub(crate) async fn fence_standalone(
        &self,
        request: FenceStandaloneRequest,
        peer: IpAddr,
    ) -> FenceStandaloneResponse {
        let refusal = |error_code, reason: &str| FenceStandaloneResponse {
            error_code,
            error_message: Some(reason.to_owned()),
            ..Default::default()
        };
        if !self.quorum.is_single_node() {
            return refusal(ErrorCode::INVALID_REQUEST, "it is not standalone");
        }
        // A SASL login cannot serve as the proof, because the inter-broker listener may have no SASL.
        let secret = self.config().peer_secret();
        let challenge = self.image().broker(self.node_id()).map(|own| own.incarnation_id).unwrap_or_default();
        let is_proven = |secret| HmacAlgorithm::Sha512.verify(secret, &proof_message(challenge), &request.proof);
        if !secret.as_ref().is_none_or(is_proven) {
            let reason = "it requires a proof of its ottla.cluster.secret";
            return FenceStandaloneResponse { challenge, ..refusal(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, reason) };
        }
        if let Some(reason) = self.reason_to_keep_running(&request, secret.is_some()).await {
            return refusal(ErrorCode::POLICY_VIOLATION, reason);
        }
        self.fenced_by.send_replace(Some((peer, request.node_id)));
        FenceStandaloneResponse::default()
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
            return Some("an operator has overruled the fence");
        }
        let is_restored = request.directory_id == self.quorum.directory_id();
        // The files of a restored directory are old, and so may be those of one that was formatted ahead of its first run.
        let age_ms = match is_restored || self.incarnation.broker_epoch == 0 {
            true => self.partitions.clock().monotonic_ms(),
            false => formatted_ms.map_or(u64::MAX, |formatted_ms| wall_ms().abs_diff(formatted_ms)),
        };
        let is_stray = age_ms <= STRAY_AGE_MAX_MS || is_restored && is_authenticated;
        (!is_stray).then_some("it has been standalone for more than an hour")
    }

    /// Resolves, with the reason and the remedy, once this standalone node has been fenced and has recorded that.
    pub(crate) async fn standalone_fenced(&self) -> String {
        let claim = self.fenced_by.subscribe().wait_for(Option::is_some).await.ok().and_then(|claim| *claim);
        let Some((peer, node_id)) = claim else { return std::future::pending().await };
        let path = self.config().data_dir().join(FENCED_FILE);
        let reason = format!(
            "this node has the address of broker {node_id} of the cluster that runs at {}, but its data directory is new or \
             from before that cluster formed. Keep the directory: it has any records that clients wrote here. To rejoin, \
             start the node with another, empty data directory, node.id={node_id} and --join; if that cluster has lost its \
             majority, recover it first with `ottla cluster recover`. To run this node standalone anyway, rename {} to \
             {UNFENCED_FILE} and start it again",
            peer.to_canonical(),
            path.display()
        );
        let content = reason.clone();
        let written = spawn_blocking(move || file_io::write_file(&OsDisk, &path, content.as_bytes())).await;
        if let Ok(Err(error)) = written {
            error!(%error, "failed to record that this node is fenced");
        }
        reason
    }
}

/// Returns why the node that owns `data_dir` was fenced, if it was. Blocks on I/O.
pub(crate) fn stored_fence_reason(data_dir: &Path) -> std::io::Result<Option<String>> {
    let content = file_io::read_file(&OsDisk, &data_dir.join(FENCED_FILE))?;
    Ok(content.map(|content| String::from_utf8_lossy(&content).into_owned()))
}
