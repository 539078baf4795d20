//! Rate limiting of log lines per call site. Clients can trigger many log lines, and a client in a loop must not fill
//! the disk or drown out other messages.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Instant;

use tracing::callsite::Identifier;

use crate::instruments::Counter;
use crate::mutex::lock;

/// The burst size per call site, in lines.
const BURST: f64 = 100.0;
/// The sustained rate per call site, in lines per second.
const PER_SECOND: f64 = 5.0;

/// The total number of suppressed lines.
pub static SUPPRESSED_LINES: Counter = Counter::new();

/// A token bucket for each logging call site. There are only a few hundred call sites.
#[derive(Default)]
pub(super) struct RateLimiter(Mutex<HashMap<Identifier, Bucket>>);

struct Bucket {
    tokens: f64,
    refilled_at: Instant,
    suppressed: u64,
}

impl RateLimiter {
    /// Returns `None` to suppress a line from this call site, or else the number of lines suppressed since the last
    /// one.
    pub(super) fn admit(&self, call_site: Identifier, now: Instant) -> Option<u64> {
        let mut buckets = lock(&self.0);
        let bucket = buckets.entry(call_site).or_insert(Bucket { tokens: BURST, refilled_at: now, suppressed: 0 });
        let refilled = now.saturating_duration_since(bucket.refilled_at).as_secs_f64() * PER_SECOND;
        bucket.tokens = (bucket.tokens + refilled).min(BURST);
        bucket.refilled_at = now;
        if bucket.tokens < 1.0 {
            bucket.suppressed += 1;
            SUPPRESSED_LINES.add(1);
            return None;
        }
        bucket.tokens -= 1.0;
        Some(std::mem::take(&mut bucket.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tracing::Callsite;
    use tracing::metadata::Kind;

    use super::*;

    #[test]
    fn repeated_lines_are_suppressed_after_burst_and_counted() {
        let callsite = tracing::callsite! { name: "test", kind: Kind::EVENT, fields: };
        let call_site = || callsite.metadata().callsite();
        let (limiter, start) = (RateLimiter::default(), Instant::now());
        for _ in 0..100 {
            assert_eq!(limiter.admit(call_site(), start), Some(0));
        }
        assert_eq!((limiter.admit(call_site(), start), limiter.admit(call_site(), start)), (None, None));
        let later = start + Duration::from_secs(1);
        assert_eq!(limiter.admit(call_site(), later), Some(2), "two lines were suppressed");
        assert_eq!(limiter.admit(call_site(), later), Some(0));
    }
}
