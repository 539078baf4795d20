//! `GET /api/snippets`: sample client code and settings for connecting to this broker.

use client_snippets::{ClientAuthn, ConnectionSettings, Snippet};
use config::Listener;
use protocol::ErrorCode;
use serde_json::{Value, json};
use state::cluster::SecurityProtocol::{SaslSsl, Ssl};

use super::ApiError;
use super::kafka_client::ConsoleSession;
use super::params::Query;

const DEFAULT_TOPIC: &str = "orders";
/// The maximum number of bootstrap servers. A client needs only one that responds to discover the rest.
const MAX_BOOTSTRAP_SERVERS: usize = 3;

/// Returns the client snippets. `host` is the request's `Host` header, which may include a port.
pub(super) fn list(session: &ConsoleSession, host: Option<&str>, query: &Query) -> Result<Value, ApiError> {
    let config = session.broker().config();
    let request_host = without_port(host.unwrap_or("localhost"));
    // Prefer a listener advertised under the host name that the browser used. Other names may be unreachable for this
    // user.
    let distance = |listener: &Listener| match &listener.advertised {
        Some((host, _)) if host.eq_ignore_ascii_case(request_host) => 0,
        None => 1,
        Some(_) => 2,
    };
    let wanted = match query.text("listener") {
        Some(name) => config.listeners.iter().find(|listener| listener.name.eq_ignore_ascii_case(name)),
        None => config.listeners.iter().min_by_key(|listener| distance(listener)),
    };
    let Some(listener) = wanted else { return Err(ApiError::new(404, "NOT_FOUND", "the listener does not exist")) };
    let topic = query.text("topic").unwrap_or(DEFAULT_TOPIC);
    if !topic.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte)) {
        return Err(ApiError::from_code(ErrorCode::INVALID_TOPIC_EXCEPTION, None));
    }
    let certificates = session.broker().authn().certificates().iter().find(|known| known.listener() == listener.name);
    let tls = certificates.map(|certificates| certificates.tls());
    let (ca, brokers) =
        (tls.as_ref().and_then(|tls| tls.root_ca_pem()), bootstrap_servers(session, listener, request_host));
    let authn = match &listener.security.sasl {
        Some(sasl) => {
            let user = Some(&session.client().principal).filter(|user| !user.is_anonymous()).map(|user| user.name());
            // A user defined in a listener's JAAS config can authenticate on that listener only with SASL/PLAIN.
            let is_plain_user = user.is_some_and(|user| sasl.plain_users.contains_key(user));
            let names = sasl.mechanisms.iter().map(|mechanism| mechanism.name());
            let mechanism = if is_plain_user { Some("PLAIN") } else { client_snippets::strongest_mechanism(names) };
            mechanism.map(|mechanism| ClientAuthn::Password { mechanism, user })
        }
        None if tls.as_ref().is_some_and(|tls| tls.requires_client_certificate()) => Some(ClientAuthn::Certificate),
        None => Some(ClientAuthn::None),
    };
    let snippets = authn.map_or_else(Vec::new, |authn| {
        let has_tls = matches!(listener.security.protocol, Ssl | SaslSsl);
        client_snippets::all(&ConnectionSettings { brokers: &brokers, has_tls, authn, ca_pem: ca.as_deref(), topic })
    });
    let to_json = |Snippet { name, title, file, text }: Snippet| json!({ "name": name, "title": title, "file": file, "text": text });
    let listeners = config.listeners.iter().map(|listener| {
        json!({ "name": listener.name, "address": own_address(session, listener, request_host), "protocol": listener.security.protocol.name() })
    });
    Ok(json!({
        "listener": listener.name,
        "listeners": listeners.collect::<Vec<_>>(),
        "login": authn.map(|authn| match authn {
            ClientAuthn::None => "none",
            ClientAuthn::Password { .. } => "password",
            ClientAuthn::Certificate => "certificate",
        }),
        "authority": ca,
        "snippets": snippets.into_iter().map(to_json).collect::<Vec<_>>(),
    }))
}

/// Returns the addresses of this broker and a few others on `listener`.
fn bootstrap_servers(session: &ConsoleSession, listener: &Listener, request_host: &str) -> Vec<String> {
    let (image, own_id) = (session.image(), session.broker().node_id());
    let others = image.brokers().filter(|broker| broker.broker_id != own_id && !broker.fenced);
    let others = others.filter_map(|broker| broker.listener(&listener.name));
    let others = others.map(|listener| address(&listener.host, listener.port));
    [own_address(session, listener, request_host)].into_iter().chain(others).take(MAX_BOOTSTRAP_SERVERS).collect()
}

/// Returns this broker's advertised address. Without one, uses the host that the browser connected to, as the broker
/// does for Kafka clients.
fn own_address(session: &ConsoleSession, listener: &Listener, request_host: &str) -> String {
    let image = session.image();
    let registered = image.broker(session.broker().node_id()).and_then(|broker| broker.listener(&listener.name));
    match &listener.advertised {
        Some((host, port)) => address(host, *port),
        None => address(request_host, registered.map_or(listener.port, |registered| registered.port)),
    }
}

fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Strips the port and any IPv6 brackets from a `Host` header.
fn without_port(host: &str) -> &str {
    match host.strip_prefix('[') {
        Some(host) => host.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_header_is_converted_to_a_bootstrap_address() {
        for (host, expected) in
            [("kafka:8080", "kafka:9"), ("kafka", "kafka:9"), ("[::1]:8080", "[::1]:9"), ("[::1]", "[::1]:9")]
        {
            assert_eq!(address(without_port(host), 9), expected);
        }
    }
}
