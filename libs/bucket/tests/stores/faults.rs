//! Failing, slow and misconfigured stores.

use bytes::Bytes;
use test_support::fake_s3::{Mode, error};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

#[tokio::test]
async fn only_quick_transient_failures_are_retried() {
    let store = FakeS3::start(0);
    for (mode, timeout_ms, kind, fragment, attempts) in [
        (Mode::Down, 30_000, ErrorKind::Unavailable, "was lost", 4),
        (Mode::Hanging, 100, ErrorKind::Unavailable, "timed out", 1),
        (Mode::Denying, 30_000, ErrorKind::Denied, "403 AccessDenied", 1),
    ] {
        store.set_mode(mode);
        let bucket = open(&store.url("p").replace("ms=2000", &format!("ms={timeout_ms}")), &[]);
        assert_all_operations_fail(&bucket, kind, fragment).await;
        assert_eq!(bucket.request_counts().failures, 4 * attempts);
    }
    assert!(store.keys().is_empty());
}

async fn until_ok<T>(operation: impl AsyncFn() -> Result<T, BucketError>) -> T {
    loop {
        match operation().await {
            Ok(value) => return value,
            Err(error) => assert_eq!(error.kind, ErrorKind::Unavailable, "{error}"),
        }
    }
}

#[tokio::test]
async fn a_flaky_store_never_yields_wrong_data() {
    let seed = test_support::seeds::env_number("OTTLA_SEED").unwrap_or_else(|| fastrand::u64(..));
    println!("OTTLA_SEED={seed}");
    let store = FakeS3::start(seed);
    store.set_mode(Mode::Flaky);
    let bucket = &open(&store.url("p"), &[]);
    let writers = (0..120).map(|index| async move {
        let (key, content) = (index.to_string(), Bytes::from(vec![index; 20_000]));
        until_ok(async || bucket.put(&key, vec![content.clone()]).await).await;
        assert!(until_ok(async || bucket.get(&key, 0..30_000).await).await == content);
    });
    futures_util::future::join_all(writers).await;
    assert_eq!(until_ok(async || keys(bucket, "").await).await.len(), 120);
    assert!(bucket.request_counts().failures > 0 && store.overwritten_keys().is_empty());
    store.set_mode(Mode::Healthy);
    put(bucket, "7").await.unwrap();
    assert_eq!(store.overwritten_keys(), ["p/7"]);
}

#[tokio::test]
async fn misconfiguration_is_not_mistaken_for_a_missing_object() {
    let check = async |handler, fragment| {
        let (server, _) = recording(handler);
        assert_all_operations_fail(&open(&url("s3", &server), &[]), ErrorKind::Config, fragment).await;
    };
    check(|_| error(404, "NoSuchBucket"), "create the bucket").await;
    check(|_| Response::new(404, &[], "<html>hunter2</html>"), "endpoint").await;
    check(|_| Response::new(301, &[("x-amz-bucket-region", "eu-west-1")], ""), "set region=eu-west-1").await;
    check(|_| Response::new(200, &[], vec![0; 5 << 20]), "more data than requested").await;
}

#[tokio::test]
async fn a_web_page_is_not_an_empty_listing() {
    let (server, _) = recording(|_| Response::new(200, &[], "<html><body>Sign in</body></html>"));
    assert_fails(keys(&open(&url("s3", &server), &[]), "").await, ErrorKind::Config, "object store");
}

#[tokio::test]
async fn a_denied_key_fails_a_bulk_deletion() {
    let (server, _) = recording(|_| {
        let entry = "<Error><Key>p/a</Key><Code>AccessDenied</Code><Message>hunter2</Message></Error>";
        Response::new(200, &[], format!("<DeleteResult>{entry}</DeleteResult>"))
    });
    assert_fails(open(&url("s3", &server), &[]).delete(vec!["a".into()]).await, ErrorKind::Denied, "AccessDenied");
}

#[tokio::test]
async fn the_deadline_covers_both_bodies_and_frees_the_payload() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("s3://name?endpoint=http://{}&timeout.ms=300", listener.local_addr().unwrap());
    let bucket = open(&url, &[("AWS_UNSIGNED_PAYLOAD", "true")]);
    let stall = async {
        let mut socket = listener.accept().await.unwrap().0;
        socket.read_u8().await.unwrap();
        socket.write_all(b"HTTP/1.1 206 OK\r\nContent-Length: 2\r\nContent-Range: bytes 0-1/2\r\n\r\n0").await.unwrap();
        socket
    };
    assert_fails(tokio::join!(bucket.get("a", 0..2), stall).0, ErrorKind::Unavailable, "timed out");
    let payload = Bytes::from(vec![0; 32 << 20]);
    assert_fails(bucket.put("a", vec![payload.clone()]).await, ErrorKind::Unavailable, "timed out");
    assert!(payload.is_unique());
}

#[tokio::test]
async fn a_connection_is_reused_until_the_server_closes_it() {
    let (server, requests) = recording(|request| match request.path.as_str() {
        "/name/p/close" => accept_put(request).truncated(100),
        _ => accept_put(request),
    });
    let bucket = open(&url("s3", &server), &[]);
    for key in ["a", "close", "b"] {
        put(&bucket, key).await.unwrap();
    }
    let peers: Vec<_> = requests.try_iter().map(|request| request.peer).collect();
    assert!(peers[0] == peers[1] && peers[1] != peers[2], "{peers:?}");
}
