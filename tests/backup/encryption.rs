//! Client-side encryption.

use test_support::backup::{TIERED, assert_fails, await_eviction, run, try_run};
use test_support::topics::create_topic;

use crate::fixture::*;

const OLD_KEY: &str = "b2xkIGtleSBvbGQga2V5IG9sZCBrZXkgb2xkIGtleSA=";
const NEW_KEY: &str = "bmV3IGtleSBuZXcga2V5IG5ldyBrZXkgbmV3IGtleSA=";

#[tokio::test]
async fn only_the_right_keys_read_or_continue_an_encrypted_backup() {
    let ((store, url), directory) = (store(), tempfile::tempdir().unwrap());
    let [old, new, both] =
        [("old", OLD_KEY), ("new", NEW_KEY), ("both", &format!("{NEW_KEY}\n{OLD_KEY}\n"))].map(|(name, keys)| {
            std::fs::write(directory.path().join(name), keys).unwrap();
            directory.path().join(name).display().to_string()
        });
    let setting = |file: &str| format!("ottla.bucket.encryption.key.file={file}");
    let (mut broker, cluster) = start(&url, &[&setting(&old)]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "events", 0, 0..100).await;
    produce(&cluster, "orders", 0, 0..10).await;
    await_eviction(&broker, "events");
    run(&broker.address, "backup now");
    let before = store.keys();
    for key in before.iter().filter(|key| !key.contains("/generations/")) {
        let object = store.object(key).unwrap();
        let has = |text: &[u8]| object.windows(text.len()).any(|bytes| bytes == text);
        // The second is how every document starts: the block's header is followed by Zstandard's magic number.
        assert!(!has(b"00000000050000000005") && object[16..20] != [0x28, 0xb5, 0x2f, 0xfd], "{key}");
    }

    for wrong in ["", &new] {
        let log = failed_start(&url, &directory.path().join("data"), &[RESTORE, &setting(wrong)]);
        assert!(log.contains("is encrypted with key") && !log.contains(NEW_KEY), "{log}");
        let disabled = if wrong.is_empty() { "backup.encryption" } else { "" };
        broker = broker.restart_with(&[&setting(wrong), &format!("ottla.disabled.protections={disabled}")]);
        broker.await_line(&["ERROR", "is encrypted with key"]);
        assert_fails(&broker.address, "doctor --read-only", "is encrypted with key");
        assert_eq!(store.keys(), before);
    }
    assert_fails(&broker.address, "backup verify", "--encryption-key-file");

    let (broker, cluster) = connect(broker.restart_with(&[&setting(&both)])).await;
    produce(&cluster, "events", 0, 100..200).await;
    await_eviction(&broker, "events");
    run(&broker.address, "backup now");
    let verified = try_run(&broker.address, &format!("backup verify --encryption-key-file {both}"), "");
    let keys_in_use = String::from_utf8(verified.stderr).unwrap();
    assert!(verified.status.success() && keys_in_use.split(", ").count() == 2, "{keys_in_use}");

    // The old key is dropped too early.
    let broker = broker.restart_with(&[&setting(&new), FREQUENT_POINTS]);
    broker.await_line(&["ERROR", "is encrypted with key"]);
    drop(broker);
    let (_restored, cluster) = start(&url, &[RESTORE, &setting(&both)]).await;
    assert_records(&cluster, "events", 0..200).await;
    assert_records(&cluster, "orders", 0..10).await;
}
