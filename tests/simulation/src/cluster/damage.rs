//! The faults that destroy data on a disk. They strike one node in each round.

use std::fs;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::node::Node;
use super::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Damage {
    FlippedBit,
    /// A file or a directory is deleted.
    MissingFile,
    /// A file or a directory is replaced by an earlier copy.
    OldFile,
    /// All directories are replaced by a backup of their files.
    OldCopy,
    EmptyDisk,
}

pub(super) async fn inflict(world: &World, node: &Node, damage: Damage) {
    let dirs: Vec<_> = world.plan.log_dirs.iter().map(PathBuf::from).collect();
    let mut paths: Vec<_> = node.machine.tamper(|| dirs.iter().flat_map(|dir| descendants(dir)).collect());
    // Most files are small and can be rebuilt, so prefer those with records.
    if world.one_in(3) {
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    }
    let targets = match damage {
        Damage::OldCopy => dirs,
        Damage::EmptyDisk if world.one_in(2) => dirs,
        Damage::EmptyDisk => world.pick(&dirs).into_iter().collect(),
        _ => world.pick(&paths).into_iter().collect(),
    };
    let mut copy = Vec::new();
    if matches!(damage, Damage::OldFile | Damage::OldCopy) {
        copy = node.machine.tamper(|| targets.iter().flat_map(|target| read_all(target)).collect());
        world.pause(20_000).await;
    }
    let is_live = matches!(damage, Damage::FlippedBit | Damage::MissingFile) && world.one_in(2);
    let _hold = match is_live {
        true => None,
        false if world.one_in(2) => Some(node.stop().await),
        false => {
            node.process().kill();
            Some(node.hold())
        }
    };
    node.is_damaged.set(true);
    let (position, bit) = (world.number(0..u64::MAX), world.number(0..8));
    let result = node.machine.tamper(|| {
        let flipped = targets.iter().filter(|_| damage == Damage::FlippedBit).map(|path| flip_bit(path, position, bit));
        flipped.last().unwrap_or_else(|| replace(&targets, &copy))
    });
    eprintln!("FAULT {damage:?} of node {} at {targets:?}, running: {is_live}: {result:?}", node.id);
}

/// Empties all volumes of a stopped node.
pub(super) fn replace_disks(world: &World, node: &Node) {
    let dirs: Vec<_> = world.plan.log_dirs.iter().map(PathBuf::from).collect();
    node.machine.tamper(|| replace(&dirs, &[])).expect("cannot empty a volume");
}

fn descendants(dir: &Path) -> Vec<PathBuf> {
    let children = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    children.flat_map(|child| [vec![child.clone()], descendants(&child)].concat()).collect()
}

/// Returns a path and all below it, each with its contents unless it is a directory.
fn read_all(path: &Path) -> Vec<(PathBuf, Option<Vec<u8>>)> {
    let paths = [path.to_owned()].into_iter().filter(|path| path.exists()).chain(descendants(path));
    paths.map(|path| (path.clone(), fs::read(path).ok())).collect()
}

fn flip_bit(path: &Path, position: u64, bit: u64) -> io::Result<String> {
    let file = fs::File::options().read(true).write(true).open(path)?;
    let (position, mut byte) = (position % file.metadata()?.len().max(1), [0]);
    file.read_exact_at(&mut byte, position)?;
    file.write_all_at(&[byte[0] ^ (1 << bit)], position)?;
    file.sync_all()?;
    Ok(format!("bit {bit} of byte {position}"))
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
