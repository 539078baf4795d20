//! Manifests, sweeps and damaged blocks, on seeded histories in memory.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use archive::*;
use bucket::Bucket;
use bytes::Bytes;
use protocol::Uuid;
use protocol::records::{BatchBuilder, batches};
use state::cluster::{PartitionBackup, PartitionId, PartitionState, PointTimes, Record};

/// One partition that is backed up. Each record has its own block, and its offset as its timestamp.
struct Writer {
    archive: Archive,
    generation: String,
    partition: PartitionId,
    backup: PartitionBackup,
    manifest: Manifest,
    point_number: u64,
}

impl Writer {
    fn new() -> Writer {
        Writer {
            archive: Archive::new(Bucket::in_memory(), 0),
            generation: generation_name(0, Uuid::ZERO),
            partition: PartitionId { topic_id: Uuid([1; 16]), partition: 0 },
            backup: PartitionBackup::default(),
            manifest: Manifest::default(),
            point_number: 0,
        }
    }

    async fn append(&mut self, count: i64) {
        let offsets = self.backup.end_offset..self.backup.end_offset + count;
        let block = |offset| {
            let mut batch = BatchBuilder::new(offset);
            batch.append(offset, None, Some(b"value"), &[]);
            NewBlock::new(
                offset,
                vec![batch.build().freeze()],
                &[AbortedTransaction { producer_id: 1, first_offset: 0 }],
            )
        };
        let (blocks, Writer { partition, point_number, .. }) = (offsets.clone().filter_map(block).collect(), &*self);
        let key = SliceKey {
            generation: &self.generation,
            partition: *partition,
            revision: self.backup.revision,
            offsets,
            point_number: *point_number,
            random: Uuid::ZERO,
        };
        self.archive.put(self.manifest.append_slice(&mut self.backup, key.to_string(), blocks, 0)).await.unwrap();
    }

    fn row(&self) -> PartitionPoint {
        let PartitionBackup { start_offset, end_offset, .. } = self.backup;
        let (partition, backup) = (self.partition, self.backup.clone());
        PartitionPoint {
            partition,
            leader_epoch: 0,
            start_offset,
            stable_offset: end_offset,
            end_offset,
            size_bytes: 0,
            backup,
            tail: Vec::new(),
        }
    }

    /// Writes a restore point whose time is its number.
    async fn take_point(&mut self) {
        self.point_number += 1;
        let (number, time_ms) = (self.point_number, self.point_number.cast_signed());
        let mut object = ObjectWriter::new(shared_key(&self.generation, number, Uuid::ZERO));
        let partitions = vec![PartitionState::new(vec![1], vec![1], 1)];
        let topic =
            Record::Topic { id: self.partition.topic_id, name: "t".into(), partitions, follows_default_factor: false };
        let (metadata, partitions) =
            (object.push_document(&Document::new(&[topic])), object.push_document(&Document::new(&[self.row()])));
        let times = PointTimes { started_ms: time_ms, completed_ms: time_ms };
        let point = RestorePoint {
            cluster_id: String::new(),
            ancestors: Vec::new(),
            times,
            topic_count: 1,
            size_bytes: 0,
            metadata,
            partitions,
        };
        self.archive.put(object).await.unwrap();
        self.archive
            .put_point(&PointKey { generation: self.generation.clone(), number, time_ms }, &point)
            .await
            .unwrap();
    }

    async fn check(&self, row: &PartitionPoint) -> Result<(), ArchiveError> {
        let (mut blocks, mut offsets) = (BlockStream::new(&self.archive, row, row.start_offset, 1000), Vec::new());
        while let Some((_, block)) = blocks.next().await {
            offsets.extend(batches(&block?.batches).map(|batch| batch.unwrap().base_offset()));
        }
        assert_eq!(offsets, (row.start_offset..row.end_offset).collect::<Vec<_>>());
        Ok(())
    }
}

#[tokio::test]
async fn a_long_partition_has_a_small_manifest_and_short_lookups() {
    let mut writer = Writer::new();
    for _ in 0..250 {
        writer.append(24).await;
        assert!(writer.manifest.extents.len() <= 128);
    }
    assert!(writer.manifest.extents[0].level >= 2);
    writer.check(&writer.row()).await.unwrap();
    for timestamp in (0..6000).step_by(97) {
        let before = writer.archive.bucket().request_counts().gets;
        let mut cursor = ExtentCursor::new(&writer.archive, &writer.backup, &(0..i64::MAX));
        assert_eq!(
            cursor.find(|extent| extent.max_timestamp >= timestamp).await.unwrap().unwrap().offsets.start,
            timestamp
        );
        assert!(writer.archive.bucket().request_counts().gets - before <= 3);
    }
}

