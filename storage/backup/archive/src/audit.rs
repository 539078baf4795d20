//! Finds the records whose objects are missing, have the wrong size, or are corrupt.

use futures_util::future::BoxFuture;
use ordered::OrderBy;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use bucket::ObjectInfo;
use serde::{Deserialize, Serialize};
use state::cluster::PartitionId;

use crate::block::end_position;
use crate::error::ArchiveError;
use crate::extent::Extent;
use crate::keys::{PointKey, SliceKey, shared_point_number};
use crate::point::PartitionPoint;
use crate::reader::ExtentCursor;
use crate::store::Archive;

const MISSING_KEYS_MAX: usize = 10_000;
/// How many blocks an audit reads at random, to find damage that keeps the size.
const SAMPLED_BLOCKS: usize = 16;

/// An offset whose block was found corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspect {
    pub partition: PartitionId,
    pub offset: i64,
}

impl Suspect {
    /// The most that an audit reads.
    pub const COUNT_MAX: usize = 1000;
}

/// What a restore point lacks. The default is nothing.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Damage {
    /// The problem with an object that belongs to no single partition.
    pub shared: Option<String>,
    /// The partitions with a damaged slice, and their revisions.
    pub partitions: Vec<(PartitionId, u32)>,
    /// The keys of the missing slices, up to a limit.
    pub missing_keys: BTreeSet<String>,
    /// The blocks that were read, and are corrupt.
    pub corrupt: Vec<Suspect>,
    /// No earlier restore point of the generation has any of the damaged objects.
    pub since_point: Option<u64>,
}

impl Damage {
    pub fn is_none(&self) -> bool {
        self.shared.is_none() && self.partitions.is_empty()
    }

    fn add_extent(&mut self, generation: &str, row: &PartitionPoint, extent: &Extent, problem: &str) {
        let key = &extent.block.key;
        let written_for = match SliceKey::parse(key) {
            Some(slice) => {
                if self.partitions.iter().all(|(id, _)| *id != row.partition) {
                    self.partitions.push((row.partition, row.backup.revision));
                }
                if slice.generation == generation { slice.point_number } else { 0 }
            }
            None => {
                self.shared.get_or_insert_with(|| format!("object {key} {problem}"));
                shared_point_number(key).unwrap_or(0)
            }
        };
        self.since_point = Some(self.since_point.map_or(written_for, |number| number.min(written_for)));
    }
}

/// The blocks that an audit reads: those of the suspects, and a random sample of the others.
struct Sample<'a> {
    suspects: &'a [Suspect],
    sampled_blocks: usize,
    hasher: RandomState,
    suspected: Vec<(&'a PartitionPoint, Extent)>,
    /// The blocks with the lowest hashes.
    random: BTreeMap<u64, (&'a PartitionPoint, Extent)>,
}

impl<'a> Sample<'a> {
    fn new(suspects: &'a [Suspect], sampled_blocks: usize) -> Sample<'a> {
        Sample { suspects, sampled_blocks, hasher: RandomState::new(), suspected: Vec::new(), random: BTreeMap::new() }
    }

    fn offer(&mut self, row: &'a PartitionPoint, extent: &Extent) {
        let is_inside =
            |suspect: &Suspect| suspect.partition == row.partition && extent.offsets.contains(&suspect.offset);
        if self.suspects.iter().any(is_inside) {
            return self.suspected.push((row, extent.clone()));
        }
        self.random.insert(self.hasher.hash_one((&extent.block.key, extent.block.position)), (row, extent.clone()));
        if self.random.len() > self.sampled_blocks {
            self.random.pop_last();
        }
    }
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
    /// Compares a restore point and its manifests with a listing, and reads the blocks of `suspects` and a few others.
    ///
    /// # Errors
    /// Also if the key of some records is not available.
    pub fn audit<'a>(
        &'a self,
        key: &'a PointKey,
        suspects: &'a [Suspect],
    ) -> BoxFuture<'a, Result<Damage, ArchiveError>> {
        Box::pin(async move {
            let read = async {
                let point = self.point(&key.to_string()).await?;
                let rows = self.partitions(&point).await?;
                self.metadata(&point).await.map(|_| (point, rows))
            };
            let (point, rows) = match read.await {
                Err(
                    ref error @ (ArchiveError::Missing { key: ref object }
                    | ArchiveError::Corrupt { key: ref object, .. }),
                ) => {
                    let since_point = shared_point_number(object);
                    return Ok(Damage { shared: Some(error.to_string()), since_point, ..Default::default() });
                }
                read => read?,
            };
            self.audit_rows(&key.generation, &point.ancestors, &rows, Sample::new(suspects, SAMPLED_BLOCKS)).await
        })
    }

    /// Returns the keys of the slices that the bucket lacks of any partitions of a generation, up to a limit.
    pub async fn missing_keys(
        &self,
        generation: &str,
        ancestors: &[String],
        rows: &[PartitionPoint],
    ) -> Result<BTreeSet<String>, ArchiveError> {
        Ok(self.audit_rows(generation, ancestors, rows, Sample::new(&[], 0)).await?.missing_keys)
    }

    async fn audit_rows<'a>(
        &self,
        generation: &str,
        ancestors: &[String],
        rows: &'a [PartitionPoint],
        mut sample: Sample<'a>,
    ) -> Result<Damage, ArchiveError> {
        let ancestors = if rows.iter().any(|row| row.backup.is_tiered) { ancestors } else { &[] };
        let (inventory, mut damage) = (self.inventory(generation, ancestors).await?, Damage::default());
        for row in rows {
            let mut unknown_key = Ok(());
            let mut visit = |extent: &Extent| {
                let (key, size_bytes) = (&extent.block.key, inventory.size_bytes(&extent.block.key));
                if size_bytes.is_none() && damage.missing_keys.len() < MISSING_KEYS_MAX {
                    damage.missing_keys.insert(key.clone());
                }
                if let Some(Err(error)) = extent.encryption_key.map(|id| self.keys().secret(key, id)) {
                    unknown_key = Err(error);
                }
                // A lost manifest matters only through the records that are lost with it.
                match extent.level {
                    0 if extent.fits(size_bytes) => sample.offer(row, extent),
                    0 => damage.add_extent(generation, row, extent, "is missing or has the wrong size"),
                    _ => {}
                }
                extent.level > 0
            };
            for extent in &row.tail {
                visit(extent);
            }
            ExtentCursor::new(&self.with_empty_cache(), &row.backup, &(row.start_offset..row.end_offset))
                .find(visit)
                .await?;
            unknown_key?;
        }
        let blocks: Vec<_> = sample.suspected.into_iter().chain(sample.random.into_values()).collect();
        for (row, extent) in blocks {
            match self.records(&extent).await {
                Err(error) if error.is_damage() => {
                    damage.add_extent(generation, row, &extent, "is corrupt");
                    damage.corrupt.push(Suspect { partition: row.partition, offset: extent.offsets.start });
                }
                read => drop(read?),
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
}
