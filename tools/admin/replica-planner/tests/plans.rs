//! Checks plans for chosen and for seeded random clusters.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;

use replica_planner::{
    Broker, Layout, Move, Partition, PlanError, balance, change_replication_factor, check_disk_space, drain,
    raise_replication_factor,
};

const GIB: u64 = 1 << 30;

/// Brokers 1, 2 and so on, with one character of `racks` each.
fn cluster(racks: &str) -> Layout {
    let brokers = (1..)
        .zip(racks.chars())
        .map(|(id, rack)| (id, Broker { rack: Some(rack.into()), is_up: true, is_cordoned: false }));
    Layout { brokers: brokers.collect(), partitions: Vec::new() }
}

fn add_partition(layout: &mut Layout, topic: &str, replicas: &[i32], size_bytes: u64) {
    layout.partitions.push(Partition {
        topic: topic.into(),
        index: layout.partitions.len() as i32,
        replicas: replicas.to_vec(),
        leader: Some(replicas[0]),
        isr: replicas.to_vec(),
        is_reassigning: false,
        size_bytes,
    });
}

fn applied(layout: &Layout, moves: &[Move<'_>]) -> Layout {
    let mut after = layout.clone();
    for planned in moves {
        after.partitions[planned.partition.index as usize].replicas.clone_from(&planned.replicas);
    }
    after
}

/// Returns the balanced layout and the number of replicas that are copied to reach it.
fn balanced(layout: &Layout, drained: &[i32]) -> (Layout, usize) {
    let moves = balance(layout, &drained.iter().copied().collect()).unwrap();
    (applied(layout, &moves), moves.iter().flat_map(Move::added_replicas).count())
}

/// Sums `weight` over the partitions, for each broker.
fn per_broker(layout: &Layout, weight: impl Fn(&Partition, i32) -> u64) -> Vec<u64> {
    layout.brokers.keys().map(|id| layout.partitions.iter().map(|partition| weight(partition, *id)).sum()).collect()
}

fn replica_counts(layout: &Layout) -> Vec<u64> {
    per_broker(layout, |partition, id| partition.replicas.contains(&id).into())
}

fn leader_counts(layout: &Layout) -> Vec<u64> {
    per_broker(layout, |partition, id| (partition.replicas[0] == id).into())
}

fn spread(values: &[u64]) -> u64 {
    values.iter().max().unwrap() - values.iter().min().unwrap()
}

fn rack_count(layout: &Layout, brokers: impl IntoIterator<Item = i32>) -> usize {
    brokers.into_iter().map(|id| &layout.brokers[&id].rack).collect::<BTreeSet<_>>().len()
}

fn random_cluster(rng: &mut fastrand::Rng, racks: u8, size_max_bytes: u64) -> Layout {
    let names: String = (0..rng.usize(4..9)).map(|_| char::from(b'a' + rng.u8(..racks))).collect();
    let mut layout = cluster(&names);
    // The remaining brokers are new and empty.
    let mut old_brokers: Vec<i32> = (1..=rng.i32(3..=names.len() as i32)).collect();
    for topic in 0..rng.usize(1..6) {
        let factor = rng.usize(1..=3);
        for _ in 0..rng.usize(1..20) {
            rng.shuffle(&mut old_brokers);
            add_partition(&mut layout, &topic.to_string(), &old_brokers[..factor], rng.u64(..=size_max_bytes));
        }
    }
    layout
}

#[test]
fn new_brokers_get_their_share_of_every_topic_and_of_the_leaders() {
    let mut layout = cluster("aaaaa");
    for topic in ["orders", "payments"] {
        (0..5000).for_each(|_| add_partition(&mut layout, topic, &[1, 2, 3], 0));
    }
    let (after, copies) = balanced(&layout, &[]);
    assert_eq!((replica_counts(&after), leader_counts(&after), copies), (vec![6000; 5], vec![2000; 5], 12_000));
    let orders = per_broker(&after, |one, id| (&*one.topic == "orders" && one.replicas.contains(&id)).into());
    assert!(spread(&orders) < 300, "{orders:?}");
}

#[test]
fn replica_counts_are_evened_out_with_the_fewest_copies() {
    for seed in 0..300 {
        let layout = random_cluster(&mut fastrand::Rng::with_seed(seed), 1, 0);
        let (after, copies) = balanced(&layout, &[]);
        assert!(spread(&replica_counts(&after)) <= 1, "seed {seed}");
        // The brokers that hold most keep the remainder of the division.
        let mut counts = replica_counts(&layout);
        counts.sort_by_key(|count| std::cmp::Reverse(*count));
        let (total, brokers) = (counts.iter().sum::<u64>(), counts.len() as u64);
        let share = |rank: u64| total / brokers + u64::from(rank < total % brokers);
        let excess: u64 = (0..).zip(&counts).map(|(rank, count)| count.saturating_sub(share(rank))).sum();
        assert_eq!(copies as u64, excess, "seed {seed}");
    }
}

#[test]
fn any_plan_keeps_the_replication_factor_uses_all_racks_and_is_final() {
    for seed in 0..1000 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let layout = random_cluster(&mut rng, 3, 4 * GIB);
        let drained: Vec<i32> = rng.bool().then(|| rng.i32(1..=4)).into_iter().collect();
        let (after, _) = balanced(&layout, &drained);
        let racks = rack_count(&layout, layout.brokers.keys().copied().filter(|id| !drained.contains(id)));
        for (old, new) in layout.partitions.iter().zip(&after.partitions) {
            let brokers: BTreeSet<i32> = new.replicas.iter().copied().filter(|id| !drained.contains(id)).collect();
            assert_eq!([brokers.len(), new.replicas.len()], [old.replicas.len(); 2], "seed {seed}: {new:?}");
            assert_eq!(rack_count(&layout, brokers), racks.min(new.replicas.len()), "seed {seed}: {new:?}");
        }
        assert!(balance(&after, &drained.iter().copied().collect()).unwrap().is_empty(), "seed {seed}");
    }
}

