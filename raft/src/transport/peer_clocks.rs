//! The wall clocks of this node's peers. Every handshake and message carries its sender's time.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::member_map::insert_bounded;
use crate::mutex::lock;

/// A member that has been silent for this long no longer counts, so that a lost node cannot stop retention for good.
const SILENCE_MAX: Duration = Duration::from_secs(60 * 60);

pub(crate) struct PeerClocks {
    started: Instant,
    /// By member id, the last reported time and when it arrived.
    readings: Mutex<BTreeMap<String, (i64, Instant)>>,
}

impl PeerClocks {
    pub(super) fn new() -> PeerClocks {
        PeerClocks { started: Instant::now(), readings: Mutex::default() }
    }

    pub(super) fn record(&self, member_id: &str, now_ms: Option<i64>) {
        if let Some(now_ms) = now_ms {
            insert_bounded(&mut lock(&self.readings), member_id, (now_ms, Instant::now()));
        }
    }

    /// Whether the member's clock counts toward the majority, even if it is unknown.
    pub(crate) fn counts(&self, member_id: &str) -> bool {
        lock(&self.readings).get(member_id).map_or(self.started, |(_, at)| *at).elapsed() < SILENCE_MAX
    }

    /// What the member's clock reads now, if it has reported it.
    pub(crate) fn now_ms(&self, member_id: &str) -> Option<i64> {
        let (reported_ms, at) = *lock(&self.readings).get(member_id)?;
        Some(reported_ms.saturating_add(at.elapsed().as_millis() as i64))
    }
}
