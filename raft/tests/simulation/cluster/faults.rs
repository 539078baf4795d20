//! Fault scenarios. Unless noted otherwise, each leaves at least one intact copy of all committed data.

use std::path::Path;

use state::cluster::Image;

use super::disk::{Backup, DATA_DIR, Volume};
use super::node::config_keys;
use super::world::{SPARE, World};

type Fault = fn(&mut World);

const FAULTS: [(&str, Fault); 13] = [
    ("restart some", restart_some),
    ("isolate one", isolate_one),
    ("slow disks", slow_disks),
    ("hung disk", hung_disk),
    ("roll back one", roll_back_one),
    ("older copy with a lagging node", stale_backup_with_lagging_node),
    ("undetectable rollback", undetectable_rollback),
    ("restore all, node by node", restore_all),
    ("damage a file", damage_file),
    ("damage a majority", damage_majority),
    ("wipe one", wipe_one),
    ("start a clone", start_clone),
    ("recover from one node", recover_from_one),
];

pub(super) fn inject(world: &mut World) {
    let node = pick_member(world);
    let backup = world.machine(node).volume.backup();
    world.backups.entry(node).or_insert(backup);
    world.workload().is_idle = world.random.u8(..4) == 0;
    pause(world);
    let (name, fault) = world.random.choice(FAULTS).unwrap();
    world.trace_event(&format!("--- {name}"));
    fault(world);
}

/// Picks a random member, with a bias toward the controller.
fn pick_member(world: &mut World) -> usize {
    if world.random.bool() { world.controller() } else { *world.random.choice(&world.members).unwrap() }
}

fn shuffled_voters(world: &mut World) -> Vec<usize> {
    let mut voters = world.voters.clone();
    world.random.shuffle(&mut voters);
    voters
}

fn pause(world: &mut World) {
    let pause_ms = world.random.u64(..3_000);
    world.run_ms(pause_ms);
}

/// Restores a block-level snapshot, or a copy of the files.
fn restore(world: &mut World, node: usize, backup: &Backup, is_snapshot: bool) {
    world.trace_event(&format!("restore {node} from a {}", if is_snapshot { "snapshot" } else { "copy" }));
    let identity = if is_snapshot { backup.identity } else { world.random.u64(..) };
    world.machine(node).volume = Volume::restored(&Backup { identity, files: backup.files.clone() });
}

/// Half of the time, starts the node and cuts its power during startup.
fn interrupt_startup(world: &mut World, node: usize) {
    if world.random.bool() {
        world.start(node);
        let startup_ms = world.random.u64(..400);
        world.run_ms(startup_ms);
        world.cut_power(node);
    }
}

fn restart_some(world: &mut World) {
    let count = world.random.usize(1..=world.voters.len());
    let voters = shuffled_voters(world);
    voters[..count].iter().for_each(|node| world.take_down(*node));
    pause(world);
    if count == voters.len() {
        // Restart only a bare majority of the voters, which must be enough to make progress.
        voters[..=count / 2].iter().for_each(|node| world.start(*node));
        world.expect_progress(20_000);
    }
}

fn isolate_one(world: &mut World) {
    let node = pick_member(world);
    world.isolate(node);
    world.expect_progress(10_000);
    pause(world);
}

fn slow_disks(world: &mut World) {
    let (flush_ms, controller) = (world.random.choice([350, 700, 1_500]).unwrap(), world.controller());
    world.trace_event(&format!("flushes take {flush_ms} ms"));
    world.members.iter().for_each(|node| world.machine(*node).volume.set_flush_ms(flush_ms));
    let term = world.view(controller).unwrap().status.term;
    world.expect_progress(10_000 + 40 * flush_ms);
    if world.view(controller).unwrap().status.term != term {
        world.fail("slow flushes have deposed the controller");
    }
    world.take_down(controller);
    world.expect_progress(10_000 + 40 * flush_ms);
}

fn hung_disk(world: &mut World) {
    let node = pick_member(world);
    world.machine(node).volume.set_flush_ms(20_000);
    world.expect_progress(12_000);
}

fn roll_back_one(world: &mut World) {
    let node = pick_member(world);
    let recent = world.machine(node).volume.backup();
    let backup = world.backups.remove(&node).unwrap_or(recent);
    pause(world);
    world.take_down(node);
    pause(world);
    let is_snapshot = world.random.bool();
    // Do not restore the backup if the node's data directory was wiped after the backup was taken. The backup then has
    // an outdated directory ID, and the cluster would reject it.
    if same_directory(&backup, &world.machine(node).volume.backup()) {
        restore(world, node, &backup, is_snapshot);
    }
    interrupt_startup(world, node);
}

