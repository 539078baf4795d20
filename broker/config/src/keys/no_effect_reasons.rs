//! Explanations of why a key has no effect, shared by several key lists.

/// The documentation of a key that has no effect.
pub(super) const NO_EFFECT_DOC: &str = "Accepted and stored, but has no effect.";

pub(super) const CLEANER: &str = "compaction streams on a single thread and does not use this setting";
pub(super) const FETCHERS: &str = "a broker always uses one fetcher per source broker";
pub(super) const METRICS: &str = "JMX and metrics reporters are not supported";
pub(super) const SHARE_STATE: &str =
    "share coordinators write uncompressed snapshots to a compacted topic, without tuning";
pub(crate) const STICKY_ASSIGNOR: &str = "tasks are assigned at once by the sticky assignor, without warm-up tasks";
pub(super) const THREADS: &str = "thread pools are sized from the available CPUs";
pub(super) const TIERED: &str = "tiered storage is built in, and needs only ottla.bucket";
pub(super) const COPY_LAG: &str = "records are uploaded without delay, because the same objects are the backup";

pub(crate) const IMMEDIATE_ASSIGNMENT: &str = "assignments are computed as soon as they are needed";
