//! Validation of JWT claims.

use super::jwt::unix_ms;
use crate::BearerIdentity;
use crate::escape::sanitize_for_log;
use serde_json::{Map, Value};

/// The expected issuer, audience and scopes, and the names of the claims to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClaimRules {
    /// The issuer that the token must name. `None` accepts any issuer.
    pub(super) issuer: Option<String>,
    /// The token must have at least one of these audiences. Empty accepts any.
    pub(super) audience: Vec<String>,
    pub(super) subject_claim: String,
    pub(super) scope_claim: String,
    /// The token must have all of these scopes.
    pub(super) required_scope: Vec<String>,
    /// The tolerated difference between the issuer's clock and the local clock.
    pub(super) skew_ms: i64,
}

impl ClaimRules {
    /// Validates the claims and returns the subject. The caller must verify the signature.
    pub(super) fn check(&self, claims: &Map<String, Value>, now_unix_ms: i64) -> Result<BearerIdentity, String> {
        let expires_unix_ms = self.check_times(claims, now_unix_ms)?;
        if let Some(expected) = &self.issuer {
            match claims.get("iss").and_then(Value::as_str) {
                Some(issuer) if issuer == expected => {}
                Some(issuer) => return Err(format!("its issuer is {}, not {expected}", sanitize_for_log(issuer))),
                None => return Err(format!("it has no issuer (iss); expected {expected}")),
            }
        }
        let audience =
            string_list(claims.get("aud")).ok_or("its audience (aud) is not a string or a list of strings")?;
        if !self.audience.is_empty()
            && !audience.iter().any(|candidate| self.audience.iter().any(|expected| expected == candidate))
        {
            let (found, expected) = (sanitize_for_log(&audience.join(", ")), self.audience.join(" or "));
            return Err(format!("its audience (aud) is [{found}], not {expected}"));
        }
        // A malformed scope claim matters only if a scope is required.
        let scope = string_list(claims.get(&self.scope_claim)).unwrap_or_default();
        let has = |wanted: &String| {
            scope.iter().flat_map(|text| text.split_whitespace()).any(|candidate| candidate == wanted)
        };
        if let Some(missing) = self.required_scope.iter().find(|wanted| !has(wanted)) {
            return Err(format!("it lacks the required scope {missing}"));
        }
        let user = claims.get(&self.subject_claim).and_then(Value::as_str).map_or("", str::trim);
        if user.is_empty() {
            return Err(format!("it has no subject claim ({})", self.subject_claim));
        }
        Ok(BearerIdentity { user: user.to_owned(), expires_unix_ms })
    }

    fn check_times(&self, claims: &Map<String, Value>, now_unix_ms: i64) -> Result<i64, String> {
        let time = |name| {
            claims
                .get(name)
                .map(|value| unix_ms(value).ok_or_else(|| format!("its {name} claim is not a valid timestamp")))
                .transpose()
        };
        let (expires, issued, not_before) = (time("exp")?, time("iat")?, time("nbf")?);
        let expires = expires.ok_or("it has no expiration time (exp)")?;
        let issued = issued.ok_or("it has no issue time (iat)")?;
        let late_ms = now_unix_ms.saturating_sub(expires);
        if late_ms >= self.skew_ms {
            return Err(format!("it expired {} s ago", late_ms / 1000));
        }
        // Compare the issue time only with the expiration time. As in Kafka, an issue time in the future is accepted,
        // because clocks differ.
        if issued > expires {
            return Err("its expiration time (exp) is before its issue time (iat)".into());
        }
        let early_ms = not_before.unwrap_or(i64::MIN).saturating_sub(now_unix_ms);
        if early_ms > self.skew_ms {
            return Err(format!("it is not valid for another {} s (nbf); check for clock skew", early_ms / 1000));
        }
        Ok(expires)
    }
}

/// Reads a claim that is a string or a list of strings. A missing claim is an empty list.
fn string_list(value: Option<&Value>) -> Option<Vec<&str>> {
    match value {
        None => Some(Vec::new()),
        Some(Value::String(text)) => Some(vec![text]),
        Some(Value::Array(all)) => all.iter().map(Value::as_str).collect(),
        Some(_) => None,
    }
}
