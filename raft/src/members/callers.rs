//! Limits the inbound connections that have not completed the handshake.
//!
//! A real node completes the handshake within milliseconds, so the oldest pending connection is evicted first. A
//! connection from a known node's address can only be evicted by another from the same address, and no single address
//! can take all slots.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;

use super::lock;

/// The maximum number of pending handshakes per source address.
const OF_ONE_MAX: usize = 16;
/// The maximum number of pending handshakes from all unknown addresses together.
const STRANGERS_MAX: usize = 64;

/// The source address of an inbound connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// The address of a known node.
    Node(IpAddr),
    /// Any other address.
    Stranger(IpAddr),
}

impl Origin {
    /// Classifies an unknown address. IPv6 addresses are grouped by /64 prefix, because one host can use the whole
    /// prefix.
    pub(super) fn stranger(ip: IpAddr) -> Origin {
        Origin::Stranger(match ip {
            IpAddr::V6(ip) => {
                let [a, b, c, d, ..] = ip.segments();
                IpAddr::from([a, b, c, d, 0, 0, 0, 0])
            }
            ip => ip,
        })
    }

    pub(super) fn is_stranger(self) -> bool {
        matches!(self, Origin::Stranger(_))
    }
}

/// The pending handshakes.
#[derive(Default)]
pub(super) struct Callers(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    /// In arrival order. Dropping a sender signals eviction to its connection.
    places: BTreeMap<u64, (Origin, oneshot::Sender<()>)>,
    next: u64,
}

/// The slot of one pending handshake, released on drop.
pub(super) struct Place {
    pub(super) origin: Origin,
    callers: Arc<Callers>,
    number: u64,
    lost: oneshot::Receiver<()>,
}

impl Callers {
    /// Takes a slot, evicting the oldest competing connection if a limit is reached.
    pub(super) fn enter(self: &Arc<Self>, origin: Origin) -> Place {
        let (held, lost) = oneshot::channel();
        let mut waiting = lock(&self.0);
        let of_one = waiting.first_of(OF_ONE_MAX, |other| other == origin);
        let of_strangers = || waiting.first_of(STRANGERS_MAX, Origin::is_stranger).filter(|_| origin.is_stranger());
        if let Some(first) = of_one.or_else(of_strangers) {
            waiting.places.remove(&first);
        }
        let number = waiting.next;
        waiting.next += 1;
        waiting.places.insert(number, (origin, held));
        Place { origin, callers: Arc::clone(self), number, lost }
    }
}

impl Waiting {
    /// Returns the oldest slot whose origin matches `are_equal`, if at least `max` slots match.
    fn first_of(&self, max: usize, are_equal: impl Fn(Origin) -> bool) -> Option<u64> {
        let mut equals = self.places.iter().filter(|(_, (origin, _))| are_equal(*origin)).map(|(number, _)| *number);
        let first = equals.next()?;
        (1 + equals.count() >= max).then_some(first)
    }
}

impl Place {
    /// Waits until this slot is evicted.
    pub(super) async fn lost(&mut self) {
        let _ = (&mut self.lost).await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        lock(&self.callers.0).places.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    fn ip(number: usize) -> IpAddr {
        IpAddr::from((0x0a00_0000 + number as u32).to_be_bytes())
    }

    fn is_lost(place: &mut Place) -> bool {
        place.lost.try_recv() == Err(TryRecvError::Closed)
    }

    #[test]
    fn strangers_take_places_from_each_other_and_none_from_nodes() {
        let callers = Arc::new(Callers::default());
        let waiting = || lock(&callers.0).places.len();
        let mut node = callers.enter(Origin::Node(ip(1)));
        let mut other = callers.enter(Origin::stranger(ip(2)));

        let mut of_one: Vec<Place> = (0..100).map(|_| callers.enter(Origin::stranger(ip(3)))).collect();
        assert!(!is_lost(&mut other), "one address has the places of all");
        let lost: Vec<bool> = of_one.iter_mut().map(is_lost).collect();
        assert!(lost.iter().enumerate().all(|(number, lost)| *lost == (number < 100 - OF_ONE_MAX)), "{lost:?}");
        assert_eq!(waiting(), 2 + OF_ONE_MAX);

        let mut of_many: Vec<Place> = (10..500).map(|number| callers.enter(Origin::stranger(ip(number)))).collect();
        assert!(is_lost(&mut other) && !is_lost(&mut node), "strangers have the places of nodes");
        assert_eq!(of_many.iter_mut().map(is_lost).filter(|lost| !lost).count(), STRANGERS_MAX);
        assert_eq!(waiting(), 1 + STRANGERS_MAX);

        drop((node, other, of_one, of_many));
        assert_eq!(waiting(), 0);
    }

    #[test]
    fn who_has_a_network_is_one_stranger() {
        let of = |text: &str| Origin::stranger(text.parse().unwrap());
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff:2"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_ne!(of("10.0.0.1"), of("10.0.0.2"));
    }
}
