//! Tests client metrics subscriptions that only another release can have stored.

use std::collections::BTreeMap;

use broker::start;
use config::{ConfigInput, ConfigSource};
use state::cluster::{Command, ConfigAlteration, ConfigChange, ConfigResource};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_client_metrics_config_is_counted() {
    let dir = tempfile::tempdir().unwrap();
    let set = vec![
        format!("log.dirs={}", dir.path().display()),
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
        "ottla.http.listener=none".to_owned(),
    ];
    let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
    let running = start(source).await.unwrap();
    let cluster = running.broker().cluster();
    let invalid_subscriptions = &cluster.telemetry().invalid_subscriptions;
    assert_eq!(invalid_subscriptions.get(), 0);
    // Propose an invalid interval directly. Request handlers reject it, but another release may have stored it.
    let configs = BTreeMap::from([("interval.ms".to_owned(), "soon".to_owned())]);
    let resource = ConfigResource::ClientMetrics("broken".to_owned());
    let alteration = ConfigAlteration { resource, change: ConfigChange::Replace(configs) };
    cluster.propose(Command::AlterConfigs(vec![alteration])).await.unwrap();
    assert_eq!(invalid_subscriptions.get(), 1);
    running.stop().await.unwrap();
}
