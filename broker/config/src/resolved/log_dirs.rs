//! The log directories: which ones there are, which one holds the metadata log, and which ones are cordoned.

use std::path::{Path, PathBuf};

use raft::METADATA_DIR;

use super::typed_reader::TypedReader;
use crate::sources::static_config::ConfigSource;

pub(crate) const CORDONED_KEY: &str = "cordoned.log.dirs";
/// The value of `cordoned.log.dirs` that cordons every directory.
const ALL: &str = "*";

/// The settings of the log directories.
#[derive(Clone, Debug, Default)]
pub struct LogDirsConfig {
    /// The directories that hold partitions, in the configured order.
    pub paths: Vec<PathBuf>,
    /// The directory of the metadata log and the node's other files. It need not be one of `paths`.
    pub metadata_dir: PathBuf,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`; `None` means no limit.
    pub move_bytes_per_second: Option<u64>,
    /// The entries of `cordoned.log.dirs`.
    cordoned: Vec<String>,
}

impl LogDirsConfig {
    /// Whether `path` is cordoned, so that it gets no new replicas (KIP-1066).
    pub fn is_cordoned(&self, path: &Path) -> bool {
        self.cordoned.iter().any(|entry| entry == ALL || absolute(Path::new(entry)) == absolute(path))
    }

    /// Checks `cordoned.log.dirs` against the directories, and returns Kafka's message if it is invalid.
    ///
    /// A stored dynamic value is not checked at startup, because it outlives the removal of the directory that it names.
    pub(crate) fn cordon_problem(&self) -> Option<String> {
        if self.cordoned.iter().any(|entry| entry == ALL) {
            return (self.cordoned.len() > 1)
                .then(|| format!("When {CORDONED_KEY} is set to {ALL}, it must not contain other values"));
        }
        let is_listed = |entry: &&str| self.paths.iter().any(|path| absolute(path) == absolute(Path::new(entry)));
        let missing: Vec<&str> = self.cordoned.iter().map(String::as_str).filter(|entry| !is_listed(entry)).collect();
        (!missing.is_empty()).then(|| {
            let missing = missing.join(", ");
            format!("All entries in {CORDONED_KEY} must be present in log.dirs or log.dir. Missing entries : {missing}")
        })
    }
}

/// Returns the form of a directory's path that requests and responses use.
pub fn absolute(path: &Path) -> PathBuf {
    // This fails only for an empty path, which is never a log directory.
    std::path::absolute(path).map_or_else(|_| path.to_owned(), |path| path.components().collect())
}

impl ConfigSource {
    /// Looks for a log directory that was imported from Kafka. It stands for Ottla's data directory within it, also without
    /// `ottla.import.kafka`. This is not repeated when the configuration is rebuilt, because a failed disk must not change it.
    pub fn follow_imports(&mut self) {
        self.imported_dir = self.listed_dirs().iter().find_map(|dir| kafka_import::imported_data_dir(dir));
    }

    /// The entries of `log.dirs`, as they were written.
    pub fn listed_dirs(&self) -> Vec<PathBuf> {
        let listed = self.startup_value(if self.get("log.dirs").is_some() { "log.dirs" } else { "log.dir" });
        listed.split(',').map(str::trim).filter(|dir| !dir.is_empty()).map(PathBuf::from).collect()
    }

    fn real_dir(&self, dir: PathBuf) -> PathBuf {
        let imported = self.imported_dir.as_ref();
        let is_within =
            |imported: &&PathBuf| imported.ancestors().nth(2).is_some_and(|outer| absolute(outer) == absolute(&dir));
        imported.filter(is_within).cloned().unwrap_or(dir)
    }
}

impl TypedReader<'_> {
    pub(super) fn log_dirs(&self) -> Result<LogDirsConfig, String> {
        let key = if self.0.value("log.dirs").is_some() { "log.dirs" } else { "log.dir" };
        let entries = |key| self.list(key).into_iter().filter(|entry| !entry.is_empty());
        let mut paths = Vec::new();
        for path in entries(key).map(|entry| self.0.source().real_dir(entry.into())) {
            // Earlier releases ignored a repeated entry.
            if !paths.contains(&path) {
                paths.push(path);
            }
        }
        if paths.is_empty() {
            return Err(format!("{} is empty; list at least one directory", self.0.source().name_with_origin(key)));
        }
        Ok(LogDirsConfig {
            metadata_dir: self.metadata_dir(&paths),
            paths,
            move_bytes_per_second: self.unsigned_if_set("replica.alter.log.dirs.io.max.bytes.per.second"),
            cordoned: entries(CORDONED_KEY).collect(),
        })
    }

    /// Returns the directory that has the metadata log. A new node uses `metadata.log.dir`, or else the first of `paths`.
    fn metadata_dir(&self, paths: &[PathBuf]) -> PathBuf {
        let configured = self.text("metadata.log.dir").filter(|dir| !dir.is_empty());
        let configured = configured.map(|dir| self.0.source().real_dir(dir.into()));
        let as_listed =
            |dir: PathBuf| paths.iter().find(|path| absolute(path) == absolute(&dir)).cloned().unwrap_or(dir);
        let for_new_node = configured.map_or_else(|| paths[0].clone(), as_listed);
        if paths == [for_new_node.as_path()] {
            return for_new_node;
        }
        // Earlier releases ignored `metadata.log.dir`, so a log that is already in a log directory takes precedence.
        let search = || paths.iter().find(|dir| dir.join(METADATA_DIR).exists()).cloned().unwrap_or(for_new_node);
        self.0.source().metadata_dir.get_or_init(search).clone()
    }
}

#[cfg(test)]
mod tests {
    use crate::{BrokerConfig, ConfigInput, ConfigSource};

    fn load_error(set: &[&str]) -> String {
        let set = set.iter().map(|text| text.to_string()).collect();
        ConfigSource::load(&ConfigInput { set, ..Default::default() }).map(drop).unwrap_err().to_string()
    }

    #[test]
    fn metadata_log_is_found_in_any_directory() {
        let root = tempfile::tempdir().unwrap();
        let [a, b, c] = ["a", "b", "c"].map(|name| root.path().join(name));
        let dirs = format!("log.dirs={},{},{0},", a.display(), b.display());
        let separate = format!("metadata.log.dir={}", c.display());
        assert_eq!(BrokerConfig::for_tests(&[&dirs]).log_dirs.paths, [a.clone(), b.clone()]);
        assert_eq!(*BrokerConfig::for_tests(&[&dirs]).data_dir(), a);
        assert_eq!(*BrokerConfig::for_tests(&[&dirs, &separate]).data_dir(), c);
        std::fs::create_dir_all(b.join(raft::METADATA_DIR)).unwrap();
        assert_eq!(*BrokerConfig::for_tests(&[&dirs]).data_dir(), b);
        assert_eq!(*BrokerConfig::for_tests(&[&dirs, &separate]).data_dir(), b);
        assert!(load_error(&["log.dirs=,"]).contains("list at least one directory"));
    }

    #[test]
    fn a_broker_is_cordoned_if_all_its_directories_are() {
        for (cordoned, expected) in [("", false), ("*", true), ("/a", false), ("/b,/a/", true)] {
            let config = BrokerConfig::for_tests(&["log.dirs=/a,/b", &format!("cordoned.log.dirs={cordoned}")]);
            assert_eq!(config.is_cordoned(), expected, "{cordoned}");
        }
        assert!(load_error(&["log.dirs=/a", "cordoned.log.dirs=/c"]).contains("Missing entries : /c"));
        assert!(load_error(&["log.dirs=/a", "cordoned.log.dirs=/a,*"]).contains("must not contain other values"));
    }
}
