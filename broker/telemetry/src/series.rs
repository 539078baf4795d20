//! Stores the latest value of each pushed series for `/metrics`, within a byte budget.
//!
//! A client's series expire after three push intervals without a push, or shortly after its terminating push. An
//! individual gauge expires when it has not been pushed for three intervals. When the budget is exhausted, the series
//! of the client that pushed least recently are evicted. Evicted series and dropped points are counted.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write;
use std::ops::Bound;
use std::sync::Arc;

use protocol::Uuid;

use super::otlp::{Attribute, Point, Sink, ValueKind};

/// Maximum series per client; further series are dropped.
const SERIES_PER_CLIENT_MAX: usize = 2_000;
/// Metrics with longer names are dropped.
const NAME_BYTES_MAX: usize = 128;
/// One client may use at most 1/n of the store's memory limit, so that it cannot evict all other clients' series.
const CLIENT_BUDGET_DIVISOR: usize = 4;
/// Attributes with longer names are dropped.
const LABEL_NAME_BYTES_MAX: usize = 64;
/// Longer label values are truncated.
const LABEL_VALUE_BYTES_MAX: usize = 256;
/// Maximum attributes exported per series.
const LABELS_MAX: usize = 16;
/// The estimated bytes that a series, a metric family and a client each take besides their strings: map entries and
/// allocator padding.
const SERIES_BYTES: usize = 128;
const FAMILY_BYTES: usize = 512;
const CLIENT_BYTES: usize = 256;
/// The prefix of client metric names, which is replaced by `PREFIX` on export.
const KAFKA_PREFIX: &str = "org.apache.kafka.";
const PREFIX: &str = "ottla_client_";
const TOTAL: &str = "_total";
/// The labels that identify the client.
const CLIENT_LABELS: [&str; 2] = ["client_id", "client_instance_id"];

/// Counts of dropped points and evicted series, by reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dropped {
    /// Series of the least recently active clients, evicted to make space.
    pub evicted: u64,
    /// Points dropped because of the per-client limit or the total budget.
    pub over_limit: u64,
    /// Points whose metric name is empty, too long, or already used for another metric type.
    pub invalid_name: u64,
    /// Metrics that are neither gauges nor sums, and non-finite deltas.
    pub unsupported_kind: u64,
}

/// A copy of all series of one metric name, made for a Prometheus scrape.
#[derive(Debug, PartialEq)]
pub struct Family {
    pub name: Arc<str>,
    pub is_counter: bool,
    /// One entry per series: the formatted labels of its client, its own formatted labels, and its value.
    pub samples: Vec<(Arc<str>, Box<str>, f64)>,
}

/// The stored series of one metric name.
#[derive(Debug)]
struct StoredFamily {
    is_counter: bool,
    series: BTreeMap<(Uuid, Box<str>), Sample>,
}

#[derive(Debug)]
struct Sample {
    value: f64,
    pushed_ms: u64,
}

#[derive(Debug)]
struct PushingClient {
    labels: Arc<str>,
    series_count: usize,
    /// The memory used by the client's series.
    series_bytes: usize,
    pushed_ms: u64,
    expires_ms: u64,
}

impl PushingClient {
    /// Whether a sample pushed at `pushed_ms` has expired.
    fn is_sample_expired(&self, pushed_ms: u64, now_ms: u64) -> bool {
        pushed_ms.saturating_add(self.expires_ms.saturating_sub(self.pushed_ms)) <= now_ms
    }
}

/// The store of all pushed series.
#[derive(Debug)]
pub(super) struct SeriesStore {
    families: BTreeMap<Arc<str>, StoredFamily>,
    clients: HashMap<Uuid, PushingClient>,
    used_bytes: usize,
    max_bytes: usize,
    dropped: Dropped,
}

impl SeriesStore {
    pub(super) fn new(max_bytes: usize) -> SeriesStore {
        SeriesStore {
            families: BTreeMap::new(),
            clients: HashMap::new(),
            used_bytes: 0,
            max_bytes,
            dropped: Dropped::default(),
        }
    }

