//! Raises internal topics to their configured replication factor and min ISR.
//!
//! Internal topics are created on first use with at most as many replicas as there are brokers, so a cluster that has
//! grown would otherwise keep its group offsets, transactions and schemas on one disk. Each step depends only on the
//! current metadata, so another broker, or this one after a restart, can resume the work.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use config::Roles;
use futures_util::future::BoxFuture;
use state::cluster::{
    Command, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, Image, MetadataVersion, OFFSETS_TOPIC,
    PartitionId, Reassignment, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, Topic,
};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

use super::Cluster;
use super::topic_admin::{FAULT_TOLERANT_BROKERS, SCHEMAS_REPLICATION_FACTOR};

const MIN_ISR: &str = "min.insync.replicas";
/// The delay after each proposal, so that a persistent failure does not flood the metadata log.
const BACKOFF: Duration = Duration::from_millis(200);

/// Raises the replication of internal topics until `stop` changes. Only the active broker with the lowest id proposes
/// changes.
pub fn replicate_internal_topics(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut images = cluster.applied_images();
        let work = async {
            loop {
                let image = Arc::clone(&images.borrow_and_update());
                let lowest = image.brokers().map(|broker| broker.broker_id).filter(|id| image.is_active(*id)).min();
                let may_act = lowest == Some(cluster.node_id());
                if may_act
                    && (cluster.quorum.has_node_on_probation()
                        || cluster.raise_internal_topic_replication(&image).await)
                {
                    sleep(BACKOFF).await;
                } else if images.changed().await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            () = work => {}
            _ = stop.changed() => {}
        }
    })
}

impl Cluster {
    /// Proposes more replicas or a higher min ISR for the internal topics that need them. Returns whether any topic
    /// needed a change.
    async fn raise_internal_topic_replication(self: &Arc<Self>, image: &Image) -> bool {
        let (offsets_replicas, transactions, share_state) = {
            let config = self.config();
            (config.offsets_topic_replication_factor, config.transactions_topic, config.share.state_topic)
        };
        let mut proposed = false;
        // Only the two state topics have their own min ISR. The offsets and schemas topics follow the cluster's
        // min.insync.replicas.
        for (name, replicas, min_isr) in [
            (OFFSETS_TOPIC, offsets_replicas, None),
            (TRANSACTIONS_TOPIC, transactions.replication_factor, usize::try_from(transactions.min_isr).ok()),
            (SHARE_STATE_TOPIC, share_state.replication_factor, usize::try_from(share_state.min_isr).ok()),
            (SCHEMAS_TOPIC, SCHEMAS_REPLICATION_FACTOR, None),
        ] {
            let Some(topic) = image.topic(name) else { continue };
            let replicas = usize::try_from(replicas).unwrap_or(1);
            let may_grow = !self.quorum.has_dynamic_membership() || achievable_factor(image, replicas).is_some();
            let additions = if may_grow { replica_additions(image, topic, replicas) } else { Vec::new() };
            let command = if !additions.is_empty() {
                let reason = "an internal topic needs more replicas";
                if self.require_metadata_version(MetadataVersion::V2, reason).await.is_err() {
                    // Retry, because the metadata does not change when the last controller has been upgraded.
                    return true;
                }
                info!(topic = name, partitions = additions.len(), replicas, "adding replicas to an internal topic");
                Command::AddReplicas(additions)
            } else if let Some(min_isr) = min_isr.filter(|min_isr| can_raise_min_isr(image, topic, replicas, *min_isr))
            {
                info!(topic = name, min_isr, "raising min.insync.replicas of an internal topic");
                set_min_isr(ConfigResource::Topic(name.to_owned()), min_isr)
            } else {
                continue;
            };
            if let Err(error) = self.propose(command).await {
                warn!(topic = name, %error, "failed to increase the replication factor of an internal topic; retrying");
            }
            proposed = true;
        }
        proposed
    }

