//! Computes the differences between two metadata images.

use std::sync::Arc;

use super::image::{BrokerRegistration, ConfigResource, Configs, Image, Topic};

/// One difference between an older image and a newer one.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// A topic was deleted. A recreated topic is reported as deleted and then as created.
    TopicDeleted(Arc<Topic>),
    /// A topic was created.
    TopicCreated(Arc<Topic>),
    /// A topic gained partitions, or a partition's leader, epoch or ISR changed.
    TopicChanged {
        /// The previous state.
        old: Arc<Topic>,
        /// The new state.
        new: Arc<Topic>,
    },
    /// A resource's config overrides changed. Also reported when a topic with overrides is deleted.
    ConfigsChanged {
        /// The affected resource.
        resource: ConfigResource,
        /// The new overrides, or `None` if there are none.
        configs: Option<Configs>,
    },
    /// A broker's registration was added or changed.
    BrokerChanged(Arc<BrokerRegistration>),
}

/// Returns the differences from `old` to `new`: topics in name order, then configs, then brokers.
///
/// Structure that both images share is skipped, so the cost is proportional to the number of changes, not to the
/// cluster size.
pub fn changes(old: &Image, new: &Image) -> Vec<Change> {
    let mut changes = Vec::new();
    for (_, before, after) in old.topics.differences(&new.topics, Arc::ptr_eq) {
        match (before, after) {
            (Some(before), Some(after)) if before.id == after.id => {
                if before != after {
                    changes.push(Change::TopicChanged { old: Arc::clone(before), new: Arc::clone(after) });
                }
            }
            (before, after) => {
                changes.extend(before.cloned().map(Change::TopicDeleted));
                changes.extend(after.cloned().map(Change::TopicCreated));
            }
        }
    }
    for (resource, before, after) in old.configs.differences(&new.configs, Arc::ptr_eq) {
        if before != after {
            changes.push(Change::ConfigsChanged { resource: resource.clone(), configs: after.cloned() });
        }
    }
    if !Arc::ptr_eq(&old.brokers, &new.brokers) {
        let changed = new.brokers().filter(|broker| old.broker(broker.broker_id) != Some(broker));
        changes.extend(changed.cloned().map(Change::BrokerChanged));
    }
    changes
}