fn same_directory(one: &Backup, other: &Backup) -> bool {
    let directory_id = |backup: &Backup| {
        let (_, content) = backup.files.iter().find(|(path, _)| path.ends_with("meta.properties"))?;
        String::from_utf8_lossy(content).lines().find(|line| line.starts_with("directory.id")).map(str::to_owned)
    };
    directory_id(one) == directory_id(other)
}

/// How a voter is rolled back.
struct Rollback {
    /// Whether the backup is a block-level snapshot instead of a file-level copy.
    is_snapshot: bool,
    /// Whether the voters that restart with the restored voter saw its log grow after the backup was taken, and so can
    /// detect the rollback.
    has_witness: bool,
}

/// Leaves a majority running that consists of one restored voter and lagging voters. Returns the other members, which are down.
fn start_stale_majority(world: &mut World, rollback: Rollback) -> Vec<usize> {
    let Rollback { is_snapshot, has_witness } = rollback;
    let voters = shuffled_voters(world);
    let (restored, lagging) = (voters[0], &voters[1..=voters.len() / 2]);
    if !has_witness {
        lagging.iter().for_each(|node| world.stop(*node));
    }
    let backup = world.machine(restored).volume.backup();
    if has_witness {
        world.expect_progress(10_000);
        world.run_ms(2_000);
        lagging.iter().for_each(|node| world.take_down(*node));
    }
    world.expect_progress(10_000);
    world.run_ms(500);
    world.members.clone().into_iter().for_each(|node| world.kill(node));
    restore(world, restored, &backup, is_snapshot);
    voters[..=voters.len() / 2].iter().for_each(|node| world.start(*node));
    world.members.iter().copied().filter(|node| *node != restored && !lagging.contains(node)).collect()
}

fn stale_backup_with_lagging_node(world: &mut World) {
    let is_snapshot = world.random.bool();
    let has_witness = is_snapshot || world.random.bool();
    start_stale_majority(world, Rollback { is_snapshot, has_witness });
    if world.run_until(8_000, |world| world.members.iter().any(|node| world.view(*node).is_some())) {
        world.fail("a stale majority serves");
    }
}

/// Restores a block-level snapshot while all nodes that saw later entries (the witnesses) are down. The majority then
/// serves old metadata. A witness must refuse to follow that majority, and `ottla cluster recover` on the witness must
/// bring everything back.
fn undetectable_rollback(world: &mut World) {
    let absent = start_stale_majority(world, Rollback { is_snapshot: true, has_witness: false });
    let acknowledged = world.workload().acknowledged.clone();
    world.rewind_to(&Image::default());
    world.expect_progress(20_000);
    let witness = absent[0];
    world.start(witness);
    world.run_until(20_000, |world| world.exit_reason(witness).is_some());
    let reason =
        world.exit_reason(witness).unwrap_or_else(|| world.fail("the witness follows a cluster that lost entries"));
    assert!(reason.contains("files are unchanged"), "{reason}");
    recover(world, witness);
    world.workload().acknowledged.extend(acknowledged);
}

fn restore_all(world: &mut World) {
    let (voters, is_snapshot) = (shuffled_voters(world), world.random.bool());
    let observers = world.members[voters.len()..].to_vec();
    let (mut backups, mut newest) = (Vec::new(), None);
    for node in observers.into_iter().chain(voters) {
        pause(world);
        backups.push((node, world.machine(node).volume.backup()));
        newest = world.view(node).map(|view| view.image);
    }
    pause(world);
    for (node, backup) in &backups {
        world.kill(*node);
        restore(world, *node, backup, is_snapshot);
    }
    world.rewind_to(&newest.unwrap());
    if is_snapshot {
        // Start every node, because a restored block-level snapshot can be detected only by comparing the directories
        // of all nodes.
        world.members.clone().into_iter().for_each(|node| world.start(node));
    }
}

