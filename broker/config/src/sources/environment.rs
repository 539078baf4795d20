//! Reads settings from environment variables.
//!
//! As in Apache Kafka's container image, `KAFKA_LOG_DIRS` sets `log.dirs`: after the prefix, `___` is a hyphen, `__` an
//! underscore and `_` a dot. By the same rule, `OTTLA_LOG_LEVEL` sets `ottla.log.level`, and Bitnami's
//! `KAFKA_CFG_LOG_DIRS` sets `log.dirs`.
//!
//! Kubernetes injects service variables into every pod, such as `KAFKA_PORT` for a Service named `kafka`. They describe
//! other pods and are ignored.
//!
//! Unlike a shell, `docker --env-file` does not strip quotes, so this module strips them with a warning.
//!
//! Existing Compose files contain variables specific to four Kafka container images. These variables are honored where
//! possible, and otherwise rejected with a remedy.

mod schema_registry;

use std::collections::BTreeMap;

use ordered::CollectOrdered;

use super::file_and_provider_values;
use super::image_security_env::{self, JAAS_FILE_KEY};
use crate::keys::sasl::JAAS_KEY;
use crate::keys::{key_table, near_miss, unsupported};

/// Variables that are not config keys: they configure the JVM, the logging library or the container image itself, or
/// are read elsewhere.
const NON_KEY_VARIABLES: &[&str] = &[
    "KAFKA_VERSION",
    "KAFKA_HEAP_OPTS",
    "KAFKA_LOG4J_OPTS",
    JVM_OPTIONS_VARIABLE,
    "KAFKA_JMX_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_LOG4J_ROOT_LOGLEVEL",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_JMX_PORT",
    "KAFKA_HOME",
    "KAFKA_DEBUG",
    "KAFKA_LOG",
    "KAFKA_CLUSTER_NAME",
    "KAFKA_JMX_EXPORTER_ENABLED",
    "KAFKA_METRICS_ENABLED",
    "KAFKA_MOUNTED_CONF_DIR",
    "OTTLA_BOOTSTRAP_SERVER",
    "OTTLA_CLIENT_CONFIG",
    "OTTLA_CONNECT_URL",
    "OTTLA_DEFAULTS",
    "OTTLA_REGISTRY_URL",
];
const NON_KEY_PREFIXES: &[&str] = &["KAFKA_CONFLUENT_", "KAFKA_EXPORTER_", "KAFKA_REST_"];

/// The variable with Kafka's JVM options. Only the path of the JAAS file is read from it.
const JVM_OPTIONS_VARIABLE: &str = "KAFKA_OPTS";

/// The variables that Kafka container images use for the cluster id.
const CLUSTER_ID_VARIABLES: &[&str] = &["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];

/// The wurstmeister/kafka container image's variables that hold shell commands, each with the replacement to suggest.
const COMMAND_VARIABLES: &[(&str, &str)] = &[
    (
        "HOSTNAME_COMMAND",
        "KAFKA_ADVERTISED_HOST_NAME, or omit it to advertise to each client the address that it connected to",
    ),
    ("PORT_COMMAND", "KAFKA_ADVERTISED_PORT"),
    ("BROKER_ID_COMMAND", "KAFKA_NODE_ID"),
    ("RACK_COMMAND", "KAFKA_BROKER_RACK"),
    ("CUSTOM_INIT_SCRIPT", "a script in /docker-entrypoint-initdb.d, which the image runs before the broker"),
];

/// The wurstmeister/kafka container image's variables for the advertised host, the advertised port and the listen port.
const ADVERTISED_HOST_NAME_VARIABLE: &str = "KAFKA_ADVERTISED_HOST_NAME";
const ADVERTISED_PORT_VARIABLE: &str = "KAFKA_ADVERTISED_PORT";
const LISTEN_PORT_VARIABLE: &str = "KAFKA_PORT";

/// A setting read from an environment variable.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct EnvSetting {
    pub key: String,
    pub value: String,
    pub(crate) variable: String,
}

