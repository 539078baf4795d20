//! Applies changes of the nodes' lifecycle states, and answers which brokers may take replicas.

use std::sync::Arc;

use protocol::ErrorCode;

use super::api_error::ApiError;
use super::command::CommandResult;
use super::image::Image;
use super::node_state::{Balancing, NodeChange, NodeState, Removal};
use super::partition::NO_LEADER;

impl Image {
    /// The lifecycle state of a node.
    pub fn node_state(&self, node_id: i32) -> NodeState {
        self.nodes.get(&node_id).copied().unwrap_or_default()
    }

    /// The nodes whose state is not the default, by ascending ID.
    pub fn node_states(&self) -> impl Iterator<Item = (i32, NodeState)> {
        self.nodes.iter().map(|(id, state)| (*id, *state))
    }

    /// Whether the node's removal is in progress.
    pub fn is_draining(&self, node_id: i32) -> bool {
        matches!(self.node_state(node_id).removal, Some(Removal::Draining { .. }))
    }

    /// Whether new replicas may be placed on a broker: it is registered, and neither cordoned nor being removed.
    pub fn accepts_replicas(&self, broker_id: i32) -> bool {
        let state = self.node_state(broker_id);
        self.brokers.contains_key(&broker_id) && !state.is_cordoned && state.removal.is_none()
    }

    /// Whether any partition has a replica on the broker.
    pub fn has_replicas(&self, broker_id: i32) -> bool {
        self.topics().flat_map(|topic| &topic.partitions).any(|partition| partition.replicas.contains(&broker_id))
    }

    /// Checks that each of `broker_ids` may take a new replica.
    ///
    /// # Errors
    /// `INVALID_REPLICA_ASSIGNMENT` if one is cordoned or being removed.
    pub fn check_accept_replicas(&self, broker_ids: impl IntoIterator<Item = i32>) -> Result<(), ApiError> {
        for id in broker_ids {
            let reason = match self.node_state(id) {
                NodeState { removal: Some(Removal::Draining { .. }), .. } => "it is being removed from the cluster",
                NodeState { is_cordoned: true, .. } => "all its log directories are cordoned",
                _ => continue,
            };
            let message = format!("The manual partition assignment includes broker {id}, but {reason}.");
            return Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
        }
        Ok(())
    }

    /// Checks that enough brokers remain for every topic if `node_ids` are removed too.
    ///
    /// # Errors
    /// `INVALID_REQUEST` if no broker would remain, or a replica cannot move because its partition is offline.
    /// `INVALID_REPLICATION_FACTOR` if a topic has more replicas than there
    /// would be brokers, unless `may_lower_factor` is set.
    pub fn check_removal(&self, node_ids: &[i32], may_lower_factor: bool) -> Result<(), ApiError> {
        if !node_ids.iter().any(|id| self.brokers.contains_key(id) || self.has_replicas(*id)) {
            return Ok(());
        }
        let remains = |id: &&i32| !node_ids.contains(id) && self.node_state(**id).removal.is_none();
        let remaining = self.brokers.keys().filter(remains).count();
        if remaining == 0 {
            let message = "No broker would remain. Add another broker first.";
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        }
        let receivers: Vec<i32> =
            self.brokers.keys().filter(remains).copied().filter(|id| self.accepts_replicas(*id)).collect();
        for topic in self.topics() {
            for (index, partition) in topic.partitions.iter().enumerate() {
                let (name, factor) = (&topic.name, partition.replication_factor());
                let target = || partition.replicas.iter().filter(|id| !partition.removing.contains(id));
                let departing = target().filter(|id| node_ids.contains(id) || self.is_draining(**id)).count();
                let free = receivers.iter().filter(|id| target().all(|replica| replica != *id)).count();
                // A replica that a reassignment is removing may still be the only one with the records.
                let has_replica = partition.replicas.iter().any(|id| node_ids.contains(id));
                let (error, message) = if partition.leader == NO_LEADER && has_replica {
                    let remedy = "Start a broker that has a replica of it, or delete the topic.";
                    (
                        ErrorCode::INVALID_REQUEST,
                        format!("Partition {name}-{index} is offline, so its records cannot be copied. {remedy}"),
                    )
                } else if factor > remaining && !may_lower_factor {
                    let remedy = "Add a broker first, or accept fewer replicas with --lower-replication-factor.";
                    let problem = format!(
                        "Topic {name} has replication factor {factor}, but only {remaining} broker(s) would remain."
                    );
                    (ErrorCode::INVALID_REPLICATION_FACTOR, format!("{problem} {remedy}"))
                } else if departing > free + factor.saturating_sub(remaining) {
                    let message = format!(
                        "Only cordoned brokers could take the replicas of {name}-{index}. Uncordon one, or add a broker."
                    );
                    (ErrorCode::INVALID_REPLICATION_FACTOR, message)
                } else {
                    continue;
                };
                return Err(ApiError::new(error, message));
            }
        }
        Ok(())
    }

