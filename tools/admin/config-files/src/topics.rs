//! Parses topic declarations: Strimzi's KafkaTopic resources and Ottla's own list format.
//!
//! Strimzi has dropped v1beta2, but such files are still common, and both versions have the same `spec`. Unknown keys
//! are errors, because a misspelt setting would otherwise be ignored silently.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::kubernetes::{Resource, object_name};
use crate::numbers::parse_integer;
use crate::sources::Source;
use crate::topic_config_values;
use crate::unknown_keys::{self, closest_match};
use crate::yaml::{self, LineError, Node, Value, get, scalar, text_of};

const KAFKA_TOPIC: Resource = Resource {
    kind: "KafkaTopic",
    versions: &["v1", "v1beta2"],
    sections: &[
        ("at the top level of the object", &["spec", "metadata"]),
        ("under metadata", &["name", "namespace", "labels", "annotations"]),
        ("under spec", &["topicName", "partitions", "replicas", "config"]),
    ],
};
/// The keys of a topic in Ottla's list format.
const NATIVE_KEYS: [&str; 4] = ["name", "partitions", "replicas", "config"];
/// The `topics` key, and the keys beside it that set defaults for all its topics. The error for a misspelt key suggests
/// one of these spellings.
const LIST_KEYS: [&str; 5] = ["topics", "partitions", "replicas", "numPartitions", "replicationFactor"];
/// Keys that may appear next to `topics` because they only describe the file and cannot be topic settings.
const DESCRIPTIVE_KEYS: [&str; 5] = ["version", "apiVersion", "description", "comment", "$schema"];
/// The annotations, with their values, that make Strimzi skip a topic.
const UNMANAGED: [(&str, bool); 2] = [("strimzi.io/managed", false), ("strimzi.io/pause-reconciliation", true)];

const NO_VALUE: &str = "the value is missing; set one, or remove the line to use the broker's default";

/// A source location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceLocation {
    /// The name of the source.
    pub file: String,
    /// The line number, starting at 1.
    pub line: usize,
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// The desired state of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclaredTopic {
    /// Never empty. The broker checks whether the name is legal.
    pub name: String,
    /// The location of the topic's settings.
    pub location: SourceLocation,
    /// The partition count. `None` means the broker's default for a new topic, and no change for an existing one.
    pub partitions: Option<i32>,
    /// The replication factor. `None` means the broker's default for a new topic, and no change for an existing one.
    pub replicas: Option<i16>,
    /// The complete set of config overrides. Settings not listed get the broker's default.
    pub config: BTreeMap<String, String>,
    /// Whether the file has the key `config`, or the topic's name as a key, without any value, as a template leaves it if its
    /// variable is unset.
    pub is_config_blank: bool,
}

/// The result of parsing one declaration.
#[derive(Debug, PartialEq, Eq)]
pub enum ParsedTopic {
    /// A valid topic declaration. A later declaration of the same name is `Invalid`.
    Topic(DeclaredTopic),
    /// An object that is ignored.
    Skipped {
        /// The object's kind and name, and the reason that it is ignored.
        description: String,
        /// The location of the object.
        location: SourceLocation,
    },
    /// An invalid topic declaration.
    Invalid {
        /// The kind and name of the declared object, as far as they could be parsed.
        description: String,
        /// The location of the error.
        location: SourceLocation,
        /// A one-sentence message.
        reason: String,
    },
}

/// Returns the declarations of all sources in order. A repeated topic name yields `ParsedTopic::Invalid`.
pub fn read(sources: &[Source]) -> Vec<ParsedTopic> {
    let mut first_locations = BTreeMap::new();
    let mut found: Vec<ParsedTopic> = sources.iter().flat_map(|source| read_file(&source.name, &source.text)).collect();
    for found in &mut found {
        let ParsedTopic::Topic(DeclaredTopic { name, location, .. }) = found else { continue };
        match first_locations.get(name) {
            None => {
                first_locations.insert(name.clone(), location.clone());
            }
            Some(first_locations) => {
                let reason = format!("already declared at {first_locations}; the first declaration is used");
                *found = ParsedTopic::Invalid { description: name.clone(), location: location.clone(), reason };
            }
        }
    }
    found
}

