//! The sticky task assignor.
//!
//! It assigns tasks to processes in proportion to their members, and then to the members of each process. Balance comes
//! first; within it, a task stays where its state is, because a task that moves must restore its state stores.

use ordered::{CollectOrdered, OrderBy};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::internal::streams_group::StreamsGroupMemberMetadataValue;

use super::request::StreamsSettings;
use super::topology::TaskCounts;
use crate::group::record::{TaskId, Tasks};

/// The name that StreamsGroupDescribe reports.
pub(super) const NAME: &str = "sticky";

/// What the assignor knows about a member.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub(super) metadata: &'a StreamsGroupMemberMetadataValue,
    /// The member's previous target assignment.
    pub(super) previous: &'a Tasks,
    /// The offsets of the state stores that the member's process has on disk.
    pub(super) task_offsets: &'a BTreeMap<TaskId, i64>,
}

/// How a member already has a task's state, from the most to the least recent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Affinity {
    Active,
    Standby,
    OnDisk,
}

/// For each task, the members that have its state, best first.
type Affinities<'a> = BTreeMap<&'a TaskId, Vec<(Affinity, Reverse<i64>, usize)>>;

/// Computes the target assignment of each member.
pub(super) fn assign(members: &[Candidate<'_>], counts: &TaskCounts, settings: &StreamsSettings) -> Vec<Tasks> {
    let mut by_process: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, member) in members.iter().enumerate() {
        by_process.entry(&member.metadata.process_id).or_default().push(index);
    }
    let processes: Vec<Vec<usize>> = by_process.into_values().collect();
    // For each member, its process and its position among that process's members.
    let mut locations = vec![(0, 0); members.len()];
    for (process, indexes) in processes.iter().enumerate() {
        indexes.iter().enumerate().for_each(|(position, &index)| locations[index] = (process, position));
    }
    let affinities = affinities(members);
    let holders = |task: &TaskId| {
        let members = affinities.get(task).into_iter().flatten();
        members.map(|&(affinity, _, member)| (affinity, locations[member])).collect::<Vec<_>>()
    };
    let holding_processes =
        |task: &TaskId| holders(task).into_iter().map(|(affinity, (process, _))| (affinity, process)).collect();

    let (tasks, stateful_count) = list_tasks(counts);
    let weights: Vec<usize> = processes.iter().map(Vec::len).collect();
    let owners = distribute(&tasks, &weights, holding_processes);
    let tags = |indexes: &Vec<usize>| {
        let tags = &members[indexes[0]].metadata.client_tags;
        let value = |key: &String| tags.iter().find(|tag| tag.key == *key).map(|tag| tag.value.as_str());
        settings.rack_aware_tags.iter().map(value).collect()
    };
    let mut placement = StandbyPlacement::new(&weights, processes.iter().map(tags).collect(), &owners);
    let copies = placement.place(&tasks[..stateful_count], &owners, settings.standby_replicas, holding_processes);

    let mut process_tasks = vec![(Vec::new(), Vec::new()); processes.len()];
    tasks.iter().zip(&owners).for_each(|(task, &process)| process_tasks[process].0.push(task.clone()));
    for (task, copies) in tasks.iter().zip(copies) {
        copies[1..].iter().for_each(|&process| process_tasks[process].1.push(task.clone()));
    }
    let mut targets = vec![Tasks::default(); members.len()];
    for (process, (active, standby)) in process_tasks.into_iter().enumerate() {
        let (indexes, weights) = (&processes[process], vec![1; processes[process].len()]);
        let local = |task: &TaskId| {
            let local = holders(task).into_iter().filter(|(_, location)| location.0 == process);
            local.map(|(affinity, location)| (affinity, location.1)).collect::<Vec<_>>()
        };
        for (task, position) in active.iter().zip(distribute(&active, &weights, local)) {
            targets[indexes[position]].active.insert(task.clone());
        }
        // Count from the other end, so that the members with an extra active task do not also get an extra standby.
        let mirror = |position: usize| indexes.len() - 1 - position;
        let mirrored = |task: &TaskId| local(task).into_iter().map(|(affinity, at)| (affinity, mirror(at))).collect();
        for (task, position) in standby.iter().zip(distribute(&standby, &weights, mirrored)) {
            targets[indexes[mirror(position)]].standby.insert(task.clone());
        }
    }
    targets
}

/// Lists all tasks by subtopology, the stateful ones first. Also returns their number.
fn list_tasks(counts: &TaskCounts) -> (Vec<TaskId>, usize) {
    let list = |is_stateful: bool| {
        counts
            .iter()
            .filter(move |(_, tasks)| tasks.is_stateful == is_stateful)
            .flat_map(|(id, tasks)| (0..tasks.count).map(|partition| TaskId { subtopology: Arc::clone(id), partition }))
    };
    (list(true).chain(list(false)).collect(), list(true).count())
}

fn affinities<'a>(members: &[Candidate<'a>]) -> Affinities<'a> {
    let mut affinities = Affinities::new();
    for (index, member) in members.iter().enumerate() {
        let active = member.previous.active.iter().map(|task| (task, Affinity::Active));
        let standby = member.previous.standby.iter().map(|task| (task, Affinity::Standby));
        let on_disk = member.task_offsets.keys().map(|task| (task, Affinity::OnDisk));
        for (task, affinity) in active.chain(standby).chain(on_disk) {
            let offset = member.task_offsets.get(task).copied().unwrap_or(0);
            affinities.entry(task).or_default().push((affinity, Reverse(offset), index));
        }
    }
    affinities.values_mut().for_each(|members| members.order());
    affinities
}

/// A task count relative to a weight, as an integer that can be ordered.
fn load(count: usize, weight: usize) -> u64 {
    ((count as u64) << 20) / weight as u64
}

