//! The openraft state machine: applies entries to the image, and builds and installs snapshots.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use arc_swap::ArcSwap;
use openraft::storage::RaftStateMachine;
use openraft::{AnyError, EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot, StorageIOError};
use state::cluster::Image;
use storage::Disk;
use tokio::sync::watch;

use crate::blocking::blocking;
use crate::clock::wall_ms;
use crate::error::RaftError;
use crate::snapshot;
use crate::types::{
    CommandResults, Entry, LogId, Member, Membership, RaftId, RaftStorageError, SnapshotFile, SnapshotMeta, TypeConfig,
    snapshot_failed,
};

/// The current metadata image, published for readers outside the state machine.
pub(crate) struct PublishedImage {
    image: ArcSwap<Image>,
    changed: watch::Sender<Arc<Image>>,
    /// The time when entries were last applied, in milliseconds since 1970; 0 if none have been.
    applied_at_ms: AtomicI64,
}

impl PublishedImage {
    fn new(image: Image) -> PublishedImage {
        let image = Arc::new(image);
        PublishedImage {
            image: ArcSwap::new(Arc::clone(&image)),
            changed: watch::Sender::new(image),
            applied_at_ms: AtomicI64::new(0),
        }
    }

    pub(crate) fn image(&self) -> Arc<Image> {
        self.image.load_full()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Image>> {
        self.changed.subscribe()
    }

    pub(crate) fn applied_at_ms(&self) -> i64 {
        self.applied_at_ms.load(Ordering::Relaxed)
    }

    fn set(&self, image: Image) {
        let image = Arc::new(image);
        self.image.store(Arc::clone(&image));
        self.changed.send_replace(image);
    }
}

/// The Raft state machine: the metadata image and the last log entry applied to it.
pub(crate) struct StateMachine {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    image: Image,
    last_applied: Option<LogId>,
    membership: Membership,
    /// The newest snapshot on disk. Its file may be older than `last_applied`.
    newest_snapshot: NewestSnapshot,
    is_snapshot_verified: bool,
    published: Arc<PublishedImage>,
}

/// The newest snapshot and its file. Subscribers are notified whenever one is written.
pub(crate) type NewestSnapshot = watch::Sender<Option<(SnapshotMeta, PathBuf)>>;

impl StateMachine {
    /// Loads the newest snapshot of `dir`, if there is one. Blocks while it reads.
    pub(crate) fn open(disk: Arc<dyn Disk>, dir: PathBuf) -> Result<StateMachine, RaftError> {
        let mut machine = StateMachine {
            disk,
            dir: dir.into(),
            image: Image::default(),
            last_applied: None,
            membership: Membership::default(),
            newest_snapshot: NewestSnapshot::new(None),
            is_snapshot_verified: false,
            published: Arc::new(PublishedImage::new(Image::default())),
        };
        if let Some(loaded) = snapshot::read_newest(&*machine.disk, &machine.dir)? {
            machine.image = loaded.image;
            machine.is_snapshot_verified = true;
            machine.last_applied = loaded.meta.last_log_id;
            machine.image.set_applied_index(index_or_zero(machine.last_applied));
            machine.membership = loaded.meta.last_membership.clone();
            set_newest(&machine.newest_snapshot, loaded.meta, loaded.path);
            machine.published.set(machine.image.clone());
        }
        Ok(machine)
    }

    /// Returns the handle through which readers access the image.
    pub(crate) fn published(&self) -> Arc<PublishedImage> {
        Arc::clone(&self.published)
    }

    pub(crate) fn newest_snapshot(&self) -> NewestSnapshot {
        self.newest_snapshot.clone()
    }

    /// The last entry applied to the image.
    pub(crate) fn last_applied(&self) -> Option<LogId> {
        self.last_applied
    }

