//! What the answers of a cluster say of its condition: what is wrong, and what to do about it.
//!
//! `ottla doctor`, `ottla cluster` and the broker's console ask, each in its own way, and say the same. Nothing here asks.

mod certificate;
mod disk;
mod failures;
mod members;
mod partitions;
mod quorum;

use serde::Serialize;

pub use certificate::{certificate, describe_certificate};
pub use disk::{log_dir, size};
pub use failures::Topology;
pub use members::{NO_CONTROLLER, duration, members, silences};
pub use partitions::{Danger, Trouble, dangers, is_own_machine, partitions};
pub use quorum::{Voter, VoterState, quorum, voters};

/// A read-only entry in the configuration of a broker that authenticates other nodes only by address.
pub const NODE_AUTHENTICATION_KEY: &str = "ottla.cluster.authentication";

/// How good it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Ok,
    Warn,
    Fail,
}

/// The outcome of one check of one thing.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// One word: disk, cluster, partitions, and whatever else somebody looks at.
    pub check: &'static str,
    pub level: Level,
    /// What was looked at, and what came out.
    pub what: String,
    /// What to do about it; none when it is well.
    pub cure: Option<String>,
}

impl Finding {
    /// All is well there.
    #[must_use]
    pub fn ok(check: &'static str, what: impl Into<String>) -> Finding {
        Finding { check, level: Level::Ok, what: what.into(), cure: None }
    }

    /// It works, and will not for ever.
    #[must_use]
    pub fn warn(check: &'static str, what: impl Into<String>, cure: impl Into<String>) -> Finding {
        Finding { check, level: Level::Warn, what: what.into(), cure: Some(cure.into()) }
    }

    /// Clients notice it.
    #[must_use]
    pub fn fail(check: &'static str, what: impl Into<String>, cure: impl Into<String>) -> Finding {
        Finding { check, level: Level::Fail, what: what.into(), cure: Some(cure.into()) }
    }
}
