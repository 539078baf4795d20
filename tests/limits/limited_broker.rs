//! A broker with a memory limit of 64 MiB, whose peak memory is sampled, and a blocking client for it.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::api::{Message, Request};
use protocol::frame::{encode_request, skip_response_header};
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::messages::{CreateTopicsRequest, OffsetCommitRequest, ProduceRequest};
use protocol::wire::Decoder;
use test_support::binary_under_test::ottla;
use test_support::broker_process::BrokerProcess;
use test_support::http_client::send;
use test_support::skips::{Missing, skip};

use crate::cgroup::Cgroup;

pub(crate) const MIB: usize = 1 << 20;
const LIMIT_BYTES: u64 = 64 << 20;
/// The timeout is generous, because a debug build on a busy machine is slow to process a million items.
const TIMEOUT: Duration = Duration::from_secs(300);
pub(crate) const AUTHORIZER_SETTINGS: [&str; 2] =
    ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"];

pub(crate) struct LimitedBroker {
    pub(crate) process: BrokerProcess,
    peak_bytes: Arc<AtomicU64>,
    /// Declared last, so that it is removed after the broker has stopped.
    cgroup: Option<Cgroup>,
}

impl LimitedBroker {
    pub(crate) fn start(settings: &[&str]) -> LimitedBroker {
        let common =
            ["ottla.memory.limit=64MiB", "offsets.topic.num.partitions=2", "group.initial.rebalance.delay.ms=0"];
        let cgroup = Cgroup::create(LIMIT_BYTES);
        if cgroup.is_none() {
            skip(Missing::Cgroup, "cannot create a cgroup, so only the sampled memory is checked");
        }
        let command = cgroup.as_ref().map_or_else(ottla, Cgroup::ottla);
        let process = BrokerProcess::start_with_command(command, &[&common, settings].concat());
        LimitedBroker { peak_bytes: sample_peak(process.pid()), process, cgroup }
    }

    /// Samples a broker that runs outside a cgroup.
    pub(crate) fn watch(process: BrokerProcess) -> LimitedBroker {
        LimitedBroker { peak_bytes: sample_peak(process.pid()), process, cgroup: None }
    }

    /// Restarts the broker in its cgroup.
    pub(crate) fn restart_with(self, settings: &[&str]) -> LimitedBroker {
        let process = self.process.restart_with(settings);
        LimitedBroker { peak_bytes: sample_peak(process.pid()), process, cgroup: self.cgroup }
    }

    /// Runs a tool beside the broker, as `kubectl exec` does. Returns the number of lines that it printed, and its peak
    /// anonymous memory.
    pub(crate) fn run_tool(&self, line: &str) -> (usize, u64) {
        let mut command = self.cgroup.as_ref().map_or_else(ottla, Cgroup::ottla);
        command.args(line.split(' ')).args(["--bootstrap-server", &self.process.address]);
        let mut tool = command.stdout(Stdio::piped()).spawn().unwrap();
        let peak_bytes = sample_peak(tool.id());
        let lines = BufReader::new(tool.stdout.take().unwrap()).split(b'\n').count();
        assert!(tool.wait().unwrap().success(), "{line}");
        (lines, peak_bytes.load(Ordering::Relaxed))
    }

    /// Asserts that the broker has stayed within its limit since the last call.
    #[track_caller]
    pub(crate) fn assert_within_limit(&self, label: &str) {
        let peak_bytes = self.peak_bytes.swap(0, Ordering::Relaxed).max(self.process.anonymous_bytes());
        eprintln!("{label}: {} MiB", peak_bytes >> 20);
        assert!(peak_bytes <= LIMIT_BYTES, "{label}: {} MiB of anonymous memory", peak_bytes >> 20);
    }

    pub(crate) fn connect(&self) -> BlockingClient {
        BlockingClient::connect(&self.process.address)
    }

    /// Calls a route of the console with GET, and returns the body of its 200 response.
    pub(crate) fn get(&self, path: &str) -> String {
        let response = send(&self.process.http_address(), "GET", path, "");
        assert_eq!(response.status, 200, "{path}: {}", response.body);
        response.body
    }
}

