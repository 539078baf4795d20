//! Settings for authorization and delegation tokens. The ACLs themselves are stored in the cluster metadata.

use std::collections::BTreeSet;

use security::Secret;

use crate::keys::key::Value;
use crate::sources::layers::Layers;

/// The setting that enables ACLs.
pub(crate) const AUTHORIZER_SETTING: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The authorizer's settings. Present only if ACLs are enabled.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorizerConfig {
    /// Principals such as `User:alice` that may perform any operation. They are matched exactly.
    pub super_users: BTreeSet<String>,
    /// Whether all users may access a resource that has no ACLs.
    pub allow_everyone_if_no_acl_found: bool,
}

/// Delegation token settings. Present only if a secret key is configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationTokenConfig {
    /// `delegation.token.secret.key`, which must be the same on every node.
    pub secret: Secret,
    pub max_lifetime_ms: i64,
    pub expiry_ms: i64,
    pub check_interval_ms: u64,
}

impl AuthorizerConfig {
    /// Reads `super.users` and related settings. Returns `None` if no authorizer is configured.
    ///
    /// # Errors
    /// A message that includes the remedy.
    pub fn read(layers: &Layers) -> Result<Option<AuthorizerConfig>, String> {
        let source = layers.source();
        let text = |key| layers.value(key).map(|value| value.to_string()).unwrap_or_default();
        let accounts = Some(&source.accounts).filter(|accounts| accounts.enables_secure_defaults);
        let is_enabled = !text("authorizer.class.name").trim().is_empty();
        let (everyone_key, super_users_key) = ("allow.everyone.if.no.acl.found", "super.users");
        let allow_everyone_if_no_acl_found = layers.value(everyone_key) == Some(Value::Boolean(true));
        if !is_enabled {
            if source.get(everyone_key).is_some() && !allow_everyone_if_no_acl_found {
                return Err(format!(
                    "{} does not restrict access without an authorizer; also set {AUTHORIZER_SETTING}, or remove it",
                    source.name_with_origin(everyone_key)
                ));
            }
            return Ok(None);
        }
        let mut users = parse_super_users(&text(super_users_key))
            .map_err(|problem| format!("{}: {problem}", source.name_with_origin(super_users_key)))?;
        if source.get(super_users_key).is_none() {
            users.extend(accounts.iter().flat_map(|accounts| accounts.users.keys()).map(|name| format!("User:{name}")));
        }
        Ok(Some(AuthorizerConfig { super_users: users, allow_everyone_if_no_acl_found }))
    }
}

/// Parses `super.users`. Entries are separated by semicolons, because names such as certificate subjects may contain
/// commas.
fn parse_super_users(text: &str) -> Result<BTreeSet<String>, String> {
    let mut users = BTreeSet::new();
    for user in text.split(';').map(str::trim).filter(|user| !user.is_empty()) {
        if user.contains(",User:") || user.contains(", User:") {
            return Err(format!("{user} would be read as one user; separate users with semicolons"));
        }
        if user.contains(['\n', '\r']) || user.contains(" User:") {
            return Err(format!("{user:?} would be read as one user; separate users with semicolons"));
        }
        if user.starts_with('#') {
            return Err(format!("{user} is not in the form User:NAME; the list cannot contain comments"));
        }
        match user.split_once(':') {
            Some((kind, name)) if !kind.is_empty() && !name.is_empty() => users.insert(user.to_owned()),
            _ => return Err(format!("{user} is not in the form User:NAME")),
        };
    }
    Ok(users)
}

impl DelegationTokenConfig {
    /// Reads `delegation.token.*`.
    pub fn read(layers: &Layers) -> Option<DelegationTokenConfig> {
        let secret = layers.value("delegation.token.secret.key")?.to_string();
        let ms = |key| match layers.value(key) {
            Some(Value::Integer(ms)) => ms,
            _ => 0,
        };
        (!secret.is_empty()).then(|| DelegationTokenConfig {
            secret: Secret::new(secret),
            max_lifetime_ms: ms("delegation.token.max.lifetime.ms"),
            expiry_ms: ms("delegation.token.expiry.time.ms"),
            check_interval_ms: u64::try_from(ms("delegation.token.expiry.check.interval.ms")).unwrap_or(u64::MAX),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn super_users_are_separated_by_semicolons() {
        let users = parse_super_users("User:CN=a,OU=b; User:alice;").unwrap();
        assert_eq!(users.iter().map(String::as_str).collect::<Vec<_>>(), ["User:CN=a,OU=b", "User:alice"]);
        assert!(parse_super_users("User:a,User:b").unwrap_err().contains("semicolons"));
        for list in ["User:a\r\nUser:b", "User:a User:b"] {
            assert!(parse_super_users(list).unwrap_err().contains("semicolons"), "{list}");
        }
        assert!(parse_super_users("User:a; #User:b").unwrap_err().contains("comments"));
        assert!(parse_super_users("admin").unwrap_err().contains("User:NAME"));
        assert!(parse_super_users("").unwrap().is_empty());
    }
}
