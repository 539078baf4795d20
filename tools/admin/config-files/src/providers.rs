//! Kafka's config providers (KIP-297, KIP-421): `${file:path:key}`, `${dir:path:file}` and `${env:NAME}` in settings.
//!
//! Only local configuration may be resolved. Resolving a value that arrived over the network would let a client read
//! the broker's files and environment. No error message contains a resolved value.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use regex_lite::Regex;

use crate::topic_config_values::list_items;
use crate::{properties, read_file, text_encoding};

/// The setting that lists the providers' names.
pub const PROVIDERS: &str = "config.providers";
const FILE_MAX_BYTES: u64 = 1 << 20;
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";
const CLASSES: &str = "FileConfigProvider, DirectoryConfigProvider and EnvVarConfigProvider";
/// The class that Strimzi used before Kafka had a provider for environment variables.
const STRIMZI_ENVIRONMENT: &str = "io.strimzi.kafka.EnvVarConfigProvider";
/// The names that providers are usually given. `${NAME:...}` with one of these names is an error if it cannot be
/// resolved, even if no provider is configured, instead of being left as literal text.
const CONVENTIONAL_NAMES: [&str; 4] = ["file", "dir", "directory", "env"];

enum Provider {
    File(AllowedPaths),
    Directory(AllowedPaths),
    Environment(Option<Regex>),
}

/// The canonical paths that a provider may read from; `None` allows all paths.
struct AllowedPaths(Option<Vec<PathBuf>>);

/// The providers that a configuration declares.
pub struct Providers<'a> {
    by_name: BTreeMap<String, Provider>,
    environment: &'a [(String, String)],
    /// The names of the settings that configure the providers: `config.providers` and `config.providers.NAME.*`.
    pub keys: BTreeSet<String>,
}

/// A value whose references were replaced.
#[derive(Default)]
pub struct Resolved {
    /// The text after substitution.
    pub value: String,
    /// The first `${...}` reference whose value was empty or only whitespace. Callers reject that in security settings.
    pub blank_reference: Option<String>,
    /// The environment variables that were read.
    pub variables: Vec<String>,
}

