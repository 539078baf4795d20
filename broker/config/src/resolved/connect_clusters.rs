//! The Kafka Connect clusters listed in `ottla.connect.urls`.

use std::sync::Arc;

use http_client::{Authorization, HttpUrl, basic_authorization};
use security::{ClientTls, TlsSettings};

use super::broker_config::BrokerConfig;
use crate::values::list::split_list;

const URLS_KEY: &str = "ottla.connect.urls";

/// The URLs of the Connect clusters and the credentials for accessing them.
pub struct ConnectClusters {
    pub urls: Vec<HttpUrl>,
    /// The value of the `Authorization` header.
    pub authorization: Option<Authorization>,
    tls: Result<TlsSettings, String>,
}

impl ConnectClusters {
    /// Loads the TLS client configuration for https URLs. Reads files.
    ///
    /// # Errors
    /// A message that names the setting and the remedy.
    pub fn tls(&self) -> Result<ClientTls, String> {
        ClientTls::load(self.tls.as_ref().map_err(String::clone)?)
    }
}

impl BrokerConfig {
    /// Returns the Connect clusters that users can view through this broker.
    pub fn connect_clusters(&self) -> Arc<ConnectClusters> {
        let text = |name| self.layers.value(name).map(|value| value.to_string());
        let urls = split_list(&text(URLS_KEY).unwrap_or_default()).into_iter();
        let truststore_setting = |name: &str| match name {
            "ssl.truststore.location" => text("ssl.truststore.location"),
            "ssl.truststore.type" => text("ssl.truststore.type"),
            "ssl.truststore.password" => text("ssl.truststore.password"),
            "ssl.truststore.certificates" => text("ssl.truststore.certificates"),
            _ => None,
        };
        let authorization = text("ottla.connect.login").map(|authorization| basic_authorization(&authorization));
        Arc::new(ConnectClusters {
            // The URLs have already been validated.
            urls: urls.filter_map(|url| HttpUrl::parse(URLS_KEY, &url).ok()).collect(),
            authorization,
            tls: TlsSettings::for_client(&truststore_setting),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::connect::{check_credentials, check_urls};

    #[test]
    fn connect_urls_and_credentials_are_parsed() {
        let set = ["ottla.connect.urls=http://one:8083, https://proxy/two", "ottla.connect.login=me:pw"];
        let clusters = BrokerConfig::for_tests(&set).connect_clusters();
        let urls: Vec<&str> = clusters.urls.iter().map(|url| url.text.as_str()).collect();
        assert_eq!(urls, ["http://one:8083", "https://proxy/two"]);
        assert_eq!(clusters.authorization.as_ref().unwrap().reveal(), "Basic bWU6cHc=");
        assert!(check_urls("").is_ok() && check_credentials("me:").is_ok());
        assert!(
            check_urls("http://a,b:1").is_err()
                && check_credentials("me").is_err()
                && check_credentials(":pw").is_err()
        );
    }
}
