//! Claims the address of one of this cluster's brokers from a standalone node that runs there.
//!
//! The first node of a cluster that grew by `--join` has no setting that names the cluster. If its data directory is lost,
//! or restored from before the cluster grew, it starts standalone, and clients that bootstrap from it would write to a
//! separate cluster. So does a joined node that is started without its directory and without `--join`. The other brokers
//! therefore keep checking the addresses of brokers that are down. `stray_standalone.rs` is the other side.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::{ClientError, Connection};
use config::BrokerConfig;
use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::MetadataRequest;
use protocol::messages::fence_standalone::{FenceStandaloneRequest, FenceStandaloneResponse};
use raft::{AddressClaims, ClusterView};
use security::{HmacAlgorithm, Secret};
use state::cluster::{BrokerRegistration, Image};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tracing::{error, warn};

use super::peers::Peers;
use super::stray_standalone::proof_message;
use super::{Cluster, PeerCredentials};

/// Short, because a standalone node waits only briefly for a claim before it accepts writes (`write_gate.rs`).
const CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// The interval for checks that a running node has to answer.
const SLOW_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A check that takes longer gets company, because a host that is booting drops connection attempts.
const OVERLAP_INTERVAL: Duration = Duration::from_millis(100);
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// What runs at a broker's address.
enum Occupant {
    Member,
    /// A standalone node, which now accepts no writes.
    Fenced,
    /// A node outside this cluster, with the reason why it keeps running.
    Foreign(String),
}

/// What this node needs to make claims.
struct Claimant {
    peers: Peers,
    claims: AddressClaims,
    secret: Option<Secret>,
}

/// If this restarting node has to wait for its quorum, checks the addresses of all other brokers until the result is dropped.
pub fn claim_addresses_while_starting(config: &BrokerConfig, claims: &AddressClaims) -> JoinSet<()> {
    let (node_id, listener) = (config.node_id, config.inter_broker_listener.clone());
    let (security, secret, claims) = (config.inter_broker_security.clone(), config.peer_secret(), claims.clone());
    let (mut task, secrets) = (JoinSet::new(), config.peer_secrets());
    task.spawn(async move {
        let view = claims.waiting().await;
        // Invalid credentials are reported once the quorum has started.
        let Ok(credentials) = PeerCredentials::load(&security, secrets) else { return };
        let claimant = Arc::new(Claimant { peers: Peers::new(node_id, listener, credentials), claims, secret });
        let others = view.image.brokers().filter(|broker| broker.broker_id != node_id);
        let watches: JoinSet<()> =
            others.map(|broker| Arc::clone(&claimant).watch(view.clone(), Arc::clone(broker))).collect();
        watches.join_all().await;
    });
    task
}

/// Checks the addresses of brokers that are down, until `stop` changes.
pub fn fence_stray_standalones(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let Some(controller_address) = cluster.quorum.controller_address() else { return };
        let (claims, recovery_id) = (cluster.quorum.address_claims().clone(), cluster.quorum.recovery_id().to_owned());
        let (mut images, mut exits) = (cluster.applied_images(), claims.exits());
        let claimant =
            Arc::new(Claimant { peers: cluster.peers.unshared(), claims, secret: cluster.config().peer_secret() });
        // The key has the broker's epoch, because a broker that registers again may have another address.
        let (mut tasks, mut watched) = (JoinSet::new(), BTreeMap::<(i32, i64), AbortHandle>::new());
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let suspects = cluster.suspect_brokers(&image, &exits.borrow_and_update());
            watched.extract_if(.., |key, _| !suspects.contains(key)).for_each(|(_, task)| task.abort());
            while tasks.try_join_next().is_some() {}
            for key @ (broker_id, _) in suspects {
                let Some(broker) = image.broker(broker_id).filter(|_| !watched.contains_key(&key)) else { continue };
                let (image, controller_address) = (Arc::clone(&image), controller_address.clone());
                let view = ClusterView { image, recovery_id: recovery_id.clone(), controller_address };
                watched.insert(
                    key,
                    tasks.spawn(Arc::clone(&claimant).watch(view, Arc::new(BrokerRegistration::clone(broker)))),
                );
            }
            tokio::select! {
                changed = images.changed() => if changed.is_err() { return },
                _ = exits.changed() => {}
                () = sleep(SLOW_CHECK_INTERVAL) => {}
                _ = stop.changed() => return,
            }
        }
    })
}

impl Cluster {
    /// Returns the IDs and epochs of the brokers whose addresses this broker checks.
    fn suspect_brokers(&self, image: &Image, exits: &BTreeMap<i32, Instant>) -> BTreeSet<(i32, i64)> {
        // A node that has a list of several voters never runs standalone.
        if !self.quorum.has_dynamic_membership() && self.quorum.status().voters.len() > 1 {
            return BTreeSet::new();
        }
        let first_alive = image.brokers().map(|broker| broker.broker_id).find(|id| image.is_alive(*id));
        // By then, the broker is fenced or this broker's lease has expired.
        let exit_memory = Duration::from_millis(self.config().session_timeout_ms) + 2 * SLOW_CHECK_INTERVAL;
        let is_suspect = |id: i32| {
            // Without a majority of the voters, no controller fences the brokers that are down.
            !self.partitions.has_lease()
                || exits.get(&id).is_some_and(|exit| exit.elapsed() < exit_memory)
                || first_alive == Some(self.node_id()) && !image.is_alive(id)
        };
        let others = image.brokers().filter(|broker| broker.broker_id != self.node_id());
        others
            .filter(|broker| is_suspect(broker.broker_id))
            .map(|broker| (broker.broker_id, broker.epoch))
            .collect_set()
    }
}

