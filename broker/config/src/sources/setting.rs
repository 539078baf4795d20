//! The raw value of a setting, where it was set, and likely mistakes in it.

use std::fmt;
use std::path::PathBuf;

const TYPOGRAPHIC_QUOTES: [char; 9] = ['“', '”', '„', '‟', '‘', '’', '‚', '«', '»'];
/// No-break spaces and zero-width characters.
const INVISIBLE: [char; 9] =
    ['\0', '\u{a0}', '\u{2007}', '\u{202f}', '\u{200b}', '\u{200c}', '\u{200d}', '\u{2060}', '\u{feff}'];

/// Where a value was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    CommandLine,
    Environment(String),
    File(PathBuf, usize),
    /// Not set by the user: `node.id` was derived from the configured list of cluster nodes.
    NodeList,
    /// Not set by the user: implied by the key store file at this path, which a Kafka container image would use by
    /// convention.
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
pub struct Setting {
    pub value: String,
    pub origin: Origin,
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
    pub fn new(value: &str, origin: Origin) -> Setting {
        let trimmed = value.trim_matches(|c| c <= ' ');
        Setting { value: if trimmed.is_empty() { value } else { trimmed }.into(), origin }
    }

    /// Whether the value contains an unexpanded placeholder such as `${KAFKA_PASSWORD}`. This matters for passwords,
    /// because the literal placeholder text would be easy to guess.
    pub(crate) fn has_placeholder(&self) -> bool {
        self.placeholders().next().is_some()
    }

    /// Returns the text between the braces of each `${...}` placeholder in the value.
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
        // `${env:NAME}` is a config provider reference, whereas `${NAME}` and `${NAME:-default}` are shell syntax.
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
