//! Tests of a loopback HTTP listener with a real broker and routes that echo their requests.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use broker::RunningBroker;
use bytes::Bytes;
use config::{ConfigInput, ConfigSource};
use context::health::{Health, Phase};
use security::base64;
use state::acl::Operation;
use state::cluster::{Command, ScramAlteration};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::concurrency_limits::Pool;
use super::response::HttpResponse;
use super::routes::{AuthRequirement, Guard, Request, ResponseFuture, RoutePolicy, Routes};
use super::{HttpServer, fuzzed, serve};

const BODY_MAX_BYTES: usize = 100_000;
/// A response size that exceeds both the memory budget for responses and the socket buffers.
const LARGE_BYTES: usize = 16 << 20;
const MEMORY_BYTES: u64 = 32 << 20;
/// A timeout that no passing test reaches.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Routes that echo the request.
struct Echo;

impl Routes for Echo {
    fn policy(&self, _method: &str, path: &str, _query: &str) -> RoutePolicy {
        let requirement = match path {
            "/login" => AuthRequirement::Authenticated,
            "/cluster" => AuthRequirement::Cluster(Operation::Describe),
            _ => AuthRequirement::Public,
        };
        let guard = if path == "/guarded" { Guard::ALL } else { Guard::NONE };
        let body_max_bytes = if path == "/bodiless" { 0 } else { BODY_MAX_BYTES };
        RoutePolicy { requirement, guard, body_max_bytes, pool: (path == "/endless").then_some(Pool::Console) }
    }

    fn handle(&self, request: Request) -> ResponseFuture<'_> {
        Box::pin(async move {
            if request.path() == "/endless" {
                std::future::pending::<()>().await;
            }
            assert!(request.path() != "/panic", "injected panic");
            if request.path() == "/large" {
                return HttpResponse::text(200, vec![b'x'; LARGE_BYTES]);
            }
            if ["/stream", "/torn"].contains(&request.path()) {
                let (sender, chunks) = mpsc::channel(1);
                let (done, completed) = oneshot::channel();
                tokio::spawn(async move {
                    for part in ["one,", "", "two"] {
                        let _ = sender.send(Bytes::from(part)).await;
                    }
                    if request.path() == "/stream" {
                        let _ = done.send(());
                    }
                });
                return HttpResponse::stream("text/plain", chunks).require_completion(completed);
            }
            let echo = format!(
                "{} {}?{} {} {} [{}]",
                request.method(),
                request.path(),
                request.query(),
                request.header("x-one").unwrap_or("-"),
                request.client.principal,
                String::from_utf8_lossy(&request.body)
            );
            HttpResponse::text(200, echo).with_header("X-Two", "a\r\nb")
        })
    }
}

struct Fixture {
    running: RunningBroker,
    server: HttpServer,
    _dir: TempDir,
}

impl Fixture {
    async fn start(settings: &[&str]) -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let defaults = ["ottla.http.listener=127.0.0.1:0", &format!("log.dirs={}", dir.path().display())];
        let set = defaults.iter().chain(settings).map(|text| (*text).to_owned()).collect();
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        let running = broker::start(source).await.unwrap();
        let health = Health::new();
        health.attach(running.broker());
        health.enter(Phase::Running);
        let config = Arc::clone(&running.broker().config());
        let certificates = running.broker().authn().certificates();
        let server = serve(config.http.as_ref().unwrap(), Echo, &health, certificates, MEMORY_BYTES).unwrap().unwrap();
        Fixture { running, server, _dir: dir }
    }

    async fn connect(&self) -> TcpStream {
        let address: SocketAddr = self.server.address();
        TcpStream::connect(address).await.unwrap()
    }

    /// Sends `request` in chunks of `step` bytes, and returns everything received until the server closes the
    /// connection.
    async fn send(&self, request: &str, step: usize) -> String {
        let (mut reader, mut writer) = self.connect().await.into_split();
        let request = request.as_bytes().to_vec();
        let sending = tokio::spawn(async move {
            for part in request.chunks(step) {
                // The server may reject the request and close before all of it is sent.
                if writer.write_all(part).await.is_err() {
                    break;
                }
                tokio::task::yield_now().await;
            }
            writer
        });
        let mut response = Vec::new();
        timeout(TIMEOUT, reader.read_to_end(&mut response)).await.expect("the connection closes").unwrap();
        drop(sending.await.unwrap());
        String::from_utf8(response)
            .unwrap()
            .split_inclusive("\r\n")
            .filter(|line| !line.starts_with("Date: "))
            .collect()
    }

    async fn status(&self, request: &str) -> u16 {
        let response = self.send(&format!("{request}Connection: close\r\n\r\n"), usize::MAX).await;
        response.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or_else(|| panic!("{response:?}"))
    }
}

