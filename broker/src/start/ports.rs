//! Binds the broker's ports, which happens before the rest of startup.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use access::authn::ListenerCertificates;
use cluster::PeerCredentials;
use config::{BrokerConfig, Listener, Membership};
use raft::{MemberTls, MultiNodeConfig};
use server::BoundListener;

use super::BrokerError;

/// Binds the client listeners.
///
/// # Errors
/// The bind error and the listener that caused it.
pub(super) fn bind_all(config: &BrokerConfig) -> Result<Vec<BoundListener>, BrokerError> {
    let bind = |listener: &Arc<Listener>| {
        server::bind(Arc::clone(listener))
            .map_err(|source| BrokerError::Listen { address: listener.to_string(), source })
    };
    config.listeners.iter().map(bind).collect()
}

/// Binds the controller listeners. `certificates` holds the certificates of all TLS listeners, not only these.
///
/// # Errors
/// Fails if binding fails or a client listener uses the same port.
pub(super) fn bind_controllers(
    config: &BrokerConfig,
    membership: &Membership,
    certificates: &[Arc<ListenerCertificates>],
) -> Result<MultiNodeConfig, BrokerError> {
    let (mut sockets, mut first_endpoint) = (Vec::new(), None);
    for mut listener in membership.listeners() {
        if listener.port != 0 && config.listeners.iter().any(|other| other.port == listener.port) {
            let port = listener.port;
            return Err(BrokerError::Config(format!(
                "the controller listener needs its own port, but {port} is a client port: omit the ports from the \
                 list of nodes, or use 9093"
            )));
        }
        let mut bound = server::bind_tcp(&listener);
        if membership.own_node.is_none() && !membership.has_listeners() && bound.is_err() {
            // This node is not in the controller list, so no other node expects a particular port. Bind any free port
            // and advertise it.
            listener.port = 0;
            bound = server::bind_tcp(&listener);
        }
        let (address, listener_sockets) =
            bound.map_err(|source| BrokerError::Listen { address: listener.to_string(), source })?;
        for socket in listener_sockets {
            sockets.push(socket.into_std()?);
        }
        let host = || membership.quorum_host().to_owned();
        // A name for all controllers is no address for this one.
        let is_shared = |host: &str| config.layers.source().has_shared_name && membership.nodes[0].host == host;
        let advertised = listener.advertised.filter(|(host, _)| !is_shared(host));
        first_endpoint.get_or_insert_with(|| advertised.unwrap_or_else(|| (host(), address.port())));
    }
    let own = membership.own_node.as_ref().map(|own| (own.host.clone(), own.port));
    let advertised =
        own.or(first_endpoint).ok_or_else(|| BrokerError::Config("no controller listener is configured".to_owned()))?;
    Ok(MultiNodeConfig { sockets, advertised, ..outbound_only(config, membership, certificates)? })
}

/// Returns the settings for connecting to the controllers, without a listener of this node's own.
///
/// # Errors
/// If the TLS settings are invalid.
pub(super) fn outbound_only(
    config: &BrokerConfig,
    membership: &Membership,
    certificates: &[Arc<ListenerCertificates>],
) -> Result<MultiNodeConfig, BrokerError> {
    let discovered = &config.layers.source().discovered_controllers;
    Ok(MultiNodeConfig {
        sockets: Vec::new(),
        advertised: (config.listeners.first().map_or_else(String::new, |listener| listener.host.clone()), 0),
        voters: if discovered.is_empty() { membership.nodes.clone() } else { discovered.clone() },
        role: config.node_role(),
        secret: membership.cluster_secret(),
        previous_secret: config.previous_secret(),
        peer_authn: config.peer_check(),
        tls: member_tls(membership, certificates).map_err(BrokerError::Config)?,
    })
}

/// The TLS configuration between controllers, if their listener uses TLS.
fn member_tls(
    membership: &Membership,
    certificates: &[Arc<ListenerCertificates>],
) -> Result<Option<MemberTls>, String> {
    let listeners = membership.listeners();
    let is_controller_listener =
        |candidate: &&Arc<ListenerCertificates>| listeners.iter().any(|listener| listener.name == candidate.listener());
    let Some(certificates) = certificates.iter().find(is_controller_listener).map(Arc::clone) else { return Ok(None) };
    let credentials = PeerCredentials::load(&membership.security, Vec::new())?;
    let tls = |credentials: &PeerCredentials| credentials.get_blocking()[0].tls.as_ref().map(|tls| tls.config());
    let first = tls(&credentials).ok_or_else(|| {
        format!(
            "listener {} uses TLS, but connections to other nodes are not configured for TLS",
            certificates.listener()
        )
    })?;
    Ok(Some(MemberTls {
        server: Box::new(move || certificates.tls().config()),
        client: Box::new(move || tls(&credentials).unwrap_or_else(|| Arc::clone(&first))),
    }))
}

/// Accepts and closes client connections for as long as the future is polled, so that clients try another node instead
/// of waiting.
pub(super) async fn reject_connections(listeners: &[BoundListener]) {
    poll_fn(|context| {
        for socket in listeners.iter().flat_map(|bound| &bound.sockets) {
            while let Poll::Ready(Ok(_)) = socket.poll_accept(context) {}
        }
        Poll::Pending
    })
    .await
}
