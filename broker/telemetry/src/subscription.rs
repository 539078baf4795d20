//! Client metrics subscriptions: which metrics to push, how often, and from which clients.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use config::validate_client_metrics;
use protocol::{ErrorCode, Uuid};
use regex_lite::{Regex, RegexBuilder};
use state::cluster::ApiError;

/// The push interval for clients that match no subscription and for subscriptions that set none.
pub(super) const DEFAULT_INTERVAL_MS: u32 = 300_000;
/// The prefix that matches every metric.
const ALL_METRICS: &str = "*";
/// Size limit of a compiled regex. With the maximum number of subscriptions, all regexes take about 24 MiB.
const PATTERN_BYTES_MAX: usize = 16 << 10;
/// A longer client attribute, such as a client ID, matches no pattern. This bounds the time spent in the regexes, which
/// run sequentially under a lock.
const MATCHED_BYTES_MAX: usize = 256;
/// Kafka's value for clients that do not report their software.
const UNKNOWN: &str = "unknown";

/// A client attribute that a subscription can match on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Selector {
    InstanceId,
    ClientId,
    SoftwareName,
    SoftwareVersion,
    SourceAddress,
    SourcePort,
}

impl Selector {
    fn from_name(name: &str) -> Option<Selector> {
        match name {
            "client_instance_id" => Some(Selector::InstanceId),
            "client_id" => Some(Selector::ClientId),
            "client_software_name" => Some(Selector::SoftwareName),
            "client_software_version" => Some(Selector::SoftwareVersion),
            "client_source_address" => Some(Selector::SourceAddress),
            "client_source_port" => Some(Selector::SourcePort),
            _ => None,
        }
    }
}

/// The attributes of the requesting client, taken from its connection.
#[derive(Clone, Copy, Debug)]
pub struct Client<'a> {
    /// Empty if the client sent none.
    pub client_id: &'a str,
    /// The client software name and version, if reported (KIP-511).
    pub software: Option<(&'a str, &'a str)>,
    pub peer: SocketAddr,
}

impl Client<'_> {
    /// Whether `pattern` matches the whole selected attribute. An empty client ID never matches.
    fn is_matched(&self, selector: Selector, pattern: &Regex, instance_id: Uuid) -> bool {
        let (name, version) = self.software.unwrap_or((UNKNOWN, UNKNOWN));
        let matches = |text: &str| text.len() <= MATCHED_BYTES_MAX && pattern.is_match(text);
        match selector {
            Selector::InstanceId => pattern.is_match(&instance_id.to_string()),
            Selector::ClientId => !self.client_id.is_empty() && matches(self.client_id),
            Selector::SoftwareName => matches(name),
            Selector::SoftwareVersion => matches(version),
            Selector::SourceAddress => pattern.is_match(&self.peer.ip().to_canonical().to_string()),
            Selector::SourcePort => pattern.is_match(&self.peer.port().to_string()),
        }
    }
}

/// A client metrics subscription (KIP-714): which metrics the matching clients push, and how often.
#[derive(Debug)]
pub struct Subscription {
    metrics: Vec<String>,
    interval_ms: u32,
    /// A client must match every pattern.
    patterns: BTreeMap<Selector, Regex>,
}

impl Subscription {
    /// Parses the configuration of a `CLIENT_METRICS` resource.
    ///
    /// # Errors
    /// Invalid settings are reported with Kafka's error codes and messages.
    pub fn parse(configs: &BTreeMap<String, String>) -> Result<Subscription, ApiError> {
        let values = validate_client_metrics(configs)?;
        let mut patterns = BTreeMap::new();
        for entry in &values.matches {
            let (selector, pattern) = parse_match(entry).ok_or_else(|| {
                ApiError::new(ErrorCode::INVALID_CONFIG, format!("Illegal client matching pattern: {entry}"))
            })?;
            patterns.insert(selector, pattern);
        }
        Ok(Subscription { metrics: values.metrics, interval_ms: values.interval_ms, patterns })
    }

    fn matches_client(&self, client: &Client<'_>, instance_id: Uuid) -> bool {
        self.patterns.iter().all(|(selector, pattern)| client.is_matched(*selector, pattern, instance_id))
    }
}

/// Parses `selector=regex`. The regex must not contain `=`.
fn parse_match(entry: &str) -> Option<(Selector, Regex)> {
    let (name, pattern) = entry.trim_end_matches('=').split_once('=')?;
    if pattern.contains('=') {
        return None;
    }
    let build = |pattern: &str| RegexBuilder::new(pattern).size_limit(PATTERN_BYTES_MAX).build().ok();
    let (selector, pattern) = (Selector::from_name(name.trim())?, pattern.trim());
    // Compile the bare pattern first, because wrapping it in a group with anchors could make an invalid pattern valid.
    build(pattern)?;
    Some((selector, build(&format!("^(?:{pattern})$"))?))
}

/// The result of merging all subscriptions that match one client.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct EffectiveSubscription {
    /// Metric name prefixes; a lone `*` means all metrics.
    pub(super) metrics: BTreeSet<String>,
    pub(super) interval_ms: u32,
}

