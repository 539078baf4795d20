//! Handles a damaged or missing journal (the write-ahead log that all partitions share). Any partition log may then
//! lack acknowledged records, so no log opens until the loss is accepted.

use std::path::PathBuf;

use super::LogDir;
use crate::error::StorageError;
use crate::file_io::{read_file, remove_file};
use crate::journal::{self, replay};
use crate::mutex::lock;

impl LogDir {
    /// Checks that the journal was intact when the directory was opened, or has been discarded since.
    ///
    /// # Errors
    /// [`StorageError::JournalDamaged`]. Nothing on disk has changed, so every restart finds the same damage.
    pub fn check_journal(&self) -> Result<(), StorageError> {
        let Some(reason) = lock(&self.journal_damage).clone() else { return Ok(()) };
        Err(StorageError::JournalDamaged { path: self.journal().path(), reason })
    }

    /// The file with which an operator consents to starting without the records of a damaged journal.
    fn accept_journal_loss_file(&self) -> PathBuf {
        self.path.join(format!("{}.accept-loss", journal::FILE_NAME))
    }

    /// Whether the operator has consented to [`LogDir::discard_damaged_journal`].
    pub fn is_journal_loss_accepted(&self) -> bool {
        matches!(read_file(&*self.shared.disk, &self.accept_journal_loss_file()), Ok(Some(_)))
    }

    /// Removes a damaged journal, whose intact entries were replayed, and the operator's consent file.
    pub fn discard_damaged_journal(&self) -> Result<(), StorageError> {
        let mut damage = lock(&self.journal_damage);
        if damage.is_some() {
            // Remove the operator's consent file, so that it does not also apply to future damage.
            remove_file(&*self.shared.disk, &self.accept_journal_loss_file())?;
            replay::discard(&*self.shared.disk, &self.path)?;
            *damage = None;
        }
        Ok(())
    }
}
