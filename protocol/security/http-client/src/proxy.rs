//! The address and credentials of a forward proxy.

use std::fmt;

use crate::Authorization;

/// A forward proxy that is reached over plain HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpProxy {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The value of `Proxy-Authorization`.
    pub(crate) authorization: Option<Authorization>,
    /// The setting or variable that configured the proxy, for error messages.
    pub(crate) source: String,
}

impl HttpProxy {
    /// Reads `proxy.host` and `proxy.port`, the settings of Confluent's Schema Registry client.
    ///
    /// # Errors
    /// If there is a host without a valid port.
    pub fn from_registry_settings(get: &dyn Fn(&str) -> Option<String>) -> Result<Option<HttpProxy>, String> {
        let Some(host) = get("proxy.host").filter(|host| !host.trim().is_empty()) else { return Ok(None) };
        let port = get("proxy.port").and_then(|port| port.trim().parse().ok()).filter(|port| *port > 0);
        let port = port.ok_or("proxy.host is set, but proxy.port is not a port number; set both")?;
        let host = host.trim().trim_matches(['[', ']']).to_owned();
        Ok(Some(HttpProxy { host, port, authorization: None, source: "proxy.host".to_owned() }))
    }
}

impl fmt::Display for HttpProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}, set by {}", self.host, self.port, self.source)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proxy_host_needs_a_port() {
        assert_eq!(HttpProxy::from_registry_settings(&|_| None), Ok(None));
        assert!(HttpProxy::from_registry_settings(&|key| (key == "proxy.host").then(|| "p".to_owned())).is_err());
    }
}