/// Gives each task to a bucket, so that every bucket gets its proportional share, rounded up or down. `preferred` lists
/// the buckets that have a task's state, best first. Returns each task's bucket, or nothing if there are no buckets.
fn distribute(
    tasks: &[TaskId],
    weights: &[usize],
    preferred: impl Fn(&TaskId) -> Vec<(Affinity, usize)>,
) -> Vec<usize> {
    let total_weight: usize = weights.iter().sum();
    let share = |bucket: usize| tasks.len() * weights[bucket];
    let mut counts = vec![0; weights.len()];
    // The number of buckets that may still round their share up.
    let mut remainder = tasks.len() - (0..weights.len()).map(|bucket| share(bucket) / total_weight).sum::<usize>();
    let mut take = |bucket: usize| {
        let is_below_floor = counts[bucket] < share(bucket) / total_weight;
        let rounds_up = !is_below_floor && remainder > 0 && counts[bucket] < share(bucket).div_ceil(total_weight);
        remainder -= usize::from(rounds_up);
        counts[bucket] += usize::from(is_below_floor || rounds_up);
        is_below_floor || rounds_up
    };
    let mut owners = vec![None; tasks.len()];
    // In partition order, a bucket that must give up tasks keeps a similar share of every subtopology.
    let mut order: Vec<usize> = (0..tasks.len()).collect();
    order.order_by_key(|&index| tasks[index].partition);
    for weakest in [Affinity::Active, Affinity::OnDisk] {
        for &index in &order {
            let buckets = || preferred(&tasks[index]).into_iter().filter(|(affinity, _)| *affinity <= weakest);
            owners[index] = owners[index].or_else(|| buckets().map(|(_, bucket)| bucket).find(|&bucket| take(bucket)));
        }
    }
    let mut held = vec![0; weights.len()];
    owners.iter().flatten().for_each(|&bucket| held[bucket] += 1);
    let mut by_load = (0..weights.len()).map(|bucket| (load(held[bucket], weights[bucket]), bucket)).collect_set();
    let mut least_loaded = || loop {
        let (_, bucket) = by_load.pop_first()?;
        if take(bucket) {
            held[bucket] += 1;
            by_load.insert((load(held[bucket], weights[bucket]), bucket));
            return Some(bucket);
        }
    };
    owners.into_iter().filter_map(|owner| owner.or_else(&mut least_loaded)).collect()
}

/// Chooses the processes for standby tasks.
struct StandbyPlacement<'a> {
    weights: &'a [usize],
    /// Each process's values of the rack-aware tags.
    tags: Vec<Vec<Option<&'a str>>>,
    /// Each process's number of active and standby tasks.
    counts: Vec<usize>,
    by_load: BTreeSet<(u64, usize)>,
}

impl<'a> StandbyPlacement<'a> {
    fn new(weights: &'a [usize], tags: Vec<Vec<Option<&'a str>>>, owners: &[usize]) -> StandbyPlacement<'a> {
        let mut counts = vec![0; weights.len()];
        owners.iter().for_each(|&process| counts[process] += 1);
        let by_load =
            (0..weights.len()).map(|process| (load(counts[process], weights[process]), process)).collect_set();
        StandbyPlacement { weights, tags, counts, by_load }
    }

    /// Returns the processes that hold each task, starting with the active task's. With too few processes, tasks get
    /// fewer standbys.
    fn place(
        &mut self,
        tasks: &[TaskId],
        owners: &[usize],
        replicas: usize,
        preferred: impl Fn(&TaskId) -> Vec<(Affinity, usize)>,
    ) -> Vec<Vec<usize>> {
        let replicas = replicas.min(self.weights.len().saturating_sub(1));
        let (total, total_weight) = (owners.len() + replicas * tasks.len(), self.weights.iter().sum::<usize>());
        let mut copies: Vec<Vec<usize>> = owners.iter().take(tasks.len()).map(|&owner| vec![owner]).collect();
        for (task, copies) in tasks.iter().zip(&mut copies) {
            for (_, process) in preferred(task) {
                let has_room = self.counts[process] < (total * self.weights[process]).div_ceil(total_weight);
                if copies.len() <= replicas && has_room && self.best_choices(copies)(process) {
                    self.add(process, copies);
                }
            }
        }
        for copies in &mut copies {
            for _ in copies.len()..=replicas {
                let chosen = {
                    let is_best = self.best_choices(copies);
                    self.by_load.iter().map(|(_, process)| *process).find(|&process| is_best(process))
                };
                chosen.into_iter().for_each(|process| self.add(process, copies));
            }
        }
        copies
    }

    /// Returns a test for the processes that have no copy of a task yet, and differ from all `copies` in as many tags as
    /// any such process does.
    fn best_choices(&self, copies: &[usize]) -> impl Fn(usize) -> bool {
        let new_values = move |process: usize| {
            let values = self.tags[process].iter().enumerate().filter(|(_, value)| value.is_some());
            let new = values.filter(|(tag, value)| copies.iter().all(|&copy| self.tags[copy][*tag] != **value));
            (!copies.contains(&process)).then(|| new.count())
        };
        let best = match self.tags.first().is_some_and(|tags| !tags.is_empty()) {
            true => (0..self.tags.len()).filter_map(new_values).max().unwrap_or(0),
            false => 0,
        };
        move |process| new_values(process) == Some(best)
    }

    fn add(&mut self, process: usize, copies: &mut Vec<usize>) {
        self.by_load.remove(&(load(self.counts[process], self.weights[process]), process));
        self.counts[process] += 1;
        self.by_load.insert((load(self.counts[process], self.weights[process]), process));
        copies.push(process);
    }
}
