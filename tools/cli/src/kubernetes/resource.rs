//! Lists KafkaTopic and KafkaUser resources, and writes their status.

use std::collections::BTreeMap;

use config_files::Source;
use http_client::percent_encoded;
use ordered::CollectOrdered;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};

use super::api::{self, Api};

pub(super) const GROUP: &str = "kafka.strimzi.io";
pub(super) const CLUSTER_LABEL: &str = "strimzi.io/cluster";
/// Strimzi 1.0 serves only the first, and older releases only the second.
const VERSIONS: [&str; 2] = ["v1", "v1beta2"];
const PAGE_MAX_ITEMS: usize = 64;
/// Bounds the memory for parsing. A larger page is fetched again in parts, and a larger resource is refused.
const PAGE_MAX_BYTES: usize = 256 << 10;
const WATCH_SECONDS: u32 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    KafkaTopic,
    KafkaUser,
}

/// The resources of one kind that belong to this cluster, as of one complete list.
pub(super) struct Collection {
    kind: Kind,
    pub(super) api_version: String,
    path: String,
    selector: String,
    resource_version: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) resource_version: String,
    pub(super) generation: i64,
    pub(super) creation_timestamp: String,
    pub(super) deletion_timestamp: Option<String>,
    pub(super) finalizers: Vec<String>,
    pub(super) annotations: BTreeMap<String, String>,
}

/// The spec and the status are kept as text, which takes a tenth of the memory.
pub(super) struct Resource {
    pub(super) metadata: Metadata,
    /// `None` if the resource is too large to parse.
    spec: Option<String>,
    status: String,
}

#[derive(Deserialize)]
struct Page<Spec> {
    metadata: Value,
    items: Vec<Item<Spec>>,
}

#[derive(Deserialize)]
struct Item<Spec> {
    metadata: Metadata,
    spec: Option<Spec>,
    #[serde(default)]
    status: Value,
}

/// Why a resource is not ready, in Strimzi's terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    pub(super) reason: Reason,
    pub(super) message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    InvalidResource,
    NotSupported,
    ResourceConflict,
    KafkaError,
    InternalError,
}

/// The state that a resource's conditions report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Ready { warnings: Vec<String> },
    NotReady(Problem),
    Unmanaged,
    Paused,
}

impl Reason {
    pub(super) fn because(self, message: impl Into<String>) -> Problem {
        Problem { reason: self, message: message.into() }
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Problem {
        match failure {
            Failure::Client(_) => Reason::KafkaError.because(failure.to_string()),
            _ => Reason::InternalError.because(failure.to_string()),
        }
    }
}

impl From<client::ClientError> for Problem {
    fn from(error: client::ClientError) -> Problem {
        Failure::from(error).into()
    }
}

impl Verdict {
    /// Whether the verdict can change although the resource does not.
    pub(super) fn needs_retry(&self) -> bool {
        matches!(self, Verdict::NotReady(problem) if !matches!(problem.reason, Reason::InvalidResource | Reason::NotSupported))
    }

    fn conditions(&self) -> Vec<Value> {
        let is = |kind: &str| json!({ "type": kind, "status": "True" });
        match self {
            Verdict::Ready { warnings } if warnings.is_empty() => vec![is("Ready")],
            Verdict::Ready { warnings } => vec![
                is("Ready"),
                json!({ "type": "Warning", "status": "True", "reason": "NotApplied", "message": warnings.join("; ") }),
            ],
            Verdict::NotReady(Problem { reason, message }) => {
                vec![json!({ "type": "Ready", "status": "False", "reason": format!("{reason:?}"), "message": message })]
            }
            Verdict::Unmanaged => vec![is("Unmanaged")],
            Verdict::Paused => vec![is("ReconciliationPaused")],
        }
    }
}

impl Collection {
    /// Returns every resource or fails, so that a resource is never taken for deleted because a request failed.
    pub(super) fn list(
        api: &Api,
        kind: Kind,
        namespace: &str,
        cluster_name: &str,
    ) -> Result<(Collection, Vec<Resource>), Failure> {
        let plural = format!("{kind:?}s").to_lowercase();
        for version in VERSIONS {
            let mut collection = Collection {
                kind,
                api_version: format!("{GROUP}/{version}"),
                path: format!("/apis/{GROUP}/{version}/namespaces/{}/{plural}", percent_encoded(namespace)),
                selector: percent_encoded(&format!("{CLUSTER_LABEL}={cluster_name}")),
                resource_version: String::new(),
            };
            if let Some(resources) = collection.read_pages(api)? {
                return Ok((collection, resources));
            }
        }
        Err(Failure::Input(format!("the CRD {plural}.{GROUP} is not installed; apply the chart's files/crds.yaml")))
    }

