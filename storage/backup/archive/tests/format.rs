//! Manifests, sweeps and damaged blocks, on seeded histories in memory.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use archive::*;
use bucket::Bucket;
use bytes::Bytes;
use protocol::Uuid;
use protocol::records::{BatchBuilder, batches};
use state::cluster::{BlockRef, PartitionBackup, PartitionId, PartitionState, PointTimes, Record};

/// One partition that is backed up. Each record has its own block, and its offset as its timestamp.
struct Writer {
    archive: Archive,
    generation: String,
    partition: PartitionId,
    backup: PartitionBackup,
    manifest: Manifest,
    point_number: u64,
    unclean_epoch: Option<i32>,
}

impl Writer {
    fn new() -> Writer {
        Writer::with_keys(KeyRing::default())
    }

    fn with_keys(keys: KeyRing) -> Writer {
        Writer {
            archive: Archive::new(Bucket::in_memory(), keys, 0),
            generation: generation_name(0, Uuid::ZERO),
            partition: PartitionId { topic_id: Uuid([1; 16]), partition: 0 },
            backup: PartitionBackup::default(),
            manifest: Manifest::default(),
            point_number: 0,
            unclean_epoch: None,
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
        let object = self.archive.writer(key.to_string());
        self.archive.put(self.manifest.append_slice(&mut self.backup, object, blocks, 0)).await.unwrap();
    }

    fn row(&self) -> PartitionPoint {
        PartitionPoint::of_slices(self.partition, 0, self.backup.clone())
    }

    /// Writes a restore point whose time is its number.
    async fn take_point(&mut self) -> PointKey {
        self.take_point_at(self.point_number.cast_signed() + 1, false).await
    }

    async fn take_point_at(&mut self, time_ms: i64, is_partial: bool) -> PointKey {
        self.point_number += 1;
        let number = self.point_number;
        let mut object = self.archive.writer(shared_key(&self.generation, number, Uuid::ZERO));
        let partitions =
            vec![PartitionState { unclean_epoch: self.unclean_epoch, ..PartitionState::new(vec![1], vec![1], 1) }];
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
            origin: None,
            interval_ms: None,
            defaults: Default::default(),
            same_topics_since: None,
            lacks: None,
        };
        let key = PointKey { generation: self.generation.clone(), number, time_ms, is_partial };
        self.archive.put(object).await.unwrap();
        self.archive.put_point(&key, &point).await.unwrap();
        key
    }

    async fn sweep(&self, retention_ms: i64, now_ms: i64) -> Vec<PointKey> {
        let (archive, expiry) = (&self.archive, Expiry { retention_ms, interval_ms: 1, now_ms });
        archive.sweep(&archive.catalog().await.unwrap(), &self.generation, expiry, async |_| true).await.unwrap();
        archive.points(&self.generation).await.unwrap()
    }

    /// Returns the offsets that cannot be read, and checks that all others can.
    async fn lost_offsets(&self) -> Vec<i64> {
        let (row, mut next_offset, mut lost) = (self.row(), self.backup.start_offset, Vec::new());
        let mut blocks = BlockStream::new(&self.archive, &row, next_offset, 1000);
        while let Some((offsets, block)) = blocks.next().await {
            assert_eq!(std::mem::replace(&mut next_offset, offsets.end), offsets.start);
            match block {
                Ok(block) => assert_eq!(batches(&block.batches).next().unwrap().unwrap().base_offset(), offsets.start),
                Err(_) => lost.extend(offsets),
            }
        }
        assert_eq!(next_offset, row.end_offset);
        lost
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
                5..9 => drop(writer.take_point().await),
                9..11 => {
                    let (archive, now_ms) = (&writer.archive, writer.point_number.cast_signed());
                    let points = writer.sweep(2, now_ms).await;
                    assert_eq!(points.len() as i64, now_ms.min(3));
                    for key in &points {
                        let rows = archive.partitions(&archive.point(&key.to_string()).await.unwrap()).await.unwrap();
                        writer.check(&rows[0]).await.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
                        assert_eq!(archive.audit(key, &[]).await.unwrap(), Damage::default());
                    }
                    writer.check(&writer.row()).await.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
                }
                _ => writer.append(random.i64(1..30)).await,
            }
        }
        writer.backup.advance_start(writer.backup.end_offset, 0);
        writer.take_point().await;
        writer.sweep(0, i64::MAX).await;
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
        assert_eq!(archive.audit(&point, &[]).await.unwrap(), Damage::default());
        bucket.delete(vec![keys[missing].clone()]).await.unwrap();
        assert_eq!(archive.audit(&point, &[]).await.unwrap().partitions, [(writer.partition, 0)], "{missing}");
    }
}

