//! Checks whether an upgrade has been finalized.

use protocol::messages::api_versions::ApiVersionsResponse;
use security::escape::ShellWord;

use super::{BrokerReport, Finding, METADATA_VERSION_FEATURE};

/// Returns a warning if any broker supports a newer metadata version than the cluster uses.
pub(super) fn upgrade(bootstrap: &str, reports: &[BrokerReport]) -> Option<Finding> {
    let levels = |report: &BrokerReport| Some((report.broker_id, supported_and_finalized(report.versions.as_ref()?)));
    let levels: Vec<_> = reports.iter().filter_map(levels).collect();
    let (supported, finalized) = levels.iter().filter_map(|(_, levels)| *levels).max()?;
    if finalized >= supported {
        return None;
    }
    let older = levels.iter().filter(|(_, levels)| levels.is_none_or(|(max, _)| max < supported));
    let older: Vec<String> = older.map(|(node_id, _)| node_id.to_string()).collect();
    let command = format!(
        "ottla kafka-features --bootstrap-server {} upgrade --feature {METADATA_VERSION_FEATURE}={supported}",
        ShellWord(bootstrap)
    );
    let message = format!("the upgrade is not finalized: the cluster uses metadata version {finalized} of {supported}");
    let remedy = match older.is_empty() {
        true => format!("once you no longer need to roll back, run `{command}`"),
        false => format!("upgrade broker {}, then run `{command}`", older.join(", ")),
    };
    Some(Finding::warn("upgrade", message, remedy))
}

/// The highest supported metadata version and the finalized one; `None` for Apache Kafka and older releases.
fn supported_and_finalized(response: &ApiVersionsResponse) -> Option<(i16, i16)> {
    let supported = response.supported_features.iter().find(|feature| feature.name == METADATA_VERSION_FEATURE)?;
    let finalized = response.finalized_features.iter().find(|feature| feature.name == METADATA_VERSION_FEATURE)?;
    Some((supported.max_version, finalized.max_version_level))
}