impl Claimant {
    /// Keeps checking the address of `broker`.
    async fn watch(self: Arc<Self>, view: ClusterView, broker: Arc<BrokerRegistration>) {
        let mut logged = None;
        loop {
            let connection = self.connect(&view.image, broker.broker_id).await;
            if let Ok(Ok(occupant)) = timeout(CHECK_TIMEOUT, self.check(&connection, &view, &broker)).await {
                let kind = std::mem::discriminant(&occupant);
                if logged.is_none_or(|(last, at): (_, Instant)| last != kind || at.elapsed() >= LOG_INTERVAL) {
                    logged = Some((kind, Instant::now()));
                    log_occupant(broker.broker_id, occupant);
                }
            }
            // Once the connection closes, another process may be starting there.
            let checked_at = Instant::now();
            sleep(CHECK_INTERVAL).await;
            while connection.is_open() && checked_at.elapsed() < SLOW_CHECK_INTERVAL {
                sleep(CHECK_INTERVAL).await;
            }
        }
    }

    /// Waits until something serves Kafka clients at a broker's address.
    async fn connect(self: &Arc<Self>, image: &Arc<Image>, broker_id: i32) -> Connection {
        let mut attempts = JoinSet::new();
        loop {
            let (claimant, image) = (Arc::clone(self), Arc::clone(image));
            attempts.spawn(timeout(CHECK_TIMEOUT, async move {
                claimant.peers.connect_to_address_of(&image, broker_id).await
            }));
            let first = timeout(OVERLAP_INTERVAL, attempts.join_next()).await.ok().flatten();
            let mut backoff = if first.is_some() { CHECK_INTERVAL } else { Duration::ZERO };
            for attempt in first.into_iter().chain(std::iter::from_fn(|| attempts.try_join_next())) {
                match attempt {
                    Ok(Ok(Ok(connection))) => return connection,
                    Ok(Ok(Err(error))) if error.is_authentication_error() => backoff = SLOW_CHECK_INTERVAL,
                    // This is the normal case: the broker is down or starting.
                    _ => {}
                }
            }
            sleep(backoff).await;
        }
    }

    async fn check(
        &self,
        connection: &Connection,
        view: &ClusterView,
        broker: &BrokerRegistration,
    ) -> Result<Occupant, ClientError> {
        let metadata = connection.send(&MetadataRequest { topics: Some(Vec::new()), ..Default::default() }).await?;
        // A standalone node has this cluster's ID if it was restored from a backup, or if its settings name that ID.
        let has_same_id = metadata.cluster_id.as_deref() == view.image.cluster_id();
        if metadata.brokers.len() != 1 {
            return Ok(if has_same_id {
                Occupant::Member
            } else {
                Occupant::Foreign("it is not standalone".to_owned())
            });
        }
        Ok(match self.claim(connection, view, broker).await {
            Ok(response) if response.error_code == ErrorCode::NONE => Occupant::Fenced,
            Ok(response) if has_same_id && response.error_code == ErrorCode::INVALID_REQUEST => Occupant::Member,
            Ok(response) => {
                Occupant::Foreign(response.error_message.unwrap_or_else(|| response.error_code.to_string()))
            }
            Err(error) if has_same_id => return Err(error),
            // The node may be no Ottla at all.
            Err(error) => Occupant::Foreign(error.to_string()),
        })
    }

    async fn claim(
        &self,
        connection: &Connection,
        view: &ClusterView,
        broker: &BrokerRegistration,
    ) -> Result<FenceStandaloneResponse, ClientError> {
        let (controller_host, controller_port) = view.controller_address.clone();
        let mut request = FenceStandaloneRequest {
            node_id: broker.broker_id,
            directory_id: broker.directory_id,
            recovery_id: view.recovery_id.clone(),
            controller_host,
            controller_port,
            ..Default::default()
        };
        // Version 0 names no controller, so the node only returns its challenge, without asking for a confirmation yet.
        let mut response = connection.send_version(&request, 0).await?;
        if let Some(secret) = self.secret.as_ref().filter(|_| !response.challenge.is_zero()) {
            request.proof = HmacAlgorithm::Sha512.sign(secret, &proof_message(response.challenge)).into();
            response = connection.send_version(&request, 0).await?;
        }
        if response.challenge.is_zero() {
            return Ok(response);
        }
        let _claim = self.claims.open(response.challenge);
        connection.send_version(&request, 1).await
    }
}

fn log_occupant(broker_id: i32, occupant: Occupant) {
    match occupant {
        Occupant::Fenced => warn!(
            broker_id,
            "broker has started standalone with a new or old data directory, and was stopped from accepting writes; start it \
             with --join"
        ),
        Occupant::Foreign(reason) => error!(
            broker_id,
            reason,
            "another cluster answers at this broker's address, and clients may write to it by mistake; stop that node, or \
             remove the broker with `ottla cluster remove`"
        ),
        Occupant::Member => {}
    }
}