    /// Publishes a broker-only node's `min.insync.replicas` as the cluster default.
    ///
    /// Kafka reads this setting on each broker, so deployments with separate controllers set it only on the brokers. In
    /// Ottla, leaders and the controller must agree on the value and read it from the metadata log.
    pub fn publish_min_isr(self: &Arc<Self>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let local_min_isr = self.config_source.get(MIN_ISR).and_then(|setting| setting.value.parse::<usize>().ok());
            let Some(local_min_isr) = local_min_isr.filter(|_| self.config().roles() == Roles::Broker) else { return };
            let image = self.image();
            let effective = image.min_insync_replicas("");
            if local_min_isr == effective {
                return;
            }
            if image.configs(&ConfigResource::DefaultBroker).is_some_and(|configs| configs.contains_key(MIN_ISR)) {
                warn!(
                    "{MIN_ISR}={local_min_isr} on this broker is overridden by the cluster-wide default {effective}; change that with \
                 kafka-configs --entity-type brokers --entity-default"
                );
                return;
            }
            match self.propose(set_min_isr(ConfigResource::DefaultBroker, local_min_isr)).await {
                Ok(_) => info!("{MIN_ISR}={local_min_isr} of this broker is now the cluster-wide default"),
                Err(error) => {
                    warn!(%error, "failed to make {MIN_ISR}={local_min_isr} the cluster-wide default; set it on the controllers")
                }
            }
        })
    }
}

fn available_brokers(image: &Image) -> impl Iterator<Item = i32> {
    image.brokers().map(|broker| broker.broker_id).filter(|id| image.is_active(*id) && image.accepts_replicas(*id))
}

/// Returns how many of the `wanted` replicas the running brokers can hold. Returns `None` if that is too few to tolerate
/// a failure: with a second replica but no third, losing either broker would stop `acks=all` writes.
pub(super) fn achievable_factor(image: &Image, wanted: usize) -> Option<usize> {
    let brokers = available_brokers(image).count();
    (brokers >= wanted.min(FAULT_TOLERANT_BROKERS)).then_some(wanted.min(brokers))
}

/// Plans additional replicas for partitions that have too few. Skips partitions that are being reassigned or have no
/// active leader.
fn replica_additions(image: &Image, topic: &Topic, replication_factor: usize) -> Vec<Reassignment> {
    let rack = |id: i32| image.broker(id).and_then(|broker| broker.rack.as_deref());
    let active: Vec<i32> = available_brokers(image).collect();
    let mut load: BTreeMap<i32, usize> = BTreeMap::new();
    for id in topic.partitions.iter().flat_map(|partition| &partition.replicas) {
        *load.entry(*id).or_default() += 1;
    }
    let mut replica_additions = Vec::new();
    for (partition, state) in (0..).zip(&topic.partitions) {
        if state.is_reassigning() || !image.is_active(state.leader) {
            continue;
        }
        let mut replicas = state.replicas.clone();
        while replicas.len() < replication_factor {
            let in_rack = |id: i32| replicas.iter().filter(|other| rack(**other) == rack(id)).count();
            let candidates = active.iter().copied().filter(|id| !replicas.contains(id));
            let Some(next) = candidates.min_by_key(|id| (in_rack(*id), load.get(id).copied())) else { break };
            *load.entry(next).or_default() += 1;
            replicas.push(next);
        }
        if replicas.len() > state.replicas.len() {
            let partition = PartitionId { topic_id: topic.id, partition };
            replica_additions.push(Reassignment { partition, replicas: Some(replicas) });
        }
    }
    replica_additions
}

/// Whether the topic's min ISR is below `min_isr` and can be raised without causing writes to be rejected: every
/// partition must have all its replicas and a large enough ISR.
fn can_raise_min_isr(image: &Image, topic: &Topic, replicas: usize, min_isr: usize) -> bool {
    image.min_insync_replicas(&topic.name) < min_isr
        && topic.partitions.iter().all(|partition| {
            !partition.is_reassigning() && partition.replicas.len() >= replicas && partition.isr.len() >= min_isr
        })
}

