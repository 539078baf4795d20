//! The replicas' segment files, read directly from the data directories.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use protocol::records::batches;
use test_support::supervisor::Supervisor;

/// Checks that every node has the same bytes in each of `partitions`, and that every batch has a valid CRC.
pub(super) fn check(nodes: &Supervisor, partitions: &BTreeSet<String>) -> Result<(), String> {
    for partition in partitions {
        let mut first: Option<Vec<u8>> = None;
        for node in nodes.nodes.values() {
            let replica = format!("{partition} on node {}", node.id);
            let log = read(&node.data_dir.join(partition)).map_err(|error| format!("{replica}: {error}"))?;
            for batch in batches(&log) {
                let batch = batch.map_err(|error| format!("{replica}: {error}"))?;
                if !batch.is_crc_valid() {
                    return Err(format!("{replica} has a wrong CRC at offset {}", batch.base_offset()));
                }
            }
            let first = first.get_or_insert_with(|| log.clone());
            if *first != log {
                let position = first.iter().zip(&log).take_while(|(one, other)| one == other).count();
                let sizes = format!("{} bytes instead of {}", log.len(), first.len());
                return Err(format!("{replica} differs from node 1 at byte {position}, and has {sizes}"));
            }
        }
    }
    Ok(())
}

/// The segment files of a partition, oldest first. A partition has no directory before its first record.
pub(crate) fn segment_paths(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    paths.sort();
    paths
}

/// Returns the concatenated bytes of all segments, because each replica rolls its segments at different offsets.
fn read(directory: &Path) -> io::Result<Vec<u8>> {
    Ok(segment_paths(directory).iter().map(fs::read).collect::<io::Result<Vec<_>>>()?.concat())
}
