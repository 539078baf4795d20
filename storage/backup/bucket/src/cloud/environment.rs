//! Reads and validates the environment variables that configure a cloud store.

use std::str::FromStr;

use crate::BucketError;
use crate::bucket_url::{check_endpoint, check_name, is_http_url};

pub(crate) struct Environment<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Environment<'a> {
    /// Trims values, because Kubernetes Secrets often end with a newline. An empty variable counts as unset.
    pub(crate) fn new(variables: &[(&'a str, &'a str)]) -> Environment<'a> {
        let trimmed = variables.iter().map(|(name, value)| (*name, value.trim()));
        Environment(trimmed.filter(|(_, value)| !value.is_empty()).collect())
    }

    /// Returns the value of the first of `names` that is set.
    pub(super) fn first(&self, names: &[&str]) -> Option<&'a str> {
        names.iter().find_map(|wanted| self.0.iter().find(|(name, _)| name == wanted)).map(|(_, value)| *value)
    }

    /// Returns the variables with `prefix` that `object_store` recognizes.
    pub(super) fn options<Key: FromStr>(&self, prefix: &str) -> Result<Vec<(Key, &'a str)>, BucketError> {
        let mut options = Vec::new();
        for &(name, value) in &self.0 {
            let canonical = canonical_name(name);
            if canonical.starts_with(prefix)
                && let Ok(key) = canonical.to_ascii_lowercase().parse()
            {
                check(name, value).map_err(BucketError::config)?;
                options.push((key, value));
            }
        }
        Ok(options)
    }
}

/// Translates the names that Azure's own tools and services use.
fn canonical_name(name: &str) -> &str {
    match name {
        "AZURE_STORAGE_ACCOUNT" => "AZURE_STORAGE_ACCOUNT_NAME",
        "AZURE_STORAGE_KEY" => "AZURE_STORAGE_ACCOUNT_KEY",
        "IDENTITY_ENDPOINT" => "AZURE_IDENTITY_ENDPOINT",
        _ => name,
    }
}

/// `object_store` panics on a value that is invalid in a URL or a header, and a panic aborts the broker.
fn check(name: &str, value: &str) -> Result<(), String> {
    let ends_with = |suffixes: &[&str]| suffixes.iter().any(|suffix| canonical_name(name).ends_with(suffix));
    let require =
        |is_valid: bool, remedy: &str| if is_valid { Ok(()) } else { Err(format!("{name} is invalid: {remedy}")) };
    match name {
        "GOOGLE_SERVICE_ACCOUNT_KEY" | "AZURE_USE_FABRIC_ENDPOINT" => Ok(()),
        "AWS_CONTAINER_CREDENTIALS_FULL_URI" => require(is_http_url(value), "use an HTTP or HTTPS URL"),
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI" => {
            require(value.starts_with('/') && value.parse::<hyper::Uri>().is_ok(), "use an absolute URL path")
        }
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE" => require(
            !std::fs::read_to_string(value).is_ok_and(|token| token.contains(char::is_control)),
            "remove the line break from the file",
        ),
        _ if name.contains("_ENDPOINT") || ends_with(&["_BASE_URL", "_AUTHORITY_HOST"]) => check_endpoint(name, value),
        _ if ends_with(&["_REGION", "_ACCOUNT_NAME", "_TENANT_ID", "_AUTHORITY_ID"]) => check_name(name, value),
        _ if ends_with(&["_FILE", "_PATH", "_CREDENTIALS", "_SERVICE_ACCOUNT", "_SECRET_ACCESS_KEY"]) => Ok(()),
        _ => require(value.is_ascii() && !value.contains(char::is_control), "use one line of ASCII text"),
    }
}