#[tokio::test]
async fn sweeps_keep_what_retained_points_need_and_finally_nothing_else() {
    for seed in 0..10 {
        let (mut writer, mut random) = (Writer::new(), fastrand::Rng::with_seed(seed));
        for step in 2..120 {
            let PartitionBackup { start_offset, end_offset, .. } = writer.backup;
            match random.u8(..20) {
                0 => (writer.partition.topic_id, writer.backup) = (Uuid([step; 16]), PartitionBackup::default()),
                1 => writer.backup = writer.backup.next_revision(random.i64(0..=end_offset)),
                2..5 => writer.backup.advance_start(random.i64(start_offset..=end_offset + 1), 0),
                5..9 => writer.take_point().await,
                9..11 => {
                    let (archive, now_ms) = (&writer.archive, writer.point_number.cast_signed());
                    archive.sweep(&archive.catalog().await.unwrap(), &writer.generation, 2, now_ms).await.unwrap();
                    let catalog = archive.catalog().await.unwrap();
                    assert_eq!(catalog.points(&writer.generation).len() as i64, now_ms.min(3));
                    for key in catalog.points(&writer.generation) {
                        let rows = archive.partitions(&archive.point(&key.to_string()).await.unwrap()).await.unwrap();
                        writer.check(&rows[0]).await.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
                        assert_eq!(archive.find_missing_slices(key).await.unwrap(), []);
                    }
                    writer.check(&writer.row()).await.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
                }
                _ => writer.append(random.i64(1..30)).await,
            }
        }
        writer.backup.advance_start(writer.backup.end_offset, 0);
        writer.take_point().await;
        writer.archive.sweep(&writer.archive.catalog().await.unwrap(), &writer.generation, 0, i64::MAX).await.unwrap();
        writer
            .archive
            .bucket()
            .list("slices", &mut |object| panic!("seed {seed}: {} is left", object.key))
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn a_repeated_upload_does_not_hide_another_missing_slice() {
    for missing in 0..12 {
        let (mut writer, mut keys) = (Writer::new(), Vec::new());
        for _ in 0..12 {
            writer.append(10).await;
            keys.push(writer.backup.manifest.clone().unwrap().key);
        }
        writer.take_point().await;
        let (archive, bucket) = (&writer.archive, writer.archive.bucket());
        let repeated = keys[(missing + 5) % 12].replace(&Uuid::ZERO.to_string(), &Uuid([7; 16]).to_string());
        bucket.put(&repeated, vec!["abandoned".into()]).await.unwrap();
        let point = archive.catalog().await.unwrap().newest().unwrap().clone();
        assert_eq!(archive.find_missing_slices(&point).await.unwrap(), []);
        bucket.delete(vec![keys[missing].clone()]).await.unwrap();
        assert_eq!(archive.find_missing_slices(&point).await.unwrap(), [writer.partition], "{missing}");
    }
}

#[tokio::test]
async fn every_changed_byte_and_truncation_of_a_slice_is_detected() {
    let mut writer = Writer::new();
    writer.append(2).await;
    let (bucket, key) = (writer.archive.bucket(), &writer.backup.manifest.as_ref().unwrap().key);
    let intact = bucket.get(key, 0..1 << 20).await.unwrap();
    for position in 0..intact.len() {
        let mut changed = intact.to_vec();
        changed[position] ^= 1 << (position % 8);
        for damaged in [Bytes::from(changed), intact.slice(..position)] {
            bucket.put(key, vec![damaged]).await.unwrap();
            assert!(writer.check(&writer.row()).await.unwrap_err().is_damage(), "at {position}");
        }
    }
    let newer = [&intact[..4], &[0, 2, !0, !2], &intact[8..]].concat();
    bucket.put(key, vec![newer.into()]).await.unwrap();
    assert!(matches!(writer.check(&writer.row()).await, Err(ArchiveError::NewerFormat { version: 2, .. })));
}

/// Mutates payloads and corrects their checksums, so that the parsers behind the checksum get the input.
#[tokio::test]
async fn fuzzed_payloads_are_parsed_or_rejected() {
    let (mut writer, mut random, mut rejected) = (Writer::new(), fastrand::Rng::with_seed(1), 0);
    writer.append(1).await;
    let (archive, extent) = (&writer.archive, &writer.manifest.extents[0]);
    for (intact, is_manifest) in [(&extent.block, false), (writer.backup.manifest.as_ref().unwrap(), true)] {
        let bytes = archive
            .bucket()
            .get(&intact.key, intact.position..intact.position + u64::from(intact.size_bytes))
            .await
            .unwrap();
        for _ in 0..5000 {
            let mut mutant = bytes.to_vec();
            for _ in 0..random.usize(1..4) {
                mutant[random.usize(16..bytes.len())] = [0, 0x7f, 0x80, 0xff, random.u8(..)][random.usize(..5)];
            }
            let checksum = crc32c::crc32c(&mutant[16..]);
            mutant[12..16].copy_from_slice(&checksum.to_be_bytes());
            archive.bucket().put("mutant", vec![mutant.into()]).await.unwrap();
            let block = state::cluster::BlockRef { key: "mutant".into(), position: 0, checksum, ..*intact };
            let error = if is_manifest {
                archive.manifest(&block).await.err()
            } else {
                archive.records(&Extent { block, ..extent.clone() }).await.err()
            };
            rejected += error.inspect(|error| assert!(error.is_damage(), "{error}")).iter().count();
        }
    }
    assert!((1000..9900).contains(&rejected), "{rejected}");
}
