//! Protections of the HTTP listeners against connection floods, browser-based attacks and invalid credentials.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use security::base64;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client::{HttpResponse, get, send, send_raw};

/// Sends a request without a body. `line` is its method and path.
fn request(address: &str, line: &str, headers: &[&str]) -> HttpResponse {
    let host = if headers.iter().any(|header| header.starts_with("Host:")) { "" } else { "Host: localhost\r\n" };
    send_raw(address, &format!("{line} HTTP/1.1\r\n{host}Connection: close\r\n{}\r\n\r\n", headers.join("\r\n")))
}

fn open(address: &str, bytes: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    // Ignore a write error, because the broker may already have closed the connection to make room for others.
    let _ = stream.write_all(bytes.as_bytes());
    stream
}

fn read_status(stream: &mut TcpStream) -> u16 {
    let mut start = [0; 12];
    stream.read_exact(&mut start).unwrap();
    String::from_utf8_lossy(&start[9..]).parse().unwrap()
}

#[test]
fn live_tails_above_limit_are_rejected_without_blocking_other_requests() {
    const TAIL: &str = "GET /api/topics/t/messages?from=now HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let broker = BrokerProcess::start(&["ottla.memory.limit=64MiB"]);
    let address = broker.http_address();
    assert_eq!(send(&address, "POST", "/api/topics", r#"{"name":"t","partitions":1}"#).status, 200);
    let mut tails = Vec::new();
    for number in 0..200 {
        let mut tail = open(&address, TAIL);
        assert_eq!(read_status(&mut tail), if number < 32 { 200 } else { 503 }, "tail {number}");
        tails.push(tail);
    }
    assert_eq!(get(&address, "/readyz").status, 200);
    assert_eq!(send(&address, "GET", "/api/topics/t/messages", "").status, 200);
    assert_eq!(send(&address, "POST", "/api/topics/t/messages", r#"{"value":"still followed"}"#).status, 200);
    let mut received = Vec::new();
    while !String::from_utf8_lossy(&received).contains("still followed") {
        let mut bytes = [0; 4096];
        let count = tails[0].read(&mut bytes).unwrap();
        assert!(count > 0, "the oldest tail was evicted");
        received.extend(&bytes[..count]);
    }
}

#[test]
fn stalled_uploads_stay_within_their_budget_and_block_no_small_request() {
    let broker = BrokerProcess::start(&["ottla.memory.limit=64MiB"]);
    let address = broker.registry_address();
    let before = broker.anonymous_bytes();
    let head = "POST /subjects/s/versions HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\n";
    let body = vec![b' '; 1_000_000];
    let upload = |_| {
        let mut stream = open(&address, head);
        stream.set_nonblocking(true).unwrap();
        let _ = stream.write(&body);
        stream
    };
    let _connections: Vec<_> = (0..200).map(upload).collect();
    let registered = send(&address, "POST", "/subjects/s/versions", r#"{"schema":"\"int\""}"#);
    assert_eq!(registered.status, 200, "{}", registered.body);
    let growth = broker.anonymous_bytes().saturating_sub(before);
    assert!(growth < 24 << 20, "{growth} bytes");
}

#[test]
fn pipelined_reads_of_a_large_schema_block_no_small_request() {
    let broker = BrokerProcess::start(&["ottla.memory.limit=64MiB"]);
    let address = broker.registry_address();
    let schema = format!(r#"{{"type":"record","name":"r","doc":"{}","fields":[]}}"#, "d".repeat(900_000));
    let body = serde_json::json!({ "schema": schema }).to_string();
    assert_eq!(send(&address, "POST", "/subjects/large/versions", &body).status, 200);
    assert_eq!(get(&address, "/schemas/ids/1").status, 200);
    let reads = "GET /schemas/ids/1 HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(50);
    let _connections: Vec<_> = (0..200).map(|_| open(&address, &reads)).collect();
    let started = std::time::Instant::now();
    assert_eq!(get(&address, "/subjects").status, 200);
    // If this request had queued behind the 200 pipelining clients, it would take 10 s in an unoptimized build.
    assert!(started.elapsed().as_secs() < 5, "{:?}", started.elapsed());
}

#[test]
fn registry_rejects_dns_rebinding_hosts() {
    let broker = BrokerProcess::start(&["ottla.http.hosts=*.example.org"]);
    let address = broker.registry_address();
    let status = |headers: &[&str]| request(&address, "GET /subjects", headers).status;
    for host in ["localhost:8081", "schema-registry:8081", "r.kafka.svc.cluster.local", "registry.example.org"] {
        assert_eq!(status(&[&format!("Host: {host}"), "User-Agent: Mozilla/5.0"]), 200, "{host}");
    }
    assert_eq!(status(&["Host: evil.example:8081"]), 403);
    let through_ingress = ["Host: registry.example.com", "X-Forwarded-For: 192.0.2.1"];
    assert_eq!(status(&through_ingress), 200);
    assert_eq!(status(&[&through_ingress[..], &["Accept-Language: en"]].concat()), 403);
}

#[test]
fn confluent_cors_and_mode_mutability_variables_apply() {
    let mut command = Command::new(ottla_path());
    command.env("SCHEMA_REGISTRY_ACCESS_CONTROL_ALLOW_ORIGIN", "https://ui.example");
    command.env("SCHEMA_REGISTRY_ACCESS_CONTROL_ALLOW_METHODS", "GET,POST,PUT");
    command.env("SCHEMA_REGISTRY_MODE_MUTABILITY", "false");
    let broker = BrokerProcess::start_with_command(
        command,
        &["ottla.http.login=pages", "listeners=SASL_PLAINTEXT://127.0.0.1:0", "ottla.users=a:b"],
    );
    let address = broker.registry_address();
    let (origin, allowed) = ("Origin: https://ui.example", "Access-Control-Allow-Origin: https://ui.example");
    let preflight = |method: &str| {
        let method = format!("Access-Control-Request-Method: {method}");
        request(&address, "OPTIONS /config", &[origin, &method, "Access-Control-Request-Headers: content-type"])
    };
    let response = preflight("PUT");
    assert!(response.status == 200 && response.head.contains(allowed), "{}", response.head);
    assert!(response.head.contains("Access-Control-Allow-Methods: GET,POST,PUT"), "{}", response.head);
    assert_eq!(preflight("DELETE").status, 403);
    let anonymous = request(&address, "GET /subjects", &[origin]);
    assert!(anonymous.status == 401 && anonymous.head.contains(allowed), "{}", anonymous.head);

    let put = |path: &str, origin: &str, body: &str| {
        let headers = "Authorization: Basic YTpi\r\nContent-Type: application/json\r\nConnection: close";
        let length = body.len();
        send_raw(
            &address,
            &format!(
                "PUT {path} HTTP/1.1\r\nHost: localhost\r\n{origin}\r\n{headers}\r\nContent-Length: {length}\r\n\r\n{body}"
            ),
        )
    };
    assert_eq!(put("/config", origin, r#"{"compatibility":"FULL"}"#).status, 200);
    let cross_origin = put("/config", "Origin: https://evil.example", r#"{"compatibility":"NONE"}"#);
    assert!(cross_origin.status == 403 && !cross_origin.head.contains("Access-Control"), "{}", cross_origin.head);
    for path in ["/mode", "/m%6Fde/s", "/contexts/.c/mode/s"] {
        let rejected = put(path, origin, r#"{"mode":"IMPORT"}"#);
        assert!(rejected.status == 422 && rejected.body.contains("42205"), "{path}: {}", rejected.body);
    }
}

#[test]
fn http_rejects_credentials_that_kafka_listeners_reject() {
    let broker = BrokerProcess::start(&[
        "listeners=SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms=PLAIN,OAUTHBEARER",
        "ottla.oauthbearer.unsecured=true",
        "ottla.users=everywhere:secret",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required user_local=\"secret\";",
    ]);
    let address = broker.registry_address();
    let basic = |user: &str| format!("Authorization: Basic {}", base64::encode(format!("{user}:secret").as_bytes()));
    let bearer = |subject: &str| {
        let claims = base64::encode_url(format!(r#"{{"sub":"{subject}","iat":0,"exp":9999999999}}"#).as_bytes());
        format!("Authorization: Bearer {}.{claims}.", base64::encode_url(br#"{"alg":"none"}"#))
    };
    // Sends the credentials twice: as a local request, then with `X-Forwarded-For`, which makes the request count as
    // remote. In this order, the remote request finds the credentials already cached.
    let statuses = |authorization: String| {
        [&[&authorization[..]][..], &[&authorization, "X-Forwarded-For: 192.0.2.1"]]
            .map(|headers| request(&address, "GET /subjects", headers).status)
    };
    assert_eq!(statuses(bearer("*")), [401, 401]);
    broker.await_line(&["failed authentication", "* is not a valid user name", "client=127.0.0.1:"]);
    assert_eq!(statuses(basic("everywhere")), [200, 200]);
    assert_eq!(statuses(basic("local")), [200, 401]);
    assert_eq!(statuses(bearer("ann")), [200, 401]);
}
