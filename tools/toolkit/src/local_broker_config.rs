//! Access to the local broker's configuration, for the tools that prepare its files.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// Resolves a broker's effective settings from an optional config file and the other config sources, in order of
/// precedence. The binary supplies this function, because this crate does not know the broker's config sources.
pub type BrokerSettingsLoader = fn(Option<PathBuf>) -> Result<BTreeMap<String, String>, String>;
