//! Tests of the assignors' invariants and running time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::Uuid;

use super::{Assignor, GroupSpec, MemberSpec};
use crate::group::record::Assignment;

fn topic_id(topic: usize) -> Uuid {
    Uuid((topic as u128 + 1).to_be_bytes())
}

/// A test group: each member's subscription and previous assignment, by member ID.
#[derive(Clone, Default)]
struct Group {
    topics: Vec<usize>,
    members: BTreeMap<String, (Arc<[usize]>, Assignment)>,
}

impl Group {
    fn assign(&mut self, assignor: Assignor) {
        let topics = self.topics.iter().enumerate().map(|(topic, partitions)| (topic_id(topic), *partitions)).collect();
        let clone_member = |(member_id, (topics, previous)): (&'_ String, &'_ (Arc<[usize]>, Assignment))| -> (String, Arc<[usize]>, Assignment) {
            (member_id.clone(), Arc::clone(topics), previous.clone())
        };
        let owned: Vec<_> = self.members.iter().map(clone_member).collect();
        let members = owned.iter().map(|(member_id, topics, previous)| MemberSpec {
            member_id,
            instance_id: None,
            topics: Arc::clone(topics),
            previous,
        });
        let assignments = assignor.assign(&GroupSpec { members: members.collect(), topics });
        for ((_, previous), assignment) in self.members.values_mut().zip(assignments) {
            *previous = assignment;
        }
    }

    fn join(&mut self, member_id: String, topics: &Arc<[usize]>) {
        self.members.insert(member_id, (Arc::clone(topics), Assignment::new()));
    }

    fn owners(&self) -> BTreeMap<(Uuid, i32), &str> {
        let mut owners = BTreeMap::new();
        for (member_id, (_, assignment)) in &self.members {
            for (topic, partitions) in assignment {
                for partition in partitions {
                    assert_eq!(
                        owners.insert((*topic, *partition), member_id.as_str()),
                        None,
                        "a partition has two owners"
                    );
                }
            }
        }
        owners
    }

    fn count(&self, member_id: &str) -> usize {
        self.members[member_id].1.values().map(Vec::len).sum()
    }

    /// Checks that every subscribed partition is assigned to a subscriber.
    fn check_complete(&self) {
        let subscribed: BTreeSet<usize> =
            self.members.values().flat_map(|(topics, _)| topics.iter().copied()).collect();
        let owners = self.owners();
        assert_eq!(owners.len(), subscribed.iter().map(|&topic| self.topics[topic]).sum::<usize>());
        for (topics, assignment) in self.members.values() {
            let subscribed: BTreeSet<Uuid> = topics.iter().map(|&topic| topic_id(topic)).collect();
            assert!(assignment.keys().all(|topic| subscribed.contains(topic)));
        }
    }

    /// Checks that no partition could move to improve the balance: its owner has at most one partition more than any
    /// other subscriber of its topic.
    fn check_balanced(&self) {
        for ((topic, _), owner) in self.owners() {
            for (other, (topics, _)) in &self.members {
                let could_take = topics.iter().any(|&subscribed| topic_id(subscribed) == topic);
                assert!(!could_take || self.count(owner) <= self.count(other) + 1, "{owner} has more than {other}");
            }
        }
    }
}

fn all_topics(group: &Group) -> Arc<[usize]> {
    (0..group.topics.len()).collect()
}

#[test]
fn uniform_assignor_is_balanced_and_sticky() {
    for seed in 0..300 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut group =
            Group { topics: (0..random.usize(1..6)).map(|_| random.usize(1..40)).collect(), ..Group::default() };
        let all = all_topics(&group);
        for step in 0..20 {
            let before = group.clone();
            if group.members.is_empty() || random.bool() {
                group.join(format!("{}-{step}", random.u8(..)), &all);
            } else {
                let leaving = random.choice(group.members.keys()).unwrap().clone();
                group.members.remove(&leaving);
            }
            group.assign(Assignor::Uniform);
            if group.members.is_empty() {
                continue;
            }
            println!("seed {seed} step {step}: {} members", group.members.len());
            group.check_complete();
            let counts: Vec<usize> = group.members.keys().map(|member_id| group.count(member_id)).collect();
            assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
            check_sticky(&before, &group);
        }
    }
}

/// Checks that as few partitions as possible move: only those of departed members, and those by which a remaining
/// member exceeds its new share.
fn check_sticky(before: &Group, after: &Group) {
    let (old, new) = (before.owners(), after.owners());
    let moved = old.iter().filter(|(key, owner)| after.members.contains_key(**owner) && new[*key] != **owner).count();
    let min_share = new.len() / after.members.len();
    let mut extra = new.len() % after.members.len();
    let mut must_move = 0;
    for member_id in before.members.keys().filter(|member_id| after.members.contains_key(*member_id)) {
        let previous_count = before.count(member_id);
        let share = if previous_count > min_share && extra > 0 {
            extra -= 1;
            min_share + 1
        } else {
            min_share
        };
        must_move += previous_count.saturating_sub(share);
    }
    assert_eq!(moved, must_move);
}

