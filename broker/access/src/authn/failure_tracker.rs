//! Tracks failed authentications by source address, to rate-limit their log lines and to delay responses progressively.
//!
//! Clients retry immediately, so a misconfigured client reaches its address's log rate limit within a second. Failures
//! with a new reason have a separate limit, so that a user who fixes one mistake and makes another still finds the
//! second mistake in the log.

use std::collections::{HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use foundation::mutex::lock;

/// The maximum number of tracked addresses.
const MAX_ADDRESSES: usize = 10_000;
/// The number of log lines that one address may cause in quick succession before the rate limit applies.
const LOG_BURST: u64 = 5;
/// The additional burst of log lines allowed per address for failures whose reason has not been logged recently.
const NEW_REASON_BURST: u64 = 20;
/// The interval at which each log rate limit (token bucket) allows one more line.
const REFILL_INTERVAL_MS: u64 = 10_000;
/// The maximum delay that repeated failures from one address can accumulate. The delay is capped because it also
/// affects a user who merely mistyped a password.
const MAX_DELAY_MS: u64 = 5_000;

/// Recent authentication failures, by address.
#[derive(Default)]
pub(super) struct FailureTracker(Mutex<HashMap<IpAddr, AddressFailures>>);

struct AddressFailures {
    /// The time at which the last delayed response is due.
    response_due_ms: u64,
    authn_log: LogLimiter,
    mismatch_log: LogLimiter,
}

/// The log rate limit of one address.
struct LogLimiter {
    any_reason: TokenBucket,
    new_reason: TokenBucket,
    /// Hashes of the most recently logged reasons.
    recent_reasons: VecDeque<u64>,
    suppressed: u64,
}

struct TokenBucket {
    tokens: u64,
    capacity: u64,
    last_refill_ms: u64,
}

/// How to handle a failed authentication.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FailureOutcome {
    /// The delay before responding.
    pub(super) delay: Duration,
    /// `None` if this failure must not be logged, or else the number of lines suppressed since the last logged one.
    pub(super) suppressed_lines: Option<u64>,
}

impl FailureTracker {
    /// Records a failure from `ip`. Only a hash of `reason` is kept. Responses to one address are spaced `delay` apart,
    /// so that guessing passwords on many connections is no faster than on one.
    pub(super) fn record(&self, ip: IpAddr, reason: impl Hash, delay: Duration, now_ms: u64) -> FailureOutcome {
        let delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
        let max_due_ms = now_ms.saturating_add(MAX_DELAY_MS.max(delay_ms));
        self.with_address(ip, now_ms, |failures| {
            failures.response_due_ms = failures.response_due_ms.saturating_add(delay_ms).min(max_due_ms);
            let suppressed_lines = failures.authn_log.admit(reason, now_ms);
            FailureOutcome { delay: Duration::from_millis(failures.response_due_ms - now_ms), suppressed_lines }
        })
    }

    /// Records a client that uses the wrong protocol, which adds no authentication delay. Returns `None` if the event
    /// must not be logged, or else the number of lines suppressed since the last logged one.
    pub(super) fn record_protocol_mismatch(&self, ip: IpAddr, reason: impl Hash, now_ms: u64) -> Option<u64> {
        self.with_address(ip, now_ms, |failures| failures.mismatch_log.admit(reason, now_ms))
    }

    fn with_address<T>(&self, ip: IpAddr, now_ms: u64, update: impl FnOnce(&mut AddressFailures) -> T) -> T {
        let mut by_ip = lock(&self.0);
        let ip = address_key(ip);
        if by_ip.len() >= MAX_ADDRESSES && !by_ip.contains_key(&ip) {
            by_ip.retain(|_, failures| failures.is_recent(now_ms));
            if by_ip.len() >= MAX_ADDRESSES {
                by_ip.clear();
            }
        }
        let new_limiter = || LogLimiter {
            any_reason: TokenBucket { tokens: LOG_BURST, capacity: LOG_BURST, last_refill_ms: now_ms },
            new_reason: TokenBucket { tokens: NEW_REASON_BURST, capacity: NEW_REASON_BURST, last_refill_ms: now_ms },
            recent_reasons: VecDeque::new(),
            suppressed: 0,
        };
        let failures = by_ip.entry(ip).or_insert_with(|| AddressFailures {
            response_due_ms: 0,
            authn_log: new_limiter(),
            mismatch_log: new_limiter(),
        });
        failures.response_due_ms = failures.response_due_ms.max(now_ms);
        update(failures)
    }
}

impl LogLimiter {
    /// Applies the log rate limit. Returns `None` if the line must be suppressed, or else the number of lines
    /// suppressed since the last logged one.
    fn admit(&mut self, reason: impl Hash, now_ms: u64) -> Option<u64> {
        let mut hasher = DefaultHasher::new();
        reason.hash(&mut hasher);
        let reason = hasher.finish();
        let is_new_reason = !self.recent_reasons.contains(&reason);
        if !(self.any_reason.take(now_ms) || is_new_reason && self.new_reason.take(now_ms)) {
            self.suppressed += 1;
            return None;
        }
        if is_new_reason {
            self.recent_reasons.truncate(NEW_REASON_BURST as usize - 1);
            self.recent_reasons.push_front(reason);
        }
        Some(std::mem::take(&mut self.suppressed))
    }
}

