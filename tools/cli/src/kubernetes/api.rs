//! Requests to the Kubernetes API server, as the pod's service account.

use std::path::{Path, PathBuf};
use std::time::Duration;

use http_client::{HttpLimits, HttpRequest, HttpUrl, bearer_authorization, http_request_within};
use security::{ClientTls, Secret, TlsSettings, base64};
use serde_json::Value;
use toolkit::error::Failure;
use toolkit::small_file::read_text;

/// An object has at most 1.5 MiB in etcd, and grows as JSON.
const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(20), response_max_bytes: 4 << 20 };
const MESSAGE_MAX_CHARS: usize = 500;
const NOT_FOUND: u16 = 404;

pub(super) struct Api {
    url: HttpUrl,
    account_directory: PathBuf,
}

impl Api {
    pub(super) fn new(account_directory: &Path) -> Result<Api, Failure> {
        let variable = |name: &str| {
            std::env::var(name).map_err(|_| Failure::Input(format!("{name} is not set; run this command in a pod")))
        };
        let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let url =
            HttpUrl::parse("KUBERNETES_SERVICE_HOST", &format!("https://{host}:{port}")).map_err(Failure::Input)?;
        Ok(Api { url, account_directory: account_directory.to_owned() })
    }

    pub(super) fn own_namespace(&self) -> Result<String, Failure> {
        Ok(read_text(self.account_directory.join("namespace"))?.trim().to_owned())
    }

    /// Whether the namespace is known to be gone, or on its way.
    pub(super) fn is_namespace_deleted(&self, name: &str) -> bool {
        let found = self.find(&format!("/api/v1/namespaces/{}", http_client::percent_encoded(name)));
        found.is_ok_and(|namespace| namespace.is_none_or(|namespace| namespace["status"]["phase"] == "Terminating"))
    }

    /// Returns the body, or `None` if nothing is at this path.
    pub(super) fn get(&self, path: &str) -> Result<Option<Vec<u8>>, Failure> {
        self.send("GET", path, None)
    }

    /// Returns the object, or `None` if it does not exist.
    pub(super) fn find(&self, path: &str) -> Result<Option<Value>, Failure> {
        self.get(path)?.map(|body| parse(path, &body)).transpose()
    }

    pub(super) fn create(&self, collection: &str, object: &Value) -> Result<Value, Failure> {
        parse(collection, &self.write("POST", collection, "application/json", object)?)
    }

    /// Applies a JSON merge patch, and returns the object's new resource version.
    pub(super) fn patch(&self, path: &str, patch: &Value) -> Result<String, Failure> {
        #[derive(serde::Deserialize)]
        struct Patched {
            metadata: Value,
        }
        let patched: Patched = parse(path, &self.write("PATCH", path, "application/merge-patch+json", patch)?)?;
        Ok(patched.metadata["resourceVersion"].as_str().unwrap_or_default().to_owned())
    }

    pub(super) fn delete(&self, path: &str) -> Result<(), Failure> {
        self.send("DELETE", path, None).map(drop)
    }

    fn write(&self, method: &str, path: &str, content_type: &str, body: &Value) -> Result<Vec<u8>, Failure> {
        let response = self.send(method, path, Some((content_type, &body.to_string())))?;
        response.ok_or_else(|| Failure::Input(format!("{method} {path}: not found")))
    }

    fn send(&self, method: &str, target: &str, body: Option<(&str, &str)>) -> Result<Option<Vec<u8>>, Failure> {
        // The kubelet replaces both files while the pod runs.
        let authorization = bearer_authorization(read_text(self.account_directory.join("token"))?.trim());
        let ca_file = self.account_directory.join("ca.crt").display().to_string();
        let settings = TlsSettings::for_client(&|key| (key == "ssl.ca.location").then(|| ca_file.clone()));
        let tls = settings.and_then(|settings| ClientTls::load(&settings)).map_err(Failure::Input)?;
        let request = HttpRequest { method, target, authorization: Some(&authorization), body };
        let response = http_request_within(&self.url, Some(tls.for_http()), request, LIMITS)
            .map_err(|error| Failure::Input(error.to_string()))?;
        match response.status {
            200..300 => Ok(Some(response.body)),
            NOT_FOUND => Ok(None),
            status => {
                let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
                let message: String =
                    body["message"].as_str().unwrap_or_default().chars().take(MESSAGE_MAX_CHARS).collect();
                let path = target.split('?').next().unwrap_or_default();
                Err(Failure::Input(format!("{method} {path}: status {status}: {message}")))
            }
        }
    }
}

/// The error does not quote the body, which may be a Secret.
pub(super) fn parse<T: serde::de::DeserializeOwned>(path: &str, body: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(body).map_err(|_| Failure::Input(format!("{path}: the response is not the expected JSON")))
}

/// Whether a merge patch would change `current`.
pub(super) fn would_change(patch: &Value, current: &Value) -> bool {
    match patch {
        Value::Object(entries) => entries.iter().any(|(key, value)| would_change(value, &current[key])),
        value => value != current,
    }
}

/// The text under a key of a Secret, unless it is absent, empty or not UTF-8.
pub(super) fn text_in(secret: &Value, key: &str) -> Option<Secret> {
    let text = String::from_utf8(base64::decode(secret["data"][key].as_str()?)?).ok()?;
    (!text.is_empty()).then(|| Secret::new(text))
}
