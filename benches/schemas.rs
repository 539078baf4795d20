//! Measures the resource usage and latency of the Schema Registry: `cargo bench --profile dist --bench schemas`.
//!
//! Each output line is a measurement of the release binary and its target. `-- WORDS` selects benchmarks by name. Set
//! `KARAPACE=127.0.0.1:8081` to send the same requests to that registry for comparison.

mod lines;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};

use lines::{NameFilter, ms, report};

const MB: f64 = 1e6;
/// Number of concurrent clients, each with a persistent connection.
const CONNECTIONS: usize = 16;
const DURATION: Duration = Duration::from_secs(3);
const REGISTRATIONS: usize = 2000;
const STORED_SCHEMAS: usize = 100_000;
const ROUNDS: usize = 11;

fn main() {
    let filter = NameFilter::from_args();
    if filter.matches("requests") {
        let broker = BrokerProcess::start(&[]);
        requests("Ottla", &broker.registry_address(), REGISTRATIONS);
        if let Ok(karapace) = std::env::var("KARAPACE") {
            requests("Karapace", &karapace, REGISTRATIONS / 10);
        }
    }
    if filter.matches("load") {
        load();
    }
    if filter.matches("idle") {
        idle();
    }
}

/// A persistent HTTP connection.
struct Connection(BufReader<TcpStream>);

impl Connection {
    fn open(address: &str) -> Connection {
        let stream = TcpStream::connect(address).expect("the registry is listening");
        stream.set_nodelay(true).expect("TCP_NODELAY can be set");
        stream.set_read_timeout(Some(DEADLINE)).expect("the read timeout can be set");
        Connection(BufReader::new(stream))
    }

    /// Sends a request and returns the response body. Panics unless the status is 200.
    fn send(&mut self, request: &[u8]) -> String {
        self.0.get_mut().write_all(request).expect("the registry is listening");
        let (mut status, mut length) = (String::new(), 0);
        self.0.read_line(&mut status).expect("a response");
        let mut line = String::new();
        while line != "\r\n" {
            line.clear();
            assert_ne!(self.0.read_line(&mut line).expect("a response"), 0, "the connection stays open: {status}");
            if let Some(("content-length", value)) = line.to_ascii_lowercase().split_once(':') {
                length = value.trim().parse().expect("a length");
            }
        }
        let mut body = vec![0; length];
        self.0.read_exact(&mut body).expect("the body");
        let body = String::from_utf8(body).expect("JSON");
        assert!(status.contains(" 200 "), "{status}{body}");
        body
    }
}

/// Returns a small Avro record schema that is unique to `number`.
fn schema(number: usize) -> String {
    let fields = ["id", "customer", "amount"].map(|name| format!(r#"{{"name":"{name}_{number}","type":"string"}}"#));
    format!(r#"{{"type":"record","name":"Order","namespace":"com.acme","fields":[{}]}}"#, fields.join(","))
}

fn escaped(text: &str) -> String {
    text.replace('"', "\\\"")
}

/// Registers `count` new schemas sequentially and returns the last ID.
fn register(name: &str, address: &str, count: usize) -> String {
    let mut connection = Connection::open(address);
    let (mut times, mut id) = (Vec::new(), String::new());
    for number in 0..count {
        let body = format!(r#"{{"schema":"{}"}}"#, escaped(&schema(number)));
        let head = format!("POST /subjects/measured-{number}-value/versions HTTP/1.1\r\nHost: bench\r\n");
        let length = body.len();
        let request = format!("{head}Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}");
        let started = Instant::now();
        let response = connection.send(request.as_bytes());
        times.push(ms(started.elapsed()));
        let digits = response.split_once("\"id\":").expect("an id").1.trim_start();
        id = digits.chars().take_while(char::is_ascii_digit).collect();
    }
    // Exclude the first registration, which creates the topic.
    times.remove(0);
    report(&format!("{name}: durable schema registration"), times, "ms", "p99 5");
    id
}

fn requests(name: &str, address: &str, registrations: usize) {
    let id = register(name, address, registrations);
    let request = format!("GET /schemas/ids/{id} HTTP/1.1\r\nHost: bench\r\nAccept: application/json\r\n\r\n");
    let started = Instant::now();
    let clients = (0..CONNECTIONS).map(|_| {
        let (address, request) = (address.to_owned(), request.clone());
        std::thread::spawn(move || {
            let mut connection = Connection::open(&address);
            let mut count = 0_u32;
            while started.elapsed() < DURATION {
                assert!(connection.send(request.as_bytes()).contains("com.acme"));
                count += 1;
            }
            f64::from(count)
        })
    });
    let clients: Vec<_> = clients.collect();
    let count: f64 = clients.into_iter().map(|client| client.join().expect("the client thread does not panic")).sum();
    let per_second = count / started.elapsed().as_secs_f64();
    report(&format!("{name}: schema lookups by ID"), vec![per_second], "/s", "50 times Karapace's");
}

/// Measures the first response after a restart, which requires loading the whole schemas topic.
fn load() {
    let mut broker = BrokerProcess::start(&[]);
    Connection::open(&broker.registry_address()).send(&first_registration());
    fill(&broker);
    broker.stop();
    let broker = broker.restart();
    let before = broker.resident_bytes();
    let mut connection = Connection::open(&broker.registry_address());
    let started = Instant::now();
    let last = STORED_SCHEMAS;
    connection.send(format!("GET /schemas/ids/{last} HTTP/1.1\r\nHost: bench\r\n\r\n").as_bytes());
    report("first response with 100,000 schemas", vec![ms(started.elapsed())], "ms", "2000");
    let growth = (broker.resident_bytes() as f64 - before as f64) / MB;
    report("RSS of 100,000 schemas", vec![growth], "MB", "150");
}

/// Returns a registration request, used to create the schemas topic.
fn first_registration() -> Vec<u8> {
    let body = r#"{"schema":"\"string\""}"#;
    let head = "POST /subjects/first/versions HTTP/1.1\r\nHost: bench\r\nContent-Type: application/json";
    format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into_bytes()
}

/// Fills `_schemas` by producing to it directly, as when the topic is migrated from another registry.
fn fill(broker: &BrokerProcess) {
    let mut producer = Command::new(ottla_path());
    producer.args(["kafka-console-producer", "--topic", "_schemas", "--bootstrap-server", &broker.address]);
    producer.args(["--reader-property", "parse.key=true"]);
    let mut producer = producer.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("the producer starts");
    let mut lines = std::io::BufWriter::new(producer.stdin.take().expect("stdin is piped"));
    for number in 2..=STORED_SCHEMAS {
        let subject = format!("orders-{number}-value");
        let schema = escaped(&schema(number));
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
        let value =
            format!(r#"{{"subject":"{subject}","version":1,"id":{number},"schema":"{schema}","deleted":false}}"#);
        writeln!(lines, "{key}\t{value}").expect("the producer reads stdin");
    }
    drop(lines);
    assert!(producer.wait().expect("waiting for the child succeeds").success());
}

/// Measures the RSS that an unused registry adds to a broker.
fn idle() {
    let resident = |settings: &[&str]| BrokerProcess::start(settings).resident_bytes() as f64 / MB;
    let growth = (0..ROUNDS).map(|_| resident(&[]) - resident(&["ottla.registry.listener=none"])).collect();
    report("idle RSS added by the registry", growth, "MB", "1");
}
