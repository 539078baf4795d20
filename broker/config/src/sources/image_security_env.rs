//! Translates the security variables of Kafka's container images into Kafka settings.
//!
//! The Apache and Confluent images name files in `/etc/kafka/secrets`, and pass the JAAS file as a JVM option.
//! Bitnami's image lists users with passwords, and looks for key stores at fixed mount points.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ordered::CollectOrdered;
use security::{Secret, parse_jaas_file};

use super::accounts::Account;
use super::setting::{Origin, Setting};
use super::static_config::ConfigSource;
use crate::keys::ssl::KEYSTORE_KEYS;

/// Set by `KAFKA_OPTS=-Djava.security.auth.login.config=FILE`.
pub(super) const JAAS_FILE_KEY: &str = "java.security.auth.login.config";
const SECRETS_DIR: &str = "/etc/kafka/secrets";
/// The default locations of the JAAS file in Bitnami's image.
const DEFAULT_JAAS_FILES: [&str; 2] =
    ["/opt/bitnami/kafka/config/kafka_jaas.conf", "/bitnami/kafka/config/kafka_jaas.conf"];
/// The directories where TLS stores are mounted, each with whether a store found there makes client certificates
/// required.
const STORE_DIRS: [(&str, bool); 3] =
    [("/opt/bitnami/kafka/config/certs", true), ("/bitnami/kafka/config/certs", true), (SECRETS_DIR, false)];
/// Key store file names, each with its separate private key file, if any. The last entry has the names that
/// cert-manager uses.
const KEYSTORE_FILES: [(&str, Option<&str>); 3] =
    [("kafka.keystore.jks", None), ("kafka.keystore.pem", Some("kafka.keystore.key")), ("tls.crt", Some("tls.key"))];
const TRUSTSTORE_FILES: [&str; 3] = ["kafka.truststore.jks", "kafka.truststore.pem", "ca.crt"];
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The keys that only the container images define. None of them is a Kafka key.
const IMAGE_KEYS: &[&str] = &[
    JAAS_FILE_KEY,
    "ssl.keystore.filename",
    "ssl.keystore.credentials",
    "ssl.key.credentials",
    "ssl.truststore.filename",
    "ssl.truststore.credentials",
    "certificate.password",
    "tls.client.auth",
    "tls.truststore.file",
    "tls.type",
    "client.users",
    "client.passwords",
    "inter.broker.user",
    "inter.broker.password",
    "controller.user",
    "controller.password",
];

/// Whether `key` is handled by this module.
pub(crate) fn is_image_key(key: &str) -> bool {
    IMAGE_KEYS.contains(&key)
}

/// Replaces the image-specific keys in `settings` with equivalent Kafka settings, unless those are already set. Returns
/// one message per problem.
pub(crate) fn translate(settings: &mut BTreeMap<String, Setting>, config: &mut ConfigSource) -> Vec<String> {
    let image_settings = IMAGE_KEYS.iter().filter_map(|key| Some((*key, settings.remove(*key)?)));
    let image_settings: BTreeMap<&str, Setting> =
        image_settings.filter(|(_, setting)| !setting.value.trim().is_empty()).collect_map();
    let mut translator = Translator { image_settings, settings, problems: Vec::new() };
    translator.translate_secret_files(Path::new(SECRETS_DIR));
    translator.detect_mounted_stores(&STORE_DIRS);
    translator.translate_client_auth();
    translator.translate_bitnami_users(config);
    translator.load_jaas_file(config, &DEFAULT_JAAS_FILES);
    translator.problems
}

fn may_exist(path: &Path) -> bool {
    // An inaccessible path counts as present, so that reading it reports the error.
    path.try_exists().unwrap_or(true)
}

struct Translator<'a> {
    image_settings: BTreeMap<&'static str, Setting>,
    settings: &'a mut BTreeMap<String, Setting>,
    problems: Vec<String>,
}

