//! Tests `Bucket` against directories and loopback servers. No test contacts a cloud or a metadata address.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod contract;
mod credentials;
mod faults;
mod https;
mod providers;
mod real_store;

use std::fmt::Debug;
use std::sync::mpsc::{Receiver, channel};

use bucket::{Bucket, BucketError, ErrorKind};
use test_support::fake_s3::FakeS3;
use test_support::mock_http::{MockServer, Request, Response};

/// Opens `url` with the fake's static keys and `variables`.
fn open(url: &str, variables: &[(&str, &str)]) -> Bucket {
    Bucket::open_with(url, &[&FakeS3::ENVIRONMENT, variables].concat()).unwrap()
}

fn url(scheme: &str, server: &MockServer) -> String {
    format!("{scheme}://name/p?endpoint=http://{}", server.address)
}

/// Starts a server that records its requests.
fn recording(handler: fn(&Request) -> Response) -> (MockServer, Receiver<Request>) {
    let (sender, requests) = channel();
    let server = MockServer::start(move |request| {
        let response = handler(&request);
        let _ = sender.send(request);
        response
    });
    (server, requests)
}

fn accept_put(_: &Request) -> Response {
    Response::new(200, &[("ETag", "0")], "")
}

async fn put(bucket: &Bucket, key: &str) -> Result<(), BucketError> {
    bucket.put(key, vec!["01234".into(), "".into(), "56789".into()]).await
}

async fn keys(bucket: &Bucket, directory: &str) -> Result<Vec<String>, BucketError> {
    let mut keys = Vec::new();
    bucket.list(directory, &mut |object| keys.push(object.key)).await?;
    keys.sort();
    Ok(keys)
}

#[track_caller]
fn assert_fails<T: Debug>(result: Result<T, BucketError>, kind: ErrorKind, fragment: &str) {
    let error = result.unwrap_err();
    println!("{error}");
    assert!(error.kind == kind && error.message.contains(fragment), "{error:?}");
    assert!(!error.message.contains(['\n', '<']) && !error.message.contains("hunter2"), "{error:?}");
}

async fn assert_all_operations_fail(bucket: &Bucket, kind: ErrorKind, fragment: &str) {
    assert_fails(put(bucket, "a").await, kind, fragment);
    assert_fails(bucket.get("a", 0..1).await, kind, fragment);
    assert_fails(keys(bucket, "").await, kind, fragment);
    assert_fails(bucket.delete(vec!["a".into()]).await, kind, fragment);
}