/// Returns the declarations of one file. Invalid YAML yields a single `ParsedTopic::Invalid`.
fn read_file(file: &str, text: &str) -> Vec<ParsedTopic> {
    let reader = Reader { file };
    match yaml::documents(text) {
        Ok(documents) => documents.iter().flat_map(|document| reader.document(document, 0)).collect(),
        Err(error) => {
            let location = SourceLocation { file: file.into(), line: error.line };
            let hint = if text.contains("{{") {
                "; if this is a Helm template, pass the output of `helm template` instead"
            } else {
                ""
            };
            vec![ParsedTopic::Invalid { description: "the file".into(), location, reason: error.reason + hint }]
        }
    }
}

struct Reader<'f> {
    file: &'f str,
}

impl Reader<'_> {
    fn document(&self, node: &Node, depth: usize) -> Vec<ParsedTopic> {
        match &node.value {
            // The YAML document is empty, for example after a trailing `---`.
            Value::Null => Vec::new(),
            Value::List(items) => self.native_list(items),
            Value::Map(_) if get(node, "kind").is_some() => self.object(node, depth),
            Value::Map(entries) if get(node, "topics").is_some() => {
                let others = entries.iter().filter(|(key, _)| key != "topics" && list_default(key).is_none());
                let is_harmless = |(key, node): &&(String, Node)| {
                    let is_extension = key.starts_with("x-") || key.starts_with(['.', '_']);
                    node.is_anchored || is_extension || DESCRIPTIVE_KEYS.contains(&key.as_str())
                };
                // Reject the whole list if there is an unknown key beside `topics`: the key may be a wrongly indented
                // setting of any of the topics.
                if let Some((key, node)) = others.clone().find(|entry| !is_harmless(entry)) {
                    return vec![self.error("the list", unknown_list_key(key, node))];
                }
                let others = others.map(|(key, node)| ParsedTopic::Skipped {
                    description: format!("{key}, which is not a list of topics"),
                    location: self.location_of(node),
                });
                others.chain(self.list(node)).collect()
            }
            Value::Map(entries) => {
                // The file may hold Helm values, with `provisioning` at the top level or under a subchart's name.
                let charts = std::iter::once(node).chain(entries.iter().map(|(_, chart)| chart));
                let mut provisionings = charts.filter_map(|chart| get(chart, "provisioning"));
                match provisionings.find(|provisioning| get(provisioning, "topics").is_some()) {
                    Some(disabled)
                        if scalar(disabled, "enabled").and_then(topic_config_values::parse_bool) == Some(false) =>
                    {
                        vec![ParsedTopic::Skipped {
                            description: "provisioning.topics, because provisioning.enabled is false".into(),
                            location: self.location_of(disabled),
                        }]
                    }
                    Some(provisioning) => self.provisioning(provisioning),
                    None => {
                        let suggestion = |(key, _): &(String, Node)| closest_match(key, &["kind", "topics"]);
                        let hint = entries
                            .iter()
                            .find_map(suggestion)
                            .map(|suggestion| format!("; did you mean {suggestion}?"));
                        let reason = "expected an object with a kind, or a list under topics";
                        vec![self.invalid(node, "the document", &format!("{reason}{}", hint.unwrap_or_default()))]
                    }
                }
            }
            Value::Text(_) => {
                vec![self.invalid(node, "the document", "expected an object with a kind, or a list of topics")]
            }
        }
    }

    /// Parses a Kubernetes object.
    fn object(&self, node: &Node, depth: usize) -> Vec<ParsedTopic> {
        let name = object_name(node);
        let description = format!("{} {name}", scalar(node, "kind").unwrap_or_default()).trim_end().to_string();
        match KAFKA_TOPIC.items(node, depth) {
            Ok(Some(items)) => return items.iter().flat_map(|item| self.document(item, depth + 1)).collect(),
            Ok(None) => {}
            Err(error) => return vec![self.error(&description, error)],
        }
        match KAFKA_TOPIC.matches(node) {
            Ok(true) => {}
            Ok(false) => {
                let description = format!("{description}, which is not a Strimzi KafkaTopic");
                return vec![ParsedTopic::Skipped { description, location: self.location_of(node) }];
            }
            Err(error) => return vec![self.error(&description, error)],
        }
        let annotations = get(node, "metadata").and_then(|metadata| get(metadata, "annotations"));
        let annotation_flag = |name| {
            annotations.and_then(|annotations| scalar(annotations, name)).and_then(topic_config_values::parse_bool)
        };
        if let Some((name, value)) = UNMANAGED.into_iter().find(|(name, value)| annotation_flag(name) == Some(*value)) {
            return vec![ParsedTopic::Skipped {
                description: format!("{description}, because {name} is {value}"),
                location: self.location_of(node),
            }];
        }
        for (key, value) in
            annotations.and_then(|annotations| unknown_keys::entries(annotations).ok()).unwrap_or_default()
        {
            if let Some(suggestion) =
                closest_match(key, &UNMANAGED.map(|(name, _)| name)).filter(|suggestion| suggestion != key)
            {
                return vec![self.error(
                    &description,
                    LineError::new(value.key_line, format!("{key}: unknown key; did you mean {suggestion}?")),
                )];
            }
        }
        let empty = Node::new(node.line, Value::Map(Vec::new()));
        let spec = get(node, "spec").unwrap_or(&empty);
        vec![
            self.topic(spec, name, "topicName")
                .map_or_else(|error| self.error(&description, error), ParsedTopic::Topic),
        ]
    }

    /// Parses `provisioning.topics` in a Helm values file. Ignores unrelated keys of `provisioning`, but rejects
    /// `config` and typos of [`LIST_KEYS`].
    fn provisioning(&self, node: &Node) -> Vec<ParsedTopic> {
        let is_stray = |(key, _): &&(String, Node)| {
            key != "topics"
                && list_default(key).is_none()
                && (normalize_key(key) == "config" || closest_match(key, &LIST_KEYS).is_some())
        };
        match unknown_keys::entries(node).unwrap_or_default().iter().find(is_stray) {
            Some((key, node)) => vec![self.error("the list", unknown_list_key(key, node))],
            None => self.list(node),
        }
    }

    /// Parses `topics`, which is a list, or a map keyed by topic name. Partition and replica counts next to the
    /// `topics` key are defaults for all the topics.
    fn list(&self, parent: &Node) -> Vec<ParsedTopic> {
        let mut found: Vec<ParsedTopic> = match get(parent, "topics").map(|topics| &topics.value) {
            None | Some(Value::Null) => Vec::new(),
            Some(Value::List(items)) => self.native_list(items),
            Some(Value::Map(topics)) => self.native_map(topics),
            Some(Value::Text(_)) => return vec![self.invalid(parent, "topics", "expected a list or a map of topics")],
        };
        let Value::Map(entries) = &parent.value else { return found };
        for (key, node) in entries {
            let Some(default_kind) = list_default(key).filter(|_| node.value != Value::Null) else { continue };
            let number: i16 = match text_of(node).map_or(Err("expected a number".into()), parse_count) {
                Ok(number) => number,
                Err(reason) => return vec![self.invalid(node, key, &reason)],
            };
            for found in &mut found {
                let ParsedTopic::Topic(topic) = found else { continue };
                match default_kind {
                    ListDefault::Partitions => topic.partitions = topic.partitions.or(Some(number.into())),
                    ListDefault::Replicas => topic.replicas = topic.replicas.or(Some(number)),
                }
            }
        }
        found
    }

    fn native_list(&self, items: &[Node]) -> Vec<ParsedTopic> {
        let mut found: Vec<ParsedTopic> = Vec::with_capacity(items.len());
        for item in items {
            let has = |canonical_key| {
                unknown_keys::entries(item)
                    .unwrap_or_default()
                    .iter()
                    .any(|(key, _)| normalize_key(key) == canonical_key)
            };
            let is_stray_config = has("config") && unknown_keys::entries(item).is_ok_and(|entries| entries.len() == 1);
            // An extra dash makes `config` a list item of its own. Reject the preceding topic, whose settings would
            // otherwise be reset to the defaults.
            match found.last_mut() {
                Some(last @ ParsedTopic::Topic(_)) if is_stray_config => {
                    *last = self.invalid(
                        item,
                        "the previous topic",
                        "config: this list item has no name; remove the dash before it",
                    );
                }
                _ => found.push(self.native_topic(item, "")),
            }
        }
        found
    }

    /// Parses a map of topics by name. Rejects a key that lost its indentation and so looks like another topic.
    fn native_map(&self, topics: &[(String, Node)]) -> Vec<ParsedTopic> {
        let mut found = Vec::with_capacity(topics.len());
        for (name, node) in topics {
            let topic = self.native_topic(node, name);
            let is_number = text_of(node).and_then(parse_integer).is_some();
            if is_number || (normalize_key(name) == "config" && matches!(topic, ParsedTopic::Invalid { .. })) {
                let reason =
                    format!("{name}: expected a topic with partitions, replicas and config; check its indentation");
                return vec![self.error("the list", LineError::new(node.key_line, reason))];
            }
            found.push(topic);
        }
        found
    }

    /// Parses an item of Ottla's list format: a bare name or a map. `name` is used if the map has no name.
    fn native_topic(&self, node: &Node, name: &str) -> ParsedTopic {
        let name = match &node.value {
            Value::Text(name) => name.as_str(),
            Value::Map(entries) => {
                let named = entries.iter().find(|(key, _)| normalize_key(key) == "name");
                named.and_then(|(_, name)| text_of(name)).unwrap_or(name)
            }
            Value::Null | Value::List(_) => name,
        };
        let empty = Node::new(node.line, Value::Map(Vec::new()));
        let spec = if matches!(node.value, Value::Text(_) | Value::Null) { &empty } else { node };
        match self.topic(spec, name, "name") {
            Ok(topic) if node.value == Value::Null => {
                ParsedTopic::Topic(DeclaredTopic { is_config_blank: true, ..topic })
            }
            Ok(topic) => ParsedTopic::Topic(topic),
            Err(error) => self.error(format!("topic {name}").trim_end(), error),
        }
    }

    fn topic(&self, spec: &Node, name: &str, name_key: &str) -> Result<DeclaredTopic, LineError> {
        let Value::Map(entries) = &spec.value else {
            return Err(LineError::new(spec.line, "expected a map of settings".into()));
        };
        let mut topic = DeclaredTopic {
            name: name.into(),
            location: self.location_of(spec),
            partitions: None,
            replicas: None,
            config: BTreeMap::new(),
            is_config_blank: false,
        };
        let known = [name_key, "partitions", "replicas", "config"];
        let mut seen = BTreeSet::new();
        for (key, node) in entries {
            let problem = |reason: String| LineError::new(node.key_line, format!("{key}: {reason}"));
            let canonical_key = if name_key == "name" { normalize_key(key) } else { key };
            if !known.contains(&canonical_key) {
                let sections = if name_key == "name" { &[] } else { KAFKA_TOPIC.sections };
                let reason = match normalize_key(key) {
                    "name" if key != "name" => format!("{key}: unknown key; did you mean {name_key}?"),
                    canonical if canonical != key => format!("{key}: unknown key; did you mean {canonical}?"),
                    _ => unknown_keys::unknown_key_message(key, &known, sections),
                };
                return Err(LineError::new(node.key_line, reason));
            }
            if node.value != Value::Null && !seen.insert(canonical_key) {
                return Err(problem(format!("{canonical_key} is already set under another spelling")));
            }
            match (canonical_key, &node.value) {
                ("config", Value::Null) => topic.is_config_blank = true,
                (_, Value::Null) => {}
                ("partitions", Value::Text(text)) => topic.partitions = Some(parse_count(text).map_err(problem)?),
                ("replicas", Value::Text(text)) => topic.replicas = Some(parse_count(text).map_err(problem)?),
                ("config", Value::Map(settings)) => topic.config = config(settings)?,
                ("config", Value::List(settings)) if name_key == "name" => {
                    let pairs: Option<Vec<_>> = settings.iter().map(parse_setting_pair).collect();
                    let pairs = pairs.ok_or_else(|| {
                        problem("expected a list of name and value pairs, or of name=value strings".into())
                    })?;
                    topic.config = config(&pairs)?;
                }
                (key, Value::Text(text)) if key == name_key => topic.name = text.clone(),
                _ => return Err(problem("the value has the wrong type".into())),
            }
        }
        topic.name = topic.name.trim().into();
        if topic.name.is_empty() {
            return Err(LineError::new(spec.line, "the name is missing".into()));
        }
        Ok(topic)
    }

    fn error(&self, description: &str, error: LineError) -> ParsedTopic {
        let LineError { line, reason } = error;
        ParsedTopic::Invalid {
            description: description.into(),
            location: SourceLocation { file: self.file.into(), line },
            reason,
        }
    }

    fn invalid(&self, node: &Node, description: &str, reason: &str) -> ParsedTopic {
        ParsedTopic::Invalid {
            description: description.into(),
            location: self.location_of(node),
            reason: reason.into(),
        }
    }

    fn location_of(&self, node: &Node) -> SourceLocation {
        SourceLocation { file: self.file.into(), line: node.line }
    }
}