/// Returns the variables that do not follow the usual mapping from name to key.
pub fn special_variables() -> impl Iterator<Item = &'static str> {
    NON_KEY_VARIABLES
        .iter()
        .chain(CLUSTER_ID_VARIABLES)
        .chain(&[ADVERTISED_HOST_NAME_VARIABLE, ADVERTISED_PORT_VARIABLE, LISTEN_PORT_VARIABLE])
        .copied()
}

/// The result of reading the environment.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct EnvSettings {
    pub settings: Vec<EnvSetting>,
    /// One message for each value that was changed while reading it, such as by removing its quotes.
    pub warnings: Vec<String>,
    /// One message for each invalid variable.
    pub problems: Vec<String>,
}

/// Extracts all settings from `variables`.
pub(crate) fn read_settings(variables: &[(String, String)]) -> EnvSettings {
    // Sort the variables, so that the result does not depend on the environment's order when two variables map to the
    // same key.
    let raw: BTreeMap<&str, &str> = variables.iter().map(|(name, value)| (trim_name(name), &**value)).collect_map();
    let unquoted: BTreeMap<&str, Option<String>> =
        raw.iter().map(|(name, value)| (*name, unquote(value))).collect_map();
    let variables: BTreeMap<&str, &str> =
        raw.iter().map(|(name, value)| (*name, unquoted[name].as_deref().unwrap_or(value))).collect_map();
    let mut environment = EnvSettings::default();
    for (variable, value) in &variables {
        schema_registry::read(variable, value, &mut environment);
    }
    let EnvSettings { mut settings, mut warnings, mut problems } = environment;
    for (variable, value) in &variables {
        if let Some((_, replacement)) = COMMAND_VARIABLES.iter().find(|(command, _)| command == variable) {
            problems.push(format!(
                "environment variable {variable} is not supported: the broker does not run commands; set \
                 {replacement}"
            ));
        }
        if *variable == JVM_OPTIONS_VARIABLE
            && let Some(path) = jaas_file(value)
        {
            settings.push(EnvSetting {
                key: JAAS_FILE_KEY.into(),
                value: path.into(),
                variable: JVM_OPTIONS_VARIABLE.into(),
            });
        }
        let Some(key) = key_for_variable(variable, value) else {
            if let Some(intended) = with_correct_prefix(variable, value).filter(|name| !variables.contains_key(&**name))
            {
                problems.push(format!(
                    "environment variable {variable} is not read; rename it to {intended}, or remove it"
                ));
            }
            continue;
        };
        if unquoted[variable].is_some() {
            let cause = "unlike a shell, docker --env-file does not strip quotes";
            warnings.push(format!("environment variable {variable}: removed the quotes around its value; {cause}"));
        }
        let (key, value) = match key_of_file_variable(&key) {
            None if key.ends_with(JAAS_KEY) => (key, Ok(without_escapes(value))),
            None => (key, Ok((*value).to_owned())),
            Some(key) => (key.clone(), file_and_provider_values::read_value(&key, value)),
        };
        match value {
            Ok(value) => settings.push(EnvSetting { key, value, variable: (*variable).to_owned() }),
            Err(problem) => problems
                .push(format!("environment variable {variable}: {value:?}: {problem}", value = variables[variable])),
        }
    }
    translate_host_name(&variables, &mut settings);
    EnvSettings { settings, warnings, problems }
}

/// Strips a byte-order mark and whitespace before the equals sign, which some env file parsers leave in the name.
fn trim_name(variable: &str) -> &str {
    variable.trim_matches(|c: char| c <= ' ' || c == '\u{feff}')
}

/// Strips enclosing quotes. Returns `None` unless both ends have the same quote and every such quote between them is
/// escaped, so `a "b"` and `"a" "b"` are not unquoted.
fn unquote(value: &str) -> Option<String> {
    let value = value.trim();
    let quote = value.chars().next().filter(|c| ['"', '\''].contains(c))?;
    let inside = value.strip_prefix(quote)?.strip_suffix(quote)?;
    let mut is_escaped = false;
    for c in inside.chars() {
        if c == quote && !is_escaped {
            return None;
        }
        is_escaped = c == '\\' && !is_escaped;
    }
    (!is_escaped).then(|| inside.replace(&format!("\\{quote}"), &quote.to_string()))
}

