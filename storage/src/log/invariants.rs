//! Stops a log whose state contradicts an invariant, before that state is written or acknowledged.

use std::fmt::Arguments;
use std::sync::atomic::Ordering;

use tracing::error;

use super::PartitionLog;
use crate::error::StorageError;

impl PartitionLog {
    /// Asserts an invariant that no client's input can break.
    ///
    /// # Errors
    /// Unless it `holds`. The log then rejects writes until a restart, and another replica takes over.
    pub fn ensure(&self, holds: bool, violation: Arguments<'_>) -> Result<(), StorageError> {
        if holds { Ok(()) } else { Err(self.stop(violation)) }
    }

    #[cold]
    fn stop(&self, violation: Arguments<'_>) -> StorageError {
        if !self.poisoned.swap(true, Ordering::AcqRel) {
            error!(partition = %self.partition, %violation, "invariant violated; the replica stops until the broker restarts; report it as a bug");
        }
        StorageError::Poisoned
    }
}
