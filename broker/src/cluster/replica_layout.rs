//! Describes the metadata image to the replica planner.

use std::sync::Arc;

use replica_planner::{Broker, Layout, Partition};
use state::cluster::{Image, NO_LEADER};

/// Returns the brokers and partitions of `image`. The partitions' sizes are not in the image, and are given as 0.
pub(crate) fn replica_layout(image: &Image) -> Layout {
    let brokers = image.brokers().map(|broker| {
        (broker.broker_id, Broker { rack: broker.rack.clone(), is_up: image.is_active(broker.broker_id) })
    });
    let partitions = image.topics().flat_map(|topic| {
        (0..).zip(&topic.partitions).map(|(index, state)| Partition {
            topic: Arc::clone(&topic.name),
            index,
            replicas: state.replicas.iter().copied().filter(|id| !state.removing.contains(id)).collect(),
            leader: (state.leader != NO_LEADER).then_some(state.leader),
            isr: state.isr.clone(),
            is_reassigning: state.is_reassigning(),
            size_bytes: 0,
        })
    });
    Layout { brokers: brokers.collect(), partitions: partitions.collect() }
}