/// Removes one level of backslash escapes (line continuations, escaped quotes) from a JAAS config. Kafka's container
/// images do the same by passing variables through a properties file. If all backslashes are inside quotes, they belong
/// to passwords and are kept.
fn without_escapes(jaas: &str) -> String {
    let (mut quote, mut characters) = (None, jaas.chars());
    let is_file_escaped = loop {
        match (characters.next(), quote) {
            (None, _) => break false,
            (Some('\\'), None) => break true,
            (Some('\\'), Some(_)) => {
                characters.next();
            }
            (Some(c @ ('"' | '\'')), None) => quote = Some(c),
            (c, Some(_)) if c == quote => quote = None,
            _ => {}
        }
    };
    if !is_file_escaped {
        return jaas.to_owned();
    }
    let (mut plain, mut characters) = (String::with_capacity(jaas.len()), jaas.chars());
    while let Some(c) = characters.next() {
        let escaped = if c == '\\' { characters.next() } else { None };
        plain.push(match escaped {
            Some('n' | 'r' | 't') => ' ',
            escaped => escaped.unwrap_or(c),
        });
    }
    plain
}

/// If `key` names a file that holds another key's value, as Bitnami's `_FILE` variables do, returns that other key.
fn key_of_file_variable(key: &str) -> Option<String> {
    let is_key = |name: &str| key_table::broker_key(name).is_some() || image_security_env::is_image_key(name);
    let bare = key.strip_suffix(".file")?;
    (!is_key(key) && (is_key(bare) || unsupported::handling(bare, "").is_some())).then(|| bare.to_owned())
}

/// Translates `KAFKA_ADVERTISED_HOST_NAME` and its port variables to listener settings. `KAFKA_ADVERTISED_LISTENERS`
/// takes precedence if it is set.
fn translate_host_name(variables: &BTreeMap<&str, &str>, settings: &mut Vec<EnvSetting>) {
    let has = |settings: &[EnvSetting], key: &str| settings.iter().any(|setting| setting.key == key);
    let Some(host) = variables.get(ADVERTISED_HOST_NAME_VARIABLE).filter(|host| !host.is_empty()) else { return };
    let number = |variable| variables.get(variable).copied().filter(|value: &&str| value.parse::<u16>().is_ok());
    settings.retain(|setting| {
        ![ADVERTISED_HOST_NAME_VARIABLE, ADVERTISED_PORT_VARIABLE, LISTEN_PORT_VARIABLE].contains(&&*setting.variable)
    });
    if has(settings, "advertised.listeners") {
        return;
    }
    let listen_port = number(LISTEN_PORT_VARIABLE).unwrap_or("9092");
    let advertised_port = number(ADVERTISED_PORT_VARIABLE).unwrap_or(listen_port);
    let mut add = |key: &str, value| {
        settings.push(EnvSetting { key: key.into(), value, variable: ADVERTISED_HOST_NAME_VARIABLE.into() });
    };
    add("advertised.listeners", format!("PLAINTEXT://{host}:{advertised_port}"));
    if !variables.contains_key("KAFKA_LISTENERS") && !variables.contains_key("KAFKA_CFG_LISTENERS") {
        add("listeners", format!("PLAINTEXT://:{listen_port}"));
    }
}

/// Extracts the path of the JAAS file from JVM options.
fn jaas_file(options: &str) -> Option<&str> {
    let option = options.split_whitespace().find_map(|option| option.strip_prefix("-D")?.strip_prefix(JAAS_FILE_KEY));
    option?.strip_prefix('=').map(|path| path.trim_matches(['"', '\''])).filter(|path| !path.is_empty())
}

