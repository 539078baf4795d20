//! What the registry refuses, with the cure.

use std::fmt;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::failure::Failure;

/// Longer answers of somebody else are cut.
const SHOWN_MAX_CHARS: usize = 200;

/// Why there is no answer.
#[derive(Clone, Debug)]
pub(crate) struct Refusal {
    /// The registry's; 0 if nobody answers, or somebody who is no registry.
    pub(crate) code: u32,
    what: String,
}

#[derive(Deserialize)]
struct Told {
    error_code: u32,
    message: String,
}

impl Refusal {
    /// Nobody answers.
    pub(crate) fn silent(why: String) -> Refusal {
        Refusal { code: 0, what: format!("cannot reach the Schema Registry: {why}") }
    }

    /// Reads an answer.
    pub(crate) fn check<T: DeserializeOwned>(url: &str, status: u16, body: &[u8]) -> Result<T, Refusal> {
        // Done, and nothing to say.
        let body = if status == 204 { b"null".as_slice() } else { body };
        let stranger = |why: String| Refusal::silent(format!("{url}: {why}"));
        if (200..300).contains(&status) {
            return serde_json::from_slice(body)
                .map_err(|error| stranger(format!("the response is not from a Schema Registry: {error}")));
        }
        match serde_json::from_slice(body) {
            Ok(Told { error_code: code, message }) => {
                Err(Refusal { code, what: format!("{message} [registry {url}]") })
            }
            Err(_) if matches!(status, 401 | 403) => {
                Err(Refusal { code: status.into(), what: format!("status {status} [registry {url}]") })
            }
            Err(_) => {
                let said: String = String::from_utf8_lossy(body).chars().take(SHOWN_MAX_CHARS).collect();
                Err(stranger(format!("status {status} {:?}", said.trim())))
            }
        }
    }

    /// Whether a subject, a version or a schema is not there.
    pub(crate) fn is_unknown(&self) -> bool {
        (40401..=40409).contains(&self.code)
    }

    /// Whether it is deleted already, so that only `permanent` can follow.
    pub(crate) fn is_deleted(&self) -> bool {
        matches!(self.code, 40404 | 40406)
    }

    /// Whether a schema may not follow those that there are.
    pub(crate) fn is_incompatible(&self) -> bool {
        matches!(self.code, 409 | 40901)
    }

    /// What to do about it, if there is something.
    pub(crate) fn cure(&self) -> Option<&'static str> {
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

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        Failure::Registry(refusal)
    }
}
