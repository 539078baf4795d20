//! The server-side partition assignors.
//!
//! [`Assignor::assign`] is deterministic: it depends only on its input, including the order of members and topics.

mod owner_table;
mod range;
#[cfg(test)]
mod tests;
mod uniform_heterogeneous;
mod uniform_homogeneous;

use std::sync::Arc;

use protocol::Uuid;

use super::record::Assignment;

/// A server-side assignment strategy (`group.consumer.assignors`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    /// Balanced and sticky: partition counts differ by at most one, and members keep their partitions where possible.
    Uniform,
    /// Each member gets a contiguous range of each topic. Topics with equal partition counts are co-partitioned, as
    /// joins require.
    Range,
}

impl Assignor {
    /// All assignors.
    pub const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];

    /// The name that clients and config files use.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// Looks up an assignor by name.
    pub fn from_name(name: &str) -> Option<Assignor> {
        Assignor::ALL.into_iter().find(|assignor| assignor.name() == name)
    }

    /// Returns each member's assignment, in member order. Every partition of a subscribed topic goes to exactly one of
    /// its subscribers.
    pub(crate) fn assign(self, input: &GroupSpec<'_>) -> Vec<Assignment> {
        match self {
            _ if input.members.is_empty() => Vec::new(),
            Assignor::Uniform if input.is_homogeneous() => uniform_homogeneous::assign(input),
            Assignor::Uniform => uniform_heterogeneous::assign(input),
            Assignor::Range => range::assign(input),
        }
    }
}

/// A member as input to an assignor.
pub(crate) struct MemberSpec<'a> {
    pub(crate) member_id: &'a str,
    pub(crate) instance_id: Option<&'a str>,
    /// The subscribed topics, as ascending indexes into [`GroupSpec::topics`].
    pub(crate) topics: Arc<[usize]>,
    /// The member's previous target assignment.
    pub(crate) previous: &'a Assignment,
}

/// The input of an assignor.
pub(crate) struct GroupSpec<'a> {
    pub(crate) members: Vec<MemberSpec<'a>>,
    /// Topic IDs and partition counts, sorted by ID.
    pub(crate) topics: Vec<(Uuid, usize)>,
}

impl GroupSpec<'_> {
    /// Whether all members subscribe to the same topics.
    fn is_homogeneous(&self) -> bool {
        let same =
            |pair: &[MemberSpec<'_>]| Arc::ptr_eq(&pair[0].topics, &pair[1].topics) || pair[0].topics == pair[1].topics;
        self.members.windows(2).all(same)
    }

    /// Returns each topic's subscribers, in member order.
    fn subscribers(&self) -> Vec<Vec<usize>> {
        let mut subscribers = vec![Vec::new(); self.topics.len()];
        for (member, member_spec) in self.members.iter().enumerate() {
            for &topic in member_spec.topics.iter() {
                subscribers[topic].push(member);
            }
        }
        subscribers
    }
}
