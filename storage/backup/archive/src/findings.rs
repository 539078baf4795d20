//! Keeps in the bucket what audits have found, so that it outlasts the broker that found it and the cluster.
//!
//! Each finding is an object whose key says it all. It has the form of a shared object's key, so it expires with the last
//! restore point that it concerns.

use std::ops::RangeInclusive;

use bucket::ObjectInfo;
use futures_util::future::BoxFuture;

use crate::block::ObjectWriter;
use crate::error::ArchiveError;
use crate::keys::shared_point_number;
use crate::store::Archive;

const DAMAGED_SINCE: &str = "-damaged-since-";

/// What became of the restore points from before a generation.
#[derive(Clone, Copy, Debug)]
pub enum History {
    /// The bucket lacked them when the generation began.
    Lost,
    /// The operator has confirmed that.
    GivenUp,
}

impl History {
    fn key(self, generation: &str) -> String {
        let name = match self {
            History::Lost => "lost",
            History::GivenUp => "given-up",
        };
        format!("shared/{generation}/{:010}-history-{name}", 1)
    }
}

/// The numbers of a generation's restore points that were found damaged.
#[derive(Debug, Default)]
pub struct DamagedPoints(Vec<RangeInclusive<u64>>);

impl DamagedPoints {
    pub fn contains(&self, number: u64) -> bool {
        self.0.iter().any(|numbers| numbers.contains(&number))
    }
}

impl Archive {
    pub async fn mark_damaged(&self, generation: &str, numbers: RangeInclusive<u64>) -> Result<(), ArchiveError> {
        self.put_marker(format!("shared/{generation}/{:010}{DAMAGED_SINCE}{}", numbers.end(), numbers.start())).await
    }

    pub fn damaged_points<'a>(&'a self, generation: &'a str) -> BoxFuture<'a, Result<DamagedPoints, ArchiveError>> {
        Box::pin(async move {
            let parse = |key: &str| Some(key.rsplit_once(DAMAGED_SINCE)?.1.parse().ok()?..=shared_point_number(key)?);
            let mut damaged = DamagedPoints::default();
            let mut add = |ObjectInfo { key, .. }| damaged.0.extend(parse(&key));
            self.bucket().list(&format!("shared/{generation}"), &mut add).await?;
            Ok(damaged)
        })
    }

    pub async fn mark_history(&self, generation: &str, history: History) -> Result<(), ArchiveError> {
        self.put_marker(history.key(generation)).await
    }

    /// Whether the history before `generation` is lost, and the operator has yet to confirm that.
    pub async fn has_lost_history(&self, generation: &str) -> Result<bool, ArchiveError> {
        let is_marked = async |history: History| match self.get(&history.key(generation), 0..1).await {
            Err(ArchiveError::Missing { .. }) => Ok(false),
            found => found.map(|_| true),
        };
        Ok(is_marked(History::Lost).await? && !is_marked(History::GivenUp).await?)
    }

    async fn put_marker(&self, key: String) -> Result<(), ArchiveError> {
        self.put_small(ObjectWriter::new(key, None), &()).await
    }
}