#[test]
fn large_replicas_are_swapped_for_small_ones_only_if_the_difference_matters() {
    let with_sizes = |large_bytes| {
        let mut layout = cluster("aa");
        (0..4).for_each(|_| add_partition(&mut layout, "large", &[1], large_bytes));
        (0..4).for_each(|_| add_partition(&mut layout, "small", &[2], 0));
        balanced(&layout, &[])
    };
    let (after, copies) = with_sizes(GIB);
    let usage = per_broker(&after, |one, id| if one.replicas == [id] { one.size_bytes } else { 0 });
    assert_eq!((usage, replica_counts(&after), copies), (vec![2 * GIB; 2], vec![4; 2], 4));
    assert_eq!(with_sizes(GIB / 100).1, 0);
}

#[test]
fn leadership_passes_through_a_third_broker_without_copying() {
    let mut layout = cluster("aaa");
    // Brokers 1, 2 and 3 lead three, two and one partitions. No partition has replicas on both 1 and 3.
    for replicas in [&[1, 2][..], &[1], &[1], &[2, 3], &[2, 3], &[3]] {
        add_partition(&mut layout, "t", replicas, 0);
    }
    let (after, copies) = balanced(&layout, &[]);
    assert_eq!((leader_counts(&after), copies), (vec![2; 3], 0));
}

#[test]
fn leaders_are_even_within_each_topic_and_in_total() {
    for seed in 0..200 {
        let (mut rng, mut layout) = (fastrand::Rng::with_seed(seed), cluster("aaa"));
        (0..50).for_each(|_| add_partition(&mut layout, "__consumer_offsets", &[1, 2, 3], 0));
        let topics: Vec<String> = (0..rng.usize(1..12)).map(|number| number.to_string()).collect();
        for topic in &topics {
            (0..rng.usize(1..8)).for_each(|_| add_partition(&mut layout, topic, &[1, 2, 3], 0));
        }
        let (after, copies) = balanced(&layout, &[]);
        assert!(copies == 0 && spread(&leader_counts(&after)) <= 1, "seed {seed}");
        for topic in &topics {
            let leaders = per_broker(&after, |one, id| (*one.topic == **topic && one.replicas[0] == id).into());
            assert!(spread(&leaders) <= 1, "seed {seed}: {leaders:?}");
        }
    }
}

#[test]
fn impossible_requests_are_refused() {
    let mut layout = cluster("aaa");
    add_partition(&mut layout, "t", &[1, 2], 0);
    let error = |layout: &Layout, drained: &[i32]| balance(layout, &drained.iter().copied().collect()).err();
    assert_eq!(error(&layout, &[7]), Some(PlanError::UnknownBroker(7)));
    let too_few = PlanError::TooFewBrokers { partition: "t-0".into(), replicas: 2, available: 1 };
    assert_eq!(error(&layout, &[2, 3]), Some(too_few));

    layout.brokers.get_mut(&2).unwrap().is_up = false;
    assert_eq!((error(&layout, &[]), error(&layout, &[2])), (Some(PlanError::BrokerDown(2)), None));
    layout.brokers.remove(&2);
    assert_eq!((error(&layout, &[]), error(&layout, &[2])), (Some(PlanError::BrokerDown(2)), None));
    layout.partitions[0].leader = None;
    assert_eq!(error(&layout, &[2]), Some(PlanError::Offline("t-0".into())));
    layout.partitions[0].is_reassigning = true;
    assert_eq!(error(&layout, &[2]), Some(PlanError::Reassigning("t-0".into())));
}

