//! UpdateFeatures: changes cluster-wide feature levels (KIP-584).
//!
//! v1 adds upgrade types and `validate_only`. v2 has one result for all features (KIP-1022).
//!
//! Raising `ottla.metadata.version` finalizes an upgrade. So does an upgrade to Kafka 4.3's or 4.4's
//! `metadata.version`, which is how Kafka's operators finalize, and enabling `share.version` or `streams.version`. Every
//! other feature has a single fixed level (`features.rs`): a request for that level is a no-op, and any other update is
//! rejected, with Kafka's message where Kafka would also reject it.

use context::Context;
use foundation::features::{
    Feature, KAFKA_METADATA_LEVELS, KAFKA_METADATA_VERSION, OTHER_RELEASE_FEATURES, OTTLA_METADATA_VERSION,
    SHARE_GROUPS_VERSION, SHARE_VERSION, STREAMS_GROUPS_VERSION, STREAMS_VERSION, features,
};
use protocol::ErrorCode;
use protocol::messages::UpdateFeaturesRequest;
use protocol::messages::update_features::*;
use raft::QuorumChange;
use state::acl::Operation;
use state::cluster::{ApiError, MetadataVersion};
use tracing::info;

const UPGRADE: i8 = 1;
/// The upgrade types: upgrade, safe downgrade and unsafe downgrade.
const UPGRADE_TYPES: std::ops::RangeInclusive<i8> = UPGRADE..=3;

/// Accepts all updates or none.
pub(crate) async fn handle(context: Context, request: UpdateFeaturesRequest) -> UpdateFeaturesResponse {
    if let Err(ApiError { error: error_code, message }) = update(&context, &request).await {
        return UpdateFeaturesResponse { error_code, error_message: Some(message), ..Default::default() };
    }
    let success_result =
        |update: FeatureUpdateKey| UpdatableFeatureResult { feature: update.feature, ..Default::default() };
    let results = request.feature_updates.into_iter().map(success_result).collect();
    UpdateFeaturesResponse { results, ..Default::default() }
}

async fn update(context: &Context, request: &UpdateFeaturesRequest) -> Result<(), ApiError> {
    context.check_cluster(Operation::Alter)?;
    let (cluster, updates) = (context.broker.cluster(), &request.feature_updates);
    let finalized = cluster.image().metadata_version();
    let features = features(finalized);
    let is_release_upgrade = updates.iter().any(is_release_upgrade);
    for update in updates {
        // `--release-version` names every feature of that Kafka release. Those that Ottla lacks stay absent.
        let is_implied = OTHER_RELEASE_FEATURES.iter().any(|name| is_upgrade(update, name, 1));
        if !(is_release_upgrade && is_implied)
            && let Some(reason) = rejection_reason(update, &features, cluster.node_id())
        {
            return Err(reject(context, update, &reason));
        }
    }
    let Some((update, version)) = target_version(updates).filter(|(_, version)| *version > finalized) else {
        return Ok(());
    };
    let raised = match request.validate_only {
        true => cluster.quorum().change(QuorumChange::CheckMetadataVersion(version)).await,
        false => cluster.require_metadata_version(version, "a client requested it with UpdateFeatures").await,
    };
    raised.map_err(|error| match error.error {
        ErrorCode::UNSUPPORTED_VERSION => reject(context, update, &error.message),
        _ => error,
    })
}

/// Returns the metadata version that the updates need, with the update that needs it.
fn target_version(updates: &[FeatureUpdateKey]) -> Option<(&FeatureUpdateKey, MetadataVersion)> {
    let explicit = updates.iter().find(|update| update.feature == OTTLA_METADATA_VERSION);
    let explicit = explicit.map(|update| (update, MetadataVersion(update.max_version_level.cast_unsigned())));
    let release = updates.iter().find(|update| is_release_upgrade(update));
    let named = explicit.or(release.map(|update| (update, MetadataVersion::LATEST)));
    let group_types = updates.iter().filter_map(|update| Some((update, group_type_version(update)?)));
    group_types.chain(named).max_by_key(|(_, version)| *version)
}

fn is_release_upgrade(update: &FeatureUpdateKey) -> bool {
    KAFKA_METADATA_LEVELS.into_iter().any(|level| is_upgrade(update, KAFKA_METADATA_VERSION, level))
}

/// If the update enables a type of group, returns the metadata version that the type needs.
fn group_type_version(update: &FeatureUpdateKey) -> Option<MetadataVersion> {
    // Both share levels are enabled together. Level 1 is accepted because scripts for Kafka 4.1 to 4.3 request it.
    let is_share = (1..=2).any(|level| is_upgrade(update, SHARE_VERSION, level));
    let is_streams = is_upgrade(update, STREAMS_VERSION, 1);
    is_share.then_some(SHARE_GROUPS_VERSION).or(is_streams.then_some(STREAMS_GROUPS_VERSION))
}