/// Parses topic settings. A list, as in `cleanup.policy: [compact, delete]`, is joined with commas. A missing value is
/// an error: an unset template variable would otherwise reset the setting, and so delete records.
fn config(settings: &[(String, Node)]) -> Result<BTreeMap<String, String>, LineError> {
    let mut config = BTreeMap::new();
    for (key, node) in settings {
        let problem = |reason: &str| LineError::new(node.key_line, format!("{key}: {reason}"));
        if NATIVE_KEYS.contains(&normalize_key(key)) {
            return Err(problem("not a topic setting; it belongs at the same level as config, check its indentation"));
        }
        let text = match &node.value {
            Value::Null => return Err(problem(NO_VALUE)),
            Value::Text(text) => Some(text.clone()),
            Value::List(items) => items.iter().map(text_of).collect::<Option<Vec<_>>>().map(|texts| texts.join(",")),
            Value::Map(_) => None,
        };
        let text = text.ok_or_else(|| problem("expected a number, a string or a list of them"))?;
        // Only `[]` states that a list is meant to be empty.
        let is_empty_list = matches!(&node.value, Value::List(items) if items.is_empty());
        let may_be_blank = is_empty_list || key.ends_with(".throttled.replicas");
        let has_blank_item =
            matches!(&node.value, Value::List(_)) && text.split(',').any(|item| item.trim().is_empty());
        if !may_be_blank && (has_blank_item || topic_config_values::list_items(&text).next().is_none()) {
            return Err(problem(NO_VALUE));
        }
        let value = topic_config_values::canonical(key, &text).map_err(|reason| problem(&reason))?;
        if config.insert(key.clone(), value).is_some() {
            return Err(problem("set more than once"));
        }
    }
    Ok(config)
}

