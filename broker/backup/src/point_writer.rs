//! Writes the objects of a restore point whose records are in the bucket.

use std::collections::{BTreeMap, BTreeSet};

use archive::{Coverage, Document, Origin, PartitionPoint, PointKey, RestorePoint, shared_key};
use cluster::new_id;
use foundation::memory::blocking;
use ordered::{CollectOrdered, OrderBy};
use protocol::Uuid;
use state::cluster::{BlockRef, Image, PartitionBackup, PartitionId, PointTimes, Record};
use tokio::time::Instant;

use super::error::BackupError;
use super::participant::is_incomplete_copy;
use super::restore::saved_defaults;
use super::service::Backup;
use super::slices::invalidations;
use super::tails::ROW_BYTES;

/// The most points that share their documents, all of which the loss of that one object would cost.
const SHARING_POINTS_MAX: u32 = 60;
/// How many of the partitions that a point lacks are named in its description.
const NAMED_PARTITIONS_MAX: usize = 10;

/// The content of a restore point.
pub(super) struct Collected {
    pub(super) image: Image,
    pub(super) rows: Vec<PartitionPoint>,
    /// The partitions that have no row because they could not be read.
    pub(super) unavailable: BTreeMap<PartitionId, Coverage>,
}

/// The last restore point that this broker wrote.
pub(super) struct LastPoint {
    pub(super) key: PointKey,
    pub(super) started_at: Instant,
    pub(super) started_ms: i64,
    pub(super) invalidations: u32,
    pub(super) has_unavailable: bool,
    origin: Option<Origin>,
    documents: Documents,
    /// The IDs of the point's topics, and the number of the first point that had the same ones.
    topics: (Vec<Uuid>, u64),
}

/// The metadata and the partition table, which the next point reuses if both are unchanged.
#[derive(Clone)]
struct Documents {
    contents: [Document; 2],
    blocks: [BlockRef; 2],
    points: u32,
}

impl Collected {
    /// Names the partitions whose records belong in the point but are not, if there are any.
    pub(super) fn describe_lacking(&self) -> Option<String> {
        let lacking = self.unavailable.iter().filter(|(_, coverage)| **coverage == Coverage::Incomplete);
        let mut names = lacking
            .filter_map(|(id, _)| Some(format!("{}-{}", self.image.topic_by_id(id.topic_id)?.name, id.partition)));
        let named = names.by_ref().take(NAMED_PARTITIONS_MAX).collect::<Vec<_>>().join(", ");
        match names.count() {
            0 => Some(named).filter(|named| !named.is_empty()),
            others => Some(format!("{named} and {others} more")),
        }
    }

    /// Names a topic that the point leaves out because it is still being restored, although it can take writes.
    pub(super) fn omitted_writable_topic(&self) -> Option<&str> {
        let image = &self.image;
        let mut omitted = image.restoring_topics().filter(|topic| is_incomplete_copy(image, topic));
        let topic = omitted.find(|topic| topic.partitions.iter().any(|state| !image.awaits_download(topic.id, state)));
        topic.map(|topic| &*topic.name)
    }
}

/// The generations that unfinished restores are reading.
fn restore_sources(image: &Image) -> BTreeSet<String> {
    let unfinished = image.restoring_topics().map(|topic| topic.id).collect_set();
    let restores = image.topic_restores().filter(|(id, _)| unfinished.contains(id));
    restores.filter_map(|(_, restore)| Some(PointKey::parse(&restore.point_key)?.generation)).collect_set()
}