    /// Returns a `Sink` that stores the data points of one telemetry push from client `id`. The client's series expire
    /// at `expires_ms` unless it pushes again.
    pub(super) fn sink<'s>(
        &'s mut self,
        id: Uuid,
        client_id: &str,
        now_ms: u64,
        expires_ms: u64,
    ) -> impl Sink + use<'s> {
        if !self.clients.contains_key(&id) {
            let id_label = (CLIENT_LABELS[1], Attribute::Text(&id.to_string()));
            let labels = Arc::from(label_text(&[(CLIENT_LABELS[0], Attribute::Text(client_id)), id_label], &[]));
            let bytes = CLIENT_BYTES + str::len(&labels);
            // Register the client only if its entry fits into the store's memory limit. The points of an unregistered
            // client are dropped.
            if self.evict_to_fit(bytes, id) {
                self.used_bytes += bytes;
                self.clients.insert(
                    id,
                    PushingClient { labels, series_count: 0, series_bytes: 0, pushed_ms: now_ms, expires_ms },
                );
            }
        }
        self.touch(id, now_ms, expires_ms);
        PushSink { store: self, id, now_ms }
    }

    /// Records that a client has pushed, even if the push held no metrics, and extends the expiry of its series.
    pub(super) fn touch(&mut self, id: Uuid, now_ms: u64, expires_ms: u64) {
        if let Some(client) = self.clients.get_mut(&id) {
            (client.pushed_ms, client.expires_ms) = (now_ms, expires_ms);
        }
    }

    /// Removes expired clients and gauges that are no longer pushed. These do not count as evictions.
    pub(super) fn expire(&mut self, now_ms: u64) {
        let expired = |(id, client): (&Uuid, &PushingClient)| (client.expires_ms <= now_ms).then_some(*id);
        let expired: Vec<_> = self.clients.iter().filter_map(expired).collect();
        expired.into_iter().for_each(|id| {
            self.remove(id);
        });
        let (clients, mut freed) = (&mut self.clients, 0);
        self.families.retain(|name, family| {
            let is_counter = family.is_counter;
            family.series.retain(|(id, labels), sample| {
                let Some(client) = clients.get_mut(id) else { return true };
                let keep = is_counter || !client.is_sample_expired(sample.pushed_ms, now_ms);
                if !keep {
                    let bytes = SERIES_BYTES + labels.len();
                    client.series_count -= 1;
                    client.series_bytes -= bytes;
                    freed += bytes;
                }
                keep
            });
            let is_empty = family.series.is_empty();
            freed += if is_empty { FAMILY_BYTES + name.len() } else { 0 };
            !is_empty
        });
        self.used_bytes = self.used_bytes.saturating_sub(freed);
    }

    /// Returns the metric family (all series of one metric name) whose name sorts next after `name`, or the first
    /// family if `name` is `None`.
    pub(super) fn family_after(&self, name: Option<&str>) -> Option<Family> {
        let from = name.map_or(Bound::Unbounded, Bound::Excluded);
        let (name, family) = self.families.range::<str, _>((from, Bound::Unbounded)).next()?;
        let sample = |((id, labels), sample): (&(Uuid, Box<str>), &Sample)| {
            Some((Arc::clone(&self.clients.get(id)?.labels), labels.clone(), sample.value))
        };
        let samples = family.series.iter().filter_map(sample).collect();
        Some(Family { name: Arc::clone(name), is_counter: family.is_counter, samples })
    }

    pub(super) fn used_bytes(&self) -> usize {
        self.used_bytes
    }

    /// Returns the number of series and the number of clients.
    pub(super) fn count(&self) -> (usize, usize) {
        (self.clients.values().map(|client| client.series_count).sum(), self.clients.len())
    }

    pub(super) fn dropped(&self) -> Dropped {
        self.dropped
    }

    fn record(&mut self, id: Uuid, point: &Point<'_>, now_ms: u64) {
        let ValueKind { is_monotonic, is_delta } = point.kind;
        if is_delta && !point.value.is_finite() {
            // A non-finite delta would corrupt the running sum permanently.
            self.dropped.unsupported_kind += 1;
            return;
        }
        let Some(name) = exported_name(point.metric, is_monotonic) else {
            self.dropped.invalid_name += 1;
            return;
        };
        let family = self.families.get_mut(name.as_str());
        if family.as_ref().is_some_and(|family| family.is_counter != is_monotonic) {
            self.dropped.invalid_name += 1;
            return;
        }
        let key = (id, label_text(point.attributes, &CLIENT_LABELS));
        // Ignore a negative delta of a counter, which is a client error.
        let value = if is_delta && is_monotonic { point.value.max(0.0) } else { point.value };
        if let Some(sample) = family.and_then(|family| family.series.get_mut(&key)) {
            sample.value = if is_delta { sample.value + value } else { value };
            sample.pushed_ms = now_ms;
            return;
        }
        self.add(&name, is_monotonic, key, Sample { value, pushed_ms: now_ms });
    }

    /// Adds a new series if the limits allow it.
    fn add(&mut self, name: &str, is_counter: bool, key: (Uuid, Box<str>), sample: Sample) {
        let id = key.0;
        let family_bytes = if self.families.contains_key(name) { 0 } else { FAMILY_BYTES + name.len() };
        let bytes = SERIES_BYTES + key.1.len();
        let share_bytes = self.max_bytes / CLIENT_BUDGET_DIVISOR;
        let is_within_client_limit = self.clients.get(&id).is_some_and(|client| {
            client.series_count < SERIES_PER_CLIENT_MAX && client.series_bytes + bytes <= share_bytes
        });
        if !is_within_client_limit || !self.evict_to_fit(bytes + family_bytes, id) {
            self.dropped.over_limit += 1;
            return;
        }
        // `evict_to_fit` may have removed this metric family together with its last series.
        if !self.families.contains_key(name) {
            self.families.insert(Arc::from(name), StoredFamily { is_counter, series: BTreeMap::new() });
            self.used_bytes += FAMILY_BYTES + name.len();
        }
        if let (Some(family), Some(client)) = (self.families.get_mut(name), self.clients.get_mut(&id)) {
            family.series.insert(key, sample);
            client.series_count += 1;
            client.series_bytes += bytes;
            self.used_bytes += bytes;
        }
    }

    /// Evicts the least recently active clients other than `id` until `bytes` fit. Returns whether they fit.
    fn evict_to_fit(&mut self, bytes: usize, id: Uuid) -> bool {
        // Leave space for one more metric family, in case eviction removes the family of the new series and the caller
        // has to recreate it.
        while self.used_bytes + bytes + FAMILY_BYTES + NAME_BYTES_MAX > self.max_bytes {
            let others = self.clients.iter().filter(|(other, _)| **other != id);
            let Some((oldest, _)) = others.min_by_key(|(_, client)| client.pushed_ms) else { return false };
            self.dropped.evicted += self.remove(*oldest) as u64;
        }
        true
    }

    /// Removes a client and returns the number of series it had.
    fn remove(&mut self, id: Uuid) -> usize {
        let Some(client) = self.clients.remove(&id) else { return 0 };
        let mut freed = CLIENT_BYTES + client.labels.len();
        let next = u128::from_be_bytes(id.0).checked_add(1).map(|next| Uuid(next.to_be_bytes()));
        self.families.retain(|name, family| {
            let end = next.map_or(Bound::Unbounded, |next| Bound::Excluded((next, Box::default())));
            let removed = family.series.extract_if((Bound::Included((id, Box::default())), end), |_, _| true);
            freed += removed.map(|((_, labels), _)| SERIES_BYTES + labels.len()).sum::<usize>();
            let is_empty = family.series.is_empty();
            freed += if is_empty { FAMILY_BYTES + name.len() } else { 0 };
            !is_empty
        });
        self.used_bytes = self.used_bytes.saturating_sub(freed);
        client.series_count
    }
}

