//! The group states that clients see in DescribeGroups, ConsumerGroupDescribe and ListGroups.

use std::fmt;

/// The state of a classic group.
///
/// ```text
///                        last member left
///            ┌───────────────────────────────────────┐
///            ▼                                       │
///   ┌──► Empty ──first member──► PreparingRebalance ─┤◄─────────────┬───────────────┐
///   │                                │               │              │               │
///   │                     all joined, or time is up  │     member joins, leaves,     │
///   │                                ▼               │     dies or changes           │
///   │                       CompletingRebalance ─────┴──────────────┘               │
///   │                                │                                              │
///   │                      leader sent assignments, logged                          │
///   │                                ▼                                              │
///   │                             Stable ───────────────────────────────────────────┘
///   │
///   └── created          Empty ──no offsets, or deleted──► Dead (removed)
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClassicGroupState {
    /// The group has no members, but may have offsets.
    Empty,
    /// Waiting for members to join.
    PreparingRebalance,
    /// Waiting for the leader's assignment.
    CompletingRebalance,
    /// Every member has an assignment.
    Stable,
    /// The group does not exist.
    Dead,
}

impl ClassicGroupState {
    /// The state's name in the Kafka protocol.
    pub fn name(self) -> &'static str {
        match self {
            ClassicGroupState::Empty => "Empty",
            ClassicGroupState::PreparingRebalance => "PreparingRebalance",
            ClassicGroupState::CompletingRebalance => "CompletingRebalance",
            ClassicGroupState::Stable => "Stable",
            ClassicGroupState::Dead => "Dead",
        }
    }
}

impl fmt::Display for ClassicGroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The state of a consumer protocol group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConsumerGroupState {
    /// The group has no members, but may have offsets.
    Empty,
    /// The target assignment is older than the group's epoch.
    Assigning,
    /// Members are reconciling toward the target assignment.
    Reconciling,
    /// Every member has reached its target assignment.
    Stable,
}

impl ConsumerGroupState {
    /// The state's name in the Kafka protocol.
    pub fn name(self) -> &'static str {
        match self {
            ConsumerGroupState::Empty => "Empty",
            ConsumerGroupState::Assigning => "Assigning",
            ConsumerGroupState::Reconciling => "Reconciling",
            ConsumerGroupState::Stable => "Stable",
        }
    }
}

impl fmt::Display for ConsumerGroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