/// Returns the key that a variable sets, or `None` if it is not a setting.
fn key_for_variable(variable: &str, value: &str) -> Option<String> {
    if CLUSTER_ID_VARIABLES.contains(&variable) {
        // Confluent's container images set `CLUSTER_ID` to the empty string by default.
        return (!value.is_empty()).then(|| "ottla.cluster.id".into());
    }
    if is_service_link(variable, value)
        || NON_KEY_VARIABLES.contains(&variable)
        || NON_KEY_PREFIXES.iter().any(|prefix| variable.starts_with(prefix))
    {
        return None;
    }
    if let Some(rest) = variable.strip_suffix("_FILE")
        && CLUSTER_ID_VARIABLES.contains(&rest)
    {
        return Some("ottla.cluster.id.file".into());
    }
    if let Some(rest) = variable.strip_prefix("KAFKA_CFG_") {
        return to_dotted_key(rest);
    }
    if let Some(rest) = variable.strip_prefix("KAFKA_") {
        return to_dotted_key(rest);
    }
    variable.strip_prefix("OTTLA_").and_then(to_dotted_key).map(|rest| format!("ottla.{rest}"))
}

/// If `variable` would be a protective setting but for its case or a typo in its prefix, returns the correct name.
fn with_correct_prefix(variable: &str, value: &str) -> Option<String> {
    let variable = variable.to_ascii_uppercase();
    // A prefix such as `KAFKA1` is deliberate.
    let (prefix, rest) =
        variable.split_once('_').filter(|(prefix, _)| prefix.bytes().all(|c| c.is_ascii_uppercase()))?;
    let intended = format!("{}_{rest}", config_files::closest_match(prefix, &["KAFKA", "OTTLA"])?);
    (!value.is_empty() && near_miss::is_protective(&key_for_variable(&intended, value)?)).then_some(intended)
}

fn to_dotted_key(rest: &str) -> Option<String> {
    let mut key = String::with_capacity(rest.len());
    let mut underscores = 0;
    for c in rest.chars().chain(std::iter::once('\0')) {
        if c == '_' {
            underscores += 1;
            continue;
        }
        // One underscore becomes `.`, two become `_` and three become `-`. A longer run is split from the left, so four
        // become `-.`.
        while underscores > 0 {
            let run = underscores.min(3);
            key.push(['.', '_', '-'][run - 1]);
            underscores -= run;
        }
        if c != '\0' {
            key.extend(c.to_lowercase());
        }
    }
    (!rest.is_empty()).then_some(key)
}

