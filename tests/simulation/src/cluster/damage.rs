//! The faults that destroy data on a disk. They strike one node in each round, and old records on a second one. Where there
//! are no replicas, they strike only indexes.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use protocol::records::batches;
use simos::Exit;

use super::clients::visitor;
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

impl Damage {
    pub(super) const ALL: &[Damage] = &[
        Damage::FlippedBit,
        Damage::ZeroedBlocks,
        Damage::CutFile,
        Damage::MissingFile,
        Damage::OldFile,
        Damage::OldCopy,
        Damage::EmptyDisk,
    ];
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
            world.pause(if world.one_in(3) { 20_000 } else { 2_000 }).await;
        }
        pending
    }

    /// An old copy of all directories, as they are now.
    pub(super) fn backup(world: &World, node: &Node) -> Pending {
        let targets: Vec<_> = world.plan.log_dirs.iter().map(PathBuf::from).collect();
        let copy = node.machine.tamper(|| targets.iter().flat_map(|target| read_all(target)).collect());
        Pending { damage: Damage::OldCopy, targets, copy }
    }

    /// Damage to files whose names end with `suffix`.
    pub(super) fn aimed_at(world: &World, node: &Node, damage: Damage, suffix: &str) -> Pending {
        // Without its metadata, a node would not start at all.
        let is_wanted = |kind: &str| kind.ends_with(suffix) && !kind.starts_with("wal");
        Pending { damage, targets: pick_of_kinds(world, candidates(world, node, false), is_wanted), copy: Vec::new() }
    }

    pub(super) async fn inflict(self, world: &World, node: &Node) {
        let Pending { damage, mut targets, copy } = self;
        let is_replaced = matches!(damage, Damage::OldFile | Damage::OldCopy);
        let _hold = interrupt(world, node, !is_replaced && damage != Damage::EmptyDisk).await;
        // Only a checkpoint shows that whole batches are missing, and a crash may come before it (ARCHITECTURE.md).
        let has_records =
            |path: &PathBuf| kind_of(path).ends_with(".log") || path.ends_with("ottla-journal") || path.is_dir();
        // A broker that is stopped before it is ready writes none either.
        let has_checkpoint =
            node.process().exit() == Some(Exit::Code(0)) && node.process().output().contains(" INFO ready ");
        if damage == Damage::OldFile && !has_checkpoint && node.machine.tamper(|| targets.iter().any(has_records)) {
            return;
        }
        if !is_replaced && targets.is_empty() {
            targets = pick_targets(world, node, damage);
        }
        let results: Vec<_> = node.machine.tamper(|| match damage {
            Damage::FlippedBit | Damage::ZeroedBlocks | Damage::CutFile => {
                targets.iter().map(|path| alter(world, path, damage, u64::MAX)).collect()
            }
            _ => vec![replace(&targets, &copy)],
        });
        eprintln!("FAULT {damage:?} of node {} at {targets:?}, running: {}: {results:?}", node.id, node.is_running());
        if node.is_running() {
            visitor::read_everywhere(world, node).await;
        }
    }
}

/// Runs a copy of a node's directories on another machine, on which an operator takes it for a test cluster.
pub(super) async fn run_clone(world: &World, node: &Node) {
    let number = world.next_clone.replace(world.next_clone.get().saturating_add(3));
    if number > LAST_CLONE || !world.has_replicas() || world.plan.has_controller || node.id > world.plan.node_count {
        return;
    }
    let Pending { targets: dirs, copy, .. } = Pending::backup(world, node);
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
    let _hold = interrupt(world, &node, true).await;
    let result = node.machine.tamper(|| alter(world, &path, Damage::FlippedBit, length));
    eprintln!("FAULT BitRot of node {id} at {path:?}, running: {}: {result:?}", node.is_running());
    if node.is_running() {
        visitor::read_everywhere(world, &node).await;
    }
}

