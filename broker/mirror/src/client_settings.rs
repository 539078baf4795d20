//! Reads the TLS and SASL settings for a mirror's source.
//!
//! They are in a file on each node, so no password reaches the metadata or a backup. The file names the cluster that it is for.
//! Otherwise whoever may create a mirror could have the broker send that password to any address.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use config_files::providers::Providers;
use ordered::{CollectOrdered, OrderBy};
use security::ClientSecurity;

const FILE_MAX_BYTES: u64 = 1 << 20;

/// The addresses in a list of bootstrap servers, sorted. As in Kafka's clients, each may have a listener name as its prefix.
pub(super) fn addresses(list: &str) -> Vec<String> {
    let address = |entry: &str| entry.rsplit("://").next().unwrap_or(entry).trim().to_owned();
    let mut addresses: Vec<_> = list.split(',').map(address).filter(|address| !address.is_empty()).collect();
    addresses.order();
    addresses
}

/// Returns the settings of mirror `name`, or plaintext without a file. Blocks on the disk.
///
/// # Errors
/// A message with the remedy, and without any value from the file.
pub(super) fn read(dir: Option<&Path>, name: &str, source: &str) -> Result<Arc<ClientSecurity>, String> {
    let Some(dir) = dir else { return Ok(ClientSecurity::plaintext()) };
    let path = dir.join(format!("{name}.properties"));
    let read = || match path.try_exists() {
        Ok(false) if dir.is_dir() => Ok(ClientSecurity::plaintext()),
        _ => parse(&config_files::read_file(&path, FILE_MAX_BYTES)?, dir, source),
    };
    read().map_err(|problem| format!("{}: {problem}", path.display()))
}

fn parse(bytes: &[u8], dir: &Path, source: &str) -> Result<Arc<ClientSecurity>, String> {
    let properties = config_files::properties::parse(bytes)?;
    let unresolved: BTreeMap<&str, &str> = properties.iter().map(|one| (&*one.key, &*one.value)).collect_map();
    let text = |os: std::ffi::OsString| os.to_string_lossy().into_owned();
    let environment: Vec<_> = std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect();
    let (providers, mut settings) = (Providers::new(&unresolved, &environment)?, BTreeMap::<String, String>::new());
    for (key, value) in unresolved {
        // An error about this value would show the secret.
        if key != "sasl.jaas.config"
            && !key.contains("password")
            && ["password=", "secret="].iter().any(|text| value.contains(text))
        {
            return Err(format!("{key} has another setting on its line; put each on its own"));
        }
        let resolved = providers.resolve(value).map_err(|problem| format!("{key} {problem}"))?;
        let value = resolved.as_ref().map_or(value, |resolved| &resolved.value);
        // librdkafka keeps the whitespace in a password.
        let value = if key == "sasl.password" { value } else { value.trim() };
        let is_file = key.ends_with(".location") && !value.is_empty() && dir.join(value).exists();
        settings.insert(key.to_owned(), if is_file { dir.join(value).display().to_string() } else { value.to_owned() });
    }
    if settings.get("bootstrap.servers").is_none_or(|listed| addresses(listed) != addresses(source)) {
        return Err(format!(
            "these settings are used only for the cluster that they name; set bootstrap.servers={source}"
        ));
    }
    if settings.get("security.protocol").is_none_or(String::is_empty) {
        return Err("security.protocol is not set; set it to PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL".to_owned());
    }
    ClientSecurity::read(&|key| settings.get(key).cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SASL: &str =
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=u\nsasl.password=hunter2\n";

    #[test]
    fn password_is_used_only_for_the_cluster_that_the_file_names() {
        let dir = tempfile::tempdir().unwrap();
        let read_with = |content: &str, source| {
            std::fs::write(dir.path().join("old.properties"), content).unwrap();
            read(Some(dir.path()), "old", source).map(|security| security.sasl.is_some())
        };
        let named = format!("bootstrap.servers=b:1, SASL_PLAINTEXT://a:1\r\n{SASL}");
        assert_eq!(read_with(&named, "a:1,b:1"), Ok(true));
        for (content, source) in [(named.as_str(), "a:1,b:1,c:1"), (&named, "c:1"), (SASL, "a:1")] {
            let refusal = read_with(content, source).unwrap_err();
            assert!(refusal.contains("set bootstrap.servers=") && !refusal.contains("hunter2"), "{refusal}");
        }
        assert!(read_with("bootstrap.servers=a:1\nsecurity.protocl=SSL", "a:1").unwrap_err().contains("is not set"));
        let joined = read_with(&named.replace("PLAIN\n", "PLAIN sasl.password=hunter2\n"), "a:1,b:1").unwrap_err();
        assert!(!joined.to_lowercase().contains("hunter2"), "{joined}");
        assert!(read(Some(dir.path()), "other", "a:1").unwrap().sasl.is_none());
        assert!(read(Some(&dir.path().join("unmounted")), "old", "a:1").is_err());
    }
}
