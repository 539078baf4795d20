//! The behavior that every kind of store must share.

use std::os::unix::fs::PermissionsExt;

use bucket::{ObjectInfo, RequestCounts};
use bytes::Bytes;

use super::*;

/// Checks an empty bucket, and leaves it empty.
pub(super) async fn check(bucket: &Bucket) {
    assert!(keys(bucket, "").await.unwrap().is_empty());
    assert_fails(bucket.get("a/b/c", 0..1).await, ErrorKind::NotFound, "does not exist");
    put(bucket, "a/b/c").await.unwrap();
    put(bucket, "a/b/c").await.unwrap();
    for (range, expected) in
        [(0..u64::MAX, "0123456789"), (4..6, "45"), (8..20, "89"), (10..11, ""), (50..60, ""), (3..3, "")]
    {
        assert_eq!(bucket.get("a/b/c", range).await.unwrap(), expected);
    }
    bucket.put("a-1/empty", Vec::new()).await.unwrap();
    assert_eq!(bucket.get("a-1/empty", 0..10).await.unwrap(), "");
    let large: Bytes = (0..9_000_000).map(|index| (index % 251) as u8).collect();
    bucket.put("large", vec![large.slice(..70_000), large.slice(70_000..)]).await.unwrap();
    assert!(bucket.get("large", 1..10_000_000).await.unwrap() == large[1..]);

    for directory in ["a", "a/", "a/b"] {
        let mut objects = Vec::new();
        bucket.list(directory, &mut |object| objects.push(object)).await.unwrap();
        assert_eq!(objects, [ObjectInfo { key: "a/b/c".into(), size_bytes: 10 }]);
    }
    assert_eq!(keys(bucket, "").await.unwrap(), ["a-1/empty", "a/b/c", "large"]);
    for key in ["", "/a", "a//b", "a/../b"] {
        assert_fails(put(bucket, key).await, ErrorKind::Config, "key is invalid");
    }
    bucket.delete(Vec::new()).await.unwrap();
    bucket.delete(["missing", "a-1/empty", "a/b/c", "large"].map(String::from).into()).await.unwrap();
    assert_eq!(keys(bucket, "").await.unwrap(), [""; 0]);
}

#[tokio::test]
async fn memory_meets_the_contract_with_send_futures() {
    tokio::spawn(async { check(&Bucket::in_memory()).await }).await.unwrap();
}

#[tokio::test]
async fn a_directory_meets_the_contract_and_is_private() {
    let parent = tempfile::tempdir().unwrap();
    let root = parent.path().join("new/bucket");
    let bucket = open(&format!("file://{}/", root.display()), &[]);
    assert!(!root.exists());
    check(&bucket).await;
    assert!(!root.join("a").exists());
    put(&bucket, "a/b").await.unwrap();
    for path in ["", "a", "a/b"] {
        assert_eq!(root.join(path).metadata().unwrap().permissions().mode() & 0o077, 0, "{path}");
    }
    assert_all_operations_fail(&open(&format!("file://{}/a/b", root.display()), &[]), ErrorKind::Config, "path").await;
}

#[tokio::test]
async fn s3_meets_the_contract_within_its_prefix() {
    let store = FakeS3::start(0);
    check(&open(&store.url(""), &[("AWS_DISABLE_BULK_DELETE", "true")])).await;
    store.set_object("x/y/", Vec::new());
    store.set_object("x/y2/a", Vec::new());
    let bucket = open(&store.url("x/y"), &[]);
    assert_eq!(bucket.to_string(), "s3://test-bucket/x/y");
    check(&bucket).await;
    assert_eq!(store.keys(), ["x/y/", "x/y2/a"]);
}

#[tokio::test]
async fn pages_and_bulk_deletions_count_as_requests() {
    let store = FakeS3::start(0);
    (0..1000).for_each(|index| store.set_object(&format!("p/{index}"), Vec::new()));
    let bucket = open(&store.url("p"), &[]);
    put(&bucket, "a").await.unwrap();
    bucket.get("a", 0..4).await.unwrap();
    bucket.delete(keys(&bucket, "").await.unwrap()).await.unwrap();
    assert!(store.keys().is_empty());
    let expected =
        RequestCounts { puts: 1, gets: 1, lists: 11, deletes: 2, failures: 0, uploaded_bytes: 10, downloaded_bytes: 4 };
    assert_eq!(bucket.request_counts(), expected);
}