    pub(super) fn change_nodes(&mut self, change: &NodeChange) -> CommandResult {
        let outcome = match change {
            NodeChange::AllocateId { min_id } => return CommandResult::NodeId(self.allocate_node_id(*min_id)),
            NodeChange::Join { node_id, wants_replicas } => {
                let balancing = wants_replicas.then_some(Balancing::Pending);
                self.update_nodes(&[*node_id], |state| {
                    let is_readmitted = state.is_readmitted || state.removal.is_some();
                    *state = NodeState { balancing, is_readmitted, ..NodeState::default() };
                })
            }
            NodeChange::SetCordoned { broker_id, is_cordoned } => {
                self.update_nodes(&[*broker_id], |state| state.is_cordoned = *is_cordoned)
            }
            NodeChange::SetBalancing { broker_ids, balancing } => {
                self.update_nodes(broker_ids, |state| state.balancing = *balancing)
            }
            NodeChange::StartRemoval { node_ids, may_lower_factor } => self.start_removal(node_ids, *may_lower_factor),
            NodeChange::CancelRemoval(node_ids) => self.update_nodes(node_ids, |state| {
                state.removal.take_if(|removal| matches!(removal, Removal::Draining { .. }));
            }),
            NodeChange::CompleteRemoval(node_id) => self.complete_removal(*node_id),
            NodeChange::Unregister(broker_id) => {
                self.unregister_broker(*broker_id).and_then(|()| self.mark_gone(*broker_id, Removal::Unregistered))
            }
        };
        CommandResult::Items(vec![outcome])
    }

    fn allocate_node_id(&mut self, min_id: i32) -> Result<i32, ApiError> {
        let highest = self.brokers.keys().chain(self.nodes.keys()).copied().fold(self.last_allocated_node_id, i32::max);
        // `i32::MAX` stays unused, because a node without an ID identifies itself with it.
        let node_id = Some(highest.saturating_add(1).max(min_id)).filter(|id| *id < i32::MAX);
        let exhausted = || ApiError::new(ErrorCode::INVALID_REQUEST, "No higher node ID is left. Set node.id.");
        self.last_allocated_node_id = node_id.ok_or_else(exhausted)?;
        Ok(self.last_allocated_node_id)
    }

    fn start_removal(&mut self, node_ids: &[i32], may_lower_factor: bool) -> Result<(), ApiError> {
        self.check_removal(node_ids, may_lower_factor)?;
        self.update_nodes(node_ids, |state| {
            if state.removal != Some(Removal::Removed) {
                (state.removal, state.balancing) = (Some(Removal::Draining { may_lower_factor }), None);
            }
        })
    }

    fn complete_removal(&mut self, node_id: i32) -> Result<(), ApiError> {
        if !self.is_draining(node_id) || self.has_replicas(node_id) {
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, format!("Node {node_id} has not been drained.")));
        }
        Arc::make_mut(&mut self.brokers).remove(&node_id);
        self.mark_gone(node_id, Removal::Removed)
    }

    fn mark_gone(&mut self, node_id: i32, removal: Removal) -> Result<(), ApiError> {
        self.update_nodes(&[node_id], |state| *state = NodeState { removal: Some(removal), ..NodeState::default() })
    }

    /// Checks that a broker may register, and ends the removal of one that was only unregistered.
    pub(super) fn readmit_broker(&mut self, broker_id: i32) -> Result<(), ApiError> {
        match self.node_state(broker_id).removal {
            None | Some(Removal::Draining { .. }) => Ok(()),
            Some(Removal::Unregistered) => self.update_nodes(&[broker_id], |state| state.removal = None),
            Some(Removal::Removed) => Err(ApiError::new(
                ErrorCode::INVALID_REGISTRATION,
                format!("Node {broker_id} was removed from the cluster. Start it with an empty data directory."),
            )),
        }
    }

    fn update_nodes(&mut self, node_ids: &[i32], change: impl Fn(&mut NodeState)) -> Result<(), ApiError> {
        let nodes = Arc::make_mut(&mut self.nodes);
        for id in node_ids {
            let mut state = nodes.remove(id).unwrap_or_default();
            change(&mut state);
            if state != NodeState::default() {
                nodes.insert(*id, state);
            }
        }
        Ok(())
    }
}
