//! Schema Registry errors and their remedies.

use std::fmt;

use serde::Deserialize;
use serde::de::DeserializeOwned;

/// The maximum number of characters that an error quotes from the response of a server that is not a registry.
const SHOWN_MAX_CHARS: usize = 200;

/// A failed registry request.
#[derive(Clone, Debug)]
pub struct RegistryError {
    /// The registry's error code, or 0 if the server is unreachable or is not a registry.
    pub code: u32,
    /// The HTTP status of an error response.
    status: Option<u16>,
    message: String,
}

#[derive(Deserialize)]
struct ErrorBody {
    error_code: u32,
    message: String,
}

impl RegistryError {
    /// Builds the error for an unreachable registry.
    pub fn unreachable(reason: String) -> RegistryError {
        RegistryError { code: 0, status: None, message: format!("cannot reach the Schema Registry: {reason}") }
    }

    /// Parses a response into a value or an error.
    pub fn check<T: DeserializeOwned>(url: &str, status: u16, body: &[u8]) -> Result<T, RegistryError> {
        // 204 No Content has no body, so parse it as JSON `null`.
        let body = if status == 204 { b"null".as_slice() } else { body };
        let not_a_registry = |reason: String| RegistryError::unreachable(format!("{url}: {reason}"));
        if (200..300).contains(&status) {
            return serde_json::from_slice(body)
                .map_err(|error| not_a_registry(format!("the response is not from a Schema Registry: {error}")));
        }
        match serde_json::from_slice(body) {
            Ok(ErrorBody { error_code: code, message }) => {
                Err(RegistryError { code, status: Some(status), message: format!("{message} [registry {url}]") })
            }
            Err(_) if matches!(status, 401 | 403) => Err(RegistryError {
                code: status.into(),
                status: Some(status),
                message: format!("status {status} [registry {url}]"),
            }),
            Err(_) => {
                let excerpt: String = String::from_utf8_lossy(body).chars().take(SHOWN_MAX_CHARS).collect();
                let error = not_a_registry(format!("status {status} {:?}", excerpt.trim()));
                Err(RegistryError { status: Some(status), ..error })
            }
        }
    }

    /// Returns whether a request for a list failed because the registry does not implement it. Registries differ in the
    /// body of this response.
    pub fn is_unknown_route(&self) -> bool {
        matches!(self.status, Some(404 | 405 | 501))
    }

    /// Returns whether the subject, version or schema was not found.
    pub fn is_not_found(&self) -> bool {
        (40401..=40409).contains(&self.code)
    }

    /// Returns whether the subject or version is already soft-deleted.
    pub fn is_deleted(&self) -> bool {
        matches!(self.code, 40404 | 40406)
    }

    /// Returns whether the schema is incompatible with the existing versions.
    pub fn is_incompatible(&self) -> bool {
        matches!(self.code, 409 | 40901)
    }

    /// Returns the remedy, if one is known.
    pub fn remedy(&self) -> Option<&'static str> {
        Some(match self.code {
            0 => {
                "brokers serve the registry on port 8081 by default; set its URL with --registry or \
                 $OTTLA_REGISTRY_URL, or use --registry none to read records without decoding them"
            }
            401 | 40101 => "set basic.auth.user.info=NAME:PASSWORD in the --command-config file",
            403 | 40301 => {
                "run `ottla acl check` to see which ACL applies; a subject uses the ACLs of the topic that it is \
                 named after"
            }
            40401..=40403 => "run `ottla schema list` to see the subjects and their versions",
            40404 | 40406 => "it is already soft-deleted; use --permanent to delete it permanently",
            42203 => "run `ottla schema config --help` to see the compatibility levels",
            42205 => "run `ottla schema mode` to view or change the mode",
            42206 => "delete the schemas that reference it first",
            _ => return None,
        })
    }
}

impl fmt::Display for RegistryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
