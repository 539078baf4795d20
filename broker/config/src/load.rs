//! Loads the static configuration from all sources.
//!
//! The order of precedence is `--set key=value`, the environment, the config file, the file named by `OTTLA_DEFAULTS`,
//! and the built-in default. The result contains only known keys with valid values; everything else becomes a warning
//! or a startup error.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use config_files::properties;
use ordered::CollectOrdered;

use super::keys::key::ConfigType;
use super::keys::unsupported::{self, Handling};
use super::keys::{key_table, near_miss, per_listener};
use super::memory_limits;
use super::resolved::broker_config::BrokerConfig;
use super::sources::layers::Layers;
use super::sources::listener_settings::known_listener_names;
use super::sources::roles::NodeMode;
use super::sources::setting::{Origin, Setting, strip_invisible};
use super::sources::static_config::ConfigSource;
use super::sources::{cgroup, environment, file_and_provider_values, image_security_env, initial_topics};
use super::values::byte_size;

/// The maximum size of a configuration file.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The configuration sources of the process: command line, environment and files.
#[derive(Clone, Default)]
pub struct ConfigInput {
    /// `key=value` assignments in command-line order. The last one for a key wins.
    pub set: Vec<String>,
    /// All environment variables. Those that are not settings are ignored.
    pub environment: Vec<(String, String)>,
    /// A Java .properties file.
    pub file: Option<PathBuf>,
    /// A properties file with the lowest precedence. The container image uses it for its own defaults.
    pub defaults: Option<PathBuf>,
}

impl fmt::Debug for ConfigInput {
    /// Omits the values, because any of them may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.environment.iter().map(|(name, _)| name).collect::<Vec<_>>();
        f.debug_struct("ConfigInput").field("file", &self.file).field("environment", &names).finish_non_exhaustive()
    }
}

impl ConfigInput {
    /// Combines the given arguments with this process's environment. `OTTLA_DEFAULTS` names the defaults file.
    pub fn from_process(set: Vec<String>, file: Option<PathBuf>) -> ConfigInput {
        let text = |os: std::ffi::OsString| os.to_string_lossy().into_owned();
        let environment: Vec<_> = std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect();
        let defaults = std::env::var_os("OTTLA_DEFAULTS").filter(|path| !path.is_empty()).map(PathBuf::from);
        ConfigInput { set, environment, file, defaults }
    }

    /// Returns the raw value with the highest precedence for each key, for tools that prepare a broker's startup.
    /// Values are not validated.
    ///
    /// # Errors
    /// If a source cannot be read.
    pub fn settings(&self) -> Result<BTreeMap<String, String>, ConfigError> {
        let mut loader = Loader::default();
        let raw_settings = loader.merge_sources(self);
        if !loader.problems.is_empty() {
            return Err(ConfigError { problems: loader.problems });
        }
        Ok(raw_settings.into_iter().map(|(key, setting)| (key, setting.value)).collect_map())
    }
}

/// All reasons for rejecting a configuration. Each names the key, where it was set, and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ConfigError {
    /// One message per problem.
    pub problems: Vec<String>,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.problems.join("\n"))
    }
}

