//! OAUTHBEARER client settings, in both Java's form (partly JAAS options) and librdkafka's.

use super::endpoint_url::ResourceLocation;
use super::sasl_client::BearerCredentials;
use super::token_source::{Endpoint, TokenSource};
use crate::{JaasModule, SettingLookup, TlsSettings};
use http_client::{Authorization, basic_authorization};
use ordered::CollectOrdered;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::Mutex;

const TOKEN_ENDPOINT_URL_KEY: &str = "sasl.oauthbearer.token.endpoint.url";
const UNSECURED_LIFETIME_SECONDS: i64 = 3600;

/// Looks up a setting or a JAAS option.
type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

impl BearerCredentials {
    /// Reads the settings. The error names the missing or invalid setting and the remedy.
    pub(crate) fn read(get: SettingLookup<'_>, module: Option<&JaasModule>) -> Result<BearerCredentials, String> {
        let value = |key: &str| get(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty());
        let option = |key: &str| Some(module?.option(key)?.reveal().to_owned());
        reject_unsupported(&value)?;
        let mut extensions = options_with_prefix(module, "extension_");
        extensions.extend(options_with_prefix(module, "unsecuredLoginExtension_"));
        extensions.extend(pairs(&value("sasl.oauthbearer.extensions").unwrap_or_default(), ','));
        let source = match value(TOKEN_ENDPOINT_URL_KEY) {
            Some(url) => match ResourceLocation::parse(TOKEN_ENDPOINT_URL_KEY, &url)? {
                ResourceLocation::File(path) => TokenSource::File(path),
                ResourceLocation::Http(endpoint_url) => {
                    // The token endpoint has its own TLS settings, because its certificate is rarely signed by the same
                    // CA as the brokers'.
                    let tls_setting = |key: &str| match key {
                        "ssl.ca.location" => option(key).or_else(|| value("https.ca.location")),
                        _ => option(key),
                    };
                    TokenSource::Endpoint(Box::new(Endpoint {
                        tls: if endpoint_url.is_tls { Some(TlsSettings::for_client(&tls_setting)?) } else { None },
                        url: endpoint_url,
                        authorization: authorization(&value, &option)?,
                        form: token_request_form(value("sasl.oauthbearer.scope").or_else(|| option("scope"))),
                        cached: Mutex::new(None),
                    }))
                }
            },
            None => unsecured_token_source(&value, module)?,
        };
        Ok(BearerCredentials { source, extensions })
    }
}

/// Rejects settings that require a JVM class or an unsupported grant type.
fn reject_unsupported(value: Lookup<'_>) -> Result<(), String> {
    for (key, known) in [
        ("sasl.login.callback.handler.class", &["OAuthBearerLoginCallbackHandler"][..]),
        (
            "sasl.oauthbearer.jwt.retriever.class",
            &["DefaultJwtRetriever", "FileJwtRetriever", "ClientCredentialsJwtRetriever"],
        ),
        ("sasl.oauthbearer.grant.type", &["client_credentials"]),
        ("sasl.oauthbearer.method", &["default", "oidc"]),
    ] {
        let Some(found) = value(key) else { continue };
        let name = match found.rsplit_once('.') {
            Some((package, name)) if package.starts_with("org.apache.kafka.") => name,
            _ => &found,
        };
        if !known.contains(&name) {
            return Err(format!(
                "{key}={found} is not supported; remove it, and set {TOKEN_ENDPOINT_URL_KEY} to an endpoint or a file"
            ));
        }
    }
    Ok(())
}

fn authorization(value: Lookup<'_>, option: Lookup<'_>) -> Result<Authorization, String> {
    let find = |name: &str, java: &str| {
        let names = [format!("sasl.oauthbearer.client.credentials.{name}"), format!("sasl.oauthbearer.{name}")];
        let found = names.iter().find_map(|key| value(key)).or_else(|| option(java));
        found.map(|found| found.trim().to_owned()).ok_or_else(|| {
            format!("{TOKEN_ENDPOINT_URL_KEY} requires client credentials: set {} and its secret, or {java} in sasl.jaas.config", names[0])
        })
    };
    let (mut id, mut secret) = (find("client.id", "clientId")?, find("client.secret", "clientSecret")?);
    if value("sasl.oauthbearer.header.urlencode").is_some_and(|value| value == "true") {
        (id, secret) = (form_encode(&id), form_encode(&secret));
    }
    Ok(basic_authorization(&format!("{id}:{secret}")))
}