    fn apply_entry(&mut self, entry: Entry) -> CommandResults {
        let (last, index) = (self.last_applied.replace(entry.log_id), entry.log_id.index);
        assert!(last.is_none_or(|last| last.index < index), "metadata entry {index} is applied after {last:?}");
        match entry.payload {
            EntryPayload::Blank => CommandResults::default(),
            EntryPayload::Normal(proposal) => {
                CommandResults(proposal.0.iter().map(|command| self.image.apply(command)).collect())
            }
            EntryPayload::Membership(membership) => {
                self.membership = Membership::new(Some(entry.log_id), membership);
                CommandResults::default()
            }
        }
    }
}

fn index_or_zero(last: Option<LogId>) -> u64 {
    last.map_or(0, |last| last.index)
}

fn set_newest(newest_snapshot: &NewestSnapshot, meta: SnapshotMeta, path: PathBuf) {
    newest_snapshot.send_replace(Some((meta, path)));
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), RaftStorageError> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<CommandResults>, RaftStorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let outcomes: Vec<CommandResults> = entries.into_iter().map(|entry| self.apply_entry(entry)).collect();
        self.image.set_applied_index(index_or_zero(self.last_applied));
        self.published.applied_at_ms.store(wall_ms(), Ordering::Relaxed);
        // Publish before returning the outcomes, so that a proposer always sees its own change.
        self.published.set(self.image.clone());
        Ok(outcomes)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let meta = SnapshotMeta {
            last_log_id: self.last_applied,
            last_membership: self.membership.clone(),
            snapshot_id: snapshot::snapshot_id(self.last_applied.as_ref()),
        };
        SnapshotBuilder {
            disk: Arc::clone(&self.disk),
            dir: Arc::clone(&self.dir),
            image: self.image.clone(),
            meta,
            newest_snapshot: self.newest_snapshot(),
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, RaftStorageError> {
        Ok(Box::new(snapshot::temp_file_for_receiving(&self.dir)))
    }

    async fn install_snapshot(
        &mut self,
        meta: &openraft::SnapshotMeta<RaftId, Member>,
        snapshot: Box<SnapshotFile>,
    ) -> Result<(), RaftStorageError> {
        let (disk, dir, meta) = (Arc::clone(&self.disk), Arc::clone(&self.dir), meta.clone());
        let installed = blocking(move || {
            let loaded = snapshot::read(&*disk, &snapshot.path)?;
            let path = snapshot::write(&*disk, &dir, &meta, &loaded.image)
                .map_err(RaftError::io("write a snapshot to", &dir))?;
            Ok::<_, RaftError>((meta, loaded.image, path))
        });
        let (meta, image, path) = installed.await.map_err(snapshot_failed)?.map_err(snapshot_failed)?;
        self.image = image;
        self.last_applied = meta.last_log_id;
        self.image.set_applied_index(index_or_zero(self.last_applied));
        self.membership = meta.last_membership.clone();
        set_newest(&self.newest_snapshot, meta, path);
        self.published.set(self.image.clone());
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, RaftStorageError> {
        let newest_snapshot = self.newest_snapshot.borrow().clone();
        let Some((meta, path)) = newest_snapshot else { return Ok(None) };
        // Verify the snapshot file, unless this is openraft's first call, which comes at startup just after the file
        // was verified. Later calls are for sending the snapshot to a follower.
        if !std::mem::take(&mut self.is_snapshot_verified) {
            let (disk, checked) = (Arc::clone(&self.disk), path.clone());
            if let Err(error) = blocking(move || snapshot::read(&*disk, &checked)).await.map_err(snapshot_failed)? {
                tracing::warn!(%error, "the metadata snapshot is unreadable; writing a new one");
                return self.get_snapshot_builder().await.build_snapshot().await.map(Some);
            }
        }
        Ok(Some(Snapshot { meta, snapshot: Box::new(SnapshotFile { path }) }))
    }
}

/// Writes a snapshot of an image while the state machine continues to apply entries.
pub(crate) struct SnapshotBuilder {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    image: Image,
    meta: SnapshotMeta,
    newest_snapshot: NewestSnapshot,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, RaftStorageError> {
        let (disk, dir) = (Arc::clone(&self.disk), Arc::clone(&self.dir));
        let (image, meta) = (self.image.clone(), self.meta.clone());
        let written = blocking(move || snapshot::write(&*disk, &dir, &meta, &image)).await.map_err(snapshot_failed)?;
        let path = written.map_err(|error| {
            let signature = Some(self.meta.signature());
            RaftStorageError::from(StorageIOError::write_snapshot(signature, AnyError::new(&error)))
        })?;
        set_newest(&self.newest_snapshot, self.meta.clone(), path.clone());
        Ok(Snapshot { meta: self.meta.clone(), snapshot: Box::new(SnapshotFile { path }) })
    }
}
