//! The static configuration and the origin of each setting. `load.rs` loads it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use raft::MemberAddress;
use security::JaasModule;

use super::accounts::Accounts;
use super::initial_topics::InitialTopic;
use super::membership::UnlistedEndpoint;
use super::roles::NodeMode;

const TYPOGRAPHIC_QUOTES: [char; 9] = ['“', '”', '„', '‟', '‘', '’', '‚', '«', '»'];
/// No-break spaces and zero-width characters.
const INVISIBLE: [char; 9] =
    ['\0', '\u{a0}', '\u{2007}', '\u{202f}', '\u{200b}', '\u{200c}', '\u{200d}', '\u{2060}', '\u{feff}'];

/// Where a value was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    CommandLine,
    Environment(String),
    File(PathBuf, usize),
    /// Derived from the cluster's node list.
    NodeList,
    /// Implied by an image's convention, because this file exists.
    ImageConvention(PathBuf),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::CommandLine => f.write_str("--set"),
            Origin::Environment(variable) => write!(f, "environment variable {variable}"),
            Origin::File(path, line) => write!(f, "{} line {line}", path.display()),
            Origin::NodeList => f.write_str("derived from the node list"),
            Origin::ImageConvention(path) => write!(f, "because {} exists", path.display()),
        }
    }
}

/// The raw value of a setting and its origin.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) value: String,
    pub(crate) origin: Origin,
}

impl fmt::Debug for Setting {
    /// Omits the value, which may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({})", self.origin)
    }
}

impl Setting {
    /// Trims whitespace and control characters, as Kafka does. A value that consists only of such characters is kept,
    /// because it may be a separator.
    pub(crate) fn new(value: &str, origin: Origin) -> Setting {
        let trimmed = value.trim_matches(|c| c <= ' ');
        Setting { value: if trimmed.is_empty() { value } else { trimmed }.into(), origin }
    }

    /// Whether the value has a placeholder such as `${KAFKA_PASSWORD}`. Taken literally, it would be a well-known password.
    pub(super) fn has_placeholder(&self) -> bool {
        self.placeholders().next().is_some()
    }

    /// The text inside each placeholder.
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &str> {
        let is_variable = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_';
        let names = self.value.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
        names.filter(move |name| name.len() > 2 && (name.contains(':') || name.chars().all(is_variable)))
    }

    /// Returns a warning if the key or value contains a likely mistake. As in Kafka, the value is still used
    /// literally.
    pub(crate) fn likely_mistake(&self, key: &str) -> Option<String> {
        let Setting { value, origin } = self;
        let is_quoted = |quote: char| value.len() > 1 && value.starts_with(quote) && value.ends_with(quote);
        // `${env:NAME}` is for a config provider; `${NAME}` and `${NAME:-default}` are not.
        let is_for_shell =
            |rest: &str| rest.split('}').next().is_some_and(|name| !name.contains(':') || name.contains(":-"));
        let mistake = if value.contains(TYPOGRAPHIC_QUOTES) {
            "typographic quotes, which are treated as part of its value"
        } else if is_quoted('"') || is_quoted('\'') {
            "quotes around its value, which are treated as part of it"
        } else if value.contains(INVISIBLE) || key.contains(INVISIBLE) {
            "a no-break space or another invisible character"
        } else if value.contains(" #") {
            "a # after a space, which is part of its value and does not start a comment"
        } else if key.starts_with("log.dir") && (value.starts_with("~/") || value.split("${").skip(1).any(is_for_shell))
        {
            "a ~ or ${...}, which is not expanded and becomes part of the directory name"
        } else {
            return None;
        };
        Some(format!("{} ({origin}) has {mistake}; correct it if that is not intended", strip_invisible(key)))
    }
}

/// Removes whitespace and invisible characters, which no key contains.
pub(crate) fn strip_invisible(key: &str) -> String {
    key.replace(|c| c <= ' ' || INVISIBLE.contains(&c), "")
}

