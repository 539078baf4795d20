//! The keys of a backup's objects.
//!
//! | Key | Content |
//! |---|---|
//! | `generations/GENERATION` | The cluster ID and the generation's ancestors; never encrypted |
//! | `points/GENERATION/NUMBER-TIME` | A restore point, followed by `-partial` if it lacks partitions |
//! | `shared/GENERATION/NUMBER-RANDOM` | Tails, or the metadata and partition table of a point |
//! | `shared/GENERATION/NUMBER-restore-SOURCE` | Says until the next point that a topic is being restored from generation `SOURCE` |
//! | `shared/GENERATION/NUMBER-damaged-since-FIRST` | Says that the points from `FIRST` to `NUMBER` were found damaged |
//! | `shared/GENERATION/0000000001-history-STATE` | Says that the points before the generation are `lost`, or `given-up` |
//! | `slices/GENERATION/TOPIC_ID/PARTITION/REVISION-START-END-NUMBER-RANDOM` | A slice, or only a manifest if `START` is `END` |
//!
//! `NUMBER` is that of the last restore point that had begun. A key is never reused for other content, and it says
//! enough to decide whether the object is still needed without reading it.

use std::fmt;
use std::ops::Range;

use chrono::{DateTime, NaiveDateTime};
use protocol::Uuid;
use state::cluster::PartitionId;

const GENERATION_TIME_FORMAT: &str = "%Y%m%dT%H%M%S%3fZ";
/// How many attempts after its last restore point a continued generation is still recognized.
const FAILED_ATTEMPTS_MAX: u64 = 100;
/// Earlier releases ignore a key with this suffix, and so never restore such a point.
const PARTIAL_SUFFIX: &str = "-partial";

/// Names a new generation. Names sort by creation time.
pub fn generation_name(now_ms: i64, random: Uuid) -> String {
    name_with_suffix(now_ms, u128::from_be_bytes(random.0) as u32)
}

/// Names the generation of a cluster that has left the bucket of `previous` after the point `number`. If the cluster
/// returns to that bucket, only this name tells it from one that was restored from an earlier point.
pub fn continued_generation_name(now_ms: i64, previous: &str, number: u64) -> String {
    name_with_suffix(now_ms, continuation_suffix(previous, number))
}

/// Whether `name` is that of a generation that has continued `point`.
pub fn is_continuation(name: &str, point: &PointKey) -> bool {
    let suffix = name.split_once('-').and_then(|(_, suffix)| u32::from_str_radix(suffix, 16).ok());
    let mut numbers = point.number..point.number.saturating_add(FAILED_ATTEMPTS_MAX);
    numbers.any(|number| Some(continuation_suffix(&point.generation, number)) == suffix)
}

fn continuation_suffix(previous: &str, number: u64) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(previous.as_bytes()), &number.to_be_bytes())
}

fn name_with_suffix(now_ms: i64, suffix: u32) -> String {
    let time = DateTime::from_timestamp_millis(now_ms).unwrap_or_default();
    format!("{}-{suffix:08x}", time.format(GENERATION_TIME_FORMAT))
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

/// Has the form of a shared object's key, so that a sweep expires it and the backup format stays the same.
pub(crate) fn restore_marker_key(generation: &str, point_number: u64, source: &str) -> String {
    format!("shared/{generation}/{point_number:010}-restore-{source}")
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
    /// Whether the point lacks the newest records of some partitions.
    pub is_partial: bool,
}

impl PointKey {
    pub fn parse(key: &str) -> Option<PointKey> {
        let (generation, name) = key.strip_prefix("points/")?.split_once('/')?;
        let (name, is_partial) = name.strip_suffix(PARTIAL_SUFFIX).map_or((name, false), |name| (name, true));
        let (number, time_ms) = name.split_once('-').filter(|_| generation_time_ms(generation).is_some())?;
        Some(PointKey {
            generation: generation.to_owned(),
            number: number.parse().ok()?,
            time_ms: time_ms.parse().ok()?,
            is_partial,
        })
    }
}

impl fmt::Display for PointKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.is_partial { PARTIAL_SUFFIX } else { "" };
        write!(f, "points/{}/{:010}-{}{suffix}", self.generation, self.number, self.time_ms)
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
    pub fn parse(key: &str) -> Option<SliceKey<'_>> {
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

    /// The directory of the partition's slices in the same generation.
    pub(crate) fn directory(&self) -> String {
        format!("slices/{}/{}/{}", self.generation, self.partition.topic_id, self.partition.partition)
    }
}

impl fmt::Display for SliceKey<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SliceKey { revision, offsets: Range { start, end }, point_number, random, .. } = self;
        write!(f, "{}/{revision}-{start}-{end}-{point_number}-{random}", self.directory())
    }
}
