//! Kafka client properties, from properties files and `key=value` arguments.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use config_files::providers::Providers;
use ordered::CollectOrdered;
use security::ClientSecurity;

use crate::error::Failure;
use crate::small_file;

const SECURITY_PROTOCOL_KEY: &str = "security.protocol";
/// Set in the properties of a profile, to its path.
const PROFILE_KEY: &str = "ottla.profile";

/// A set of properties. Each is removed when it is used, so that the unused ones can be reported.
#[derive(Clone, Debug, Default)]
pub struct Properties(BTreeMap<String, String>);

impl Properties {
    /// Loads a client properties file and resolves its config provider references.
    pub fn load_client(path: Option<&str>) -> Result<Properties, Failure> {
        Properties::load_unresolved_client(path)?.resolve()
    }

    /// Loads a client properties file. A key store or certificate is looked for in the working directory, as by Kafka's
    /// tools, and then beside the file.
    pub fn load_unresolved_client(path: Option<&str>) -> Result<Properties, Failure> {
        let mut properties = Properties::load(path)?;
        if let Some(path) = path {
            properties.locate_beside(Path::new(path), |file| !file.exists());
        }
        Ok(properties)
    }

    /// Loads a profile. Its own key stores and certificates come first, whatever the working directory holds.
    pub(crate) fn load_profile(path: &Path) -> Result<Properties, Failure> {
        let mut properties = Properties::load(Some(&path.to_string_lossy()))?.resolve()?;
        properties.locate_beside(path, |_| true);
        properties.set(PROFILE_KEY, &path.to_string_lossy());
        Ok(properties)
    }

    fn locate_beside(&mut self, path: &Path, should_look: impl Fn(&Path) -> bool) {
        for (_, value) in self.0.iter_mut().filter(|(key, _)| key.ends_with(".location")) {
            let file = value.trim();
            let beside = path.parent().unwrap_or(path).join(file);
            if !file.is_empty() && should_look(Path::new(file)) && beside.exists() {
                *value = beside.to_string_lossy().into_owned();
            }
        }
    }