/// The static settings, which never change while the broker runs. Dynamic settings are in the cluster metadata, and
/// [`ConfigSource::resolve`] combines the two.
#[derive(Clone, Debug, Default)]
pub struct ConfigSource {
    /// Settings of known keys, each with a valid value.
    pub(super) settings: BTreeMap<&'static str, Setting>,
    /// Settings under `listener.name.`. Only the security keys take effect; other keys always apply to all listeners.
    pub(super) listener_settings: BTreeMap<String, Setting>,
    pub(super) mode: NodeMode,
    /// This node's entry in the controller list, and its machine's host name. Both are empty on a single node.
    pub(super) own_node: Option<MemberAddress>,
    pub(super) hostname: String,
    /// The quorum listener of a member that is not in the controller list.
    pub(super) unlisted: Option<UnlistedEndpoint>,
    /// The accounts defined in the configuration.
    pub(super) accounts: Accounts,
    /// The entries of the JAAS file.
    pub(super) jaas_entries: Arc<BTreeMap<String, Vec<JaasModule>>>,
    /// Unknown names. They appear in DescribeConfigs and have no other effect.
    pub(super) unknown_keys: BTreeSet<String>,
    /// The topics listed in `create.topics`.
    pub(crate) initial_topics: Vec<InitialTopic>,
    /// The cgroup memory limit, if any.
    pub(crate) cgroup_bytes: Option<u64>,
    /// Whether this member authenticates other nodes only by address. Set at startup, for DescribeConfigs.
    pub(crate) checks_node_addresses: bool,
}

impl ConfigSource {
    pub(crate) fn get(&self, name: &str) -> Option<&Setting> {
        self.settings.get(name)
    }

    /// Formats `name` for a message, with its origin if it is set.
    pub(crate) fn name_with_origin(&self, name: &str) -> String {
        match self.get(name) {
            Some(setting) => format!("{name} ({})", setting.origin),
            None => name.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn likely_mistakes_are_reported_with_key_and_origin() {
        let likely_mistake =
            |key: &str, value: &str| Setting::new(value, Origin::File("f".into(), 3)).likely_mistake(key);
        for (key, value, expected) in [
            ("log.dirs", "“/data”", "log.dirs (f line 3) has typographic quotes"),
            ("log.dirs", "\"/data\"", "log.dirs (f line 3) has quotes around"),
            ("log.dirs", "/data # here", "log.dirs (f line 3) has a # after a space"),
            ("log.dirs", "~/data", "log.dirs (f line 3) has a ~ or ${...}"),
            ("log.dirs", "${HOME}/data", "log.dirs (f line 3) has a ~ or ${...}"),
            ("log.dirs", "/a\u{a0}b", "log.dirs (f line 3) has a no-break space"),
            ("num.partitions\u{a0}", "3", "num.partitions (f line 3) has a no-break space"),
        ] {
            let warning = likely_mistake(key, value).unwrap_or_default();
            assert!(warning.starts_with(expected), "{key}={value}: {warning}");
        }
        let jaas = "org.example.PlainLoginModule required username=\"a\" password=\"b\";";
        for value in ["/data", " a b\t", "3\0", "\"", "", jaas] {
            assert_eq!(likely_mistake("key", value), None, "{value:?}");
        }
        assert_eq!(strip_invisible("\u{a0}\0a.b_c-d\u{feff}"), "a.b_c-d");
    }

    #[test]
    fn unresolved_placeholders_are_detected() {
        let has_placeholder = |value: &str| Setting::new(value, Origin::CommandLine).has_placeholder();
        for value in ["${file:/run/secrets/kafka:password}", "user_a=\"${KAFKA_PASSWORD}\"", "${a}${env:B}"] {
            assert!(has_placeholder(value), "{value}");
        }
        for value in ["a$b{c}", "x${y", "x${y}z", "${}", "RULE:^CN=(.*?),.*$/$1/"] {
            assert!(!has_placeholder(value), "{value}");
        }
    }
}
