//! Rate-limited warnings about misconfigured connections between nodes. Each is logged at most once in five minutes.
//!
//! Any host that reaches the port controls part of the text and can vary it to defeat deduplication. Each address
//! therefore has a line limit, and unknown addresses share a separate limit, so that they cannot suppress warnings
//! about real nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::callers::Origin;
use super::lock;
use crate::types::Address;

/// The maximum number of warnings per address and interval.
const OF_ONE_MAX: usize = 8;
/// The maximum number of unknown addresses that are logged per interval.
const STRANGERS_MAX: usize = 8;
/// The limits reset at this interval, so that old refusals cannot hide new ones forever.
const RESET_INTERVAL: Duration = Duration::from_secs(300);

/// The peer that a warning is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum About {
    /// The source of an inbound connection.
    Caller(Origin),
    /// The destination of an outbound connection.
    Called(Address),
}

/// The warnings logged in the current interval.
#[derive(Default)]
pub(super) struct Warnings(Mutex<Logged>);

#[derive(Default)]
struct Logged {
    reasons: BTreeMap<About, BTreeSet<String>>,
    reset_at: Option<Instant>,
}

impl Warnings {
    /// Logs a warning unless it is a duplicate or over the limit.
    pub(super) fn tell(&self, about: About, reason: &str) {
        // The text includes peer-supplied names, so replace control characters to prevent log injection.
        let reason = reason.replace(char::is_control, " ");
        if self.is_due(about, &reason) {
            tracing::warn!("{reason}");
        }
    }

    /// Logs that a connection from `peer` was refused.
    pub(super) fn refused(&self, origin: Origin, peer: SocketAddr, reason: &str) {
        let reason = reason.replace(char::is_control, " ");
        // Deduplicate without the source port, which differs in every retry.
        if self.is_due(About::Caller(origin), &format!("{} {reason}", peer.ip())) {
            tracing::warn!(%peer, "refused a connection to the controller listener: {reason}");
        }
    }

    fn is_due(&self, about: About, reason: &str) -> bool {
        let is_stranger = |about: &About| matches!(about, About::Caller(origin) if origin.is_stranger());
        let (mut logged, now) = (lock(&self.0), Instant::now());
        if logged.reset_at.is_none_or(|reset_at| now >= reset_at) {
            *logged = Logged { reasons: BTreeMap::new(), reset_at: Some(now + RESET_INTERVAL) };
        }
        let told = &mut logged.reasons;
        // Inbound and outbound connections often produce the same message.
        if told.values().any(|reasons| reasons.contains(reason)) {
            return false;
        }
        let is_another = is_stranger(&about) && !told.contains_key(&about);
        if is_another && told.keys().filter(|known| is_stranger(known)).count() >= STRANGERS_MAX {
            return false;
        }
        let reasons = told.entry(about).or_default();
        reasons.len() < OF_ONE_MAX && reasons.insert(reason.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn whatever_strangers_say_nodes_have_their_lines() {
        let warnings = Warnings::default();
        let ip = |last: u8| IpAddr::from([10, 0, 0, last]);
        let told = |about: &About| {
            let reasons = (0..100).map(|number| format!("{about:?} has another secret, says node {number}"));
            reasons.filter(|reason| warnings.is_due(about.clone(), reason)).count()
        };
        let strangers: usize = (100..200).map(|last| told(&About::Caller(Origin::stranger(ip(last))))).sum();
        assert_eq!(strangers, STRANGERS_MAX * OF_ONE_MAX);

        let address = Address { host: "node-2".to_owned(), port: 9093 };
        for node in [About::Caller(Origin::Node(ip(1))), About::Called(address)] {
            assert!(warnings.is_due(node.clone(), &format!("{node:?} belongs to another cluster")));
            assert!(!warnings.is_due(node.clone(), &format!("{node:?} belongs to another cluster")), "told twice");
            assert_eq!(told(&node), OF_ONE_MAX - 1);
        }

        lock(&warnings.0).reset_at = Some(Instant::now());
        assert_eq!(told(&About::Caller(Origin::stranger(ip(200)))), OF_ONE_MAX, "the limits start over");
    }
}
