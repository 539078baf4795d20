//! Settings whose values are stored elsewhere: in the file that a `*_FILE` variable names, or behind a config provider.
//!
//! Only startup configuration passes through here. Values from AlterConfigs are never resolved, because a client could
//! then read the broker's files and environment.

use std::collections::BTreeMap;
use std::path::Path;

use config_files::providers::Providers;
use ordered::CollectOrdered;

use super::setting::{Origin, Setting};
use super::{image_security_env, initial_topics};
use crate::keys::key::ConfigType;
use crate::keys::{key_table, per_listener};

/// The maximum size of a file that holds one value.
const MAX_VALUE_FILE_BYTES: u64 = 64 << 10;
/// Password keys whose value may be empty. An empty password is normal for an unencrypted key, and grants no access
/// because it cannot open a store that has a password.
const STORE_PASSWORDS: [&str; 4] =
    ["ssl.key.password", "ssl.keystore.password", "ssl.truststore.password", "certificate.password"];
/// A setting whose name contains one of these strings restricts access, and an empty value would turn that restriction
/// off.
const ACCESS_KEY_PARTS: [&str; 8] =
    ["users", "password", "secret", "authorizer.", "client.auth", "sasl.", "ssl.truststore.", "authentication"];

fn is_store_password(key: &str) -> bool {
    STORE_PASSWORDS.iter().any(|password| key.ends_with(password))
}

/// Whether an empty value of `key` could leave the broker less protected than its operator intended.
fn guards_access(key: &str) -> bool {
    let is_secret = key_table::broker_key(key).is_some_and(|known| known.kind == ConfigType::Password);
    (is_secret || ACCESS_KEY_PARTS.iter().any(|part| key.contains(part))) && !is_store_password(key)
}

/// Reads the value of `key` from a file.
///
/// # Errors
/// If the file is unreadable or empty. An empty file usually means that a secret failed to mount.
pub(super) fn read_value(key: &str, path: &str) -> Result<String, String> {
    let text = config_files::decode(&config_files::read_file(Path::new(path), MAX_VALUE_FILE_BYTES)?)?;
    if config_files::is_blank(&text) && !is_store_password(key) {
        return Err(format!("the file is empty; write the value of {key} to it, or unset the variable"));
    }
    Ok(config_files::trim_trailing_blank_lines(&text).to_owned())
}

/// The result of [`resolve`].
#[derive(Default)]
pub(crate) struct Resolution {
    /// The settings whose references were all replaced. If such a value still contains `${...}`, that text came from
    /// the provider (in a password, for example) and is not an unresolved placeholder.
    pub(crate) fully_resolved: Vec<Setting>,
    pub problems: Vec<String>,
}

/// Replaces config provider references in `settings`, and removes the settings of the providers themselves.
pub(crate) fn resolve(settings: &mut BTreeMap<String, Setting>, environment: &[(String, String)]) -> Resolution {
    let values = settings.iter().map(|(key, setting)| (key.as_str(), setting.value.as_str())).collect_map();
    let mut resolution = Resolution::default();
    let providers = match Providers::new(&values, environment) {
        Ok(providers) => providers,
        Err(problem) => {
            // The provider configuration is invalid. Report only that, and drop the settings with `${...}` references,
            // each of which would otherwise cause a follow-up error.
            settings.retain(|key, setting| {
                !key.starts_with(config_files::providers::PROVIDERS) && !setting.value.contains("${")
            });
            resolution.problems.push(problem);
            return resolution;
        }
    };
    let mut variables = Vec::new();
    settings.retain(|key, setting| {
        if providers.keys.contains(key) {
            return false;
        }
        let problem = match providers.resolve(&setting.value) {
            Ok(None) => return true,
            Ok(Some(resolved)) => match resolved.blank_reference.filter(|_| guards_access(key)) {
                Some(reference) => {
                    format!("refers to {reference}, which is empty; provide a value, or remove the setting")
                }
                None => {
                    let provided = Setting::new(&resolved.value, setting.origin.clone());
                    if !setting.placeholders().any(|name| provided.placeholders().any(|remaining| remaining == name)) {
                        resolution.fully_resolved.push(provided.clone());
                    }
                    variables.extend(resolved.variables);
                    *setting = provided;
                    return true;
                }
            },
            Err(problem) => problem,
        };
        resolution.problems.push(format!("{key} ({}) {problem}", setting.origin));
        false
    });
    // Environment variables that start with `KAFKA_` are loaded as settings, even one that exists only to be
    // referenced, as in `${env:KAFKA_SSL_SECRET}`. Drop the unknown settings that came from referenced variables.
    settings.retain(|key, setting| {
        is_known_key(key) || !matches!(&setting.origin, Origin::Environment(name) if variables.contains(name))
    });
    resolution
}

fn is_known_key(key: &str) -> bool {
    key_table::broker_key(key).is_some()
        || per_listener::per_listener_key(key).is_some()
        || image_security_env::is_image_key(key)
        || initial_topics::KEYS.contains(&key)
}

#[cfg(test)]
mod tests {
    use state::cluster::Image;

    use crate::{ConfigInput, ConfigSource, describe_broker};

