//! The faults that destroy data on a disk. They strike one node in each round, and old records on a second one. Where there
//! are no replicas, they strike only indexes.

use std::fs;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use simos::Exit;

use super::node::{Hold, Node, descendants};
use super::plan::PLAIN;
use super::world::World;

/// Restored nodes have the higher numbers.
const LAST_CLONE: u8 = 90;
const BLOCK_BYTES: u64 = 4096;
/// The base offset, the length and the leader epoch, which no checksum covers.
const UNCHECKED_BATCH_BYTES: u64 = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Damage {
    FlippedBit,
    ZeroedBlocks,
    CutFile,
    /// A file or a directory is deleted.
    MissingFile,
    /// A file or a directory is replaced by an earlier copy.
    OldFile,
    /// One or all directories are replaced by a backup of their files.
    OldCopy,
    EmptyDisk,
}

/// Damage that is about to strike.
pub(super) struct Pending {
    damage: Damage,
    /// What an earlier copy will replace, and that copy.
    targets: Vec<PathBuf>,
    copy: Vec<(PathBuf, Option<Vec<u8>>)>,
}

impl Pending {
    /// Takes the copy that some kinds need, and lets it become outdated.
    pub(super) async fn prepare(world: &World, node: &Node, damage: Damage) -> Pending {
        let mut pending = Pending { damage, targets: Vec::new(), copy: Vec::new() };
        if matches!(damage, Damage::OldFile | Damage::OldCopy) {
            pending.targets = pick_targets(world, node, damage);
            pending.copy = node.machine.tamper(|| pending.targets.iter().flat_map(|target| read_all(target)).collect());
            world.pause(20_000).await;
        }
        pending
    }

    pub(super) async fn inflict(self, world: &World, node: &Node) {
        let Pending { damage, mut targets, copy } = self;
        let is_replaced = matches!(damage, Damage::OldFile | Damage::OldCopy);
        let hold = interrupt(world, node, !is_replaced && damage != Damage::EmptyDisk).await;
        // Only a checkpoint shows that whole batches are missing, and a crash may come before it (docs/repair.md).
        let has_records = |path: &PathBuf| path.extension().is_some_and(|kind| kind == "log") || path.is_dir();
        if damage == Damage::OldFile
            && node.process().exit() != Some(Exit::Code(0))
            && node.machine.tamper(|| targets.iter().any(has_records))
        {
            return;
        }
        if !is_replaced {
            targets = pick_targets(world, node, damage);
        }
        let results: Vec<_> = node.machine.tamper(|| match damage {
            Damage::FlippedBit | Damage::ZeroedBlocks | Damage::CutFile => {
                targets.iter().map(|path| alter(world, path, damage, u64::MAX)).collect()
            }
            _ => vec![replace(&targets, &copy)],
        });
        eprintln!("FAULT {damage:?} of node {} at {targets:?}, running: {}: {results:?}", node.id, hold.is_none());
    }
}

/// Runs a copy of a node's directories on another machine, on which an operator takes it for a test cluster.
pub(super) async fn run_clone(world: &World, node: &Node) {
    let number = world.next_clone.replace(world.next_clone.get().saturating_add(3));
    if number > LAST_CLONE || !world.has_replicas() || node.id > world.plan.node_count {
        return;
    }
    let dirs: Vec<_> = world.plan.log_dirs.iter().map(PathBuf::from).collect();
    let copy: Vec<_> = node.machine.tamper(|| dirs.iter().flat_map(|dir| read_all(dir)).collect());
    world.pause(10_000).await;
    let (host, count) = (world.plan.host(number), if world.one_in(2) { 1 } else { 3 });
    let voters: Vec<_> = (0..count).map(|n| format!("{}@{}:9093", node.id + n, world.plan.host(number + n))).collect();
    let arguments = format!("--set node.id={} --set controller.quorum.voters={}", node.id, voters.join(","));
    eprintln!("FAULT Clone of node {} as node-{number}: {arguments}", node.id);
    let clone = world.start_node(number, || replace(&dirs, &copy).map(drop), &arguments);
    world.pause(20_000).await;
    world.during_round(world.command_on(world.machine, &format!("topic delete {PLAIN} -b {host}:9092"))).await;
    clone.retire();
}

/// Flips a bit on a second node, in records that a third one has too.
pub(super) async fn rot_settled_records(world: &World) {
    let (id, segments) = world.settled_segments.borrow().clone();
    let (Some(node), Some((path, length))) = (world.node(id), world.pick(&segments)) else { return };
    world.has_rotted.set(true);
    let hold = interrupt(world, &node, true).await;
    let result = node.machine.tamper(|| alter(world, &path, Damage::FlippedBit, length));
    eprintln!("FAULT BitRot of node {id} at {path:?}, running: {}: {result:?}", hold.is_none());
}

/// Stops the broker in some way, unless it is left running.
async fn interrupt<'node>(world: &World, node: &'node Node, may_be_live: bool) -> Option<Hold<'node>> {
    node.is_damaged.set(true);
    match world.number(0..if may_be_live { 5 } else { 3 }) {
        0 => Some(node.stop().await),
        // A power cut after a kill would hide what only a kill leaves.
        1 => Some(node.crash(node.process().exit().is_none())),
        2 => Some(node.crash(false)),
        _ => None,
    }
}

