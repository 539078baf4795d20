//! Rebalance events, which the coordinator returns to the broker for its application log.

use std::fmt;

/// A step in the rebalance of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebalanceEvent {
    /// The group that rebalances.
    pub group_id: String,
    /// What happened.
    pub stage: RebalanceStage,
    /// The generation of a classic group, or the group epoch of any other group.
    pub epoch: i32,
    /// The number of members after the event.
    pub members: usize,
}

/// What a [`RebalanceEvent`] reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RebalanceStage {
    /// A classic group asked its members to rejoin. The event's `epoch` is the generation that is ending.
    Started(RebalanceReason),
    /// A classic group has a new generation: its leader sent the assignment, or no members remain.
    Completed,
    /// A consumer group (KIP-848) bumped its epoch. Members then reconcile one by one, so no completion is reported.
    EpochBumped(RebalanceReason),
    /// A share group bumped its epoch. Each member gets its new assignment with its next heartbeat.
    ShareEpochBumped(RebalanceReason),
    /// A streams group bumped its epoch. Members then reconcile one by one.
    StreamsEpochBumped(RebalanceReason),
}

/// Why a group rebalances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RebalanceReason {
    /// A new member joined.
    MemberJoined,
    /// A known member sent JoinGroup again.
    MemberRejoined,
    /// A member left, or an administrator removed it.
    MemberLeft,
    /// A member missed its session timeout.
    SessionTimeout,
    /// A member did not rejoin, sync or revoke its partitions within the rebalance timeout.
    RebalanceTimeout,
    /// A member changed its subscription.
    SubscriptionChanged,
    /// A member changed the group's assignor, or a streams group member its process, rack, tags or topology epoch.
    MemberChanged,
    /// A setting of a streams group's assignor changed.
    SettingsChanged,
    /// Subscribed topics were created, deleted or given more partitions.
    TopicsChanged,
    /// The group is larger than `group.max.size`, which was lowered.
    GroupTooLarge,
    /// The leader's assignment does not fit in a record.
    AssignmentTooLarge,
    /// The group was converted from the consumer protocol to the classic protocol.
    Downgraded,
}

impl fmt::Display for RebalanceReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RebalanceReason::MemberJoined => "member joined",
            RebalanceReason::MemberRejoined => "member rejoined",
            RebalanceReason::MemberLeft => "member left",
            RebalanceReason::SessionTimeout => "member session timed out",
            RebalanceReason::RebalanceTimeout => "member exceeded the rebalance timeout",
            RebalanceReason::SubscriptionChanged => "subscription changed",
            RebalanceReason::MemberChanged => "member metadata changed",
            RebalanceReason::SettingsChanged => "assignment settings changed",
            RebalanceReason::TopicsChanged => "topic metadata changed",
            RebalanceReason::GroupTooLarge => "group exceeds group.max.size",
            RebalanceReason::AssignmentTooLarge => "assignment exceeds the maximum record size",
            RebalanceReason::Downgraded => "group downgraded to the classic protocol",
        })
    }
}
