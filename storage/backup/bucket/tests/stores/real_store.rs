//! Runs against the S3 server that `tests/clients/seaweedfs/with-store` starts.

use super::*;

fn store_url() -> String {
    std::env::var("OTTLA_TEST_BUCKET").expect("run this test under tests/clients/seaweedfs/with-store")
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn a_real_store_meets_the_contract() {
    let bucket = Bucket::open(&format!("{}/contract", store_url())).unwrap();
    contract::check(&bucket).await;
    let written: Vec<String> = (0..1100).map(|index| format!("{}/{index:04}", index / 300)).collect();
    for key in &written {
        put(&bucket, key).await.unwrap();
    }
    assert_eq!(keys(&bucket, "").await.unwrap(), written);
    bucket.delete(written).await.unwrap();
    assert_eq!(keys(&bucket, "").await.unwrap(), [""; 0]);
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn a_wrong_secret_and_a_missing_bucket_are_reported() {
    let url = format!("{}?endpoint={}", store_url(), std::env::var("AWS_ENDPOINT_URL").unwrap());
    let key_id = std::env::var("AWS_ACCESS_KEY_ID").unwrap();
    let bucket =
        Bucket::open_with(&url, &[("AWS_ACCESS_KEY_ID", &key_id), ("AWS_SECRET_ACCESS_KEY", "hunter2")]).unwrap();
    assert_all_operations_fail(&bucket, ErrorKind::Denied, "SignatureDoesNotMatch").await;
    assert_fails(bucket.put("a", vec![vec![0; 16 << 20].into()]).await, ErrorKind::Denied, "SignatureDoesNotMatch");
    let missing = Bucket::open("s3://no-such-bucket").unwrap();
    assert_fails(missing.get("a", 0..1).await, ErrorKind::Config, "create the bucket");
}
