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
    for (_, was, is) in old.topics.differences(&new.topics, Arc::ptr_eq) {
        match (was, is) {
            (Some(was), Some(is)) if was.id == is.id => {
                if was != is {
                    changes.push(Change::TopicChanged { old: Arc::clone(was), new: Arc::clone(is) });
                }
            }
            (was, is) => {
                changes.extend(was.cloned().map(Change::TopicDeleted));
                changes.extend(is.cloned().map(Change::TopicCreated));
            }
        }
    }
    for (resource, was, is) in old.configs.differences(&new.configs, Arc::ptr_eq) {
        if was != is {
            changes.push(Change::ConfigsChanged { resource: resource.clone(), configs: is.cloned() });
        }
    }
    if !Arc::ptr_eq(&old.brokers, &new.brokers) {
        let changed = new.brokers().filter(|broker| old.broker(broker.broker_id) != Some(broker));
        changes.extend(changed.cloned().map(Change::BrokerChanged));
    }
    changes
}
