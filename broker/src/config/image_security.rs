//! Translates the security variables of Kafka's container images into Kafka settings.
//!
//! The Apache and Confluent images name files in `/etc/kafka/secrets`, and pass the JAAS file as a JVM option.
//! Bitnami's image lists users with passwords, and looks for key stores at fixed mount points.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use security::{Secret, parse_jaas_file};

use super::accounts::Account;
use super::secured::STORES;
use super::source::{ConfigSource, Origin, Setting};

/// Set by `KAFKA_OPTS=-Djava.security.auth.login.config=FILE`.
pub(super) const LOGIN_FILE: &str = "java.security.auth.login.config";
const SECRETS: &str = "/etc/kafka/secrets";
/// The default locations of the JAAS file in Bitnami's image.
const LOGIN_FILES: [&str; 2] = ["/opt/bitnami/kafka/config/kafka_jaas.conf", "/bitnami/kafka/config/kafka_jaas.conf"];
/// The directories where stores are mounted, each with whether client certificates are then required.
const PLACES: [(&str, bool); 3] =
    [("/opt/bitnami/kafka/config/certs", true), ("/bitnami/kafka/config/certs", true), (SECRETS, false)];
/// Key store file names, each with its separate private key file, if any. The last is cert-manager's.
const MOUNTED: [(&str, Option<&str>); 3] =
    [("kafka.keystore.jks", None), ("kafka.keystore.pem", Some("kafka.keystore.key")), ("tls.crt", Some("tls.key"))];
const TRUSTED: [&str; 3] = ["kafka.truststore.jks", "kafka.truststore.pem", "ca.crt"];
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The image-specific keys. None of them is a Kafka key.
const KEYS: &[&str] = &[
    LOGIN_FILE,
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
pub(super) fn is_known(key: &str) -> bool {
    KEYS.contains(&key)
}

/// Replaces the image-specific keys in `given` with equivalent Kafka settings, unless those are already set. Returns
/// one message per problem.
pub(super) fn translate(given: &mut BTreeMap<String, Setting>, config: &mut ConfigSource) -> Vec<String> {
    let taken = KEYS.iter().filter_map(|key| Some((*key, given.remove(*key)?)));
    let taken: BTreeMap<&str, Setting> = taken.filter(|(_, setting)| !setting.value.trim().is_empty()).collect();
    let mut image = Image { taken, given, problems: Vec::new() };
    image.named_files(Path::new(SECRETS));
    image.mounted_stores(&PLACES);
    image.certificates_of_clients();
    image.users_of_bitnami(config);
    image.logins(config, &LOGIN_FILES);
    image.problems
}

fn is_there(path: &Path) -> bool {
    // An inaccessible path counts as present, so that reading it reports the error.
    path.try_exists().unwrap_or(true)
}

struct Image<'a> {
    taken: BTreeMap<&'static str, Setting>,
    given: &'a mut BTreeMap<String, Setting>,
    problems: Vec<String>,
}

