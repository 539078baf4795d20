//! Parses topic declarations: Strimzi's KafkaTopic resources and Ottla's own list format.
//!
//! Strimzi has dropped v1beta2, but such files are still common, and both versions have the same `spec`. Unknown keys
//! are errors, because a misspelt setting would otherwise be ignored silently.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::keys::{self, nearest};
use crate::kubernetes::{Resource, object_name};
use crate::sources::Source;
use crate::values;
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
/// The keys that apply to a whole list, in the spellings that are worth suggesting.
const LIST_KEYS: [&str; 5] = ["topics", "partitions", "replicas", "numPartitions", "replicationFactor"];
/// Keys beside `topics` that describe the file and cannot be settings.
const DESCRIPTIVE_KEYS: [&str; 5] = ["version", "apiVersion", "description", "comment", "$schema"];
/// The annotations, with their values, that make Strimzi skip a topic.
const UNMANAGED: [(&str, bool); 2] = [("strimzi.io/managed", false), ("strimzi.io/pause-reconciliation", true)];

/// A source location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceLocation {
    /// The name of the source.
    pub file: String,
    /// 1-based.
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
    /// `None` uses the broker's default, or keeps the existing count.
    pub partitions: Option<i32>,
    /// `None` uses the broker's default, or keeps the existing replication factor.
    pub replicas: Option<i16>,
    /// The complete set of config overrides. Settings not listed get the broker's default.
    pub config: BTreeMap<String, String>,
}

/// The result of parsing one declaration.
#[derive(Debug, PartialEq, Eq)]
pub enum ParsedTopic {
    /// The first declaration of a topic.
    Topic(DeclaredTopic),
    /// An object that is ignored.
    Skipped {
        /// Kind, name and reason.
        description: String,
        /// The location of the object.
        location: SourceLocation,
    },
    /// An invalid topic declaration.
    Invalid {
        /// The kind and name, as far as they are known.
        description: String,
        /// The location of the error.
        location: SourceLocation,
        /// A one-sentence message.
        reason: String,
    },
}

