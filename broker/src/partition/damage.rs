//! Replicas whose logs are damaged.

use protocol::Uuid;
use tracing::error;

use super::Partitions;

impl Partitions {
    /// Reports that an open log has a damaged record. The replica leaves the ISR if another replica can take over. Does not
    /// block, and may be called repeatedly.
    pub(crate) fn report_corruption(&self, topic_id: Uuid, index: i32, reason: &str) {
        let Some(partition) = self.open_by_id(topic_id, index) else { return };
        if self.offline.insert((topic_id, index), ()).is_none() {
            error!(%partition, reason, "replica is corrupt");
        }
    }
}