/// Samples a process's anonymous memory for as long as the result is kept.
fn sample_peak(pid: u32) -> Arc<AtomicU64> {
    let peak_bytes = Arc::new(AtomicU64::new(0));
    let (peak, path) = (Arc::downgrade(&peak_bytes), format!("/proc/{pid}/status"));
    std::thread::spawn(move || {
        while let Some((peak, status)) = peak.upgrade().zip(std::fs::read_to_string(&path).ok()) {
            let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"));
            peak.fetch_max(kib.map_or(0, |kib| kib.trim().parse::<u64>().unwrap() << 10), Ordering::Relaxed);
            std::thread::sleep(Duration::from_millis(2));
        }
    });
    peak_bytes
}

pub(crate) struct BlockingClient(pub(crate) TcpStream);

impl BlockingClient {
    pub(crate) fn connect(address: &str) -> BlockingClient {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        BlockingClient(stream)
    }

    pub(crate) fn write<R: Request>(&mut self, request: &R, version: i16) {
        self.0.write_all(&encode_request(request, version, 1, Some("test")).concat()).unwrap();
    }

    /// The next response without its length. `None` if the broker has closed the connection.
    pub(crate) fn read_frame(&mut self) -> Option<Bytes> {
        let mut length = [0; 4];
        if let Err(error) = self.0.read_exact(&mut length) {
            assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock, "[timeout] no response");
            return None;
        }
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut frame).unwrap();
        Some(frame.into())
    }

    pub(crate) fn read<R: Request>(&mut self, version: i16) -> R::Response {
        let mut decoder = Decoder::new(self.read_frame().expect("the broker closed the connection"));
        skip_response_header(R::KEY, version, &mut decoder).unwrap();
        let response = R::Response::decode(&mut decoder, version).unwrap();
        assert_eq!(decoder.remaining(), 0);
        response
    }

    pub(crate) fn send<R: Request>(&mut self, request: &R, version: i16) -> R::Response {
        self.write(request, version);
        self.read::<R>(version)
    }

    pub(crate) fn create_topic(&mut self, name: &str, partitions: i32, configs: &[(&str, &str)]) -> ErrorCode {
        let config =
            |(name, value): &(&str, &str)| CreatableTopicConfig { name: (*name).into(), value: Some((*value).into()) };
        let topic = CreatableTopic { configs: configs.iter().map(config).collect(), ..new_topic(name, partitions) };
        self.send(&CreateTopicsRequest { topics: vec![topic], ..Default::default() }, 7).topics[0].error_code
    }

    /// Appends the same batch to each partition, and returns their error codes.
    pub(crate) fn produce(&mut self, topic: &str, partitions: std::ops::Range<i32>, batch: &Bytes) -> Vec<ErrorCode> {
        let response = self.send(&produce_request(topic, partitions, batch), 9);
        response.responses[0].partition_responses.iter().map(|partition| partition.error_code).collect()
    }

    /// Commits offset 7 for each partition, and returns their error codes.
    pub(crate) fn commit(
        &mut self,
        group: &str,
        topic: &str,
        partitions: std::ops::Range<i32>,
        metadata: &str,
    ) -> Vec<ErrorCode> {
        let partition = |partition_index| OffsetCommitRequestPartition {
            partition_index,
            committed_offset: 7,
            committed_metadata: Some(metadata.to_owned()),
            ..Default::default()
        };
        let partitions = partitions.map(partition).collect();
        let topics = vec![OffsetCommitRequestTopic { name: topic.into(), partitions, ..Default::default() }];
        let response = self.send(&OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() }, 8);
        response.topics[0].partitions.iter().map(|partition| partition.error_code).collect()
    }
}

pub(crate) fn new_topic(name: &str, num_partitions: i32) -> CreatableTopic {
    CreatableTopic { name: name.into(), num_partitions, replication_factor: 1, ..Default::default() }
}

pub(crate) fn produce_request(topic: &str, partitions: std::ops::Range<i32>, batch: &Bytes) -> ProduceRequest {
    let partition_data = partitions.map(|index| PartitionProduceData { index, records: Some(batch.clone().into()) });
    let topic = TopicProduceData { name: topic.into(), partition_data: partition_data.collect(), ..Default::default() };
    ProduceRequest { acks: 1, timeout_ms: 30_000, topic_data: vec![topic], ..Default::default() }
}

/// Runs `work` concurrently on `threads` threads.
pub(crate) fn in_parallel(threads: usize, work: impl Fn() + Sync) {
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(&work))));
}

pub(crate) fn all_ok(codes: &[ErrorCode]) -> bool {
    codes.iter().all(|code| *code == ErrorCode::NONE)
}
