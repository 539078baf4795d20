//! Client telemetry (KIP-714): metrics that clients push according to subscriptions.
//!
//! `subscription.rs` matches subscriptions to clients, `instances.rs` tracks each client's requests, `otlp.rs` decodes
//! payloads using `protobuf.rs`, and `series.rs` stores them for `/metrics`. Every structure is bounded, because any
//! client may push.

mod instances;
mod otlp;
mod protobuf;
mod series;
mod subscription;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use foundation::instruments::Counter;
use foundation::mutex::lock;
use instances::{Instance, Instances};
use otlp::{Point, Sink};
use protocol::messages::PushTelemetryRequest;
use protocol::records::{Codec, CodecError, decompress};
use protocol::{ErrorCode, Uuid};
use series::SeriesStore;
pub use series::{Dropped, Family};
use state::cluster::{Configs, Image};
use subscription::EffectiveSubscription;
pub use subscription::{Client, Subscription};
use tracing::warn;

/// How long a terminating client's last push stays exported, so that a scrape can see it.
const TERMINATING_RETENTION_MS: u64 = 120_000;
/// Kafka reserves the UUIDs whose first 15 bytes are zero and whose last byte is below this value.
const RESERVED_IDS: u8 = 100;
/// The maximum number of data points in one push; a larger push is rejected. This is five times the limit on series
/// stored per client.
const POINTS_MAX: usize = 10_000;
/// Accepted compression codecs in order of preference, as Kafka lists them.
pub const ACCEPTED_CODECS: [Codec; 4] = [Codec::Zstd, Codec::Lz4, Codec::Gzip, Codec::Snappy];

/// The subscription returned to a client.
#[derive(Debug, PartialEq, Eq)]
pub struct GrantedSubscription {
    pub client_instance_id: Uuid,
    pub subscription_id: i32,
    pub push_interval_ms: u32,
    pub metrics: BTreeSet<String>,
}

/// A PushTelemetry request that has passed validation, and whose payload has not been decoded yet.
#[derive(Debug, PartialEq)]
pub struct AdmittedPush {
    client_instance_id: Uuid,
    codec: Codec,
    payload: Bytes,
    /// When the series in this push stop being exported.
    expires_ms: u64,
}

/// Usage statistics of the telemetry store.
#[derive(Debug)]
pub struct Usage {
    pub instances: usize,
    pub clients: usize,
    pub series: usize,
    pub series_bytes: usize,
    pub dropped: Dropped,
}

/// The subscriptions in the last applied metadata image.
#[derive(Debug, Default)]
struct Subscriptions {
    /// Incremented whenever the subscriptions change.
    version: u64,
    configs: Vec<(String, Configs)>,
    parsed: Vec<Subscription>,
}

#[derive(Debug, Default)]
struct State {
    subscriptions: Subscriptions,
    instances: Instances,
}

/// The broker's client telemetry state.
#[derive(Debug)]
pub struct Telemetry {
    state: Mutex<State>,
    series: Mutex<SeriesStore>,
    /// Pushes with an unknown or outdated subscription ID.
    pub unknown_subscriptions: Counter,
    /// Requests rejected because the client's push interval had not elapsed yet.
    pub throttled: Counter,
    /// Subscriptions in the metadata that this release cannot parse.
    pub invalid_subscriptions: Counter,
}

impl Telemetry {
    /// Starts with the subscriptions of `image` and a budget of `series_bytes` for pushed series.
    pub fn new(series_bytes: usize, image: &Image) -> Telemetry {
        let telemetry = Telemetry {
            state: Mutex::default(),
            series: Mutex::new(SeriesStore::new(series_bytes)),
            unknown_subscriptions: Counter::new(),
            throttled: Counter::new(),
            invalid_subscriptions: Counter::new(),
        };
        telemetry.apply_image(image);
        telemetry
    }

    /// Replaces the client metrics subscriptions with those in the metadata `image`, skipping invalid ones.
    pub fn apply_image(&self, image: &Image) {
        let subscriptions = &mut lock(&self.state).subscriptions;
        let same = |(name, configs): &(String, Configs), (other, others): (&str, &Configs)| {
            name == other && (Arc::ptr_eq(configs, others) || configs == others)
        };
        let mut applied = subscriptions.configs.iter();
        let is_same = image.client_metrics().all(|new| applied.next().is_some_and(|old| same(old, new)));
        if is_same && applied.next().is_none() {
            return;
        }
        let parse = |(name, configs): (&str, &Configs)| match Subscription::parse(configs) {
            Ok(parsed) => Some(parsed),
            Err(rejection) => {
                self.invalid_subscriptions.add(1);
                warn!(name, reason = %rejection, "ignoring an invalid client metrics subscription; alter or delete it");
                None
            }
        };
        *subscriptions = Subscriptions {
            version: subscriptions.version + 1,
            configs: image.client_metrics().map(|(name, configs)| (name.to_owned(), Arc::clone(configs))).collect(),
            parsed: image.client_metrics().filter_map(parse).collect(),
        };
    }

    /// Handles GetTelemetrySubscriptions. `id` is the client's instance ID, or a newly assigned one if it sent none.
    ///
    /// # Errors
    /// `THROTTLING_QUOTA_EXCEEDED` if the client's last request or push was less than one push interval ago.
    pub fn get_subscription(
        &self,
        client: &Client<'_>,
        id: Uuid,
        now_ms: u64,
    ) -> Result<GrantedSubscription, ErrorCode> {
        let mut state = lock(&self.state);
        let instance = state.instance(client, id, now_ms);
        instance.admit_get(now_ms).inspect_err(|_| self.throttled.add(1))?;
        let (subscription_id, push_interval_ms) = (instance.subscription_id, instance.interval_ms);
        let metrics = EffectiveSubscription::for_client(&state.subscriptions.parsed, client, id).metrics;
        Ok(GrantedSubscription { client_instance_id: id, subscription_id, push_interval_ms, metrics })
    }

