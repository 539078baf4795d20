//! Client quotas and throttling.
//!
//! As in Kafka (KIP-13, 124, 219, 599, 612), usage is summed over several sample windows. A client above its quota is
//! sent the throttle time after which its rate will be within the quota again. The response is sent immediately and the
//! connection is muted for that time. If no quotas are configured, a request costs one relaxed atomic load.
//!
//! `limits.rs` resolves quotas, `window.rs` measures usage, `request_accounting.rs` identifies the client to charge, and
//! `throttle.rs` throttles a request. `connections.rs` limits the number of connections.

mod connections;
mod controller_mutations;
mod limits;
mod mute;
mod replication;
mod request_accounting;
mod sensors;
mod throttle;
mod window;

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwap;
use config::{QuotaWindows, SampleWindows};
pub use connections::ConnectionLimiter;
pub use controller_mutations::MutationQuota;
use foundation::mutex::lock;
use limits::QuotaLimits;
pub use limits::{QUOTA_TYPES, QuotaClient, QuotaKey, QuotaType};
pub use mute::Mute;
pub use replication::ReplicationQuota;
pub use request_accounting::QuotaAccount;
use sensors::{Sensor, Sensors};
use state::cluster::Image;
pub use throttle::{CpuMeter, RequestThrottle};
use window::TokenBucket;

/// The quota decision for a fetch response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchQuotaDecision {
    pub throttle_ms: i32,
    /// Whether the records must be left out of the response.
    pub is_withheld: bool,
}

/// The usage of one quota entity, for `/metrics`.
pub struct Usage {
    pub quota_key: QuotaKey,
    /// The usage per second, in the unit of the quota.
    pub rate: f64,
    /// The balance of the token bucket. Only the controller mutation quota has such a bucket.
    pub tokens: Option<f64>,
    pub mean_delay_ms: f64,
}

/// The configured quotas and each client's usage.
pub struct Quotas {
    /// Whether any client quota is configured.
    is_active: AtomicBool,
    has_connection_rates: AtomicBool,
    limits: ArcSwap<QuotaLimits>,
    last_applied: Mutex<Image>,
    windows: QuotaWindows,
    sensors: [Mutex<Sensors<QuotaKey>>; QUOTA_TYPES.len()],
    addresses: Mutex<Sensors<IpAddr>>,
    /// Outgoing and incoming traffic of throttled replicas.
    pub replication_out: ReplicationQuota,
    pub replication_in: ReplicationQuota,
}

impl Quotas {
    pub fn new(windows: QuotaWindows, image: &Image) -> Quotas {
        let quotas = Quotas {
            is_active: AtomicBool::new(false),
            has_connection_rates: AtomicBool::new(false),
            limits: ArcSwap::default(),
            last_applied: Mutex::default(),
            windows,
            sensors: Default::default(),
            addresses: Mutex::default(),
            replication_out: ReplicationQuota::default(),
            replication_in: ReplicationQuota::default(),
        };
        quotas.apply_image(image);
        quotas
    }

    /// Tracks at most `max` clients for each kind of quota.
    pub fn limit_sensors(self, max: usize) -> Quotas {
        self.sensors.iter().for_each(|sensors| lock(sensors).set_max(max));
        self
    }

    /// Applies the quotas of `image`.
    pub fn apply_image(&self, image: &Image) {
        let mut last_applied = lock(&self.last_applied);
        if last_applied.has_same_quotas(image) {
            return;
        }
        let limits = QuotaLimits::from_image(image);
        let is_active = QUOTA_TYPES.iter().any(|quota_type| limits.has(*quota_type));
        let has_connection_rates = limits.has_connection_rates();
        self.limits.store(Arc::new(limits));
        self.is_active.store(is_active, Ordering::Relaxed);
        self.has_connection_rates.store(has_connection_rates, Ordering::Relaxed);
        *last_applied = image.clone();
    }

    /// Whether any client quota is configured.
    fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// Records usage and returns the throttle time in milliseconds, which is 0 within the quota.
    fn record(&self, quota_type: QuotaType, client: &QuotaClient, amount: f64, now_ms: u64) -> i32 {
        let throttle_ms = self.with_sensor(quota_type, client, now_ms, |sensor, windows, limit| {
            sensor.rate.record(windows, amount, now_ms);
            sensor.rate.throttle_ms(windows, limit, now_ms)
        });
        throttle_ms.unwrap_or(0)
    }

    /// Returns the throttle time for the usage recorded so far.
    fn throttle_ms(&self, quota_type: QuotaType, client: &QuotaClient, now_ms: u64) -> i32 {
        let limits = self.limits.load();
        let Some((quota_key, limit)) = limits.find(quota_type, client) else { return 0 };
        let windows = self.sample_windows(quota_type);
        lock(&self.sensors[quota_type as usize])
            .peek(&quota_key)
            .map_or(0, |sensor| sensor.rate.throttle_ms(windows, limit, now_ms))
    }

