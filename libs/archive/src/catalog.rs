//! The generations and restore points in a bucket, and the choice of one to restore.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::error::ArchiveError;
use crate::keys::{PointKey, generation_key, generation_time_ms};
use crate::store::Archive;
use crate::time::format_time;

/// The description of a generation, which is written before its other objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    pub cluster_id: String,
    /// The generations whose slices this one may use.
    pub ancestors: Vec<String>,
}

/// A listing of a bucket.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// The restore points of each generation. Generations and points are both ordered oldest first.
    pub generations: BTreeMap<String, Vec<PointKey>>,
}

impl Archive {
    pub async fn put_generation(&self, name: &str, generation: &Generation) -> Result<(), ArchiveError> {
        self.put_small(generation_key(name), generation).await
    }

    pub async fn generation(&self, name: &str) -> Result<Generation, ArchiveError> {
        self.get_small(&generation_key(name)).await
    }

    /// Returns the ancestors of a generation, oldest first. If its description is damaged, a restore point supplies them.
    pub(crate) async fn ancestors(&self, catalog: &Catalog, generation: &str) -> Result<Vec<String>, ArchiveError> {
        match (self.generation(generation).await, catalog.points(generation).last()) {
            (Err(error), Some(newest)) if error.is_damage() => Ok(self.point(&newest.to_string()).await?.ancestors),
            (Err(error), None) if error.is_damage() => Ok(Vec::new()),
            (description, _) => Ok(description?.ancestors),
        }
    }

    /// Returns the newest restore point of a generation that does not descend from the same first one as `generation`.
    pub async fn find_unrelated<'a>(
        &self,
        catalog: &'a Catalog,
        generation: &str,
    ) -> Result<Option<&'a PointKey>, ArchiveError> {
        let first_of = async |name: &str| {
            Ok::<_, ArchiveError>(self.ancestors(catalog, name).await?.into_iter().next().unwrap_or(name.to_owned()))
        };
        for (name, points) in &catalog.generations {
            if name != generation && !points.is_empty() && first_of(name).await? != first_of(generation).await? {
                return Ok(points.last());
            }
        }
        Ok(None)
    }

    /// Removes the description of a generation that has no other objects.
    pub async fn remove_unused_generation(&self, name: &str) -> Result<(), ArchiveError> {
        Ok(self.bucket().delete(vec![generation_key(name)]).await?)
    }

    /// Lists the generations and their restore points. Keys that Ottla did not write are ignored.
    pub async fn catalog(&self) -> Result<Catalog, ArchiveError> {
        let mut generations = BTreeMap::<String, Vec<PointKey>>::new();
        let mut add = |object: bucket::ObjectInfo| {
            if let Some(point) = PointKey::parse(&object.key) {
                generations.entry(point.generation.clone()).or_default().push(point);
            } else if let Some(name) = object.key.strip_prefix("generations/")
                && generation_time_ms(name).is_some()
            {
                generations.entry(name.to_owned()).or_default();
            }
        };
        self.bucket().list("generations", &mut add).await?;
        self.bucket().list("points", &mut add).await?;
        generations.values_mut().for_each(|points| points.sort());
        Ok(Catalog { generations })
    }
}

impl Catalog {
    /// The restore points of a generation, oldest first.
    pub fn points(&self, generation: &str) -> &[PointKey] {
        self.generations.get(generation).map_or(&[], Vec::as_slice)
    }

    /// The newest restore point of any generation.
    pub fn newest(&self) -> Option<&PointKey> {
        self.generations.values().filter_map(|points| points.last()).max_by_key(|point| point.time_ms)
    }

    /// Whether a generation has restore points that a cluster with `last_point_number` cannot have written, because its
    /// data directories were rolled back or copied.
    pub fn has_other_writer(&self, generation: &str, last_point_number: u64) -> bool {
        let mut numbers = BTreeSet::new();
        self.points(generation).iter().any(|point| point.number > last_point_number || !numbers.insert(point.number))
    }

    /// Returns the newest restore point at or before `time_ms`.
    ///
    /// # Errors
    /// If there is none. Without `generation`, also if that point's cluster ran beside an older one: it may be a drill
    /// or a successor, and a wrong guess would silently restore the wrong data.
    pub fn select(&self, time_ms: i64, generation: Option<&str>) -> Result<&PointKey, ArchiveError> {
        let candidates = || self.generations.iter().filter(|(name, _)| generation.is_none_or(|wanted| wanted == *name));
        let newest = candidates().filter_map(|(_, points)| points.iter().rfind(|point| point.time_ms <= time_ms));
        let Some(selected) = newest.max_by_key(|point| point.time_ms) else {
            let oldest_ms = candidates().filter_map(|(_, points)| Some(points.first()?.time_ms)).min();
            return Err(ArchiveError::NoPoint(match (oldest_ms, generation) {
                (Some(oldest_ms), _) => format!(
                    "there is no restore point at or before {}; the oldest is from {}",
                    format_time(time_ms),
                    format_time(oldest_ms)
                ),
                (None, Some(name)) => format!("generation {name} has no restore points; see `ottla backup list`"),
                (None, None) => "there are no restore points; check the bucket's name and prefix".to_owned(),
            }));
        };
        let created_ms = generation_time_ms(&selected.generation).unwrap_or(0);
        let older = candidates().filter(|(name, _)| **name < selected.generation);
        match older.filter_map(|(_, points)| points.last()).find(|point| point.time_ms > created_ms) {
            None => Ok(selected),
            Some(other) => Err(ArchiveError::NoPoint(format!(
                "generation {} and the later {} were written at the same time, for example during a drill; choose one \
                 with ottla.restore.generation or --generation",
                other.generation, selected.generation
            ))),
        }
    }
}
