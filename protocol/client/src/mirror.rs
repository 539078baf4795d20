//! The actions on an Ottla cluster's mirrors, and their status. The tools and the console show the status as this JSON.

use std::time::Duration;

use protocol::messages::mirror::{MirrorRequest, MirrorResponse};
use serde::{Deserialize, Serialize};

use crate::{ClientError, Connection};

/// The `ottla.metadata.version` of the release that added mirrors. Earlier ones would close the connection.
pub const METADATA_VERSION: i16 = 4;
/// How long a broker works on an action, beside the idle time of a promotion.
pub const ACTION_TIMEOUT: Duration = Duration::from_secs(120);

/// What an operator asks of one mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Action {
    /// Empty to describe all mirrors.
    pub name: String,
    pub verb: Verb,
}

/// The patterns are RE2, and must match a whole name. Without `topics`, a verb applies to the whole mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verb {
    Describe,
    Create {
        source: String,
        topics: String,
        excluded_topics: String,
        groups: String,
        may_update: bool,
    },
    Pause,
    Resume,
    /// Ends copying if the source has not changed for `idle_ms`, and the copy is complete.
    Promote {
        topics: Option<String>,
        idle_ms: u64,
    },
    /// Ends copying at once.
    Failover {
        topics: Option<String>,
    },
    Delete,
}

/// The state of a mirror or of one of its topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Mirroring,
    Paused,
    /// Copying has ended, but not every partition accepts writes yet.
    Promoting,
    Promoted,
}

/// A mirror, as far as the user may see it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorStatus {
    pub name: String,
    pub state: State,
    pub source: String,
    pub source_cluster_id: String,
    pub topic_pattern: String,
    pub excluded_topic_pattern: String,
    pub group_pattern: String,
    pub topics: Vec<TopicStatus>,
    /// The groups whose offsets are copied.
    pub groups: Vec<String>,
    /// The groups whose offsets are no longer copied, because local consumers have their own.
    pub local_groups: Vec<String>,
    /// The age of the copied group offsets; `None` if unknown.
    pub offsets_age_ms: Option<i64>,
    /// What is wrong beside the partitions' problems.
    pub problems: Vec<Problem>,
}

/// A topic that a mirror has created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicStatus {
    pub name: String,
    pub state: State,
    /// Whether a failover has promoted it, without checking that the copy is complete.
    #[serde(default)]
    pub is_failed_over: bool,
    pub partitions: Vec<PartitionStatus>,
}

/// A partition of such a topic. What is `None` is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionStatus {
    pub partition: i32,
    /// The end of the mirrored records that are committed here.
    pub end_offset: Option<i64>,
    /// The source's high watermark when it was last seen.
    pub source_end_offset: Option<i64>,
    /// The time since the copy was last known to be complete.
    pub lag_ms: Option<i64>,
    /// Whether the source is being read, and continues the copy.
    pub is_copying: bool,
    /// Whether copying needs an operator.
    pub is_stopped: bool,
    pub problem: Option<String>,
    /// The producer ID and first offset of each open transaction. After a failover, of those that it has aborted.
    pub open_transactions: Vec<(i64, i64)>,
}

/// Something that keeps a topic or a group from being copied. With neither, it concerns the whole mirror.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub topic: Option<String>,
    pub group: Option<String>,
    /// The cause and the remedy.
    pub message: String,
}

impl Action {
    /// The request for this action.
    #[must_use]
    pub fn request(&self) -> MirrorRequest {
        MirrorRequest { is_step: false, body: serde_json::to_vec(self).unwrap_or_default().into() }
    }

    /// How long a broker may take for this action.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        let idle_ms = if let Verb::Promote { idle_ms, .. } = self.verb { idle_ms } else { 0 };
        ACTION_TIMEOUT.saturating_add(Duration::from_millis(idle_ms))
    }

    /// Sends the action to any broker. Only [`Verb::Describe`] returns mirrors.
    pub async fn send(&self, connection: &Connection) -> Result<Vec<MirrorStatus>, ClientError> {
        let max_wait = if self.verb == Verb::Describe { Duration::ZERO } else { self.timeout() };
        parse_response(connection.send_long_poll(&self.request(), 0, max_wait).await?)
    }
}

/// Returns the mirrors in the response to an action.
pub fn parse_response(response: MirrorResponse) -> Result<Vec<MirrorStatus>, ClientError> {
    ClientError::check("the mirror", response.error_code, response.error_message)?;
    serde_json::from_slice(&response.result)
        .map_err(|error| ClientError::Corrupt { what: "the mirror's status".to_owned(), reason: error.to_string() })
}

impl State {
    /// The name in the JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            State::Mirroring => "mirroring",
            State::Paused => "paused",
            State::Promoting => "promoting",
            State::Promoted => "promoted",
        }
    }

    /// Whether copying has ended for good.
    #[must_use]
    pub fn has_ended(self) -> bool {
        matches!(self, State::Promoting | State::Promoted)
    }
}

impl TopicStatus {
    /// The offsets that the source has and the copy lacks; `None` if that is unknown for any partition.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        self.partitions.iter().map(PartitionStatus::lag).sum()
    }
}

impl PartitionStatus {
    /// The offsets that the source has and the copy lacks.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        Some(self.source_end_offset?.saturating_sub(self.end_offset?).max(0))
    }
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.topic.iter().try_for_each(|topic| write!(f, "topic {topic}: "))?;
        self.group.iter().try_for_each(|group| write!(f, "group {group}: "))?;
        f.write_str(&self.message)
    }
}
