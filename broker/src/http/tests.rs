//! Tests of a loopback HTTP listener with a real broker and routes that echo their requests.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use security::base64;
use state::acl::Operation;
use state::cluster::{Command, ScramAlteration};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::response::Response;
use super::routes::{Answering, Guard, Pool, Request, Right, Routes, Terms};
use super::{HttpServer, fuzzed, serve};
use crate::config::{ConfigInput, ConfigSource};
use crate::health::{Health, Phase};
use crate::start::RunningBroker;

const BODY_MAX_BYTES: usize = 100_000;
/// More than the budget for responses, and more than the socket buffers take.
const LARGE_BYTES: usize = 16 << 20;
const MEMORY_BYTES: u64 = 32 << 20;
/// A timeout that no passing test reaches.
const LONG: Duration = Duration::from_secs(20);

/// Routes that echo the request.
struct Echo;

impl Routes for Echo {
    fn terms(&self, _method: &str, path: &str, _query: &str) -> Terms {
        let right = match path {
            "/login" => Right::Login,
            "/cluster" => Right::Cluster(Operation::Describe),
            _ => Right::Open,
        };
        let guard = if path == "/guarded" { Guard::ALL } else { Guard::NONE };
        let body_max_bytes = if path == "/bodiless" { 0 } else { BODY_MAX_BYTES };
        Terms { right, guard, body_max_bytes, pool: (path == "/endless").then_some(Pool::Console) }
    }

    fn answer(&self, request: Request) -> Answering<'_> {
        Box::pin(async move {
            if request.path() == "/endless" {
                std::future::pending::<()>().await;
            }
            assert!(request.path() != "/panic", "planned");
            if request.path() == "/large" {
                return Response::text(200, vec![b'x'; LARGE_BYTES]);
            }
            if ["/stream", "/torn"].contains(&request.path()) {
                let (sender, chunks) = mpsc::channel(1);
                let (done, is_whole) = oneshot::channel();
                tokio::spawn(async move {
                    for part in ["one,", "", "two"] {
                        let _ = sender.send(Bytes::from(part)).await;
                    }
                    if request.path() == "/stream" {
                        let _ = done.send(());
                    }
                });
                return Response::stream("text/plain", chunks).whole_if(is_whole);
            }
            let said = format!(
                "{} {}?{} {} {} [{}]",
                request.method(),
                request.path(),
                request.query(),
                request.header("x-one").unwrap_or("-"),
                request.client.principal,
                String::from_utf8_lossy(&request.body)
            );
            Response::text(200, said).with("X-Two", "a\r\nb")
        })
    }
}

struct Rig {
    running: RunningBroker,
    server: HttpServer,
    _dir: TempDir,
}

impl Rig {
    async fn start(settings: &[&str]) -> Rig {
        let dir = tempfile::tempdir().unwrap();
        let usual = ["ottla.http.listener=127.0.0.1:0", &format!("log.dirs={}", dir.path().display())];
        let set = usual.iter().chain(settings).map(|text| (*text).to_owned()).collect();
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        let running = crate::start::start(source).await.unwrap();
        let health = Health::new();
        health.watch(running.inside());
        health.enter(Phase::Running);
        let config = Arc::clone(&running.inside().config());
        let certificates = running.inside().logins().certificates();
        let server = serve(config.http.as_ref().unwrap(), Echo, &health, certificates, MEMORY_BYTES).unwrap().unwrap();
        Rig { running, server, _dir: dir }
    }

    async fn connect(&self) -> TcpStream {
        let address: SocketAddr = self.server.address();
        TcpStream::connect(address).await.unwrap()
    }

    /// Sends `request` in chunks of `step` bytes, and returns everything received until the server closes the
    /// connection.
    async fn ask(&self, request: &str, step: usize) -> String {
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
        let mut answer = Vec::new();
        timeout(LONG, reader.read_to_end(&mut answer)).await.expect("an end").unwrap();
        drop(sending.await.unwrap());
        String::from_utf8(answer).unwrap()
    }

