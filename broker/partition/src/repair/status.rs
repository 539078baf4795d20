//! Describes the scrubber and the repairs for the console.

use std::sync::atomic::Ordering;

use foundation::instruments::REPAIRED_REPLICAS;
use foundation::mutex::lock;
use ordered::CollectOrdered;
use serde::{Deserialize, Serialize};

use super::scrubber::SCRUB_STATS;
use crate::{PartitionKey, Partitions};

/// The most replicas that are named.
const NAMED_MAX: usize = 50;

/// The counters start at zero when the broker starts.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct RepairStatus {
    scrubber_enabled: bool,
    scrubbed_bytes: u64,
    passes: u64,
    last_pass_ms: Option<i64>,
    corruptions: u64,
    repaired: u64,
    /// The replicas that are damaged or being repaired, whether or not `replicas` names them.
    damaged: usize,
    replicas: Vec<DamagedReplica>,
}

#[derive(Deserialize, Serialize)]
struct DamagedReplica {
    topic: String,
    partition: i32,
    /// "offline", "corrupt" or "refetching".
    state: String,
}

impl RepairStatus {
    /// The name of the read-only config entry that has the status as JSON. A broker returns it only if it is requested by name.
    pub const KEY: &str = "ottla.repair.status";
}

impl Partitions {
    pub fn repair_status(&self, may_describe: impl Fn(&str) -> bool) -> RepairStatus {
        let refetching: Vec<PartitionKey> = lock(&self.repairs.refetching).iter().copied().collect();
        let mut states: std::collections::BTreeMap<_, _> =
            refetching.into_iter().map(|key| (key, "refetching")).collect_map();
        for partition in self.all() {
            states.extend((!partition.log().damage().is_empty()).then(|| (partition.key(), "corrupt")));
            states.extend(partition.is_offline().then(|| (partition.key(), "offline")));
        }
        states.extend(self.offline_replicas().into_keys().map(|key| (key, "offline")));
        let image = self.image();
        let named = states.iter().filter_map(|((topic_id, partition), state)| {
            let topic = image.topic_by_id(*topic_id).filter(|topic| may_describe(&topic.name))?;
            Some(DamagedReplica { topic: topic.name.to_string(), partition: *partition, state: (*state).to_owned() })
        });
        RepairStatus {
            scrubber_enabled: self.config().disk.scrub_bytes_per_second > 0,
            scrubbed_bytes: SCRUB_STATS.bytes.get(),
            passes: SCRUB_STATS.passes.get(),
            last_pass_ms: Some(SCRUB_STATS.completed_ms.load(Ordering::Relaxed)).filter(|ms| *ms > 0),
            corruptions: SCRUB_STATS.corruptions.get(),
            repaired: REPAIRED_REPLICAS.get(),
            damaged: states.len(),
            replicas: named.take(NAMED_MAX).collect(),
        }
    }
}
