//! The feature levels of Apache Kafka releases, for the `version-mapping` and `feature-dependencies` subcommands of
//! `kafka-features` and `kafka-storage`.

use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::flags::ParsedArgs;

pub(super) const METADATA_VERSION: &str = "metadata.version";
/// The level of the first entry in [`METADATA_VERSIONS`].
const FIRST_LEVEL: i16 = 7;
/// The `metadata.version` level of the latest stable Kafka release.
pub(super) const LATEST_STABLE_LEVEL: i16 = 33;
/// The names of consecutive `metadata.version` levels.
const METADATA_VERSIONS: [&str; 28] = [
    "3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2", "3.7-IV0", "3.7-IV1",
    "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0",
    "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0", "4.4-IV0", "4.4-IV1", "4.4-IV2", "4.5-IV0",
];

/// A feature other than `metadata.version`.
pub(super) struct Feature {
    pub(super) name: &'static str,
    /// For each level from 1 on, the first `metadata.version` at which a new cluster has at least that level.
    default_from: &'static [i16],
    /// The minimum `metadata.version` level that this feature's highest level requires, if any.
    required_metadata_level: Option<i16>,
}

const fn feature(name: &'static str, default_from: &'static [i16]) -> Feature {
    Feature { name, default_from, required_metadata_level: None }
}

/// The features, in the order in which Kafka's tools print them.
pub(super) const FEATURES: [Feature; 6] = [
    feature("kraft.version", &[21]),
    feature("transaction.version", &[24, 24]),
    feature("group.version", &[22]),
    Feature { required_metadata_level: Some(23), ..feature("eligible.leader.replicas.version", &[26]) },
    feature("share.version", &[28, 31]),
    feature("streams.version", &[29]),
];

impl Feature {
    /// Returns the default level for a new cluster with this `metadata.version`.
    pub(super) fn default_level(&self, metadata_level: i16) -> i16 {
        self.default_from.iter().map(|first| i16::from(metadata_level >= *first)).sum()
    }

    fn max_level(&self) -> i16 {
        self.default_level(i16::MAX)
    }

    /// Fails if the feature has no such level.
    pub(super) fn check(&self, level: i16) -> Result<(), Failure> {
        match (0..=self.max_level()).contains(&level) {
            true => Ok(()),
            false => Err(Failure::Input(format!("No feature:{} with feature level {level}", self.name))),
        }
    }
}

/// The name of a level of metadata.version.
pub(super) fn metadata_name(level: i16) -> Option<&'static str> {
    METADATA_VERSIONS.get(usize::try_from(level.checked_sub(FIRST_LEVEL)?).ok()?).copied()
}

/// Returns the level of an exact version such as `4.3-IV0`, or the last level of a release such as `4.3` or `4.3.1`.
///
/// # Errors
/// Fails if the release is unknown. The message lists the versions up to `max_listed_level`.
pub(super) fn metadata_level(release: &str, max_listed_level: i16) -> Result<i16, Failure> {
    let levels = || (FIRST_LEVEL..).zip(METADATA_VERSIONS);
    let exact = levels().find(|(_, name)| *name == release);
    let found = exact.or_else(|| {
        let mut numbers = release.split('.');
        let minor = format!("{}.{}-", numbers.next()?, numbers.next()?);
        numbers.all(|number| number.parse::<u16>().is_ok()).then_some(())?;
        levels().filter(|(level, name)| *level <= LATEST_STABLE_LEVEL && name.starts_with(&minor)).last()
    });
    found.map(|(level, _)| level).ok_or_else(|| {
        let known = levels().filter(|(level, _)| *level <= max_listed_level).map(|(_, name)| name);
        let known = known.collect::<Vec<_>>().join(", ");
        Failure::Input(format!("Unknown metadata.version '{release}'. Supported metadata.version are: {known}"))
    })
}

/// The highest known `metadata.version` level, including unreleased Kafka versions.
pub(super) const HIGHEST_KNOWN_LEVEL: i16 = FIRST_LEVEL + METADATA_VERSIONS.len() as i16 - 1;

/// Parses `name=level`.
pub(super) fn parse_name_and_level(text: &str) -> Result<(String, i16), Failure> {
    let invalid = |reason: String| Failure::Input(format!("Can't parse feature=level string {text}: {reason}"));
    let (name, level) = text.split_once('=').ok_or_else(|| invalid("equals sign not found.".into()))?;
    let level = level.trim();
    let parsed = level.parse().map_err(|_| invalid(format!("unable to parse {level} as a short.")))?;
    Ok((name.trim().into(), parsed))
}

/// Runs the `version-mapping` subcommand.
pub(super) fn print_mapping(parsed: &ParsedArgs) -> Outcome {
    let latest = || metadata_name(LATEST_STABLE_LEVEL).unwrap_or_default();
    let release = parsed.value("release-version")?.unwrap_or_else(latest);
    let level = metadata_level(release, HIGHEST_KNOWN_LEVEL)?;
    let line = |feature: &Feature| format!("{}={}\n", feature.name, feature.default_level(level));
    print_text(&format!("{METADATA_VERSION}={level} ({release})\n{}", FEATURES.iter().map(line).collect::<String>()))
}

/// Runs the `feature-dependencies` subcommand.
pub(super) fn print_dependencies(parsed: &ParsedArgs) -> Outcome {
    if !parsed.has("feature") {
        return Err(Failure::Usage("error: argument --feature is required".into()));
    }
    parsed.values("feature").try_for_each(|argument| print_text(&dependencies(argument)?))
}

fn dependencies(argument: &str) -> Result<String, Failure> {
    let (name, level) = parse_name_and_level(argument)?;
    if name == METADATA_VERSION {
        let unknown = || Failure::Input(format!("Unknown metadata.version {level}"));
        return Ok(format!("{name}={level} ({}) has no dependencies.\n", metadata_name(level).ok_or_else(unknown)?));
    }
    let unknown = || Failure::Input(format!("Unknown feature: {name}"));
    let feature = FEATURES.iter().find(|feature| feature.name == name).ok_or_else(unknown)?;
    feature.check(level)?;
    Ok(match feature.required_metadata_level.filter(|_| level == feature.max_level()) {
        None => format!("{name}={level} has no dependencies.\n"),
        Some(needed) => format!(
            "{name}={level} requires:\n    {METADATA_VERSION}={needed} ({})\n",
            metadata_name(needed).unwrap_or_default()
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_maps_to_its_last_metadata_level() {
        let level = |release| metadata_level(release, HIGHEST_KNOWN_LEVEL).map_err(|failure| failure.to_string());
        for (release, expected) in
            [("3.3", 7), ("3.7.9", 19), ("4.0-IV1", 23), ("4.3.1", 30), ("4.4", 33), ("4.5-IV0", 34)]
        {
            assert_eq!(level(release), Ok(expected), "{release}");
        }
        for release in ["4.5", "4", "4.", "4.0-IV9", "9.9", "", "4.3.x"] {
            assert!(
                level(release).unwrap_err().starts_with(&format!("Unknown metadata.version '{release}'.")),
                "{release}"
            );
        }
        assert_eq!(metadata_name(LATEST_STABLE_LEVEL), Some("4.4-IV2"));
        assert_eq!((metadata_name(FIRST_LEVEL - 1), metadata_name(HIGHEST_KNOWN_LEVEL + 1)), (None, None));
    }
}
