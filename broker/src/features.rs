//! Feature levels (KIP-584), as reported by ApiVersions and accepted by UpdateFeatures.
//!
//! Clients enable behavior based on these features, so a feature is listed only if all of that behavior works. Each
//! feature has a single fixed level, because no other release in the cluster needs a lower one.

use std::ops::RangeInclusive;

pub(crate) struct Feature {
    pub(crate) name: &'static str,
    /// The supported levels.
    pub(crate) levels: RangeInclusive<i16>,
    /// The finalized level.
    pub(crate) level: i16,
}

/// All features, sorted by name.
pub(crate) static FEATURES: &[Feature] = &[
    // The consumer group protocol (KIP-848).
    Feature { name: "group.version", levels: 0..=1, level: 1 },
    // Level 30 is the metadata version of Apache Kafka 4.3. Tools and web consoles do not recognize a cluster without
    // this feature.
    Feature { name: "metadata.version", levels: 7..=30, level: 30 },
    // At level 2, the producer epoch is bumped at the end of every transaction (KIP-890).
    Feature { name: "transaction.version", levels: 0..=2, level: 2 },
];

pub(crate) fn feature(name: &str) -> Option<&'static Feature> {
    FEATURES.iter().find(|feature| feature.name == name)
}
