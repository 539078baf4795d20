//! Typed, verified reads and writes of a bucket's objects.

use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use bucket::{Bucket, ErrorKind};
use bytes::Bytes;
use protocol::Uuid;
use serde::Serialize;
use serde::de::DeserializeOwned;
use state::cluster::{BlockRef, Record};

use crate::block::{self, Document, ObjectWriter};
use crate::encryption::KeyRing;
use crate::error::ArchiveError;
use crate::extent::Extent;
use crate::key_id::KeyId;
use crate::keys::PointKey;
use crate::manifest::Manifest;
use crate::point::{PartitionPoint, RestorePoint};
use crate::record_block::RecordBlock;
use crate::windows::Windows;

/// The size limit of an object that holds a restore point or a generation's description.
const SMALL_OBJECT_MAX_BYTES: u64 = 256 << 10;
/// A slice has 8 MiB, or a single larger batch.
const COPIED_OBJECT_MAX_BYTES: u64 = u32::MAX as u64;

/// Most recently used first.
type ManifestCache = VecDeque<(BlockRef, Arc<Manifest>)>;

/// The backups under one prefix of a bucket. Clones share their connections and cache.
#[derive(Clone)]
pub struct Archive {
    bucket: Bucket,
    /// The backup that the cluster was restored from, if it is elsewhere. It is read for objects that `bucket` lacks.
    source: Option<Bucket>,
    keys: Arc<KeyRing>,
    /// The keys of the blocks that have been read. `None` stands for plaintext.
    used_keys: Arc<Mutex<BTreeSet<Option<KeyId>>>>,
    manifests: Arc<Mutex<ManifestCache>>,
    cached_manifests_max: usize,
    windows: Option<Arc<Windows>>,
}

impl Archive {
    /// A cached manifest takes up to about 30 KB.
    pub fn new(bucket: Bucket, keys: KeyRing, cached_manifests_max: usize) -> Archive {
        let (keys, used_keys, manifests) = (Arc::new(keys), Arc::default(), Arc::default());
        Archive { bucket, source: None, keys, used_keys, manifests, cached_manifests_max, windows: None }
    }

    /// Adds a bucket to restore from, which is never written.
    #[must_use]
    pub fn with_source(self, source: Bucket) -> Archive {
        Archive { source: Some(source.into_read_only()), ..self }
    }

    /// The bucket to restore from, if it is another one.
    pub fn source(&self) -> Option<Archive> {
        self.source.clone().map(|bucket| Archive { bucket, source: None, ..self.clone() })
    }

    /// Returns a handle for checking what the bucket holds. A manifest that was cached earlier would hide its own loss.
    #[must_use]
    pub fn with_empty_cache(&self) -> Archive {
        Archive { manifests: Arc::default(), ..self.clone() }
    }

    /// Returns a handle for reading many partitions in order, which uses `memory_bytes` to save requests.
    #[must_use]
    pub fn reading_ahead(&self, memory_bytes: usize) -> Archive {
        let windows = Some(Arc::new(Windows::new(memory_bytes)));
        Archive { windows, used_keys: Arc::default(), ..self.clone() }
    }

    pub fn keys(&self) -> &KeyRing {
        &self.keys
    }

