//! The generations and restore points in a bucket, and how the generations descend from each other.

use futures_util::future::BoxFuture;
use ordered::OrderBy;
use std::collections::{BTreeMap, BTreeSet};

use bucket::ObjectInfo;

use crate::block::ObjectWriter;
use crate::error::ArchiveError;
use crate::generation::Generation;
use crate::keys::{PointKey, generation_key, generation_time_ms};
use crate::store::Archive;

/// A listing of a bucket.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// The restore points of each generation, in the order in which they were taken. A wrong clock does not affect it.
    pub generations: BTreeMap<String, Vec<PointKey>>,
    /// The descriptions of the same generations.
    pub descriptions: BTreeMap<String, Generation>,
}

impl Archive {
    /// Descriptions are not encrypted, so that the choice of a generation needs no key.
    pub async fn put_generation(&self, name: &str, generation: &Generation) -> Result<(), ArchiveError> {
        self.put_small(ObjectWriter::new(generation_key(name), None), generation).await
    }

    pub fn generation<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Generation, ArchiveError>> {
        Box::pin(async move { self.get_small(&generation_key(name)).await })
    }

    /// Lists the generations that have a description.
    pub fn generation_names(&self) -> BoxFuture<'_, Result<Vec<String>, ArchiveError>> {
        Box::pin(async move {
            let mut names = Vec::new();
            let mut add = |object: ObjectInfo| {
                let name = object.key.strip_prefix("generations/").filter(|name| generation_time_ms(name).is_some());
                names.extend(name.map(str::to_owned));
            };
            self.bucket().list("generations", &mut add).await?;
            Ok(names)
        })
    }

    /// Lists the restore points of one generation, oldest first.
    pub fn points<'a>(&'a self, generation: &'a str) -> BoxFuture<'a, Result<Vec<PointKey>, ArchiveError>> {
        Box::pin(async move { self.points_below(&format!("points/{generation}")).await })
    }

    /// Lists the generations and their restore points. Keys that Ottla did not write are ignored.
    pub fn catalog(&self) -> BoxFuture<'_, Result<Catalog, ArchiveError>> {
        Box::pin(async move {
            let mut catalog = Catalog::default();
            catalog.generations.extend(self.generation_names().await?.into_iter().map(|name| (name, Vec::new())));
            for point in self.points_below("points").await? {
                catalog.generations.entry(point.generation.clone()).or_default().push(point);
            }
            for (name, points) in &catalog.generations {
                catalog.descriptions.insert(name.clone(), self.description(name, points).await?);
            }
            Ok(catalog)
        })
    }

    async fn points_below(&self, directory: &str) -> Result<Vec<PointKey>, ArchiveError> {
        let mut points = Vec::new();
        self.bucket().list(directory, &mut |object| points.extend(PointKey::parse(&object.key))).await?;
        points.order();
        Ok(points)
    }

    /// If the description is damaged, a restore point supplies it.
    async fn description(&self, name: &str, points: &[PointKey]) -> Result<Generation, ArchiveError> {
        match self.generation(name).await {
            Err(error) if error.is_damage() => {}
            description => return description,
        }
        for key in points.iter().rev() {
            match self.point(&key.to_string()).await {
                Ok(point) => return Ok(point.generation()),
                Err(error) if !error.is_damage() => return Err(error),
                Err(_) => {}
            }
        }
        Ok(Generation::default())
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

    /// The ancestors of a generation, oldest first.
    pub fn ancestors(&self, generation: &str) -> &[String] {
        self.descriptions.get(generation).map_or(&[], |description| &description.ancestors)
    }

    /// The generations that were restored or forked from `ancestor`, directly or not.
    pub(crate) fn descendants(&self, ancestor: &str) -> impl Iterator<Item = (&String, &Generation)> {
        self.descriptions.iter().filter(move |(_, description)| description.descends_from(ancestor))
    }

    /// The restore point of `ancestor` at which `descendant` left it, if that is known and has not expired.
    pub(crate) fn branch_point(&self, ancestor: &str, descendant: &Generation) -> Option<&PointKey> {
        let number = descendant.branch_point(ancestor)?;
        self.points(ancestor).iter().rfind(|point| point.number <= number)
    }

    /// Returns the newest restore point of a generation that is not `own`, one of its ancestors, or related to those.
    pub fn find_unrelated(&self, own: &str) -> Option<&PointKey> {
        let lineage = |name| self.ancestors(name).iter().map(String::as_str).chain([name]);
        let is_related = |name| lineage(name).any(|ancestor| lineage(own).any(|other| other == ancestor));
        let unrelated = self.generations.iter().filter(|(name, _)| !is_related(name.as_str()));
        unrelated.filter_map(|(_, points)| points.last()).next()
    }

    /// Whether a generation has restore points that a cluster with `last_point_number` cannot have written, because its
    /// data directories were rolled back or copied.
    pub fn has_other_writer(&self, generation: &str, last_point_number: u64) -> bool {
        let mut numbers = BTreeSet::new();
        self.points(generation).iter().any(|point| point.number > last_point_number || !numbers.insert(point.number))
    }
}
