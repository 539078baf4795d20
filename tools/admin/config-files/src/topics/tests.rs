//! Tests of topic declarations in each supported format.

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
    # segment.ms is not set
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
    assert_eq!((created.name.as_str(), created.partitions, created.replicas), ("todo.tasks.created", Some(3), Some(3)));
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
    assert!(description.starts_with("Deployment web") && location.to_string() == "f:23", "{description} {location}");
}

#[test]
fn native_list_accepts_names_and_maps() {
    let text = "topics:\n  - orders\n  - name: clicks\n    partitions: 6\n    config: {retention.ms: 1000}\n";
    let bare = text.replacen("topics:\n", "", 1);
    for text in [text, &bare] {
        let found = read_file("f", text);
        let [ParsedTopic::Topic(orders), ParsedTopic::Topic(clicks)] = found.as_slice() else { panic!("{found:?}") };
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
    let in_parent_chart = format!("kafka:\n{}", values.lines().map(|line| format!("  {line}\n")).collect::<String>());
    let by_name = "common: &c {replicas: 2}\npartitions: 4\ntopics:\n  a: *c\n  b: {<<: *c, partitions: 1}\n";
    for text in [values, &in_parent_chart, by_name] {
        let found = read_file("f", text);
        let topics = found.iter().filter_map(|found| match found {
            ParsedTopic::Topic(topic) => Some((topic.name.as_str(), topic.partitions, topic.replicas)),
            _ => None,
        });
        assert_eq!(topics.collect::<Vec<_>>(), [("a", Some(4), Some(2)), ("b", Some(1), Some(2))], "{text}{found:?}");
    }
    let off = read_file("f", &values.replace("provisioning:\n", "provisioning:\n  enabled: false\n"));
    assert!(matches!(off.as_slice(), [ParsedTopic::Skipped { .. }]), "{off:?}");
    let invalid = read_file("f", &values.replace(": 4", ": some"));
    assert!(matches!(invalid.as_slice(), [ParsedTopic::Invalid { location, .. }] if location.line == 2), "{invalid:?}");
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
        let [ParsedTopic::Topic(a), ParsedTopic::Skipped { .. }, ParsedTopic::Skipped { .. }] = found.as_slice() else {
            panic!("{end:?}: {found:?}")
        };
        assert_eq!(a.config["retention.ms"], "-1");
    }
    assert!(matches!(read_file("f", &format!("---\n\u{feff}{HEAD}")).as_slice(), [ParsedTopic::Topic(_)]));
}

#[test]
fn a_setting_without_a_value_never_resets_it() {
    for setting in [
        "retention.ms:",
        "cleanup.policy:",
        "cleanup.policy: ''",
        "cleanup.policy: ['']",
        "cleanup.policy: [delete, '']",
        "cleanup.policy: ','",
        "retention.ms: null",
        "retention.ms: ~",
        "- retention.ms=",
    ] {
        let found = read_file("f", &format!("- name: t\n  config:\n    {setting}\n"));
        let [ParsedTopic::Invalid { location, reason, .. }] = &found[..] else { panic!("{setting}: {found:?}") };
        assert!(location.line == 3 && reason.contains("the value is missing"), "{setting}: {found:?}");
    }
    let config = BTreeMap::from([("retention.ms".to_owned(), Some("-1".to_owned()))]);
    let existing = crate::ExistingTopic { partitions: 1, replicas: 1, config };
    for (line, is_rejected) in [("{config: }", true), ("", true), ("{config: {}}", false), ("{}", false)] {
        let found = read_file("f", &format!("topics:\n  t: {line}\n"));
        let [ParsedTopic::Topic(topic)] = &found[..] else { panic!("{found:?}") };
        assert_eq!(matches!(crate::plan(topic, Some(&existing)), crate::Plan::Reject(_)), is_rejected, "{line}");
    }
}
