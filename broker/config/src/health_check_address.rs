//! Selects the local listener that a health check connects to.

use std::net::SocketAddr;

use state::cluster::Image;

use super::node_identity::ClusterLayout;
use super::resolved::broker_config::BrokerConfig;
use super::security::peer_security::PeerSecurity;
use super::security::resolver::SecurityResolver;
use super::sources::layers::Layers;
use super::sources::roles::Roles;
use super::sources::static_config::ConfigSource;

impl ConfigSource {
    /// The addresses of the quorum listener, if this node is controller-only.
    pub fn controller_only_addresses(&self) -> Option<Vec<SocketAddr>> {
        if self.running_roles() != Roles::Controller {
            return None;
        }
        let config = self.clone().resolve_identity().ok()?.resolve(&Image::default(), -1).ok()?;
        config.membership.as_ref()?.listeners().first()?.addresses().ok()
    }

    /// The addresses of a client listener, if this node is a broker that needs other nodes to start.
    pub fn member_addresses(&self) -> Option<Vec<SocketAddr>> {
        let layout = self.layout(&self.resolve(&Image::default(), -1).ok()?);
        let needs_others = !matches!(layout, ClusterLayout::Single | ClusterLayout::OnlyVoter);
        let is_broker = self.running_roles() != Roles::Controller;
        Some(self.health_check_listener(None).ok().filter(|_| needs_others && is_broker)?.0)
    }

    /// Returns the addresses and client security settings for a health check. Selects the listener with `port` if
    /// given, and prefers one without TLS.
    ///
    /// # Errors
    /// If the configuration is invalid, no listener matches, or the listener's host cannot be resolved.
    pub fn health_check_listener(&self, port: Option<u16>) -> Result<(Vec<SocketAddr>, PeerSecurity), String> {
        let config = BrokerConfig::build(Layers::static_config(self)).map_err(|problems| problems.join("; "))?;
        let listeners = config.listeners.iter().filter(|listener| port.is_none_or(|port| listener.port == port));
        let without_tls = listeners.clone().find(|listener| listener.security.tls.is_none());
        let listener = without_tls.or(listeners.clone().next()).ok_or("no matching listener is configured")?;
        let addresses = listener.addresses().map_err(|error| format!("{listener}: {error}"))?;
        let resolver = SecurityResolver { layers: &config.layers, certificates: config.certificates.as_ref() };
        Ok((addresses, resolver.health_check_security(listener)))
    }
}
