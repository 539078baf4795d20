//! Directories, and the durability of their entries.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Component, Path};

use fastrand::Rng;

/// Identifies a file or directory independently of its name.
pub(crate) type Inode = usize;

const ROOT: Inode = 0;

type Entries = BTreeMap<String, Inode>;

#[derive(Debug, Default)]
struct Dir {
    current: Entries,
    durable: Entries,
}

/// A change to one directory entry.
#[derive(Debug)]
struct Edit {
    dir: Inode,
    name: String,
    to: Option<Inode>,
}

/// An atomic creation, rename or removal that has not been fsynced.
type Change = Vec<Edit>;

/// The directory tree.
#[derive(Debug)]
pub(crate) struct DirTree {
    dirs: BTreeMap<Inode, Dir>,
    /// The inode that the next file or directory gets.
    next_inode: Inode,
    unsynced: Vec<Change>,
}

impl Default for DirTree {
    fn default() -> DirTree {
        DirTree { dirs: BTreeMap::from([(ROOT, Dir::default())]), next_inode: ROOT + 1, unsynced: Vec::new() }
    }
}

impl DirTree {
    pub(crate) fn is_dir(&self, inode: Inode) -> bool {
        self.dirs.contains_key(&inode)
    }

    pub(crate) fn child(&self, dir: Inode, name: &str) -> Option<Inode> {
        self.dirs.get(&dir)?.current.get(name).copied()
    }

    /// Returns the parent directory of `path` and its last component.
    pub(crate) fn parent_and_name(&self, path: &Path) -> io::Result<(Inode, String)> {
        let mut parts = parts(path)?;
        let name = parts.pop().ok_or(io::ErrorKind::InvalidInput)?;
        Ok((self.walk(&parts)?, name.to_owned()))
    }

    pub(crate) fn lookup(&self, path: &Path) -> io::Result<Inode> {
        Ok(parts(path)?.iter().try_fold(ROOT, |dir, name| self.child(dir, name)).ok_or(io::ErrorKind::NotFound)?)
    }

    fn walk(&self, parts: &[&str]) -> io::Result<Inode> {
        let inode = parts.iter().try_fold(ROOT, |dir, name| self.child(dir, name)).ok_or(io::ErrorKind::NotFound)?;
        if self.is_dir(inode) { Ok(inode) } else { Err(io::ErrorKind::NotADirectory.into()) }
    }

    fn dir(&self, path: &Path) -> io::Result<Inode> {
        self.walk(&parts(path)?)
    }

    /// Returns the first component of `path` that does not exist, with its parent directory.
    pub(crate) fn first_missing(&self, path: &Path) -> io::Result<Option<(Inode, String)>> {
        let mut dir = ROOT;
        for name in parts(path)? {
            match self.child(dir, name) {
                Some(inode) if self.is_dir(inode) => dir = inode,
                Some(_) => return Err(io::ErrorKind::NotADirectory.into()),
                None => return Ok(Some((dir, name.to_owned()))),
            }
        }
        Ok(None)
    }

