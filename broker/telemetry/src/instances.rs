//! Tracks client instances to enforce the push interval on their telemetry requests.

use std::collections::{BTreeSet, HashMap};

use protocol::{ErrorCode, Uuid};

/// Maximum number of tracked instances, as in Kafka. Above it, the least recently seen instance is evicted and treated
/// as new if it returns.
pub(super) const INSTANCES_MAX: usize = 16_384;
/// A client instance expires after this many push intervals without a request.
const EXPIRY_INTERVALS: u64 = 3;
/// The minimum idle time before an instance expires.
const EXPIRY_MIN_MS: u64 = 60_000;

/// The subscription and request times of one client instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Instance {
    pub(super) subscription_id: i32,
    pub(super) interval_ms: u32,
    /// The version of the broker's client metrics subscriptions when this instance was built. The instance is rebuilt
    /// when that version changes.
    version: u64,
    last_get_ms: Option<u64>,
    last_push_ms: Option<u64>,
    /// Whether the client has sent its final push, with the `terminating` flag.
    is_terminating: bool,
    /// The client has to fetch its subscription again and may do so immediately.
    needs_refresh: bool,
    last_seen_ms: u64,
}

impl Instance {
    pub(super) fn new(version: u64, subscription_id: i32, interval_ms: u32, now_ms: u64) -> Instance {
        Instance {
            subscription_id,
            interval_ms,
            version,
            last_get_ms: None,
            last_push_ms: None,
            is_terminating: false,
            needs_refresh: false,
            last_seen_ms: now_ms,
        }
    }

    /// Admits a GetTelemetrySubscriptions request. One interval must have passed since the last request or push,
    /// unless a push was rejected because the client's subscription was outdated.
    ///
    /// # Errors
    /// `THROTTLING_QUOTA_EXCEEDED` if the request is too early.
    pub(super) fn admit_get(&mut self, now_ms: u64) -> Result<(), ErrorCode> {
        if !std::mem::take(&mut self.needs_refresh)
            && !self.has_interval_elapsed(self.last_get_ms.max(self.last_push_ms), now_ms)
        {
            return Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        }
        self.last_get_ms = Some(now_ms);
        Ok(())
    }

    /// Admits a push. The first push after fetching the subscription may come at any time, because clients jitter
    /// their first interval. Later pushes must wait one interval, except for a terminating push.
    ///
    /// # Errors
    /// `INVALID_REQUEST` after a terminating push; `THROTTLING_QUOTA_EXCEEDED` if the push is too early.
    pub(super) fn admit_push(&mut self, is_terminating: bool, now_ms: u64) -> Result<(), ErrorCode> {
        if std::mem::replace(&mut self.is_terminating, is_terminating) {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if self.last_get_ms > self.last_push_ms || self.has_interval_elapsed(self.last_push_ms, now_ms) {
            self.last_push_ms = Some(now_ms);
        } else if !is_terminating {
            return Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        }
        Ok(())
    }

    /// Notes that a push did not match the subscription, so the client must fetch it again.
    pub(super) fn require_refresh(&mut self) {
        self.needs_refresh = true;
    }

    /// The idle time after which the instance expires.
    pub(super) fn idle_timeout_ms(&self) -> u64 {
        (u64::from(self.interval_ms) * EXPIRY_INTERVALS).max(EXPIRY_MIN_MS)
    }

    fn has_interval_elapsed(&self, since_ms: Option<u64>, now_ms: u64) -> bool {
        since_ms.is_none_or(|since_ms| now_ms.saturating_sub(since_ms) >= u64::from(self.interval_ms))
    }

    fn is_expired(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.last_seen_ms) >= self.idle_timeout_ms()
    }
}

/// All tracked client instances.
#[derive(Debug, Default)]
pub(super) struct Instances {
    by_id: HashMap<Uuid, Instance>,
    /// Ordered by last-seen time, for eviction.
    by_last_seen: BTreeSet<(u64, Uuid)>,
}