impl<'a> Providers<'a> {
    /// Reads `config.providers` and `config.providers.NAME.*`.
    ///
    /// # Errors
    /// A provider without a class or with one that is not built in, and unknown or invalid parameters.
    pub fn new(settings: &BTreeMap<&str, &str>, environment: &'a [(String, String)]) -> Result<Providers<'a>, String> {
        let mut providers =
            Providers { by_name: BTreeMap::new(), environment, keys: ordered::set([PROVIDERS.to_owned()]) };
        for name in list_items(settings.get(PROVIDERS).unwrap_or(&"")) {
            let prefix = format!("{PROVIDERS}.{name}.");
            let provider_settings: BTreeMap<&str, &str> = settings
                .iter()
                .filter_map(|(key, value)| Some((key.strip_prefix(&prefix)?, value.trim())))
                .collect_map();
            let provider = Provider::new(&provider_settings).map_err(|problem| format!("{prefix}{problem}"))?;
            providers.keys.extend(provider_settings.keys().map(|key| format!("{prefix}{key}")));
            providers.by_name.insert(name.to_owned(), provider);
        }
        Ok(providers)
    }

    /// Replaces the references in `value`, or returns `None` if it has none. Substituted text is not resolved again.
    ///
    /// # Errors
    /// The first reference that cannot be resolved, with the reason.
    pub fn resolve(&self, value: &str) -> Result<Option<Resolved>, String> {
        let (mut resolved, mut rest) = (Resolved::default(), value);
        let mut has_references = false;
        while let Some((before, inside, after)) = next_braces(rest) {
            rest = after;
            resolved.value.push_str(before);
            let reference = format!("${{{inside}}}");
            let Some((name, location)) = inside.split_once(':').filter(|(name, _)| self.is_reference(name)) else {
                resolved.value.push_str(&reference);
                continue;
            };
            let provider = self.by_name.get(name).ok_or_else(|| {
                format!(
                    "references a config provider that is not configured: {PROVIDERS} does not list {name}; add \
                     it and set {PROVIDERS}.{name}.class"
                )
            })?;
            let (path, key) = location.split_once(':').unwrap_or(("", location));
            let text = provider
                .get(path, key, self.environment)
                .map_err(|problem| format!("contains {reference}, which cannot be resolved: {problem}"))?;
            if text_encoding::is_blank(&text) {
                resolved.blank_reference.get_or_insert(reference);
            }
            if matches!(provider, Provider::Environment(_)) {
                resolved.variables.push(key.to_owned());
            }
            resolved.value.push_str(&text);
            has_references = true;
        }
        resolved.value.push_str(rest);
        Ok(has_references.then_some(resolved))
    }

    /// Whether `name` refers to a provider. Other text in `${...}`, such as a shell's `${HOME:-/}` or part of a
    /// password, is left unchanged.
    fn is_reference(&self, name: &str) -> bool {
        let is_plain = name.len() > 1 && name.starts_with(|c: char| c.is_ascii_lowercase());
        let is_name = is_plain && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        self.by_name.contains_key(name) || CONVENTIONAL_NAMES.contains(&name) || (is_name && !self.by_name.is_empty())
    }
}

/// The text before, inside and after the first `${...}`.
fn next_braces(text: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = text.split_once("${")?;
    let (inside, after) = rest.split_once('}')?;
    Some((before, inside, after))
}

impl Provider {
    /// Creates a provider from its settings. The keys of `settings`, and the key at the start of an error message, omit
    /// the `config.providers.NAME.` prefix.
    fn new(settings: &BTreeMap<&str, &str>) -> Result<Provider, String> {
        let Some(class) = settings.get("class").copied().filter(|class| !class.is_empty()) else {
            return Err(format!(
                "class is not set; set it to one of {PACKAGE}{CLASSES}, or remove the provider and replace its \
                 ${{...}} references with values"
            ));
        };
        let (paths, pattern) = ("param.allowed.paths", "param.allowlist.pattern");
        let allowed =
            || AllowedPaths::new(settings.get(paths).unwrap_or(&"")).map_err(|reason| format!("{paths}: {reason}"));
        let short_name =
            if class == STRIMZI_ENVIRONMENT { Some("EnvVarConfigProvider") } else { class.strip_prefix(PACKAGE) };
        let (provider, parameter) = match short_name {
            Some("FileConfigProvider") => (Provider::File(allowed()?), paths),
            Some("DirectoryConfigProvider") => (Provider::Directory(allowed()?), paths),
            Some("EnvVarConfigProvider") => {
                // Compile the pattern without the anchors first, to reject one such as `a)|(b` that would break out of
                // `^(?:…)$`.
                let anchored = |text: &&str| Regex::new(text).and_then(|_| Regex::new(&format!("^(?:{text})$")));
                let allowlist = settings.get(pattern).map(anchored).transpose();
                (Provider::Environment(allowlist.map_err(|error| format!("{pattern}: {error}"))?), pattern)
            }
            _ => {
                return Err(format!(
                    "class: {class} is a Java plug-in, which cannot be loaded; use the built-in \
                     {PACKAGE}{CLASSES}, which read Secrets from mounted files or environment variables"
                ));
            }
        };
        // Reject unknown parameters: if a misspelt allowlist were ignored, the provider could read everything.
        match settings.keys().find(|key| !["class", parameter].contains(*key)) {
            Some(key) => Err(format!("{key} is not a known parameter; this provider accepts only {parameter}")),
            None => Ok(provider),
        }
    }

    fn get(&self, path: &str, key: &str, environment: &[(String, String)]) -> Result<String, String> {
        match self {
            Provider::File(allowed) => {
                let bytes = read_file(&allowed.check(path)?, FILE_MAX_BYTES)?;
                let property = properties::parse(&bytes)?.into_iter().rfind(|property| property.key == key);
                property.map(|property| property.value).ok_or_else(|| format!("the file has no key {key}"))
            }
            Provider::Directory(allowed) => {
                let directory = allowed.check(path)?;
                if key.contains('/') {
                    return Err("the key must name a file directly in the directory".into());
                }
                let content = text_encoding::decode(&read_file(&directory.join(key), FILE_MAX_BYTES)?)?;
                Ok(text_encoding::trim_trailing_blank_lines(&content).to_owned())
            }
            Provider::Environment(_) if !path.is_empty() => Err("this provider takes no path and no default".into()),
            Provider::Environment(Some(allowlist)) if !allowlist.is_match(key) => {
                Err("the variable does not match param.allowlist.pattern".into())
            }
            Provider::Environment(_) => {
                let variable = environment.iter().find(|(name, _)| name == key);
                variable.map(|(_, value)| value.clone()).ok_or_else(|| "the variable is not set".into())
            }
        }
    }
}

impl AllowedPaths {
    fn new(text: &str) -> Result<AllowedPaths, String> {
        if let Some(relative) = list_items(text).find(|path| !Path::new(path).is_absolute()) {
            return Err(format!("{relative} is not an absolute path"));
        }
        // Drop the allowed paths that do not exist. If none remains, nothing may be read.
        let existing = list_items(text).filter_map(|path| fs::canonicalize(path).ok());
        Ok(AllowedPaths((!text.is_empty()).then(|| existing.collect())))
    }

