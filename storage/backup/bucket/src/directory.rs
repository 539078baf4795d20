//! A store in a directory, with one file per object that only its owner can read.
//!
//! `object_store`'s local store cannot set permissions. Several processes may share the directory, so any subdirectory
//! can appear or disappear at any time.

use std::collections::BinaryHeap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::Semaphore;

use crate::store::{Page, Store};
use crate::{BucketError, ErrorKind, ObjectInfo};

/// The subdirectory for files that are still being written. Listings omit it.
const STAGING: &str = ".staging";
/// The age at which a staged file is assumed to be left over from a crash.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 3600);
/// A deadline cannot interrupt a system call, so this limits the threads that a hung network file system can hold.
const MAX_THREADS: usize = 8;
const PAGE_KEYS: usize = 5000;

pub(crate) struct DirectoryStore {
    root: Arc<Path>,
    threads: Arc<Semaphore>,
}

impl DirectoryStore {
    pub(crate) fn new(root: PathBuf) -> DirectoryStore {
        DirectoryStore { root: root.into(), threads: Arc::new(Semaphore::new(MAX_THREADS)) }
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, BucketError> {
        let permit = self.threads.clone().acquire_owned().await;
        let root = self.root.clone();
        let task = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work(&root)
        });
        task.await.unwrap_or_else(|_| Err(io::ErrorKind::Interrupted.into())).map_err(explain)
    }
}