    /// The collection of a namespace that was deleted. It has no path, and no resource exists in it.
    pub(super) fn deleted(kind: Kind) -> Collection {
        let empty = String::new;
        Collection { kind, api_version: empty(), path: empty(), selector: empty(), resource_version: empty() }
    }

    fn read_pages(&mut self, api: &Api) -> Result<Option<Vec<Resource>>, Failure> {
        let (mut resources, mut token, mut limit) = (Vec::new(), String::new(), PAGE_MAX_ITEMS);
        loop {
            let response =
                api.get(&format!("{}?labelSelector={}&limit={limit}&continue={token}", self.path, self.selector));
            let parsed = match &response {
                Ok(None) => return Ok(None),
                Ok(Some(body)) if body.len() <= PAGE_MAX_BYTES => api::parse::<Page<Value>>(&self.path, body).ok(),
                _ => None,
            };
            let metadata = match parsed {
                Some(page) => page.drain_into(&mut resources, |spec| Some(spec.unwrap_or(json!({})).to_string())),
                None if limit > 1 => {
                    limit = (limit / 8).max(1);
                    continue;
                }
                None => api::parse::<Page<IgnoredAny>>(&self.path, &response?.unwrap_or_default())?
                    .drain_into(&mut resources, |_| None),
            };
            limit = (limit * 2).min(PAGE_MAX_ITEMS);
            token = percent_encoded(metadata["continue"].as_str().unwrap_or_default());
            if token.is_empty() {
                self.resource_version = percent_encoded(metadata["resourceVersion"].as_str().unwrap_or_default());
                return Ok(Some(resources));
            }
        }
    }

    /// Waits briefly, and returns whether a resource may have changed since the list. The events themselves are not used, so
    /// none can be missed.
    pub(super) fn has_changed(&self, api: &Api) -> bool {
        let Collection { path, selector, resource_version, .. } = self;
        let query = format!("watch=true&timeoutSeconds={WATCH_SECONDS}&resourceVersion={resource_version}");
        !matches!(api.get(&format!("{path}?labelSelector={selector}&{query}")), Ok(Some(events)) if events.is_empty())
    }

    /// Whether there is a resource of this name that is not being deleted, whatever its labels are.
    pub(super) fn exists(&self, api: &Api, name: &str) -> Result<bool, Failure> {
        if self.path.is_empty() {
            return Ok(false);
        }
        let path = format!("{}/{}", self.path, percent_encoded(name));
        let item = api.get(&path)?.map(|body| api::parse::<Item<IgnoredAny>>(&path, &body)).transpose()?;
        Ok(item.is_some_and(|item| item.metadata.deletion_timestamp.is_none()))
    }

