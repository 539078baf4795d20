//! The append path of a mirrored partition's leader: writes another cluster's batches at their offsets.

use bytes::BytesMut;
use protocol::records::{Batch, patch};

use super::{LogAppendInfo, PartitionLog};
use crate::error::AppendError;

impl PartitionLog {
    /// Appends `batches` to the log that ends at `end_offset`, up to the first that is corrupt or incomplete. They keep every
    /// byte but their leader epoch, so that replicas compare their logs as always.
    ///
    /// # Errors
    /// - [`AppendError::NotLeader`] unless this broker leads in `leader_epoch`.
    /// - [`AppendError::ConcurrentWrite`] if the log ends elsewhere.
    /// - [`AppendError::Corrupt`] if the first batch is corrupt or starts below `end_offset`.
    /// - An I/O error. Batches written before it remain in the log.
    pub fn append_mirrored(
        &self,
        batches: &[u8],
        end_offset: i64,
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<LogAppendInfo, AppendError> {
        let base_offset = Batch::parse(batches)?.base_offset();
        if base_offset < end_offset {
            return Err(AppendError::Corrupt(format!("it starts at {base_offset}, but the log ends at {end_offset}")));
        }
        let (mut patched, mut position) = (BytesMut::from(batches), 0);
        while let Ok(size_bytes) = Batch::parse(&patched[position..]).map(|batch| batch.size_bytes()) {
            patch::set_partition_leader_epoch(&mut patched[position..], leader_epoch);
            position += size_bytes;
        }
        let mut writer = self.leader_writer(leader_epoch)?;
        if self.log_end_offset() != end_offset {
            return Err(AppendError::ConcurrentWrite);
        }
        let appended = self.append_unchanged(&mut writer, &patched.freeze(), leader_epoch, now_ms)?;
        let last_offset = appended.log_end_offset - 1;
        Ok(LogAppendInfo { base_offset, last_offset, log_append_time_ms: None, duplicate: false })
    }
}