impl ConfigSource {
    /// Reads all sources. Returns the configuration and the warnings to log.
    ///
    /// # Errors
    /// All problems found, not only the first.
    pub fn load(input: &ConfigInput) -> Result<(ConfigSource, Vec<String>), ConfigError> {
        let mut loader = Loader::default();
        let mut raw_settings = loader.merge_sources(input);
        loader.problems.extend(image_security_env::translate(&mut raw_settings, &mut loader.config));
        loader.take_initial_topics(&mut raw_settings);
        loader.config.has_zookeeper = raw_settings.get("zookeeper.connect").is_some_and(|set| !set.value.is_empty());
        let listeners = known_listener_names(&raw_settings);
        for (name, setting) in raw_settings {
            match per_listener::canonical_name(&name, &listeners) {
                Some(name) => loader.add_listener_setting(&name, setting),
                None => loader.add_setting(&name, setting),
            }
        }
        loader.config.follow_imports();
        loader.load_users();
        loader.warn_on_empty_credentials();
        loader.warn_on_shadowed_synonyms();
        loader.config.cgroup_bytes = cgroup::memory_limit(Path::new("/"));
        loader.check_memory();
        if loader.problems.is_empty() {
            // Run the checks that span several values: listeners, directories and conflicting numbers.
            match loader.build() {
                Ok(config) => {
                    let errors = config.check_security().errors;
                    loader.warnings.extend(config.warnings());
                    loader.problems = config.conflicts().into_iter().chain(errors).collect();
                    loader.problems.extend(config.log_dirs.cordon_problem());
                    if config.listeners.iter().all(|listener| listener.security.sasl.is_none()) {
                        loader.problems.append(&mut loader.unsupported_sasl);
                    }
                }
                Err(problems) => loader.problems = problems,
            }
        }
        let Loader { config, likely_mistakes: suspicious, warnings, unsupported_sasl, mut problems, .. } = loader;
        let suspicious = suspicious.into_iter().chain(unsupported_sasl);
        if problems.is_empty() {
            return Ok((config, suspicious.chain(warnings).collect()));
        }
        // Report the likely mistakes too, because one may have caused an error: for example, text after a `#` is part
        // of the value, and an unknown name may be a typo.
        problems.extend(suspicious);
        Err(ConfigError { problems })
    }

    /// Returns the static value of a key that is needed before the configuration is built, such as the logging
    /// settings.
    pub fn startup_value(&self, name: &'static str) -> String {
        Layers::static_config(self).value(name).map(|value| value.to_string()).unwrap_or_default()
    }
}

#[derive(Default)]
struct Loader {
    config: ConfigSource,
    /// Warnings about values that are probably mistakes.
    likely_mistakes: Vec<String>,
    /// Messages about unsupported `sasl.*` settings. If a listener has SASL they are only warnings, because ignoring
    /// such a setting grants no access. Otherwise they are errors.
    unsupported_sasl: Vec<String>,
    /// Settings in which config providers have resolved every `${...}` reference.
    provider_resolved: Vec<Setting>,
    warnings: Vec<String>,
    problems: Vec<String>,
}

impl Loader {
    /// Builds the configuration in the mode (standalone or cluster member) that the settings suggest.
    fn build(&mut self) -> Result<BrokerConfig, Vec<String>> {
        self.config.mode = self.config.mode_from_settings();
        let built = BrokerConfig::build(Layers::static_config(&self.config));
        if built.is_ok()
            || self.config.is_standalone()
            || self.config.controller_count() > 1
            || self.config.is_joining()
        {
            return built;
        }
        // The settings are invalid for a cluster member. Try standalone mode, because a node whose data directory was
        // last used in standalone mode must still start. If the directory turns out not to be standalone, startup
        // reports the problems later.
        self.config.mode = NodeMode::Standalone;
        BrokerConfig::build(Layers::static_config(&self.config)).or(built)
    }

    /// Merges all sources, keeping the setting with the highest precedence for each name.
    fn merge_sources(&mut self, input: &ConfigInput) -> BTreeMap<String, Setting> {
        let mut raw_settings = self.read_properties(input.file.as_deref());
        let environment = environment::read_settings(&input.environment);
        self.warnings.extend(environment.warnings);
        self.problems.extend(environment.problems);
        for environment::EnvSetting { key, value, variable } in environment.settings {
            let setting = Setting::new(&value, Origin::Environment(variable));
            self.likely_mistakes.extend(setting.likely_mistake(&key));
            raw_settings.insert(key, setting);
        }
        for assignment in &input.set {
            match assignment.split_once('=') {
                Some((key, value)) if !key.trim().is_empty() => {
                    raw_settings.insert(key.trim().into(), Setting::new(value, Origin::CommandLine));
                }
                _ => self.problems.push(format!("--set {assignment}: use the form key=value")),
            }
        }
        let has_users = ["ottla.users", "ottla.users.file"].iter().any(|key| raw_settings.contains_key(*key));
        for (key, mut setting) in self.read_properties(input.defaults.as_deref()) {
            // Skip the defaults file's `listeners` if `advertised.listeners` is set, because the listeners are then
            // derived from that setting.
            if key == "listeners" && raw_settings.contains_key("advertised.listeners") {
                continue;
            }
            if key == "listeners" && has_users {
                setting.value = setting.value.replace("PLAINTEXT://", "SASL_SSL://");
            }
            raw_settings.entry(key).or_insert(setting);
        }
        let resolution = file_and_provider_values::resolve(&mut raw_settings, &input.environment);
        self.provider_resolved = resolution.fully_resolved;
        self.problems.extend(resolution.problems);
        raw_settings
    }

