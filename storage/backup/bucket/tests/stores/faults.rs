//! Failing, slow and misconfigured stores.

use std::time::{Duration, Instant};

use bytes::Bytes;
use test_support::fake_s3::{Mode, error};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::sleep;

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

#[tokio::test]
async fn a_slow_transfer_may_take_many_timeouts_but_a_trickle_may_not() {
    const SIZE_BYTES: usize = 4 << 20;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    socket2::SockRef::from(&listener).set_recv_buffer_size(64 << 10).unwrap();
    let url = format!("s3://name?endpoint=http://{}&timeout.ms=1000", listener.local_addr().unwrap());
    let (bucket, started) = (open(&url, &[("AWS_UNSIGNED_PAYLOAD", "true")]), Instant::now());
    let receive_slowly = async {
        let (mut socket, mut buffer) = (listener.accept().await.unwrap().0, vec![0; 64 << 10]);
        // The payload's only nonzero byte is its last.
        while let count = socket.read(&mut buffer).await.unwrap()
            && buffer[count - 1] != u8::MAX
        {
            sleep(Duration::from_micros(count as u64 * 3 / 5)).await; // the link's speed
        }
        socket
            .write_all(b"HTTP/1.1 200 OK\r\nETag: 0\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
            .await
            .unwrap();
    };
    let parts = vec![vec![0; SIZE_BYTES].into(), vec![u8::MAX].into()];
    tokio::join!(bucket.put("a", parts), receive_slowly).0.unwrap();
    assert!(started.elapsed() > Duration::from_secs(2) && bucket.request_counts().puts == 1);

    let trickle = async {
        let mut socket = listener.accept().await.unwrap().0;
        socket
            .write_all(b"HTTP/1.1 206 OK\r\nContent-Length: 999\r\nContent-Range: bytes 0-998/999\r\n\r\n")
            .await
            .unwrap();
        while socket.write_all(b"0").await.is_ok() {
            sleep(Duration::from_millis(50)).await; // the link's speed
        }
    };
    assert_fails(tokio::join!(bucket.get("a", 0..999), trickle).0, ErrorKind::Unavailable, "timed out");
}

#[tokio::test]
async fn a_checksum_is_sent_once_the_store_has_demanded_one() {
    let (server, requests) = recording(|request| match request.header("x-amz-checksum-sha256") {
        None if request.path.ends_with("locked") => error(400, "InvalidRequest"),
        _ => accept_put(request),
    });
    let bucket = open(&url("s3", &server), &[]);
    for key in ["a", "locked", "b"] {
        put(&bucket, key).await.unwrap();
    }
    let checksums: Vec<_> =
        requests.try_iter().map(|request| request.header("x-amz-checksum-sha256").map(str::to_owned)).collect();
    let expected = Some("hNiYd/DUBB77a/kaFvAkjy/Vc+avBcGflr7bn4gveII=".to_owned());
    assert_eq!(checksums, [None, None, expected.clone(), expected]);
}

#[tokio::test]
async fn a_selective_deletion_lists_each_page_once_and_a_read_only_handle_changes_nothing() {
    let store = FakeS3::start(0);
    (0..1000).for_each(|index| store.set_object(&format!("p/d/{index}"), Vec::new()));
    let bucket = open(&store.url("p"), &[]);
    bucket.delete_where("d", &mut |object| !object.key.ends_with('7')).await.unwrap();
    assert_eq!((store.keys().len(), bucket.request_counts().lists), (100, 10));

    let bucket = bucket.into_read_only();
    assert_fails(put(&bucket, "a").await, ErrorKind::Config, "reading only");
    assert_fails(bucket.delete_where("d", &mut |_| true).await, ErrorKind::Config, "reading only");
    assert_eq!(keys(&bucket, "").await.unwrap().len(), 100);
}