    async fn status(&self, request: &str) -> u16 {
        let answer = self.ask(&format!("{request}Connection: close\r\n\r\n"), usize::MAX).await;
        answer.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or_else(|| panic!("{answer:?}"))
    }
}

const PLAINTEXT: &str = "listeners=PLAINTEXT://127.0.0.1:0";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_are_answered_in_order_however_they_arrive() {
    let rig = Rig::start(&[PLAINTEXT]).await;
    let requests = "POST /a%2Fb?c=%20 HTTP/1.1\r\nX-One: 1\r\nContent-Length: 5\r\n\r\nhello\r\n\
                    PUT /b HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2;x=y\r\nde\r\n0\r\nTrailer: 1\r\n\r\n\
                    HEAD /c HTTP/1.1\r\n\r\n\
                    GET /stream HTTP/1.1\r\n\r\n\
                    DELETE /d HTTP/1.1\r\nConnection: close\r\n\r\n";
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
        assert_eq!(rig.ask(requests, step).await, expected.concat(), "{step} bytes at a time");
    }
    let old = rig.ask("GET /stream HTTP/1.0\r\n\r\n", usize::MAX).await;
    assert!(old.ends_with("\r\n\r\none,two") && !old.contains("chunked"), "{old}");
    let torn = rig.ask("GET /torn HTTP/1.1\r\n\r\n", usize::MAX).await;
    assert!(torn.ends_with("4\r\none,\r\n3\r\ntwo\r\n"), "who gets a part of it sees that: {torn}");
    let body = "x".repeat(BODY_MAX_BYTES);
    let large = format!("PUT / HTTP/1.1\r\nConnection: close\r\nContent-Length: {BODY_MAX_BYTES}\r\n\r\n{body}");
    assert!(rig.ask(&large, usize::MAX).await.ends_with(&format!("[{body}]")));
    let site = &rig.server.site;
    assert_eq!([&site.request_budget, &site.response_budget].map(|budget| budget.used_bytes()), [0, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_refused_ends_the_connection_with_a_reason() {
    let rig = Rig::start(&[PLAINTEXT]).await;
    let long = "x".repeat(BODY_MAX_BYTES + 1);
    for (request, status) in [
        (format!("POST / HTTP/1.1\r\nContent-Length: {}\r\n\r\n{long}", long.len()), 413),
        (format!("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n{:x}\r\n{long}\r\n0\r\n\r\n", long.len()), 413),
        ("POST /bodiless HTTP/1.1\r\nContent-Length: 1\r\n\r\nx".to_owned(), 413),
        ("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nxGET / HTTP/1.1\r\n\r\n".to_owned(), 400),
        ("POST / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nx".to_owned(), 400),
        ("POST / HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n".to_owned(), 400),
        ("POST /guarded HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx".to_owned(), 415),
        ("GET /guarded HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n\r\n".to_owned(), 403),
    ] {
        let answer = rig.ask(&request, usize::MAX).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{status}: {answer}");
        assert_eq!(answer.matches("HTTP/1.1 ").count(), 1, "nothing behind it is a request: {answer}");
        assert!(answer.contains("Connection: close"), "{answer}");
    }
}

/// Each of these inputs has been used for request smuggling.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ambiguous_framing_is_refused_anywhere_on_a_connection() {
    let rig = Rig::start(&[PLAINTEXT]).await;
    // Valid requests whose bodies look like headers, and end in the middle of a line.
    let sized = "PUT / HTTP/1.1\r\nContent-Length: 20\r\n\r\n\nContent-Length: 1\nx";
    let chunked = "PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n12\r\nContent-Length: 1\n\r\n0\r\n\r\n";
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
        let requests =
            format!("{sized}{chunked}{sized}POST / HTTP/1.1\r\n{fields}\r\n\r\n0\r\n\r\nGET / HTTP/1.1\r\n\r\n");
        for step in [3, usize::MAX] {
            let answer = rig.ask(&requests, step).await;
            let statuses: Vec<u16> = answer.split("HTTP/1.1 ").skip(1).map(|rest| rest[..3].parse().unwrap()).collect();
            assert_eq!(statuses, [200, 200, 200, expected], "{fields:?}");
        }
    }
    assert_eq!(rig.status("POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n").await, 400);
    assert_eq!(rig.status(&format!("GET / HTTP/1.1\r\nCookie: {}\r\n", "x".repeat(15 << 10))).await, 200);
    assert_eq!(rig.status(&format!("GET / HTTP/1.1\r\nCookie: {}\r\n", "x".repeat(16 << 10))).await, 431);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn latin_1_headers_and_a_half_closed_connection_are_served() {
    let rig = Rig::start(&[PLAINTEXT]).await;
    let mut stream = rig.connect().await;
    let requests = b"GET /stream HTTP/1.1\r\n\r\nGET / HTTP/1.1\r\nCookie: a=\xe9\r\nX-One: caf\xe9\r\n\r\n";
    stream.write_all(requests).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut answer = String::new();
    timeout(LONG, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    assert!(answer.contains("two\r\n0\r\n") && answer.ends_with("GET /? café User:ANONYMOUS []"), "{answer}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_a_route_fails_only_its_request() {
    let rig = Rig::start(&[PLAINTEXT]).await;
    let answer = rig.ask("GET /panic HTTP/1.1\r\n\r\nGET / HTTP/1.1\r\nConnection: close\r\n\r\n", usize::MAX).await;
    assert!(answer.starts_with("HTTP/1.1 500 ") && answer.contains("HTTP/1.1 200 "), "{answer}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_reader_gives_up_its_response_memory_to_the_next_request() {
    let rig = Rig::start(&[PLAINTEXT]).await;
    let request = "GET /large HTTP/1.1\r\nConnection: close\r\n\r\n";
    let mut stalled = rig.connect().await;
    stalled.write_all(request.as_bytes()).await.unwrap();
    timeout(LONG, stalled.read_u8()).await.unwrap().unwrap();
    assert_eq!(rig.status("GET / HTTP/1.1\r\n").await, 200);
    assert!(rig.ask(request, usize::MAX).await.len() > LARGE_BYTES);
    let mut received = Vec::new();
    let _ = timeout(LONG, stalled.read_to_end(&mut received)).await.unwrap();
    assert!(received.len() < LARGE_BYTES, "both responses were in memory at once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_asks_first_is_told_to_go_on() {
    let rig = Rig::start(&[PLAINTEXT]).await;
    let mut stream = rig.connect().await;
    stream.write_all(b"POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n").await.unwrap();
    let mut told = [0; 25];
    timeout(LONG, stream.read_exact(&mut told)).await.unwrap().unwrap();
    assert_eq!(&told, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"hello").await.unwrap();
    let mut answer = vec![0; 15];
    timeout(LONG, stream.read_exact(&mut answer)).await.unwrap().unwrap();
    assert_eq!(answer, b"HTTP/1.1 200 OK");
    // The server sends no 100 Continue for a body that it rejects.
    let refused = rig.ask("POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 100001\r\n\r\n", 100).await;
    assert!(refused.starts_with("HTTP/1.1 413 "), "{refused}");
}

/// Returns a Basic `Authorization` header line.
fn basic(user: &str, password: &str) -> String {
    format!("Authorization: Basic {}\r\n", base64::encode(format!("{user}:{password}").as_bytes()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_has_to_log_in_does_so_as_kafkas_clients_do() {
    let rig = Rig::start(&["listeners=SASL_PLAINTEXT://127.0.0.1:0", "ottla.users=alice:a-secret"]).await;
    let asked = rig.ask("GET /login HTTP/1.1\r\nConnection: close\r\n\r\n", usize::MAX).await;
    assert!(asked.starts_with("HTTP/1.1 401 ") && asked.contains("\r\nWww-Authenticate: Basic realm="), "{asked}");
    assert_eq!(rig.status("GET / HTTP/1.1\r\n").await, 200, "nobody is asked for it");
    assert_eq!(rig.status(&format!("GET /login HTTP/1.1\r\n{}", basic("alice", "guess"))).await, 401);
    assert_eq!(rig.status(&format!("GET /cluster HTTP/1.1\r\n{}", basic("alice", "a-secret"))).await, 200);

    let cluster = rig.running.inside().cluster();
    let store = async |password: &str| {
        let credential = security::ScramCredential::from_password(
            security::Mechanism::ScramSha512,
            &security::Secret::new(password),
            password.as_bytes().to_vec(),
            4096,
        );
        let security::ScramCredential { salt, stored_key, server_key, iterations } = credential;
        let stored = state::cluster::StoredScram { salt, stored_key, server_key, iterations };
        let changes = std::collections::BTreeMap::from([(2, Some(stored))]);
        let alteration = ScramAlteration { user: "bob".to_owned(), changes };
        cluster.propose(Command::AlterScramCredentials(vec![alteration])).await.unwrap();
    };
    store("first").await;
    let ask = async |path: &str, password: &str| {
        rig.ask(&format!("GET {path} HTTP/1.1\r\nConnection: close\r\n{}\r\n", basic("bob", password)), usize::MAX)
            .await
    };
    for _ in 0..2 {
        assert!(ask("/login", "first").await.ends_with("GET /login? - User:bob []"));
    }
    let refused = ask("/cluster", "first").await;
    assert!(
        refused.starts_with("HTTP/1.1 403 ") && refused.contains("User:bob lacks the DESCRIBE permission"),
        "{refused}"
    );
    store("second").await;
    assert!(ask("/login", "first").await.starts_with("HTTP/1.1 401 "), "what was right once is forgotten");
    assert!(ask("/login", "second").await.starts_with("HTTP/1.1 200 "));
}

/// Twice the connection limit.
const CROWD: usize = 2 * *super::CONNECTIONS_RANGE.start();

/// Without eviction, clients could hold their slots indefinitely with a partial head, a partial body, a wrong password
/// or an endless response.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_is_slow_or_guesses_keeps_nobody_out() {
    let rig = Rig::start(&["listeners=SASL_PLAINTEXT://127.0.0.1:0", "ottla.users=alice:a-secret"]).await;
    let guess = format!("GET /login HTTP/1.1\r\n{}\r\n", basic("alice", "guess"));
    for begun in ["", "GET /", "POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\nx", &guess, "GET /endless HTTP/1.1\r\n\r\n"]
    {
        let mut crowd = Vec::new();
        for _ in 0..CROWD {
            let mut stream = timeout(LONG, rig.connect()).await.unwrap();
            // The connection may already have been evicted.
            let _ = stream.write_all(begun.as_bytes()).await;
            crowd.push(stream);
        }
        let answer = timeout(LONG, rig.ask("GET / HTTP/1.1\r\nConnection: close\r\n\r\n", usize::MAX)).await;
        assert!(answer.unwrap().starts_with("HTTP/1.1 200 "), "{begun}");
        assert!(crowd.len() == CROWD);
    }
}

/// A bounded run of the fuzz target.
#[test]
fn requests_that_were_changed_are_read_in_one_way() {
    let (mut random, seeds) = (fastrand::Rng::with_seed(11), fuzzed::seeds());
    assert_eq!(seeds.iter().map(|seed| fuzzed::check(seed)).collect::<Vec<_>>(), [1, 1, 2, 2, 1]);
    let mut understood = 0;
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
        understood += usize::from(fuzzed::check(&bytes) > 0);
    }
    assert!((250..9_750).contains(&understood), "{understood}");
}