    pub(crate) fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        let entries = &self.dirs[&self.dir(path)?].current;
        Ok(entries.iter().map(|(name, inode)| (name.clone(), self.is_dir(*inode))).collect())
    }

    pub(crate) fn create(&mut self, dir: Inode, name: String, is_dir: bool) -> Inode {
        let inode = self.next_inode;
        self.next_inode += 1;
        if is_dir {
            self.dirs.insert(inode, Dir::default());
        }
        self.change(vec![Edit { dir, name, to: Some(inode) }]);
        inode
    }

    pub(crate) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let ((old_dir, old), (new_dir, new)) = (self.parent_and_name(from)?, self.parent_and_name(to)?);
        let inode = self.child(old_dir, &old).ok_or(io::ErrorKind::NotFound)?;
        if self
            .child(new_dir, &new)
            .and_then(|existing| self.dirs.get(&existing))
            .is_some_and(|dir| !dir.current.is_empty())
        {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let removal = Edit { dir: old_dir, name: old, to: None };
        self.change(vec![removal, Edit { dir: new_dir, name: new, to: Some(inode) }]);
        Ok(())
    }

    pub(crate) fn remove_file(&mut self, path: &Path) -> io::Result<()> {
        let (dir, name) = self.parent_and_name(path)?;
        match self.child(dir, &name) {
            None => Err(io::ErrorKind::NotFound.into()),
            Some(inode) if self.is_dir(inode) => Err(io::ErrorKind::IsADirectory.into()),
            Some(_) => {
                self.change(vec![Edit { dir, name, to: None }]);
                Ok(())
            }
        }
    }

    /// Removes a directory recursively, bottom up, as one change per entry.
    pub(crate) fn remove_dir(&mut self, path: &Path) -> io::Result<()> {
        let inode = self.dir(path)?;
        for (name, is_dir) in self.list(path)? {
            if is_dir {
                self.remove_dir(&path.join(name))?;
            } else {
                self.change(vec![Edit { dir: inode, name, to: None }]);
            }
        }
        let (dir, name) = self.parent_and_name(path)?;
        self.change(vec![Edit { dir, name, to: None }]);
        Ok(())
    }

    fn change(&mut self, change: Change) {
        for edit in &change {
            if let Some(dir) = self.dirs.get_mut(&edit.dir) {
                apply(&mut dir.current, edit);
            }
        }
        self.unsynced.push(change);
    }

    /// Simulates an fsync of a directory: makes its entries durable, along with those of the directories linked to it
    /// by renames. This is deliberately weaker than a journaling file system, which would persist all earlier changes
    /// in every directory.
    pub(crate) fn sync(&mut self, path: &Path) -> io::Result<()> {
        let mut affected = BTreeSet::from([self.dir(path)?]);
        let mut synced = Vec::new();
        for change in self.unsynced.drain(..).rev().collect::<Vec<_>>() {
            if change.iter().any(|edit| affected.contains(&edit.dir)) {
                affected.extend(change.iter().map(|edit| edit.dir));
                synced.push(change);
            } else {
                self.unsynced.push(change);
            }
        }
        self.unsynced.reverse();
        synced.into_iter().rev().for_each(|change| self.make_durable(&change));
        Ok(())
    }

    /// Makes the entries of all directories durable.
    pub(crate) fn sync_all(&mut self) {
        for change in std::mem::take(&mut self.unsynced) {
            self.make_durable(&change);
        }
    }

    fn make_durable(&mut self, change: &Change) {
        for edit in change {
            if let Some(dir) = self.dirs.get_mut(&edit.dir) {
                apply(&mut dir.durable, edit);
            }
        }
    }

    /// Simulates a power failure: keeps a prefix of each directory's unsynced changes. Returns the inodes that are no
    /// longer reachable.
    pub(crate) fn lose_power(&mut self, rng: &mut Rng) -> Vec<Inode> {
        let changes = std::mem::take(&mut self.unsynced);
        // Sometimes keep a prefix of the changes to all directories in their global order, as a file system with a
        // single journal would.
        let journal = (rng.u32(..3) == 0).then(|| rng.usize(..=changes.len()));
        let mut changes_to_keep: BTreeMap<Inode, usize> = BTreeMap::new();
        changes.iter().flatten().for_each(|edit| *changes_to_keep.entry(edit.dir).or_default() += 1);
        changes_to_keep.values_mut().for_each(|count| *count = rng.usize(..=*count));
        for (i, change) in changes.iter().enumerate() {
            let is_kept = match journal {
                Some(kept) => i < kept,
                None => change.iter().all(|edit| changes_to_keep[&edit.dir] > 0),
            };
            for edit in change {
                // Once a change is lost, all later changes in the same directory are lost too.
                changes_to_keep.entry(edit.dir).and_modify(|changes_to_keep| {
                    *changes_to_keep = if is_kept { changes_to_keep.saturating_sub(1) } else { 0 }
                });
            }
            if is_kept {
                self.make_durable(change);
            }
        }
        for dir in self.dirs.values_mut() {
            dir.current.clone_from(&dir.durable);
        }
        self.remove_unreachable()
    }

    fn remove_unreachable(&mut self) -> Vec<Inode> {
        let (mut reachable, mut pending) = (BTreeSet::from([ROOT]), vec![ROOT]);
        while let Some(dir) = pending.pop().and_then(|inode| self.dirs.get(&inode)) {
            for inode in dir.current.values() {
                reachable.insert(*inode);
                if self.dirs.contains_key(inode) {
                    pending.push(*inode);
                }
            }
        }
        self.dirs.retain(|inode, _| reachable.contains(inode));
        (0..self.next_inode).filter(|inode| !reachable.contains(inode)).collect()
    }
}

fn apply(entries: &mut Entries, edit: &Edit) {
    match edit.to {
        Some(inode) => drop(entries.insert(edit.name.clone(), inode)),
        None => drop(entries.remove(&edit.name)),
    }
}

fn parts(path: &Path) -> io::Result<Vec<&str>> {
    path.components()
        .filter(|part| !matches!(part, Component::RootDir | Component::CurDir))
        .map(|part| match part {
            Component::Normal(name) => name.to_str().ok_or_else(|| io::ErrorKind::InvalidInput.into()),
            _ => Err(io::ErrorKind::InvalidInput.into()),
        })
        .collect()
}
