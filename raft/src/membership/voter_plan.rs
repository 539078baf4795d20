//! Chooses the voters of a cluster with dynamic membership. The functions here are pure; `dynamic.rs` applies the result.

use ordered::{CollectOrdered, OrderBy};
use std::collections::BTreeSet;

use crate::types::{RaftId, node_id};

/// The cluster grows to at most this many voters by itself. More would slow down every metadata change.
const AUTOMATIC_VOTERS_MAX: usize = 5;

/// A member of the quorum, as the leader sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(super) id: RaftId,
    pub(super) is_voter: bool,
    pub(super) is_leader: bool,
    /// Whether the member responds and has caught up.
    pub(super) is_ready: bool,
    pub(super) promotion: Promotion,
    pub(super) tenure: Tenure,
}

/// When an observer may become a voter, in order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Promotion {
    /// Whenever that gives a larger odd number of voters.
    Automatic,
    /// Only in place of a voter that leaves.
    AsReplacement,
    Never,
}

/// Whether a member stays in the cluster, in order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tenure {
    Stays,
    /// The member leaves once its replicas have moved.
    Draining,
    /// The member must give up its vote now.
    Leaving,
}

/// Returns the next set of voters. It is the current set unless a voter leaves, or observers can make it a larger odd
/// number.
///
/// # Errors
/// If a majority of the next voters is not ready, because the cluster would then stop. The message includes the remedy.
pub(super) fn next_voters(members: &[Candidate]) -> Result<BTreeSet<RaftId>, String> {
    let voters = || members.iter().filter(|member| member.is_voter);
    let (voter_count, is_any_leaving) = (voters().count(), voters().any(|voter| voter.tenure == Tenure::Leaving));
    let lowest_promotion = if is_any_leaving { Promotion::AsReplacement } else { Promotion::Automatic };
    let mut ranked: Vec<&Candidate> = members
        .iter()
        .filter(|member| match member.is_voter {
            true => member.tenure != Tenure::Leaving,
            false => member.is_ready && member.tenure == Tenure::Stays && member.promotion <= lowest_promotion,
        })
        .collect();
    ranked.order_by_key(|member| {
        let promotion = (!member.is_voter).then_some(member.promotion);
        (promotion, member.tenure, !member.is_ready, !member.is_leader, node_id(member.id))
    });
    let limit = ranked.len().min(if is_any_leaving { voter_count } else { AUTOMATIC_VOTERS_MAX });
    let odd_count = limit.saturating_sub(1 - limit % 2);
    if !is_any_leaving && odd_count <= voter_count {
        return Ok(voters().map(|voter| voter.id).collect_set());
    }
    ranked.truncate(odd_count);
    check_majority_is_ready(&ranked)?;
    Ok(ranked.iter().map(|member| member.id).collect_set())
}

/// The leader's next step toward [`next_voters`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    SetVoters(BTreeSet<RaftId>),
    /// Hand the leadership to one of the [`successors`].
    Resign,
}

/// Returns the leader's next step.
///
/// A leader never removes its own vote. If it failed just after logging that change, it could not campaign, while the
/// other voters might still need its vote and lack that entry. Its successor removes the vote.
///
/// # Errors
/// See [`next_voters`].
pub(super) fn next_step(members: &[Candidate]) -> Result<Step, String> {
    let voters: BTreeSet<RaftId> =
        members.iter().filter(|member| member.is_voter).map(|member| member.id).collect_set();
    let mut next = next_voters(members)?;
    let Some(leader) = members.iter().find(|member| member.is_leader && !next.contains(&member.id)) else {
        return Ok(if next == voters { Step::Wait } else { Step::SetVoters(next) });
    };
    if electable_successors(members).is_some_and(|successors| !successors.is_disjoint(&next)) {
        return Ok(Step::Resign);
    }
    // No successor can win among the current voters, so first change to a set in which one can.
    next.insert(leader.id);
    if next.len() == 2 && voters.len() > 2 {
        // Two voters would not survive the failure of either.
        let spare = members.iter().find(|member| member.is_voter && member.is_ready && !next.contains(&member.id));
        next.extend(spare.map(|member| member.id));
    }
    Ok(if next == voters { Step::Resign } else { Step::SetVoters(next) })
}

/// Returns the voters that a resigning leader asks to campaign.
pub(super) fn successors(members: &[Candidate]) -> BTreeSet<RaftId> {
    let others = || members.iter().filter(|member| member.is_voter && !member.is_leader).map(|member| member.id);
    electable_successors(members).unwrap_or_else(|| others().collect_set())
}

/// Returns the other ready voters that stay the longest, if they can win an election with the leader's vote. The remaining
/// voters are not asked to campaign, because two departing voters could otherwise pass the leadership back and forth. They
/// then still hold the leader's lease, and grant no vote.
fn electable_successors(members: &[Candidate]) -> Option<BTreeSet<RaftId>> {
    let voters = || members.iter().filter(|member| member.is_voter);
    let ready = || voters().filter(|voter| voter.is_ready && !voter.is_leader);
    let tenure = ready().map(|voter| voter.tenure).min()?;
    let successors: BTreeSet<RaftId> =
        ready().filter(|voter| voter.tenure == tenure).map(|voter| voter.id).collect_set();
    let votes = successors.len() + voters().filter(|voter| voter.is_leader).count();
    (votes * 2 > voters().count()).then_some(successors)
}