fn damage(world: &mut World, node: usize, is_wanted: impl Fn(&Path) -> bool) {
    let mut backup = world.machine(node).volume.backup();
    let candidates: Vec<usize> = (0..backup.files.len())
        .filter(|at| is_wanted(&backup.files[*at].0) && !backup.files[*at].1.is_empty())
        .collect();
    let index = world.random.choice(candidates).unwrap();
    let (path, content) = &mut backup.files[index];
    let (path, position) = (path.display().to_string(), world.random.usize(..content.len()));
    match world.random.u8(..3) {
        0 => content[position] ^= 1 << world.random.u8(..8),
        1 => content.truncate(position),
        _ => drop(backup.files.remove(index)),
    }
    // Skip damage that turns a file's `version=` into a later format version, because the node would refuse to start.
    if !backup.files.iter().any(|(_, content)| {
        content.starts_with(b"version=") && content.get(8).is_some_and(|digit| (b'3'..=b'9').contains(digit))
    }) {
        world.trace_event(&format!("damage {path} of {node} at byte {position}"));
        world.machine(node).volume = Volume::restored(&backup);
    }
}

fn damage_file(world: &mut World) {
    let node = pick_member(world);
    world.take_down(node);
    damage(world, node, |_| true);
    interrupt_startup(world, node);
}

fn damage_majority(world: &mut World) {
    world.workload().is_idle = true;
    world.run_ms(2_000);
    world.members.clone().into_iter().for_each(|node| world.kill(node));
    for node in shuffled_voters(world).into_iter().skip(1) {
        damage(world, node, |path| path.extension().is_some_and(|extension| extension == "log"));
    }
}

fn wipe(world: &mut World, node: usize) {
    let volume = Volume::new(world.random.u64(..));
    world.machine(node).volume = volume;
}

fn wipe_one(world: &mut World) {
    let node = pick_member(world);
    world.take_down(node);
    if world.random.bool() {
        wipe(world, node);
    } else {
        let mut backup = world.machine(node).volume.backup();
        backup.files.retain(|(path, _)| path.parent() == Some(Path::new(DATA_DIR)));
        restore(world, node, &backup, true);
    }
    interrupt_startup(world, node);
    world.start(node);
    if !world.run_until(30_000, |world| world.view(node).is_some()) {
        world.fail("the replaced node does not become ready");
    }
    // Once the node is ready, the cluster must tolerate another node failure.
    let other = shuffled_voters(world).into_iter().find(|other| *other != node).unwrap();
    world.kill(other);
    world.expect_progress(10_000);
}

fn start_clone(world: &mut World) {
    let (node, is_snapshot) = (pick_member(world), world.random.bool());
    let backup = world.machine(node).volume.backup();
    restore(world, SPARE, &backup, is_snapshot);
    let cluster_hosts = world.machine(node).voter_hosts.clone();
    let voter_hosts = if world.random.bool() { cluster_hosts } else { vec![format!("n{SPARE}")] };
    world.machine(SPARE).voter_hosts = voter_hosts;
    world.machine(SPARE).node_id = node as i32;
    let before = world.view(node).unwrap().status;
    world.start(SPARE);
    if world.run_until(8_000, |world| world.view(SPARE).is_some()) {
        world.fail("the clone serves");
    }
    world.kill(SPARE);
    let after = world.view(node).unwrap_or_else(|| world.fail("the original has stopped")).status;
    let ids = |status: &raft::QuorumStatus| {
        status.voters.iter().chain(&status.observers).map(|member| member.directory_id).collect::<Vec<_>>()
    };
    assert_eq!((ids(&before), before.term), (ids(&after), after.term), "the clone has disturbed the cluster");
}

fn recover_from_one(world: &mut World) {
    let survivor = shuffled_voters(world)[0];
    let image = world.view(survivor).unwrap().image;
    recover(world, survivor);
    world.workload().acknowledged.extend(config_keys(&image));
}

/// Recovers the cluster from `survivor`. Then checks that each other member exits as fenced when started, and wipes its
/// disk.
fn recover(world: &mut World, survivor: usize) {
    world.members.clone().into_iter().for_each(|node| world.kill(node));
    world.trace_event(&format!("recover from {survivor}"));
    let volume = world.machine(survivor).volume.clone();
    raft::recover(&volume, Path::new(DATA_DIR), &[]).unwrap();
    world.rewind_to(&Image::default());
    world.start(survivor);
    world.expect_progress(20_000);
    for node in world.members.clone().into_iter().filter(|node| *node != survivor) {
        world.start(node);
        world.run_until(10_000, |world| world.exit_reason(node).is_some());
        let reason = world.exit_reason(node).unwrap_or_else(|| world.fail("an old member is not fenced"));
        assert!(reason.contains("is fenced"), "{reason}");
        world.kill(node);
        wipe(world, node);
    }
}