#[tokio::test]
async fn a_lost_or_resized_object_is_noticed_and_costs_only_its_own_records() {
    let (mut writer, mut keys) = (Writer::new(), Vec::new());
    for _ in 0..16 {
        writer.append(12).await;
        keys.push(writer.backup.manifest.clone().unwrap().key);
    }
    assert!(writer.manifest.extents.iter().any(|extent| extent.level > 0));
    let point = writer.take_point().await;
    let (archive, bucket) = (&writer.archive, writer.archive.bucket());
    for (first, key) in (0..).step_by(12).zip(&keys) {
        let intact = bucket.get(key, 0..1 << 20).await.unwrap();
        for resized in [vec![intact.slice(..intact.len() - 1)], vec![intact.clone(), "x".into()]] {
            bucket.put(key, resized).await.unwrap();
            assert_eq!(archive.audit(&point, &[]).await.unwrap().partitions, [(writer.partition, 0)], "{key}");
            let mut cursor = ExtentCursor::new(archive, &writer.backup, &(first..first + 1));
            assert!(!archive.is_intact(&cursor.find(|_| true).await.unwrap().unwrap(), false).await.unwrap());
        }
        bucket.delete(vec![key.clone()]).await.unwrap();
        assert_eq!(writer.lost_offsets().await, (first..first + 12).collect::<Vec<_>>());
        bucket.put(key, vec![intact]).await.unwrap();
    }
    bucket.delete([3, 7, 14, 15].map(|index| keys[index].clone()).into()).await.unwrap();
    assert_eq!(writer.lost_offsets().await, (36..48).chain(84..96).chain(168..192).collect::<Vec<_>>());
}

#[tokio::test]
async fn an_audit_notices_a_lost_manifest_that_is_still_cached() {
    let mut writer = Writer { archive: Archive::new(Bucket::in_memory(), KeyRing::default(), 8), ..Writer::new() };
    writer.append(12).await;
    // As after a repair, only a separate manifest leads to the records.
    let (generation, partition) = (&writer.generation, writer.partition);
    let key = SliceKey { generation, partition, revision: 1, offsets: 12..12, point_number: 0, random: Uuid::ZERO };
    let mut object = writer.archive.writer(key.to_string());
    let stored = object.push_document(&Document::new(&writer.manifest));
    writer.archive.put(object).await.unwrap();
    writer.backup.manifest = Some(stored.clone());
    let point = writer.take_point().await;
    writer.archive.manifest(&stored).await.unwrap();
    assert_eq!(writer.archive.audit(&point, &[]).await.unwrap().partitions, []);

    writer.archive.bucket().delete(vec![stored.key]).await.unwrap();
    assert_eq!(writer.archive.audit(&point, &[]).await.unwrap().partitions, [(partition, 0)]);
}

#[tokio::test]
async fn a_clock_that_was_ahead_neither_deletes_the_history_nor_stops_expiry() {
    let mut writer = Writer::new();
    for _ in 0..160 {
        writer.take_point().await;
    }
    writer.take_point_at(5000, false).await;
    assert_eq!(writer.sweep(160, 5000).await.len(), 152, "the jump counts as a sixteenth of the retention");
    let mut newest = writer.take_point().await;
    assert_eq!(writer.archive.catalog().await.unwrap().select(LATEST, None).unwrap(), &newest);
    for _ in 0..200 {
        newest = writer.take_point().await;
    }
    assert_eq!(writer.sweep(160, newest.time_ms).await[0].time_ms, newest.time_ms - 160);
}

#[tokio::test]
async fn a_sweep_that_is_not_confirmed_deletes_nothing() {
    let mut writer = Writer::new();
    writer.take_point().await;
    let (newest, archive) = (writer.take_point().await, &writer.archive);
    let before = archive.catalog().await.unwrap();
    let expiry = Expiry { retention_ms: 0, interval_ms: 1, now_ms: i64::MAX };
    let refuse = async |oldest| {
        assert_eq!(oldest, newest);
        false
    };
    assert_eq!(archive.sweep(&before, &writer.generation, expiry, refuse).await.unwrap(), None);
    assert_eq!(archive.catalog().await.unwrap().points(&writer.generation), before.points(&writer.generation));
    assert_eq!(writer.sweep(0, i64::MAX).await, [newest]);
}