#[test]
fn heterogeneous_assignment_cannot_be_improved_by_one_move() {
    for seed in 0..300 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut group =
            Group { topics: (0..random.usize(2..7)).map(|_| random.usize(1..20)).collect(), ..Group::default() };
        for step in 0..12 {
            let subscribed: Arc<[usize]> = (0..group.topics.len()).filter(|_| random.bool()).collect();
            group.join(format!("member-{}", random.u8(..12)), &subscribed);
            group.assign(Assignor::Uniform);
            println!("seed {seed} step {step}: {} members", group.members.len());
            group.check_complete();
            group.check_balanced();
            let settled = group.clone();
            group.assign(Assignor::Uniform);
            assert_eq!(settled.owners(), group.owners(), "a balanced assignment is unchanged");
        }
    }
}

#[test]
fn range_assignor_copartitions_topics() {
    let mut group = Group { topics: vec![7, 7, 2], ..Group::default() };
    let all = all_topics(&group);
    for member in ["a", "b", "c"] {
        group.join(member.to_owned(), &all);
    }
    group.assign(Assignor::Range);
    group.check_complete();
    let ranges: Vec<&Assignment> = group.members.values().map(|(_, assignment)| assignment).collect();
    assert_eq!(*ranges[0], [(topic_id(0), vec![0, 1, 2]), (topic_id(1), vec![0, 1, 2]), (topic_id(2), vec![0])].into());
    assert_eq!(*ranges[1], [(topic_id(0), vec![3, 4]), (topic_id(1), vec![3, 4]), (topic_id(2), vec![1])].into());
    assert_eq!(*ranges[2], [(topic_id(0), vec![5, 6]), (topic_id(1), vec![5, 6])].into());
}

#[test]
fn range_assignor_orders_static_members_first_by_instance_id() {
    let empty_assignment = Assignment::new();
    let topics: Arc<[usize]> = [0].into();
    let member = |member_id, instance_id| MemberSpec {
        member_id,
        instance_id,
        topics: Arc::clone(&topics),
        previous: &empty_assignment,
    };
    let members = vec![member("a", None), member("b", Some("2")), member("c", Some("1"))];
    let assignments = Assignor::Range.assign(&GroupSpec { members, topics: vec![(topic_id(0), 3)] });
    let first: Vec<i32> = assignments.iter().map(|assignment| assignment[&topic_id(0)][0]).collect();
    assert_eq!(first, [2, 1, 0]);
}

/// The number of timed attempts. Release builds take the fastest of several, because other load on the machine can only
/// make an attempt slower.
const ATTEMPTS: usize = if cfg!(debug_assertions) { 1 } else { 5 };

/// Runs the assignor `ATTEMPTS` times from the same starting state and checks the time of the fastest run.
#[allow(clippy::disallowed_methods, reason = "the one place that measures")]
fn assert_assigns_quickly(group: &mut Group, assignor: Assignor, label: &str) {
    let attempt = || {
        let mut group = group.clone();
        let started = std::time::Instant::now();
        group.assign(assignor);
        (started.elapsed(), group)
    };
    let (took, assigned) =
        (0..ATTEMPTS).map(|_| attempt()).min_by_key(|(took, _)| *took).expect("ATTEMPTS is not zero");
    *group = assigned;
    println!("{label}: {} members, 10000 partitions: {took:?}", group.members.len());
    group.check_complete();
    assert!(cfg!(debug_assertions) || took.as_millis() <= 100, "{label}: {took:?}");
}

/// The time limit applies to release builds only; debug builds just check termination.
#[test]
fn assigning_10000_partitions_to_1000_members_is_fast() {
    let mut group = Group { topics: vec![1_000; 10], ..Group::default() };
    let all = all_topics(&group);
    (0..999).for_each(|member| group.join(format!("member-{member:04}"), &all));
    assert_assigns_quickly(&mut group, Assignor::Uniform, "uniform, from nothing");
    assert_assigns_quickly(&mut group, Assignor::Range, "range");
    assert_assigns_quickly(&mut group, Assignor::Uniform, "uniform, after range");
    group.join("zzz".to_owned(), &(0..5).collect());
    assert_assigns_quickly(&mut group, Assignor::Uniform, "uniform, one subscribes to less");
    let other: Arc<[usize]> = (5..10).collect();
    for key in (0..999).step_by(2) {
        group.join(format!("member-{key:04}"), &other);
    }
    assert_assigns_quickly(&mut group, Assignor::Uniform, "uniform, half subscribe to less");
}