fn with_factor(layout: &Layout, factor: usize) -> Result<BTreeMap<i32, Vec<i32>>, PlanError> {
    let moves = change_replication_factor(layout, "t", NonZeroUsize::new(factor).unwrap())?;
    Ok(moves.into_iter().map(|planned| (planned.partition.index, planned.replicas)).collect())
}

#[test]
fn replicas_are_added_in_other_racks_on_the_emptiest_brokers_that_are_up() {
    let mut layout = cluster("aabbc");
    layout.brokers.get_mut(&5).unwrap().is_up = false;
    add_partition(&mut layout, "t", &[1], 0);
    add_partition(&mut layout, "other", &[3], 0);
    assert_eq!(with_factor(&layout, 2), Ok([(0, vec![1, 4])].into()));
    assert_eq!(with_factor(&layout, 1), Ok([].into()));
    let too_few = PlanError::TooFewBrokers { partition: "t-0".into(), replicas: 5, available: 4 };
    assert_eq!(with_factor(&layout, 5), Err(too_few));
}

#[test]
fn lagging_replicas_are_removed_first_and_the_leader_never() {
    let mut layout = cluster("aab");
    add_partition(&mut layout, "t", &[1, 2, 3], 0);
    add_partition(&mut layout, "t", &[1, 2, 3], 0);
    layout.partitions[0].leader = Some(2);
    layout.partitions[1].isr = vec![1, 2];
    assert_eq!(with_factor(&layout, 2), Ok([(0, vec![2, 3]), (1, vec![1, 2])].into()));
    assert_eq!(with_factor(&layout, 1), Ok([(0, vec![2]), (1, vec![1])].into()));
}

#[test]
fn moves_must_fit_the_free_space_of_each_receiving_broker() {
    let mut layout = cluster("aa");
    (0..2).for_each(|_| add_partition(&mut layout, "t", &[1], GIB));
    let moves = change_replication_factor(&layout, "t", NonZeroUsize::new(2).unwrap()).unwrap();
    let check = |free_bytes| check_disk_space(&moves, &[(1, 0), (2, free_bytes)].into());
    assert_eq!(check(2 * GIB), Ok(()));
    assert!(check(GIB).unwrap_err().to_string().starts_with("broker 2 would receive 2048 MiB but has only 1024 MiB"));
}

fn targets(moves: &[Move<'_>]) -> Vec<(i32, Vec<i32>)> {
    moves.iter().map(|planned| (planned.partition.index, planned.replicas.clone())).collect()
}

#[test]
fn draining_moves_only_the_departing_replicas_even_with_a_broker_down() {
    let mut layout = cluster("aaaaa");
    add_partition(&mut layout, "t", &[5, 1], 0);
    add_partition(&mut layout, "t", &[1, 2], 0);
    add_partition(&mut layout, "t", &[1, 5], 0);
    add_partition(&mut layout, "t", &[5], 0);
    layout.brokers.get_mut(&2).unwrap().is_up = false;
    (layout.partitions[2].is_reassigning, layout.partitions[3].leader) = (true, None);
    let moves = drain(&layout, &BTreeSet::from([5]), false).unwrap();
    assert_eq!(targets(&moves), [(0, vec![3, 1]), (2, vec![1, 4])]);
    let rest = drain(&applied(&layout, &moves), &BTreeSet::from([5]), false).map(|moves| moves.len());
    assert_eq!(rest, Err(PlanError::Offline("t-3".into())));
}

#[test]
fn draining_lowers_the_factor_only_to_the_number_of_remaining_brokers() {
    let (mut layout, drained) = (cluster("aaaa"), BTreeSet::from([3, 4]));
    add_partition(&mut layout, "t", &[3, 4, 1], 0);
    assert!(matches!(drain(&layout, &drained, false), Err(PlanError::TooFewBrokers { replicas: 3, .. })));
    assert_eq!(targets(&drain(&layout, &drained, true).unwrap()), [(0, vec![2, 1])]);
    layout.brokers.get_mut(&2).unwrap().is_up = false;
    assert!(matches!(drain(&layout, &drained, true), Err(PlanError::TooFewBrokers { replicas: 2, .. })));
}

#[test]
fn cordoned_broker_keeps_its_replicas_and_gets_none() {
    let mut layout = cluster("aaa");
    add_partition(&mut layout, "kept", &[3], 0);
    (0..4).for_each(|_| add_partition(&mut layout, "t", &[1], 0));
    layout.brokers.get_mut(&3).unwrap().is_cordoned = true;
    let count = |partition: &Partition, id| u64::from(partition.replicas.contains(&id));
    assert_eq!(per_broker(&balanced(&layout, &[]).0, count), [2, 2, 1]);
    let raised = raise_replication_factor(&layout, &BTreeSet::from(["t"]), NonZeroUsize::new(3).unwrap());
    assert_eq!(per_broker(&applied(&layout, &raised), count), [4, 4, 1]);
}