    /// Returns the path to open. Symlinks and `..` are resolved before the comparison, so neither can escape the
    /// allowed paths.
    fn check(&self, path: &str) -> Result<PathBuf, String> {
        if path.is_empty() {
            return Err("this provider requires a path and a key, as in ${NAME:path:key}".into());
        }
        let Some(allowed) = &self.0 else { return Ok(path.into()) };
        let path = fs::canonicalize(path).map_err(|error| error.to_string())?;
        match allowed.iter().any(|allowed| path.starts_with(allowed)) {
            true => Ok(path),
            false => Err("the path is outside param.allowed.paths".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Resolves `value` with the file, directory and environment providers, plus the settings in `more`. The text `DIR`
    /// stands for a temporary directory that contains `in/` and `inner/`.
    fn resolve(more: &str, value: &str) -> Result<String, String> {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        for folder in ["in", "inner"] {
            fs::create_dir(root.join(folder)).unwrap();
            fs::write(root.join(folder).join("p"), "\u{feff}a=old\r\na=hunter2\r\nb:c=x\r\nr=${env:A}\r\n").unwrap();
            fs::write(root.join(folder).join("word"), "hunter2\r\n\r\n").unwrap();
        }
        std::os::unix::fs::symlink(root.join("inner/p"), root.join("in/link")).unwrap();
        let text = format!(
            "config.providers=file, dir,env\nconfig.providers.file.class={PACKAGE}FileConfigProvider\n\
             config.providers.dir.class={PACKAGE}DirectoryConfigProvider\n\
             config.providers.env.class={PACKAGE}EnvVarConfigProvider\n{more}"
        );
        let substitute_dir = |text: &str| text.replace("DIR", root.to_str().unwrap());
        let text = substitute_dir(&text);
        let settings = text.lines().filter_map(|line| line.split_once('=')).collect();
        let environment = [("A", "hunter2"), ("AB", "2")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let resolved = Providers::new(&settings, &environment)?.resolve(&substitute_dir(value))?;
        Ok(resolved.map_or_else(|| value.to_owned(), |resolved| resolved.value))
    }

    #[test]
    fn references_are_replaced_once_and_other_text_stays() {
        let limited = "config.providers.file.param.allowed.paths=/no/such, DIR/in\n\
                       config.providers.env.param.allowlist.pattern=A|B";
        for (more, value, expected) in [
            ("", "${file:DIR/in/p:a}", "hunter2"),
            ("", "x=\"${dir:DIR/in:word}\" ${HOME} ${env:AB}${env::AB};", "x=\"hunter2\" ${HOME} 22;"),
            ("", "${file:DIR/in/p:r}", "${env:A}"),
            ("", "${HOME:-/} $ ${ {}", "${HOME:-/} $ ${ {}"),
            (limited, "${file:DIR/in/p:a}${env:A}", "hunter2hunter2"),
            ("config.providers.env.class=io.strimzi.kafka.EnvVarConfigProvider", "${env:AB}", "2"),
            ("config.providers=", "p${ab:c}", "p${ab:c}"),
        ] {
            assert_eq!(resolve(more, value).as_deref(), Ok(expected), "{value}");
        }
    }

    #[test]
    fn errors_name_the_cause_and_never_a_resolved_value() {
        let paths = "config.providers.file.param.allowed.paths=DIR/in\nconfig.providers.dir.param.allowed.paths=DIR/in";
        for (more, value, cause) in [
            ("", "${env:A}${file:DIR/in/p:nope}", "has no key nope"),
            ("", "${file:DIR/nope:a}", "No such file"),
            ("", "${file:a}", "requires a path"),
            ("", "${env:NOPE}", "is not set"),
            ("", "${env:A:default}", "takes no path"),
            ("", "${vault:a:b}", "does not list vault"),
            ("config.providers=", "${env:A}", "does not list env"),
            (paths, "${file:DIR/inner/p:a}", "outside param.allowed.paths"),
            (paths, "${file:DIR/in/../inner/p:a}", "outside param.allowed.paths"),
            (paths, "${file:DIR/in/link:a}", "outside param.allowed.paths"),
            (paths, "${dir:DIR/inner:word}", "outside param.allowed.paths"),
            (paths, "${dir:DIR/in:../inner/word}", "directly in the directory"),
            ("config.providers.file.param.allowed.paths=/no/such", "${file:DIR/in/p:a}", "outside param.allowed.paths"),
            ("config.providers.file.param.allowed.paths=in", "", "not an absolute path"),
            ("config.providers.file.param.allowed.path=/", "", "file.param.allowed.path is not a known parameter"),
            ("config.providers.env.param.allowlist.pattern=A", "${env:AB}", "does not match"),
            ("config.providers.env.param.allowlist.pattern=A)|(B", "", "env.param.allowlist.pattern: "),
            ("config.providers.env.class=com.example.Vault", "", "env.class: com.example.Vault is a Java plug-in"),
            ("config.providers=other", "", "config.providers.other.class is not set"),
        ] {
            let error = resolve(more, value).unwrap_err();
            assert!(error.contains(cause) && !error.contains("hunter2"), "{more} {value}: {error}");
        }
    }
}
