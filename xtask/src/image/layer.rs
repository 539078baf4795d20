//! Builds the image's single layer: the binary, a shell and utilities, CA certificates, the files in `docker/rootfs`,
//! and the links and directories from `layout.rs`.

use super::debian::PackagedFile;
use super::layout::{self, USER_OWNED_DIRS, WORLD_WRITABLE_DIRS};
use super::tar::{Access, EntryKind, TarWriter};
use crate::paths;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The broker's user. It is in group 0, as are the arbitrary UIDs assigned by OpenShift and `docker run --user`.
pub(crate) const UID: u32 = 1001;
pub(crate) const GID: u32 = 0;

enum Entry {
    Directory,
    File(Vec<u8>),
    Link(String),
}

/// Layer content that does not come from the repository.
pub(crate) struct Programs {
    pub(crate) ottla: Vec<u8>,
    pub(crate) packaged: Vec<PackagedFile>,
}

/// The layer as an uncompressed tar archive.
///
/// # Errors
/// A file of `docker/rootfs` cannot be read.
pub(crate) fn build(programs: Programs, mtime_s: u64) -> Result<Vec<u8>, String> {
    let mut entries = BTreeMap::new();
    let rootfs = paths::root().join("docker/rootfs");
    collect(&rootfs, &rootfs, &mut entries)?;
    entries.insert("usr/bin/ottla".to_owned(), Entry::File(programs.ottla));
    for PackagedFile { package, path, bytes, copyright, .. } in programs.packaged {
        entries.insert(path, Entry::File(bytes));
        entries.insert(format!("usr/share/doc/{package}/copyright"), Entry::File(copyright));
    }
    for (from, to) in layout::links() {
        // Files from `docker/rootfs` take precedence over busybox applets.
        entries.entry(from).or_insert(Entry::Link(to));
    }
    for directory in layout::directories() {
        entries.insert(directory.to_owned(), Entry::Directory);
    }
    add_parent_directories(&mut entries);
    write(&entries, mtime_s)
}

fn collect(root: &Path, directory: &Path, entries: &mut BTreeMap<String, Entry>) -> Result<(), String> {
    let failed = |e: std::io::Error| format!("{}: {e}", directory.display());
    for file in fs::read_dir(directory).map_err(failed)? {
        let path = file.map_err(failed)?.path();
        if path.is_dir() {
            collect(root, &path, entries)?;
            continue;
        }
        let name = path.strip_prefix(root).map_err(|e| e.to_string())?.to_string_lossy().into_owned();
        let content = fs::read(&path).map_err(|e| format!("{}: {e}", path.display()))?;
        entries.insert(name, Entry::File(content));
    }
    Ok(())
}

fn add_parent_directories(entries: &mut BTreeMap<String, Entry>) {
    let names: Vec<String> = entries.keys().cloned().collect();
    for name in names {
        for (at, _) in name.match_indices('/') {
            entries.entry(name[..at].to_owned()).or_insert(Entry::Directory);
        }
    }
}

fn write(entries: &BTreeMap<String, Entry>, mtime_s: u64) -> Result<Vec<u8>, String> {
    let mut tar = TarWriter::new(mtime_s);
    for (path, entry) in entries {
        match entry {
            Entry::Directory => tar.add(path, directory_access(path), &EntryKind::Directory)?,
            Entry::File(content) => tar.add(path, file_access(path, content), &EntryKind::File(content))?,
            Entry::Link(to) => tar.add(path, Access { mode: 0o777, uid: 0, gid: 0 }, &EntryKind::Link(to))?,
        }
    }
    Ok(tar.finish())
}

fn directory_access(path: &str) -> Access {
    match path {
        "tmp" | "var/tmp" => Access { mode: 0o1777, uid: 0, gid: 0 },
        path if WORLD_WRITABLE_DIRS.contains(&path) => Access { mode: 0o777, uid: UID, gid: GID },
        path if USER_OWNED_DIRS.contains(&path) => Access { mode: 0o775, uid: UID, gid: GID },
        _ => Access { mode: 0o755, uid: 0, gid: 0 },
    }
}

fn file_access(path: &str, content: &[u8]) -> Access {
    let is_executable = content.starts_with(b"#!") || content.starts_with(b"\x7fELF");
    let mode = if is_executable { 0o755 } else { 0o644 };
    match path.rsplit_once('/') {
        Some((directory, _)) if USER_OWNED_DIRS.contains(&directory) => {
            Access { mode: mode | 0o020, uid: UID, gid: GID }
        }
        _ => Access { mode, uid: 0, gid: 0 },
    }
}
