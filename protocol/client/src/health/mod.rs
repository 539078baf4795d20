//! Cluster health checks: turns broker responses into findings with remedies.
//!
//! `ottla doctor` and the web console each send their own requests and fill a [`Survey`], which has the list of checks.
//! This module does no I/O.

mod access_control;
mod backup;
mod certificate;
mod clock;
mod disk;
mod groups;
mod members;
mod mirror;
mod node_failure;
mod partitions;
mod quorum;
mod reported;
mod share_groups;
mod survey;
mod upgrade;

use serde::Serialize;

pub use backup::{backup, summary as backup_summary};
pub use certificate::{certificate, describe_certificate};
pub use clock::{CLOCK_PROBLEM_KEY, CLOCK_REMEDY};
pub use disk::{rejected_writes, size, stalled_disk};
pub use groups::{GroupLags, LAG_THRESHOLD};
pub use members::{NO_CONTROLLER, duration, time_since_contact};
pub use mirror::mirror;
pub use partitions::{PartitionProblem, ProblemGroup, is_loopback_host, problem_groups};
pub use quorum::{Voter, VoterState, voters};
pub use reported::{
    REGISTRY_CHECK, WARNING_KEY, corrupt_logs, encode_warning, hanging_transactions, is_disk_warning, offline_logs,
    unfinished_tier_exits,
};
pub use share_groups::{stalled_share_group, unusable_dead_letter_queue};
pub use survey::{BrokerReport, Members, Survey};

/// The name of a read-only config entry that a broker reports if it authenticates other nodes only by their address.
pub const NODE_AUTHENTICATION_KEY: &str = "ottla.cluster.authentication";

/// The start of the names of the temporary topics of `ottla doctor`.
pub const DOCTOR_TOPIC_PREFIX: &str = "__ottla-doctor";

/// The feature (KIP-584) whose level is Ottla's metadata version. An upgrade is finalized by raising it.
pub const METADATA_VERSION_FEATURE: &str = "ottla.metadata.version";

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Ok,
    Warn,
    Fail,
}

/// The part that a finding has in an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum OutageRole {
    /// A node is down or unreachable.
    Cause,
    /// The problem is expected to end when those nodes return.
    Consequence,
}

/// The result of one check on one resource.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// The one-word name of the check, such as `disk`, `cluster` or `partitions`.
    pub check: &'static str,
    pub level: Level,
    /// A message that names the checked resource and states the result.
    pub what: String,
    /// The remedy; `None` if the check passed.
    pub cure: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<OutageRole>,
}

impl Finding {
    /// A check that passed.
    #[must_use]
    pub fn ok(check: &'static str, what: impl Into<String>) -> Finding {
        Finding { check, level: Level::Ok, what: what.into(), cure: None, outage: None }
    }

    /// A problem that does not affect clients yet.
    #[must_use]
    pub fn warn(check: &'static str, what: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { check, level: Level::Warn, what: what.into(), cure: Some(remedy.into()), outage: None }
    }

    /// A problem that affects clients.
    #[must_use]
    pub fn fail(check: &'static str, what: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { check, level: Level::Fail, what: what.into(), cure: Some(remedy.into()), outage: None }
    }

    /// Marks a finding about a node that is down or unreachable.
    #[must_use]
    pub fn cause(self) -> Finding {
        Finding { outage: Some(OutageRole::Cause), ..self }
    }

    /// Marks a problem that such a node explains, if there is one.
    #[must_use]
    pub fn consequence(self) -> Finding {
        self.consequence_if(true)
    }

    fn consequence_if(self, condition: bool) -> Finding {
        Finding { outage: condition.then_some(OutageRole::Consequence), ..self }
    }
}