#[tokio::test]
async fn the_last_complete_point_outlives_partial_ones() {
    let mut writer = Writer::new();
    writer.take_point().await;
    let complete = writer.take_point().await;
    for time_ms in 3..10 {
        writer.take_point_at(time_ms, true).await;
    }
    assert_eq!(writer.sweep(2, 9).await[0], complete);
}

const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

#[test]
fn key_files_are_read_as_editors_save_them() {
    let read = |content: &[u8]| KeyRing::read(content).map(|keys| keys.writing_key());
    let expected = read(KEY.as_bytes()).unwrap().unwrap();
    let text = format!("\u{feff}# clé\r\n\r\n  {KEY} \r\n{}\r\n", "A".repeat(44));
    assert_eq!(read(text.as_bytes()), Ok(Some(expected)));
    assert_eq!(read(&text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()), Ok(Some(expected)));
    let unmarked: Vec<u8> = KEY.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(read(&unmarked).is_err_and(|error| error.contains("save the file as UTF-8")));
    assert_eq!(read(format!("none\n{KEY}").as_bytes()), Ok(None));
    for invalid in ["", "none", "hunter2", &KEY[4..], &format!("{KEY}\nhunter2"), &"A".repeat(70_000)] {
        assert!(read(invalid.as_bytes()).is_err_and(|error| error.contains("openssl") && !error.contains("hunter2")));
    }
}

#[tokio::test]
async fn an_encrypted_block_is_valid_only_unchanged_and_in_its_place() {
    let mut writer = Writer::with_keys(KeyRing::read(KEY.as_bytes()).unwrap());
    writer.append(1).await;
    let (archive, extent) = (&writer.archive, &writer.manifest.extents[0]);
    let intact = archive.bucket().get(&extent.block.key, 0..extent.block.size_bytes.into()).await.unwrap();
    assert!(!intact.windows(5).any(|bytes| bytes == b"value"));
    let without_key = Archive::new(archive.bucket().clone(), KeyRing::default(), 0);
    assert!(matches!(without_key.records(extent).await, Err(ArchiveError::UnknownKey { .. })));
    let read = async |key: &str, padding_bytes: usize, mut bytes: Vec<u8>| {
        let checksum = crc32c::crc32c(&bytes[16..]);
        bytes[12..16].copy_from_slice(&checksum.to_be_bytes());
        archive.bucket().put(key, vec![vec![0; padding_bytes].into(), bytes.into()]).await.unwrap();
        let block = BlockRef { key: key.into(), position: padding_bytes as u64, checksum, ..extent.block };
        archive.records(&Extent { block, ..extent.clone() }).await
    };
    assert!(read(&extent.block.key, 0, intact.to_vec()).await.is_ok());
    assert!(read(&extent.block.key, 1, intact.to_vec()).await.is_err());
    assert!(read("moved", 0, intact.to_vec()).await.is_err());
    for position in 16..intact.len() {
        let mut changed = intact.to_vec();
        changed[position] ^= 1;
        assert!(read(&extent.block.key, 0, changed).await.is_err(), "at {position}");
    }
}

