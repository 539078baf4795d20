//! UpdateFeatures: changes cluster-wide feature levels (KIP-584).
//!
//! v1 adds upgrade types and `validate_only`. v2 has one result for all features (KIP-1022).
//!
//! Each feature has a single fixed level (`features.rs`). A request for that level is a no-op. Any other update is
//! rejected, with Kafka's message where Kafka would also reject it.

use protocol::ErrorCode;
use protocol::messages::UpdateFeaturesRequest;
use protocol::messages::update_features::*;
use state::acl::Operation;
use state::cluster::ApiError;
use tracing::info;

use crate::context::Context;
use crate::features::feature;

/// The upgrade types: upgrade, safe downgrade and unsafe downgrade.
const UPGRADE_TYPES: std::ops::RangeInclusive<i8> = 1..=3;

/// Accepts all updates or none.
pub(crate) async fn handle(context: Context, request: UpdateFeaturesRequest) -> UpdateFeaturesResponse {
    if let Err(ApiError { error: error_code, message }) = context.check_cluster(Operation::Alter) {
        return UpdateFeaturesResponse { error_code, error_message: Some(message), ..Default::default() };
    }
    let rejected = request
        .feature_updates
        .iter()
        .find_map(|update| Some((update, rejection_reason(update, context.broker.node_id())?)));
    let Some((update, reason)) = rejected else {
        let success_result =
            |update: FeatureUpdateKey| UpdatableFeatureResult { feature: update.feature, ..Default::default() };
        let results = request.feature_updates.into_iter().map(success_result).collect();
        return UpdateFeaturesResponse { results, ..Default::default() };
    };
    let (feature, level, client_id) = (&update.feature, update.max_version_level, &*context.client_id);
    info!(feature, level, client_id, reason, "feature update rejected");
    let message = format!(
        "The update failed for all features since the following feature had an error: Invalid update version {level} for \
         feature {feature}. {reason}"
    );
    UpdateFeaturesResponse {
        error_code: ErrorCode::INVALID_UPDATE_VERSION,
        error_message: Some(message),
        ..Default::default()
    }
}

/// Returns the reason for rejecting an update, or `None` if it requests the current level.
fn rejection_reason(update: &FeatureUpdateKey, node_id: i32) -> Option<String> {
    let level = update.max_version_level;
    if !UPGRADE_TYPES.contains(&update.upgrade_type) {
        return Some("The controller does not support the given upgrade type.".into());
    }
    if level < 0 {
        return Some("A feature version cannot be less than 0.".into());
    }
    let Some(known) = feature(&update.feature) else {
        return Some(match level {
            0 => format!("Feature {} not found.", update.feature),
            _ => format!("Local controller {node_id} does not support this feature."),
        });
    };
    let (min, max) = (known.levels.start(), known.levels.end());
    if !known.levels.contains(&level) {
        return Some(format!("Local controller {node_id} only supports versions {min}-{max}"));
    }
    (level != known.level).then(|| format!("This release only supports level {}.", known.level))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validation_errors_have_kafkas_precedence() {
        let reason_for = |feature: &str, max_version_level, upgrade_type| {
            let update =
                FeatureUpdateKey { feature: feature.into(), max_version_level, upgrade_type, ..Default::default() };
            rejection_reason(&update, 7).unwrap_or_default()
        };
        let rejected = |level, upgrade_type| reason_for("f", level, upgrade_type);
        assert_eq!(rejected(-1, 0), "The controller does not support the given upgrade type.");
        assert_eq!(rejected(-1, 1), "A feature version cannot be less than 0.");
        assert_eq!(rejected(0, 3), "Feature f not found.");
        assert_eq!(rejected(1, 1), "Local controller 7 does not support this feature.");
        let transactions = |level| reason_for("transaction.version", level, 1);
        assert_eq!(transactions(3), "Local controller 7 only supports versions 0-2");
        assert_eq!(transactions(1), "This release only supports level 2.");
        assert_eq!(transactions(2), "");
        let metadata = |level| reason_for("metadata.version", level, 2);
        assert_eq!(metadata(0), "Local controller 7 only supports versions 7-30");
        assert_eq!(metadata(29), "This release only supports level 30.");
        assert_eq!(metadata(30), "");
    }
}
