//! Builds Ottla's data directory under a temporary name, and commits it.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use raft::QuorumConfig;
use state::cluster::Image;
use storage::{Deletion, Disk, LogConfig, LogDir, OsDisk, SharedLimits, file_io, removal};

use crate::error::{Result, damaged, io_error, refuse};
use crate::layout::{self, file_name, if_exists};
use crate::log_plan::{LogPlan, TOPIC_ID_FILE};
use crate::plan::Plan;
use crate::progress::Progress;
use crate::receipt::Receipt;
use crate::{kafka_dir, metadata_log};

/// The space for the metadata, and for a partition's directory and small files.
const BASE_BYTES: u64 = 1 << 20;
const PARTITION_BYTES: u64 = 32 << 10;
/// Indexes that are rebuilt take at most a byte for this many of their segment.
const INDEX_DIVISOR: u64 = 200;
const NOTICE: &str = "\
Ottla keeps all its data in __cluster_metadata-1/ottla. Do not delete that directory: it has this name only because Kafka
ignores it. To remove Kafka's files, run: ottla import kafka DIR --remove-source
";

/// The disk space that an import takes where hard links work.
pub(crate) fn needed_bytes(logs: &[LogPlan]) -> u64 {
    let of_log = |log: &LogPlan| {
        let copies = log.segments.iter().filter(|segment| segment.needs_copy).map(|segment| segment.size_bytes);
        let small_files = log.copied_files.iter().map(|(_, size_bytes)| size_bytes).sum::<u64>();
        PARTITION_BYTES + copies.sum::<u64>() + small_files.max(log.size_bytes() / INDEX_DIVISOR)
    };
    BASE_BYTES + used(logs).map(of_log).sum::<u64>()
}

/// A log that has never had a record needs no files.
fn used(logs: &[LogPlan]) -> impl Iterator<Item = &LogPlan> + Clone {
    logs.iter().filter(|log| log.end_offset > 0)
}

pub(crate) fn check_space(dir: &Path, needed_bytes: u64) -> Result<()> {
    let volume = rustix::fs::statvfs(dir).map_err(|error| io_error("read", dir)(error.into()))?;
    let free_bytes = volume.f_bavail * volume.f_frsize;
    // What an interrupted import has left is removed first, and the space is checked again then.
    if free_bytes >= needed_bytes || layout::staging_dir(dir).exists() {
        return Ok(());
    }
    too_little_space(needed_bytes, free_bytes)
}

fn too_little_space(needed_bytes: u64, free_bytes: u64) -> Result<()> {
    let (needed, free) = (needed_bytes.div_ceil(1 << 20), free_bytes >> 20);
    refuse(format!(
        "the disk has too little space: the import needs {needed} MiB, and {free} MiB are free; enlarge the volume"
    ))
}

/// Returns the bytes that it has copied.
pub(crate) fn import(plan: &Plan, image: &Image, report: &dyn Fn(&str)) -> Result<u64> {
    let dir = &plan.source.path;
    let (_lock, staging, data_dir) = (kafka_dir::lock(dir)?, layout::staging_dir(dir), layout::data_dir(dir));
    if data_dir.exists() {
        return refuse("another import has just finished");
    }
    discard(&staging)?;
    let copied_bytes = build(plan, image, &staging, report).inspect_err(|_| drop(discard(&staging)))?;
    let notice = dir.join(layout::NOTICE_FILE);
    file_io::write_file(&OsDisk, &notice, NOTICE.as_bytes()).map_err(io_error("write", &notice))?;
    OsDisk.rename(&staging, &data_dir).map_err(io_error("rename", &staging))?;
    let parent = dir.join(layout::IGNORED_BY_KAFKA);
    OsDisk.sync_dir(&parent).map_err(io_error("flush", &parent))?;
    Ok(copied_bytes)
}

fn discard(staging: &Path) -> Result<()> {
    let removed = removal::remove_dir(&OsDisk, staging, Deletion::UnfinishedCopy { path: staging });
    if_exists(removed).map(drop).map_err(io_error("remove", staging))
}