    /// The resource as a file for the parsers of `config-files`.
    pub(super) fn source(&self, resource: &Resource) -> Result<Source, Problem> {
        let too_large = || {
            Reason::InvalidResource
                .because(format!("the resource is larger than {} KiB, or nested too deeply", PAGE_MAX_BYTES >> 10))
        };
        let (Metadata { name, annotations, .. }, spec) =
            (&resource.metadata, resource.spec.as_ref().ok_or_else(too_large)?);
        let (kind, metadata) = (self.kind, json!({ "name": name, "annotations": annotations }));
        let text =
            format!(r#"{{"apiVersion": "{GROUP}/v1", "kind": "{kind:?}", "metadata": {metadata}, "spec": {spec}}}"#);
        Ok(Source { name: name.clone(), text })
    }

    /// Fails if the resource has changed since it was listed.
    pub(super) fn patch_metadata(&self, api: &Api, resource: &mut Resource, mut metadata: Value) -> Outcome {
        metadata["resourceVersion"] = json!(resource.metadata.resource_version);
        let path = format!("{}/{}", self.path, resource.metadata.name);
        resource.metadata.resource_version = api.patch(&path, &json!({ "metadata": metadata }))?;
        Ok(())
    }

    /// Merges the verdict and `fields` into the status. It writes only a change, because each write starts another pass.
    pub(super) fn report(&self, api: &Api, resource: &mut Resource, verdict: &Verdict, mut fields: Value) -> Outcome {
        let (current, mut conditions) = (resource.status(), verdict.conditions());
        for condition in &mut conditions {
            let is_same = |old: &&Value| old["type"] == condition["type"] && old["status"] == condition["status"];
            let old = current["conditions"].as_array().and_then(|old| old.iter().find(is_same));
            condition["lastTransitionTime"] = old
                .and_then(|old| old.get("lastTransitionTime").cloned())
                .unwrap_or_else(|| json!(archive::format_time(now_ms())));
        }
        fields["conditions"] = json!(conditions);
        fields["observedGeneration"] = json!(resource.metadata.generation);
        if !api::would_change(&fields, &current) {
            return Ok(());
        }
        let Metadata { name, resource_version, .. } = &mut resource.metadata;
        match verdict {
            Verdict::Ready { warnings } => warnings.iter().for_each(|warning| self.log(name, warning)),
            Verdict::NotReady(problem) => self.log(name, &format!("not ready: {}", problem.message)),
            Verdict::Unmanaged | Verdict::Paused => {}
        }
        let patch = json!({ "metadata": { "resourceVersion": resource_version }, "status": fields });
        *resource_version = api.patch(&format!("{}/{name}/status", self.path), &patch)?;
        Ok(())
    }

    pub(super) fn log(&self, name: &str, text: &str) {
        log(&format!("{:?} {name}: {text}", self.kind));
    }
}

impl<Spec> Page<Spec> {
    /// Moves the items to `resources`, and returns the page's own metadata.
    fn drain_into(self, resources: &mut Vec<Resource>, spec_text: impl Fn(Option<Spec>) -> Option<String>) -> Value {
        for Item { mut metadata, spec, status } in self.items {
            // Rebuilding the map frees its node if nothing remains.
            let is_relevant = |(key, _): &(String, String)| key.contains("strimzi") || key.starts_with("ottla/");
            metadata.annotations = metadata.annotations.into_iter().filter(is_relevant).collect_map();
            resources.push(Resource { metadata, spec: spec_text(spec), status: status.to_string() });
        }
        self.metadata
    }
}

impl Resource {
    pub(super) fn spec(&self) -> Value {
        self.spec.as_ref().and_then(|spec| serde_json::from_str(spec).ok()).unwrap_or_default()
    }

    pub(super) fn status(&self) -> Value {
        serde_json::from_str(&self.status).unwrap_or_default()
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    pub(super) fn is_paused(&self) -> bool {
        self.has_annotation("strimzi.io/pause-reconciliation", "true")
    }

    pub(super) fn has_annotation(&self, name: &str, value: &str) -> bool {
        self.metadata.annotations.get(name).is_some_and(|found| found.trim().eq_ignore_ascii_case(value))
    }
}

pub(super) fn log(text: &str) {
    eprintln!("{} {}", archive::format_time(now_ms()), security::escape::line(text));
}
