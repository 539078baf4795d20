//! A client for one of the two compared brokers (Apache Kafka or Ottla): its connections, and the IDs that the broker
//! generated.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::Bytes;
use protocol::Uuid;
use protocol::api::{Message, Request};
use protocol::frame;
use protocol::messages::ApiVersionsRequest;
use protocol::wire::Decoder;

/// The client ID of every request, and therefore the prefix of generated member IDs.
pub(crate) const CLIENT_ID: &str = "differential";
/// Shorter than the wait of a share fetch, so that Ottla fails if it holds one although it has records.
pub(crate) const OTTLA_TIMEOUT: Duration = Duration::from_secs(5);
/// Longer than any wait that a request specifies. Apache Kafka's speed is not under test.
pub(crate) const KAFKA_TIMEOUT: Duration = Duration::from_secs(30);

/// The outcome of a request.
#[derive(Debug)]
pub(crate) enum Outcome<R> {
    Response(R),
    Closed,
    /// The request timed out with the connection still open.
    TimedOut,
    /// The broker did not respond to this request, but responded to the next.
    NoResponse,
    Undecodable(String),
}

/// The client-side state for one broker.
pub(crate) struct BrokerClient {
    address: SocketAddr,
    response_timeout: Duration,
    connections: BTreeMap<u8, TcpStream>,
    correlation_id: i32,
    topic_ids: BTreeMap<String, Uuid>,
    /// Names that this broker generated, such as member IDs, by the alias that the scenarios use for both brokers.
    names: BTreeMap<String, String>,
    numbers: BTreeMap<String, i64>,
}

impl BrokerClient {
    pub(crate) fn new(address: SocketAddr, response_timeout: Duration) -> BrokerClient {
        BrokerClient {
            address,
            response_timeout,
            connections: BTreeMap::new(),
            correlation_id: 0,
            topic_ids: BTreeMap::new(),
            names: BTreeMap::new(),
            numbers: BTreeMap::new(),
        }
    }

    /// Returns the ID of the topic `name` if the test created it, and otherwise an ID that no topic has.
    pub(crate) fn topic_id(&self, name: &str) -> Uuid {
        self.topic_ids.get(name).copied().unwrap_or(Uuid(*b"no topic has it!"))
    }

    pub(crate) fn topic_name(&self, id: &str) -> Option<&str> {
        self.topic_ids.iter().find(|(_, known)| known.to_string() == id).map(|(name, _)| name.as_str())
    }

    pub(crate) fn set_topic_id(&mut self, name: &str, id: Uuid) {
        self.topic_ids.insert(name.to_string(), id);
    }

    /// Returns the name, such as a member ID, that this broker generated and that was stored under `alias`. Returns
    /// `alias` itself if there is none.
    pub(crate) fn name(&self, alias: &str) -> String {
        self.names.get(alias).cloned().unwrap_or_else(|| alias.to_string())
    }

    pub(crate) fn alias_of(&self, name: &str) -> Option<&str> {
        self.names.iter().find(|(_, known)| known.as_str() == name).map(|(alias, _)| alias.as_str())
    }

    pub(crate) fn set_name(&mut self, alias: &str, name: &str) {
        self.names.insert(alias.to_string(), name.to_string());
    }

    /// Returns the value that `set_number` stored under `name`, or -1. Scenarios use this for numbers that each broker
    /// assigns itself, such as producer IDs and session IDs.
    pub(crate) fn number(&self, name: &str) -> i64 {
        self.numbers.get(name).copied().unwrap_or(-1)
    }

    pub(crate) fn set_number(&mut self, name: &str, value: i64) {
        self.numbers.insert(name.to_string(), value);
    }

    /// Sends a request on the numbered connection, opening it if necessary.
    pub(crate) fn send<R: Request>(&mut self, connection: u8, version: i16, request: &R) {
        self.correlation_id += 1;
        let frame = frame::encode_request(request, version, self.correlation_id, Some(CLIENT_ID)).concat();
        self.write(connection, &frame);
    }

    pub(crate) fn write(&mut self, connection: u8, frame: &[u8]) {
        let (address, response_timeout) = (self.address, self.response_timeout);
        let stream = self.connections.entry(connection).or_insert_with(|| {
            let stream = TcpStream::connect(address).expect("the broker accepts connections");
            stream.set_nodelay(true).expect("TCP_NODELAY can be set");
            stream.set_read_timeout(Some(response_timeout)).expect("a read timeout can be set");
            stream
        });
        if stream.write_all(frame).is_err() {
            // Ignore the error: the next read detects the closed connection.
        }
    }

    /// Reads the response to the connection's last request.
    pub(crate) fn receive<R: Request>(&mut self, connection: u8, version: i16) -> Outcome<R::Response> {
        match self.read_frame(connection) {
            Ok(frame) => decode::<R>(version, frame),
            Err(ReadError::Closed) => Outcome::Closed,
            Err(ReadError::TimedOut) => Outcome::TimedOut,
        }
    }

    /// Checks whether the broker responded to the last request, which expects no response. Sends an ApiVersions request
    /// after it, to see which response arrives first.
    pub(crate) fn expect_no_response<R: Request>(&mut self, connection: u8, version: i16) -> Outcome<R::Response> {
        self.send(connection, 0, &ApiVersionsRequest::default());
        let next = self.correlation_id;
        match self.read_frame(connection) {
            Err(ReadError::Closed) => Outcome::Closed,
            Err(ReadError::TimedOut) => Outcome::TimedOut,
            Ok(frame) if frame[..4] == next.to_be_bytes() => Outcome::NoResponse,
            Ok(frame) => {
                let _ = self.read_frame(connection);
                decode::<R>(version, frame)
            }
        }
    }

    /// Reads the next frame. After a failure, the next request opens a new connection.
    pub(crate) fn read_frame(&mut self, connection: u8) -> Result<Bytes, ReadError> {
        let stream = self.connections.get_mut(&connection).ok_or(ReadError::Closed)?;
        let mut size = [0; 4];
        let read = stream.read_exact(&mut size).and_then(|()| {
            let mut frame = vec![0; u32::from_be_bytes(size) as usize];
            stream.read_exact(&mut frame).map(|()| frame)
        });
        read.map(Bytes::from).map_err(|error| {
            self.connections.remove(&connection);
            match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => ReadError::TimedOut,
                _ => ReadError::Closed,
            }
        })
    }
}

/// The reason that no frame was read.
#[derive(Debug)]
pub(crate) enum ReadError {
    Closed,
    TimedOut,
}

fn decode<R: Request>(version: i16, frame: Bytes) -> Outcome<R::Response> {
    let mut decoder = Decoder::new(frame);
    let decoded = frame::skip_response_header(R::KEY, version, &mut decoder)
        .and_then(|()| R::Response::decode(&mut decoder, version));
    match decoded {
        Ok(response) if decoder.remaining() == 0 => Outcome::Response(response),
        Ok(_) => Outcome::Undecodable(format!("{} bytes too many", decoder.remaining())),
        Err(error) => Outcome::Undecodable(error.to_string()),
    }
}
