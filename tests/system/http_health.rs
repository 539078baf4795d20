//! The HTTP health endpoints and their handling of malformed requests.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client::{exchange, get, send};
use test_support::ports::free_port;

#[test]
fn running_broker_reports_live_ready_and_version() {
    let broker = BrokerProcess::start(&[]);
    let address = broker.http_address();
    let live = get(&address, "/livez");
    assert_eq!((live.status, live.body.as_str()), (200, "ok\n"));
    let ready = get(&address, "/readyz?verbose");
    assert_eq!((ready.status, ready.body.as_str()), (200, "ready\n"));
    let version = get(&address, "/version");
    assert!(version.head.contains("Content-Type: application/json"), "{}", version.head);
    let version: serde_json::Value = serde_json::from_str(&version.body).unwrap();
    assert_eq!((&version["version"], &version["node_id"]), (&env!("CARGO_PKG_VERSION").into(), &1.into()));
    assert!(version["cluster_id"].as_str().is_some_and(|id| !id.is_empty()), "{version}");
    let missing = get(&address, "/nowhere");
    assert!(missing.status == 404 && missing.body.contains("/readyz"), "{}", missing.body);
}

#[test]
fn keep_alive_connection_serves_several_requests() {
    let broker = BrokerProcess::start(&[]);
    let request = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(3)
        + "HEAD /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let responses = String::from_utf8(exchange(&broker.http_address(), request.as_bytes())).unwrap();
    assert_eq!(responses.matches("HTTP/1.1 200 OK").count(), 4, "{responses}");
    assert_eq!(responses.matches("\r\n\r\nok\n").count(), 3, "HEAD has no body: {responses}");
    assert!(responses.ends_with("\r\n\r\n"), "{responses}");
}

#[test]
fn malformed_http_requests_are_rejected() {
    let broker = BrokerProcess::start(&[]);
    let address = broker.http_address();
    for (request, status) in [
        (b"POST /livez HTTP/1.1\r\nHost: localhost\r\n\r\nGET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".to_vec(), 405),
        (b"GET /livez HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\nhello".to_vec(), 413),
        (b"GET /livez HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n".to_vec(), 413),
        (b"GET /livez HTTP/1.1\r\n\r\n".to_vec(), 400),
        (b"GET /livez HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n".to_vec(), 400),
        (b"GET /livez HTTP/9\r\n\r\n".to_vec(), 400),
        (b"\x16\x03\x01\x02\x00\x01\x00\n\r\n".to_vec(), 400),
        ([b"GET /".to_vec(), vec![b'a'; 100_000]].concat(), 431),
        ([b"GET / HTTP/1.1\r\nHost: localhost\r\n".to_vec(), b"a: b\r\n".repeat(10_000)].concat(), 431),
    ] {
        let before = Instant::now();
        let response = exchange(&address, &request);
        let head = String::from_utf8_lossy(&response[..response.len().min(60)]).into_owned();
        // For an oversized request, a connection reset may arrive before the response.
        let expected = format!("HTTP/1.1 {status} ");
        assert!(head.starts_with(&expected) || (status == 431 && head.is_empty()), "{status}: {head}");
        assert!(before.elapsed() < Duration::from_secs(20));
    }
    assert_eq!(get(&address, "/livez").status, 200);
}

#[test]
fn idle_http_connections_do_not_block_new_clients() {
    let broker = BrokerProcess::start(&[]);
    let address = broker.http_address();
    let idle: Vec<_> = (0..200).map(|_| TcpStream::connect(&address).unwrap()).collect();
    let started = Instant::now();
    loop {
        let mut stream = TcpStream::connect(&address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        let mut response = [0; 12];
        let sent = stream.write_all(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
        if sent.and_then(|()| stream.read_exact(&mut response)).is_ok() {
            assert_eq!(&response, b"HTTP/1.1 200");
            break;
        }
        assert!(started.elapsed() < DEADLINE, "[timeout] 200 idle connections block new clients");
        std::thread::sleep(Duration::from_millis(20));
    }
    drop(idle);
}

#[test]
fn busy_http_port_fails_startup_only_if_configured_explicitly() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let data = format!("log.dirs={}", directory.path().join("data").display());
    let output = Command::new(ottla_path())
        .args(["--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", &data])
        .env("OTTLA_HTTP_LISTENER", taken.to_string())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains(&taken.to_string()) && log.contains("ottla.http.listener"), "{log}");

    // The broker starts even if its default HTTP port, 8080, is taken, and logs whether it could bind the port.
    let _default_port = TcpListener::bind("127.0.0.1:8080");
    let mut command = Command::new(ottla_path());
    command.args(["--set", &format!("listeners=PLAINTEXT://127.0.0.1:{}", free_port()), "--set", &data]);
    let mut broker = command.stderr(Stdio::piped()).stdin(Stdio::null()).spawn().unwrap();
    let mut log = String::new();
    let mut lines = std::io::BufReader::new(broker.stderr.take().unwrap());
    while !log.contains("listeners=[") {
        let read = std::io::BufRead::read_line(&mut lines, &mut log).unwrap();
        assert!(read > 0, "the broker did not start: {log}");
    }
    broker.kill().unwrap();
    broker.wait().unwrap();
    assert!(log.contains("health checks and metrics are disabled") && log.contains("ottla.http.listener"), "{log}");
}

#[test]
fn http_listeners_can_be_disabled() {
    let broker = BrokerProcess::start(&["ottla.http.listener=none", "ottla.registry.listener=none"]);
    assert!(!broker.log().contains("over HTTP"), "{}", broker.log());
}

#[test]
fn responses_have_a_date_and_a_405_lists_exactly_the_methods_that_work() {
    let broker = BrokerProcess::start(&[]);
    let (http, registry) = (broker.http_address(), broker.registry_address());
    assert!(exchange(&http, b"GET /livez HTTP/1.0\r\n\r\n").starts_with(b"HTTP/1.0 200 "), "HTTP/1.0 needs no Host");
    let console = "cluster me reassignments lag groups users connectors snippets brokers/1/settings topics topics/t \
                   topics/t/groups topics/t/schemas topics/t/messages topics/t/partitions topics/t/replicas topics/t/settings \
                   groups/g groups/g/history groups/g/offsets acls acls/check users/u quotas connectors/c/n/pause schemas/subjects";
    let paths = console.split_whitespace().map(|path| (&http, format!("/api/{path}")));
    for (address, path) in paths.chain([(&http, "/livez".into()), (&registry, "/config".into())]) {
        let responses =
            ["GET", "POST", "PUT", "PATCH", "DELETE"].map(|method| (method, send(address, method, &path, "")));
        let (_, refused) = responses.iter().find(|(_, response)| response.status == 405).expect(&path);
        let allowed = refused.head.lines().find_map(|line| line.strip_prefix("Allow:")).expect(&path);
        for (method, response) in &responses {
            assert_eq!(allowed.contains(method), response.status != 405, "{method} {path}: {allowed}");
            assert!(response.head.contains("\r\nDate: "), "{}", response.head);
        }
    }
}
