//! `kafka-features`: describes and changes feature levels.

use std::fmt::Write;

use ordered::OrderBy;
use toolkit::admin::features::{self, UpgradeType};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::flags::{Flag, ParsedArgs, switch, value};
use super::release_features::{self, FEATURES, HIGHEST_KNOWN_LEVEL, METADATA_VERSION};
use super::{BOOTSTRAP_CONTROLLER, cluster_endpoint, subcommand, to_java_failure};

pub(crate) const FLAGS: &[Flag] = &[
    value("bootstrap-server", "host:port", "Comma-separated list of brokers to connect to"),
    BOOTSTRAP_CONTROLLER,
    value("command-config", "file", "Client properties file"),
    value("node-id", "n", "describe: ID of the node to query"),
    value("feature", "name=level", "upgrade, downgrade, disable, feature-dependencies: the feature; can be repeated"),
    value(
        "release-version",
        "release",
        "upgrade, downgrade, version-mapping: use the feature versions of this Kafka release",
    ),
    value("metadata", "release", "upgrade, downgrade: change only metadata.version"),
    switch("unsafe", "downgrade, disable: proceed even if metadata would be lost"),
    switch("dry-run", "upgrade, downgrade, disable: validate the change without applying it"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let commands = ["describe", "upgrade", "downgrade", "disable", "version-mapping", "feature-dependencies"];
    match subcommand(parsed, &commands)? {
        "version-mapping" => release_features::print_mapping(parsed),
        "feature-dependencies" => release_features::print_dependencies(parsed),
        "describe" => describe(parsed).await,
        command => update(parsed, command).await,
    }
}

async fn describe(parsed: &ParsedArgs) -> Outcome {
    let endpoint = cluster_endpoint(parsed).await?;
    let found = features::describe(&endpoint, parsed.number("node-id")?).await.map_err(to_java_failure)?;
    let mut supported = found.supported_features;
    supported.order_by(|a, b| a.name.cmp(&b.name));
    let epoch = match found.finalized_features_epoch {
        ..0 => "-".to_string(),
        epoch => epoch.to_string(),
    };
    let mut text = String::new();
    for feature in supported {
        let level = |level: i16| match release_features::metadata_name(level) {
            Some(name) if feature.name == METADATA_VERSION => name.to_string(),
            None if feature.name == METADATA_VERSION => format!("UNKNOWN [{level}]"),
            _ => level.to_string(),
        };
        let finalized = found.finalized_features.iter().find(|found| found.name == feature.name);
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "Feature: {:<42}SupportedMinVersion: {:<17}SupportedMaxVersion: {:<17}FinalizedVersionLevel: {:<17}Epoch: {epoch}",
            feature.name,
            level(feature.min_version),
            level(feature.max_version),
            level(finalized.map_or(0, |found| found.max_version_level)),
        );
    }
    print_text(&text)
}

/// Updates the feature levels and prints the result for each feature.
async fn update(parsed: &ParsedArgs, command: &str) -> Outcome {
    let upgrade_type = match command {
        "upgrade" => UpgradeType::Upgrade,
        _ if parsed.has("unsafe") => UpgradeType::UnsafeDowngrade,
        _ => UpgradeType::SafeDowngrade,
    };
    let mut levels = if command == "disable" { levels_to_disable(parsed)? } else { levels(parsed, upgrade_type)? };
    if levels.is_empty() {
        return Err(Failure::Input(format!("You must specify at least one feature to {command}")));
    }
    if let Some((_, level)) = levels.iter().find(|(_, level)| upgrade_type == UpgradeType::Upgrade && *level < 1) {
        return Err(Failure::Input(format!(
            "The upgradeType flag should be set to SAFE_DOWNGRADE or UNSAFE_DOWNGRADE when the provided \
             maxVersionLevel:{level} is < 1."
        )));
    }
    levels.order();
    let dry_run = parsed.has("dry-run");
    let endpoint = cluster_endpoint(parsed).await?;
    let updated = features::update(&endpoint, &levels, upgrade_type, dry_run).await;
    let updated = updated.map_err(|error| match error.code() {
        Some(_) => error.kafka_message(),
        None => Failure::Client(error).with_remedy(),
    });
    for (name, level) in &levels {
        let to = if command == "disable" { String::new() } else { format!(" to {level}") };
        print_text(&match (&updated, dry_run) {
            (Ok(()), true) => format!("{name} can be {command}d{to}.\n"),
            (Ok(()), false) => format!("{name} was {command}d{to}.\n"),
            (Err(message), true) => format!("Can not {command} {name}{to}. {message}\n"),
            (Err(message), false) => format!("Could not {command} {name}{to}. {message}\n"),
        })?;
    }
    match updated {
        Ok(()) => Ok(()),
        Err(_) => Err(Failure::Input(format!("{} out of {} operation(s) failed.", levels.len(), levels.len()))),
    }
}

fn levels_to_disable(parsed: &ParsedArgs) -> Result<Vec<(String, i16)>, Failure> {
    let mut levels = Vec::new();
    parsed.values("feature").try_for_each(|name| add_level(&mut levels, name.into(), 0))?;
    Ok(levels)
}

fn levels(parsed: &ParsedArgs, upgrade_type: UpgradeType) -> Result<Vec<(String, i16)>, Failure> {
    let mut levels = Vec::new();
    if let Some(release) = parsed.value("release-version")? {
        if parsed.has("metadata") || parsed.has("feature") {
            return Err(Failure::Input("Can not specify `release-version` with other feature flags.".into()));
        }
        let metadata = release_features::metadata_level(release, HIGHEST_KNOWN_LEVEL)?;
        levels.push((METADATA_VERSION.to_string(), metadata));
        let all = FEATURES.iter().map(|feature| (feature.name.to_string(), feature.default_level(metadata)));
        // An upgrade skips the features whose target level is 0, because nothing can be upgraded to that level.
        levels.extend(all.filter(|(_, level)| upgrade_type != UpgradeType::Upgrade || *level > 0));
        return Ok(levels);
    }
    if let Some(release) = parsed.value("metadata")? {
        print_text(" `metadata` flag is deprecated and may be removed in a future release.\n")?;
        levels.push((METADATA_VERSION.to_string(), release_features::metadata_level(release, HIGHEST_KNOWN_LEVEL)?));
    }
    for feature in parsed.values("feature") {
        let (name, level) = release_features::parse_name_and_level(feature)?;
        add_level(&mut levels, name, level)?;
    }
    Ok(levels)
}

fn add_level(levels: &mut Vec<(String, i16)>, name: String, level: i16) -> Outcome {
    if levels.iter().any(|(known, _)| *known == name) {
        return Err(Failure::Input(format!("Feature {name} was specified more than once.")));
    }
    levels.push((name, level));
    Ok(())
}
