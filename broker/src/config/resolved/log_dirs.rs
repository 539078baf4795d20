//! The log directories: which ones there are, which one holds the metadata log, and which ones are cordoned.

use std::path::{Path, PathBuf};

use super::typed_reader::TypedReader;

pub(in crate::config) const CORDONED_KEY: &str = "cordoned.log.dirs";
/// The value of `cordoned.log.dirs` that cordons every directory.
const ALL: &str = "*";

/// The settings of the log directories.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogDirsConfig {
    /// The directories that hold partitions, in the configured order.
    pub(crate) paths: Vec<PathBuf>,
    /// The entries of `cordoned.log.dirs`.
    cordoned: Vec<String>,
}

impl LogDirsConfig {
    /// Whether `path` is cordoned, so that it gets no new replicas (KIP-1066).
    pub(crate) fn is_cordoned(&self, path: &Path) -> bool {
        self.cordoned.iter().any(|entry| entry == ALL || absolute(Path::new(entry)) == absolute(path))
    }

    /// Checks `cordoned.log.dirs` against the directories, and returns Kafka's message if it is invalid.
    ///
    /// A stored dynamic value is not checked at startup, because it outlives the removal of the directory that it names.
    pub(in crate::config) fn cordon_problem(&self) -> Option<String> {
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
pub(crate) fn absolute(path: &Path) -> PathBuf {
    // This fails only for an empty path, which is never a log directory.
    std::path::absolute(path).map_or_else(|_| path.to_owned(), |path| path.components().collect())
}

impl TypedReader<'_> {
    pub(super) fn log_dirs(&self, data_dir: &Path) -> LogDirsConfig {
        let cordoned = self.0.list(CORDONED_KEY).into_iter().filter(|entry| !entry.is_empty()).collect();
        LogDirsConfig { paths: vec![data_dir.to_owned()], cordoned }
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{BrokerConfig, ConfigInput, ConfigSource};

    fn load_error(set: &[&str]) -> String {
        let set = set.iter().map(|text| text.to_string()).collect();
        ConfigSource::load(&ConfigInput { set, ..Default::default() }).map(drop).unwrap_err().to_string()
    }

    #[test]
    fn a_broker_is_cordoned_if_all_its_directories_are() {
        for (cordoned, expected) in [("", false), ("*", true), ("/a/", true)] {
            let config = BrokerConfig::for_tests(&["log.dirs=/a", &format!("cordoned.log.dirs={cordoned}")]);
            assert_eq!(config.is_cordoned(), expected, "{cordoned}");
        }
        assert!(load_error(&["log.dirs=/a", "cordoned.log.dirs=/c"]).contains("Missing entries : /c"));
        assert!(load_error(&["log.dirs=/a", "cordoned.log.dirs=/a,*"]).contains("must not contain other values"));
    }
}
