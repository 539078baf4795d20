//! Reads around a lost manifest, so that losing an object loses only its own records.
//!
//! The slice before the lost one ends with a manifest of everything earlier, and a listing finds it. Where no slice of the
//! same generation would precede a manifest, the writer stores a spare copy.

use std::collections::BTreeSet;
use std::sync::Arc;

use bucket::ObjectInfo;
use protocol::Uuid;
use state::cluster::BlockRef;

use crate::block::{HEADER_BYTES, end_position, parse_header};
use crate::error::ArchiveError;
use crate::extent::Extent;
use crate::keys::SliceKey;
use crate::manifest::Manifest;
use crate::store::Archive;

/// How many earlier objects are tried.
const CANDIDATES_MAX: usize = 1024;

/// Sorts the objects of a revision by the time at which their manifests were written.
fn order(key: &str) -> Option<(i64, i64, u64, Uuid)> {
    // The last part of the key of a mere manifest starts with its time.
    SliceKey::parse(key).map(|slice| (slice.offsets.end, slice.offsets.start, slice.point_number, slice.random))
}

impl Archive {
    /// Returns the extents that `parent` points to. If its manifest is damaged, the offsets that no other manifest has
    /// get an extent that points to the damage, so reading them fails. Without `salvages`, all its offsets do.
    pub(crate) async fn children(&self, parent: &Extent, salvages: bool) -> Result<Vec<Extent>, ArchiveError> {
        match self.manifest(&parent.block).await {
            Ok(manifest) => return Ok(manifest.within(&parent.block, &parent.offsets)),
            Err(error) if !error.is_damage() => return Err(error),
            Err(_) => {}
        }
        let earlier = if salvages { self.earlier_manifest(&parent.block).await? } else { Arc::default() };
        let mut children: Vec<_> = earlier.extents.iter().filter_map(|child| child.clamp(&parent.offsets)).collect();
        // No object has this size, so an audit reports these offsets even if only the object's content is wrong.
        let lost = Extent { level: 0, object_bytes: Some(u64::MAX), ..parent.clone() };
        let (Some(first), Some(last)) = (children.first(), children.last()) else { return Ok(vec![lost]) };
        let before = lost.clamp(&(i64::MIN..first.offsets.start));
        let after = lost.clamp(&(last.offsets.end..i64::MAX));
        let after = after.map(|after| Extent { positions: last.positions.end..after.positions.end, ..after });
        children.splice(..0, before);
        children.extend(after);
        Ok(children)
    }

    /// Returns the newest readable manifest that was written before `lost`, or an empty one.
    async fn earlier_manifest(&self, lost: &BlockRef) -> Result<Arc<Manifest>, ArchiveError> {
        // Cached apart from `lost`, which is read again if it is put back.
        let cache_key = BlockRef { size_bytes: 0, ..lost.clone() };
        if let Some(manifest) = self.cached_manifest(&cache_key) {
            return Ok(manifest);
        }
        for (key, size_bytes) in self.earlier_objects(&lost.key).await? {
            let read = async {
                let stored = self.last_block(&key, size_bytes).await?;
                Ok(Manifest { extents: self.manifest(&stored).await?.within(&stored, &(i64::MIN..i64::MAX)) })
            };
            match read.await.map(Arc::new) {
                // It was written after the loss, and would lead back here.
                Ok(manifest)
                    if manifest
                        .extents
                        .iter()
                        .any(|extent| extent.level > 0 && order(&extent.block.key) >= order(&lost.key)) => {}
                Ok(manifest) => {
                    self.cache_manifest(&cache_key, Arc::clone(&manifest));
                    return Ok(manifest);
                }
                Err(error) if !ArchiveError::is_damage(&error) => return Err(error),
                Err(_) => {}
            }
        }
        Ok(Arc::default())
    }

    /// Lists the keys and sizes of the objects that precede a slice in its revision, the nearest first.
    async fn earlier_objects(&self, lost_key: &str) -> Result<Vec<(String, u64)>, ArchiveError> {
        let (Some(lost), mut nearest) = (SliceKey::parse(lost_key), BTreeSet::new()) else { return Ok(Vec::new()) };
        let mut add = |object: ObjectInfo| {
            let Some(slice) = SliceKey::parse(&object.key).filter(|_| object.key != lost_key) else { return };
            if slice.revision == lost.revision && slice.offsets.end <= lost.offsets.start {
                nearest.insert((order(&object.key), object.key, object.size_bytes));
            }
            if nearest.len() > CANDIDATES_MAX {
                nearest.pop_first();
            }
        };
        for bucket in self.readable_buckets() {
            bucket.list(&lost.directory(), &mut add).await?;
        }
        Ok(nearest.into_iter().rev().map(|(_, key, size_bytes)| (key, size_bytes)).collect())
    }

    async fn last_block(&self, key: &str, size_bytes: u64) -> Result<BlockRef, ArchiveError> {
        let mut position = 0;
        loop {
            let (block, _) =
                parse_header(key, position, &self.get(key, position..position + HEADER_BYTES as u64).await?)?;
            position = end_position(&block);
            if position >= size_bytes {
                return Ok(block);
            }
        }
    }
}