fn token_request_form(scope: Option<String>) -> String {
    let scope = scope.map(|scope| format!("&scope={}", form_encode(scope.trim()))).unwrap_or_default();
    format!("grant_type=client_credentials{scope}")
}

/// Configures self-issued unsigned tokens, for servers that accept them.
fn unsecured_token_source(value: Lookup<'_>, module: Option<&JaasModule>) -> Result<TokenSource, String> {
    let mut claims = Map::new();
    let mut lifetime = module
        .and_then(|module| module.option("unsecuredLoginLifetimeSeconds"))
        .map(|lifetime| lifetime.reveal().to_owned());
    claims.extend(
        options_with_prefix(module, "unsecuredLoginStringClaim_").into_iter().map(|(claim, text)| (claim, text.into())),
    );
    for (claim, text) in options_with_prefix(module, "unsecuredLoginNumberClaim_") {
        let number: Value =
            text.parse::<f64>().map_err(|_| format!("unsecuredLoginNumberClaim_{claim} must be a number"))?.into();
        claims.insert(claim, number);
    }
    for (claim, text) in options_with_prefix(module, "unsecuredLoginListClaim_") {
        // The first character of the option's value is the list separator.
        let separator = text.chars().next().unwrap_or(',');
        let items: Vec<&str> = text.split(separator).skip(1).collect();
        claims.insert(claim, items.into());
    }
    let mut subject = module
        .and_then(|module| module.option("unsecuredLoginPrincipalClaimName"))
        .map(|claim| claim.reveal().to_owned());
    if value("enable.sasl.oauthbearer.unsecure.jwt").is_some_and(|value| value == "true") {
        let mut config: BTreeMap<String, String> =
            pairs(&value("sasl.oauthbearer.config").unwrap_or_default(), ' ').collect_map();
        subject = config.remove("principalClaimName").or(subject);
        lifetime = config.remove("lifeSeconds").or(lifetime);
        if let Some(user) = config.remove("principal") {
            claims.insert(subject.clone().unwrap_or_else(|| "sub".into()), user.into());
        }
        if let Some(scope) = config.remove("scope") {
            let scopes: Vec<&str> = scope.split(',').collect();
            claims.insert(config.remove("scopeClaimName").unwrap_or_else(|| "scope".into()), scopes.into());
        }
    }
    let subject = subject.unwrap_or_else(|| "sub".into());
    if !claims.get(&subject).is_some_and(Value::is_string) {
        return Err(format!(
            "no token source is configured: set {TOKEN_ENDPOINT_URL_KEY} to an endpoint or a file, or, for servers that accept unsigned \
             tokens, set unsecuredLoginStringClaim_{subject} in sasl.jaas.config"
        ));
    }
    let lifetime_seconds = lifetime.map_or(Ok(UNSECURED_LIFETIME_SECONDS), |lifetime| lifetime.trim().parse());
    let lifetime_seconds = lifetime_seconds.map_err(|_| "unsecuredLoginLifetimeSeconds must be a number of seconds")?;
    Ok(TokenSource::Unsecured { claims, lifetime_seconds })
}

/// Returns the options whose names start with `prefix`, with the prefix removed.
fn options_with_prefix(module: Option<&JaasModule>, prefix: &str) -> BTreeMap<String, String> {
    let options = module.into_iter().flat_map(|module| &module.options);
    let options = options.filter_map(|(key, value)| Some((key.strip_prefix(prefix)?, value.reveal())));
    options.map(|(key, value)| (key.to_owned(), value.to_owned())).collect_map()
}

fn pairs(text: &str, separator: char) -> impl Iterator<Item = (String, String)> {
    let pairs = text.split(separator).filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned()))
}

/// Encodes a value as `application/x-www-form-urlencoded`.
fn form_encode(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'*' | b'_' => encoded.push(char::from(byte)),
            b' ' => encoded.push('+'),
            _ => encoded.push_str(&format!("%{byte:02X}")),
        }
    }
    encoded
}
