//! Resolves a command's bootstrap servers and security settings from the command line, the environment and a Kafka
//! client properties file.

use std::path::Path;

use client::Target;

use crate::error::Failure;
use crate::profile;
use crate::properties::Properties;

pub const DEFAULT_BOOTSTRAP: &str = "127.0.0.1:9092";
/// The environment variable that names the client properties file.
pub const CONFIG_VARIABLE: &str = "OTTLA_CLIENT_CONFIG";

/// Returns the cluster that an `ottla` subcommand connects to. Also returns all client properties, because they may
/// configure other services too.
///
/// # Errors
/// Fails if the properties file is unreadable or its security settings are invalid.
pub fn resolve(
    bootstrap: Option<&str>,
    config: Option<&Path>,
    profile: Option<&str>,
) -> Result<(Target, Properties), Failure> {
    let mut properties = match profile {
        Some(name) => profile::load(name)?,
        None => Properties::load_client(config.map(Path::to_string_lossy).as_deref())?,
    };
    let all = properties.clone();
    let security = properties.take_security()?;
    // `bootstrap.servers` is the Java client's key, and `metadata.broker.list` is librdkafka's.
    let from_file = properties.take("bootstrap.servers").or_else(|| properties.take("metadata.broker.list"));
    let bootstrap = match (bootstrap.map(str::to_owned).or(from_file), profile) {
        (Some(bootstrap), _) => bootstrap,
        (None, Some(name)) => return Err(Failure::Input(format!("profile {name} does not set bootstrap.servers"))),
        (None, None) => DEFAULT_BOOTSTRAP.into(),
    };
    Ok((Target { bootstrap, security }, all))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn bootstrap_option_overrides_the_properties_file() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        writeln!(file, "bootstrap.servers = k:1").unwrap();
        let target = |bootstrap: Option<&str>, config: bool| {
            resolve(bootstrap, config.then(|| file.path()), None).unwrap().0.bootstrap
        };
        assert_eq!(target(None, false), DEFAULT_BOOTSTRAP);
        assert_eq!(target(None, true), "k:1");
        assert_eq!(target(Some("k:2"), true), "k:2");
    }
}