/// Returns the declarations of all sources in order. A repeated topic name yields `ParsedTopic::Invalid`.
pub fn read(sources: &[Source]) -> Vec<ParsedTopic> {
    let mut first = BTreeMap::new();
    let mut found: Vec<ParsedTopic> = sources.iter().flat_map(|source| read_file(&source.name, &source.text)).collect();
    for found in &mut found {
        let ParsedTopic::Topic(DeclaredTopic { name, location, .. }) = found else { continue };
        match first.get(name) {
            None => {
                first.insert(name.clone(), location.clone());
            }
            Some(first) => {
                let reason = format!("already declared at {first}; the first declaration is used");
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
            // An empty document, as after a last `---`.
            Value::Null => Vec::new(),
            Value::List(items) => self.native_list(items),
            Value::Map(_) if get(node, "kind").is_some() => self.object(node, depth),
            Value::Map(entries) if get(node, "topics").is_some() => {
                let others = entries.iter().filter(|(key, _)| key != "topics" && list_default(key).is_none());
                let is_harmless = |(key, node): &&(String, Node)| {
                    let is_extension = key.starts_with("x-") || key.starts_with(['.', '_']);
                    node.is_anchored || is_extension || DESCRIPTIVE_KEYS.contains(&key.as_str())
                };
                // The key may belong to any topic of the list, so none of them is applied.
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
                // Helm values, of the chart itself or of a parent chart.
                let charts = std::iter::once(node).chain(entries.iter().map(|(_, chart)| chart));
                let mut provisionings = charts.filter_map(|chart| get(chart, "provisioning"));
                match provisionings.find(|provisioning| get(provisioning, "topics").is_some()) {
                    Some(off) if scalar(off, "enabled").and_then(values::parse_bool) == Some(false) => {
                        vec![ParsedTopic::Skipped {
                            description: "provisioning.topics, because provisioning.enabled is false".into(),
                            location: self.location_of(off),
                        }]
                    }
                    Some(provisioning) => self.provisioning(provisioning),
                    None => {
                        let suggestion = |(key, _): &(String, Node)| nearest(key, &["kind", "topics"]);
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
        let annotation_flag =
            |name| annotations.and_then(|annotations| scalar(annotations, name)).and_then(values::parse_bool);
        if let Some((name, value)) = UNMANAGED.into_iter().find(|(name, value)| annotation_flag(name) == Some(*value)) {
            return vec![ParsedTopic::Skipped {
                description: format!("{description}, because {name} is {value}"),
                location: self.location_of(node),
            }];
        }
        for (key, value) in annotations.and_then(|annotations| keys::entries(annotations).ok()).unwrap_or_default() {
            if let Some(suggestion) =
                nearest(key, &UNMANAGED.map(|(name, _)| name)).filter(|suggestion| suggestion != key)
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

    /// Parses Helm's `provisioning.topics`. Ignores sibling keys, but rejects `config` and typos of [`LIST_KEYS`].
    fn provisioning(&self, node: &Node) -> Vec<ParsedTopic> {
        let is_stray = |(key, _): &&(String, Node)| {
            key != "topics"
                && list_default(key).is_none()
                && (normalize_key(key) == "config" || nearest(key, &LIST_KEYS).is_some())
        };
        match keys::entries(node).unwrap_or_default().iter().find(is_stray) {
            Some((key, node)) => vec![self.error("the list", unknown_list_key(key, node))],
            None => self.list(node),
        }
    }

    /// Parses `topics`, which is a list or a map by name. Partition and replica counts beside it are defaults for its
    /// topics.
    fn list(&self, holder: &Node) -> Vec<ParsedTopic> {
        let mut found: Vec<ParsedTopic> = match get(holder, "topics").map(|topics| &topics.value) {
            None | Some(Value::Null) => Vec::new(),
            Some(Value::List(items)) => self.native_list(items),
            Some(Value::Map(topics)) => self.native_map(topics),
            Some(Value::Text(_)) => return vec![self.invalid(holder, "topics", "expected a list or a map of topics")],
        };
        let Value::Map(entries) = &holder.value else { return found };
        for (key, node) in entries {
            let Some(canonical_key) = list_default(key).filter(|_| node.value != Value::Null) else { continue };
            let number: i16 = match text_of(node).map_or(Err("expected a number".into()), count) {
                Ok(number) => number,
                Err(reason) => return vec![self.invalid(node, key, &reason)],
            };
            for found in &mut found {
                let ParsedTopic::Topic(topic) = found else { continue };
                match canonical_key {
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
                keys::entries(item).unwrap_or_default().iter().any(|(key, _)| normalize_key(key) == canonical_key)
            };
            let is_stray_config = has("config") && keys::entries(item).is_ok_and(|entries| entries.len() == 1);
            // An extra dash separates the config from its topic, whose settings would then be reset to the defaults.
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
            let is_number = text_of(node).and_then(values::parse_integer).is_some();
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
                    _ => keys::unknown_key_message(key, &known, sections),
                };
                return Err(LineError::new(node.key_line, reason));
            }
            if node.value != Value::Null && !seen.insert(canonical_key) {
                return Err(problem(format!("{canonical_key} is already set under another spelling")));
            }
            match (canonical_key, &node.value) {
                (_, Value::Null) => {}
                ("partitions", Value::Text(text)) => topic.partitions = Some(count(text).map_err(problem)?),
                ("replicas", Value::Text(text)) => topic.replicas = Some(count(text).map_err(problem)?),
                ("config", Value::Map(settings)) => topic.config = config(settings)?,
                ("config", Value::List(settings)) if name_key == "name" => {
                    let pairs: Option<Vec<_>> = settings.iter().map(pair).collect();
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

/// Parses topic settings. A list, as in `cleanup.policy: [compact, delete]`, is joined with commas. Null values are
/// skipped.
fn config(settings: &[(String, Node)]) -> Result<BTreeMap<String, String>, LineError> {
    let mut config = BTreeMap::new();
    for (key, node) in settings {
        let problem = |reason: &str| LineError::new(node.key_line, format!("{key}: {reason}"));
        if NATIVE_KEYS.contains(&normalize_key(key)) {
            return Err(problem("not a topic setting; it belongs at the same level as config, check its indentation"));
        }
        let text = match &node.value {
            Value::Null => continue,
            Value::Text(text) => Some(text.clone()),
            Value::List(items) => items.iter().map(text_of).collect::<Option<Vec<_>>>().map(|texts| texts.join(",")),
            Value::Map(_) => None,
        };
        let text = text.ok_or_else(|| problem("expected a number, a string or a list of them"))?;
        let value = values::canonical(key, &text).map_err(|reason| problem(&reason))?;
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
        keys::unknown_key_message(key, &LIST_KEYS, &[("in a topic of the list", &["name", "config", "configs"])]),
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
fn pair(node: &Node) -> Option<(String, Node)> {
    if let Some((name, value)) = text_of(node).and_then(|text| text.split_once('=')) {
        return Some((name.trim().into(), Node::new(node.line, Value::Text(value.into()))));
    }
    let Value::Map(entries) = &node.value else { return None };
    let find_entry =
        |names: [&str; 2]| entries.iter().find(|(key, _)| names.iter().any(|name| key.eq_ignore_ascii_case(name)));
    let ((_, name), (_, value)) = (find_entry(["name", "ConfigName"])?, find_entry(["value", "ConfigValue"])?);
    text_of(name).filter(|_| entries.len() == 2).map(|name| (name.into(), value.clone()))
}

fn count<T: TryFrom<i64>>(text: &str) -> Result<T, String> {
    let number = values::parse_integer(text).filter(|number| *number >= 1);
    number
        .and_then(|number| number.try_into().ok())
        .ok_or_else(|| format!("{text} is not a positive integer in the allowed range"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const STRIMZI_FILE: &str = "\
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata:
  name: todo-created
  labels:
    strimzi.io/cluster: todo-kafka
spec:
  topicName: todo.tasks.created
  partitions: 3
  replicas: 3
  config:
    retention.ms: 604800000
    compression.type: snappy
    preallocate: true
    min.insync.replicas: \"2\"
    cleanup.policy: [compact, delete]
    segment.ms: null
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata: {name: plain}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
---
";

    #[test]
    fn strimzi_v1_and_v1beta2_topics_are_parsed_and_other_kinds_skipped() {
        let found = read_file("f", STRIMZI_FILE);
        let [ParsedTopic::Topic(created), ParsedTopic::Topic(plain), ParsedTopic::Skipped { description, location }] =
            found.as_slice()
        else {
            panic!("{found:?}")
        };
        assert_eq!(
            (created.name.as_str(), created.partitions, created.replicas),
            ("todo.tasks.created", Some(3), Some(3))
        );
        let config: Vec<String> = created.config.iter().map(|(key, value)| format!("{key}={value}")).collect();
        assert_eq!(
            config,
            [
                "cleanup.policy=compact,delete",
                "compression.type=snappy",
                "min.insync.replicas=2",
                "preallocate=true",
                "retention.ms=604800000",
            ]
        );
        assert_eq!((plain.name.as_str(), plain.partitions, plain.replicas), ("plain", None, None));
        assert!(
            description.starts_with("Deployment web") && location.to_string() == "f:23",
            "{description} {location}"
        );
    }

    #[test]
    fn native_list_accepts_names_and_maps() {
        let text = "topics:\n  - orders\n  - name: clicks\n    partitions: 6\n    config: {retention.ms: 1000}\n";
        let bare = text.replacen("topics:\n", "", 1);
        for text in [text, &bare] {
            let found = read_file("f", text);
            let [ParsedTopic::Topic(orders), ParsedTopic::Topic(clicks)] = found.as_slice() else {
                panic!("{found:?}")
            };
            assert_eq!((orders.name.as_str(), orders.partitions), ("orders", None));
            assert_eq!((clicks.name.as_str(), clicks.partitions), ("clicks", Some(6)));
            assert_eq!(clicks.config["retention.ms"], "1000");
        }
        let others = "provisioning:\n  enabled: true\n  topics:\n  - {topic: orders}\n  - topic_name: clicks\n    num-partitions: 6\n    \
                      replicationFactor: 3\n    configs: {retention.ms: 1000}\n";
        let found = read_file("f", others);
        let [ParsedTopic::Topic(orders), ParsedTopic::Topic(clicks)] = found.as_slice() else { panic!("{found:?}") };
        assert_eq!((orders.name.as_str(), clicks.name.as_str()), ("orders", "clicks"));
        assert_eq!(
            (clicks.partitions, clicks.replicas, clicks.config["retention.ms"].as_str()),
            (Some(6), Some(3), "1000")
        );
        let kafkajs =
            "[{\"topic\": \"t\", \"configEntries\": [{\"name\": \"retention.ms\", \"value\": \"1\"}, \"flush.ms=2\"]}]";
        let found = read_file("f", kafkajs);
        let [ParsedTopic::Topic(topic)] = found.as_slice() else { panic!("{found:?}") };
        assert_eq!((topic.config["retention.ms"].as_str(), topic.config["flush.ms"].as_str()), ("1", "2"));
        let kubectl_list = "{\"kind\":\"List\",\"apiVersion\":\"v1\",\"items\":[{\"apiVersion\":\"kafka.strimzi.io/v1\",\
                        \"kind\":\"KafkaTopic\",\"metadata\":{\"name\":\"t\"},\"spec\":{\"partitions\":2}}]}";
        assert!(
            matches!(read_file("f", kubectl_list).as_slice(), [ParsedTopic::Topic(topic)] if topic.partitions == Some(2))
        );
    }

    #[test]
    fn list_level_counts_are_defaults_for_its_topics() {
        let values = "provisioning:\n  numPartitions: 4\n  replicationFactor: 2\n  topics:\n  - name: a\n  - {name: b, partitions: 1}\n";
        let in_parent_chart =
            format!("kafka:\n{}", values.lines().map(|line| format!("  {line}\n")).collect::<String>());
        let by_name = "common: &c {replicas: 2}\npartitions: 4\ntopics:\n  a: *c\n  b: {<<: *c, partitions: 1}\n";
        for text in [values, &in_parent_chart, by_name] {
            let found = read_file("f", text);
            let topics = found.iter().filter_map(|found| match found {
                ParsedTopic::Topic(topic) => Some((topic.name.as_str(), topic.partitions, topic.replicas)),
                _ => None,
            });
            assert_eq!(
                topics.collect::<Vec<_>>(),
                [("a", Some(4), Some(2)), ("b", Some(1), Some(2))],
                "{text}{found:?}"
            );
        }
        let off = read_file("f", &values.replace("provisioning:\n", "provisioning:\n  enabled: false\n"));
        assert!(matches!(off.as_slice(), [ParsedTopic::Skipped { .. }]), "{off:?}");
        let invalid = read_file("f", &values.replace(": 4", ": some"));
        assert!(
            matches!(invalid.as_slice(), [ParsedTopic::Invalid { location, .. }] if location.line == 2),
            "{invalid:?}"
        );
        assert_eq!(read_file("f", "topics:\n"), []);
    }

    #[test]
    fn errors_name_their_line_and_do_not_affect_other_topics() {
        for (text, line, expected) in [
            ("- {name: a, partition: 3}\n- b\n", 1, "partition: unknown key"),
            ("- name: a\n  partitions: 0\n- b\n", 2, "0 is not a positive integer in the allowed range"),
            ("- name: a\n  replicas: 40000\n- b\n", 2, "40000 is not a positive integer in the allowed range"),
            ("- {partitions: 3}\n- b\n", 1, "the name is missing"),
            ("- name: a\n  config:\n    x: {y: z}\n- b\n", 3, "x: expected a number"),
            ("- name: a\n  config: 3\n- b\n", 2, "config: the value has the wrong type"),
        ] {
            let found = read_file("f", text);
            let [ParsedTopic::Invalid { location, reason, .. }, ParsedTopic::Topic(b)] = found.as_slice() else {
                panic!("{text}{found:?}")
            };
            assert!(location.line == line && reason.contains(expected) && b.name == "b", "{text}{found:?}");
        }
        let old = "apiVersion: kafka.strimzi.io/v1alpha1\nkind: KafkaTopic\n";
        for (text, expected) in [
            (old, "v1alpha1 is not supported"),
            ("a: 1\n", "expected an object"),
            ("text\n", "expected an object"),
            ("[", ""),
        ] {
            let found = read_file("f", text);
            assert!(
                matches!(found.as_slice(), [ParsedTopic::Invalid { reason, .. }] if reason.contains(expected)),
                "{text}{found:?}"
            );
        }
        let annotated = |annotation: &str| {
            let metadata = format!("metadata: {{name: t, annotations: {{{annotation}}}}}");
            read_file("f", &format!("apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\n{metadata}\n"))
        };
        for annotation in ["strimzi.io/managed: \"false\"", "strimzi.io/pause-reconciliation: \"True\""] {
            assert!(matches!(annotated(annotation).as_slice(), [ParsedTopic::Skipped { .. }]), "{annotation}");
        }
        for annotation in ["strimzi.io/managed: \"true\"", "strimzi.io/pause-reconciliation: \"false\""] {
            assert!(matches!(annotated(annotation).as_slice(), [ParsedTopic::Topic(_)]), "{annotation}");
        }
    }

    const HEAD: &str = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\nmetadata:\n  name: a\n";

    #[test]
    fn a_misspelt_or_misplaced_key_is_an_error_at_every_level() {
        let object = |rest: &str| format!("{HEAD}{rest}");
        for (text, line, expected) in [
            (object("spec:\n  partitions: 1\nconfig:\n  retention.ms: -1\n"), 7, "it belongs under spec"),
            (object("sepc:\n  partitions: 1\n"), 5, "did you mean spec?"),
            (object("  spec:\n    partitions: 1\n"), 5, "it belongs at the top level"),
            (object("  lables: {a: b}\n"), 5, "did you mean labels?"),
            (object("  labels:\n    spec:\n      partitions: 1\n"), 6, "labels must be strings"),
            (object("  annotations: {strimzi.io/manged: 'false'}\n"), 5, "did you mean strimzi.io/managed?"),
            (object("status:\n  config: {retention.ms: -1}\n"), 6, "it belongs under spec"),
            (object("spec:\n  confg:\n"), 6, "did you mean config?"),
            (object("spec:\n  replicationFactor: 1\n"), 6, "did you mean replicas?"),
            (object("spec:\n  config:\n  retention.ms: -1\n"), 7, "belong under config"),
            (object("spec:\n  config:\n    partitions: 3\n"), 7, "belongs at the same level as config"),
            (HEAD.replace("KafkaTopic", "Kafkatopic"), 2, "did you mean KafkaTopic?"),
            (HEAD.replace("strimzi", "strimiz"), 1, "is not supported"),
            (HEAD.replace("apiVersion", "apiversion"), 1, "did you mean apiVersion?"),
            (HEAD.replace("kind", "Kind"), 1, "did you mean kind?"),
            ("kind: List\nitem: []\n".into(), 2, "did you mean items?"),
            ("topics:\n- name: a\nconfig:\n  retention.ms: -1\n".into(), 3, "it belongs in a topic"),
            ("partitons: 3\ntopics: [a]\n".into(), 1, "did you mean partitions?"),
            ("partitions: [3]\ntopics: [a]\n".into(), 1, "expected a number"),
            ("provisioning:\n  numPartition: 3\n  topics: [a]\n".into(), 2, "did you mean numPartitions?"),
            ("topics:\n  a:\n  partitions: 3\n".into(), 3, "check its indentation"),
            ("topics:\n  a:\n  config: {retention.ms: -1}\n".into(), 3, "check its indentation"),
            ("- name: a\n- config: {retention.ms: -1}\n".into(), 2, "remove the dash"),
            ("- name: a\n  config: {retention.ms: -1}\n  configs: {}\n".into(), 3, "already set"),
            ("- name: a\n  config: [retention.ms=-1, retention.ms=1]\n".into(), 2, "set more than once"),
        ] {
            let found = read_file("f", &text);
            let [ParsedTopic::Invalid { location, reason, .. }] = found.as_slice() else { panic!("{text}{found:?}") };
            assert!(location.line == line && reason.contains(expected), "{text}{found:?}");
        }
    }

    #[test]
    fn kubectl_export_loads_with_any_line_ending() {
        let export = "\
apiVersion: v1
items:
- apiVersion: kafka.strimzi.io/v1beta2
  kind: KafkaTopic
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: |
        {\"spec\":{\"partitions\":3}}
    creationTimestamp: null
    finalizers: [strimzi.io/topic-operator]
    generation: 2
    labels: {strimzi.io/cluster: main, config: shared}
    managedFields:
    - fieldsV1: {'f:spec': {.: {}, 'f:config': {}}}
      manager: kubectl
    name: a
    namespace: kafka
    ownerReferences: []
    resourceVersion: '7'
    uid: 0a1b
  spec:
    config: {retention.ms: -1}
  status:
    conditions: [{status: 'True', type: Ready}]
    replicasChange: {state: ongoing}
    topicName: a
- {apiVersion: kafka.example.io/v1, kind: KafkaTopic, other: 1}
- {apiVersion: kafka.strimzi.io/v1, kind: KafkaUser, other: 1}
kind: List
metadata: {resourceVersion: ''}
";
        for end in ["\n", "\r\n", "\r"] {
            let found = read_file("f", &export.replace('\n', end));
            let [ParsedTopic::Topic(a), ParsedTopic::Skipped { .. }, ParsedTopic::Skipped { .. }] = found.as_slice()
            else {
                panic!("{end:?}: {found:?}")
            };
            assert_eq!(a.config["retention.ms"], "-1");
        }
        assert!(matches!(read_file("f", &format!("---\n\u{feff}{HEAD}")).as_slice(), [ParsedTopic::Topic(_)]));
    }
}
