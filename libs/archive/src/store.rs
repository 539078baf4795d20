//! Typed, verified reads and writes of a bucket's objects.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use bucket::{Bucket, ErrorKind};
use bytes::Bytes;
use protocol::Uuid;
use serde::Serialize;
use serde::de::DeserializeOwned;
use state::cluster::{BlockRef, Record};

use crate::block::{self, Document, ObjectWriter};
use crate::error::ArchiveError;
use crate::keys::PointKey;
use crate::manifest::{Extent, Manifest};
use crate::point::{PartitionPoint, RestorePoint};
use crate::record_block::RecordBlock;

/// The size limit of an object that holds a restore point or a generation's description.
const SMALL_OBJECT_MAX_BYTES: u64 = 256 << 10;

/// Most recently used first.
type ManifestCache = VecDeque<(BlockRef, Arc<Manifest>)>;

/// The backups under one prefix of a bucket. Clones share their connections and cache.
#[derive(Clone)]
pub struct Archive {
    bucket: Bucket,
    manifests: Arc<Mutex<ManifestCache>>,
    cached_manifests_max: usize,
}

impl Archive {
    /// A cached manifest takes up to about 30 KB.
    pub fn new(bucket: Bucket, cached_manifests_max: usize) -> Archive {
        Archive { bucket, manifests: Arc::default(), cached_manifests_max }
    }

    pub fn bucket(&self) -> &Bucket {
        &self.bucket
    }

    /// Uploads an object, unless it is empty.
    pub async fn put(&self, object: ObjectWriter) -> Result<(), ArchiveError> {
        if object.parts.is_empty() { Ok(()) } else { Ok(self.bucket.put(&object.key, object.parts).await?) }
    }

    pub async fn put_point(&self, key: &PointKey, point: &RestorePoint) -> Result<(), ArchiveError> {
        self.put_small(key.to_string(), point).await
    }

    pub async fn point(&self, key: &str) -> Result<RestorePoint, ArchiveError> {
        self.get_small(key).await
    }

    pub async fn metadata(&self, point: &RestorePoint) -> Result<Vec<Record>, ArchiveError> {
        self.document(&point.metadata).await
    }

    /// Returns the names of a point's topics by ID.
    pub async fn topic_names(&self, point: &RestorePoint) -> Result<BTreeMap<Uuid, String>, ArchiveError> {
        let topic = |record| if let Record::Topic { id, name, .. } = record { Some((id, name)) } else { None };
        Ok(self.metadata(point).await?.into_iter().filter_map(topic).collect())
    }

    pub async fn partitions(&self, point: &RestorePoint) -> Result<Vec<PartitionPoint>, ArchiveError> {
        self.document(&point.partitions).await
    }

    /// Reads the batches of an extent of level 0.
    pub async fn records(&self, extent: &Extent) -> Result<RecordBlock, ArchiveError> {
        let block = RecordBlock::decode(&extent.block.key, self.payload(&extent.block).await?)?;
        Ok(block.select(&extent.offsets, usize::MAX, true))
    }

    pub async fn manifest(&self, block: &BlockRef) -> Result<Arc<Manifest>, ArchiveError> {
        let cached = {
            let cache = self.manifests.lock().unwrap_or_else(PoisonError::into_inner);
            cache.iter().find(|(cached, _)| cached == block).map(|(_, manifest)| Arc::clone(manifest))
        };
        let manifest = match cached {
            Some(manifest) => manifest,
            None => Arc::new(self.document(block).await?),
        };
        self.cache_manifest(block, Arc::clone(&manifest));
        Ok(manifest)
    }

    /// Caches a manifest, which saves its writer from reading it back.
    pub fn cache_manifest(&self, block: &BlockRef, manifest: Arc<Manifest>) {
        let mut cache = self.manifests.lock().unwrap_or_else(PoisonError::into_inner);
        cache.retain(|(cached, _)| cached != block);
        cache.push_front((block.clone(), manifest));
        cache.truncate(self.cached_manifests_max);
    }

    pub(crate) async fn put_small(&self, key: String, value: &(impl Serialize + Sync)) -> Result<(), ArchiveError> {
        let mut object = ObjectWriter::new(key);
        object.push_document(&Document::new(value));
        self.put(object).await
    }

    pub(crate) async fn get_small<T: DeserializeOwned>(&self, key: &str) -> Result<T, ArchiveError> {
        block::decode_document(key, &block::verify(key, self.get(key, 0..SMALL_OBJECT_MAX_BYTES).await?, None)?)
    }

    async fn document<T: DeserializeOwned>(&self, block: &BlockRef) -> Result<T, ArchiveError> {
        block::decode_document(&block.key, &self.payload(block).await?)
    }

    async fn payload(&self, block: &BlockRef) -> Result<Bytes, ArchiveError> {
        let range = block.position..block.position.saturating_add(block.size_bytes.into());
        block::verify(&block.key, self.get(&block.key, range).await?, Some(block.checksum))
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ArchiveError> {
        self.bucket.get(key, range).await.map_err(|error| match error.kind {
            ErrorKind::NotFound => ArchiveError::Missing { key: key.to_owned() },
            _ => error.into(),
        })
    }
}