/// Stops the broker in some way, unless it is left running.
async fn interrupt<'node>(world: &World, node: &'node Node, may_be_live: bool) -> Option<Hold<'node>> {
    node.is_damaged.set(true);
    match world.number(0..if may_be_live { 5 } else { 3 }) {
        0 => Some(node.stop().await),
        // A power cut after a kill would hide what only a kill leaves.
        1 => Some(node.crash(node.process().exit().is_none())),
        2 => Some(node.crash(false)),
        _ => {
            world.has_live_damage.set(true);
            None
        }
    }
}

fn pick_targets(world: &World, node: &Node, damage: Damage) -> Vec<PathBuf> {
    let dirs: Vec<_> = world.plan.log_dirs.iter().map(PathBuf::from).collect();
    match damage {
        Damage::OldCopy | Damage::EmptyDisk if !world.has_replicas() => Vec::new(),
        Damage::OldCopy | Damage::EmptyDisk if world.one_in(3) => dirs,
        // The first directory has the metadata, which would give the damage away.
        Damage::OldCopy if world.one_in(2) => dirs.last().cloned().into_iter().collect(),
        Damage::OldCopy | Damage::EmptyDisk => world.pick(&dirs).into_iter().collect(),
        _ => pick_paths(world, node, matches!(damage, Damage::MissingFile | Damage::OldFile)),
    }
}

fn candidates(world: &World, node: &Node, may_be_dir: bool) -> Vec<PathBuf> {
    let mut paths = node.paths(&world.plan);
    node.machine.tamper(|| {
        paths.retain(|path| may_be_dir || path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0))
    });
    paths
}

/// A file's name without its numbers.
fn kind_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().replace(char::is_numeric, "")
}

/// Picks one or more kinds of file, because one may be the evidence of damage to another.
fn pick_paths(world: &World, node: &Node, may_be_dir: bool) -> Vec<PathBuf> {
    let paths = candidates(world, node, may_be_dir);
    let kinds: Vec<_> = paths.iter().map(|path| kind_of(path)).collect::<BTreeSet<_>>().into_iter().collect();
    let (any, common) = (world.pick(&kinds), world.pick(&paths).map(|path| kind_of(&path)));
    let (choice, has_journal) = (world.number(0..8), kinds.iter().any(|kind| kind.ends_with("journal")));
    // The files from which records are read or recovered get most of the damage.
    pick_of_kinds(world, paths, |kind| match choice {
        _ if !world.has_replicas() => kind.ends_with("index"),
        0 => kind.ends_with("index"),
        1 if has_journal => kind.ends_with("journal"),
        1..=3 => kind == ".log",
        4 => kind == ".log" || kind == "segment-manifest",
        5 => kind == ".log" || Some(kind) == common.as_deref(),
        _ => Some(kind) == any.as_deref(),
    })
}

