//! The keys of a backup's objects.
//!
//! | Key | Content |
//! |---|---|
//! | `generations/GENERATION` | The cluster ID and the generation's ancestors |
//! | `points/GENERATION/NUMBER-TIME` | A restore point |
//! | `shared/GENERATION/NUMBER-RANDOM` | Tails, or the metadata and partition table of a point |
//! | `slices/GENERATION/TOPIC_ID/PARTITION/REVISION-START-END-NUMBER-RANDOM` | A slice |
//!
//! `NUMBER` is that of the last restore point that had begun. A key is never reused for other content, and it says
//! enough to decide whether the object is still needed without reading it.

use std::fmt;
use std::ops::Range;

use chrono::{DateTime, NaiveDateTime};
use protocol::Uuid;
use state::cluster::PartitionId;

const GENERATION_TIME_FORMAT: &str = "%Y%m%dT%H%M%S%3fZ";

/// Names a new generation. Names sort by creation time.
pub fn generation_name(now_ms: i64, random: Uuid) -> String {
    let time = DateTime::from_timestamp_millis(now_ms).unwrap_or_default();
    format!("{}-{:08x}", time.format(GENERATION_TIME_FORMAT), u128::from_be_bytes(random.0) as u32)
}

/// Returns when a generation was created, or `None` if `name` is not that of a generation.
pub fn generation_time_ms(name: &str) -> Option<i64> {
    let (time, _) = name.split_once('-').filter(|(_, random)| u32::from_str_radix(random, 16).is_ok())?;
    Some(NaiveDateTime::parse_from_str(time, GENERATION_TIME_FORMAT).ok()?.and_utc().timestamp_millis())
}

pub(crate) fn generation_key(generation: &str) -> String {
    format!("generations/{generation}")
}

/// The key of an object that is written for a restore point, and that later points may use too.
pub fn shared_key(generation: &str, point_number: u64, random: Uuid) -> String {
    format!("shared/{generation}/{point_number:010}-{random}")
}

pub(crate) fn shared_point_number(key: &str) -> Option<u64> {
    key.rsplit_once('/')?.1.split_once('-')?.0.parse().ok()
}

/// The key of a restore point.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PointKey {
    pub generation: String,
    pub number: u64,
    /// When the point was completed.
    pub time_ms: i64,
}

impl PointKey {
    pub(crate) fn parse(key: &str) -> Option<PointKey> {
        let (generation, name) = key.strip_prefix("points/")?.split_once('/')?;
        let (number, time_ms) = name.split_once('-').filter(|_| generation_time_ms(generation).is_some())?;
        Some(PointKey {
            generation: generation.to_owned(),
            number: number.parse().ok()?,
            time_ms: time_ms.parse().ok()?,
        })
    }
}

impl fmt::Display for PointKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "points/{}/{:010}-{}", self.generation, self.number, self.time_ms)
    }
}

/// The key of a slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SliceKey<'a> {
    pub generation: &'a str,
    pub partition: PartitionId,
    pub revision: u32,
    pub offsets: Range<i64>,
    /// The last restore point that had begun, according to a metadata image that contains the topic.
    pub point_number: u64,
    pub random: Uuid,
}

impl SliceKey<'_> {
    pub(crate) fn parse(key: &str) -> Option<SliceKey<'_>> {
        let mut path = key.strip_prefix("slices/")?.splitn(4, '/');
        let (generation, topic_id, partition) = (path.next()?, path.next()?.parse().ok()?, path.next()?.parse().ok()?);
        let mut name = path.next()?.splitn(5, '-');
        Some(SliceKey {
            generation,
            partition: PartitionId { topic_id, partition },
            revision: name.next()?.parse().ok()?,
            offsets: name.next()?.parse().ok()?..name.next()?.parse().ok()?,
            point_number: name.next()?.parse().ok()?,
            random: name.next()?.parse().ok()?,
        })
    }
}

impl fmt::Display for SliceKey<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SliceKey { generation, partition, revision, offsets: Range { start, end }, point_number, random } = self;
        write!(f, "slices/{generation}/{}/{}/", partition.topic_id, partition.partition)?;
        write!(f, "{revision}-{start}-{end}-{point_number}-{random}")
    }
}