impl Backup {
    pub(super) async fn write_point(
        &self,
        key: PointKey,
        (started_at, times): (Instant, PointTimes),
        mut collected: Collected,
        last: Option<&LastPoint>,
    ) -> Result<LastPoint, BackupError> {
        let (archive, last) = (&self.remote.archive, last.filter(|last| last.key.generation == key.generation));
        let origin = match last {
            Some(last) => last.origin.clone(),
            None => archive.generation(&key.generation).await?.origin,
        };
        let has_unavailable = !collected.unavailable.is_empty();
        self.add_unavailable(&key.generation, &mut collected).await?;
        let (lacks, Collected { image, mut rows, .. }) = (collected.describe_lacking(), collected);
        rows.order_by_key(|row| row.partition);
        let size_bytes = rows.iter().map(|row| row.size_bytes).sum();
        let is_included = |record: &Record| match record {
            Record::TopicRestore { topic_id, .. } => {
                image.topic_by_id(*topic_id).is_some_and(|topic| is_incomplete_copy(&image, topic))
            }
            record => record.is_backed_up(),
        };
        self.cluster.memory().will_allocate(rows.len() * ROW_BYTES);
        let table = blocking(move || Document::new(&rows));
        let contents = [blocking(|| Document::new(&image.records().filter(is_included).collect::<Vec<_>>())), table];
        // An object is kept only while consecutive points use it.
        let invalidations = invalidations(&image);
        let previous = last.filter(|last| last.key.number + 1 == key.number && last.invalidations == invalidations);
        let documents = self.store_documents(&key, contents, previous.map(|last| &last.documents)).await?;
        let ids: Vec<_> =
            image.topics().filter(|topic| !is_incomplete_copy(&image, topic)).map(|topic| topic.id).collect();
        let same_topics_since = previous.filter(|last| last.topics.0 == ids).map_or(key.number, |last| last.topics.1);
        let [metadata, partitions] = documents.blocks.clone();
        let point = RestorePoint {
            cluster_id: self.cluster.quorum().cluster_id().to_owned(),
            ancestors: image.backup().map(|state| state.ancestors.clone()).unwrap_or_default(),
            times,
            topic_count: image.topic_count(),
            size_bytes,
            metadata,
            partitions,
            origin: origin.clone(),
            interval_ms: Some(self.cluster.config().backup.interval.as_millis() as u64),
            defaults: saved_defaults(self.cluster.partitions()),
            same_topics_since: Some(same_topics_since),
            lacks,
        };
        for source in restore_sources(&image) {
            archive.mark_restore(&key.generation, key.number, &source).await?;
        }
        archive.put_point(&key, &point).await?;
        self.uploader.bucket_check.confirm_directory(&key.generation, &[key.to_string()]).await?;
        Ok(LastPoint {
            key,
            started_at,
            started_ms: times.started_ms,
            invalidations,
            has_unavailable,
            origin,
            documents,
            topics: (ids, same_topics_since),
        })
    }

    async fn store_documents(
        &self,
        key: &PointKey,
        contents: [Document; 2],
        previous: Option<&Documents>,
    ) -> Result<Documents, BackupError> {
        if let Some(stored) =
            previous.filter(|stored| stored.contents == contents && stored.points < SHARING_POINTS_MAX)
        {
            return Ok(Documents { points: stored.points + 1, ..stored.clone() });
        }
        let mut object = self.remote.archive.writer(shared_key(&key.generation, key.number, new_id()?));
        let blocks = contents.each_ref().map(|document| object.push_document(document));
        self.remote.archive.put(object).await?;
        Ok(Documents { contents, blocks, points: 1 })
    }

    /// Gives each unavailable partition the most that the bucket has of it: its row in the previous point, or its slices.
    async fn add_unavailable(&self, generation: &str, collected: &mut Collected) -> Result<(), BackupError> {
        if collected.unavailable.is_empty() {
            return Ok(());
        }
        let archive = &self.remote.archive;
        let previous = async {
            let Some(key) = archive.points(generation).await?.pop() else { return Ok(Vec::new()) };
            archive.partitions(&archive.point(&key.to_string()).await?).await
        };
        let previous = previous.await.or_else(|error| if error.is_damage() { Ok(Vec::new()) } else { Err(error) })?;
        for (id, coverage) in &collected.unavailable {
            let state = collected.image.topic_by_id(id.topic_id).and_then(|topic| topic.partition(id.partition));
            let backup = collected.image.partition_backup(*id).map(|backup| PartitionBackup::clone(backup));
            let slices =
                PartitionPoint::of_slices(*id, state.map_or(0, |state| state.leader_epoch), backup.unwrap_or_default());
            let earlier = previous.binary_search_by_key(id, |row| row.partition).ok().map(|index| &previous[index]);
            let row = earlier.filter(|earlier| earlier.end_offset >= slices.end_offset).cloned().unwrap_or(slices);
            collected.rows.push(PartitionPoint { coverage: *coverage, ..row });
        }
        Ok(())
    }
}
