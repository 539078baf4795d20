//! Turns a standalone node into the first member of a cluster when another node asks to join it.
//!
//! The node opens its controller listener and waits until the other node has authenticated there. It then records that
//! in its data directory and restarts, because a member needs components that a standalone node does not run.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, JoinRequest};
use config::{BrokerConfig, ConfigSource};
use raft::{KafkaHandler, MultiNodeConfig};
use tracing::{error, info};

use super::claim_confirmation::confirm_claims;
use super::future_member::{member_config, with_own_list};
use super::ports::bind_controllers;
use super::standalone_or_cluster::blocking;
use super::{BrokerError, member_marker, prepare_certificates};

const MARKER_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Resolves once another node's request to join this standalone node is recorded, so that this node next starts as a
/// cluster member. A node whose controller list names only itself (`is_listed`) listens from the start. Any other node
/// listens once it gets a PrepareJoin request. `serve_kafka` sets up the controller listener's Kafka clients.
/// Meanwhile, claims on this node's address are confirmed.
pub(super) async fn wait_for_joiner(
    cluster: &Cluster,
    is_listed: bool,
    serve_kafka: impl Fn(Arc<BrokerConfig>, &KafkaHandler),
) {
    tokio::select! {
        () = admit_joiner(cluster, is_listed, serve_kafka) => {}
        () = confirm_claims(cluster, is_listed) => {}
    }
}

async fn admit_joiner(cluster: &Cluster, is_listed: bool, serve_kafka: impl Fn(Arc<BrokerConfig>, &KafkaHandler)) {
    let (source, requests) = (cluster.config_source(), cluster.join_requests());
    let has_observers = !cluster.quorum().status().observers.is_empty();
    let mut opened = None;
    if is_listed && has_observers {
        return record_join(&cluster.config(), None).await;
    } else if is_listed {
        let result = open_controller_listener(source.clone()).await;
        opened = result
            .inspect_err(|reason| info!("serving standalone; broker-only nodes cannot join this node: {reason}"))
            .ok();
    }
    let (config, multi_node) = loop {
        if let Some(opened) = opened.take() {
            break opened;
        }
        let (JoinRequest { host, local_ip }, respond) = requests.receive().await;
        let result =
            async { open_controller_listener(with_own_list(source, is_listed, host, local_ip).await?).await }.await;
        let address = result.as_ref().map(|(_, multi_node)| multi_node.advertised.clone());
        // The joining node may have given up; it then asks again.
        let _ = respond.send(address.map_err(ToString::to_string));
        opened = result.ok();
    };
    let advertised = multi_node.advertised.clone();
    let (quorum, config) = (config.quorum(None), Arc::new(config));
    serve_kafka(Arc::clone(&config), &quorum.kafka_handler);
    let mut contacted = pin!(raft::wait_for_joiner(quorum, multi_node));
    let contacted = loop {
        tokio::select! {
            contacted = &mut contacted => break contacted,
            (_, respond) = requests.receive() => drop(respond.send(Ok(advertised.clone()))),
        }
    };
    match contacted {
        Ok(()) => record_join(&config, (!is_listed).then_some(advertised)).await,
        Err(error) => keep_serving(&error.into()).await,
    }
}

async fn open_controller_listener(source: ConfigSource) -> Result<(BrokerConfig, MultiNodeConfig), BrokerError> {
    let (config, membership) = member_config(source).await?;
    let membership = membership.with_loopback_listeners_if_local(&config.listeners);
    let multi_node = bind_controllers(&config, &membership, &prepare_certificates(&config).await?)?;
    Ok((config, multi_node))
}

/// Retries until the marker is written, so that a disk that is full for a moment does not keep the other node out for good.
async fn record_join(config: &BrokerConfig, address: Option<(String, u16)>) {
    let mut is_reported = false;
    loop {
        let (data_dir, address) = (config.data_dir().clone(), address.clone());
        match blocking(move || member_marker::write(&data_dir, address)).await.flatten() {
            Ok(()) => return info!("another node is joining; restarting as a member of the cluster"),
            Err(_) if is_reported => {}
            Err(error) => {
                error!("another node cannot join until the data directory is writable; check the disk: {error}")
            }
        }
        is_reported = true;
        tokio::time::sleep(MARKER_RETRY_DELAY).await;
    }
}

async fn keep_serving(error: &BrokerError) {
    error!("no node can join this node until it is restarted; it keeps serving standalone: {error}");
    pending().await
}
