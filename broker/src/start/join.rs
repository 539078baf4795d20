//! `--join`: finds the cluster's controllers through a broker or controller address, and gets a node ID if necessary.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use access::authn::ListenerCertificates;
use client::ClientError;
use cluster::PeerCredentials;
use config::{BrokerConfig, DEFAULT_CONTROLLER_PORT, Membership, member_address};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::prepare_join::PrepareJoinRequest;
use raft::{ClusterContact, ContactError, MemberAddress, StoredMembers};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::ports::outbound_only;
use super::{BrokerError, prepare_certificates};

const CLIENT_ID: &str = "ottla-join";
const RETRY_BACKOFF_MIN: Duration = Duration::from_millis(50);
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(1);
const FIRST_LOG_DELAY: Duration = Duration::from_secs(2);
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The timeout for asking one broker for its controller listener.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// Replaces `LOOKUP_TIMEOUT` for a member that restarts. It knows the other members from its log, so it does not depend
/// on a response.
const RESTART_LOOKUP_TIMEOUT: Duration = Duration::from_millis(300);

/// Returns the controllers to connect to. A node without `stored` members waits until one of the `ottla.join`
/// addresses responds.
///
/// # Errors
/// If the cluster refuses this node. The message includes the remedy.
pub(super) async fn find_cluster(
    config: &BrokerConfig,
    stored: Option<&StoredMembers>,
) -> Result<ClusterContact, BrokerError> {
    let Some(membership) = config.membership.as_deref() else {
        return Err(BrokerError::Config("ottla.join names no node".to_owned()));
    };
    if let Some(stored) = stored {
        return Ok(ClusterContact {
            controllers: likely_controllers(config, &membership.nodes, stored).await,
            node_id: None,
        });
    }
    let certificates = prepare_certificates(config).await?;
    let joiner = Joiner { config, membership, certificates, needs_node_id: config.lacks_node_id() };
    let (mut backoff, mut log_at) = (RETRY_BACKOFF_MIN, Instant::now() + FIRST_LOG_DELAY);
    loop {
        let mut problems = Vec::new();
        for seed in &membership.nodes {
            match joiner.try_seed(seed).await {
                Ok(contact) => {
                    info!(through = member_address(seed), assigned_node_id = contact.node_id, "found the cluster");
                    return Ok(contact);
                }
                Err(ContactError::Refused(reason)) => return Err(refused(seed, &reason)),
                Err(ContactError::Unavailable(reason)) => problems.push(reason),
            }
        }
        if Instant::now() >= log_at {
            log_at = Instant::now() + LOG_INTERVAL;
            warn!(
                "waiting to join the cluster at {membership}: {}; check the address, that the node runs this release of \
                 Ottla, and that both nodes have the same security settings",
                problems.join("; ")
            );
        }
        sleep(backoff).await;
        backoff = (backoff * 2).min(RETRY_BACKOFF_MAX);
    }
}

/// What a new node needs to contact a controller.
struct Joiner<'a> {
    config: &'a BrokerConfig,
    membership: &'a Membership,
    certificates: Vec<Arc<ListenerCertificates>>,
    needs_node_id: bool,
}

impl Joiner<'_> {
    /// Contacts the cluster through `seed`, which may be the address of a broker or of a controller listener. The
    /// likelier kind is tried first, because the other node logs a warning about the wrong protocol.
    async fn try_seed(&self, seed: &MemberAddress) -> Result<ClusterContact, ContactError> {
        let is_controller_port = seed.port == DEFAULT_CONTROLLER_PORT;
        if is_controller_port && let outcome @ (Ok(_) | Err(ContactError::Refused(_))) = self.contact(seed).await {
            return outcome;
        }
        let (controller, context) = match look_up_controller(self.config, seed, LOOKUP_TIMEOUT).await {
            Ok(controller) => (controller.clone(), format!("its controller listener {}", member_address(&controller))),
            Err(ContactError::Unavailable(reason)) if !is_controller_port => {
                (seed.clone(), format!("{reason}; as a controller"))
            }
            Err(error) => return Err(error),
        };
        self.contact(&controller).await.map_err(|error| match error {
            ContactError::Unavailable(reason) => ContactError::Unavailable(format!("{context}: {reason}")),
            refused => refused,
        })
    }

    async fn contact(&self, controller: &MemberAddress) -> Result<ClusterContact, ContactError> {
        let multi_node = outbound_only(self.config, self.membership, &self.certificates)
            .map_err(|error| ContactError::Refused(error.to_string()))?;
        raft::contact_cluster(self.config.quorum(None), multi_node, controller, self.needs_node_id).await
    }
}

fn refused(seed: &MemberAddress, reason: &str) -> BrokerError {
    BrokerError::Config(format!("cannot join the cluster at {}: {reason}", member_address(seed)))
}

/// Asks all `seeds` for their controller listeners. For one that does not respond, guesses from the `stored` members: a
/// broker serves no clients until its cluster has a quorum, which may depend on this node.
async fn likely_controllers(
    config: &BrokerConfig,
    seeds: &[MemberAddress],
    stored: &StoredMembers,
) -> Vec<MemberAddress> {
    let mut lookups = JoinSet::new();
    for seed in seeds.iter().cloned() {
        let is_on_seed_host = stored.addresses.iter().any(|(host, _)| *host == seed.host);
        let known = stored.addresses.iter().filter(|(host, _)| *host == seed.host || !is_on_seed_host);
        let mut ports: BTreeSet<u16> = known.map(|(_, port)| *port).collect_set();
        if ports.is_empty() {
            ports.insert(DEFAULT_CONTROLLER_PORT);
        }
        let config = config.clone();
        lookups.spawn(async move {
            if ports.contains(&seed.port) {
                return vec![seed];
            }
            match look_up_controller(&config, &seed, RESTART_LOOKUP_TIMEOUT).await {
                Ok(controller) => vec![controller],
                Err(_) => ports.into_iter().map(|port| MemberAddress { port, ..seed.clone() }).collect(),
            }
        });
    }
    lookups.join_all().await.concat()
}

/// Asks the broker at `seed` for its controller listener, with this node's inter-broker credentials.
async fn look_up_controller(
    config: &BrokerConfig,
    seed: &MemberAddress,
    limit: Duration,
) -> Result<MemberAddress, ContactError> {
    let credentials =
        PeerCredentials::load(&config.inter_broker_security, config.peer_secrets()).map_err(ContactError::Refused)?;
    let request = PrepareJoinRequest { cluster_id: config.expected_cluster_id(), host: seed.host.clone() };
    let exchange = async {
        let connection = credentials.connect(&member_address(seed), CLIENT_ID).await?;
        connection.send_version(&request, 0).await
    };
    let timed_out = |_| ContactError::Unavailable(format!("{} does not respond", member_address(seed)));
    match timeout(limit, exchange).await.map_err(timed_out)? {
        Ok(response) if response.error_code == ErrorCode::NONE => {
            Ok(MemberAddress { node_id: None, host: response.host, port: response.port })
        }
        Ok(response) => {
            Err(ContactError::Refused(response.error_message.unwrap_or_else(|| response.error_code.to_string())))
        }
        Err(error @ ClientError::Login { .. }) => Err(ContactError::Refused(format!(
            "{error}; set the same ottla.cluster.secret on this node and on the cluster's nodes"
        ))),
        Err(error) => Err(ContactError::Unavailable(error.to_string())),
    }
}
