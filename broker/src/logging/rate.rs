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
pub(crate) static LEFT_OUT: Counter = Counter::new();

/// A token bucket for each logging call site. There are a few hundred.
#[derive(Default)]
pub(super) struct Rate(Mutex<HashMap<Identifier, Bucket>>);

struct Bucket {
    left: f64,
    at: Instant,
    left_out: u64,
}

impl Rate {
    /// Returns `None` to suppress a line from this call site, or else the number of lines suppressed since the last
    /// one.
    pub(super) fn admit(&self, place: Identifier, now: Instant) -> Option<u64> {
        let mut buckets = lock(&self.0);
        let bucket = buckets.entry(place).or_insert(Bucket { left: BURST, at: now, left_out: 0 });
        let refilled = now.saturating_duration_since(bucket.at).as_secs_f64() * PER_SECOND;
        bucket.left = (bucket.left + refilled).min(BURST);
        bucket.at = now;
        if bucket.left < 1.0 {
            bucket.left_out += 1;
            LEFT_OUT.add(1);
            return None;
        }
        bucket.left -= 1.0;
        Some(std::mem::take(&mut bucket.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tracing::Callsite;
    use tracing::metadata::Kind;

    #[test]
    fn the_same_line_is_written_so_often_and_then_counted() {
        let callsite = tracing::callsite! { name: "test", kind: Kind::EVENT, fields: };
        let place = || callsite.metadata().callsite();
        let (rate, start) = (Rate::default(), Instant::now());
        for _ in 0..100 {
            assert_eq!(rate.admit(place(), start), Some(0));
        }
        assert_eq!((rate.admit(place(), start), rate.admit(place(), start)), (None, None));
        let later = start + Duration::from_secs(1);
        assert_eq!(rate.admit(place(), later), Some(2), "two were left out");
        assert_eq!(rate.admit(place(), later), Some(0));
    }
}