/// Builds the error for a key that is not allowed beside `topics`.
fn unknown_list_key(key: &str, node: &Node) -> LineError {
    LineError::new(
        node.key_line,
        unknown_keys::unknown_key_message(
            key,
            &LIST_KEYS,
            &[("in a topic of the list", &["name", "config", "configs"])],
        ),
    )
}

/// Maps the key spellings used by Bitnami's chart, Terraform, client libraries and scripts to those of Ottla's list
/// format.
fn normalize_key(key: &str) -> &str {
    let plain: String = key.chars().filter(char::is_ascii_alphabetic).map(|c| c.to_ascii_lowercase()).collect();
    match plain.as_str() {
        "name" | "topic" | "topicname" => "name",
        "partitions" | "numpartitions" | "partitioncount" => "partitions",
        "replicas" | "replication" | "replicationfactor" => "replicas",
        "config" | "configs" | "configuration" | "configentries" => "config",
        _ => key,
    }
}

/// A default that applies to all topics of a list.
#[derive(Clone, Copy)]
enum ListDefault {
    Partitions,
    Replicas,
}

fn list_default(key: &str) -> Option<ListDefault> {
    match normalize_key(key) {
        "partitions" => Some(ListDefault::Partitions),
        "replicas" => Some(ListDefault::Replicas),
        _ => None,
    }
}

/// A setting as an item of a list: `{name: retention.ms, value: 1000}`, or `retention.ms=1000`.
fn parse_setting_pair(node: &Node) -> Option<(String, Node)> {
    if let Some((name, value)) = text_of(node).and_then(|text| text.split_once('=')) {
        return Some((name.trim().into(), Node::new(node.line, Value::Text(value.into()))));
    }
    let Value::Map(entries) = &node.value else { return None };
    let find_entry =
        |names: [&str; 2]| entries.iter().find(|(key, _)| names.iter().any(|name| key.eq_ignore_ascii_case(name)));
    let ((_, name), (_, value)) = (find_entry(["name", "ConfigName"])?, find_entry(["value", "ConfigValue"])?);
    text_of(name).filter(|_| entries.len() == 2).map(|name| (name.into(), value.clone()))
}

fn parse_count<T: TryFrom<i64>>(text: &str) -> Result<T, String> {
    let number = parse_integer(text).filter(|number| *number >= 1);
    number
        .and_then(|number| number.try_into().ok())
        .ok_or_else(|| format!("{text} is not a positive integer in the allowed range"))
}

#[cfg(test)]
mod tests;