    /// The keys of the blocks that this handle and its clones have read. `None` stands for plaintext.
    pub fn used_keys(&self) -> BTreeSet<Option<KeyId>> {
        self.used_keys.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Starts an object, which is encrypted if there is a key to write with.
    pub fn writer(&self, key: String) -> ObjectWriter {
        ObjectWriter::new(key, self.keys.encryptor())
    }

    /// The buckets in which objects are looked up, in order.
    pub fn readable_buckets(&self) -> impl Iterator<Item = &Bucket> {
        [&self.bucket].into_iter().chain(&self.source)
    }

    pub fn bucket(&self) -> &Bucket {
        &self.bucket
    }

    /// Uploads an object, unless it is empty.
    pub async fn put(&self, object: ObjectWriter) -> Result<(), ArchiveError> {
        let (key, parts) = (object.key().to_owned(), object.into_parts());
        if parts.is_empty() { Ok(()) } else { Ok(self.bucket.put(&key, parts).await?) }
    }

    pub async fn put_point(&self, key: &PointKey, point: &RestorePoint) -> Result<(), ArchiveError> {
        self.put_small(self.writer(key.to_string()), point).await
    }

    pub fn point<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<RestorePoint, ArchiveError>> {
        Box::pin(async move { self.get_small(key).await })
    }

    pub fn metadata<'a>(&'a self, point: &'a RestorePoint) -> BoxFuture<'a, Result<Vec<Record>, ArchiveError>> {
        Box::pin(async move { self.document(&point.metadata).await })
    }

    /// Returns the names of a point's topics by ID.
    pub async fn topic_names(&self, point: &RestorePoint) -> Result<BTreeMap<Uuid, String>, ArchiveError> {
        let topic = |record| if let Record::Topic { id, name, .. } = record { Some((id, name)) } else { None };
        Ok(self.metadata(point).await?.into_iter().filter_map(topic).collect_map())
    }

    pub async fn partitions(&self, point: &RestorePoint) -> Result<Vec<PartitionPoint>, ArchiveError> {
        self.document(&point.partitions).await
    }

    /// Reads the batches of an extent of level 0.
    pub fn records<'a>(&'a self, extent: &'a Extent) -> BoxFuture<'a, Result<RecordBlock, ArchiveError>> {
        Box::pin(async move {
            let block = RecordBlock::decode(&extent.block.key, self.payload(&extent.block).await?)?;
            Ok(block.select(&extent.offsets, usize::MAX, true))
        })
    }

    pub fn manifest<'a>(&'a self, block: &'a BlockRef) -> BoxFuture<'a, Result<Arc<Manifest>, ArchiveError>> {
        Box::pin(async move {
            let manifest = match self.cached_manifest(block) {
                Some(manifest) => manifest,
                None => Arc::new(self.download_manifest(block).await?),
            };
            self.cache_manifest(block, Arc::clone(&manifest));
            Ok(manifest)
        })
    }

    /// Reads a manifest from the bucket, even if it is cached.
    pub async fn download_manifest(&self, block: &BlockRef) -> Result<Manifest, ArchiveError> {
        self.document(block).await
    }

    pub(crate) fn cached_manifest(&self, block: &BlockRef) -> Option<Arc<Manifest>> {
        let cache = self.manifests.lock().unwrap_or_else(PoisonError::into_inner);
        cache.iter().find(|(cached, _)| cached == block).map(|(_, manifest)| Arc::clone(manifest))
    }

    /// Caches a manifest, which saves its writer from reading it back.
    pub fn cache_manifest(&self, block: &BlockRef, manifest: Arc<Manifest>) {
        let mut cache = self.manifests.lock().unwrap_or_else(PoisonError::into_inner);
        cache.retain(|(cached, _)| cached != block);
        cache.push_front((block.clone(), manifest));
        cache.truncate(self.cached_manifests_max);
    }

    /// Copies an object from the source to the bucket. Returns its size, or `None` if the source lacks it too.
    pub async fn copy_from_source(&self, key: &str) -> Result<Option<usize>, ArchiveError> {
        let Some(source) = &self.source else { return Ok(None) };
        let content = match source.get(key, 0..COPIED_OBJECT_MAX_BYTES).await {
            Err(error) if error.kind == ErrorKind::NotFound => return Ok(None),
            content => content?,
        };
        let size_bytes = content.len();
        self.bucket.put(key, vec![content]).await?;
        Ok(Some(size_bytes))
    }

    pub(crate) async fn put_small(
        &self,
        mut object: ObjectWriter,
        value: &(impl Serialize + Sync),
    ) -> Result<(), ArchiveError> {
        object.push_document(&Document::new(value));
        self.put(object).await
    }

    pub(crate) async fn get_small<T: DeserializeOwned>(&self, key: &str) -> Result<T, ArchiveError> {
        let bytes = self.get(key, 0..SMALL_OBJECT_MAX_BYTES).await?;
        block::decode_document(key, &self.open(&block::parse_header(key, 0, &bytes)?.0, bytes)?)
    }

    async fn document<T: DeserializeOwned>(&self, block: &BlockRef) -> Result<T, ArchiveError> {
        block::decode_document(&block.key, &self.payload(block).await?)
    }

    async fn payload(&self, block: &BlockRef) -> Result<Bytes, ArchiveError> {
        let range = block.position..block::end_position(block);
        let bytes = match &self.windows {
            Some(windows) => windows.get(&block.key, range, |range| self.get(&block.key, range)).await?,
            None => self.get(&block.key, range).await?,
        };
        self.open(block, bytes)
    }

    fn open(&self, block: &BlockRef, bytes: Bytes) -> Result<Bytes, ArchiveError> {
        let (key, content) = block::open(block, bytes, &self.keys)?;
        self.used_keys.lock().unwrap_or_else(PoisonError::into_inner).insert(key);
        Ok(content)
    }

    pub(crate) async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ArchiveError> {
        for bucket in self.readable_buckets() {
            match bucket.get(key, range.clone()).await {
                Err(error) if error.kind == ErrorKind::NotFound => {}
                result => return Ok(result?),
            }
        }
        Err(ArchiveError::Missing { key: key.to_owned() })
    }
}