    /// Validates a push of at most `max_bytes`, without decoding its payload.
    ///
    /// # Errors
    /// Kafka's errors, checked in Kafka's order: `INVALID_REQUEST`, `THROTTLING_QUOTA_EXCEEDED`,
    /// `UNKNOWN_SUBSCRIPTION_ID`, `UNSUPPORTED_COMPRESSION_TYPE`, `TELEMETRY_TOO_LARGE`.
    pub fn admit(
        &self,
        client: &Client<'_>,
        push: PushTelemetryRequest,
        max_bytes: usize,
        now_ms: u64,
    ) -> Result<AdmittedPush, ErrorCode> {
        let id = push.client_instance_id;
        if is_reserved(id) {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let mut state = lock(&self.state);
        let instance = state.instance(client, id, now_ms);
        instance.admit_push(push.terminating, now_ms).inspect_err(|error| {
            self.throttled.add(u64::from(*error == ErrorCode::THROTTLING_QUOTA_EXCEEDED));
        })?;
        if push.subscription_id != instance.subscription_id {
            self.unknown_subscriptions.add(1);
            instance.require_refresh();
            return Err(ErrorCode::UNKNOWN_SUBSCRIPTION_ID);
        }
        let codec = u8::try_from(push.compression_type).ok().and_then(Codec::from_id);
        let codec = codec.ok_or(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE).inspect_err(|_| instance.require_refresh())?;
        if push.metrics.len() > max_bytes {
            return Err(ErrorCode::TELEMETRY_TOO_LARGE);
        }
        let retention_ms = if push.terminating { TERMINATING_RETENTION_MS } else { instance.idle_timeout_ms() };
        Ok(AdmittedPush { client_instance_id: id, codec, payload: push.metrics, expires_ms: now_ms + retention_ms })
    }

    /// Decompresses an admitted push to at most `max_bytes`, decodes it and stores it. An invalid push stores nothing.
    ///
    /// # Errors
    /// `TELEMETRY_TOO_LARGE` if the payload is larger or has too many data points; `INVALID_RECORD` if it is
    /// malformed.
    pub fn store(&self, push: &AdmittedPush, client_id: &str, max_bytes: usize, now_ms: u64) -> Result<(), ErrorCode> {
        if push.payload.is_empty() {
            lock(&self.series).touch(push.client_instance_id, now_ms, push.expires_ms);
            return Ok(());
        }
        let decompressed;
        let metrics = match push.codec {
            Codec::None => &push.payload[..],
            codec => {
                decompressed = decompress(codec, &push.payload, max_bytes).map_err(|error| match error {
                    CodecError::TooLarge { .. } => ErrorCode::TELEMETRY_TOO_LARGE,
                    CodecError::Corrupt(_) => ErrorCode::INVALID_RECORD,
                })?;
                &decompressed[..]
            }
        };
        let mut points = PointCounter(0);
        otlp::read(metrics, &mut points).map_err(|_| ErrorCode::INVALID_RECORD)?;
        if points.0 > POINTS_MAX {
            return Err(ErrorCode::TELEMETRY_TOO_LARGE);
        }
        let mut series = lock(&self.series);
        let mut sink = series.sink(push.client_instance_id, client_id, now_ms, push.expires_ms);
        otlp::read(metrics, &mut sink).map_err(|_| ErrorCode::INVALID_RECORD)
    }

    /// Removes a client instance when its connection closes. The client is treated as new on its next connection.
    pub fn remove_instance(&self, id: Uuid) {
        lock(&self.state).instances.remove(id);
    }

    /// Removes expired instances and series.
    pub fn expire(&self, now_ms: u64) {
        lock(&self.state).instances.expire(now_ms);
        lock(&self.series).expire(now_ms);
    }

    /// Returns the metric family that follows `name` in name order.
    pub fn family_after(&self, name: Option<&str>) -> Option<Family> {
        lock(&self.series).family_after(name)
    }

    pub fn usage(&self) -> Usage {
        let instances = lock(&self.state).instances.len();
        let all = lock(&self.series);
        let (series, clients) = all.count();
        Usage { instances, clients, series, series_bytes: all.used_bytes(), dropped: all.dropped() }
    }
}

impl State {
    /// Returns the state tracked for client instance `id`. A new one is created if it is unknown or expired, or if the
    /// subscriptions have changed since it was created.
    fn instance(&mut self, client: &Client<'_>, id: Uuid, now_ms: u64) -> &mut Instance {
        let Subscriptions { version, parsed, .. } = &self.subscriptions;
        let create = || {
            let effective = EffectiveSubscription::for_client(parsed, client, id);
            Instance::new(*version, effective.id(id), effective.interval_ms, now_ms)
        };
        self.instances.get_or_create(id, *version, now_ms, create)
    }
}

/// A sink that only counts data points.
struct PointCounter(usize);

impl Sink for PointCounter {
    fn point(&mut self, _: &Point<'_>) {
        self.0 += 1;
    }
    fn unsupported_metric(&mut self) {}
}

fn is_reserved(id: Uuid) -> bool {
    let [first @ .., last] = id.0;
    first == [0; 15] && last < RESERVED_IDS
}