/// Checks that the cluster can commit with `voters`.
///
/// # Errors
/// The reason and its remedy.
pub(super) fn check_majority_is_ready(voters: &[&Candidate]) -> Result<(), String> {
    let down: Vec<String> =
        voters.iter().filter(|voter| !voter.is_ready).map(|voter| node_id(voter.id).to_string()).collect();
    if voters.is_empty() {
        Err("No voter would remain. Add or start another node with the controller role first.".to_owned())
    } else if down.len() * 2 >= voters.len() {
        Err(format!(
            "The remaining voters would have no majority, because node {} is down or lagging. Start it first.",
            down.join(", ")
        ))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns members 1, 2, … that are described by one word each: `v` voter, `a` automatic observer, `r` replacement
    /// or `b` broker-only, followed by `*` leader, `-` down, `d` draining or `x` leaving.
    fn parse(members: &str) -> Vec<Candidate> {
        let candidate = |(id, word): (RaftId, &str)| Candidate {
            id,
            is_voter: word.contains('v'),
            is_leader: word.contains('*'),
            is_ready: !word.contains('-'),
            promotion: match &word[..1] {
                "r" => Promotion::AsReplacement,
                "b" => Promotion::Never,
                _ => Promotion::Automatic,
            },
            tenure: match (word.contains('x'), word.contains('d')) {
                (true, _) => Tenure::Leaving,
                (_, true) => Tenure::Draining,
                _ => Tenure::Stays,
            },
        };
        (1..).zip(members.split(' ')).map(candidate).collect()
    }

    fn plan(members: &str) -> Result<Vec<RaftId>, String> {
        next_voters(&parse(members)).map(Vec::from_iter)
    }

    #[test]
    fn departing_leader_resigns_first_if_a_remaining_voter_can_win() {
        for (members, expected) in [
            ("v*x v v", &[2, 3][..]),
            ("v*x v v r", &[2, 3]),
            ("v*x v v-", &[2]),
            ("v vx v*x", &[1]),
            ("v vd v*x", &[1]),
            ("v v v vx v*x", &[1, 2, 3]),
        ] {
            assert_eq!(next_step(&parse(members)), Ok(Step::Resign), "{members}");
            assert_eq!(Vec::from_iter(successors(&parse(members))), expected, "{members}");
        }
    }

    #[test]
    fn departing_leader_otherwise_first_changes_to_voters_that_can_replace_it() {
        for (members, expected) in [
            ("v*x a", &[1, 2][..]),
            ("v*x vx vx a", &[1, 2, 4]),
            ("v vx- vx vx v*x", &[1, 3, 5]),
            ("v*x vx vx r r r", &[1, 4, 5, 6]),
        ] {
            let mut members = parse(members);
            assert_eq!(next_step(&members), Ok(Step::SetVoters(expected.iter().copied().collect())));
            members.iter_mut().for_each(|member| member.is_voter = expected.contains(&member.id));
            assert_eq!(next_step(&members), Ok(Step::Resign), "{members:?}");
        }
    }

    #[test]
    fn voters_grow_to_the_next_odd_number_up_to_five() {
        for (members, expected) in [
            ("v* a", &[1][..]),
            ("v* a a", &[1, 2, 3]),
            ("v* a a-", &[1]),
            ("v* a ad", &[1]),
            ("v* v v a", &[1, 2, 3]),
            ("v* v v a a a a", &[1, 2, 3, 4, 5]),
            ("v* v v r r b", &[1, 2, 3]),
            ("v* v v- a", &[1, 2, 3]),
            ("v* v v v", &[1, 2, 3, 4]),
            ("v* v v v a", &[1, 2, 3, 4, 5]),
            ("v* v v v v v v", &[1, 2, 3, 4, 5, 6, 7]),
        ] {
            assert_eq!(plan(members).as_deref(), Ok(expected), "{members}");
        }
    }

    #[test]
    fn leaving_voter_is_replaced_or_another_one_is_demoted() {
        for (members, expected) in [
            ("v* v vx r r r", &[1, 2, 4][..]),
            ("v* v vx r a", &[1, 2, 5]),
            ("v* v vx b", &[1]),
            ("v*x a", &[2]),
            ("v v v v* vx", &[1, 2, 4]),
            ("v* v- v v vx", &[1, 3, 4]),
            ("v v v vd* vx", &[1, 2, 3]),
            ("v* v v vx- vx-", &[1, 2, 3]),
        ] {
            assert_eq!(plan(members).as_deref(), Ok(expected), "{members}");
        }
    }

    #[test]
    fn change_that_would_stop_the_cluster_is_refused() {
        assert!(plan("v*x b").unwrap_err().starts_with("No voter would remain"));
        assert!(plan("v* v- v- vx vx").unwrap_err().contains("node 2, 3 is down"));
    }
}