    /// Records CPU time against the client's `request_percentage` quota.
    fn record_request_time(&self, client: &QuotaClient, spent: Duration, now_ms: u64) {
        self.record(QuotaType::Request, client, spent.as_secs_f64() * 100.0, now_ms);
    }

    /// Returns the throttle time for the `request_percentage` quota in milliseconds, capped at
    /// `quota.window.size.seconds` as in Kafka.
    fn request_time_throttle_ms(&self, client: &QuotaClient, now_ms: u64) -> i32 {
        let max_ms = i32::try_from(self.windows.clients.window_ms).unwrap_or(i32::MAX);
        self.throttle_ms(QuotaType::Request, client, now_ms).min(max_ms)
    }

    /// Charges a fetch response to the client's quota. If the response exceeds the quota, its records are left out and
    /// not charged. Records are always sent to a client with no recent usage; otherwise a batch larger than the quota
    /// allows over all sample windows could never be read.
    fn record_fetch(&self, client: &QuotaClient, bytes: usize, now_ms: u64) -> FetchQuotaDecision {
        let decision = self.with_sensor(QuotaType::Fetch, client, now_ms, |sensor, windows, limit| {
            let is_first = sensor.rate.sum(windows, now_ms) == 0.0;
            sensor.rate.record(windows, bytes as f64, now_ms);
            let throttle_ms = sensor.rate.throttle_ms(windows, limit, now_ms);
            let is_withheld = throttle_ms > 0 && !is_first;
            if is_withheld {
                sensor.rate.record(windows, -(bytes as f64), now_ms);
            }
            FetchQuotaDecision { throttle_ms, is_withheld }
        });
        decision.unwrap_or(FetchQuotaDecision { throttle_ms: 0, is_withheld: false })
    }

    /// The largest fetch response that fits within the client's quota.
    fn fetch_max_bytes(&self, client: &QuotaClient) -> usize {
        let limits = self.limits.load();
        let found = limits.find(QuotaType::Fetch, client);
        found.map_or(usize::MAX, |(_, limit)| self.windows.clients.max_burst(limit) as usize)
    }

    /// Records a throttle time for the metrics.
    fn record_throttle(&self, quota_type: QuotaType, client: &QuotaClient, delay_ms: i32, now_ms: u64) {
        self.with_sensor(quota_type, client, now_ms, |sensor, _, _| sensor.record_throttle(delay_ms, now_ms));
    }

    /// Records a new connection. If the address exceeds its connection rate quota, the connection is not counted, and
    /// the delay before a retry is returned, capped at `quota.window.size.seconds`.
    pub fn record_connection(&self, ip: IpAddr, now_ms: u64) -> Option<Duration> {
        if !self.has_connection_rates.load(Ordering::Relaxed) {
            return None;
        }
        let ip = ip.to_canonical();
        let limit = self.limits.load().connection_rate(ip)?;
        let windows = self.windows.clients;
        let mut addresses = lock(&self.addresses);
        let rate = &mut addresses.get_or_create(ip, now_ms).rate;
        rate.record(windows, 1.0, now_ms);
        let throttle_ms = u64::try_from(rate.throttle_ms(windows, limit, now_ms)).unwrap_or(0);
        if throttle_ms == 0 {
            return None;
        }
        rate.record(windows, -1.0, now_ms);
        Some(Duration::from_millis(throttle_ms.min(windows.window_ms)))
    }

    /// Returns the recent usage of every client that has a quota for `quota_type`.
    pub fn usage(&self, quota_type: QuotaType, now_ms: u64) -> Vec<Usage> {
        let windows = self.sample_windows(quota_type);
        let to_usage = |(quota_key, sensor): (&QuotaKey, &mut Sensor)| {
            let limit = sensor.limit;
            Usage {
                quota_key: quota_key.clone(),
                rate: sensor.rate.per_second(windows, now_ms),
                tokens: sensor.bucket.as_mut().map(|bucket| bucket.tokens(windows, limit, now_ms)),
                mean_delay_ms: sensor.mean_delay_ms(now_ms),
            }
        };
        lock(&self.sensors[quota_type as usize]).iter_mut().map(to_usage).collect()
    }

    /// Removes the usage records (sensors) of clients that have long been idle.
    pub fn expire(&self, now_ms: u64) {
        self.sensors.iter().for_each(|sensors| lock(sensors).expire(now_ms));
        lock(&self.addresses).expire(now_ms);
    }

    fn sample_windows(&self, quota_type: QuotaType) -> SampleWindows {
        match quota_type {
            QuotaType::ControllerMutation => self.windows.mutations,
            _ => self.windows.clients,
        }
    }

