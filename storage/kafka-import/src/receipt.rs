//! Records the state in which Kafka was imported, and keeps Ottla from running if Kafka has continued from there.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use storage::{OsDisk, file_io};

use crate::error::{Result, io_error, refuse};
use crate::plan::Plan;
use crate::{kafka_dir, layout, metadata_log};

const FILE: &str = "ottla-import.json";

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// See [`metadata_log::position`].
    metadata_position: Option<String>,
    /// The imported partitions, by the names of their directories.
    pub(crate) partitions: BTreeMap<String, Option<LastSegment>>,
}

/// The last imported segment of a partition. If Kafka runs again, it appends to the file that Ottla has too.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct LastSegment {
    pub(crate) base_offset: i64,
    pub(crate) end_offset: i64,
    pub(crate) size_bytes: u64,
}

impl Receipt {
    pub(crate) fn of(plan: &Plan) -> Receipt {
        let partitions = plan.logs.iter().map(|log| {
            let last = log.segments.last().map(|segment| LastSegment {
                base_offset: segment.base_offset,
                end_offset: log.end_offset,
                size_bytes: segment.size_bytes,
            });
            (log.partition.to_string(), last)
        });
        Receipt { metadata_position: plan.metadata_position.clone(), partitions: partitions.collect_map() }
    }

    /// A missing or damaged receipt matches no state of Kafka.
    pub(crate) fn read(data_dir: &Path) -> Result<Receipt> {
        let text = layout::read_text(&data_dir.join(FILE))?.unwrap_or_default();
        Ok(serde_json::from_str(&text).unwrap_or_default())
    }

    pub(crate) fn write(&self, data_dir: &Path) -> Result<()> {
        let path = data_dir.join(FILE);
        file_io::replace_file(&OsDisk, &path, |out| Ok(serde_json::to_writer(out, self)?))
            .map_err(io_error("write", &path))
    }

    pub(crate) fn has_kafka_run_since(&self, kafka_dir: &Path) -> Result<bool> {
        let position = metadata_log::position(kafka_dir)?;
        Ok(position.is_some() && position != self.metadata_position)
    }
}

/// Keeps Kafka from starting on the imported directory, until it is dropped.
pub struct SourceLock(#[allow(dead_code, reason = "it is only held")] Box<dyn Send + Sync>);

/// Locks Kafka's directory around `data_dir`. Returns `None` unless `data_dir` comes from an import.
///
/// # Errors
/// If Kafka is running, or has run since the import. Either broker may then have records that the other lacks.
pub fn lock_source(data_dir: &Path) -> Result<Option<SourceLock>> {
    // The path may be a symbolic link, or relative to Kafka's directory.
    let resolved = data_dir.join(FILE).exists().then(|| data_dir.canonicalize().ok()).flatten();
    let Some(dir) = layout::kafka_dir(data_dir).or_else(|| layout::kafka_dir(resolved.as_deref()?)) else {
        return Ok(None);
    };
    kafka_dir::check_writable(data_dir)?;
    let lock = kafka_dir::lock(dir)?;
    if Receipt::read(data_dir)?.has_kafka_run_since(dir)? {
        return kafka_has_run(dir);
    }
    Ok(Some(SourceLock(lock)))
}

pub(crate) fn kafka_has_run<T>(dir: &Path) -> Result<T> {
    let (data_dir, dir) = (layout::data_dir(dir), dir.display());
    refuse(format!(
        "Kafka has run on {dir} since it was imported, so each broker may have records that the other lacks. To continue with \
         Kafka's, run `mv {0} {0}-old` and import again. To continue with Ottla's, run `ottla import kafka {dir} --remove-source \
         --accept-loss`. To read the records of both, first copy the volume with `cp -a`",
        data_dir.display()
    ))
}
