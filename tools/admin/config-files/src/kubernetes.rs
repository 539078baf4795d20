//! The parts that all Kubernetes objects share: kind, metadata, status and lists.

use crate::unknown_keys::{self, KeySections, closest_match};
use crate::yaml::{LineError, Node, Value, get, scalar};

const STRIMZI_GROUP: &str = "kafka.strimzi.io";
/// How deep lists of objects may be nested.
const LIST_DEPTH_MAX: usize = 4;
const OBJECT_KEYS: [&str; 5] = ["apiVersion", "kind", "metadata", "spec", "status"];
const LIST_KEYS: [&str; 4] = ["apiVersion", "kind", "metadata", "items"];
/// The fields of ObjectMeta, including those that only older API servers return.
const METADATA_KEYS: [&str; 17] = [
    "name",
    "namespace",
    "labels",
    "annotations",
    "generateName",
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "ownerReferences",
    "finalizers",
    "managedFields",
    "selfLink",
    "clusterName",
    "initializers",
];

/// One of Strimzi's custom resources.
pub(crate) struct Resource {
    pub(crate) kind: &'static str,
    pub(crate) versions: &'static [&'static str],
    pub(crate) sections: KeySections,
}

impl Resource {
    /// Whether `node` is a Strimzi object of this resource's kind. Returns false for other kinds and for the objects of
    /// other Kubernetes operators.
    ///
    /// # Errors
    /// The object is of this kind, or looks like a misspelling of it, but has an error outside its `spec`.
    pub(crate) fn matches(&self, node: &Node) -> Result<bool, LineError> {
        let (kind, api_version) = (scalar(node, "kind"), scalar(node, "apiVersion"));
        let (group, version) =
            api_version.and_then(|text| text.split_once('/')).unwrap_or((api_version.unwrap_or(""), ""));
        let is_like_strimzi = group.contains("strimzi") || closest_match(group, &[STRIMZI_GROUP]).is_some();
        let is_intended = match kind {
            Some(kind) => closest_match(kind, &[self.kind]).is_some() && (is_like_strimzi || version.is_empty()),
            None => is_like_strimzi || (get(node, "metadata").is_some() && get(node, "spec").is_some()),
        };
        if !is_intended {
            return Ok(false);
        }
        unknown_keys::check(node, &OBJECT_KEYS, self.sections)?;
        let line_of = |key| get(node, key).map_or(node.line, |value| value.key_line);
        match kind {
            None => return Err(LineError::new(node.line, "the object has no kind".into())),
            Some(kind) if kind != self.kind => {
                return Err(LineError::new(
                    line_of("kind"),
                    format!("unknown kind {kind}; did you mean {}?", self.kind),
                ));
            }
            Some(_) => {}
        }
        if group != STRIMZI_GROUP || !self.versions.contains(&version) {
            let known: Vec<_> = self.versions.iter().map(|version| format!("{STRIMZI_GROUP}/{version}")).collect();
            let problem = api_version.map_or("is missing".into(), |text| format!("{text} is not supported"));
            return Err(LineError::new(
                line_of("apiVersion"),
                format!("apiVersion {problem}; expected {}", known.join(" or ")),
            ));
        }
        if let Some(metadata) = get(node, "metadata") {
            self.check_metadata(metadata)?;
        }
        get(node, "status").map_or(Ok(()), |status| self.check_status(status))?;
        Ok(true)
    }

    pub(crate) fn check_metadata(&self, metadata: &Node) -> Result<(), LineError> {
        unknown_keys::check(metadata, &METADATA_KEYS, self.sections)?;
        for (part, map) in ["labels", "annotations"].into_iter().filter_map(|part| Some((part, get(metadata, part)?))) {
            let is_nested = |(_, value): &&(String, Node)| matches!(value.value, Value::Map(_) | Value::List(_));
            if let Some((key, value)) = unknown_keys::entries(map)?.iter().find(is_nested) {
                return Err(LineError::new(
                    value.key_line,
                    format!("{key}: {part} must be strings; check its indentation"),
                ));
            }
        }
        Ok(())
    }

    /// Checks an object's `status`. Unknown keys are allowed, because Kubernetes operators add status fields in each
    /// release. Only a key that belongs in another section, such as `spec`, is an error.
    fn check_status(&self, status: &Node) -> Result<(), LineError> {
        for (key, value) in unknown_keys::entries(status)? {
            let section = self.sections.iter().find(|(_, keys)| keys.contains(&key.as_str()));
            if let Some((section, _)) = section.filter(|_| key != "topicName") {
                return Err(LineError::new(
                    value.key_line,
                    format!("{key}: unknown key in status; it belongs {section}"),
                ));
            }
        }
        Ok(())
    }

    /// Returns the items if `node` is a list of objects, as `kubectl get` prints. `depth` is the number of enclosing
    /// lists.
    pub(crate) fn items<'n>(&self, node: &'n Node, depth: usize) -> Result<Option<&'n [Node]>, LineError> {
        let Some(item_kind) = scalar(node, "kind").and_then(|kind| kind.strip_suffix("List")) else { return Ok(None) };
        let may_hold_this_kind = item_kind.is_empty() || item_kind == self.kind;
        if may_hold_this_kind {
            unknown_keys::check(node, &LIST_KEYS, self.sections)?;
        }
        match get(node, "items").map(|items| &items.value) {
            Some(Value::List(_)) if depth == LIST_DEPTH_MAX => {
                Err(LineError::new(node.line, "lists are nested too deeply".into()))
            }
            Some(Value::List(items)) => Ok(Some(items)),
            _ if !may_hold_this_kind => Ok(None),
            None | Some(Value::Null) => Ok(Some(&[])),
            Some(_) => Err(LineError::new(node.line, "items: expected a list".into())),
        }
    }
}

/// Returns `metadata.name`, or an empty string.
pub(crate) fn object_name(node: &Node) -> &str {
    get(node, "metadata").and_then(|metadata| scalar(metadata, "name")).unwrap_or_default()
}
