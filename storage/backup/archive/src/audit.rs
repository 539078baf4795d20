//! Finds the records whose objects are missing, have the wrong size, or are corrupt.

use futures_util::future::BoxFuture;
use ordered::OrderBy;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

use bucket::ObjectInfo;
use state::cluster::PartitionId;

use crate::block::end_position;
use crate::error::ArchiveError;
use crate::extent::Extent;
use crate::keys::PointKey;
use crate::point::PartitionPoint;
use crate::reader::ExtentCursor;
use crate::store::Archive;

const MISSING_KEYS_MAX: usize = 10_000;

/// What a restore point lacks. The default is nothing.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Damage {
    /// The problem with an object that belongs to no single partition.
    pub shared: Option<String>,
    /// The partitions with a damaged slice, and their revisions.
    pub partitions: Vec<(PartitionId, u32)>,
    /// The keys of the missing slices, up to a limit.
    pub missing_keys: BTreeSet<String>,
}

/// The sizes of the listed objects. Keys are hashed, so that a million objects take 16 MB.
#[derive(Default)]
struct Inventory {
    hasher: RandomState,
    sizes: Vec<(u64, u64)>,
}

impl Inventory {
    fn size_bytes(&self, key: &str) -> Option<u64> {
        let index = self.sizes.binary_search_by_key(&self.hasher.hash_one(key), |(hash, _)| *hash).ok()?;
        Some(self.sizes[index].1)
    }
}

impl Archive {
    /// Compares a restore point and its manifests with a listing. It downloads no records.
    ///
    /// # Errors
    /// Also if the key of some records is not available.
    pub fn audit<'a>(&'a self, key: &'a PointKey) -> BoxFuture<'a, Result<Damage, ArchiveError>> {
        Box::pin(async move {
            let read = async {
                let point = self.point(&key.to_string()).await?;
                let rows = self.partitions(&point).await?;
                self.metadata(&point).await.map(|_| (point, rows))
            };
            let (point, rows) = match read.await {
                Err(error) if error.is_damage() => {
                    return Ok(Damage { shared: Some(error.to_string()), ..Default::default() });
                }
                read => read?,
            };
            self.audit_rows(&key.generation, &point.ancestors, &rows).await
        })
    }

    /// Like [`Archive::audit`], for any partitions of a generation.
    pub async fn audit_rows(
        &self,
        generation: &str,
        ancestors: &[String],
        rows: &[PartitionPoint],
    ) -> Result<Damage, ArchiveError> {
        let ancestors = if rows.iter().any(|row| row.backup.is_tiered) { ancestors } else { &[] };
        let (inventory, mut damage) = (self.inventory(generation, ancestors).await?, Damage::default());
        let lost_tail =
            rows.iter().flat_map(|row| &row.tail).find(|extent| !extent.fits(inventory.size_bytes(&extent.block.key)));
        damage.shared = lost_tail.map(|extent| format!("object {} is missing or has the wrong size", extent.block.key));
        for row in rows {
            if !self.with_empty_cache().has_slices(row, &inventory, &mut damage.missing_keys).await? {
                damage.partitions.push((row.partition, row.backup.revision));
            }
        }
        Ok(damage)
    }

    /// Checks the size of an extent's object with one small request, or with `reads_records` the extent's whole block.
    pub async fn is_intact(&self, extent: &Extent, reads_records: bool) -> Result<bool, ArchiveError> {
        let check = async {
            // Two bytes from the last one that is needed show whether the object is shorter or longer.
            let last = extent.object_bytes.unwrap_or(end_position(&extent.block)).saturating_sub(1);
            let found = self.get(&extent.block.key, last..last.saturating_add(2)).await?.len() as u64;
            let fits = found > 0 && extent.fits(Some(last + found));
            if fits && reads_records { self.records(extent).await.map(|_| true) } else { Ok(fits) }
        };
        check.await.or_else(|error| if error.is_damage() { Ok(false) } else { Err(error) })
    }

    async fn inventory(&self, generation: &str, ancestors: &[String]) -> Result<Inventory, ArchiveError> {
        let mut inventory = Inventory::default();
        let mut add =
            |object: ObjectInfo| inventory.sizes.push((inventory.hasher.hash_one(&object.key), object.size_bytes));
        self.bucket().list(&format!("shared/{generation}"), &mut add).await?;
        self.bucket().list(&format!("slices/{generation}"), &mut add).await?;
        for ancestor in ancestors {
            self.bucket().list(&format!("slices/{ancestor}"), &mut add).await?;
        }
        inventory.sizes.order();
        Ok(inventory)
    }

    async fn has_slices(
        &self,
        row: &PartitionPoint,
        inventory: &Inventory,
        missing_keys: &mut BTreeSet<String>,
    ) -> Result<bool, ArchiveError> {
        let (mut is_complete, mut unknown_key) = (true, Ok(()));
        let visit = |extent: &Extent| {
            let (key, size_bytes) = (&extent.block.key, inventory.size_bytes(&extent.block.key));
            if size_bytes.is_none() && missing_keys.len() < MISSING_KEYS_MAX {
                missing_keys.insert(key.clone());
            }
            if let Some(Err(error)) = extent.encryption_key.map(|id| self.keys().secret(key, id)) {
                unknown_key = Err(error);
            }
            // A lost manifest matters only through the records that are lost with it.
            is_complete &= extent.level > 0 || extent.fits(size_bytes);
            extent.level > 0
        };
        ExtentCursor::new(self, &row.backup, &(row.start_offset..row.end_offset)).find(visit).await?;
        unknown_key.map(|()| is_complete)
    }
}