/// Whether the kubelet (or a legacy Docker link) generated this variable for a Service.
fn is_service_link(variable: &str, value: &str) -> bool {
    let is_address = value.starts_with("tcp://") || value.starts_with("udp://") || value.starts_with("sctp://");
    if variable.ends_with("_SERVICE_HOST")
        || variable.ends_with("_SERVICE_PORT")
        || variable.contains("_SERVICE_PORT_")
        || (variable.ends_with("_PORT") && is_address)
    {
        return true;
    }
    // Match variables such as NAME_PORT_9092_TCP, optionally followed by _ADDR, _PORT or _PROTO.
    variable.match_indices("_PORT_").any(|(at, marker)| {
        let rest = &variable[at + marker.len()..];
        let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        let protocol = &rest[digits..];
        digits > 0 && ["_TCP", "_UDP", "_SCTP"].iter().any(|known| protocol.starts_with(known))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn underscores_become_dots_underscores_and_hyphens() {
        for (variable, key) in [
            ("KAFKA_LOG_DIRS", "log.dirs"),
            ("KAFKA_NODE_ID", "node.id"),
            ("KAFKA_A__B", "a_b"),
            ("KAFKA_A___B", "a-b"),
            ("KAFKA_A____B", "a-.b"),
            ("KAFKA_LISTENER_NAME_SECURE_SCRAM-SHA-256_X", "listener.name.secure.scram-sha-256.x"),
            ("KAFKA_CFG_NUM_PARTITIONS", "num.partitions"),
            ("OTTLA_MEMORY_LIMIT", "ottla.memory.limit"),
            ("CLUSTER_ID", "ottla.cluster.id"),
            ("KAFKA_KRAFT_CLUSTER_ID", "ottla.cluster.id"),
            ("KAFKA_ADVERTISED_PORT", "advertised.port"),
        ] {
            assert_eq!(key_for_variable(variable, "9").as_deref(), Some(key), "{variable}");
        }
    }

    #[test]
    fn kubernetes_service_variables_are_ignored() {
        for (variable, value) in [
            ("KAFKA_PORT", "tcp://10.96.0.7:9092"),
            ("KAFKA_SERVICE_HOST", "10.96.0.7"),
            ("KAFKA_SERVICE_PORT", "9092"),
            ("KAFKA_SERVICE_PORT_CLIENT", "9092"),
            ("KAFKA_PORT_9092_TCP", "tcp://10.96.0.7:9092"),
            ("KAFKA_PORT_9092_TCP_ADDR", "10.96.0.7"),
            ("KAFKA_PORT_9092_TCP_PORT", "9092"),
            ("KAFKA_PORT_9092_TCP_PROTO", "tcp"),
            ("KAFKA_BROKER_PORT", "tcp://10.96.0.7:9092"),
            ("OTTLA_SERVICE_HOST", "10.96.0.7"),
            ("OTTLA_PORT_8080_UDP", "udp://10.96.0.7:8080"),
        ] {
            assert_eq!(key_for_variable(variable, value), None, "{variable}");
        }
        // A plain port number comes from the user, not from Kubernetes. It is rejected later, with a remedy.
        assert_eq!(key_for_variable("KAFKA_PORT", "9092").as_deref(), Some("port"));
    }

    #[test]
    fn image_and_tool_variables_are_not_keys() {
        for variable in [
            "OTTLA_BOOTSTRAP_SERVER",
            "OTTLA_CLIENT_CONFIG",
            "OTTLA_CONNECT_URL",
            "OTTLA_REGISTRY_URL",
            "KAFKA_HEAP_OPTS",
            "KAFKA_OPTS",
            "KAFKA_JMX_PORT",
            "KAFKA_CONFLUENT_X",
            "KAFKA_EXPORTER_X",
            "KAFKA_",
            "PATH",
            "OTTLA",
        ] {
            assert_eq!(key_for_variable(variable, "x"), None, "{variable}");
        }
    }

    fn read_variables(variables: &[(&str, &str)]) -> (BTreeMap<String, String>, Vec<String>) {
        let variables: Vec<_> = variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let EnvSettings { settings, problems, .. } = read_settings(&variables);
        (settings.into_iter().map(|setting| (setting.key, setting.value)).collect(), problems)
    }

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
    }

    #[test]
    fn an_advertised_host_name_becomes_a_listener() {
        let (settings, problems) = read_variables(&[("KAFKA_ADVERTISED_HOST_NAME", "broker.example")]);
        let expected =
            [("advertised.listeners", "PLAINTEXT://broker.example:9092"), ("listeners", "PLAINTEXT://:9092")];
        assert_eq!((settings, problems), (map(&expected), vec![]));

        let ports = [
            ("KAFKA_ADVERTISED_HOST_NAME", "h"),
            ("KAFKA_ADVERTISED_PORT", "32000"),
            ("KAFKA_PORT", "19092"),
            ("KAFKA_BROKER_ID", "-1"),
        ];
        let expected =
            [("advertised.listeners", "PLAINTEXT://h:32000"), ("broker.id", "-1"), ("listeners", "PLAINTEXT://:19092")];
        assert_eq!(read_variables(&ports).0, map(&expected));

        let modern = [("KAFKA_ADVERTISED_HOST_NAME", "h"), ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://x:1")];
        assert_eq!(read_variables(&modern).0, map(&[("advertised.listeners", "PLAINTEXT://x:1")]));
        let linked = [("KAFKA_ADVERTISED_HOST_NAME", "h"), ("KAFKA_PORT", "tcp://10.0.0.1:9092")];
        assert_eq!(read_variables(&linked).0["listeners"], "PLAINTEXT://:9092");
    }

    #[test]
    fn command_variables_are_rejected_with_a_replacement() {
        let (settings, problems) =
            read_variables(&[("HOSTNAME_COMMAND", "hostname -i"), ("BROKER_ID_COMMAND", "echo 1")]);
        assert_eq!(settings, map(&[]));
        assert_eq!(problems.len(), 2);
        assert!(
            problems[0].contains("BROKER_ID_COMMAND is not supported") && problems[0].ends_with("set KAFKA_NODE_ID")
        );
        assert!(problems[1].contains("KAFKA_ADVERTISED_HOST_NAME"), "{}", problems[1]);
    }

    #[test]
    fn file_variable_reads_its_value_from_a_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "abc\n").unwrap();
        let path = file.path().to_str().unwrap();
        for (variable, key) in [
            ("KAFKA_KRAFT_CLUSTER_ID_FILE", "ottla.cluster.id"),
            ("CLUSTER_ID_FILE", "ottla.cluster.id"),
            ("KAFKA_CFG_BROKER_RACK_FILE", "broker.rack"),
            ("KAFKA_CLIENT_PASSWORDS_FILE", "client.passwords"),
        ] {
            assert_eq!(read_variables(&[(variable, path)]), (map(&[(key, "abc")]), vec![]), "{variable}");
        }
        let (_, problems) = read_variables(&[("CLUSTER_ID_FILE", "/no/such/file")]);
        assert!(problems[0].starts_with("environment variable CLUSTER_ID_FILE: \"/no/such/file\": "), "{problems:?}");
        let unknown = read_variables(&[("KAFKA_SOME_FILE", "/no/such/file")]);
        assert_eq!(unknown, (map(&[("some.file", "/no/such/file")]), vec![]), "the key `some` is unknown");
    }

    #[test]
    fn jaas_config_may_use_properties_file_escapes() {
        let jaas = |user: &str, password: &str| format!("C required{user}=\"a\"{password}=\"b\";");
        let unescaped = r#"C required username="a" password="b\"c\\";"#;
        for (raw, value) in [
            ("C required \\\n  username=\"a\" \\\n  password=\"b\";", &*jaas(" \n  username", " \n  password")),
            ("C required \\ username=\"a\" \\ password=\"b\";", &jaas("  username", "  password")),
            (r#"C required username=\"a\" password=\"b\";"#, &jaas(" username", " password")),
            (r#"C required\nusername="a"\tpassword="b";"#, &jaas(" username", " password")),
            (unescaped, unescaped),
        ] {
            let key = "listener.name.x.plain.sasl.jaas.config";
            let variables = [("KAFKA_LISTENER_NAME_X_PLAIN_SASL_JAAS_CONFIG", raw)];
            assert_eq!(read_variables(&variables).0[key], value, "{raw}");
        }
    }

    #[test]
    fn env_file_quotes_are_stripped_with_a_warning() {
        let jaas = "org.example.PlainLoginModule required username=\"a\" password=\"b\";";
        for (raw, value) in [
            ("\"/data\"", Some("/data")),
            ("'/data'", Some("/data")),
            (" \"/data\"\r", Some("/data")),
            ("\"\"", Some("")),
            (r#""say \"a\" b""#, Some("say \"a\" b")),
            (&format!("'{jaas}'"), Some(jaas)),
            (jaas, None),
            ("\"a\" \"b\"", None),
            ("\"a'", None),
            ("\"", None),
            ("a", None),
        ] {
            let variables: Vec<_> =
                ["KAFKA_LOG_DIRS", "KAFKA_CFG_BROKER_RACK", "OTTLA_TOPICS_FILE", "CLUSTER_ID", "HOME"]
                    .map(|variable| (variable.to_owned(), raw.to_owned()))
                    .into();
            let EnvSettings { settings, warnings, problems } = read_settings(&variables);
            let is_empty = value == Some("");
            assert_eq!((settings.len(), problems), (if is_empty { 3 } else { 4 }, vec![]), "{raw}");
            assert!(settings.iter().all(|setting| setting.value == value.unwrap_or(raw)), "{raw}: {settings:?}");
            assert_eq!(warnings.len(), if value.is_some() { settings.len() } else { 0 }, "{raw}: {warnings:?}");
        }
        let odd = read_variables(&[("\u{feff}KAFKA_NUM_PARTITIONS", "3"), ("KAFKA_BROKER_RACK ", "r")]).0;
        assert_eq!(odd, map(&[("num.partitions", "3"), ("broker.rack", "r")]));
        let host = read_variables(&[("KAFKA_ADVERTISED_HOST_NAME", "\"h\""), ("KAFKA_ADVERTISED_PORT", "'7'")]).0;
        assert_eq!(host["advertised.listeners"], "PLAINTEXT://h:7");
    }
}
