//! Checks the segments of which a reader, the cleaner or the scrubber found a file damaged. If the records are intact, an
//! index was wrong, and the indexes are rebuilt.

use super::Scope;
use crate::error::StorageError;
use crate::log::PartitionLog;
use crate::mutex::lock;
use crate::segment::Damage;

impl PartitionLog {
    /// Whether [`PartitionLog::check_suspects`] has anything to do.
    pub fn has_suspects(&self) -> bool {
        self.segments().iter().any(|segment| segment.is_suspect()) || lock(&self.scrub.unreported).is_some()
    }

    /// Verifies each suspect segment, and calls `on_damage` with newly found damage. Rebuilds the indexes of those that
    /// have none. Blocks on disk I/O.
    ///
    /// # Errors
    /// A failed rebuild; the segment then stays suspect. [`StorageError::Corrupt`] if the cause is damage in an earlier
    /// segment.
    pub fn check_suspects(&self, on_damage: &mut dyn FnMut(Damage)) -> Result<(), StorageError> {
        let _checking = lock(&self.scrub.checking);
        let unreported = lock(&self.scrub.unreported).take();
        // A truncation may have removed it since.
        if let Some(damage) = unreported.filter(|damage| self.damage().contains(damage)) {
            on_damage(damage);
        }
        for segment in self.segments().iter().filter(|segment| segment.is_suspect()) {
            let Some(scrub_target) = self.scrub_target(segment.base_offset()) else { continue };
            if !segment.is_damaged() {
                let mut confirm = |damage| self.confirm_damage(&scrub_target, damage, on_damage);
                self.verify(&scrub_target, Scope::Cached, &mut confirm)?;
            }
            if segment.is_damaged() || self.rebuild_indexes(segment)? {
                segment.clear_suspicion();
            }
        }
        Ok(())
    }
}
