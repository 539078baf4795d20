//! `kafka-storage`: formats and inspects log directories before a broker starts. Formatting is optional, because the
//! broker formats a new directory itself.

mod format;
mod scram;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use kafka_import::real_dir;
use ordered::OrderBy;
use protocol::Uuid;
use toolkit::error::{Failure, Outcome};
use toolkit::local_broker_config::BrokerSettingsLoader;
use toolkit::properties::Properties;
use toolkit::terminal_output::print_text;

use super::flags::{Flag, ParsedArgs, switch, value};
use super::{release_features, subcommand};

/// The broker's default data directory.
const DEFAULT_LOG_DIR: &str = "ottla-data";
/// The identity file that a broker writes to each of its directories.
const META_PROPERTIES: &str = "meta.properties";
/// The maximum number of attempts to generate a UUID whose base64 form does not start with a hyphen. An attempt fails
/// with probability 1/64.
const UUID_ATTEMPTS: usize = 100;

pub(crate) const FLAGS: &[Flag] = &[
    value("config", "file", "Broker configuration file").with_aliases(&["c"]),
    value("cluster-id", "id", "format: the cluster ID").with_aliases(&["t"]),
    switch("ignore-formatted", "format: skip directories that are already formatted").with_aliases(&["g"]),
    switch("standalone", "format: this node creates the cluster as its only voter").with_aliases(&["s"]),
    switch("no-initial-controllers", "format: this node only joins a cluster, and never creates one")
        .with_aliases(&["N"]),
    value("initial-controllers", "list", "format: the initial controllers, each as id@host:port:directory-id")
        .with_aliases(&["I"]),
    value(
        "release-version",
        "release",
        "format: validated, but has no effect; version-mapping: the Kafka release to look up",
    )
    .with_aliases(&["r"]),
    value(
        "feature",
        "name=level",
        "format: validated, but has no effect; feature-dependencies: the feature to look up",
    )
    .with_aliases(&["f"]),
    value(
        "add-scram",
        "credential",
        "format: add a SCRAM user, such as SCRAM-SHA-512=[name=alice,password=secret]; can be repeated",
    )
    .with_aliases(&["S"]),
];

pub(crate) fn run(parsed: &ParsedArgs, settings: BrokerSettingsLoader) -> Outcome {
    match subcommand(parsed, &["info", "format", "version-mapping", "feature-dependencies", "random-uuid"])? {
        "random-uuid" => print_text(&format!("{}\n", random_uuid()?)),
        "format" => format::run(parsed, settings),
        "info" => info(&BrokerConfig::read(parsed, settings)?),
        "version-mapping" => release_features::print_mapping(parsed),
        _ => release_features::print_dependencies(parsed),
    }
}

pub(super) fn random_uuid() -> Result<Uuid, Failure> {
    for _ in 0..UUID_ATTEMPTS {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|error| Failure::Input(format!("failed to get random bytes: {error}")))?;
        if let Some(id) = Uuid::from_random(bytes) {
            return Ok(id);
        }
    }
    Err(Failure::Input("failed to generate a valid ID: the system's random number generator is faulty".into()))
}

fn required_flag<'a>(parsed: &'a ParsedArgs, flag: &'a str, letter: char) -> Result<&'a str, Failure> {
    parsed.value(flag)?.ok_or_else(|| Failure::Usage(format!("error: argument --{flag}/-{letter} is required")))
}

/// The effective broker settings for the `--config` file. Environment variables override the file.
struct BrokerConfig(BTreeMap<String, String>);

impl BrokerConfig {
    fn read(parsed: &ParsedArgs, settings: BrokerSettingsLoader) -> Result<BrokerConfig, Failure> {
        settings(Some(required_flag(parsed, "config", 'c')?.into())).map(BrokerConfig).map_err(Failure::Input)
    }