fn is_upgrade(update: &FeatureUpdateKey, name: &str, level: i16) -> bool {
    update.feature == name && update.max_version_level == level && !is_downgrade(update)
}

/// v0 has only `allow_downgrade`, and later versions only `upgrade_type`.
fn is_downgrade(update: &FeatureUpdateKey) -> bool {
    update.allow_downgrade || update.upgrade_type != UPGRADE
}

fn reject(context: &Context, update: &FeatureUpdateKey, reason: &str) -> ApiError {
    let (feature, level, client_id) = (&update.feature, update.max_version_level, &*context.client_id);
    info!(feature, level, client_id, reason, "feature update rejected");
    let message = format!(
        "The update failed for all features since the following feature had an error: Invalid update version {level} for \
         feature {feature}. {reason}"
    );
    ApiError::new(ErrorCode::INVALID_UPDATE_VERSION, message)
}

/// Returns the reason for rejecting an update, or `None` if this node can accept it.
fn rejection_reason(update: &FeatureUpdateKey, features: &[Feature], node_id: i32) -> Option<String> {
    let level = update.max_version_level;
    if !UPGRADE_TYPES.contains(&update.upgrade_type) {
        return Some("The controller does not support the given upgrade type.".into());
    }
    if level < 0 {
        return Some("A feature version cannot be less than 0.".into());
    }
    let Some(known) = features.iter().find(|feature| feature.name == update.feature) else {
        return Some(match level {
            0 => format!("Feature {} not found.", update.feature),
            _ => format!("Local controller {node_id} does not support this feature."),
        });
    };
    let (min, max) = (known.levels.start(), known.levels.end());
    if !known.levels.contains(&level) {
        return Some(format!("Local controller {node_id} only supports versions {min}-{max}"));
    }
    if known.name != OTTLA_METADATA_VERSION {
        let is_accepted = level == known.level || group_type_version(update).is_some() || is_release_upgrade(update);
        return (!is_accepted).then(|| format!("This release only supports level {}.", known.level));
    }
    if level < known.level {
        return Some(format!(
            "Level {} is finalized and cannot be lowered. To return to an earlier release, restore all data \
             directories from a backup that was taken before the upgrade was finalized.",
            known.level
        ));
    }
    (level > known.level && is_downgrade(update)).then(|| "Can't downgrade to a newer version.".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validation_errors_have_kafkas_precedence() {
        let reason_for = |feature: &str, max_version_level, upgrade_type| {
            let update =
                FeatureUpdateKey { feature: feature.into(), max_version_level, upgrade_type, ..Default::default() };
            rejection_reason(&update, &features(MetadataVersion::V2), 7).unwrap_or_default()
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
        assert_eq!(metadata(0), "Local controller 7 only supports versions 7-33");
        assert_eq!(metadata(29), "This release only supports level 30.");
        assert_eq!(metadata(30), "");
        let ottla = |level, upgrade_type| reason_for(OTTLA_METADATA_VERSION, level, upgrade_type);
        assert!(ottla(1, 3).contains("Level 2 is finalized") && ottla(1, 1) == ottla(1, 3));
        assert_eq!(ottla(3, 2), "Can't downgrade to a newer version.");
        assert_eq!((ottla(2, 2), ottla(3, 1)), Default::default());
    }

    fn upgrade(feature: &str, max_version_level: i16) -> FeatureUpdateKey {
        FeatureUpdateKey { feature: feature.into(), max_version_level, upgrade_type: UPGRADE, ..Default::default() }
    }

    #[test]
    fn share_version_can_be_raised_to_either_level_but_not_lowered() {
        let reason = |update, finalized| rejection_reason(&update, &features(finalized), 7).unwrap_or_default();
        for finalized in [MetadataVersion::V2, MetadataVersion::V3] {
            let reasons = [1, 2, 3].map(|level| reason(upgrade(SHARE_VERSION, level), finalized));
            assert_eq!(reasons, ["", "", "Local controller 7 only supports versions 0-2"]);
        }
        let downgrade = FeatureUpdateKey { upgrade_type: 2, ..upgrade(SHARE_VERSION, 1) };
        assert_eq!(reason(downgrade, MetadataVersion::V3), "This release only supports level 2.");
    }

    #[test]
    fn enabling_share_groups_outranks_a_lower_metadata_version_in_the_same_request() {
        let target = |updates: &[FeatureUpdateKey]| target_version(updates).map(|(_, version)| version);
        let current = upgrade(OTTLA_METADATA_VERSION, 2);
        assert_eq!(target(std::slice::from_ref(&current)), Some(MetadataVersion::V2));
        assert_eq!(target(&[current, upgrade(SHARE_VERSION, 2)]), Some(SHARE_GROUPS_VERSION));
        assert_eq!(target(&[upgrade(STREAMS_VERSION, 1)]), Some(STREAMS_GROUPS_VERSION));
        assert_eq!(target(&[upgrade("group.version", 1)]), None);
    }
}