impl TokenBucket {
    fn take(&mut self, now_ms: u64) -> bool {
        let new_tokens = now_ms.saturating_sub(self.last_refill_ms) / REFILL_INTERVAL_MS;
        self.tokens = (self.tokens + new_tokens).min(self.capacity);
        self.last_refill_ms += new_tokens * REFILL_INTERVAL_MS;
        let has_token = self.tokens > 0;
        self.tokens -= u64::from(has_token);
        has_token
    }
}

impl AddressFailures {
    fn is_recent(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.response_due_ms) < LOG_BURST * REFILL_INTERVAL_MS
    }
}

/// Groups IPv6 addresses by /64 prefix, because one host can use the whole prefix.
fn address_key(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => {
            let [a, b, c, d, ..] = ip.segments();
            IpAddr::from([a, b, c, d, 0, 0, 0, 0])
        }
        ip => ip,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: Duration = Duration::from_millis(100);

    #[test]
    fn repeated_failures_are_delayed_and_their_logging_is_rate_limited() {
        let (tracker, ip) = (FailureTracker::default(), IpAddr::from([127, 0, 0, 1]));
        let outcomes: Vec<FailureOutcome> = (0..100).map(|_| tracker.record(ip, 0, DELAY, 1_000)).collect();
        assert_eq!(outcomes[0], FailureOutcome { delay: DELAY, suppressed_lines: Some(0) });
        assert_eq!(outcomes[9].delay, 10 * DELAY);
        assert_eq!(outcomes[99].delay, Duration::from_millis(MAX_DELAY_MS));
        assert_eq!(outcomes.iter().filter(|outcome| outcome.suppressed_lines.is_some()).count() as u64, LOG_BURST);
        assert_eq!(
            tracker.record(IpAddr::from([127, 0, 0, 2]), 0, DELAY, 1_000).delay,
            DELAY,
            "other addresses are not delayed"
        );
        let later = tracker.record("::ffff:127.0.0.1".parse().unwrap(), 0, DELAY, 1_000 + REFILL_INTERVAL_MS);
        assert_eq!(later, FailureOutcome { delay: DELAY, suppressed_lines: Some(100 - LOG_BURST) });
    }

    #[test]
    fn new_failure_reason_is_logged_despite_the_rate_limit() {
        let (tracker, ip) = (FailureTracker::default(), IpAddr::from([127, 0, 0, 1]));
        let logged_lines = |reason: &str| {
            (0..50).filter(|_| tracker.record(ip, reason, DELAY, 1_000).suppressed_lines.is_some()).count()
        };
        assert_eq!(
            ["mechanism", "password", "mechanism", "certificate"].map(logged_lines),
            [LOG_BURST as usize, 1, 0, 1]
        );
        // Each made-up user name counts as a new failure reason, so check that those lines are rate-limited too.
        let made_up =
            (0..1_000).filter(|name| tracker.record(ip, name, DELAY, 1_000).suppressed_lines.is_some()).count();
        assert_eq!(made_up as u64, NEW_REASON_BURST - 2);
    }

    #[test]
    fn protocol_mismatches_are_rate_limited_and_add_no_delay() {
        let (tracker, ip) = (FailureTracker::default(), IpAddr::from([127, 0, 0, 1]));
        let logged: Vec<_> = (0..100).filter_map(|_| tracker.record_protocol_mismatch(ip, 0, 1_000)).collect();
        assert_eq!(logged, [0; LOG_BURST as usize]);
        assert_eq!(tracker.record(ip, 0, DELAY, 1_000), FailureOutcome { delay: DELAY, suppressed_lines: Some(0) });
        assert_eq!(tracker.record_protocol_mismatch(ip, 0, 1_000 + REFILL_INTERVAL_MS), Some(100 - LOG_BURST));
    }

    #[test]
    fn tracked_addresses_are_bounded_and_grouped_by_ipv6_prefix() {
        let tracker = FailureTracker::default();
        for number in 0..3 * MAX_ADDRESSES as u32 {
            tracker.record(IpAddr::from(number.to_be_bytes()), 0, DELAY, u64::from(number));
            assert!(lock(&tracker.0).len() <= MAX_ADDRESSES);
        }
        let prefixed = |host: u16| IpAddr::from([0x2001, 0xdb8, 0, 1, 0, 0, 0, host]);
        tracker.record(prefixed(1), 0, DELAY, 0);
        assert_eq!(tracker.record(prefixed(2), 0, DELAY, 0).delay, 2 * DELAY);
    }
}