impl Image<'_> {
    fn set(&mut self, key: &str, value: String, origin: Origin) {
        self.given.entry(key.to_owned()).or_insert(Setting { value, origin });
    }

    /// Reads a file named by a setting, and records a problem on failure.
    fn read(&mut self, key: &str, path: &Path) -> Option<String> {
        let problem = match declared::read_file(path, MAX_FILE_BYTES).and_then(|bytes| declared::decode(&bytes)) {
            Ok(text) => return Some(text),
            Err(problem) => problem,
        };
        let origin = self.taken.get(key).map(|setting| format!(" ({})", setting.origin)).unwrap_or_default();
        self.problems.push(format!("{key}{origin}: {}: {problem}", path.display()));
        None
    }

    /// Whether any listener setting contains `part` of a protocol name.
    fn speaks_of(&self, part: &str) -> bool {
        ["listeners", "advertised.listeners", "listener.security.protocol.map"]
            .iter()
            .any(|key| self.given.get(*key).is_some_and(|setting| setting.value.to_uppercase().contains(part)))
    }

    /// Handles files in `secrets`. As in the images, they override the equivalent Kafka keys if an advertised
    /// listener's name ends in SSL. The trust store overrides only if clients are also asked for certificates.
    fn named_files(&mut self, secrets: &Path) {
        let says = |key: &str, part: &str| self.given.get(key).is_some_and(|setting| setting.value.contains(part));
        let asks_clients = says("ssl.client.auth", "requ");
        let keystore = says("advertised.listeners", "SSL://");
        let truststore = keystore && asks_clients;
        for (name, key, counts) in [
            ("ssl.keystore.filename", "ssl.keystore.location", keystore),
            ("ssl.truststore.filename", "ssl.truststore.location", truststore),
        ] {
            let Some(Setting { value, origin }) = self.taken.get(name).cloned() else { continue };
            let path = secrets.join(value);
            let is_there = is_there(&path);
            if counts && is_there {
                self.given.remove(key);
            }
            if is_there || name == "ssl.keystore.filename" || asks_clients {
                self.set(key, path.to_string_lossy().into_owned(), origin);
            }
        }
        for (name, key, counts) in [
            ("ssl.keystore.credentials", "ssl.keystore.password", keystore),
            ("ssl.key.credentials", "ssl.key.password", keystore),
            ("ssl.truststore.credentials", "ssl.truststore.password", truststore),
        ] {
            let Some(Setting { value, origin }) = self.taken.get(name).cloned() else { continue };
            let path = secrets.join(value);
            let is_needless = key == "ssl.truststore.password" && !self.given.contains_key("ssl.truststore.location");
            if is_needless || (self.given.contains_key(key) && !(counts && is_there(&path))) {
                continue;
            }
            if !is_there(&path) {
                // Do not log the value: it may be the password itself.
                self.problems.push(format!(
                    "{name} ({origin}) must name a password file in {}, but no such file exists; to set the password \
                     directly, use {key}",
                    secrets.display()
                ));
            } else if let Some(password) = self.read(name, &path) {
                let value = declared::trim_trailing_blank_lines(&password).to_owned();
                self.given.insert(key.to_owned(), Setting { value, origin });
            }
        }
    }

    /// Translates Bitnami's per-listener variables such as `KAFKA_TLS_EXTERNAL_CLIENT_AUTH`.
    fn certificates_of_clients(&mut self) {
        let listener = |key: &str| Some(key.strip_prefix("tls.")?.strip_suffix(".client.auth")?.to_owned());
        let named: Vec<_> = self.given.keys().filter_map(|key| Some((key.clone(), listener(key)?))).collect();
        for (key, listener) in named {
            if let Some(Setting { value, origin }) = self.given.remove(&key) {
                self.set(&format!("listener.name.{listener}.ssl.client.auth"), value, origin);
            }
        }
    }

    /// Detects stores that images and Helm charts mount at well-known paths without configuring them. Bitnami's image
    /// then also requires client certificates.
    fn mounted_stores(&mut self, places: &[(&str, bool)]) {
        if !self.speaks_of("SSL") || STORES.iter().any(|key| self.given.contains_key(*key)) {
            return;
        }
        let is_other = |name: &str| {
            let kind = self.taken.get("tls.type").map(|setting| setting.value.to_uppercase());
            kind.is_some_and(|kind| (kind == "JKS") != name.ends_with(".jks"))
        };
        let stores = places.iter().flat_map(|(place, asks_clients)| {
            MOUNTED.iter().map(move |(name, key)| (Path::new(place).join(name), *key, *asks_clients))
        });
        let mut stores = stores.filter(|(store, ..)| !is_other(&store.to_string_lossy()) && store.exists());
        let Some((store, key, asks_clients)) = stores.next() else { return };
        let origin = || Origin::Image(store.clone());
        let text = |path: &Path| path.to_string_lossy().into_owned();
        let mut passwords = vec!["ssl.key.password"];
        match key {
            Some(key) => {
                self.set("ssl.certificate.location", text(&store), origin());
                self.set("ssl.key.location", text(&store.with_file_name(key)), origin());
            }
            None => {
                self.set("ssl.keystore.location", text(&store), origin());
                passwords.push("ssl.keystore.password");
            }
        }
        let named = self.taken.get("tls.truststore.file").map(|setting| PathBuf::from(&setting.value));
        let mut trusted = named.into_iter().chain(TRUSTED.iter().map(|name| store.with_file_name(name)));
        if let Some(trusted) = trusted.find(|path| path.exists()) {
            if text(&trusted).ends_with(".jks") {
                passwords.push("ssl.truststore.password");
            }
            self.set("ssl.truststore.location", text(&trusted), origin());
        }
        if let Some(Setting { value, origin }) = self.taken.get("certificate.password").cloned() {
            passwords.into_iter().for_each(|key| self.set(key, value.clone(), origin.clone()));
        }
        let usual = asks_clients.then(|| Setting { value: "required".to_owned(), origin: origin() });
        if let Some(Setting { value, origin }) = self.taken.get("tls.client.auth").cloned().or(usual) {
            self.set("ssl.client.auth", value, origin);
        }
    }

    fn users_of_bitnami(&mut self, config: &mut ConfigSource) {
        let list = |key: &str| {
            let text = self.taken.get(key).map(|setting| &*setting.value).unwrap_or_default();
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
        let one = |name: &str, password: &str, usual: &str| -> Option<Account> {
            let password = self.taken.get(password)?;
            let name = self.taken.get(name).map_or_else(|| usual.to_owned(), |setting| setting.value.clone());
            Some((name, Secret::new(&*password.value)))
        };
        let accounts = &mut config.accounts;
        accounts.users.extend(users.into_iter().zip(passwords.into_iter().map(Secret::new)));
        accounts.inter_broker = one("inter.broker.user", "inter.broker.password", "user");
        accounts.controllers = one("controller.user", "controller.password", "controller_user");
        // If a client user has the same name, that user's password takes precedence.
        if let Some((name, password)) = accounts.inter_broker.clone() {
            accounts.users.entry(name).or_insert(password);
        }
    }

    /// Loads the JAAS file named in the JVM options, or else a mounted one.
    fn logins(&mut self, config: &mut ConfigSource, places: &[&str]) {
        let named = self.taken.get(LOGIN_FILE).map(|setting| PathBuf::from(&setting.value));
        let mounted = || places.iter().map(PathBuf::from).find(|path| path.exists() && self.speaks_of("SASL"));
        let Some(path) = named.or_else(mounted) else { return };
        let Some(text) = self.read(LOGIN_FILE, &path) else { return };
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
    fn named_files_count_where_the_images_look_at_them() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("store"), "").unwrap();
        std::fs::write(directory.path().join("creds"), "opened\n").unwrap();
        let one = |value: &str| Setting { value: value.to_owned(), origin: Origin::CommandLine };
        let read = |listener: &str, credentials: &str, password: Option<&str>| {
            let mut given = BTreeMap::from([
                ("advertised.listeners".to_owned(), one(listener)),
                ("ssl.keystore.location".to_owned(), one("/said")),
            ]);
            given.extend(password.map(|password| ("ssl.keystore.password".to_owned(), one(password))));
            let taken = BTreeMap::from([
                ("ssl.keystore.filename", one("store")),
                ("ssl.keystore.credentials", one(credentials)),
            ]);
            let mut image = Image { taken, given: &mut given, problems: Vec::new() };
            image.named_files(directory.path());
            let problems = image.problems.join("\n");
            let value = |key: &str| given.get(key).map(|setting| setting.value.clone()).unwrap_or_default();
            let location = value("ssl.keystore.location").replace(directory.path().to_str().unwrap(), "");
            ([location, value("ssl.keystore.password")], problems)
        };
        let counts = |location: &str, password: &str| ([location.to_owned(), password.to_owned()], String::new());
        // Some deployments put the password file's name in both variables.
        assert_eq!(read("SSL://a:1", "creds", Some("creds")), counts("/store", "opened"));
        assert_eq!(read("OUTER://a:1", "creds", Some("said")), counts("/said", "said"));
        assert_eq!(read("OUTER://a:1", "creds", None), counts("/said", "opened"));
        // Others put the password itself in both.
        assert_eq!(read("SSL://a:1", "hunter2", Some("hunter2")), counts("/store", "hunter2"));
        let (_, problems) = read("SSL://a:1", "hunter2", None);
        assert!(
            problems.contains("directly, use ssl.keystore.password") && !problems.contains("hunter2"),
            "{problems}"
        );
    }

    #[test]
    fn mounted_stores_are_found_by_their_names() {
        let directory = tempfile::tempdir().unwrap();
        let place = directory.path().to_str().unwrap();
        let found = |names: &[&str], asks_clients| {
            names.iter().for_each(|name| std::fs::write(directory.path().join(name), "").unwrap());
            let one = |value: &str| Setting { value: value.to_owned(), origin: Origin::CommandLine };
            let mut given = BTreeMap::from([("listeners".to_owned(), one("SASL_SSL://:9092"))]);
            let taken = BTreeMap::from([("certificate.password", one("x"))]);
            Image { taken, given: &mut given, problems: Vec::new() }.mounted_stores(&[(place, asks_clients)]);
            names.iter().for_each(|name| std::fs::remove_file(directory.path().join(name)).unwrap());
            given.remove("listeners");
            given
                .into_iter()
                .map(|(key, setting)| format!("{key}={}", setting.value.replace(place, "")))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            found(&["tls.crt", "tls.key", "ca.crt"], false),
            [
                "ssl.certificate.location=/tls.crt",
                "ssl.key.location=/tls.key",
                "ssl.key.password=x",
                "ssl.truststore.location=/ca.crt"
            ]
        );
        assert_eq!(
            found(&["kafka.keystore.jks", "kafka.truststore.jks"], true),
            [
                "ssl.client.auth=required",
                "ssl.key.password=x",
                "ssl.keystore.location=/kafka.keystore.jks",
                "ssl.keystore.password=x",
                "ssl.truststore.location=/kafka.truststore.jks",
                "ssl.truststore.password=x"
            ]
        );
        assert!(found(&[], true).is_empty());
    }
}