fn build(plan: &Plan, image: &Image, staging: &Path, report: &dyn Fn(&str)) -> Result<u64> {
    let (source, mut copied_bytes) = (&plan.source, needed_bytes(&plan.logs));
    check_space(&source.path, copied_bytes)?;
    file_io::create_dir(&OsDisk, staging).map_err(io_error("create", staging))?;
    let can_link = can_link(&source.path, staging)?;
    if !can_link {
        report("the file system has no hard links, so the segments are copied");
        let linkable = used(&plan.logs).flat_map(|log| &log.segments).filter(|segment| !segment.needs_copy);
        copied_bytes += linkable.map(|segment| segment.size_bytes).sum::<u64>();
        check_space(staging, copied_bytes)?;
    }
    let mut progress = Progress::start(report, "importing", used(&plan.logs).count());
    for (done, log) in used(&plan.logs).enumerate() {
        let name = log.partition.to_string();
        stage_log(log, &source.path.join(&name), &staging.join(&name), can_link)?;
        progress.reach(done + 1);
    }
    write_offsets(staging, layout::LOG_STARTS_FILE, &plan.logs, |log| log.start_offset)?;
    write_offsets(staging, layout::RECOVERY_POINTS_FILE, &plan.logs, |log| log.end_offset)?;
    write_offsets(staging, layout::CLEANER_OFFSETS_FILE, &plan.logs, |log| log.cleaned_offset)?;
    open_and_verify(staging, &plan.logs, report)?;
    let quorum =
        QuorumConfig { cluster_id: Some(source.cluster_id.clone()), ..QuorumConfig::new(staging, source.node_id) };
    raft::format_with_image(&quorum, image)?;
    Receipt::of(plan).write(staging)?;
    // Kafka takes its lock only some time after it has started.
    if metadata_log::position(&source.path)? != plan.metadata_position {
        return refuse("Kafka has run during the import; stop it, and import again");
    }
    Ok(copied_bytes)
}

fn can_link(kafka_dir: &Path, staging: &Path) -> Result<bool> {
    let probe = staging.join("link-probe");
    let is_linked = fs::hard_link(kafka_dir.join(layout::LOCK_FILE), &probe).is_ok();
    file_io::remove_if_exists(&OsDisk, &probe).map_err(io_error("remove", &probe))?;
    Ok(is_linked)
}

fn stage_log(log: &LogPlan, from: &Path, to: &Path, can_link: bool) -> Result<()> {
    OsDisk.create_dir(to).map_err(io_error("create", to))?;
    for segment in &log.segments {
        let name = file_name(segment.base_offset, ".log");
        let (from, to) = (from.join(&name), to.join(&name));
        // A partition's directory may be a symbolic link to another disk.
        if !can_link || segment.needs_copy || from.is_symlink() || fs::hard_link(&from, &to).is_err() {
            copy(&from, &to, segment.size_bytes).map_err(io_error("copy", &from))?;
        } else {
            // Kafka does not flush when it is killed.
            File::open(&to).and_then(|file| file.sync_all()).map_err(io_error("flush", &to))?;
        }
    }
    for (name, size_bytes) in &log.copied_files {
        copy(&from.join(name), &to.join(name), *size_bytes).map_err(io_error("copy", &from.join(name)))?;
    }
    let (active, topic_id) = (to.join(file_name(log.end_offset, ".log")), to.join(TOPIC_ID_FILE));
    File::create_new(&active).map_err(io_error("create", &active))?;
    // This flushes the directory too.
    let text = format!("version: 0\ntopic_id: {}", log.topic_id);
    file_io::write_file(&OsDisk, &topic_id, text.as_bytes()).map_err(io_error("write", &topic_id))
}

/// Copies the first `size_bytes` durably. Retention goes by a segment's time if its records have none, so that is kept.
fn copy(from: &Path, to: &Path, size_bytes: u64) -> io::Result<()> {
    let (source, mut target) = (File::open(from)?, File::create_new(to)?);
    if io::copy(&mut (&source).take(size_bytes), &mut target)? < size_bytes {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    target.set_modified(source.metadata()?.modified()?)?;
    target.sync_all()
}

/// Writes a checkpoint as Kafka does, without a checksum. That tells recovery to expect no segment manifests yet.
fn write_offsets(staging: &Path, name: &str, logs: &[LogPlan], offset: fn(&LogPlan) -> i64) -> Result<()> {
    let listed = used(logs).filter(|log| offset(log) > 0);
    let mut text = format!("0\n{}\n", listed.clone().count());
    for log in listed {
        let _ = writeln!(text, "{} {} {}", log.partition.topic, log.partition.index, offset(log));
    }
    file_io::write_file(&OsDisk, &staging.join(name), text.as_bytes()).map_err(io_error("write", &staging.join(name)))
}

/// Opens the logs as the broker will. That rebuilds the missing indexes, and records which files must exist.
fn open_and_verify(staging: &Path, plans: &[LogPlan], report: &dyn Fn(&str)) -> Result<()> {
    let (dir, mut logs) = (LogDir::open(Arc::new(OsDisk), staging, SharedLimits::default())?, Vec::new());
    let mut progress = Progress::start(report, "indexing", used(plans).count());
    for plan in used(plans) {
        let log = dir.open_log(&plan.partition, plan.topic_id, LogConfig::default())?;
        let (found, expected) = (log.log_start_offset()..log.log_end_offset(), plan.start_offset..plan.end_offset);
        if found != expected || log.size_bytes() != plan.size_bytes() {
            return damaged(
                Path::new(&plan.partition.to_string()),
                format!("it opens with the offsets {found:?}, not {expected:?}"),
            );
        }
        log.close()?;
        logs.push(log);
        progress.reach(logs.len());
    }
    Ok(dir.close_clean(logs.iter())?)
}