impl EffectiveSubscription {
    /// Merges all subscriptions that match the client: the union of their metrics and the shortest interval.
    pub(super) fn for_client(
        subscriptions: &[Subscription],
        client: &Client<'_>,
        instance_id: Uuid,
    ) -> EffectiveSubscription {
        let mut effective = EffectiveSubscription { metrics: BTreeSet::new(), interval_ms: DEFAULT_INTERVAL_MS };
        for subscription in subscriptions.iter().filter(|subscription| subscription.matches_client(client, instance_id))
        {
            effective.metrics.extend(subscription.metrics.iter().cloned());
            effective.interval_ms = effective.interval_ms.min(subscription.interval_ms);
        }
        if effective.metrics.contains(ALL_METRICS) {
            effective.metrics = ordered::set([ALL_METRICS.to_owned()]);
        }
        effective
    }

    /// The subscription ID: a hash of the client instance ID, the metrics and the interval.
    pub(super) fn id(&self, instance_id: Uuid) -> i32 {
        let metrics: Vec<_> = self.metrics.iter().map(String::as_str).collect();
        let text = format!("[{}]{}", metrics.join(", "), self.interval_ms);
        let (words, _) = instance_id.0.as_chunks::<4>();
        let hash = words.iter().fold(0, |hash, word| hash ^ u32::from_be_bytes(*word));
        (crc32c::crc32c(text.as_bytes()) ^ hash).cast_signed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(crate) fn configs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn client<'a>() -> Client<'a> {
        Client {
            client_id: "orders",
            software: Some(("apache-kafka-java", "4.3.1")),
            peer: "192.0.2.1:4711".parse().unwrap(),
        }
    }

    fn is_match(matches: &str) -> bool {
        let subscription = Subscription::parse(&configs(&[("metrics", "a"), ("match", matches)])).unwrap();
        !EffectiveSubscription::for_client(&[subscription], &client(), Uuid([7; 16])).metrics.is_empty()
    }

    #[test]
    fn subscriptions_match_on_client_attributes() {
        for matches in [
            "",
            "client_id=orders",
            "client_id=ord.*",
            "client_software_name=apache-kafka-java,client_software_version=4\\.[0-9]+\\..*",
            " client_source_address = 192\\.0\\.2\\.1 , client_source_port=47.1",
            "client_instance_id=BwcHBwcHBwcHBwcHBwcHBw",
            "client_instance_id=[A-Za-z0-9_-]{22}",
            "client_id=nobody,client_id=orders",
        ] {
            assert!(is_match(matches), "{matches}");
        }
        for matches in [
            "client_id=order",
            "client_id=rders",
            "client_id=orders,client_software_name=librdkafka",
            "client_source_port=471",
            "client_id=orders,client_id=nobody",
        ] {
            assert!(!is_match(matches), "{matches}");
        }
        let unknown = Client { client_id: "", software: None, ..client() };
        let is_match = |matches| {
            Subscription::parse(&configs(&[("match", matches)])).unwrap().matches_client(&unknown, Uuid::ZERO)
        };
        assert!(is_match("client_software_name=unknown") && !is_match("client_id=.*"));
    }

    #[test]
    fn invalid_match_pattern_is_rejected() {
        let long = format!("client_id={}", "(a{100}){100}");
        for matches in [
            "client_id",
            "client_id=",
            "=a",
            "user=a",
            "client_id=a=b",
            "client_id=(",
            "client_id=a)(b",
            "CLIENT_ID=a",
            &long,
        ] {
            let rejection = Subscription::parse(&configs(&[("match", matches)])).unwrap_err();
            let expected =
                ApiError::new(ErrorCode::INVALID_CONFIG, format!("Illegal client matching pattern: {matches}"));
            assert_eq!(rejection, expected);
        }
    }

    #[test]
    fn matching_subscriptions_are_merged() {
        let parse = |pairs: &[(&str, &str)]| Subscription::parse(&configs(pairs)).unwrap();
        let id = Uuid([7; 16]);
        let nothing = EffectiveSubscription::for_client(&[], &client(), id);
        assert_eq!((nothing.metrics.len(), nothing.interval_ms), (0, DEFAULT_INTERVAL_MS));
        let slow =
            EffectiveSubscription::for_client(&[parse(&[("metrics", "a"), ("interval.ms", "3600000")])], &client(), id);
        assert_eq!(slow.interval_ms, DEFAULT_INTERVAL_MS, "the default matches Kafka's");
        let two = [
            parse(&[("metrics", "b,a"), ("interval.ms", "5000")]),
            parse(&[("metrics", "c,a"), ("interval.ms", "100")]),
        ];
        let both = EffectiveSubscription::for_client(&two, &client(), id);
        assert_eq!(both.metrics.iter().map(String::as_str).collect::<Vec<_>>(), ["a", "b", "c"]);
        assert_eq!(both.interval_ms, 100);
        let all =
            EffectiveSubscription::for_client(&[parse(&[("metrics", "a")]), parse(&[("metrics", "*")])], &client(), id);
        assert_eq!(all.metrics, BTreeSet::from(["*".to_owned()]));

        let mut other = id;
        other.0[15] += 1;
        let ids = BTreeSet::from([nothing.id(id), slow.id(id), both.id(id), all.id(id), all.id(other)]);
        assert_eq!(ids.len(), 5);
        assert_eq!(
            both.id(id),
            EffectiveSubscription::for_client(&[parse(&[("metrics", "a,b,c"), ("interval.ms", "100")])], &client(), id)
                .id(id)
        );
    }
}
