//! The services offered over HTTP, and the values of their keys, such as `ottla.http.listener`.

use super::listeners::{Listener, split_address};

/// A service offered over HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HttpService {
    /// The setting that holds the service's address.
    pub key: &'static str,
    /// The listener name, as used in per-listener settings such as `listener.name.http.ssl.…`.
    pub listener_name: &'static str,
    pub(crate) default_port: u16,
    /// Log text for when the service is enabled (`enabled_text`) or disabled (`disabled_text`).
    pub enabled_text: &'static str,
    pub disabled_text: &'static str,
}

/// The health check and metrics service. Its port, 8080, is the one that Prometheus, Kubernetes and users
/// conventionally expect.
pub(crate) const HEALTH_SERVICE: HttpService = HttpService {
    key: "ottla.http.listener",
    listener_name: "HTTP",
    default_port: 8080,
    enabled_text: "health and metrics",
    disabled_text: "health checks and metrics are disabled",
};
/// The Schema Registry service, on its standard port of 8081.
pub(crate) const REGISTRY_SERVICE: HttpService = HttpService {
    key: "ottla.registry.listener",
    listener_name: "REGISTRY",
    default_port: 8081,
    enabled_text: "the Schema Registry",
    disabled_text: "the Schema Registry is disabled",
};
/// The values of the settings that control HTTP authentication, least strict first.
pub(crate) const AUTHN_LEVELS: &[&str] = &["none", "pages", "all"];

/// The endpoints that require authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HttpAuthnLevel {
    Disabled,
    /// All endpoints except health checks and metrics.
    Pages,
    /// All endpoints except health checks.
    All,
}

/// The parsed value of an HTTP listener setting.
#[derive(Debug, PartialEq, Eq)]
pub struct HttpAddress {
    /// A host name or address; empty for all interfaces.
    pub host: String,
    /// 0 for any free port.
    pub port: u16,
    /// `None` if the address has no scheme.
    pub has_tls: Option<bool>,
}

impl HttpAuthnLevel {
    pub(crate) fn parse(text: &str) -> Option<HttpAuthnLevel> {
        let index = AUTHN_LEVELS.iter().position(|known| *known == text)?;
        [HttpAuthnLevel::Disabled, HttpAuthnLevel::Pages, HttpAuthnLevel::All].get(index).copied()
    }
}

impl HttpAddress {
    /// Returns `default_port` on the Kafka listener's host, or port 0 if that listener uses port 0.
    pub(crate) fn default_for(kafka: &Listener, default_port: u16) -> HttpAddress {
        let port = if kafka.port == 0 { 0 } else { default_port };
        HttpAddress { host: kafka.host.clone(), port, has_tls: None }
    }

    /// Parses `host:port`, `:port` or `port`, optionally prefixed with `http://` or `https://`. An empty value or
    /// `none` disables the listener.
    ///
    /// # Errors
    /// A message that includes the remedy.
    pub fn parse(text: &str) -> Result<Option<HttpAddress>, String> {
        let text = text.trim();
        if text.is_empty() || text.eq_ignore_ascii_case("none") {
            return Ok(None);
        }
        let (has_tls, address) = match text.split_once("://") {
            None => (None, text),
            Some((scheme, address)) if scheme.eq_ignore_ascii_case("http") => (Some(false), address),
            Some((scheme, address)) if scheme.eq_ignore_ascii_case("https") => (Some(true), address),
            Some(_) => return Err(format!("{text} has an unsupported scheme; use http:// or https://")),
        };
        let address = address.strip_suffix('/').unwrap_or(address);
        let host_and_port = match address.parse() {
            Ok(port) => Ok((String::new(), port)),
            Err(_) => split_address(address),
        };
        match host_and_port {
            Ok((host, port)) => Ok(Some(HttpAddress { host, port, has_tls })),
            Err(reason) => {
                Err(format!("{text} is not in the form host:port{reason}; use none to disable the listener"))
            }
        }
    }
}

/// Validates an HTTP listener setting.
pub(crate) fn check(text: &str) -> Result<(), String> {
    HttpAddress::parse(text).map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::http_listener::HttpListener;

    fn parsed(text: &str) -> Option<(String, u16, Option<bool>)> {
        HttpAddress::parse(text).unwrap().map(|address| (address.host, address.port, address.has_tls))
    }

    #[test]
    fn parses_common_address_forms() {
        assert_eq!(parsed("0.0.0.0:8080"), Some(("0.0.0.0".into(), 8080, None)));
        assert_eq!(parsed(":9308"), Some((String::new(), 9308, None)));
        assert_eq!(parsed("9308"), Some((String::new(), 9308, None)));
        assert_eq!(parsed("http://[::1]:0"), Some(("::1".into(), 0, Some(false))));
        assert_eq!(parsed("HTTPS://localhost:8443/"), Some(("localhost".into(), 8443, Some(true))));
        assert_eq!(parsed("::1:8080"), Some(("::1".into(), 8080, None)));
        assert_eq!((parsed(""), parsed(" none ")), (None, None));
        assert!(HttpAddress::parse("fe80::1").unwrap_err().contains("needs brackets and a port"));
        for wrong in ["localhost", "a b:1", "host:70000", "[::1:80", "host:", "ssl://host:1"] {
            assert!(HttpAddress::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn default_address_uses_the_kafka_listener_host() {
        let default = |port| HttpAddress::default_for(&Listener::new("A", "127.0.0.1", port), 8080);
        assert_eq!(HttpListener::unauthenticated(HEALTH_SERVICE, &default(9092), false).to_string(), "127.0.0.1:8080");
        assert_eq!(default(0).port, 0);
    }
}
