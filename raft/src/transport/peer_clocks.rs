//! The wall clocks of this node's peers. Every handshake and message carries its sender's time.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::member_map::insert_bounded;
use crate::clock::wall_ms;
use crate::mutex::lock;

/// A member that has been silent for this long no longer counts, so that a lost node cannot stop retention for good.
const SILENCE_MAX: Duration = Duration::from_secs(60 * 60);
/// Clocks that are further apart cannot confirm each other: it is twice what a broker accepts.
const SIMILAR_MAX_MS: u64 = 10 * 60 * 1000;
/// The key of this node's own reading. No member has an empty id.
const OWN_ID: &str = "";

pub(crate) struct PeerClocks {
    started: Instant,
    /// By member id.
    readings: Mutex<BTreeMap<String, Reading>>,
}

/// The last time that a member reported.
struct Reading {
    reported_ms: i64,
    arrived: Instant,
    /// Another clock has since changed to a similar time. This one may have been corrected before that, while its node
    /// was down, so the two are not known to agree until it reports again.
    is_outdated: bool,
}

impl Reading {
    fn now_ms(&self) -> i64 {
        self.reported_ms.saturating_add(self.arrived.elapsed().as_millis() as i64)
    }
}

impl PeerClocks {
    pub(super) fn new() -> PeerClocks {
        let clocks = PeerClocks { started: Instant::now(), readings: Mutex::default() };
        clocks.read_own_ms();
        clocks
    }

    /// Reads this node's clock. Call it before [`PeerClocks::now_ms`], because its jumps outdate readings too.
    pub(crate) fn read_own_ms(&self) -> i64 {
        let now_ms = wall_ms();
        self.record(OWN_ID, now_ms);
        now_ms
    }

    /// Records the time in a handshake. An outdated clock that returns is as new as one that appears. Only a handshake counts
    /// as a return, because two running clocks would otherwise outdate each other in turn.
    pub(super) fn record_handshake(&self, member_id: &str, now_ms: i64) {
        self.record_reading(member_id, now_ms, true);
    }

    pub(super) fn record(&self, member_id: &str, now_ms: i64) {
        self.record_reading(member_id, now_ms, false);
    }

    fn record_reading(&self, member_id: &str, reported_ms: i64, is_handshake: bool) {
        let mut readings = lock(&self.readings);
        let is_similar = |reading: &Reading| reading.now_ms().abs_diff(reported_ms) <= SIMILAR_MAX_MS;
        let previous = readings.get(member_id).filter(|previous| !(is_handshake && previous.is_outdated));
        if !previous.is_some_and(is_similar) {
            readings.values_mut().for_each(|reading| reading.is_outdated |= is_similar(reading));
        }
        insert_bounded(&mut readings, member_id, Reading { reported_ms, arrived: Instant::now(), is_outdated: false });
    }

    /// Whether the member's clock counts toward the majority, even if it is unknown.
    pub(crate) fn counts(&self, member_id: &str) -> bool {
        lock(&self.readings).get(member_id).map_or(self.started, |reading| reading.arrived).elapsed() < SILENCE_MAX
    }

    /// What the member's clock reads now, if that is known.
    pub(crate) fn now_ms(&self, member_id: &str) -> Option<i64> {
        lock(&self.readings).get(member_id).filter(|reading| !reading.is_outdated).map(Reading::now_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 24 * 60 * 60 * 1000;

    #[test]
    fn earlier_reading_confirms_a_changed_clock_only_once_it_is_repeated() {
        for earlier_ms in [None, Some(0)] {
            let clocks = PeerClocks::new();
            let days = || ["right", "silent", "changed"].map(|id| clocks.now_ms(id).map(|now_ms| now_ms / DAY_MS));
            if let Some(earlier_ms) = earlier_ms {
                clocks.record("changed", earlier_ms);
            }
            clocks.record("right", 0);
            clocks.record("silent", DAY_MS);
            clocks.record("changed", DAY_MS);
            assert_eq!((days(), clocks.counts("silent")), ([Some(0), None, Some(1)], true));
            clocks.record("silent", DAY_MS);
            assert_eq!(days(), [Some(0), Some(1), Some(1)]);
        }
    }

    #[test]
    fn clocks_that_run_in_turn_never_confirm_each_other() {
        let clocks = PeerClocks::new();
        let known = || ["first", "second"].map(|id| clocks.now_ms(id).is_some());
        for id in ["first", "second", "first", "first", "second"] {
            clocks.record_handshake(id, DAY_MS);
            clocks.record(id, DAY_MS);
            assert_eq!(known(), [id == "first", id == "second"]);
        }
        clocks.record("first", DAY_MS);
        assert_eq!(known(), [true, true], "both run");
    }

    #[test]
    fn only_a_jump_of_the_own_clock_outdates_a_reading() {
        let clocks = PeerClocks::new();
        clocks.record("silent", wall_ms());
        clocks.read_own_ms();
        assert!(clocks.now_ms("silent").is_some());
        clocks.record(OWN_ID, 0);
        clocks.read_own_ms();
        assert_eq!(clocks.now_ms("silent"), None);
    }
}