    fn read_properties(&mut self, path: Option<&Path>) -> BTreeMap<String, Setting> {
        let Some(path) = path else { return BTreeMap::new() };
        let properties = read_file(path).unwrap_or_else(|problem| {
            self.problems.push(format!("{}: {problem}", path.display()));
            Vec::new()
        });
        let mut settings = BTreeMap::new();
        for properties::Property { key, value, line } in properties {
            let setting = Setting::new(&value, Origin::File(path.into(), line));
            // Skip a line of only invisible characters, such as the NUL bytes that a crash can leave in a file.
            if !strip_invisible(&key).is_empty() || !setting.value.is_empty() {
                self.likely_mistakes.extend(setting.likely_mistake(&key));
                settings.insert(strip_invisible(&key), setting);
            }
        }
        settings
    }

    /// Extracts the topics to create at startup.
    fn take_initial_topics(&mut self, raw_settings: &mut BTreeMap<String, Setting>) {
        let [topics, separator] = initial_topics::KEYS;
        let separator = raw_settings.remove(separator).map(|setting| setting.value);
        let Some(Setting { value, origin }) = raw_settings.remove(topics) else { return };
        let (topics, problems) = initial_topics::parse(&value, separator.as_deref());
        self.config.initial_topics = topics;
        self.warnings.extend(problems.into_iter().map(|problem| format!("create.topics ({origin}): {problem}")));
    }

    /// Reads the configured user accounts.
    fn load_users(&mut self) {
        match self.config.read_users(&mut self.warnings) {
            Ok(Some(users)) => {
                self.config.accounts.enables_secure_defaults = true;
                self.config.accounts.users.extend(users);
            }
            Ok(None) => {}
            Err(problem) => self.problems.push(problem),
        }
    }

    /// Warns about empty credential settings, which may come from a shell variable that was never exported. They are
    /// not errors, because deployment templates also leave variables empty on purpose.
    fn warn_on_empty_credentials(&mut self) {
        for key in ["ottla.users", "ottla.users.file", "ottla.cluster.secret"] {
            if self.config.get(key).is_some_and(|setting| setting.value.is_empty()) {
                self.warnings.push(format!(
                    "{} is empty and provides no protection; set it or remove it",
                    self.config.name_with_origin(key)
                ));
            }
        }
    }

    /// Validates and stores a per-listener setting.
    fn add_listener_setting(&mut self, name: &str, setting: Setting) {
        let Some(key) = per_listener::per_listener_key(name) else { return };
        if let Some(reason) = key.no_effect {
            self.warnings.push(format!("{name} ({}) has no effect: {reason}", setting.origin));
        }
        match key.parse(&setting.value) {
            _ if key.kind == ConfigType::Password
                && setting.has_placeholder()
                && !self.provider_resolved.contains(&setting) =>
            {
                self.problems.push(unresolved_placeholder_error(name, &setting))
            }
            Ok(_) => {
                self.config.listener_settings.insert(name.to_owned(), setting);
            }
            Err(problem) => self.problems.push(format!("{name} ({}): {problem}", setting.origin)),
        }
    }