/// Receives the data points of one client's telemetry push and records them in the store.
struct PushSink<'a> {
    store: &'a mut SeriesStore,
    id: Uuid,
    now_ms: u64,
}

impl Sink for PushSink<'_> {
    fn point(&mut self, point: &Point<'_>) {
        self.store.record(self.id, point, self.now_ms);
    }

    fn unsupported_metric(&mut self) {
        self.store.dropped.unsupported_kind += 1;
    }
}

/// Returns the exported name of a metric: `org.apache.kafka.producer.record.send.total` becomes
/// `ottla_client_producer_record_send_total`. Counters get Prometheus's `_total` suffix.
fn exported_name(metric: &str, is_counter: bool) -> Option<String> {
    let metric = metric.strip_prefix(KAFKA_PREFIX).unwrap_or(metric);
    if metric.is_empty() || metric.len() > NAME_BYTES_MAX - PREFIX.len() - TOTAL.len() {
        return None;
    }
    let mut name = String::from(PREFIX);
    name.extend(metric.chars().map(sanitize_char));
    if is_counter && !name.ends_with(TOTAL) {
        name.push_str(TOTAL);
    }
    Some(name)
}

/// Replaces a character that is invalid in Prometheus names with `_`.
fn sanitize_char(c: char) -> char {
    if c.is_ascii_alphanumeric() { c } else { '_' }
}

/// Formats attributes as labels: sorted by name, deduplicated, and excluding the `reserved` names.
fn label_text(attributes: &[(&str, Attribute<'_>)], reserved: &[&str]) -> Box<str> {
    let mut labels = BTreeMap::new();
    for (name, value) in attributes {
        // Skip names that are empty or too long, before allocating a copy. Also skip empty values, which Prometheus
        // treats as an absent label.
        if !(1..=LABEL_NAME_BYTES_MAX).contains(&name.len()) || matches!(value, Attribute::Text("")) {
            continue;
        }
        let mut label: String = name.chars().map(sanitize_char).collect();
        if label.starts_with(|c: char| c.is_ascii_digit()) {
            label.insert(0, '_');
        }
        // Prometheus reserves label names that start with `__`.
        if labels.len() < LABELS_MAX && !label.starts_with("__") && !reserved.contains(&&*label) {
            labels.insert(label, *value);
        }
    }
    let mut text = String::new();
    for (name, value) in labels {
        let comma = if text.is_empty() { "" } else { "," };
        // Writing to a string cannot fail.
        let _ = match value {
            Attribute::Text(value) => {
                let value = &value[..value.floor_char_boundary(LABEL_VALUE_BYTES_MAX)];
                write!(text, "{comma}{name}=\"{}\"", escaped(value))
            }
            Attribute::Boolean(value) => write!(text, "{comma}{name}=\"{value}\""),
            Attribute::Integer(value) => write!(text, "{comma}{name}=\"{value}\""),
            Attribute::Double(value) => write!(text, "{comma}{name}=\"{value}\""),
        };
    }
    text.into()
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}
