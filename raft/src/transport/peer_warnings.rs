//! Rate-limited warnings about misconfigured connections between nodes. Each warning is logged at most once in five
//! minutes.
//!
//! Any host that reaches the port controls part of a warning's text and can vary that text to defeat deduplication. The
//! number of warnings per address is therefore limited. Unknown addresses share a separate limit, so that they cannot
//! suppress warnings about real nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::pending_handshakes::Origin;
use crate::mutex::lock;
use crate::types::Address;

/// The maximum number of warnings per address and interval.
const PER_ADDRESS_MAX: usize = 8;
/// The maximum number of unknown addresses that are logged per interval.
const UNKNOWN_PEERS_MAX: usize = 8;
/// The limits reset at this interval, so that old rejections cannot hide new ones forever.
const RESET_INTERVAL: Duration = Duration::from_secs(300);

/// The peer that a warning is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WarningSubject {
    /// The source of an inbound connection.
    Inbound(Origin),
    /// The destination of an outbound connection.
    Outbound(Address),
}

/// The warnings logged in the current interval.
#[derive(Default)]
pub(crate) struct PeerWarnings(Mutex<LoggedWarnings>);

#[derive(Default)]
struct LoggedWarnings {
    reasons: BTreeMap<WarningSubject, BTreeSet<String>>,
    reset_at: Option<Instant>,
}

impl PeerWarnings {
    /// Logs a warning unless it is a duplicate or over the limit.
    pub(crate) fn warn(&self, subject: WarningSubject, reason: &str) {
        // The text includes peer-supplied names, so replace control characters to prevent log injection.
        let reason = reason.replace(char::is_control, " ");
        if self.should_log(subject, &reason) {
            tracing::warn!("{reason}");
        }
    }

    /// Logs that a connection from `peer` was rejected.
    pub(crate) fn warn_rejected(&self, origin: Origin, peer: SocketAddr, reason: &str) {
        let reason = reason.replace(char::is_control, " ");
        // Deduplicate without the source port, which differs in every retry.
        if self.should_log(WarningSubject::Inbound(origin), &format!("{} {reason}", peer.ip())) {
            tracing::warn!(%peer, "refused a connection to the controller listener: {reason}");
        }
    }

    fn should_log(&self, subject: WarningSubject, reason: &str) -> bool {
        let is_unknown =
            |subject: &WarningSubject| matches!(subject, WarningSubject::Inbound(origin) if origin.is_unknown());
        let (mut logged, now) = (lock(&self.0), Instant::now());
        if logged.reset_at.is_none_or(|reset_at| now >= reset_at) {
            *logged = LoggedWarnings { reasons: BTreeMap::new(), reset_at: Some(now + RESET_INTERVAL) };
        }
        let by_subject = &mut logged.reasons;
        // Look for the message under every peer, because inbound and outbound connections often produce the same one.
        if by_subject.values().any(|reasons| reasons.contains(reason)) {
            return false;
        }
        let is_new_unknown = is_unknown(&subject) && !by_subject.contains_key(&subject);
        if is_new_unknown && by_subject.keys().filter(|known| is_unknown(known)).count() >= UNKNOWN_PEERS_MAX {
            return false;
        }
        let reasons = by_subject.entry(subject).or_default();
        reasons.len() < PER_ADDRESS_MAX && reasons.insert(reason.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn unknown_peers_cannot_suppress_warnings_about_known_nodes() {
        let warnings = PeerWarnings::default();
        let ip = |last: u8| IpAddr::from([10, 0, 0, last]);
        let logged_count = |subject: &WarningSubject| {
            let reasons = (0..100).map(|number| format!("{subject:?} has another secret, says node {number}"));
            reasons.filter(|reason| warnings.should_log(subject.clone(), reason)).count()
        };
        let from_unknown: usize =
            (100..200).map(|last| logged_count(&WarningSubject::Inbound(Origin::unknown(ip(last))))).sum();
        assert_eq!(from_unknown, UNKNOWN_PEERS_MAX * PER_ADDRESS_MAX);

        let address = Address { host: "node-2".to_owned(), port: 9093 };
        for node in [WarningSubject::Inbound(Origin::Node(ip(1))), WarningSubject::Outbound(address)] {
            assert!(warnings.should_log(node.clone(), &format!("{node:?} belongs to another cluster")));
            assert!(
                !warnings.should_log(node.clone(), &format!("{node:?} belongs to another cluster")),
                "logged twice"
            );
            assert_eq!(logged_count(&node), PER_ADDRESS_MAX - 1);
        }

        lock(&warnings.0).reset_at = Some(Instant::now());
        assert_eq!(
            logged_count(&WarningSubject::Inbound(Origin::unknown(ip(200)))),
            PER_ADDRESS_MAX,
            "the limits are reset"
        );
    }
}