const PLAINTEXT: &str = "listeners=PLAINTEXT://127.0.0.1:0";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pipelined_requests_get_ordered_responses_for_any_fragmentation() {
    let fixture = Fixture::start(&[PLAINTEXT]).await;
    let requests = "POST /a%2Fb?c=%20 HTTP/1.1\r\nHost: localhost\r\nX-One: 1\r\nContent-Length: 5\r\n\r\nhello\r\n\
                    PUT /b HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2;x=y\r\nde\r\n0\r\nTrailer: 1\r\n\r\n\
                    HEAD /c HTTP/1.1\r\nHost: localhost\r\n\r\n\
                    GET /stream HTTP/1.1\r\nHost: localhost\r\n\r\n\
                    DELETE /d HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let head = |length: usize| {
        format!(
            "HTTP/1.1 200 OK\r\nContent-Type: text/plain; charset=utf-8\r\nCache-Control: no-store\r\nX-Two: ab\r\n\
             Content-Length: {length}\r\n\r\n"
        )
    };
    let expected = [
        head(42) + "POST /a%2Fb?c=%20 1 User:ANONYMOUS [hello]",
        head(32) + "PUT /b? - User:ANONYMOUS [abcde]",
        head(28),
        "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nCache-Control: no-store\r\nTransfer-Encoding: chunked\r\n\r\n\
         4\r\none,\r\n3\r\ntwo\r\n0\r\n\r\n"
            .to_owned(),
        head(30).replace("Content-Length", "Connection: close\r\nContent-Length") + "DELETE /d? - User:ANONYMOUS []",
    ];
    for step in [1, 7, usize::MAX] {
        assert_eq!(fixture.send(requests, step).await, expected.concat(), "{step} bytes at a time");
    }
    let old = fixture.send("GET /stream HTTP/1.0\r\n\r\n", usize::MAX).await;
    assert!(old.ends_with("\r\n\r\none,two") && !old.contains("chunked"), "{old}");
    let torn = fixture.send("GET /torn HTTP/1.1\r\nHost: localhost\r\n\r\n", usize::MAX).await;
    assert!(torn.ends_with("4\r\none,\r\n3\r\ntwo\r\n"), "the client can detect the truncation: {torn}");
    let body = "x".repeat(BODY_MAX_BYTES);
    let large = format!(
        "PUT / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {BODY_MAX_BYTES}\r\n\r\n{body}"
    );
    assert!(fixture.send(&large, usize::MAX).await.ends_with(&format!("[{body}]")));
    let shared = &fixture.server.shared;
    assert_eq!([&shared.request_budget, &shared.response_budget].map(|budget| budget.used_bytes()), [0, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_request_gets_an_error_status_and_closes_the_connection() {
    let fixture = Fixture::start(&[PLAINTEXT]).await;
    let long = "x".repeat(BODY_MAX_BYTES + 1);
    for (request, status) in [
        (format!("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{long}", long.len()), 413),
        (format!("POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n{:x}\r\n{long}\r\n0\r\n\r\n", long.len()), 413),
        ("POST /bodiless HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx".to_owned(), 413),
        ("POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nxGET / HTTP/1.1\r\nHost: localhost\r\n\r\n".to_owned(), 400),
        ("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nx".to_owned(), 400),
        ("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n".to_owned(), 400),
        ("POST /guarded HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx".to_owned(), 415),
        ("GET /guarded HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n\r\n".to_owned(), 403),
    ] {
        let response = fixture.send(&request, usize::MAX).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{status}: {response}");
        assert_eq!(response.matches("HTTP/1.1 ").count(), 1, "later bytes are not parsed as a request: {response}");
        assert!(response.contains("Connection: close"), "{response}");
    }
}

/// Sends inputs that have been used for request smuggling, and expects each to be rejected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ambiguous_framing_is_rejected_anywhere_on_a_connection() {
    let fixture = Fixture::start(&[PLAINTEXT]).await;
    // Valid requests whose bodies look like headers, and end in the middle of a line.
    let sized = "PUT / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 20\r\n\r\n\nContent-Length: 1\nx";
    let chunked =
        "PUT / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n12\r\nContent-Length: 1\n\r\n0\r\n\r\n";
    for (fields, expected) in [
        ("no colon", 400),
        ("Content-Length : 1", 400),
        ("A: b\r\n Content-Length: 1", 400),
        ("A: b\rContent-Length: 1", 400),
        ("A: b\0", 400),
        ("Host: a\r\nhost: a", 400),
        ("Content-Length: 1\ncontent-LENGTH: 1", 400),
        ("Content-Length: 1, 1", 400),
        ("Content-Length: +1", 400),
        ("Content-Length:", 400),
        ("Content-Length: 99999999999999999999", 400),
        ("Content-Length: 1\r\nTransfer-Encoding: chunked", 400),
        ("Transfer-Encoding: chunked\r\nContent-Length: 1", 400),
        ("Transfer-Encoding: chunked\r\nTransfer-Encoding: identity", 400),
        ("Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked", 400),
        ("Transfer-Encoding: gzip, chunked", 501),
        ("Transfer-Encoding: \u{b}chunked", 400),
        ("Expect: money", 417),
    ] {
        let requests = format!(
            "{sized}{chunked}{sized}POST / HTTP/1.1\r\nHost: localhost\r\n{fields}\r\n\r\n0\r\n\r\nGET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
        );
        for step in [3, usize::MAX] {
            let response = fixture.send(&requests, step).await;
            let statuses: Vec<u16> =
                response.split("HTTP/1.1 ").skip(1).map(|rest| rest[..3].parse().unwrap()).collect();
            assert_eq!(statuses, [200, 200, 200, expected], "{fields:?}");
        }
    }
    assert_eq!(fixture.status("POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n").await, 400);
    assert_eq!(
        fixture.status(&format!("GET / HTTP/1.1\r\nHost: localhost\r\nCookie: {}\r\n", "x".repeat(15 << 10))).await,
        200
    );
    assert_eq!(
        fixture.status(&format!("GET / HTTP/1.1\r\nHost: localhost\r\nCookie: {}\r\n", "x".repeat(16 << 10))).await,
        431
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn latin_1_headers_and_a_half_closed_connection_are_served() {
    let fixture = Fixture::start(&[PLAINTEXT]).await;
    let mut stream = fixture.connect().await;
    let requests = b"GET /stream HTTP/1.1\r\nHost: localhost\r\n\r\nGET / HTTP/1.1\r\nHost: localhost\r\nCookie: a=\xe9\r\nX-One: caf\xe9\r\n\r\n";
    stream.write_all(requests).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut response = String::new();
    timeout(TIMEOUT, stream.read_to_string(&mut response)).await.unwrap().unwrap();
    assert!(response.contains("two\r\n0\r\n") && response.ends_with("GET /? café User:ANONYMOUS []"), "{response}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_a_route_fails_only_its_request() {
    let fixture = Fixture::start(&[PLAINTEXT]).await;
    let response =
        fixture.send("GET /panic HTTP/1.1\r\nHost: localhost\r\n\r\nGET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", usize::MAX).await;
    assert!(response.starts_with("HTTP/1.1 500 ") && response.contains("HTTP/1.1 200 "), "{response}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_reader_is_evicted_to_free_response_memory() {
    let fixture = Fixture::start(&[PLAINTEXT]).await;
    let request = "GET /large HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let mut stalled = fixture.connect().await;
    stalled.write_all(request.as_bytes()).await.unwrap();
    timeout(TIMEOUT, stalled.read_u8()).await.unwrap().unwrap();
    assert_eq!(fixture.status("GET / HTTP/1.1\r\nHost: localhost\r\n").await, 200);
    assert!(fixture.send(request, usize::MAX).await.len() > LARGE_BYTES);
    let mut received = Vec::new();
    let _ = timeout(TIMEOUT, stalled.read_to_end(&mut received)).await.unwrap();
    assert!(received.len() < LARGE_BYTES, "both responses were in memory at once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expect_100_continue_is_honored() {
    let fixture = Fixture::start(&[PLAINTEXT]).await;
    let mut stream = fixture.connect().await;
    stream
        .write_all(b"POST / HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n")
        .await
        .unwrap();
    let mut interim = [0; 25];
    timeout(TIMEOUT, stream.read_exact(&mut interim)).await.unwrap().unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"hello").await.unwrap();
    let mut response = vec![0; 15];
    timeout(TIMEOUT, stream.read_exact(&mut response)).await.unwrap().unwrap();
    assert_eq!(response, b"HTTP/1.1 200 OK");
    // The server sends no 100 Continue for a body that it rejects.
    let rejected = fixture
        .send("POST / HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 100001\r\n\r\n", 100)
        .await;
    assert!(rejected.starts_with("HTTP/1.1 413 "), "{rejected}");
}

/// Returns a Basic `Authorization` header line.
fn basic(user: &str, password: &str) -> String {
    format!("Authorization: Basic {}\r\n", base64::encode(format!("{user}:{password}").as_bytes()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn basic_auth_uses_the_same_accounts_as_sasl() {
    let fixture = Fixture::start(&["listeners=SASL_PLAINTEXT://127.0.0.1:0", "ottla.users=alice:a-secret"]).await;
    let challenge =
        fixture.send("GET /login HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", usize::MAX).await;
    assert!(
        challenge.starts_with("HTTP/1.1 401 ") && challenge.contains("\r\nWww-Authenticate: Basic realm="),
        "{challenge}"
    );
    assert_eq!(fixture.status("GET / HTTP/1.1\r\nHost: localhost\r\n").await, 200, "no credentials are required");
    assert_eq!(
        fixture.status(&format!("GET /login HTTP/1.1\r\nHost: localhost\r\n{}", basic("alice", "guess"))).await,
        401
    );
    assert_eq!(
        fixture.status(&format!("GET /cluster HTTP/1.1\r\nHost: localhost\r\n{}", basic("alice", "a-secret"))).await,
        200
    );

    let cluster = fixture.running.broker().cluster();
    let store = async |password: &str| {
        let credential = security::ScramCredential::from_password(
            security::Mechanism::ScramSha512,
            &security::Secret::new(password),
            password.as_bytes().to_vec(),
            4096,
        );
        let security::ScramCredential { salt, stored_key, server_key, iterations } = credential;
        let stored = state::cluster::StoredScramCredential { salt, stored_key, server_key, iterations };
        let changes = std::collections::BTreeMap::from([(2, Some(stored))]);
        let alteration = ScramAlteration { user: "bob".to_owned(), changes };
        cluster.propose(Command::AlterScramCredentials(vec![alteration])).await.unwrap();
    };
    store("first").await;
    let get_as_bob = async |path: &str, password: &str| {
        fixture
            .send(
                &format!(
                    "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{}\r\n",
                    basic("bob", password)
                ),
                usize::MAX,
            )
            .await
    };
    for _ in 0..2 {
        assert!(get_as_bob("/login", "first").await.ends_with("GET /login? - User:bob []"));
    }
    let rejected = get_as_bob("/cluster", "first").await;
    assert!(
        rejected.starts_with("HTTP/1.1 403 ") && rejected.contains("User:bob lacks the DESCRIBE permission"),
        "{rejected}"
    );
    store("second").await;
    assert!(get_as_bob("/login", "first").await.starts_with("HTTP/1.1 401 "), "the old password is no longer accepted");
    assert!(get_as_bob("/login", "second").await.starts_with("HTTP/1.1 200 "));
}

/// Twice the HTTP listener's smallest connection limit.
const FLOOD_CONNECTIONS: usize = 2 * *super::CONNECTIONS_RANGE.start();

/// Floods the listener with connections that stall on a partial head, a partial body, a wrong password or an endless
/// response. A new client must still be served.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_or_password_guessing_clients_do_not_block_others() {
    let fixture = Fixture::start(&["listeners=SASL_PLAINTEXT://127.0.0.1:0", "ottla.users=alice:a-secret"]).await;
    let guess = format!("GET /login HTTP/1.1\r\nHost: localhost\r\n{}\r\n", basic("alice", "guess"));
    for partial in [
        "",
        "GET /",
        "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\nx",
        &guess,
        "GET /endless HTTP/1.1\r\nHost: localhost\r\n\r\n",
    ] {
        let mut connections = Vec::new();
        for _ in 0..FLOOD_CONNECTIONS {
            let mut stream = timeout(TIMEOUT, fixture.connect()).await.unwrap();
            // Ignore write errors: the server may already have closed this connection to stay within its connection
            // limit.
            let _ = stream.write_all(partial.as_bytes()).await;
            connections.push(stream);
        }
        let response = timeout(
            TIMEOUT,
            fixture.send("GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", usize::MAX),
        )
        .await;
        assert!(response.unwrap().starts_with("HTTP/1.1 200 "), "{partial}");
        assert!(connections.len() == FLOOD_CONNECTIONS);
    }
}

/// Runs the HTTP fuzz target's checks on 10,000 random mutations of its seed inputs.
#[test]
fn mutated_requests_are_framed_unambiguously() {
    let (mut random, seeds) = (fastrand::Rng::with_seed(11), fuzzed::seeds());
    assert_eq!(seeds.iter().map(|seed| fuzzed::check(seed)).collect::<Vec<_>>(), [1, 1, 2, 2, 1]);
    let mut parsed = 0;
    for round in 0..10_000 {
        let mut bytes = seeds[round % seeds.len()].clone();
        for _ in 0..random.usize(1..4) {
            let (at, byte) = (random.usize(..bytes.len()), *random.choice(b"\r\n\0 :;,0a/?#\xc3").unwrap());
            match random.u8(..3) {
                0 => bytes[at] = byte,
                1 => bytes.insert(at, byte),
                _ => drop(bytes.remove(at)),
            }
        }
        parsed += usize::from(fuzzed::check(&bytes) > 0);
    }
    assert!((250..9_750).contains(&parsed), "{parsed}");
}