    /// Returns an environment variable that names a server, unless these are a profile's properties: its credentials are
    /// not meant for that server.
    pub fn server_variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok().filter(|url| !url.trim().is_empty() && !self.0.contains_key(PROFILE_KEY))
    }

    /// Processes client properties as Kafka does: resolves config provider references and trims whitespace. Configs
    /// that a tool sends to the cluster are not resolved.
    ///
    /// # Errors
    /// Fails on an invalid provider or reference, and on a misspelt `security.protocol`, which would otherwise select
    /// plaintext.
    pub fn resolve(self) -> Result<Properties, Failure> {
        let text = |os: std::ffi::OsString| os.to_string_lossy().into_owned();
        let environment: Vec<_> = std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect();
        let unresolved = self.0.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect_map();
        let providers = Providers::new(&unresolved, &environment).map_err(Failure::Input)?;
        let mut settings = BTreeMap::new();
        for (key, value) in self.0.iter().filter(|(key, _)| !providers.keys.contains(*key)) {
            let invalid = |cause: &str| Failure::Input(format!("{key} {cause}"));
            if !self.0.contains_key(SECURITY_PROTOCOL_KEY)
                && config_files::closest_match(key, &[SECURITY_PROTOCOL_KEY]).is_some()
            {
                return Err(invalid(&format!("is not a known property; did you mean {SECURITY_PROTOCOL_KEY}?")));
            }
            let value = match providers.resolve(value).map_err(|cause| invalid(&cause))? {
                Some(resolved) if key == SECURITY_PROTOCOL_KEY && resolved.blank_reference.is_some() => {
                    return Err(invalid("has a config provider reference that resolves to an empty value"));
                }
                Some(resolved) => resolved.value,
                None => value.clone(),
            };
            // Do not trim `sasl.password`: it is a librdkafka key, and librdkafka preserves whitespace.
            let value = if key == "sasl.password" { &value } else { value.trim_matches(|c| c <= ' ') };
            settings.insert(key.clone(), value.to_owned());
        }
        Ok(Properties(settings))
    }

    /// Loads a properties file without resolving config provider references. Returns an empty set if `path` is `None`.
    pub fn load(path: Option<&str>) -> Result<Properties, Failure> {
        let mut properties = Properties::default();
        if let Some(path) = path {
            let invalid = |reason: String| Failure::Input(format!("{path}: {reason}"));
            let read = config_files::properties::parse(&small_file::read(path)?).map_err(invalid)?;
            properties.0.extend(read.into_iter().map(|property| (property.key, property.value)));
        }
        Ok(properties)
    }

    /// Adds `key=value` settings, overriding existing ones. As in Kafka's tools, a key without `=` has an empty value.
    /// Fails on an empty key.
    pub fn with_settings<'a>(mut self, settings: impl Iterator<Item = &'a str>) -> Result<Properties, Failure> {
        for setting in settings {
            let (key, value) = setting.split_once('=').unwrap_or((setting, ""));
            if key.trim().is_empty() {
                return Err(Failure::Usage(format!("Invalid command line properties: {setting}")));
            }
            self.0.insert(key.trim().into(), value.into());
        }
        Ok(self)
    }

    /// Returns a property without removing it.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Sets a property, overriding any existing value.
    pub fn set(&mut self, key: &str, value: &str) {
        self.0.insert(key.to_owned(), value.to_owned());
    }

    /// Removes and returns a property.
    pub fn take(&mut self, key: &str) -> Option<String> {
        self.0.remove(key)
    }

    /// Removes a property and returns whether it is `true`, ignoring case.
    pub fn take_flag(&mut self, key: &str) -> Option<bool> {
        self.take(key).map(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// Returns whether any TLS or SASL property is set.
    pub fn has_security(&self) -> bool {
        self.0.keys().any(|key| is_security_key(key))
    }

    /// Removes the TLS and SASL properties and builds the client's security settings from them.
    ///
    /// # Errors
    /// Fails if the settings are unusable, rather than falling back to plaintext.
    pub fn take_security(&mut self) -> Result<Arc<ClientSecurity>, Failure> {
        let security = ClientSecurity::read(&|key| self.0.get(key).cloned()).map_err(Failure::Input)?;
        if !self.0.contains_key(SECURITY_PROTOCOL_KEY) && self.has_security() {
            eprintln!(
                "Warning: {SECURITY_PROTOCOL_KEY} is not set, so the connection is PLAINTEXT and ssl.* and sasl.* do not apply to it"
            );
        }
        self.0.retain(|key, _| !is_security_key(key));
        for warning in security.tls.iter().flat_map(|tls| tls.warnings()) {
            eprintln!("{warning}");
        }
        Ok(security)
    }

    /// Removes and returns the Schema Registry's URL, TLS and authentication properties.
    pub fn take_registry(&mut self) -> Properties {
        let is_registry_key = |key: &String| {
            ["schema.registry.", "basic.auth.", "ssl.", "sasl."].iter().any(|prefix| key.starts_with(prefix))
        };
        let (registry, others) = std::mem::take(&mut self.0).into_iter().partition(|(key, _)| is_registry_key(key));
        self.0 = others;
        Properties(registry)
    }

    /// Prints a warning to standard error for each unused property.
    pub fn warn_unused(&self, tool: &str) {
        // Kafka's tools take the brokers from a flag and ignore `bootstrap.servers` in the file.
        for key in self.0.keys().filter(|key| *key != "bootstrap.servers") {
            eprintln!("{tool}: the property {key} has no effect in this tool");
        }
    }

    /// Returns the properties that have not been taken yet.
    pub fn into_map(self) -> BTreeMap<String, String> {
        self.0
    }
}

/// Matches the security properties of both the Java client and librdkafka.
fn is_security_key(key: &str) -> bool {
    ["security.", "sasl.", "ssl.", "enable.ssl.", "enable.sasl."].iter().any(|prefix| key.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_properties_are_consumed_or_rejected() {
        let with = |settings: &[&str]| Properties::default().with_settings(settings.iter().copied()).unwrap();
        let mut properties = with(&["security.protocol=SSL", "enable.ssl.certificate.verification=false", "acks=1"]);
        assert!(properties.has_security());
        assert!(properties.take_security().unwrap().tls.is_some());
        assert_eq!(properties.0.keys().collect::<Vec<_>>(), ["acks"]);
        assert!(!properties.has_security());
        assert!(with(&["security.protocol=PLAINTEXT"]).take_security().unwrap().tls.is_none());
        assert!(with(&["security.protocol=SASL_SSL"]).take_security().is_err(), "SASL without a username");
        assert_eq!(with(&["nothing"]).get("nothing"), Some(""), "parsed as in Kafka's tools");
        assert!(Properties::default().with_settings(["=x"].into_iter()).is_err());
    }

    #[test]
    fn client_properties_are_resolved_and_trimmed() {
        let secrets = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(secrets.path(), "id=me\r\n").unwrap();
        let reference = format!("client.id=${{file:{}:id}}", secrets.path().display());
        let class = "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider";
        let resolved = |settings: &[&str]| {
            let properties = Properties::default().with_settings(settings.iter().copied()).unwrap();
            properties.resolve().map(|all| format!("{:?}", all.0)).map_err(|failure| failure.to_string())
        };
        let all = resolved(&["config.providers=file", class, &reference, "acks=1 "]);
        assert_eq!(all.as_deref(), Ok(r#"{"acks": "1", "client.id": "me"}"#));
        assert!(resolved(&[&reference]).unwrap_err().contains("config.providers does not list file"));
        for key in ["security.protocl=SSL", "SECURITY_PROTOCOL=SSL", "security.protocol\u{200b}=SSL"] {
            assert!(resolved(&[key]).unwrap_err().contains("did you mean security.protocol?"), "{key}");
        }
    }
}