fn pick_targets(world: &World, node: &Node, damage: Damage) -> Vec<PathBuf> {
    let dirs: Vec<_> = world.plan.log_dirs.iter().map(PathBuf::from).collect();
    match damage {
        Damage::OldCopy | Damage::EmptyDisk if !world.has_replicas() => Vec::new(),
        Damage::OldCopy | Damage::EmptyDisk if world.one_in(3) => dirs,
        Damage::OldCopy | Damage::EmptyDisk => world.pick(&dirs).into_iter().collect(),
        _ => pick_paths(world, node, matches!(damage, Damage::MissingFile | Damage::OldFile)),
    }
}

/// Picks a kind of file, and then one such file in one directory or in each. Partitions recover independently, so each is a
/// trial of its own.
fn pick_paths(world: &World, node: &Node, may_be_dir: bool) -> Vec<PathBuf> {
    let mut paths = node.paths(&world.plan);
    node.machine.tamper(|| {
        paths.retain(|path| may_be_dir || path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0))
    });
    let kind = |path: &PathBuf| path.file_name().unwrap_or_default().to_string_lossy().replace(char::is_numeric, "");
    let mut kinds: Vec<_> = paths.iter().map(kind).collect();
    kinds.sort();
    kinds.dedup();
    kinds.retain(|kind| world.has_replicas() || kind.ends_with("index"));
    // The files from which records are read or recovered get most of the damage.
    if let Some(suffix) = world.pick(&[".log", ".log", "index", "journal", "", ""])
        && kinds.iter().any(|kind| kind.ends_with(suffix))
    {
        kinds.retain(|kind| kind.ends_with(suffix));
    }
    let chosen = world.pick(&kinds);
    paths.retain(|path| Some(kind(path)) == chosen);
    paths.sort();
    let one_of = |siblings: &[PathBuf]| if world.one_in(3) { world.pick(siblings) } else { siblings.last().cloned() };
    let each: Vec<_> = paths.chunk_by(|first, second| first.parent() == second.parent()).filter_map(one_of).collect();
    if world.one_in(4) { world.pick(&each).into_iter().collect() } else { each }
}

/// Empties all volumes of a stopped node.
pub(super) fn replace_disks(world: &World, node: &Node) {
    let dirs: Vec<_> = world.plan.log_dirs.iter().map(PathBuf::from).collect();
    node.machine.tamper(|| replace(&dirs, &[])).expect("cannot empty a volume");
}

/// Returns a path and all below it, each with its contents unless it is a directory.
fn read_all(path: &Path) -> Vec<(PathBuf, Option<Vec<u8>>)> {
    let paths = [path.to_owned()].into_iter().filter(|path| path.exists()).chain(descendants(path));
    paths.map(|path| (path.clone(), fs::read(path).ok())).collect()
}

/// Changes a file in place, below `limit_bytes`.
fn alter(world: &World, path: &Path, damage: Damage, limit_bytes: u64) -> io::Result<String> {
    let (file, bytes) = (fs::File::options().write(true).open(path)?, fs::read(path)?);
    let length = limit_bytes.min(bytes.len() as u64);
    if length == 0 {
        return Ok("nothing to change".to_owned());
    }
    let starts = batch_starts(&bytes[..length as usize]);
    let position = match (world.number(0..5), world.pick(&starts)) {
        (0 | 4, Some(start)) => (start + world.number(0..UNCHECKED_BATCH_BYTES)).min(length - 1),
        (1, _) => length - 1 - world.magnitude(length),
        (2, _) => world.magnitude(length),
        _ => world.number(0..length),
    };
    let detail = match damage {
        // A cut between two batches would be an undetectable rollback.
        Damage::CutFile => file.set_len(position + u64::from(starts.contains(&position))).map(|()| String::new())?,
        Damage::ZeroedBlocks => {
            let first = position - position % BLOCK_BYTES;
            let blocks = if world.one_in(3) { length } else { 1 + world.magnitude(256) };
            let count = (blocks * BLOCK_BYTES).min(length - first);
            file.write_all_at(&vec![0; count as usize], first).map(|()| format!("{count} bytes around "))?
        }
        _ => {
            let bit = world.number(0..8);
            file.write_all_at(&[bytes[position as usize] ^ (1 << bit)], position).map(|()| format!("bit {bit} of "))?
        }
    };
    file.sync_all()?;
    Ok(format!("{detail}byte {position} of {}", bytes.len()))
}

fn batch_starts(bytes: &[u8]) -> Vec<u64> {
    let (mut starts, mut position) = (Vec::new(), 0);
    for batch in protocol::records::batches(bytes).map_while(Result::ok) {
        starts.push(position);
        position += batch.size_bytes() as u64;
    }
    starts
}

fn replace(targets: &[PathBuf], copy: &[(PathBuf, Option<Vec<u8>>)]) -> io::Result<String> {
    for target in targets {
        // A mount point stays.
        let _ = fs::remove_dir_all(target).or_else(|_| fs::remove_file(target));
    }
    for (path, content) in copy {
        content.as_ref().map_or_else(|| fs::create_dir_all(path), |content| fs::write(path, content))?;
    }
    for mount_point in targets.iter().map(|target| target.components().take(2).collect::<PathBuf>()) {
        rustix::fs::syncfs(fs::File::open(mount_point)?)?;
    }
    Ok(format!("{} files put back", copy.len()))
}