    /// Returns a setting's trimmed value, or `None` if it is missing or blank.
    fn text(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Chooses as the broker does, which prefers a directory that already has the metadata log.
    fn metadata_dir(&self) -> Option<PathBuf> {
        let existing = self.data_dirs().into_iter().find(|dir| dir.join(raft::METADATA_DIR).exists());
        existing.or(self.text("metadata.log.dir").map(real_dir)).or_else(|| self.data_dirs().into_iter().next())
    }

    fn data_dirs(&self) -> Vec<PathBuf> {
        let dirs = self.text("log.dirs").or(self.text("log.dir")).unwrap_or(DEFAULT_LOG_DIR);
        dirs.split(',').map(str::trim).filter(|dir| !dir.is_empty()).map(real_dir).collect()
    }

    /// Returns the data and metadata directories, sorted and deduplicated.
    fn dirs(&self) -> Vec<PathBuf> {
        let mut dirs = self.data_dirs();
        dirs.extend(self.metadata_dir());
        dirs.order();
        dirs.dedup();
        dirs
    }
}

/// The contents of `meta.properties`.
struct MetaProperties {
    cluster_id: Option<String>,
    node_id: Option<String>,
    directory_id: Option<String>,
    version: String,
}

impl MetaProperties {
    fn read(dir: &Path) -> Result<Option<MetaProperties>, Failure> {
        let path = dir.join(META_PROPERTIES);
        if !path.exists() {
            return Ok(None);
        }
        let mut properties = Properties::load(Some(&path.to_string_lossy()))?;
        Ok(Some(MetaProperties {
            cluster_id: properties.take("cluster.id"),
            node_id: properties.take("node.id"),
            directory_id: properties.take("directory.id"),
            version: properties.take("version").unwrap_or_else(|| "0".into()),
        }))
    }

    fn summary(&self) -> String {
        let found =
            [("cluster.id", &self.cluster_id), ("directory.id", &self.directory_id), ("node.id", &self.node_id)];
        let found = found.iter().filter_map(|(key, value)| value.as_ref().map(|value| format!("{key}={value}, ")));
        format!("{{{}version={}}}", found.collect::<String>(), self.version)
    }
}

fn info(config: &BrokerConfig) -> Outcome {
    let dirs = config.dirs();
    let (mut found, mut problems) = (Vec::new(), Vec::new());
    let mut first: Option<MetaProperties> = None;
    for dir in &dirs {
        let shown = dir.display();
        if !dir.is_dir() {
            problems.push(format!("{shown} {}", if dir.exists() { "is not a directory" } else { "does not exist" }));
            continue;
        }
        found.push(shown.to_string());
        match (MetaProperties::read(dir)?, &first) {
            (None, _) => problems.push(format!("{shown} is not formatted.")),
            (Some(meta), None) => first = Some(meta),
            (Some(meta), Some(first)) if meta.cluster_id != first.cluster_id => {
                problems.push("Mismatched cluster IDs between storage directories.".into());
            }
            (Some(meta), Some(first)) if meta.node_id != first.node_id => {
                problems.push("Mismatched node IDs between storage directories.".into());
            }
            (Some(_), Some(_)) => {}
        }
    }
    let list = |lines: &[String]| lines.iter().map(|line| format!("  {line}\n")).collect::<String>();
    if !found.is_empty() {
        print_text(&format!("Found log director{}:\n{}\n", if found.len() == 1 { "y" } else { "ies" }, list(&found)))?;
    }
    if let Some(meta) = first {
        print_text(&format!("Found metadata: {}\n\n", meta.summary()))?;
    }
    if problems.is_empty() {
        return Ok(());
    }
    print_text(&format!("Found problem{}:\n{}\n", if problems.len() == 1 { "" } else { "s" }, list(&problems)))?;
    Err(Failure::AlreadyReported)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_22_characters_and_differ() {
        let (one, other) = (random_uuid().unwrap().to_string(), random_uuid().unwrap().to_string());
        assert!(one.len() == 22 && one != other && !one.starts_with('-'), "{one} {other}");
    }
}
