//! A blocking Schema Registry client: URL configuration, authentication and requests.

use std::time::Duration;

use http_client::{
    Authorization, HttpLimits, HttpProxy, HttpRequest, HttpUrl, basic_authorization, http_request, percent_encoded,
};
use security::{ClientTls, Secret, SettingLookup, TlsSettings, parse_jaas};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use toolkit::error::Failure;
use toolkit::properties::Properties;
use toolkit::registry_error::RegistryError;

use super::version_json::SchemaVersion;

const URL_KEY: &str = "schema.registry.url";
/// The environment variables that supply the URL.
const URL_VARIABLES: [&str; 2] = ["OTTLA_REGISTRY_URL", "SCHEMA_REGISTRY_URL"];
/// The default port of a broker's built-in registry.
pub(super) const DEFAULT_PORT: u16 = 8081;
/// The URL value that disables the registry.
const NONE: &str = "none";
const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// The request timeout. It is long because comparing many schemas is slow.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The request timeout for a registry that was not configured explicitly.
const IMPLICIT_REGISTRY_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of items requested per page. A page from Ottla's registry is at most 64 MB; `RESPONSE_MAX_BYTES` is
/// higher, because other registries may add more overhead.
const PAGE_SIZE: usize = 50;
const RESPONSE_MAX_BYTES: u64 = 256 << 20;

/// A Schema Registry client.
#[derive(Debug)]
pub struct RegistryClient {
    /// Alternative URLs of the same registry, tried in order.
    base_urls: Vec<HttpUrl>,
    tls: Option<ClientTls>,
    authorization: Option<Authorization>,
    /// Whether the registry was configured explicitly, and is therefore expected to exist.
    pub(crate) is_explicit: bool,
}

