//! Finds the format version of a data directory whose `ottla-format` is damaged.

use std::path::Path;

use state::cluster::MetadataVersion;
use storage::format_version::{FILE_NAME, NEWEST, V2, is_flipped, parse};
use storage::{Disk, file_io};

use crate::config::METADATA_DIR;
use crate::error::RaftError;
use crate::format_version::required_for;
use crate::replayed_metadata::ReplayedMetadata;

/// If `ottla-format` is damaged, returns the version to rewrite it with. The caller must know from `node.state` that
/// this release can read the directory. The version is raised further once the metadata has been loaded.
///
/// A flipped bit can also turn the version into that of a newer release. The replicated metadata tells the two apart,
/// because the format follows the metadata version. Only a member of a cluster relies on that: if it is wrong, the other
/// members reject its release, and have replicas of its partitions.
pub(crate) fn version_before_damage(disk: &dyn Disk, dir: &Path) -> Result<Option<u32>, RaftError> {
    let path = dir.join(FILE_NAME);
    let Some(content) = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))? else { return Ok(None) };
    let found = match parse(&content) {
        None | Some(0) => return Ok(Some(V2)),
        Some(1..=NEWEST) => return Ok(None),
        Some(found) => found,
    };
    let metadata = ReplayedMetadata::read(disk, &dir.join(METADATA_DIR))?;
    let version = metadata.image.metadata_version();
    let is_known = metadata.unreadable_entries == 0 && version <= MetadataVersion::LATEST;
    let is_member = metadata.membership.nodes().count() > 1;
    Ok(Some(required_for(version)).filter(|expected| is_known && is_member && is_flipped(found, *expected)))
}