impl Instances {
    /// Returns the client instance `id`. Builds a new one with `create` if the instance is unknown or expired, or if
    /// the metrics subscriptions have changed since it was built (its `version` differs).
    pub(super) fn get_or_create(
        &mut self,
        id: Uuid,
        version: u64,
        now_ms: u64,
        create: impl FnOnce() -> Instance,
    ) -> &mut Instance {
        let is_known =
            self.by_id.get(&id).is_some_and(|instance| instance.version == version && !instance.is_expired(now_ms));
        if !is_known {
            self.remove(id);
            if self.by_id.len() >= INSTANCES_MAX
                && let Some((_, oldest)) = self.by_last_seen.first().copied()
            {
                self.remove(oldest);
            }
        }
        let instance = self.by_id.entry(id).or_insert_with(create);
        self.by_last_seen.remove(&(instance.last_seen_ms, id));
        self.by_last_seen.insert((now_ms, id));
        instance.last_seen_ms = now_ms;
        instance
    }

    #[cfg(test)]
    fn contains(&self, id: Uuid) -> bool {
        self.by_id.contains_key(&id)
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn remove(&mut self, id: Uuid) {
        if let Some(instance) = self.by_id.remove(&id) {
            self.by_last_seen.remove(&(instance.last_seen_ms, id));
        }
    }

    /// Removes expired instances.
    pub(super) fn expire(&mut self, now_ms: u64) {
        let by_last_seen = &mut self.by_last_seen;
        self.by_id.retain(|id, instance| {
            let keep = !instance.is_expired(now_ms);
            if !keep {
                by_last_seen.remove(&(instance.last_seen_ms, *id));
            }
            keep
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOO_EARLY: Result<(), ErrorCode> = Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);

    fn id(number: usize) -> Uuid {
        Uuid((number as u128 + 1000).to_be_bytes())
    }

    #[test]
    fn requests_within_the_push_interval_are_throttled() {
        let mut client = Instance::new(1, 1, 1000, 0);
        assert_eq!(client.admit_get(0), Ok(()));
        assert_eq!(client.admit_get(999), TOO_EARLY);
        assert_eq!(client.admit_push(false, 500), Ok(()), "the first push may come any time after the subscription");
        assert_eq!(client.admit_push(false, 1499), TOO_EARLY);
        assert_eq!(client.admit_get(1499), TOO_EARLY);
        assert_eq!(client.admit_push(false, 1500), Ok(()));
        assert_eq!(client.admit_get(2500), Ok(()));
        assert_eq!(client.admit_push(false, 2501), Ok(()));
    }

    #[test]
    fn terminating_push_is_allowed_once_at_any_time() {
        let mut client = Instance::new(1, 1, 1000, 0);
        assert_eq!(client.admit_push(false, 0), Ok(()), "a push needs no subscription request");
        assert_eq!(client.admit_push(true, 1), Ok(()));
        assert_eq!(client.admit_push(true, 5000), Err(ErrorCode::INVALID_REQUEST));
        assert_eq!(client.admit_push(false, 9000), Err(ErrorCode::INVALID_REQUEST));
        assert_eq!(
            client.admit_push(false, 10_000),
            Ok(()),
            "a non-terminating push is accepted after the rejection, as in Kafka"
        );
    }

    #[test]
    fn instances_expire_when_idle_or_when_subscriptions_change() {
        let mut instances = Instances::default();
        let create = |version, interval_ms, now_ms| move || Instance::new(version, 1, interval_ms, now_ms);
        instances.get_or_create(id(1), 1, 0, create(1, 100, 0)).admit_get(0).unwrap();
        instances.get_or_create(id(2), 1, 0, create(1, 30_000, 0)).admit_get(0).unwrap();
        assert_eq!(instances.get_or_create(id(1), 1, 59, create(1, 100, 59)).admit_get(59), TOO_EARLY);
        instances.expire(60_058);
        assert_eq!(instances.len(), 2);
        instances.expire(60_059);
        assert!(!instances.contains(id(1)) && instances.contains(id(2)), "expiry takes three intervals or a minute");
        assert_eq!(
            instances.get_or_create(id(2), 1, 89_999, create(1, 30_000, 89_999)).admit_push(false, 89_999),
            Ok(())
        );
        assert_eq!(
            instances.get_or_create(id(2), 2, 90_000, create(2, 30_000, 90_000)).admit_get(90_000),
            Ok(()),
            "the subscriptions changed"
        );
    }

    #[test]
    fn instance_count_is_bounded() {
        let mut instances = Instances::default();
        for number in 0..INSTANCES_MAX + 2 {
            instances.get_or_create(id(number), 1, number as u64, || Instance::new(1, 1, 100, 0));
        }
        assert_eq!(instances.len(), INSTANCES_MAX);
        assert!(!instances.contains(id(1)) && instances.contains(id(2)));
    }
}