impl Translator<'_> {
    fn set_if_absent(&mut self, key: &str, value: String, origin: Origin) {
        self.settings.entry(key.to_owned()).or_insert(Setting { value, origin });
    }

    /// Reads a file named by a setting, and records a problem on failure.
    fn read(&mut self, key: &str, path: &Path) -> Option<String> {
        let problem = match config_files::read_file(path, MAX_FILE_BYTES).and_then(|bytes| config_files::decode(&bytes))
        {
            Ok(text) => return Some(text),
            Err(problem) => problem,
        };
        let origin = self.image_settings.get(key).map(|setting| format!(" ({})", setting.origin)).unwrap_or_default();
        self.problems.push(format!("{key}{origin}: {}: {problem}", path.display()));
        None
    }

    /// Whether any listener setting contains `part`, a fragment of a security protocol name.
    fn listeners_mention(&self, part: &str) -> bool {
        ["listeners", "advertised.listeners", "listener.security.protocol.map"]
            .iter()
            .any(|key| self.settings.get(*key).is_some_and(|setting| setting.value.to_uppercase().contains(part)))
    }

    /// Translates the `ssl.*.filename` and `ssl.*.credentials` keys, which name files in `secrets`. As in the Apache
    /// and Confluent container images, they override the equivalent Kafka keys if an advertised listener's name ends in
    /// SSL. The trust store keys override only if clients are also asked for certificates.
    fn translate_secret_files(&mut self, secrets: &Path) {
        let contains =
            |key: &str, part: &str| self.settings.get(key).is_some_and(|setting| setting.value.contains(part));
        let wants_client_auth = contains("ssl.client.auth", "requ");
        let overrides_keystore = contains("advertised.listeners", "SSL://");
        let overrides_truststore = overrides_keystore && wants_client_auth;
        for (name, key, overrides) in [
            ("ssl.keystore.filename", "ssl.keystore.location", overrides_keystore),
            ("ssl.truststore.filename", "ssl.truststore.location", overrides_truststore),
        ] {
            let Some(Setting { value, origin }) = self.image_settings.get(name).cloned() else { continue };
            let path = secrets.join(value);
            let exists = may_exist(&path);
            if overrides && exists {
                self.settings.remove(key);
            }
            if exists || name == "ssl.keystore.filename" || wants_client_auth {
                self.set_if_absent(key, path.to_string_lossy().into_owned(), origin);
            }
        }
        for (name, key, overrides) in [
            ("ssl.keystore.credentials", "ssl.keystore.password", overrides_keystore),
            ("ssl.key.credentials", "ssl.key.password", overrides_keystore),
            ("ssl.truststore.credentials", "ssl.truststore.password", overrides_truststore),
        ] {
            let Some(Setting { value, origin }) = self.image_settings.get(name).cloned() else { continue };
            let path = secrets.join(value);
            let is_unused = key == "ssl.truststore.password" && !self.settings.contains_key("ssl.truststore.location");
            if is_unused || (self.settings.contains_key(key) && !(overrides && may_exist(&path))) {
                continue;
            }
            if !may_exist(&path) {
                // Do not log the value: it may be the password itself.
                self.problems.push(format!(
                    "{name} ({origin}) must name a password file in {}, but no such file exists; to set the password \
                     directly, use {key}",
                    secrets.display()
                ));
            } else if let Some(password) = self.read(name, &path) {
                let value = config_files::trim_trailing_blank_lines(&password).to_owned();
                self.settings.insert(key.to_owned(), Setting { value, origin });
            }
        }
    }

    /// Translates Bitnami's per-listener variables such as `KAFKA_TLS_EXTERNAL_CLIENT_AUTH`.
    fn translate_client_auth(&mut self) {
        let listener = |key: &str| Some(key.strip_prefix("tls.")?.strip_suffix(".client.auth")?.to_owned());
        let named: Vec<_> = self.settings.keys().filter_map(|key| Some((key.clone(), listener(key)?))).collect();
        for (key, listener) in named {
            if let Some(Setting { value, origin }) = self.settings.remove(&key) {
                self.set_if_absent(&format!("listener.name.{listener}.ssl.client.auth"), value, origin);
            }
        }
    }

    /// Detects TLS stores that container images and Helm charts mount at well-known paths without configuring them. A
    /// store in one of Bitnami's directories also makes client certificates required, as in Bitnami's image.
    fn detect_mounted_stores(&mut self, directories: &[(&str, bool)]) {
        if !self.listeners_mention("SSL") || KEYSTORE_KEYS.iter().any(|key| self.settings.contains_key(*key)) {
            return;
        }
        let is_other_type = |name: &str| {
            let kind = self.image_settings.get("tls.type").map(|setting| setting.value.to_uppercase());
            kind.is_some_and(|kind| (kind == "JKS") != name.ends_with(".jks"))
        };
        let stores = directories.iter().flat_map(|(dir, wants_client_auth)| {
            KEYSTORE_FILES.iter().map(move |(name, key)| (Path::new(dir).join(name), *key, *wants_client_auth))
        });
        let mut stores = stores.filter(|(store, ..)| !is_other_type(&store.to_string_lossy()) && store.exists());
        let Some((store, key, wants_client_auth)) = stores.next() else { return };
        let origin = || Origin::ImageConvention(store.clone());
        let text = |path: &Path| path.to_string_lossy().into_owned();
        let mut password_keys = vec!["ssl.key.password"];
        match key {
            Some(key) => {
                self.set_if_absent("ssl.certificate.location", text(&store), origin());
                self.set_if_absent("ssl.key.location", text(&store.with_file_name(key)), origin());
            }
            None => {
                self.set_if_absent("ssl.keystore.location", text(&store), origin());
                password_keys.push("ssl.keystore.password");
            }
        }
        let named = self.image_settings.get("tls.truststore.file").map(|setting| PathBuf::from(&setting.value));
        let mut trusted = named.into_iter().chain(TRUSTSTORE_FILES.iter().map(|name| store.with_file_name(name)));
        if let Some(trusted) = trusted.find(|path| path.exists()) {
            if text(&trusted).ends_with(".jks") {
                password_keys.push("ssl.truststore.password");
            }
            self.set_if_absent("ssl.truststore.location", text(&trusted), origin());
        }
        if let Some(Setting { value, origin }) = self.image_settings.get("certificate.password").cloned() {
            password_keys.into_iter().for_each(|key| self.set_if_absent(key, value.clone(), origin.clone()));
        }
        let default = wants_client_auth.then(|| Setting { value: "required".to_owned(), origin: origin() });
        if let Some(Setting { value, origin }) = self.image_settings.get("tls.client.auth").cloned().or(default) {
            self.set_if_absent("ssl.client.auth", value, origin);
        }
    }

    fn translate_bitnami_users(&mut self, config: &mut ConfigSource) {
        let list = |key: &str| {
            let text = self.image_settings.get(key).map(|setting| &*setting.value).unwrap_or_default();
            let parts = text.split([',', ';', ' ', '\t', '\r', '\n']).filter(|part| !part.is_empty());
            parts.map(str::to_owned).collect::<Vec<_>>()
        };
        let (users, passwords) = (list("client.users"), list("client.passwords"));
        if users.len() != passwords.len() {
            self.problems.push(format!(
                "KAFKA_CLIENT_USERS names {} users, and KAFKA_CLIENT_PASSWORDS has {} passwords; each user needs one",
                users.len(),
                passwords.len()
            ));
        }
        let account = |name: &str, password: &str, default: &str| -> Option<Account> {
            let password = self.image_settings.get(password)?;
            let name =
                self.image_settings.get(name).map_or_else(|| default.to_owned(), |setting| setting.value.clone());
            Some((name, Secret::new(&*password.value)))
        };
        let accounts = &mut config.accounts;
        accounts.users.extend(users.into_iter().zip(passwords.into_iter().map(Secret::new)));
        accounts.inter_broker = account("inter.broker.user", "inter.broker.password", "user");
        accounts.controllers = account("controller.user", "controller.password", "controller_user");
        // Add the inter-broker account to the users. If a client user has the same name, keep that user's password.
        if let Some((name, password)) = accounts.inter_broker.clone() {
            accounts.users.entry(name).or_insert(password);
        }
    }

    /// Loads the JAAS file named in the JVM options, or else one that is mounted at one of `default_paths`.
    fn load_jaas_file(&mut self, config: &mut ConfigSource, default_paths: &[&str]) {
        let named = self.image_settings.get(JAAS_FILE_KEY).map(|setting| PathBuf::from(&setting.value));
        let mounted =
            || default_paths.iter().map(PathBuf::from).find(|path| path.exists() && self.listeners_mention("SASL"));
        let Some(path) = named.or_else(mounted) else { return };
        let Some(text) = self.read(JAAS_FILE_KEY, &path) else { return };
        match parse_jaas_file(&text) {
            Ok(entries) => config.jaas_entries = Arc::new(entries),
            Err(problem) => self.problems.push(format!("{}: {problem}", path.display())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_files_override_settings_as_in_kafka_images() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("store"), "").unwrap();
        std::fs::write(directory.path().join("creds"), "from-file\n").unwrap();
        let setting_of = |value: &str| Setting { value: value.to_owned(), origin: Origin::CommandLine };
        let read = |listener: &str, credentials: &str, password: Option<&str>| {
            let mut settings = BTreeMap::from([
                ("advertised.listeners".to_owned(), setting_of(listener)),
                ("ssl.keystore.location".to_owned(), setting_of("/explicit")),
            ]);
            settings.extend(password.map(|password| ("ssl.keystore.password".to_owned(), setting_of(password))));
            let image_settings = BTreeMap::from([
                ("ssl.keystore.filename", setting_of("store")),
                ("ssl.keystore.credentials", setting_of(credentials)),
            ]);
            let mut translator = Translator { image_settings, settings: &mut settings, problems: Vec::new() };
            translator.translate_secret_files(directory.path());
            let problems = translator.problems.join("\n");
            let value = |key: &str| settings.get(key).map(|setting| setting.value.clone()).unwrap_or_default();
            let location = value("ssl.keystore.location").replace(directory.path().to_str().unwrap(), "");
            ([location, value("ssl.keystore.password")], problems)
        };
        let expect = |location: &str, password: &str| ([location.to_owned(), password.to_owned()], String::new());
        // Some deployments put the password file's name in both the credentials variable and the password variable.
        assert_eq!(read("SSL://a:1", "creds", Some("creds")), expect("/store", "from-file"));
        assert_eq!(read("OUTER://a:1", "creds", Some("explicit")), expect("/explicit", "explicit"));
        assert_eq!(read("OUTER://a:1", "creds", None), expect("/explicit", "from-file"));
        // Some deployments put the password itself, rather than a file name, in both the credentials variable and the
        // password variable.
        assert_eq!(read("SSL://a:1", "hunter2", Some("hunter2")), expect("/store", "hunter2"));
        let (_, problems) = read("SSL://a:1", "hunter2", None);
        assert!(
            problems.contains("directly, use ssl.keystore.password") && !problems.contains("hunter2"),
            "{problems}"
        );
    }

    #[test]
    fn mounted_stores_are_found_by_their_names() {
        let directory = tempfile::tempdir().unwrap();
        let dir = directory.path().to_str().unwrap();
        let detect = |names: &[&str], wants_client_auth| {
            names.iter().for_each(|name| std::fs::write(directory.path().join(name), "").unwrap());
            let setting_of = |value: &str| Setting { value: value.to_owned(), origin: Origin::CommandLine };
            let mut settings = BTreeMap::from([("listeners".to_owned(), setting_of("SASL_SSL://:9092"))]);
            let image_settings = BTreeMap::from([("certificate.password", setting_of("x"))]);
            Translator { image_settings, settings: &mut settings, problems: Vec::new() }
                .detect_mounted_stores(&[(dir, wants_client_auth)]);
            names.iter().for_each(|name| std::fs::remove_file(directory.path().join(name)).unwrap());
            settings.remove("listeners");
            settings
                .into_iter()
                .map(|(key, setting)| format!("{key}={}", setting.value.replace(dir, "")))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            detect(&["tls.crt", "tls.key", "ca.crt"], false),
            [
                "ssl.certificate.location=/tls.crt",
                "ssl.key.location=/tls.key",
                "ssl.key.password=x",
                "ssl.truststore.location=/ca.crt"
            ]
        );
        assert_eq!(
            detect(&["kafka.keystore.jks", "kafka.truststore.jks"], true),
            [
                "ssl.client.auth=required",
                "ssl.key.password=x",
                "ssl.keystore.location=/kafka.keystore.jks",
                "ssl.keystore.password=x",
                "ssl.truststore.location=/kafka.truststore.jks",
                "ssl.truststore.password=x"
            ]
        );
        assert!(detect(&[], true).is_empty());
    }
}
