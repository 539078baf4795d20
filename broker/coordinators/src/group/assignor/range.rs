//! The range assignor. Each member gets a contiguous range of each topic, and the same range of equally sized topics,
//! so that one member sees both sides of a join by key.

use super::owner_table::OwnerTable;
use super::{GroupSpec, MemberSpec};
use crate::group::record::Assignment;
use ordered::OrderBy;

pub(super) fn assign(input: &GroupSpec<'_>) -> Vec<Assignment> {
    let owners = input.topics.iter().map(|(_, partitions)| vec![None; *partitions]).collect();
    let mut table = OwnerTable { owners, counts: Vec::new() };
    for (topic, mut members) in input.subscribers().into_iter().enumerate() {
        if members.is_empty() {
            continue;
        }
        members.order_by_key(|&member| rank(&input.members[member]));
        let partitions = input.topics[topic].1;
        let (per_member, extra) = (partitions / members.len(), partitions % members.len());
        let mut rest = table.owners[topic].as_mut_slice();
        for (index, member) in members.into_iter().enumerate() {
            let (range, remainder) = rest.split_at_mut(per_member + usize::from(index < extra));
            range.fill(Some(member));
            rest = remainder;
        }
    }
    table.into_assignments(input)
}

/// Sorts static members first, by instance ID, so that they keep their ranges when they rejoin with new member IDs.
fn rank<'a>(member: &MemberSpec<'a>) -> (bool, &'a str) {
    (member.instance_id.is_none(), member.instance_id.unwrap_or(member.member_id))
}
