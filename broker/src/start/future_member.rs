//! The configuration that a standalone node would have as the first member of a cluster.

use std::net::IpAddr;
use std::sync::Arc;

use config::{BrokerConfig, ConfigSource, Membership, member_address};
use raft::PeerAuthn;

use super::BrokerError;
use super::standalone_or_cluster::{blocking, identify_local_node, resolve};

/// Returns the settings with a controller list that names only this node.
pub(super) async fn with_own_list(
    source: &ConfigSource,
    is_listed: bool,
    host: String,
    local_ip: IpAddr,
) -> Result<ConfigSource, BrokerError> {
    let source = source.clone();
    if is_listed {
        return Ok(source);
    }
    let config = resolve(&source)?;
    let address = member_address(&blocking(move || config.first_member_address(&host, local_ip)).await??);
    blocking(move || source.with_own_address(&address)).await?.map_err(BrokerError::Config)
}

/// Returns the configuration that this node would have as a cluster member.
///
/// # Errors
/// If any host could then pose as a node, although clients have to authenticate.
pub(super) async fn member_config(source: ConfigSource) -> Result<(BrokerConfig, Arc<Membership>), BrokerError> {
    let config = resolve(&identify_local_node(source.into_member()).await?)?;
    match config.membership.clone().filter(|_| config.peer_check() != PeerAuthn::Address) {
        Some(membership) => Ok((config, membership)),
        None => Err(BrokerError::Config(
            "clients must authenticate and nodes would not, so the controller listener stays closed; set \
             ottla.cluster.secret to the same value on every node"
                .to_owned(),
        )),
    }
}
