//! The configured voters: a fixed list, or the addresses behind one DNS name.

use ordered::OrderBy;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use super::dial;
use super::member_map::MEMBERS_MAX;
use crate::config::MemberAddress;
use crate::mutex::lock;
use crate::types::Address;

pub(crate) struct VoterList {
    /// The only configured entry, if it may be a name for several controllers.
    shared_name: Option<Address>,
    /// With a shared name, its addresses at the last successful lookup.
    entries: Mutex<Arc<[MemberAddress]>>,
}

impl VoterList {
    pub(crate) fn new(configured: Vec<MemberAddress>, is_shared_name: bool) -> VoterList {
        let shared_name = configured.first().filter(|_| is_shared_name).map(Address::from);
        let entries = if shared_name.is_some() { Vec::new() } else { configured };
        VoterList { shared_name, entries: Mutex::new(entries.into()) }
    }

    pub(crate) fn shared_name(&self) -> Option<&Address> {
        self.shared_name.as_ref()
    }

    pub(crate) fn entries(&self) -> Arc<[MemberAddress]> {
        Arc::clone(&lock(&self.entries))
    }

    pub(crate) fn contains(&self, address: &Address) -> bool {
        self.shared_name() == Some(address)
            || self.entries().iter().any(|entry| entry.host == address.host && entry.port == address.port)
    }

    /// The name that the certificate of the node at `address` must have.
    pub(super) fn certified_name<'a>(&'a self, address: &'a Address) -> &'a Address {
        self.shared_name().filter(|_| self.contains(address)).unwrap_or(address)
    }

    /// Looks up the shared name again, if there is one.
    pub(crate) async fn refresh(&self) {
        let Some(name @ Address { port, .. }) = self.shared_name() else { return };
        let Ok(mut resolved) = dial::resolve(name).await else { return };
        // A node with an address in both families must count once.
        if resolved.iter().any(SocketAddr::is_ipv4) {
            resolved.retain(SocketAddr::is_ipv4);
        }
        resolved.order();
        resolved.dedup();
        let entry = |address: &SocketAddr| MemberAddress { node_id: None, host: address.ip().to_string(), port: *port };
        *lock(&self.entries) = resolved.iter().take(MEMBERS_MAX).map(entry).collect();
    }
}