    const PROVIDERS: &str = "\
config.providers=strimzienv,strimzifile,strimzidir
config.providers.strimzienv.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.strimzienv.param.allowlist.pattern=.*
config.providers.strimzifile.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.strimzifile.param.allowed.paths=DIR
config.providers.strimzidir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
";

    /// Loads `settings` as a config file. `DIR` in the text stands for a temporary directory that has a file named
    /// `value` with `content`.
    fn load(
        settings: &str,
        environment: &[(&str, &str)],
        content: &[u8],
    ) -> Result<(ConfigSource, Vec<String>), String> {
        let directory = tempfile::tempdir().unwrap();
        let expand_dir = |text: &str| text.replace("DIR", directory.path().to_str().unwrap());
        let file = directory.path().join("server.properties");
        std::fs::write(&file, expand_dir(settings)).unwrap();
        std::fs::write(directory.path().join("value"), content).unwrap();
        let environment = environment.iter().map(|(name, value)| ((*name).to_owned(), expand_dir(value))).collect();
        ConfigSource::load(&ConfigInput { environment, file: Some(file), ..ConfigInput::default() })
            .map_err(|error| error.to_string())
    }

    #[test]
    fn empty_credential_file_fails_startup() {
        for variable in [
            "OTTLA_CLUSTER_SECRET_FILE",
            "OTTLA_USERS_FILE",
            "KAFKA_DELEGATION_TOKEN_SECRET_KEY_FILE",
            "KAFKA_AUTHORIZER_CLASS_NAME_FILE",
            "KAFKA_SUPER_USERS_FILE",
            "KAFKA_SSL_CLIENT_AUTH_FILE",
            "KAFKA_INTER_BROKER_PASSWORD_FILE",
        ] {
            for content in [&b""[..], b"\n", b" \t\r\n\r\n", b"\xef\xbb\xbf", b"\xff\xfe\r\0\n\0", b"\0\0\0"] {
                let error = load("", &[(variable, "DIR/value")], content).unwrap_err();
                assert!(error.contains(variable) && error.contains("is empty"), "{content:?}: {error}");
            }
            for (path, content) in [("DIR", &b"x"[..]), ("DIR/missing", b"x"), ("DIR/value", b"a:caf\xe9")] {
                assert!(load("", &[(variable, path)], content).unwrap_err().contains(variable), "{variable}={path}");
            }
        }
        load("", &[("KAFKA_SSL_KEY_PASSWORD_FILE", "DIR/value")], b"").unwrap();
    }

    #[test]
    fn references_are_resolved_and_secrets_stay_hidden() {
        let settings = format!(
            "{PROVIDERS}broker.rack=${{strimzifile:DIR/value:rack}}\nlog.dirs=/data/${{strimzienv:ID}}\n\
             ottla.cluster.secret=${{strimzienv:KAFKA_SSL_SECRET}}\n"
        );
        let environment = [("ID", "7"), ("KAFKA_SSL_SECRET", "hunter2${NOT_A_PLACEHOLDER}")];
        let (source, warnings) = load(&settings, &environment, b"rack=r1\r\n").unwrap();
        let value = |key| source.get(key).unwrap().value.as_str();
        assert_eq!([value("broker.rack"), value("log.dirs")], ["r1", "/data/7"]);
        assert_eq!(value("ottla.cluster.secret"), "hunter2${NOT_A_PLACEHOLDER}");
        assert!(!warnings.concat().contains("${") && !warnings.concat().contains("providers"), "{warnings:?}");
        let shown = format!("{warnings:?} {source:?} {:?}", describe_broker(&source, &Image::default(), 1));
        assert!(!shown.contains("hunter2"));
    }

    #[test]
    fn providers_can_be_configured_in_the_environment() {
        let environment = [
            ("KAFKA_CONFIG_PROVIDERS", "dir"),
            ("KAFKA_CONFIG_PROVIDERS_DIR_CLASS", "org.apache.kafka.common.config.provider.DirectoryConfigProvider"),
            ("KAFKA_NUM_PARTITIONS", "${dir:DIR:value}"),
        ];
        assert_eq!(load("", &environment, b"5\n").unwrap().0.get("num.partitions").unwrap().value, "5");
    }

    #[test]
    fn empty_or_unresolved_reference_fails_startup() {
        for (setting, cause) in [
            ("ottla.cluster.secret=${strimzidir:DIR:value}", "which is empty"),
            ("ottla.users=${strimzienv:EMPTY}", "which is empty"),
            ("authorizer.class.name=${strimzienv:EMPTY}", "which is empty"),
            ("broker.rack=${strimzienv:UNSET}", "line 7) contains ${strimzienv:UNSET}, which cannot be resolved"),
            ("broker.rack=${file:DIR/value:a}", "does not list file"),
            ("ottla.cluster.secret=${strimzienv:A}${FORGOTTEN}", "contains an unresolved"),
            ("config.providers.strimzidir.class=io.strimzi.kafka.KubernetesSecretConfigProvider", "Java plug-in"),
        ] {
            let error = load(&format!("{PROVIDERS}{setting}"), &[("EMPTY", ""), ("A", "a")], b"\n").unwrap_err();
            assert!(error.contains(cause), "{setting}: {error}");
        }
        load(&format!("{PROVIDERS}broker.rack=${{strimzienv:EMPTY}}"), &[("EMPTY", "")], b"").unwrap();
    }
}