impl RegistryClient {
    /// Returns the registry named by the option, the environment or the client properties, in that order. Defaults to
    /// port 8081 on the bootstrap host. Returns `None` if the URL is `none`. With `uses_tls` for the brokers, credentials
    /// go to the default registry only over HTTPS.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn find(
        option: Option<&str>,
        properties: &Properties,
        bootstrap: &str,
        uses_tls: bool,
    ) -> Result<Option<RegistryClient>, Failure> {
        let variable = |name: &str| properties.server_variable(name).map(|url| (name.to_owned(), url));
        let configured = option.map(|url| ("--registry".to_owned(), url.to_owned()));
        let configured = configured.or_else(|| URL_VARIABLES.iter().find_map(|name| variable(name)));
        let configured = configured.or_else(|| Some((URL_KEY.to_owned(), properties.get(URL_KEY)?.to_owned())));
        if configured.as_ref().is_some_and(|(_, url)| url == NONE) {
            return Ok(None);
        }
        Ok(Some(match configured {
            Some((key, urls)) => RegistryClient::from_urls(&key, &urls, properties)?.required(),
            None => RegistryClient::on_default_port(bootstrap, properties, uses_tls)?,
        }))
    }

    /// The registry on the first host of `bootstrap`, if nothing is known about it.
    pub(super) fn on_default_port(
        bootstrap: &str,
        properties: &Properties,
        uses_tls: bool,
    ) -> Result<RegistryClient, Failure> {
        let at = |scheme| RegistryClient::from_urls("--bootstrap-server", &default_url(scheme, bootstrap), properties);
        let plain = at("http")?;
        if uses_tls && plain.authorization.is_some() { at("https") } else { Ok(plain) }
    }

    /// The first URL.
    pub(super) fn url(&self) -> &str {
        self.base_urls.first().map_or("", |url| &url.text)
    }

    /// Drops the credentials if they would cross the network in clear text. Returns whether it did.
    pub(super) fn withhold_exposed_credentials(&mut self) -> bool {
        let is_loopback = |url: &HttpUrl| url.proxy.is_none() && client::health::is_loopback_host(&url.host);
        let is_exposed = self.base_urls.iter().any(|url| !url.is_tls && !is_loopback(url));
        self.authorization.take_if(|_| is_exposed).is_some()
    }

    /// Creates a client for the comma-separated `urls`. `key` is the setting that they came from, for error messages.
    pub(super) fn from_urls(key: &str, urls: &str, properties: &Properties) -> Result<RegistryClient, Failure> {
        let base_urls = urls.split(',').map(|url| HttpUrl::parse(key, url)).collect::<Result<Vec<_>, _>>();
        let mut base_urls = base_urls.map_err(Failure::Input)?;
        let get = |key: &str| {
            let prefixed = properties.get(&format!("schema.registry.{key}"));
            prefixed.or_else(|| properties.get(key)).map(str::to_owned)
        };
        let proxy = HttpProxy::from_registry_settings(&get).map_err(Failure::Input)?.map(Box::new);
        base_urls.iter_mut().for_each(|base_url| base_url.proxy.clone_from(&proxy));
        let has_tls = base_urls.iter().any(|base_url| base_url.is_tls);
        let tls =
            if has_tls { Some(TlsSettings::for_client(&get).and_then(|tls| ClientTls::load(&tls))) } else { None };
        let tls = tls.transpose().map_err(Failure::Input)?;
        let authorization = user_info(&get).map_err(Failure::Input)?.map(|user| basic_authorization(user.reveal()));
        Ok(RegistryClient { base_urls, tls, authorization, is_explicit: false })
    }

    /// Sends a GET request.
    pub fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T, RegistryError> {
        self.send("GET", target, None)
    }

    /// Marks the registry as required, so that requests get the full timeout and a missing response is reported.
    pub fn required(self) -> RegistryClient {
        RegistryClient { is_explicit: true, ..self }
    }

    /// Sends a request, failing over to the next URL if one does not respond.
    pub fn send<T: DeserializeOwned>(
        &self,
        method: &str,
        target: &str,
        body: Option<&Value>,
    ) -> Result<T, RegistryError> {
        let body = body.map(Value::to_string);
        let timeout = if self.is_explicit { TIMEOUT } else { IMPLICIT_REGISTRY_TIMEOUT };
        let limits = HttpLimits { timeout, response_max_bytes: RESPONSE_MAX_BYTES };
        let mut last_error = String::new();
        for base_url in &self.base_urls {
            let target = base_url.join_path(target);
            let request = HttpRequest {
                method,
                target: &target,
                authorization: self.authorization.as_ref(),
                body: body.as_deref().map(|body| (MEDIA_TYPE, body)),
            };
            match http_request(base_url, self.tls.as_ref().map(ClientTls::for_http), request, limits) {
                Ok(response) => return RegistryError::check(&base_url.text, response.status, &response.body),
                Err(error) => last_error = error.to_string(),
            }
        }
        Err(RegistryError::unreachable(last_error))
    }

    /// Fetches a version of a subject, even if it is soft-deleted. `latest` selects the newest version that is not
    /// deleted.
    pub fn version(&self, subject: &str, version: &str) -> Result<SchemaVersion, RegistryError> {
        let deleted = if version == "latest" { "" } else { "?deleted=true" };
        self.get(&format!("/subjects/{}/versions/{version}{deleted}", percent_encoded(subject)))
    }

    /// Fetches all versions of all subjects, optionally including soft-deleted ones.
    pub fn versions(&self, with_deleted: bool) -> Result<Vec<SchemaVersion>, RegistryError> {
        self.get_all_pages(&format!("/schemas?subjectPrefix=%3A%2A%3A&deleted={with_deleted}"))
    }

    /// Fetches a list page by page. `target` must have a query string.
    pub(super) fn get_all_pages<T: DeserializeOwned + PartialEq>(&self, target: &str) -> Result<Vec<T>, RegistryError> {
        let mut items = Vec::new();
        loop {
            let page: Vec<T> = self.get(&format!("{target}&offset={}&limit={PAGE_SIZE}", items.len()))?;
            // Also stop if the page repeats the first one: a registry without pagination returns the full list every
            // time.
            let is_last = page.len() != PAGE_SIZE || page.first() == items.first();
            if page.first() != items.first() || items.is_empty() {
                items.extend(page);
            }
            if is_last {
                return Ok(items);
            }
        }
    }

    /// Returns a subject's version numbers, excluding deleted ones. The list is empty if the subject does not exist.
    pub(crate) fn version_numbers(&self, subject: &str) -> Result<Vec<u32>, RegistryError> {
        match self.get(&format!("/subjects/{}/versions", percent_encoded(subject))) {
            Err(error) if error.is_not_found() => Ok(Vec::new()),
            version_numbers => version_numbers,
        }
    }
}

