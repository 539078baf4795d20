//! Limits the inbound connections that have not completed the handshake.
//!
//! A real node completes the handshake within milliseconds, so the oldest pending connection is evicted first. A
//! connection from a known node's address can only be evicted by another from the same address, and no single address
//! can take all slots.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;

use crate::mutex::lock;

/// The maximum number of pending handshakes per source address.
const PER_ADDRESS_MAX: usize = 16;
/// The maximum number of pending handshakes from all unknown addresses together.
const UNKNOWN_PEERS_MAX: usize = 64;

/// The source address of an inbound connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// The address of a known node.
    Node(IpAddr),
    /// Any other address.
    Unknown(IpAddr),
}

impl Origin {
    /// Classifies an unknown address. IPv6 addresses are grouped by /64 prefix, because one host can use the whole
    /// prefix.
    pub(crate) fn unknown(ip: IpAddr) -> Origin {
        Origin::Unknown(match ip {
            IpAddr::V6(ip) => {
                let [a, b, c, d, ..] = ip.segments();
                IpAddr::from([a, b, c, d, 0, 0, 0, 0])
            }
            ip => ip,
        })
    }

    pub(crate) fn is_unknown(self) -> bool {
        matches!(self, Origin::Unknown(_))
    }
}

/// The inbound connections that have not completed the handshake yet.
#[derive(Default)]
pub(crate) struct PendingHandshakes(Mutex<Slots>);

#[derive(Default)]
struct Slots {
    /// The pending handshakes in arrival order. Dropping a sender tells its connection that it was evicted.
    by_arrival: BTreeMap<u64, (Origin, oneshot::Sender<()>)>,
    next_id: u64,
}

/// The slot of one pending handshake, released on drop.
pub(crate) struct HandshakeSlot {
    pub(crate) origin: Origin,
    handshakes: Arc<PendingHandshakes>,
    id: u64,
    evicted: oneshot::Receiver<()>,
}

impl PendingHandshakes {
    /// Takes a slot for a new connection. If a limit is reached, evicts the oldest connection that counts against that
    /// limit.
    pub(crate) fn acquire(self: &Arc<Self>, origin: Origin) -> HandshakeSlot {
        let (evict, evicted) = oneshot::channel();
        let mut slots = lock(&self.0);
        let same_address = slots.oldest_at_limit(PER_ADDRESS_MAX, |other| other == origin);
        let oldest_unknown =
            || slots.oldest_at_limit(UNKNOWN_PEERS_MAX, Origin::is_unknown).filter(|_| origin.is_unknown());
        if let Some(first) = same_address.or_else(oldest_unknown) {
            slots.by_arrival.remove(&first);
        }
        let id = slots.next_id;
        slots.next_id += 1;
        slots.by_arrival.insert(id, (origin, evict));
        HandshakeSlot { origin, handshakes: Arc::clone(self), id, evicted }
    }
}

impl Slots {
    /// Returns the oldest slot whose origin matches `matches`, if at least `max` slots match.
    fn oldest_at_limit(&self, max: usize, matches: impl Fn(Origin) -> bool) -> Option<u64> {
        let mut matching = self.by_arrival.iter().filter(|(_, (origin, _))| matches(*origin)).map(|(id, _)| *id);
        let first = matching.next()?;
        (1 + matching.count() >= max).then_some(first)
    }
}

impl HandshakeSlot {
    /// Waits until a newer connection evicts this one because a limit on pending handshakes was reached.
    pub(crate) async fn evicted(&mut self) {
        let _ = (&mut self.evicted).await;
    }
}

impl Drop for HandshakeSlot {
    fn drop(&mut self) {
        lock(&self.handshakes.0).by_arrival.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    fn ip(id: usize) -> IpAddr {
        IpAddr::from((0x0a00_0000 + id as u32).to_be_bytes())
    }

    fn is_evicted(slot: &mut HandshakeSlot) -> bool {
        slot.evicted.try_recv() == Err(TryRecvError::Closed)
    }

    #[test]
    fn unknown_peers_evict_each_other_but_never_known_nodes() {
        let handshakes = Arc::new(PendingHandshakes::default());
        let pending_count = || lock(&handshakes.0).by_arrival.len();
        let mut node = handshakes.acquire(Origin::Node(ip(1)));
        let mut other = handshakes.acquire(Origin::unknown(ip(2)));

        let mut same_address: Vec<HandshakeSlot> =
            (0..100).map(|_| handshakes.acquire(Origin::unknown(ip(3)))).collect();
        assert!(!is_evicted(&mut other), "one address took all slots");
        let evicted: Vec<bool> = same_address.iter_mut().map(is_evicted).collect();
        assert!(
            evicted.iter().enumerate().all(|(id, evicted)| *evicted == (id < 100 - PER_ADDRESS_MAX)),
            "{evicted:?}"
        );
        assert_eq!(pending_count(), 2 + PER_ADDRESS_MAX);

        let mut many_addresses: Vec<HandshakeSlot> =
            (10..500).map(|id| handshakes.acquire(Origin::unknown(ip(id)))).collect();
        assert!(is_evicted(&mut other) && !is_evicted(&mut node), "unknown peers took the slots of known nodes");
        assert_eq!(many_addresses.iter_mut().map(is_evicted).filter(|evicted| !evicted).count(), UNKNOWN_PEERS_MAX);
        assert_eq!(pending_count(), 1 + UNKNOWN_PEERS_MAX);

        drop((node, other, same_address, many_addresses));
        assert_eq!(pending_count(), 0);
    }

    #[test]
    fn ipv6_addresses_in_one_prefix_count_as_one_origin() {
        let origin = |text: &str| Origin::unknown(text.parse().unwrap());
        assert_eq!(origin("2001:db8::1"), origin("2001:db8::ffff:2"));
        assert_ne!(origin("2001:db8::1"), origin("2001:db8:0:1::1"));
        assert_ne!(origin("10.0.0.1"), origin("10.0.0.2"));
    }
}
