//! Resumes dead-letter writes after a restart, a failover or a failure, also for a group without members.
//!
//! A leader loads a share partition only on demand, so the share coordinators, which have the saved state, remind it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cluster::LatencyClass;
use coordinators::share::SharePartitionKey;
use futures_util::future::BoxFuture;
use protocol::messages::resume_dead_letters::ResumeDeadLettersRequest;
use state::cluster::{Image, SHARE_STATE_TOPIC};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::super::registry::SharePartitions;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Sleeps until share groups are used, and then checks this broker's share coordinators periodically until `stop` changes.
pub fn resume_dead_letters(registry: Arc<SharePartitions>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut images = registry.cluster.applied_images();
        let work = async {
            while images.wait_for(|image| image.topic(SHARE_STATE_TOPIC).is_some()).await.is_ok() {
                Box::pin(remind_leaders(&registry)).await;
                registry.dead_letters.forget_unconfigured(&registry.cluster.image());
                sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            () = work => {}
            _ = stop.changed() => {}
        }
    })
}

/// Errors are ignored, because the next check repeats every reminder that is still needed.
async fn remind_leaders(registry: &Arc<SharePartitions>) {
    let (cluster, mut unreachable) = (&registry.cluster, BTreeSet::new());
    for key in registry.coordinators.list_archiving().await {
        let SharePartitionKey { topic_id, partition, .. } = key;
        let leader = |image: &Image| Some(image.topic_by_id(topic_id)?.partition(partition)?.leader);
        match leader(&cluster.image()) {
            Some(broker_id) if broker_id == cluster.node_id() => _ = registry.resume(key),
            Some(broker_id) if !unreachable.contains(&broker_id) => {
                let request = ResumeDeadLettersRequest { group_id: key.group_id, topic_id, partition };
                let is_leader = |image: &Image| leader(image) == Some(broker_id);
                let sent = cluster.send_to_peer(broker_id, LatencyClass::Immediate, &request, is_leader);
                if !matches!(timeout(CHECK_INTERVAL, sent).await, Ok(Ok(_))) {
                    unreachable.insert(broker_id);
                }
            }
            _ => {}
        }
    }
}
