//! Sends each request to both brokers and records the differences.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::thread::sleep;
use std::time::{Duration, Instant};

use protocol::api::Request;
use protocol::messages::*;

use crate::broker_client::{BrokerClient, Outcome};
use crate::known_differences;
use crate::normalize::normalize_response;
use crate::response_tree::{Tree, differences};

/// Apache Kafka acknowledges a change before it is fully visible, so reads may be retried for this long after the last
/// change.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Timeout for either broker to reach a state asynchronously.
const CONVERGE_TIMEOUT: Duration = Duration::from_secs(20);

/// The two responses, where they could be decoded.
pub(crate) struct ResponsePair<R> {
    pub(crate) kafka: Option<R>,
    pub(crate) ottla: Option<R>,
}

/// A difference: location, API, field path, Kafka's value and Ottla's value.
type Difference = (String, &'static str, String, String, String);

/// The two compared brokers, Apache Kafka and Ottla.
pub(crate) struct BrokerPair {
    pub(crate) kafka: BrokerClient,
    pub(crate) ottla: BrokerClient,
    scenario: String,
    versions: BTreeMap<i16, RangeInclusive<i16>>,
    differences: Vec<(Difference, Vec<i16>)>,
    known_hits: Vec<usize>,
    started: Instant,
    last_change: Instant,
    compared: usize,
    by_api: BTreeMap<&'static str, usize>,
}

impl BrokerPair {
    pub(crate) fn new(kafka: BrokerClient, ottla: BrokerClient) -> BrokerPair {
        let mut pair = BrokerPair {
            kafka,
            ottla,
            scenario: String::new(),
            versions: BTreeMap::new(),
            differences: Vec::new(),
            known_hits: vec![0; known_differences::all().count()],
            started: Instant::now(),
            last_change: Instant::now(),
            compared: 0,
            by_api: BTreeMap::new(),
        };
        pair.versions = pair.shared_versions();
        pair
    }

    fn shared_versions(&mut self) -> BTreeMap<i16, RangeInclusive<i16>> {
        let ranges = |side: &mut BrokerClient| -> BTreeMap<i16, (i16, i16)> {
            side.send(0, 0, &ApiVersionsRequest::default());
            match side.receive::<ApiVersionsRequest>(0, 0) {
                Outcome::Response(response) => {
                    response.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect()
                }
                other => panic!("no ApiVersions response: {other:?}"),
            }
        };
        let (kafka, ottla) = (ranges(&mut self.kafka), ranges(&mut self.ottla));
        let shared = ottla.iter().filter_map(|(key, ottla_range)| {
            let kafka_range = kafka.get(key)?;
            Some((*key, ottla_range.0.max(kafka_range.0)..=ottla_range.1.min(kafka_range.1)))
        });
        shared.collect()
    }

    /// Starts a new named scenario.
    pub(crate) fn scenario(&mut self, name: &str) {
        self.scenario = name.to_string();
        self.last_change = Instant::now();
        let (seconds, requests) = (self.started.elapsed().as_secs(), self.compared);
        println!("{seconds:3} s, {requests} requests, {} differences; next: {name}", self.differences.len());
    }

    /// The versions of an API that both brokers support.
    pub(crate) fn versions<R: Request>(&self) -> RangeInclusive<i16> {
        self.versions.get(&R::KEY).cloned().expect("both brokers support the API")
    }

    pub(crate) fn latest_version<R: Request>(&self) -> i16 {
        *self.versions::<R>().end()
    }

    /// Sends a request to both brokers in every common version.
    pub(crate) fn compare_all_versions<R>(&mut self, label: &str, build: impl Fn(&BrokerClient) -> R)
    where
        R: Request,
        R::Response: Debug + Any,
    {
        for version in self.versions::<R>() {
            self.compare(label, version, &build);
        }
    }

    /// Sends a request to both brokers in the latest common version.
    pub(crate) fn compare_latest<R>(
        &mut self,
        label: &str,
        build: impl Fn(&BrokerClient) -> R,
    ) -> ResponsePair<R::Response>
    where
        R: Request,
        R::Response: Debug + Any,
    {
        self.compare(label, self.latest_version::<R>(), build)
    }

    pub(crate) fn compare<R>(
        &mut self,
        label: &str,
        version: i16,
        build: impl Fn(&BrokerClient) -> R,
    ) -> ResponsePair<R::Response>
    where
        R: Request,
        R::Response: Debug + Any,
    {
        self.send(0, version, &build);
        let (kafka, ottla) = (self.kafka.receive::<R>(0, version), self.ottla.receive::<R>(0, version));
        self.compare_outcomes::<R>(label, version, kafka, ottla, Some(&build))
    }

    /// Polls each broker until `condition` accepts its response, then compares the responses. `condition` may store values
    /// from the response. Use this for state that changes asynchronously.
    pub(crate) fn compare_when<R>(
        &mut self,
        label: &str,
        build: impl Fn(&BrokerClient) -> R,
        condition: impl Fn(&mut BrokerClient, &R::Response) -> bool,
    ) -> ResponsePair<R::Response>
    where
        R: Request,
        R::Response: Debug + Any,
    {
        let version = self.latest_version::<R>();
        let deadline = Instant::now() + CONVERGE_TIMEOUT;
        let [kafka, ottla] = [&mut self.kafka, &mut self.ottla].map(|side| {
            loop {
                side.send(0, version, &build(side));
                let outcome = side.receive::<R>(0, version);
                let is_met = matches!(&outcome, Outcome::Response(response) if condition(side, response));
                if is_met || Instant::now() >= deadline {
                    break outcome;
                }
                sleep(POLL_INTERVAL);
            }
        });
        self.compare_outcomes::<R>(label, version, kafka, ottla, None::<&fn(&BrokerClient) -> R>)
    }

    /// Sends a request that expects no response.
    pub(crate) fn compare_no_response<R>(&mut self, label: &str, version: i16, build: impl Fn(&BrokerClient) -> R)
    where
        R: Request,
        R::Response: Debug + Any,
    {
        self.send(0, version, &build);
        let kafka = self.kafka.expect_no_response::<R>(0, version);
        let ottla = self.ottla.expect_no_response::<R>(0, version);
        self.compare_outcomes::<R>(label, version, kafka, ottla, None::<&fn(&BrokerClient) -> R>);
    }

    /// Sends a request to both brokers on the given connection, without reading the responses. `receive` reads and
    /// compares them.
    pub(crate) fn send<R: Request>(&mut self, connection: u8, version: i16, build: impl Fn(&BrokerClient) -> R) {
        let (kafka, ottla) = (build(&self.kafka), build(&self.ottla));
        self.kafka.send(connection, version, &kafka);
        self.ottla.send(connection, version, &ottla);
    }

    /// The receive half of `compare`: reads both brokers' responses on the given connection and compares them.
    pub(crate) fn receive<R>(&mut self, label: &str, connection: u8, version: i16) -> ResponsePair<R::Response>
    where
        R: Request,
        R::Response: Debug + Any,
    {
        let kafka = self.kafka.receive::<R>(connection, version);
        let ottla = self.ottla.receive::<R>(connection, version);
        self.compare_outcomes::<R>(label, version, kafka, ottla, None::<&fn(&BrokerClient) -> R>)
    }

    /// Sends raw bytes as a frame and compares the responses, or their absence.
    pub(crate) fn compare_raw(&mut self, label: &str, frame: &[u8]) {
        let mut bytes = (frame.len() as u32).to_be_bytes().to_vec();
        bytes.extend_from_slice(frame);
        let responses = [&mut self.kafka, &mut self.ottla].map(|side| {
            side.write(9, &bytes);
            side.read_frame(9)
                .map_or_else(|error| Tree::atom(format!("{error:?}")), |frame| Tree::Text(format!("{frame:?}")))
        });
        self.count_request("raw frames");
        self.record_differences(label, "raw frames", -1, &responses[0], &responses[1]);
    }

    fn compare_outcomes<R>(
        &mut self,
        label: &str,
        version: i16,
        mut kafka: Outcome<R::Response>,
        ottla: Outcome<R::Response>,
        rebuild: Option<&impl Fn(&BrokerClient) -> R>,
    ) -> ResponsePair<R::Response>
    where
        R: Request,
        R::Response: Debug + Any,
    {
        let ottla_tree = normalize_response(&self.ottla, &ottla);
        let mut kafka_tree = normalize_response(&self.kafka, &kafka);
        if !is_read_only(R::KEY) {
            self.last_change = Instant::now();
        }
        let deadline = self.last_change + CATCH_UP_TIMEOUT;
        if let Some(build) = rebuild.filter(|_| is_read_only(R::KEY)) {
            while self.is_unexpected(label, R::NAME, version, &kafka_tree, &ottla_tree) && Instant::now() < deadline {
                sleep(POLL_INTERVAL);
                let request = build(&self.kafka);
                self.kafka.send(0, version, &request);
                kafka = self.kafka.receive::<R>(0, version);
                kafka_tree = normalize_response(&self.kafka, &kafka);
            }
        }
        self.count_request(R::NAME);
        self.record_differences(label, R::NAME, version, &kafka_tree, &ottla_tree);
        let into_response = |outcome| match outcome {
            Outcome::Response(response) => Some(response),
            _ => None,
        };
        ResponsePair { kafka: into_response(kafka), ottla: into_response(ottla) }
    }

    fn is_unexpected(&self, label: &str, api: &str, version: i16, kafka: &Tree, ottla: &Tree) -> bool {
        let is_known =
            |difference: &(String, String, String)| self.find_known(label, api, version, difference).is_some();
        differences(kafka, ottla).iter().any(|difference| !is_known(difference))
    }

    fn find_known(&self, label: &str, api: &str, version: i16, difference: &(String, String, String)) -> Option<usize> {
        let location = format!("{}: {label}", self.scenario);
        known_differences::all().position(|known| known.covers(&location, api, version, difference))
    }

    fn count_request(&mut self, api: &'static str) {
        self.compared += 1;
        *self.by_api.entry(api).or_default() += 1;
    }

    fn record_differences(&mut self, label: &str, api: &'static str, version: i16, kafka: &Tree, ottla: &Tree) {
        for difference in differences(kafka, ottla) {
            if let Some(known) = self.find_known(label, api, version, &difference) {
                self.known_hits[known] += 1;
                continue;
            }
            let (path, kafka, ottla) = difference;
            let location = (format!("{}: {label}", self.scenario), api, path, kafka, ottla);
            match self.differences.iter_mut().find(|(known, _)| *known == location) {
                Some((_, versions)) => versions.push(version),
                None => {
                    // Print immediately, so that an aborted run still shows its differences.
                    let (label, api, path, kafka, ottla) = &location;
                    println!(
                        "DIFFERENT {label}\n    {api} v[{version}] {path}\n    kafka: {kafka}\n    ottla: {ottla}"
                    );
                    self.differences.push((location, vec![version]));
                }
            }
        }
    }

    /// Prints the results and returns whether the comparison passed.
    pub(crate) fn report(&self) -> bool {
        println!("{} requests compared: {:?}", self.compared, self.by_api);
        for ((location, api, path, kafka, ottla), versions) in &self.differences {
            println!("versions of {location}: {api} {path} {versions:?}; kafka: {kafka:.60}; ottla: {ottla:.60}");
        }
        let mut stale = false;
        for (known, hits) in known_differences::all().zip(&self.known_hits) {
            if *hits == 0
                && known.scenario != known_differences::RANDOM
                && std::env::var_os("DIFFERENTIAL_ONLY").is_none()
            {
                println!("STALE this known difference no longer occurs: {known:?}");
                stale = true;
            }
        }
        println!(
            "{} differences, {} known differences seen",
            self.differences.len(),
            self.known_hits.iter().sum::<usize>()
        );
        self.differences.is_empty() && !stale
    }
}

/// Whether the API is read-only and can safely be retried.
fn is_read_only(key: i16) -> bool {
    const KEYS: &[i16] = &[
        MetadataRequest::KEY,
        ListOffsetsRequest::KEY,
        DescribeConfigsRequest::KEY,
        DescribeTopicPartitionsRequest::KEY,
        DescribeLogDirsRequest::KEY,
        DescribeClusterRequest::KEY,
        DescribeQuorumRequest::KEY,
        ListPartitionReassignmentsRequest::KEY,
        ListConfigResourcesRequest::KEY,
        OffsetForLeaderEpochRequest::KEY,
        OffsetFetchRequest::KEY,
        FindCoordinatorRequest::KEY,
        DescribeGroupsRequest::KEY,
        ApiVersionsRequest::KEY,
        DescribeClientQuotasRequest::KEY,
        DescribeUserScramCredentialsRequest::KEY,
        DescribeAclsRequest::KEY,
        ConsumerGroupDescribeRequest::KEY,
        ShareGroupDescribeRequest::KEY,
        DescribeShareGroupOffsetsRequest::KEY,
        StreamsGroupDescribeRequest::KEY,
        ListGroupsRequest::KEY,
        DescribeProducersRequest::KEY,
        DescribeTransactionsRequest::KEY,
        ListTransactionsRequest::KEY,
    ];
    KEYS.contains(&key)
}
