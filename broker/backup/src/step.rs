//! The messages with which brokers take a restore point together. Brokers of different releases exchange them.

use archive::{KeyId, PartitionPoint, Suspect};
use partition::remote::Activity;
use serde::{Deserialize, Serialize};
use state::cluster::{OFFSETS_TOPIC, PartitionId, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};

/// The order in which the ends of the partitions are noted. Records only refer to records of later stages that were
/// committed before them, so a group is never ahead of the data, and the data never lacks its schemas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    /// Only the leaders are noted, to check that every coordinator was paused.
    Transactions,
    Groups,
    Data,
    Schemas,
}

impl Stage {
    pub(super) fn of(topic: &str) -> Stage {
        match topic {
            TRANSACTIONS_TOPIC => Stage::Transactions,
            OFFSETS_TOPIC | SHARE_STATE_TOPIC => Stage::Groups,
            SCHEMAS_TOPIC => Stage::Schemas,
            _ => Stage::Data,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// One step of the attempt with this random ID. The broker first applies the metadata up to `metadata_index`.
    Point {
        attempt: String,
        metadata_index: u64,
        step: Step,
        /// Whether the broker leaves out the partitions that it cannot serve, instead of failing.
        may_be_partial: bool,
    },
    /// Returns the broker's status, and requests a restore point that starts after a time.
    Status { point_after_ms: i64 },
    /// Asks whether the broker's bucket has an object that the sender has just written.
    FindObject { generation: String, key: String },
    /// Has the broker compare its replicas with tiered storage, and upload what is lost there. With `None` it checks all
    /// of them, and the next restore point waits for that.
    CheckTiers { partitions: Option<Vec<PartitionId>>, reads_records: bool },
    /// Has the broker that takes the restore points audit the one with this key, and read the blocks of `suspects`.
    Audit { point: String, suspects: Vec<Suspect> },
}

/// The steps of an attempt, in order. Each is complete on all brokers before the next starts.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Step {
    /// Replaces any earlier attempt, and does what may be slow before commits are paused. Repeated while `Pending`.
    Prepare,
    PauseCommits,
    NoteEnds(Stage),
    /// Fails if the pause did not last until now.
    ResumeCommits,
    /// Repeated until the response is not `Pending`.
    Upload {
        point_number: u64,
    },
    /// Ends a failed attempt.
    Cancel,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Response {
    Done,
    /// The partitions whose ends were noted, with their leader epochs.
    Noted(Vec<(PartitionId, i32)>),
    Pending,
    Uploaded(Vec<PartitionPoint>),
    Status(BrokerStatus),
    Found(bool),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct BrokerStatus {
    pub(super) now_ms: i64,
    pub(super) uploaded_bytes: u64,
    pub(super) downloaded_bytes: u64,
    pub(super) problems: Vec<(Activity, String)>,
    /// The summaries and details of the problems that the previous release sends without an [`Activity`].
    pub(super) other_problems: Vec<(String, String)>,
    pub(super) writing_key: Option<KeyId>,
    pub(super) keys: Vec<KeyId>,
    /// See `Backup::own_point`.
    pub(super) own_point: (i64, bool),
}
