//! A listener's `sasl.oauthbearer.*` settings, which determine the tokens that it accepts.

use super::claims::ClaimRules;
use super::endpoint_url::ResourceLocation;
use crate::{SettingLookup, TlsSettings, parse_jaas};

pub(super) const JWKS_URL_KEY: &str = "sasl.oauthbearer.jwks.endpoint.url";
const ISSUER_KEY: &str = "sasl.oauthbearer.expected.issuer";
const AUDIENCE_KEY: &str = "sasl.oauthbearer.expected.audience";
/// Accepts unsigned tokens, which anyone can forge. For development only.
const UNSECURED_KEY: &str = "ottla.oauthbearer.unsecured";

/// The token validation settings.
#[derive(Clone, Debug, PartialEq)]
pub struct BearerSettings {
    pub(super) rules: ClaimRules,
    /// Where to get the keys that verify token signatures. `None` if the listener accepts unsigned tokens.
    pub(super) jwks: Option<JwksSettings>,
}

/// The JWKS location and its refresh intervals.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct JwksSettings {
    pub(super) location: ResourceLocation,
    /// The TLS settings for an https URL.
    pub(super) tls: Option<TlsSettings>,
    pub(super) refresh_ms: i64,
    pub(super) retry_backoff_ms: i64,
    pub(super) retry_backoff_max_ms: i64,
}

impl BearerSettings {
    /// Returns a warning for each insecure setting.
    pub fn warnings(&self) -> Vec<String> {
        if self.jwks.is_none() {
            return vec![format!(
                "{UNSECURED_KEY}=true accepts unsigned tokens, so any client can impersonate any user"
            )];
        }
        let mut warnings = Vec::new();
        if self.rules.issuer.is_none() {
            warnings.push(format!("validly signed tokens from any issuer are accepted: set {ISSUER_KEY}"));
        }
        if self.rules.audience.is_empty() {
            warnings.push(format!("tokens for any audience are accepted: set {AUDIENCE_KEY}"));
        }
        warnings
    }

    /// Reads the settings under Kafka's names. The trust store for an https URL is configured with options of
    /// `sasl.jaas.config`, such as `ssl.truststore.location`.
    ///
    /// # Errors
    /// A message that names the missing or invalid setting and the remedy.
    pub fn read(get: SettingLookup<'_>) -> Result<BearerSettings, String> {
        let value = |key: &str| get(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty());
        let is_on = |key: &str| match value(key).as_deref() {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(_) => Err(format!("{key} must be true or false")),
        };
        let module = value("sasl.jaas.config").map(|text| parse_jaas(&text)).transpose();
        let module = module.map_err(|problem| format!("sasl.jaas.config: {problem}"))?;
        let option = |key: &str| Some(module.as_ref()?.option(key)?.reveal().to_owned());
        match (value(JWKS_URL_KEY), is_on(UNSECURED_KEY)?) {
            (Some(_), true) => Err(format!(
                "{UNSECURED_KEY}=true accepts unsigned tokens, but {JWKS_URL_KEY} requires signed tokens: remove one of the two"
            )),
            (None, false) => Err(format!(
                "{JWKS_URL_KEY} is not set, so token signatures cannot be verified: set it together with {ISSUER_KEY} and \
                 {AUDIENCE_KEY}; for development, {UNSECURED_KEY}=true accepts unsigned tokens"
            )),
            (None, true) => Ok(BearerSettings { rules: unsecured_rules(&option)?, jwks: None }),
            (Some(url), false) => {
                let location = ResourceLocation::parse(JWKS_URL_KEY, &url)?;
                let tls = if location.is_tls() { Some(TlsSettings::for_client(&option)?) } else { None };
                let jwks = JwksSettings {
                    location,
                    tls,
                    refresh_ms: number(&value, "sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)?,
                    retry_backoff_ms: number(&value, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 100)?,
                    retry_backoff_max_ms: number(
                        &value,
                        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
                        10_000,
                    )?,
                };
                let expected = [
                    (ISSUER_KEY, "sasl.oauthbearer.allow.unverified.issuer", "the iss of your tokens"),
                    (AUDIENCE_KEY, "sasl.oauthbearer.allow.unverified.audience", "the aud of your tokens"),
                ];
                // For each missing setting: its key, the remedy, and the setting that skips the check.
                let mut missing: Vec<[String; 3]> = Vec::new();
                for (key, skip_key, meaning) in expected {
                    if !is_on(skip_key)? && value(key).is_none() {
                        missing.push([key.to_owned(), format!("{key} to {meaning}"), format!("{skip_key}=true")]);
                    }
                }
                if !missing.is_empty() {
                    let all = |part: usize| missing.iter().map(|texts| &*texts[part]).collect::<Vec<_>>().join(" and ");
                    let are = if missing.len() == 1 { "is" } else { "are" };
                    return Err(format!(
                        "{} {are} not set, so tokens intended for other services would be accepted: set {}; or skip \
                         the check with {}",
                        all(0),
                        all(1),
                        all(2)
                    ));
                }
                let (issuer, audience) = (value(ISSUER_KEY), value(AUDIENCE_KEY).unwrap_or_default());
                let rules = ClaimRules {
                    issuer,
                    audience: audience
                        .split(',')
                        .map(|entry| entry.trim().to_owned())
                        .filter(|entry| !entry.is_empty())
                        .collect(),
                    subject_claim: value("sasl.oauthbearer.sub.claim.name").unwrap_or_else(|| "sub".into()),
                    scope_claim: value("sasl.oauthbearer.scope.claim.name").unwrap_or_else(|| "scope".into()),
                    required_scope: Vec::new(),
                    skew_ms: number(&value, "sasl.oauthbearer.clock.skew.seconds", 30)?.saturating_mul(1000),
                };
                Ok(BearerSettings { rules, jwks: Some(jwks) })
            }
        }
    }
}

/// Reads the JAAS options of Kafka's unsecured token validator.
fn unsecured_rules(option: &dyn Fn(&str) -> Option<String>) -> Result<ClaimRules, String> {
    let scope = option("unsecuredValidatorRequiredScope").unwrap_or_default();
    Ok(ClaimRules {
        issuer: None,
        audience: Vec::new(),
        subject_claim: option("unsecuredValidatorPrincipalClaimName").unwrap_or_else(|| "sub".into()),
        scope_claim: option("unsecuredValidatorScopeClaimName").unwrap_or_else(|| "scope".into()),
        required_scope: scope.split_whitespace().map(str::to_owned).collect(),
        skew_ms: number(option, "unsecuredValidatorAllowableClockSkewMs", 0)?,
    })
}

fn number(value: &dyn Fn(&str) -> Option<String>, key: &str, default: i64) -> Result<i64, String> {
    let Some(text) = value(key) else { return Ok(default) };
    text.parse().ok().filter(|number| *number >= 0).ok_or_else(|| format!("{key} must be a non-negative integer"))
}
