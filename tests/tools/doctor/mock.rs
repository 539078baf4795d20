//! Mock servers for testing `ottla doctor`. Some implement the Kafka APIs that it calls, with configurable responses.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::api::{Message, Request};
use protocol::frame;
use protocol::messages::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use protocol::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use protocol::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
};
use protocol::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsResult};
use protocol::messages::list_groups::{ListGroupsRequest, ListGroupsResponse};
use protocol::messages::metadata::{
    MetadataRequest, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};

/// Serves every connection with `serve`, for as long as the test runs.
pub(crate) fn mock_server(serve: impl Fn(TcpStream) + Send + Sync + 'static) -> String {
    serve_connections(TcpListener::bind("127.0.0.1:0").unwrap(), serve)
}

fn serve_connections(listener: TcpListener, serve: impl Fn(TcpStream) + Send + Sync + 'static) -> String {
    let address = listener.local_addr().unwrap().to_string();
    let serve = Arc::new(serve);
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let serve = Arc::clone(&serve);
            std::thread::spawn(move || serve(stream));
        }
    });
    address
}

/// A server that responds with the alert of a TLS server that received plaintext.
pub(crate) fn tls_alert_server() -> String {
    mock_server(|mut stream| {
        let _ = stream.read(&mut [0; 512]);
        let _ = stream.write_all(&[0x15, 0x03, 0x01, 0, 2, 2, 70]);
    })
}

/// A broker whose metadata lists only broker 7 at `host:port`.
pub(crate) fn broker_advertising(host: &str, port: u16) -> String {
    MockBroker { brokers: vec![(7, format!("{host}:{port}"))], ..MockBroker::default() }.serve()
}

/// A broker that reports this value of `ottla.registry.listener`.
pub(crate) fn with_registry_listener(value: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let brokers = vec![(1, listener.local_addr().unwrap().to_string())];
    MockBroker { brokers, registry_listener: Some(value.to_owned()), ..MockBroker::default() }.serve_on(listener)
}

/// A mock Kafka broker. The fields configure its responses.
#[derive(Clone, Default)]
pub(crate) struct MockBroker {
    /// Broker IDs and advertised addresses.
    pub(crate) brokers: Vec<(i32, String)>,
    pub(crate) topics: Vec<MetadataResponseTopic>,
    pub(crate) log_dirs: Vec<DescribeLogDirsResult>,
    /// The top-level error code of DescribeLogDirs.
    pub(crate) log_dirs_error: ErrorCode,
    /// Closes the connection on any request other than ApiVersions, as a SASL listener does.
    pub(crate) requires_sasl: bool,
    /// The value to report for `ottla.registry.listener`. If set, the mock also serves DescribeCluster and
    /// DescribeConfigs.
    pub(crate) registry_listener: Option<String>,
}

impl MockBroker {
    /// Serves on a free port.
    pub(crate) fn serve(self) -> String {
        self.serve_on(TcpListener::bind("127.0.0.1:0").unwrap())
    }

    /// Serves on an already bound listener, so that other mocks can advertise its address.
    pub(crate) fn serve_on(self, listener: TcpListener) -> String {
        serve_connections(listener, move |mut stream| {
            while let Some((key, version, id)) = read_request(&mut stream) {
                let Some(response) = self.respond(key, version, id) else { return };
                for chunk in response {
                    stream.write_all(&chunk).unwrap();
                }
            }
        })
    }