#[tokio::test]
async fn every_changed_byte_and_truncation_of_a_slice_is_detected() {
    for keys in [KeyRing::default(), KeyRing::read(KEY.as_bytes()).unwrap()] {
        let mut writer = Writer::with_keys(keys);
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
        let newer = [&intact[..4], &[0, 3, !0, !3], &intact[8..]].concat();
        bucket.put(key, vec![newer.into()]).await.unwrap();
        assert!(matches!(writer.check(&writer.row()).await, Err(ArchiveError::NewerFormat { version: 3, .. })));
    }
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
            let block = BlockRef { key: "mutant".into(), position: 0, checksum, ..*intact };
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

#[tokio::test]
async fn manifests_that_point_to_lost_ones_lead_to_all_records() {
    let mut writer = Writer::new();
    writer.append(12).await;
    // Every second manifest is lost, so the next one refers to it as damaged.
    for number in 0..80 {
        writer.point_number += 1;
        let Writer { generation, partition, point_number, .. } = &writer;
        let (partition, point_number) = (*partition, *point_number);
        let key = SliceKey { generation, partition, revision: 0, offsets: 12..12, point_number, random: Uuid::ZERO };
        let mut object = writer.archive.writer(key.to_string());
        let stored = object.push_document(&Document::new(&writer.manifest));
        writer.backup.manifest = Some(stored);
        if number % 2 == 0 {
            writer.archive.put(object).await.unwrap();
        } else {
            writer.manifest = Manifest::replacing_damaged(&writer.backup, 0);
        }
        writer.check(&writer.row()).await.unwrap();
    }
}

#[tokio::test]
async fn offsets_that_an_unclean_election_may_have_reused_are_no_second_copy() {
    let (mut writer, description) =
        (Writer::new(), Generation { origin: Some(Origin::default()), ..Default::default() });
    writer.append(5).await;
    let branch = writer.take_point().await;
    writer.generation = generation_name(1000, Uuid::ZERO);
    let successor = description.successor(&branch.generation, branch.number, None);
    writer.archive.put_generation(&branch.generation, &description).await.unwrap();
    writer.archive.put_generation(&writer.generation, &successor).await.unwrap();
    for (unclean_epoch, expected) in [(None, 0), (Some(1), 5)] {
        writer.unclean_epoch = unclean_epoch;
        writer.take_point().await;
        let catalog = writer.archive.catalog().await.unwrap();
        assert_eq!(writer.archive.count_unique_records(&catalog, &branch.generation).await.unwrap(), expected);
    }
}

#[tokio::test]
async fn a_marker_keeps_its_source_until_a_later_complete_point_even_if_points_are_unreadable() {
    let mut writer = Writer::new();
    let source = writer.take_point().await.generation;
    writer.generation = generation_name(1000, Uuid::ZERO);
    writer.archive.mark_restore(&writer.generation, 2, &source).await.unwrap();
    let newest = writer.take_point().await;
    writer.archive.bucket().put(&newest.to_string(), vec![Bytes::from_static(b"damaged")]).await.unwrap();
    let error = writer.archive.delete_generation(&source, 0).await.unwrap_err();
    assert!(error.to_string().contains("is restoring a topic"), "{error}");

    writer.take_point_at(3, true).await;
    assert!(
        writer.archive.delete_generation(&source, 0).await.is_err(),
        "a partial point may lack the topic's records"
    );

    writer.take_point().await;
    writer.archive.refuse_running_restores(&writer.archive.catalog().await.unwrap(), &source, 0).await.unwrap();
    writer.sweep(0, 10).await;
    let mut keys = Vec::new();
    writer.archive.bucket().list("shared", &mut |object| keys.push(object.key)).await.unwrap();
    assert!(!keys.is_empty() && keys.iter().all(|key| !key.contains("-restore-")), "{keys:?}");
}

#[tokio::test]
async fn no_point_expires_while_another_generation_restores_from_one() {
    let mut writer = Writer::new();
    let (first, second) = (writer.take_point().await, writer.take_point().await);
    let other = generation_name(1000, Uuid::ZERO);
    writer.generation.clone_from(&other);
    let marked = writer.take_point().await;
    writer.archive.mark_restore(&other, marked.number, &first.generation).await.unwrap();
    writer.generation.clone_from(&first.generation);
    assert_eq!(writer.sweep(0, 10).await, [first.clone(), second.clone()]);

    writer.generation = other;
    writer.take_point().await;
    writer.generation = first.generation;
    assert_eq!(writer.sweep(0, 10).await, [second]);
}

#[tokio::test]
async fn a_generation_is_kept_until_the_one_restored_from_it_has_a_complete_point() {
    let (mut writer, description) =
        (Writer::new(), Generation { origin: Some(Origin::default()), ..Default::default() });
    writer.append(5).await;
    let (source, newest) = (writer.take_point().await, writer.take_point().await);
    writer.generation = generation_name(1000, Uuid::ZERO);
    let successor = description.successor(&source.generation, source.number, Some("latest".to_owned()));
    writer.archive.put_generation(&source.generation, &description).await.unwrap();
    writer.archive.put_generation(&writer.generation, &successor).await.unwrap();
    for is_partial in [true, false] {
        let error = writer.archive.delete_generation(&source.generation, 0).await.unwrap_err();
        assert!(error.to_string().contains("has no complete restore point"), "{error}");
        let restored = std::mem::replace(&mut writer.generation, source.generation.clone());
        assert_eq!(writer.sweep(0, 10).await, [source.clone(), newest.clone()]);
        writer.generation = restored;
        writer.take_point_at(2000, is_partial).await;
    }
    writer.archive.delete_generation(&source.generation, 0).await.unwrap();
}
