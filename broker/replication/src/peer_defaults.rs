//! Learns the other brokers' retention defaults, so that this broker removes no records by a setting that only it has.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use config::VolumeShare;
use ordered::CollectOrdered;
use partition::{KnownDefaults, RetentionDefaults};
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use state::cluster::Image;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

const POLICY_KEY: &str = "log.cleanup.policy";
const LIMIT_KEY: &str = "ottla.log.retention.total.bytes";
const BYTES_KEY: &str = "log.retention.bytes";
/// In order of precedence, each with its unit in milliseconds.
const TIME_KEYS: [(&str, u64); 3] =
    [("log.retention.ms", 1), ("log.retention.minutes", 60_000), ("log.retention.hours", 3_600_000)];
pub(super) const BROKER_RESOURCE: i8 = 4;
const DEFAULT_SOURCE: i8 = 5;
const INTERVAL: Duration = Duration::from_secs(1);
/// How long an answer holds, unless that broker restarts or this one's defaults change.
const EQUAL_ANSWER_LIFETIME: Duration = Duration::from_secs(300);
/// Shorter, because the other broker may not have applied a change yet.
const DIFFERENT_ANSWER_LIFETIME: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

struct Answer {
    broker_epoch: i64,
    own: RetentionDefaults,
    theirs: RetentionDefaults,
    /// Whether no setting gives that broker its retention time.
    is_age_omitted: bool,
    at: Instant,
}

/// Keeps the partitions informed until `stop` changes.
pub(super) fn start(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    // Publish before any log maintenance runs.
    let mut answers = BTreeMap::new();
    publish(&cluster, &answers);
    tokio::spawn(async move {
        let ask_forever = async {
            loop {
                ask_all(&cluster, &mut answers).await;
                publish(&cluster, &answers);
                sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            () = ask_forever => {}
            _ = stop.changed() => {}
        }
    });
}

fn own_defaults(cluster: &Cluster) -> RetentionDefaults {
    let config = cluster.config();
    let topic = config.topic_config(None);
    let (compacts, age_ms, size_bytes) = (topic.compact, topic.retention_ms, topic.retention_bytes);
    RetentionDefaults { compacts, age_ms, size_bytes, total_limit: config.log_retention_total }
}

fn publish(cluster: &Cluster, answers: &BTreeMap<i32, Answer>) {
    let (image, own) = (cluster.image(), own_defaults(cluster));
    // A broker that states no retention time may have lost the setting together with its disk, so it counts as the longest.
    let stated = answers.iter().filter(|(id, _)| image.broker(**id).is_some()).map(|(_, answer)| answer.theirs.age_ms);
    let longest_ms = stated.chain([own.age_ms]).max_by_key(|age_ms| age_ms.unwrap_or(u64::MAX)).flatten();
    let others = image.brokers().filter(|broker| broker.broker_id != cluster.node_id());
    let others = others.filter_map(|broker| match answers.get(&broker.broker_id) {
        Some(answer) if answer.is_age_omitted => {
            Some((broker.broker_id, RetentionDefaults { age_ms: longest_ms, ..answer.theirs }))
        }
        Some(answer) => Some((broker.broker_id, answer.theirs)),
        // A running broker answers soon. Until then it counts as one that keeps everything.
        None => (!broker.fenced).then(|| (broker.broker_id, RetentionDefaults::default())),
    });
    cluster.partitions().set_retention_defaults(KnownDefaults { own, others: others.collect_map() });
}

async fn ask_all(cluster: &Cluster, answers: &mut BTreeMap<i32, Answer>) {
    let (image, own) = (cluster.image(), own_defaults(cluster));
    for broker in image.brokers().filter(|broker| broker.broker_id != cluster.node_id() && !broker.fenced) {
        let (broker_id, last) = (broker.broker_id, answers.get(&broker.broker_id));
        let last = last.filter(|last| (last.broker_epoch, last.own) == (broker.epoch, own));
        let lifetime =
            |last: &Answer| if last.theirs == own { EQUAL_ANSWER_LIFETIME } else { DIFFERENT_ANSWER_LIFETIME };
        if last.is_some_and(|last| last.at.elapsed() < lifetime(last)) {
            continue;
        }
        let Ok(Some((theirs, is_age_omitted))) = timeout(REQUEST_TIMEOUT, ask(cluster, &image, broker_id)).await else {
            continue;
        };
        if theirs != own && last.is_none_or(|last| last.theirs != theirs) {
            warn!(
                broker_id,
                "another broker has other retention defaults, and only those that most replicas reach remove records; give \
                 all brokers the same log.retention.*, {POLICY_KEY} and {LIMIT_KEY}"
            );
        }
        answers
            .insert(broker_id, Answer { broker_epoch: broker.epoch, own, theirs, is_age_omitted, at: Instant::now() });
    }
}

/// Returns a broker's defaults, and whether it omits the retention time.
async fn ask(cluster: &Cluster, image: &Image, broker_id: i32) -> Option<(RetentionDefaults, bool)> {
    let keys = TIME_KEYS.iter().map(|(key, _)| *key).chain([POLICY_KEY, LIMIT_KEY, BYTES_KEY]);
    let resource = DescribeConfigsResource {
        resource_type: BROKER_RESOURCE,
        resource_name: broker_id.to_string(),
        configuration_keys: Some(keys.map(str::to_owned).collect()),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = cluster.peers().connect(image, broker_id).await.ok()?.send(&request).await.ok()?;
    response.results.first().filter(|result| !result.error_code.is_error()).map(|result| {
        let value = |key: &str| result.configs.iter().find(|config| config.name == key)?.value.as_deref();
        // A negative number means no limit.
        let limit = |text: &str| text.trim().parse::<u64>().ok();
        let age = TIME_KEYS.iter().find_map(|(key, unit_ms)| Some((value(key)?, *unit_ms)));
        let mut time_configs =
            result.configs.iter().filter(|config| TIME_KEYS.iter().any(|(key, _)| *key == config.name));
        let defaults = RetentionDefaults {
            compacts: value(POLICY_KEY).is_some_and(|policy| policy.contains("compact")),
            age_ms: age.and_then(|(text, unit_ms)| Some(limit(text)?.saturating_mul(unit_ms))),
            size_bytes: value(BYTES_KEY).and_then(limit),
            total_limit: value(LIMIT_KEY).and_then(VolumeShare::parse),
        };
        (defaults, time_configs.all(|config| config.config_source == DEFAULT_SOURCE))
    })
}