fn set_min_isr(resource: ConfigResource, min_isr: usize) -> Command {
    let change = ConfigChange::Update(ordered::map([(MIN_ISR.to_owned(), ConfigOperation::Set(min_isr.to_string()))]));
    Command::AlterConfigs(vec![ConfigAlteration { resource, change }])
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;
    use state::cluster::{BrokerIncarnation, NewTopic, RegisterBroker};

    use super::*;

    /// Builds an image with brokers 1, 2, ... in `racks` and one topic with `assignments`.
    fn image(racks: &[&str], assignments: &[&[i32]]) -> Image {
        let mut image = Image::default();
        for (broker_id, rack) in (1..).zip(racks) {
            image.apply(&Command::RegisterBroker(RegisterBroker {
                broker_id,
                incarnation_id: Uuid([broker_id as u8; 16]),
                directory_id: Uuid([100 + broker_id as u8; 16]),
                listeners: Vec::new(),
                rack: Some((*rack).to_owned()),
                fenced: false,
                replaces_epoch: -1,
                lost_records: false,
            }));
        }
        let assignments = assignments.iter().map(|replicas| replicas.to_vec()).collect();
        let topic = NewTopic {
            name: "t".into(),
            id: Uuid([9; 16]),
            assignments,
            configs: BTreeMap::new(),
            ..Default::default()
        };
        image.apply(&Command::CreateTopics(vec![topic]));
        image
    }

    fn planned(image: &Image, replication_factor: usize) -> Vec<Vec<i32>> {
        replica_additions(image, image.topic("t").unwrap(), replication_factor)
            .into_iter()
            .filter_map(|reassignment| reassignment.replicas)
            .collect()
    }

    #[test]
    fn replicas_are_added_on_active_brokers_across_racks_and_never_removed() {
        assert_eq!(planned(&image(&["a"; 3], &[&[1], &[1]]), 2), [[1, 2], [1, 3]]);
        assert_eq!(planned(&image(&["a", "a", "b", "c"], &[&[1]]), 3), [[1, 3, 4]]);
        assert!(planned(&image(&["a"; 3], &[&[1, 2, 3]]), 1).is_empty());
        let mut one_fenced = image(&["a"; 3], &[&[1], &[3]]);
        one_fenced.apply(&Command::FenceBroker(BrokerIncarnation {
            broker_id: 3,
            broker_epoch: one_fenced.broker(3).unwrap().epoch,
        }));
        assert_eq!(planned(&one_fenced, 3), [[1, 2]], "the other partition has no leader to replicate from");
    }

    #[test]
    fn operator_reassignment_is_not_overridden_even_if_committed_first() {
        let mut image = image(&["a"; 3], &[&[1]]);
        let stale = replica_additions(&image, image.topic("t").unwrap(), 3);
        let moved = Reassignment { partition: stale[0].partition, replicas: Some(vec![2]) };
        image.apply(&Command::ReassignPartitions(vec![moved]));
        let before = image.topic("t").unwrap().partitions.clone();
        assert!(planned(&image, 3).is_empty());
        assert!(image.apply(&Command::AddReplicas(stale)).into_items()[0].is_err());
        assert_eq!(image.topic("t").unwrap().partitions, before);
    }

    #[test]
    fn min_isr_is_raised_only_when_enough_replicas_are_in_sync() {
        let can_raise = |image: &Image, min_isr| can_raise_min_isr(image, image.topic("t").unwrap(), 3, min_isr);
        let mut growing = image(&["a"; 3], &[&[1]]);
        assert!(!can_raise(&growing, 2));
        growing.apply(&Command::AddReplicas(replica_additions(&growing, growing.topic("t").unwrap(), 3)));
        assert_eq!(growing.topic("t").unwrap().partitions[0].adding, [2, 3]);
        assert!(!can_raise(&growing, 2));
        let mut grown = image(&["a"; 3], &[&[1, 2, 3]]);
        assert!(can_raise(&grown, 2));
        grown.apply(&set_min_isr(ConfigResource::Topic("t".into()), 3));
        assert!(!can_raise(&grown, 2), "min ISR is never lowered");
    }
}
