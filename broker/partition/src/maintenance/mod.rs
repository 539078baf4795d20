//! Background work that removes records from logs: retention and compaction.

pub(super) mod cleaner;
pub(super) mod housekeeping;
pub(super) mod on_demand;
pub(super) mod retention;
pub(super) mod retention_defaults;
pub(super) mod total_retention;