    fn respond(&self, key: i16, version: i16, id: i32) -> Option<Vec<Bytes>> {
        fn encode<R: Request>(version: i16, id: i32, response: &R::Response) -> Option<Vec<Bytes>>
        where
            R::Response: Message,
        {
            Some(frame::encode_response(R::KEY, version, id, response))
        }
        match key {
            // Always respond in version 0, as a broker does for a version that it does not support (KIP-511).
            ApiVersionsRequest::KEY => {
                let mut response = versions();
                let extra_apis = [(DescribeClusterRequest::KEY, 0), (DescribeConfigsRequest::KEY, 1)];
                let extra_apis = extra_apis.map(|(api_key, only_version)| ApiVersion {
                    api_key,
                    min_version: only_version,
                    max_version: only_version,
                });
                response.api_keys.extend(extra_apis.into_iter().filter(|_| self.registry_listener.is_some()));
                encode::<ApiVersionsRequest>(0, id, &response)
            }
            _ if self.requires_sasl => None,
            MetadataRequest::KEY => encode::<MetadataRequest>(version, id, &self.metadata()),
            DescribeClusterRequest::KEY => {
                let response = DescribeClusterResponse { cluster_id: "fake".into(), ..Default::default() };
                encode::<DescribeClusterRequest>(version, id, &response)
            }
            DescribeConfigsRequest::KEY => {
                let (name, value) = ("ottla.registry.listener".into(), self.registry_listener.clone());
                let configs = vec![DescribeConfigsResourceResult { name, value, ..Default::default() }];
                let results = vec![DescribeConfigsResult { configs, ..Default::default() }];
                encode::<DescribeConfigsRequest>(
                    version,
                    id,
                    &DescribeConfigsResponse { results, ..Default::default() },
                )
            }
            DescribeLogDirsRequest::KEY => {
                let (results, error_code) = (self.log_dirs.clone(), self.log_dirs_error);
                let response = DescribeLogDirsResponse { results, error_code, ..Default::default() };
                encode::<DescribeLogDirsRequest>(version, id, &response)
            }
            ListGroupsRequest::KEY => encode::<ListGroupsRequest>(version, id, &ListGroupsResponse::default()),
            _ => None,
        }
    }

    fn metadata(&self) -> MetadataResponse {
        let broker = |(node_id, address): &(i32, String)| {
            let (host, port) = address.rsplit_once(':').unwrap();
            let port = port.parse().unwrap();
            MetadataResponseBroker { node_id: *node_id, host: host.into(), port, ..Default::default() }
        };
        MetadataResponse {
            brokers: self.brokers.iter().map(broker).collect(),
            controller_id: self.brokers.first().map_or(-1, |(id, _)| *id),
            topics: self.topics.clone(),
            ..Default::default()
        }
    }
}

fn versions() -> ApiVersionsResponse {
    let api = |api_key, max_version| ApiVersion { api_key, min_version: 0, max_version };
    let api_keys = vec![
        api(ApiVersionsRequest::KEY, 0),
        api(MetadataRequest::KEY, 8),
        api(DescribeLogDirsRequest::KEY, 4),
        api(ListGroupsRequest::KEY, 4),
    ];
    ApiVersionsResponse { api_keys, ..Default::default() }
}

/// The API key, the version and the correlation id of the next request.
fn read_request(stream: &mut TcpStream) -> Option<(i16, i16, i32)> {
    let mut size = [0; 4];
    stream.read_exact(&mut size).ok()?;
    let mut body = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut body).ok()?;
    let i16_at = |at: usize| i16::from_be_bytes([body[at], body[at + 1]]);
    Some((i16_at(0), i16_at(2), i32::from_be_bytes([body[4], body[5], body[6], body[7]])))
}

/// A topic with three replicas and one partition per (leader, ISR size) pair.
pub(crate) fn topic(name: &str, partitions: &[(i32, usize)]) -> MetadataResponseTopic {
    let partition = |(index, (leader_id, in_sync)): (usize, &(i32, usize))| MetadataResponsePartition {
        partition_index: index as i32,
        leader_id: *leader_id,
        replica_nodes: vec![1, 2, 3],
        isr_nodes: (1..=*in_sync as i32).collect(),
        ..Default::default()
    };
    let partitions = partitions.iter().enumerate().map(partition).collect();
    MetadataResponseTopic { name: Some(name.into()), partitions, ..Default::default() }
}

/// A 100 GiB log directory with `free_gib` free.
pub(crate) fn log_dir(path: &str, free_gib: i64, error_code: ErrorCode) -> DescribeLogDirsResult {
    DescribeLogDirsResult {
        log_dir: path.into(),
        error_code,
        total_bytes: 100 << 30,
        usable_bytes: free_gib << 30,
        ..Default::default()
    }
}