/// The response to a registration. Older registries return only the ID.
#[derive(Debug, Deserialize)]
pub(crate) struct RegisterResponse {
    pub id: u32,
    pub version: Option<u32>,
}

/// Returns the `name:password` for basic authentication, if configured. The SASL credentials are used only with
/// `SASL_INHERIT`. Otherwise the broker password would be sent to any service listening on the registry port.
fn user_info(get: SettingLookup<'_>) -> Result<Option<Secret>, String> {
    let is_inherited = get("basic.auth.credentials.source").is_some_and(|source| source.trim() == "SASL_INHERIT");
    if !is_inherited {
        return Ok(get("basic.auth.user.info").map(|user| Secret::new(user.trim())));
    }
    let module = get("sasl.jaas.config").map(|text| parse_jaas(&text)).transpose();
    let module = module.map_err(|problem| format!("sasl.jaas.config: {problem}"))?;
    let option = |name: &str| {
        let from_module = module.as_ref().and_then(|module| module.option(name)).cloned();
        from_module.or_else(|| get(&format!("sasl.{name}")).map(Secret::new))
    };
    match (option("username"), option("password")) {
        (Some(name), Some(password)) => Ok(Some(Secret::new(format!("{}:{}", name.reveal(), password.reveal())))),
        _ => Err("basic.auth.credentials.source=SASL_INHERIT requires a username and password in sasl.jaas.config"
            .to_owned()),
    }
}

/// Returns the default registry URL on the first bootstrap host.
fn default_url(scheme: &str, bootstrap: &str) -> String {
    let first = bootstrap.split(',').next().unwrap_or_default().trim();
    let host = match first.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => host,
        _ => first,
    };
    format!("{scheme}://{host}:{DEFAULT_PORT}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registry_defaults_to_the_bootstrap_host_unless_configured() {
        for (bootstrap, url) in [
            ("kafka:9092,other:1", "http://kafka:8081"),
            ("[::1]:9092", "http://[::1]:8081"),
            ("[::1]", "http://[::1]:8081"),
            ("kafka", "http://kafka:8081"),
        ] {
            assert_eq!(default_url("http", bootstrap), url);
        }
        let find = |option, settings: &[&str]| {
            let properties = Properties::default().with_settings(settings.iter().copied()).unwrap();
            RegistryClient::find(option, &properties, "k:1", false).unwrap()
        };
        let configured = find(Some("https://a/x,http://b"), &["schema.registry.basic.auth.user.info=me:pw"]).unwrap();
        assert_eq!(
            (configured.base_urls[0].text.as_str(), configured.base_urls.len(), configured.is_explicit),
            ("https://a/x", 2, true)
        );
        assert_eq!(configured.authorization.unwrap().reveal(), "Basic bWU6cHc=");
        let module = "sasl.jaas.config=a.PlainLoginModule required username=\"me\" password=\"pw\";";
        let inherited = find(Some("http://a"), &[module, "basic.auth.credentials.source=SASL_INHERIT"]).unwrap();
        assert_eq!(inherited.authorization.unwrap().reveal(), "Basic bWU6cHc=");
        assert!(find(Some("http://a"), &[module]).unwrap().authorization.is_none());
        assert!(configured.tls.is_some() && find(Some("none"), &[]).is_none());
    }

    #[test]
    fn a_client_of_tls_brokers_sends_no_password_to_a_guessed_or_remote_plain_registry() {
        let login = Properties::default().with_settings(["basic.auth.user.info=me:pw"].into_iter()).unwrap();
        let guess = |properties, uses_tls| RegistryClient::on_default_port("k:1", properties, uses_tls).unwrap();
        assert_eq!(guess(&login, true).url(), "https://k:8081");
        assert_eq!(guess(&login, false).url(), "http://k:8081");
        assert_eq!(guess(&Properties::default(), true).url(), "http://k:8081");
        for (url, is_withheld) in [("http://k:1", true), ("https://k:1", false), ("http://127.0.0.1:1", false)] {
            let mut registry = RegistryClient::from_urls("key", url, &login).unwrap();
            assert_eq!(registry.withhold_exposed_credentials(), is_withheld, "{url}");
            assert_eq!(registry.authorization.is_none(), is_withheld, "{url}");
        }
    }
}