#[async_trait]
impl Store for DirectoryStore {
    async fn put(&self, key: &str, parts: &[Bytes]) -> Result<(), BucketError> {
        let (key, parts) = (key.to_owned(), parts.to_vec());
        self.run(move |root| write(root, &key, &parts)).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, BucketError> {
        let key = key.to_owned();
        self.run(move |root| if_exists(read(&root.join(key), range))).await?.ok_or_else(BucketError::not_found)
    }

    async fn list(&self, prefix: &str, token: Option<&str>) -> Result<Page, BucketError> {
        let (prefix, after) = (prefix.to_owned(), token.unwrap_or_default().to_owned());
        self.run(move |root| list(root, prefix, &after, PAGE_KEYS)).await
    }

    async fn delete(&self, keys: &[String]) -> Result<(), BucketError> {
        let keys = keys.to_vec();
        self.run(move |root| keys.iter().try_for_each(|key| remove(root, key))).await
    }
}

fn write(root: &Path, key: &str, parts: &[Bytes]) -> io::Result<()> {
    let existing = root.ancestors().find(|directory| directory.exists()).unwrap_or(root);
    let create = |directory: &Path| DirBuilder::new().recursive(true).mode(0o700).create(directory);
    let staging = root.join(STAGING);
    create(&staging)?;
    remove_abandoned(&staging);
    let mut file = tempfile::NamedTempFile::new_in(&staging)?;
    parts.iter().try_for_each(|part| file.as_file_mut().write_all(part))?;
    file.as_file().sync_all()?;
    let path = root.join(key);
    // If a concurrent deletion removes the empty parent between these two steps, the attempt fails and is retried.
    create(path.parent().unwrap_or(root))?;
    file.persist(&path)?;
    // Existing directories are synced too, because the writer that created them may not have done so yet.
    let mut parents = path.ancestors().skip(1).take_while(|directory| directory.starts_with(existing));
    parents.try_for_each(|directory| File::open(directory)?.sync_all())
}

fn remove_abandoned(staging: &Path) {
    for entry in fs::read_dir(staging).into_iter().flatten().flatten() {
        let modified = entry.metadata().and_then(|metadata| metadata.modified());
        if modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > ABANDONED_AFTER)) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

fn read(path: &Path, range: Range<u64>) -> io::Result<Bytes> {
    let file = File::open(path)?;
    let mut bytes = vec![0; range.end.min(file.metadata()?.len()).saturating_sub(range.start) as usize];
    file.read_exact_at(&mut bytes, range.start)?;
    Ok(bytes.into())
}

/// Returns the first `limit` keys that sort after `after`.
fn list(root: &Path, prefix: String, after: &str, limit: usize) -> io::Result<Page> {
    let mut keys = BinaryHeap::new();
    let mut pending = vec![prefix];
    while let Some(directory) = pending.pop() {
        let is_before_page = directory.as_str() < after && !after.starts_with(&directory);
        let is_after_page = keys.len() == limit && keys.peek().is_some_and(|last| *last < directory);
        if is_before_page || is_after_page {
            continue;
        }
        for entry in if_exists(fs::read_dir(root.join(&directory)))?.into_iter().flatten() {
            let entry = entry?;
            let key = format!("{directory}{}", entry.file_name().to_string_lossy());
            // The root of a mounted volume has a lost+found that only the superuser can read.
            if key == STAGING || key == "lost+found" {
                continue;
            }
            if if_exists(entry.file_type())?.is_some_and(|kind| kind.is_dir()) {
                pending.push(key + "/");
            } else if key.as_str() > after {
                keys.push(key);
                if keys.len() > limit {
                    keys.pop();
                }
            }
        }
    }
    let next = keys.peek().filter(|_| keys.len() == limit).cloned();
    let mut objects = Vec::with_capacity(keys.len());
    for key in keys {
        if let Some(metadata) = if_exists(fs::metadata(root.join(&key)))?.filter(fs::Metadata::is_file) {
            objects.push(ObjectInfo { key, size_bytes: metadata.len() });
        }
    }
    Ok(Page { objects, next })
}

/// Removes a file and the directories that this leaves empty.
fn remove(root: &Path, key: &str) -> io::Result<()> {
    let path = root.join(key);
    if_exists(fs::remove_file(&path))?;
    let _ = path.ancestors().skip(1).take_while(|directory| *directory != root).try_for_each(fs::remove_dir);
    Ok(())
}

fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn explain(error: io::Error) -> BucketError {
    use io::ErrorKind as Io;
    let (kind, remedy) = match error.kind() {
        Io::PermissionDenied | Io::ReadOnlyFilesystem => (ErrorKind::Denied, "give this user read and write access"),
        Io::NotADirectory | Io::IsADirectory | Io::InvalidInput => (ErrorKind::Config, "check the path in the URL"),
        Io::StorageFull | Io::QuotaExceeded => (ErrorKind::Unavailable, "free space on its file system"),
        _ => (ErrorKind::Unavailable, "check its file system"),
    };
    // Errors from `tempfile` include a random file name, which would make every message different.
    let cause = if error.raw_os_error().is_some() { error.to_string() } else { error.kind().to_string() };
    BucketError { kind, message: format!("cannot use the bucket's directory: {cause}: {remedy}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_any_size_list_each_key_once() {
        let root = tempfile::tempdir().unwrap();
        let keys = ["a-1/x", "a.b", "a/b/c", "a/b/d", "a/x", "a0", "b/a"];
        keys.iter().for_each(|key| write(root.path(), key, &[]).unwrap());
        for limit in 1..=8 {
            let (mut listed, mut token) = (Vec::new(), Some(String::new()));
            while let Some(after) = token {
                let page = list(root.path(), String::new(), &after, limit).unwrap();
                listed.extend(page.objects.into_iter().map(|object| object.key));
                token = page.next;
            }
            listed.sort();
            assert_eq!(listed, keys);
        }
    }

    #[test]
    fn a_write_removes_only_old_staged_files() {
        let root = tempfile::tempdir().unwrap();
        let staging = root.path().join(STAGING);
        fs::create_dir(&staging).unwrap();
        File::create(staging.join("old")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        File::create(staging.join("new")).unwrap();
        write(root.path(), "a", &[]).unwrap();
        assert!(!staging.join("old").exists() && staging.join("new").exists());
    }
}
