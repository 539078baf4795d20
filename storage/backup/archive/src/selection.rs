//! Chooses the restore point for a time. Where history has branched it refuses, because a wrong guess would silently
//! restore the wrong data.

use crate::catalog::Catalog;
use crate::error::ArchiveError;
use crate::generation::Generation;
use crate::keys::{PointKey, generation_time_ms};
use crate::time::{LATEST, format_time};

/// Formats the settings of a restore, by which a later restore with the same ones is recognized.
pub fn restore_settings(time_ms: i64, generation: Option<&str>) -> String {
    let generation = generation.map(|name| format!(" and ottla.restore.generation={name}"));
    format!("ottla.restore={}{}", format_time(time_ms), generation.unwrap_or_default())
}

impl Catalog {
    /// Returns a generation's newest restore point at or before `time_ms`.
    fn point_at(&self, generation: &str, time_ms: i64) -> Option<&PointKey> {
        let points = self.points(generation);
        // The numbers give the true order. Some of the times may be from a wrong clock.
        if points.iter().all(|point| point.time_ms <= time_ms) {
            return points.last();
        }
        points.iter().filter(|point| point.time_ms <= time_ms).max_by_key(|point| point.time_ms)
    }

    /// Whether the generation of `later` has everything that `point` has.
    fn continues(&self, later: &PointKey, point: &PointKey) -> bool {
        self.descendants(&point.generation).any(|(name, description)| {
            *name == later.generation
                && match description.origin {
                    Some(_) => description.branch_point(&point.generation) >= Some(point.number),
                    None => generation_time_ms(name) >= Some(point.time_ms),
                }
        })
    }

    /// Returns the newest restore point at or before `time_ms`, which may be partial.
    ///
    /// # Errors
    /// If there is none. Without `generation`, also if several generations have records that the others lack.
    pub fn select(&self, time_ms: i64, generation: Option<&str>) -> Result<&PointKey, ArchiveError> {
        let names = || self.generations.keys().filter(|name| generation.is_none_or(|wanted| wanted == *name));
        let points: Vec<&PointKey> = names().filter_map(|name| self.point_at(name, time_ms)).collect();
        let is_last = |point: &&PointKey| !points.iter().any(|later| self.continues(later, point));
        let choices: Vec<&PointKey> = points.iter().copied().filter(is_last).collect();
        let oldest_ms = names().flat_map(|name| self.points(name)).map(|point| point.time_ms).min();
        Err(ArchiveError::NoPoint(match (&choices[..], oldest_ms, generation) {
            ([selected], ..) => return Ok(selected),
            ([], Some(oldest_ms), _) => format!(
                "there is no restore point at or before {}; the oldest is from {}",
                format_time(time_ms),
                format_time(oldest_ms)
            ),
            ([], None, Some(name)) => format!("generation {name} has no restore points; see `ottla backup list`"),
            ([], None, None) => "there are no restore points; check the bucket's name and prefix".to_owned(),
            _ => format!(
                "the history has branched, for example by a drill or a restore of an earlier time; choose one of these with \
                 ottla.restore.generation or --generation: {}",
                choices.iter().map(|point| self.describe(point)).collect::<Vec<_>>().join("; ")
            ),
        }))
    }

    /// Like [`Catalog::select`], for the restore of a cluster.
    ///
    /// # Errors
    /// Also if the settings may be left over from an earlier restore, whose cluster has later records.
    pub fn select_to_restore(&self, time_ms: i64, generation: Option<&str>) -> Result<&PointKey, ArchiveError> {
        let (selected, settings) = (self.select(time_ms, generation)?, restore_settings(time_ms, generation));
        let is_repeated = |description: &Generation| {
            let Some(origin) = &description.origin else { return generation.is_none() };
            let has_same_point = description.branch_point(&selected.generation) == Some(selected.number);
            let has_same_settings = origin.restore_settings.as_ref() == Some(&settings);
            has_same_point && (has_same_settings || generation.is_none()) || has_same_settings && time_ms != LATEST
        };
        let repeated = self.descendants(&selected.generation).filter(|(_, description)| is_repeated(description));
        let Some(later) = repeated.filter_map(|(name, _)| self.points(name).last()).last() else { return Ok(selected) };
        let is_used = |settings: &String| {
            let origins = self.descriptions.values().filter_map(|description| description.origin.as_ref());
            origins.filter_map(|origin| origin.restore_settings.as_ref()).any(|used| used == settings)
        };
        // A slightly later time selects the same point.
        let alternatives = (selected.time_ms..).map(|time_ms| restore_settings(time_ms, Some(&selected.generation)));
        Err(ArchiveError::NoPoint(format!(
            "this restore point has been restored before, and that cluster has later records: {}; to continue with them, \
             set {}; to discard them, set {}",
            self.describe(later),
            restore_settings(LATEST, Some(&later.generation)),
            alternatives.into_iter().find(|settings| !is_used(settings)).unwrap_or_default()
        )))
    }

    fn describe(&self, point: &PointKey) -> String {
        let name = &point.generation;
        let origin = self.ancestors(name).last().map_or("the original".to_owned(), |parent| {
            let branch = self.descriptions.get(name).and_then(|description| self.branch_point(parent, description));
            let time = branch.map(|branch| format!(" as of {}", format_time(branch.time_ms)));
            format!("continues {parent}{}", time.unwrap_or_default())
        });
        format!("{name} ({origin}, written until {})", format_time(point.time_ms))
    }
}
