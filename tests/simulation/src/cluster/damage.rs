//! The faults that destroy data on a disk. They strike one node in each round, and old records on a second one.

use std::fs;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::node::{Hold, Node, descendants};
use super::world::World;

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
    pub(super) fn needs_earlier_copy(self) -> bool {
        matches!(self, Damage::OldFile | Damage::OldCopy)
    }
}

pub(super) async fn inflict(world: &World, node: &Node, damage: Damage) {
    let dirs: Vec<_> = world.plan.log_dirs.iter().map(PathBuf::from).collect();
    let choose = || match damage {
        Damage::OldCopy | Damage::EmptyDisk if world.one_in(2) => dirs.clone(),
        Damage::OldCopy | Damage::EmptyDisk => world.pick(&dirs).into_iter().collect(),
        _ => pick_path(world, node, matches!(damage, Damage::MissingFile | Damage::OldFile)).into_iter().collect(),
    };
    let (mut targets, mut copy) = (Vec::new(), Vec::new());
    if damage.needs_earlier_copy() {
        targets = choose();
        copy = node.machine.tamper(|| targets.iter().flat_map(|target| read_all(target)).collect());
        world.pause(20_000).await;
    }
    let may_be_live = !damage.needs_earlier_copy() && damage != Damage::EmptyDisk;
    let hold = interrupt(world, node, may_be_live).await;
    if targets.is_empty() {
        targets = choose();
    }
    let result = node.machine.tamper(|| match (damage, targets.first()) {
        (Damage::FlippedBit | Damage::ZeroedBlocks | Damage::CutFile, Some(path)) => {
            alter(world, path, damage, u64::MAX)
        }
        _ => replace(&targets, &copy),
    });
    eprintln!("FAULT {damage:?} of node {} at {targets:?}, running: {}: {result:?}", node.id, hold.is_none());
}

/// Flips a bit on a second node, in records that a third one has too.
pub(super) async fn rot_settled_records(world: &World) {
    let (id, segments) = world.settled_segments.borrow().clone();
    let (Some(node), Some((path, length))) = (world.node(id), world.pick(&segments)) else { return };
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

/// Each kind of file is equally likely, except that half of the choices are segments, and most of those active ones.
fn pick_path(world: &World, node: &Node, may_be_dir: bool) -> Option<PathBuf> {
    let mut paths = node.paths(&world.plan);
    node.machine.tamper(|| {
        paths.retain(|path| may_be_dir || path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0))
    });
    let kind = |path: &PathBuf| path.extension().or(path.file_name()).map(|name| name.to_string_lossy().into_owned());
    let mut kinds: Vec<_> = paths.iter().filter_map(kind).collect();
    kinds.sort();
    kinds.dedup();
    let chosen = if world.one_in(2) { "log".to_owned() } else { world.pick(&kinds)? };
    paths.retain(|path| kind(path).as_ref() == Some(&chosen));
    let sibling = world.pick(&paths)?;
    paths.retain(|path| path.parent() == sibling.parent());
    paths.sort();
    if world.one_in(3) { Some(sibling) } else { paths.pop() }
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
    let position = match (world.number(0..4), world.pick(&starts)) {
        (0, Some(start)) => (start + world.number(0..UNCHECKED_BATCH_BYTES)).min(length - 1),
        (1, _) => length - 1 - world.magnitude(length),
        (2, _) => world.magnitude(length),
        _ => world.number(0..length),
    };
    let detail = match damage {
        Damage::CutFile => file.set_len(position).map(|()| String::new())?,
        Damage::ZeroedBlocks => {
            let first = position - position % BLOCK_BYTES;
            let count = ((1 + world.magnitude(256)) * BLOCK_BYTES).min(length - first);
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
