//! The metadata version: which commands and fields the metadata log may contain.
//!
//! During a rolling upgrade, nodes of two releases apply the same log. The older release cannot parse a new command, and it
//! drops an unknown field, after which the images differ. A node therefore proposes a new command or sets a new field only
//! when `Image::metadata_version` allows it, and the version is raised only when an upgrade is finalized, which every member
//! must support. For the same reason, `Image::apply` may change the effect of an existing command only at a new version.

use serde::{Deserialize, Serialize};

/// A metadata version. It never decreases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MetadataVersion(pub u16);

impl MetadataVersion {
    /// The initial version: the commands that a data directory in on-disk format version 1 may contain.
    pub const V1: MetadataVersion = MetadataVersion(1);
    /// Adds the commands and fields that report and repair lost replicas.
    pub const V2: MetadataVersion = MetadataVersion(2);
    /// Adds the commands and fields with which nodes join and leave a running cluster, and those of the backup.
    pub const V3: MetadataVersion = MetadataVersion(3);
    /// Adds mirrors, and records which restore points have expired. In an election, the log start offset and known losses
    /// decide between equally complete logs, a wrong epoch at one replica's high watermark does not exclude the logs that
    /// share a later epoch with it, a higher epoch alone does not outrank a candidate with a torn write, and neither a
    /// lagging replica nor a replaced data directory takes over by itself when the complete replicas' disks are absent. An
    /// automatic unclean election waits for brokers that start together, and a reassignment drops no replica while none is
    /// complete. Followers whose disks fill at the same time do not take the ISR below its minimum size. A partition that
    /// is added to a recovered topic starts at the leader epoch of the others, and the first leader after a recovery gets a
    /// higher one than any reported log has. A log that an unclean election gave up does not win the next one against a replica
    /// that has been in sync since. A leader can name its successor, and the end of a partition's tiered storage is recorded.
    pub const V4: MetadataVersion = MetadataVersion(4);
    /// The newest version that this release can apply.
    pub const LATEST: MetadataVersion = MetadataVersion::V4;
    /// The newest version that the previous release can apply. A node that announces a lower one is too old to run beside
    /// this release, although its stored data is still read.
    pub const PREVIOUS_RELEASE: MetadataVersion = MetadataVersion::V4;

    pub(super) fn is_v1(&self) -> bool {
        *self == MetadataVersion::V1
    }
}

impl Default for MetadataVersion {
    fn default() -> MetadataVersion {
        MetadataVersion::V1
    }
}