    /// Checks that the cgroup grants enough memory.
    fn check_memory(&mut self) {
        let Some(cgroup_bytes) = self.config.cgroup_bytes else { return };
        let setting = self.config.get("ottla.memory.limit");
        let configured = setting.and_then(|setting| byte_size::parse_size(&setting.value));
        let origin = self.config.name_with_origin("ottla.memory.limit");
        match memory_limits::check_memory_limit(cgroup_bytes, configured) {
            Some(memory_limits::MemoryLimitProblem::TooLow(text)) => self.problems.push(text),
            Some(memory_limits::MemoryLimitProblem::ExceedsCgroup(text)) => {
                self.warnings.push(format!("{origin}: {text}"))
            }
            None => {}
        }
    }

    fn add_setting(&mut self, name: &str, setting: Setting) {
        let Some(key) = key_table::broker_key(name) else {
            self.add_unknown(name, &setting);
            let listener_key = per_listener::listener_key(name).and_then(key_table::broker_key);
            let is_per_listener = per_listener::per_listener_key(name).is_some();
            if is_per_listener || listener_key.is_some_and(|key| key.parse(&setting.value).is_ok()) {
                self.config.listener_settings.insert(name.to_owned(), setting);
            }
            return;
        };
        if let Some(reason) = key.no_effect {
            self.warnings.push(format!("{name} ({}) has no effect: {reason}", setting.origin));
            if key.parse(&setting.value).is_ok() {
                self.config.settings.insert(key.name, setting);
            }
            return;
        }
        match key.parse(&setting.value) {
            _ if key.kind == ConfigType::Password
                && setting.has_placeholder()
                && !self.provider_resolved.contains(&setting) =>
            {
                self.problems.push(unresolved_placeholder_error(name, &setting))
            }
            Err(problem) if key.is_lenient => {
                self.warnings.push(format!("{}: {problem}; it is ignored", setting.origin))
            }
            Err(problem) => self.problems.push(format!("{}: {problem}", setting.origin)),
            Ok(_) => {
                self.config.settings.insert(key.name, setting);
            }
        }
    }

    fn add_unknown(&mut self, name: &str, setting: &Setting) {
        let Setting { value, origin } = setting;
        if per_listener::per_listener_key(name).is_some() {
            // The key is a valid per-listener key, but its prefix names an unknown listener. That is reported later,
            // once all listeners are known.
            return;
        }
        if let Some(refusal) = near_miss::refusal(name, value) {
            return self.problems.push(format!("{name} ({origin}) {refusal}"));
        }
        match unsupported::handling(name, value) {
            Some(Handling::NoEffect(reason)) => {
                self.warnings.push(format!("{name} ({origin}) has no effect: {reason}"))
            }
            Some(Handling::RejectedUnless(accepted, _)) if unsupported::is_accepted(accepted, value) => {}
            Some(Handling::Rejected(remedy) | Handling::RejectedUnless(_, remedy)) => {
                let is_sasl = per_listener::listener_key(name).unwrap_or(name).starts_with("sasl.");
                let (messages, outcome) = match is_sasl {
                    true => (&mut self.unsupported_sasl, "is not applied"),
                    false => (&mut self.problems, "is not supported"),
                };
                messages.push(format!("{name} ({origin}) {outcome}: {remedy}{}", unsupported::typo_suggestion(name)));
            }
            // An unknown `OTTLA_` environment variable may be meant for the command-line tools or a test. The other
            // sources are read only by the broker, so an unknown `ottla.` key there is an error.
            None if name.starts_with("ottla.") && !matches!(origin, Origin::Environment(_)) => {
                self.problems.push(format!("{name} ({origin}) is not a known setting{}", suggestion(name)));
            }
            None => {
                self.warnings.push(format!("{name} ({origin}) is unknown and ignored{}", suggestion(name)));
                self.config.unknown_keys.insert(name.to_owned());
            }
        }
    }

