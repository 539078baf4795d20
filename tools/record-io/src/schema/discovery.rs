//! Finds the Schema Registry of the cluster that a command connects to.
//!
//! Schema IDs are meaningful only within one registry, so another cluster's registry would decode records with the
//! wrong schema. The broker's configuration gives the port. The registry's Kafka cluster ID confirms the match,
//! because a port mapping or a second broker on the host can put a different registry at that address.
//!
//! A client that uses TLS for the brokers never sends its password over the network to a discovered registry without TLS.

use std::net::IpAddr;

use client::{ClientError, Connection, Target};
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use serde_json::Value;
use toolkit::CLIENT_ID;
use toolkit::admin::nodes;
use toolkit::connection_settings::DEFAULT_BOOTSTRAP;
use toolkit::error::Failure;
use toolkit::properties::Properties;

use super::registry_client::{DEFAULT_PORT, RegistryClient};

const LISTENER_KEY: &str = "ottla.registry.listener";
const IDENTITY_PATH: &str = "/v1/metadata/id";
const REMEDY: &str = "set --registry URL or $OTTLA_REGISTRY_URL";

/// The information from the cluster that locates its registry.
struct RegistryHint {
    cluster_id: String,
    /// The host at which the broker was reached.
    host: String,
    /// The value of `ottla.registry.listener`, which may be unset. `None` if the broker does not reveal it.
    listener: Option<Option<String>>,
}

/// Returns the configured registry, or else discovers the cluster's own. Returns `None` if it is configured as `none`.
///
/// # Errors
/// Fails if the configuration is invalid or the cluster's registry is not found.
pub fn locate(
    option: Option<&str>,
    properties: &Properties,
    target: &Target,
) -> Result<Option<RegistryClient>, Failure> {
    match RegistryClient::find(option, properties, &target.bootstrap, target.security.tls.is_some())? {
        Some(default_registry) if !default_registry.is_explicit => match discover(properties, target) {
            // No broker is reachable at the default bootstrap address, so fall back to the default registry URL. With
            // no cluster in use, there is no risk of picking another cluster's registry.
            Err(Failure::Client(_)) if target.bootstrap == DEFAULT_BOOTSTRAP => Ok(Some(default_registry)),
            discovered => discovered.map(Some),
        },
        configured => Ok(configured),
    }
}

/// The registry that belongs to the cluster at `target`.
pub(super) fn discover(properties: &Properties, target: &Target) -> Result<RegistryClient, Failure> {
    let RegistryHint { cluster_id, host, listener } = fetch_hint_blocking(target)?;
    let uses_tls = target.security.tls.is_some();
    let mut registry = match listener.map(|listener| url(&host, listener.as_deref())) {
        None => RegistryClient::on_default_port(&host, properties, uses_tls)?,
        Some(Some(url)) => RegistryClient::from_urls(LISTENER_KEY, &url, properties)?,
        Some(None) => {
            return Err(Failure::Input(format!(
                "the broker serves no Schema Registry ({LISTENER_KEY}=none); {REMEDY}"
            )));
        }
    };
    let (url, is_login_withheld) = (registry.url().to_owned(), uses_tls && registry.withhold_exposed_credentials());
    let mut identity = registry.get::<Value>(IDENTITY_PATH);
    // This path needs no permission, so the registry asks for HTTPS.
    if uses_tls
        && identity.as_ref().is_err_and(|error| error.code == 403)
        && let Some(address) = url.strip_prefix("http://")
    {
        registry = RegistryClient::from_urls(LISTENER_KEY, &format!("https://{address}"), properties)?;
        identity = registry.get(IDENTITY_PATH);
    }
    let identity = match identity {
        Err(error) if error.code == 404 => Value::Null,
        Err(error) if error.code == 401 && is_login_withheld => {
            return Err(Failure::Input(format!(
                "the Schema Registry at {url} would get the password in clear text, although the broker uses TLS; give \
                 {LISTENER_KEY} an https:// address, or accept that with --registry {url}"
            )));
        }
        identity => identity?,
    };
    match identity["scope"]["clusters"]["kafka-cluster"].as_str() {
        Some(id) if id == cluster_id => Ok(registry),
        Some(id) => Err(Failure::Input(format!(
            "the Schema Registry at {url} belongs to cluster {id}, but the broker belongs to {cluster_id}; {REMEDY}"
        ))),
        None => Err(Failure::Input(format!("cannot confirm that {url} is this cluster's Schema Registry; {REMEDY}"))),
    }
}

/// Queries the broker on a separate thread, because the registry client is blocking and may be called from inside a
/// runtime.
fn fetch_hint_blocking(target: &Target) -> Result<RegistryHint, Failure> {
    let run = || -> Result<RegistryHint, Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let hint = runtime.block_on(fetch_hint(target));
        runtime.shutdown_background();
        Ok(hint?)
    };
    std::thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

async fn fetch_hint(target: &Target) -> Result<RegistryHint, ClientError> {
    let cluster = target.connect(CLIENT_ID).await?;
    let cluster_id = nodes::describe(&cluster).await?.cluster_id;
    let first = target.bootstrap.split(',').next().unwrap_or_default().trim();
    let (address, listener) = match nodes::connect_to_reachable_broker(&cluster, first).await {
        Some((id, connection)) => (connection.address().to_owned(), registry_listener(&connection, id).await),
        None => (first.to_owned(), None),
    };
    let host = address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host).to_owned();
    Ok(RegistryHint { cluster_id, host, listener })
}

async fn registry_listener(connection: &Connection, broker_id: i32) -> Option<Option<String>> {
    let resource = DescribeConfigsResource {
        resource_type: toolkit::admin::configs::BROKER_RESOURCE_TYPE,
        resource_name: broker_id.to_string(),
        configuration_keys: Some(vec![LISTENER_KEY.to_owned()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let mut entries = connection.send(&request).await.ok()?.results.into_iter().flat_map(|result| result.configs);
    entries.find(|entry| &*entry.name == LISTENER_KEY).map(|entry| entry.value)
}

/// The URL for a value of `ottla.registry.listener`. `None` if the listener is turned off.
fn url(broker_host: &str, listener: Option<&str>) -> Option<String> {
    let Some(listener) = listener.map(str::trim) else { return Some(format!("http://{broker_host}:{DEFAULT_PORT}")) };
    if listener.is_empty() || listener.eq_ignore_ascii_case("none") {
        return None;
    }
    let (scheme, address) = listener.split_once("://").unwrap_or(("http", listener));
    let address = address.trim_end_matches('/');
    let (host, port) = address.rsplit_once(':').unwrap_or(("", address));
    let is_wildcard = host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    let host = if host.is_empty() || is_wildcard { broker_host } else { host };
    Some(format!("{}://{host}:{port}", scheme.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_listener_uses_the_broker_host() {
        for (listener, expected) in [
            (None, Some("http://k:8081")),
            (Some("18081"), Some("http://k:18081")),
            (Some("https://:443/"), Some("https://k:443")),
            (Some("0.0.0.0:1"), Some("http://k:1")),
            (Some("[::]:1"), Some("http://k:1")),
            (Some("other:1"), Some("http://other:1")),
            (Some("none"), None),
        ] {
            assert_eq!(url("k", listener).as_deref(), expected);
        }
    }
}
