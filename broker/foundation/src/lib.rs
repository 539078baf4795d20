//! Clocks, memory budgets, errors, instruments and logging for all parts of the broker.

pub mod clock;
pub mod disk_pool;
pub mod error;
pub mod features;
pub mod instruments;
pub mod logging;
pub mod memory;
pub mod mutex;
pub mod panics;
pub mod principal;