    /// Warns about settings that a synonym overrides. As in Kafka, the higher-ranking name (such as `log.retention.ms`
    /// over `log.retention.hours`) wins even if it was set in a source of lower precedence, which is surprising.
    fn warn_on_shadowed_synonyms(&mut self) {
        for key in key_table::topic_keys() {
            let mut configured = key
                .synonyms
                .iter()
                .filter_map(|synonym| self.config.get(synonym.broker_key).map(|setting| (synonym.broker_key, setting)));
            let Some((winner, _)) = configured.next() else { continue };
            for (name, setting) in configured {
                self.warnings.push(format!("{name} ({}) has no effect: {winner} takes precedence", setting.origin));
            }
        }
    }
}

/// Returns the error for an unresolved placeholder in a secret.
fn unresolved_placeholder_error(name: &str, setting: &Setting) -> String {
    format!(
        "{name} ({}) contains an unresolved ${{...}} placeholder: replace it with the value, set config.providers, or \
         read the whole value from a file, as in KAFKA_SSL_KEYSTORE_PASSWORD_FILE=/run/secrets/store",
        setting.origin
    )
}

fn suggestion(name: &str) -> String {
    let broker_synonym =
        key_table::topic_key(name).and_then(|key| key.synonyms.first()).map(|synonym| synonym.broker_key);
    match broker_synonym.or_else(|| key_table::nearest(name, key_table::broker_keys().map(|key| key.name))) {
        Some(known) => format!("; did you mean {known}?"),
        None => String::new(),
    }
}