    /// Calls `action` with the client's usage record (sensor) and its limit for `quota_type`. Returns `None` if the
    /// client has no such quota.
    fn with_sensor<T>(
        &self,
        quota_type: QuotaType,
        client: &QuotaClient,
        now_ms: u64,
        action: impl FnOnce(&mut Sensor, SampleWindows, f64) -> T,
    ) -> Option<T> {
        let (quota_key, limit) = self.limits.load().find(quota_type, client)?;
        let mut sensors = lock(&self.sensors[quota_type as usize]);
        let sensor = sensors.get_or_create(quota_key, now_ms);
        sensor.limit = limit;
        Some(action(sensor, self.sample_windows(quota_type), limit))
    }

    /// Calls `action` with the token bucket of the client's controller mutation quota. Returns `None` if the client has
    /// no such quota.
    fn with_bucket<T>(
        &self,
        client: &QuotaClient,
        now_ms: u64,
        action: impl FnOnce(&mut Sensor, &mut TokenBucket, SampleWindows, f64) -> T,
    ) -> Option<T> {
        self.with_sensor(QuotaType::ControllerMutation, client, now_ms, |sensor, windows, limit| {
            let full = || TokenBucket::full(windows, limit, now_ms);
            let mut bucket = sensor.bucket.take().unwrap_or_else(full);
            let result = action(sensor, &mut bucket, windows, limit);
            sensor.bucket = Some(bucket);
            result
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use state::cluster::{CLIENT_ID, Command, QuotaAlteration, QuotaEntity, QuotaValue};

    use super::*;

    const WINDOWS: SampleWindows = SampleWindows { samples: 11, window_ms: 1000 };

    fn client() -> QuotaClient {
        QuotaClient { user: "ANONYMOUS".into(), client_id: "c".into() }
    }

    fn quotas(key: &str, limit: f64) -> Quotas {
        let entity = QuotaEntity(BTreeMap::from([(CLIENT_ID.to_owned(), None)]));
        let changes = BTreeMap::from([(key.to_owned(), Some(QuotaValue(limit)))]);
        let mut image = Image::default();
        image.apply(&Command::AlterClientQuotas(vec![QuotaAlteration { entity, changes }]));
        Quotas::new(QuotaWindows { clients: WINDOWS, mutations: WINDOWS }, &image)
    }

    #[test]
    fn withheld_fetch_is_not_charged() {
        let (quotas, client) = (quotas("consumer_byte_rate", 100.0), client());
        assert_eq!(quotas.fetch_max_bytes(&client), 1_000);
        assert_eq!(quotas.record_fetch(&client, 900, 0), FetchQuotaDecision { throttle_ms: 0, is_withheld: false });
        for now_ms in [0, 0, 500] {
            // At 100 bytes per second, 900 + 300 bytes must be spread over 12 s. A new client counts as having been
            // idle for the previous 10 s, so it is throttled for the remaining 2 s.
            let throttle_ms = 2_000 - now_ms as i32;
            assert_eq!(
                quotas.record_fetch(&client, 300, now_ms),
                FetchQuotaDecision { throttle_ms, is_withheld: true }
            );
        }
        assert_eq!(
            quotas.record_fetch(&client, 300, 12_000),
            FetchQuotaDecision { throttle_ms: 0, is_withheld: false }
        );
    }

    #[test]
    fn batch_larger_than_the_quota_is_not_withheld_forever() {
        let (quotas, client) = (quotas("consumer_byte_rate", 100.0), client());
        assert_eq!(
            quotas.record_fetch(&client, 2_000, 0),
            FetchQuotaDecision { throttle_ms: 10_000, is_withheld: false }
        );
        assert!(quotas.record_fetch(&client, 2_000, 0).is_withheld);
    }

    #[test]
    fn request_time_throttle_is_capped_at_one_window() {
        let (quotas, client) = (quotas("request_percentage", 1.0), client());
        assert_eq!(quotas.request_time_throttle_ms(&client, 0), 0);
        quotas.record_request_time(&client, Duration::from_millis(100), 0);
        assert_eq!(quotas.request_time_throttle_ms(&client, 0), 0, "10 percent of a second in ten seconds");
        quotas.record_request_time(&client, Duration::from_millis(5), 0);
        assert_eq!(quotas.request_time_throttle_ms(&client, 0), 500);
        quotas.record_request_time(&client, Duration::from_secs(10), 0);
        assert_eq!(quotas.request_time_throttle_ms(&client, 0), 1_000);
    }

    #[test]
    fn no_usage_is_tracked_without_quotas() {
        let quotas = Quotas::new(QuotaWindows { clients: WINDOWS, mutations: WINDOWS }, &Image::default());
        assert!(!quotas.is_active());
        assert_eq!(quotas.record(QuotaType::Produce, &client(), 1e9, 0), 0);
        assert!(quotas.usage(QuotaType::Produce, 0).is_empty());
        assert_eq!(quotas.record_connection("127.0.0.1".parse().unwrap(), 0), None);
    }
}
