//! Feature levels (KIP-584), as reported by ApiVersions and accepted by UpdateFeatures.
//!
//! Clients enable behavior based on these features, so a feature is listed only if all of that behavior works. Kafka's
//! features have a single fixed level, because no other release in the cluster needs a lower one. Only Ottla's own
//! metadata version changes, when an upgrade is finalized, and `metadata.version` and `share.version` with it.

use std::ops::RangeInclusive;

/// The feature whose level is the cluster's [`MetadataVersion`].
pub use client::health::METADATA_VERSION_FEATURE as OTTLA_METADATA_VERSION;
use protocol::ErrorCode;
use state::cluster::{ApiError, Image, MetadataVersion};
pub const KAFKA_METADATA_VERSION: &str = "metadata.version";
/// The `metadata.version` levels of Apache Kafka 4.3 and 4.4. A cluster has the first until it reaches
/// [`KAFKA_4_4_VERSION`], and then the last. An upgrade to any of them finalizes.
pub const KAFKA_METADATA_LEVELS: RangeInclusive<i16> = 30..=33;
/// The metadata version from which every node supports address ranges in ACLs and unregistering controllers.
pub const KAFKA_4_4_VERSION: MetadataVersion = MetadataVersion::V3;
pub const SHARE_VERSION: &str = "share.version";
/// The metadata version from which every broker can coordinate share groups.
pub const SHARE_GROUPS_VERSION: MetadataVersion = MetadataVersion::V3;
pub const STREAMS_VERSION: &str = "streams.version";
/// The metadata version from which every broker can coordinate streams groups.
pub const STREAMS_GROUPS_VERSION: MetadataVersion = MetadataVersion::V3;
/// The features that `kafka-features upgrade --release-version` enables and Ottla does not advertise.
pub const OTHER_RELEASE_FEATURES: [&str; 1] = ["eligible.leader.replicas.version"];

pub struct Feature {
    pub name: &'static str,
    /// The supported levels.
    pub levels: RangeInclusive<i16>,
    /// The finalized level.
    pub level: i16,
}

/// Requires that the cluster has reached `version`. The error names `what` needs it, and the `level` that enables it.
pub fn require_finalized(image: &Image, version: MetadataVersion, what: &str, level: &str) -> Result<(), ApiError> {
    if image.metadata_version() >= version {
        return Ok(());
    }
    let message = format!(
        "{what} are enabled once the last upgrade is finalized. Run `kafka-features upgrade --feature {level}`."
    );
    Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message))
}

/// All features of a cluster with the metadata version `finalized`, sorted by name.
pub fn features(finalized: MetadataVersion) -> Vec<Feature> {
    let (first_level, last_level) = KAFKA_METADATA_LEVELS.into_inner();
    let kafka_level = if finalized >= KAFKA_4_4_VERSION { last_level } else { first_level };
    vec![
        // The consumer group protocol (KIP-848).
        Feature { name: "group.version", levels: 0..=1, level: 1 },
        // AddRaftVoter and RemoveRaftVoter (KIP-853).
        Feature { name: "kraft.version", levels: 0..=1, level: 1 },
        // Tools and web consoles do not recognize a cluster without this feature.
        Feature { name: KAFKA_METADATA_VERSION, levels: 7..=last_level, level: kafka_level },
        Feature {
            name: OTTLA_METADATA_VERSION,
            levels: 1..=MetadataVersion::LATEST.0.cast_signed(),
            level: finalized.0.cast_signed(),
        },
        // Level 1 is share groups (KIP-932), and level 2 adds their dead-letter queues (KIP-1191).
        Feature { name: SHARE_VERSION, levels: 0..=2, level: if finalized >= SHARE_GROUPS_VERSION { 2 } else { 0 } },
        // Streams groups (KIP-1071).
        Feature { name: STREAMS_VERSION, levels: 0..=1, level: i16::from(finalized >= STREAMS_GROUPS_VERSION) },
        // At level 2, the producer epoch is bumped at the end of every transaction (KIP-890).
        Feature { name: "transaction.version", levels: 0..=2, level: 2 },
    ]
}