fn read_file(path: &Path) -> Result<Vec<properties::Property>, String> {
    properties::parse(&config_files::read_file(path, MAX_FILE_BYTES)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn input(set: &[&str], environment: &[(&str, &str)], file: &str) -> (ConfigInput, tempfile::NamedTempFile) {
        let on_disk = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(on_disk.path(), file).unwrap();
        let environment = environment.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
        let set = set.iter().map(|text| text.to_string()).collect();
        (ConfigInput { set, environment, file: Some(on_disk.path().into()), defaults: None }, on_disk)
    }

    fn load(set: &[&str], environment: &[(&str, &str)], file: &str) -> Result<(ConfigSource, Vec<String>), String> {
        let (input, on_disk) = input(set, environment, file);
        let path = on_disk.path().display().to_string();
        ConfigSource::load(&input).map_err(|error| error.to_string().replace(&path, "FILE"))
    }

    #[test]
    fn command_line_overrides_environment_overrides_file() {
        let file = "num.partitions=3\nmessage.max.bytes=5\nlog.dirs=/f";
        let environment = [("KAFKA_NUM_PARTITIONS", "4"), ("KAFKA_MESSAGE_MAX_BYTES", "6")];
        let (config, warnings) = load(&["num.partitions=5", "num.partitions=6"], &environment, file).unwrap();
        assert_eq!(config.get("num.partitions").unwrap().value, "6");
        assert_eq!(config.get("num.partitions").unwrap().origin, Origin::CommandLine);
        assert_eq!(config.get("message.max.bytes").unwrap().value, "6");
        assert_eq!(config.get("log.dirs").unwrap().value, "/f");
        assert!(matches!(&config.get("log.dirs").unwrap().origin, Origin::File(_, 3)));
        assert_eq!(warnings, [""; 0]);
    }

    #[test]
    fn every_problem_is_reported_with_its_origin() {
        let error = load(
            &["oops", "ottla.memory.limits=1g", "num.partitions=0"],
            &[("KAFKA_SSL_CLIENT_AUTHS", "required"), ("OTTLA_LOG_LEVEL", "loud")],
            "\nmessage.max.bytes=big\nsecurity.providers=com.example.Mine",
        )
        .unwrap_err();
        let lines: Vec<_> = error.lines().collect();
        assert_eq!(
            lines,
            [
                "--set oops: use the form key=value",
                "FILE line 2: Invalid value big for configuration message.max.bytes: Not a number of type INT",
                "--set: Invalid value 0 for configuration num.partitions: Value must be at least 1",
                "environment variable OTTLA_LOG_LEVEL: Invalid value loud for configuration ottla.log.level: String must \
                 be one of: error, warn, info, debug, trace",
                "ottla.memory.limits (--set) is not a known setting; did you mean ottla.memory.limit?",
                "security.providers (FILE line 3) is not supported: Java plug-ins cannot be loaded; remove it",
                "ssl.client.auths (environment variable KAFKA_SSL_CLIENT_AUTHS) is not supported: the broker has no \
                 such security setting, so it would provide no protection; correct its name or remove it; did you \
                 mean ssl.client.auth?",
            ]
        );
    }

    #[test]
    fn settings_without_effect_warn_by_name() {
        let (config, warnings) = load(
            &["segment.ms=5", "num.partition=2", "made.up=1", "host.name=h", "num.network.threads=0"],
            &[("KAFKA_ZOOKEEPER_CONNECT", "z:2181"), ("KAFKA_PORT", "tcp://1.2.3.4:9092")],
            "num.io.threads=8\nprocess.roles=broker, controller\nlog.retention.ms=1\nlog.retention.hours=2",
        )
        .unwrap();
        let mut warned_keys: Vec<_> = warnings.iter().map(|line| line.split(" (").next().unwrap()).collect();
        warned_keys.sort_unstable();
        assert_eq!(
            warned_keys,
            [
                "host.name",
                "log.retention.hours",
                "made.up",
                "num.io.threads",
                "num.network.threads",
                "num.partition",
                "segment.ms",
                "zookeeper.connect"
            ]
        );
        assert!(warnings.iter().any(|line| line.ends_with("did you mean log.roll.ms?")));
        assert!(warnings.iter().any(|line| line.ends_with("did you mean num.partitions?")));
        assert_eq!(config.get("num.io.threads").unwrap().value, "8", "the configured value is reported");
        assert!(config.get("num.network.threads").is_none(), "a value that Kafka rejects is ignored too");
    }

    #[test]
    fn near_miss_of_a_protective_setting_is_refused_in_every_source() {
        let environment = [("OTTLA_USER", "a:b"), ("OTLA_BUCKET", "file:///b"), ("kafka_log_retention_ms", "-1")];
        let error = load(&["retention.ms=-1"], &environment, "log.retention.days=90").unwrap_err();
        let expected = [
            "log.retention.days (FILE line 1) is not a broker setting",
            "retention.ms (--set) is not a broker setting, and ignoring it could lose or expose data; use log.retention.ms",
            "ottla.user (environment variable OTTLA_USER) is not a broker setting",
            "environment variable OTLA_BUCKET is not read; rename it to OTTLA_BUCKET",
            "environment variable kafka_log_retention_ms is not read; rename it to KAFKA_LOG_RETENTION_MS",
        ];
        assert!(expected.iter().all(|line| error.contains(line)) && error.lines().count() == expected.len(), "{error}");
    }

    #[test]
    fn zero_retention_is_rejected_under_the_effective_name() {
        let error_of = |set: &[&str]| load(set, &[], "").unwrap_err();
        assert_eq!(
            error_of(&["log.retention.hours=0"]),
            "log.retention.hours (--set) is 0, which would delete every record: log.retention.ms must be unlimited \
             (-1) or, greater than or equal to 1"
        );
        assert!(error_of(&["log.retention.minutes=0", "log.retention.hours=5"]).starts_with("log.retention.minutes"));
        assert!(error_of(&["log.retention.ms=0"]).contains("log.retention.ms must be unlimited"));
        for set in
            [["log.retention.hours=0", "log.retention.ms=1"], ["log.retention.hours=-7", "log.retention.bytes=0"]]
        {
            assert!(load(&set, &[], "").is_ok(), "{set:?}");
        }
    }

    #[test]
    fn missing_config_file_is_an_error() {
        let input = ConfigInput { file: Some("/no/such/file".into()), ..Default::default() };
        let error = ConfigSource::load(&input).unwrap_err();
        assert!(error.problems[0].starts_with("/no/such/file: "), "{error}");
    }
}