/// Picks a file of each wanted kind in each directory. Partitions recover independently, so each is a trial of its own.
fn pick_of_kinds(world: &World, mut paths: Vec<PathBuf>, is_wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let group = |path: &PathBuf| (path.parent().map(Path::to_owned), kind_of(path));
    paths.retain(|path| is_wanted(&kind_of(path)));
    paths.sort_by_cached_key(|path| (group(path), path.clone()));
    world.pick_from_groups(paths.chunk_by(|first, second| group(first) == group(second)))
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
    let last_write = simos::last_write_position(path).filter(|position| *position < length);
    let position = match (world.number(0..7), world.pick(&starts), last_write) {
        (0, Some(start), _) | (1 | 2, _, Some(start)) => start + world.number(0..UNCHECKED_BATCH_BYTES),
        (3, _, Some(start)) => start + world.magnitude(length - start),
        (4, ..) => length - 1 - world.magnitude(length),
        (5, ..) => world.magnitude(length),
        _ => world.number(0..length),
    };
    let mut position = position.min(length - 1);
    let detail = match damage {
        // A cut between two batches would be an undetectable rollback, and so would one that the journal fills in part.
        Damage::CutFile => {
            let has_journal = path.ancestors().any(|dir| dir.join("ottla-journal").exists());
            // An earlier cut may have left part of a batch, which is the evidence of that cut, and then is the last batch.
            let whole_bytes: usize = batches(&bytes).map_while(Result::ok).map(|batch| batch.size_bytes()).sum();
            let partial_start = Some(whole_bytes as u64).filter(|start| kind_of(path) == ".log" && *start < length);
            position = position.max(partial_start.or(starts.last().copied()).filter(|_| has_journal).unwrap_or(0));
            let is_boundary = starts.contains(&position) || partial_start == Some(position);
            file.set_len(position + u64::from(is_boundary)).map(|()| String::new())?
        }
        Damage::ZeroedBlocks => {
            // A lost write leaves the earlier bytes of its block.
            let first =
                (position - position % BLOCK_BYTES).max(last_write.filter(|start| *start <= position).unwrap_or(0));
            // Zeros that stay within the journal's last commit would be a torn write of a record of zeros.
            let may_tear = path.ends_with("ottla-journal") && last_write.is_some_and(|start| start < first);
            let blocks = if world.one_in(3) || may_tear { length } else { 1 + world.magnitude(256) };
            let count = (blocks * BLOCK_BYTES).min(length - first);
            file.write_all_at(&vec![0; count as usize], first).map(|()| format!("{count} bytes around "))?
        }
        _ => {
            let bit = world.number(0..8);
            if moves_batch_within_gap(path, &bytes, position as usize, bit) {
                return Ok("left alone".to_owned());
            }
            file.write_all_at(&[bytes[position as usize] ^ (1 << bit)], position).map(|()| format!("bit {bit} of "))?
        }
    };
    file.sync_all()?;
    Ok(format!("{detail}byte {position} of {}", bytes.len()))
}

/// Whether a flipped bit would only move a batch to offsets that compaction has freed. No checksum covers a base offset, so
/// nothing can show that, but all records stay, in their order.
fn moves_batch_within_gap(path: &Path, bytes: &[u8], position: usize, bit: u64) -> bool {
    let base_of = |path: &Path| path.file_name()?.to_str()?.strip_suffix(".log")?.parse::<i64>().ok();
    let (Some(base), Some(dir)) = (base_of(path), path.parent()) else { return false };
    let offsets = |bytes: &[u8]| -> Vec<_> {
        batches(bytes).map_while(Result::ok).flat_map(|batch| [batch.base_offset(), batch.next_offset()]).collect()
    };
    let mut flipped = bytes.to_vec();
    flipped[position] ^= 1 << bit;
    let (before, after) = (offsets(bytes), offsets(&flipped));
    let next_base = descendants(dir).iter().filter_map(|path| base_of(path)).filter(|other| *other > base).min();
    let end = next_base.or(before.last().copied());
    after != before && after.len() == before.len() && [base].into_iter().chain(after).chain(end).is_sorted()
}

fn batch_starts(bytes: &[u8]) -> Vec<u64> {
    let (mut starts, mut position) = (Vec::new(), 0);
    for batch in batches(bytes).map_while(Result::ok) {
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
    // A file stays missing if its directory has gone meanwhile, or the disk is full.
    let put_back = |(path, content): &&(PathBuf, Option<Vec<u8>>)| {
        content.as_ref().map_or_else(|| fs::create_dir_all(path), |content| fs::write(path, content)).is_ok()
    };
    let count = copy.iter().filter(put_back).count();
    for mount_point in targets.iter().map(|target| target.components().take(2).collect::<PathBuf>()) {
        // One without its volume is an ordinary directory, and was removed too.
        fs::create_dir_all(&mount_point)?;
        rustix::fs::syncfs(fs::File::open(mount_point)?)?;
    }
    Ok(format!("{count} of {} files put back", copy.len()))
}
