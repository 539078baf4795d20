//! `ottla topic apply` creates topics from files and is idempotent.

use std::fs;
use std::process::Output;

use serde_json::{Value, json};
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::tool_broker::ToolBroker;

const TOPICS: &str = "\
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata:
  name: todo-tasks-created
  labels:
    strimzi.io/cluster: todo-kafka
spec:
  topicName: todo.tasks.created
  partitions: 3
  replicas: 1
  config:
    retention.ms: 604800000
    compression.type: snappy
    preallocate: false
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata:
  name: clicks
spec:
  config:
    cleanup.policy: [compact, delete]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: kafka-metrics}
";

/// Runs a tool and returns its exit code, stdout and stderr.
fn tool(broker: &ToolBroker, args: &[&str], input: &str) -> (Option<i32>, String, String) {
    let mut command = ottla();
    command.args(args).env("OTTLA_BOOTSTRAP_SERVER", &broker.address);
    let Output { status, stdout, stderr } = run_to_completion(command, input);
    (status.code(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

/// Applies `input` and asserts success.
fn apply(broker: &ToolBroker, input: &str) -> String {
    let (code, printed, stderr) = tool(broker, &["topic", "apply", "-f", "-"], input);
    assert_eq!(code, Some(0), "{stderr}");
    printed
}

/// Partitions and settings of a topic.
fn describe_topic(broker: &ToolBroker, topic: &str) -> (usize, Value) {
    let (code, printed, stderr) = tool(broker, &["topic", "describe", topic, "-o", "json"], "");
    assert_eq!(code, Some(0), "{stderr}");
    let described: Value = serde_json::from_str(&printed).unwrap();
    (described[0]["partitions"].as_array().unwrap().len(), described[0]["configs"].clone())
}

#[test]
fn strimzi_topics_are_applied_idempotently_and_updated() {
    let broker = ToolBroker::start(&["broker"]);
    let file = ["topic", "apply", "-f", "-"];
    let (code, dry, _) = tool(&broker, &[&file[..], &["--dry-run"]].concat(), TOPICS);
    assert_eq!(
        (code, dry.as_str()),
        (
            Some(0),
            "todo.tasks.created: would be created\n  + partitions: 3\n  + replicas: 1\n  + compression.type: snappy\n  \
             + preallocate: false\n  + retention.ms: 604800000\n\
             clicks: would be created\n  + cleanup.policy: compact,delete\n"
        )
    );
    let (_, listed, _) = tool(&broker, &["topic", "list"], "");
    assert_eq!(listed, "NAME  PARTITIONS  REPLICAS\n", "a dry run creates nothing");

    let (code, printed, skipped) = tool(&broker, &file, TOPICS);
    assert_eq!((code, printed.as_str()), (Some(0), "todo.tasks.created: created\nclicks: created\n"), "{skipped}");
    assert!(skipped.contains("skipped ConfigMap kafka-metrics") && skipped.contains("stdin:"), "{skipped}");
    let settings = json!({"retention.ms": "604800000", "compression.type": "snappy", "preallocate": "false"});
    assert_eq!(describe_topic(&broker, "todo.tasks.created"), (3, settings));
    assert_eq!(describe_topic(&broker, "clicks"), (1, json!({"cleanup.policy": "compact,delete"})));
    assert_eq!(apply(&broker, TOPICS), "todo.tasks.created: unchanged\nclicks: unchanged\n");

    let updated_topics = TOPICS
        .replace("partitions: 3", "partitions: 5")
        .replace("retention.ms: 604800000", "retention.ms: 1000")
        .replace("compression.type: snappy", "max.message.bytes: 5000");
    let (code, dry, _) = tool(&broker, &[&file[..], &["--dry-run"]].concat(), &updated_topics);
    assert_eq!(
        (code, dry.as_str()),
        (
            Some(0),
            "todo.tasks.created: would be changed\n  - partitions: 3\n  + partitions: 5\n  + max.message.bytes: 5000\n  \
             - retention.ms: 604800000\n  + retention.ms: 1000\n  - compression.type: snappy\nclicks: unchanged\n"
        )
    );
    assert_eq!(describe_topic(&broker, "todo.tasks.created").0, 3, "a dry run changes nothing");
    assert_eq!(
        apply(&broker, &updated_topics),
        "todo.tasks.created: changed: partitions 3 -> 5, max.message.bytes set to 5000, \
         retention.ms 604800000 -> 1000, compression.type snappy -> default\nclicks: unchanged\n"
    );
    let settings = json!({"retention.ms": "1000", "max.message.bytes": "5000", "preallocate": "false"});
    assert_eq!(describe_topic(&broker, "todo.tasks.created"), (5, settings));
    assert_eq!(apply(&broker, &updated_topics), "todo.tasks.created: unchanged\nclicks: unchanged\n");
}

#[test]
fn failed_topics_are_reported_and_others_are_applied() {
    let broker = ToolBroker::start(&["broker"]);
    apply(&broker, "topics:\n  - name: wide\n    partitions: 3\n");
    let list = "\
topics:
  - name: wide
    partitions: 2
    config: {retention.ms: 1000}
  - name: moved
    partitons: 2
  - name: bad/name
  - name: setting
    config: {no.such.setting: 1}
  - name: value
    config: {retention.ms: soon}
  - name: copies
    replicas: 3
  - good
  - good
";
    for dry_run in [true, false] {
        let args: &[&str] = if dry_run { &["--dry-run"] } else { &[] };
        let (code, printed, stderr) = tool(&broker, &[&["topic", "apply", "-f", "-"], args].concat(), list);
        assert_eq!(code, Some(1));
        assert_eq!(printed, if dry_run { "good: would be created\n" } else { "good: created\n" });
        for (topic, line, args) in [
            ("wide", 2, "partition count cannot be reduced"),
            ("moved", 6, "partitons: unknown key"),
            ("bad/name", 7, "INVALID_TOPIC_EXCEPTION"),
            ("setting", 8, "no.such.setting"),
            ("value", 10, "retention.ms"),
            ("copies", 12, "cannot exceed the number of brokers"),
            ("good", 15, "already declared at stdin:14"),
        ] {
            let is_match = |error: &&str| error.contains(&format!("{topic} (stdin:{line})"));
            let error = stderr.lines().find(is_match).unwrap_or_else(|| panic!("{topic}:{line}: {stderr}"));
            assert!(error.contains(args), "{error}");
        }
        assert!(stderr.ends_with("7 of 8 topics failed; the others were processed\n"), "{stderr}");
    }
    assert_eq!(describe_topic(&broker, "wide"), (3, json!({})), "a rejected topic is unchanged");
}

#[test]
fn apply_reads_files_and_directories_and_prints_json() {
    let broker = ToolBroker::start(&["broker"]);
    let directory = tempfile::tempdir().unwrap();
    let path_of = |name: &str| directory.path().join(name).display().to_string();
    fs::write(path_of("b.yaml"), "topics: [second]\n").unwrap();
    fs::write(path_of("a.yml"), "- first\n").unwrap();
    fs::write(path_of("c.json"), "{\"topics\": [{\"name\": \"third\", \"partitions\": 2}]}").unwrap();
    fs::write(path_of("notes.txt"), "no list").unwrap();
    let directory_path = directory.path().display().to_string();
    let (code, printed, stderr) = tool(&broker, &["topic", "apply", "-f", &directory_path], "");
    assert_eq!((code, printed.as_str()), (Some(0), "first: created\nsecond: created\nthird: created\n"), "{stderr}");

    fs::write(path_of("b.yaml"), "topics:\n  - name: second\n    partitions: 4\n  - {name: [}\n").unwrap();
    let args =
        ["topic", "apply", "-f", &path_of("a.yml"), "-f", &path_of("b.yaml"), "-f", &path_of("c.json"), "-o", "json"];
    let (code, printed, _) = tool(&broker, &args, "");
    assert_eq!(code, Some(1), "one file is not valid YAML");
    let applied: Value = serde_json::from_str(&printed).unwrap();
    let results: Vec<&Value> = applied.as_array().unwrap().iter().map(|topic| &topic["result"]).collect();
    assert_eq!(results, ["failed", "unchanged", "unchanged"]);
    assert!(applied[0]["source"].as_str().unwrap().contains("b.yaml:4"), "{applied}");

    for args in [&["-f", "/no/such/file"][..], &["-f", "-"]] {
        let (code, _, error) = tool(&broker, &[&["topic", "apply"], args].concat(), "");
        assert!(code == Some(1) && !error.is_empty(), "{args:?}: {error}");
    }
}

const UNUSUAL_SPELLINGS: &str = "\
topics:
  - name: odd
    partitions: 3.0
    replicas: 01
    config:
      cleanup.policy: \"delete, compact\"
      flush.messages: 9.223372036854776e+18
      max.message.bytes: 1.048576e+06
      message.timestamp.type: LogAppendTime
      min.cleanable.dirty.ratio: 0.50
      min.insync.replicas: \"01\"
      preallocate: yes
      retention.bytes: 1Gi
      retention.ms: 604_800_000
      segment.bytes: 0x10000000
      segment.ms: 7d
      unclean.leader.election.enable: False
";

/// The topic of `UNUSUAL_SPELLINGS`, in the plain file format.
const PLAIN_SPELLINGS: &str = "\
- name: odd
  partitions: 3
  config:
    cleanup.policy: [compact, delete]
    flush.messages: 9223372036854775807
    max.message.bytes: 1048576
    message.timestamp.type: LogAppendTime
    min.cleanable.dirty.ratio: .5
    min.insync.replicas: 1
    preallocate: true
    retention.bytes: 1073741824
    retention.ms: 6.048e+08
    segment.bytes: 268435456
    segment.ms: 604800000
    unclean.leader.election.enable: \"no\"
";

#[test]
fn equivalent_value_spellings_are_unchanged() {
    let broker = ToolBroker::start(&["broker"]);
    assert_eq!(apply(&broker, UNUSUAL_SPELLINGS), "odd: created\n");
    for again in [UNUSUAL_SPELLINGS, PLAIN_SPELLINGS, UNUSUAL_SPELLINGS] {
        assert_eq!(apply(&broker, again), "odd: unchanged\n");
    }
    // Create a topic whose settings are spelled differently from, but equivalent to, those that are applied next.
    let args =
        ["topic", "create", "theirs", "--config", "cleanup.policy=compact, delete", "--config", "preallocate=TRUE"];
    assert_eq!(tool(&broker, &args, "").0, Some(0));
    let equivalent = "- {name: theirs, config: {cleanup.policy: \"delete,compact\", preallocate: on}}\n";
    assert_eq!(apply(&broker, equivalent), "theirs: unchanged\n");
    let (code, _, error) =
        tool(&broker, &["topic", "apply", "-f", "-"], "- {name: odd, config: {retention.bytes: 1GB}}\n");
    assert!(code == Some(1) && error.contains("write 1GiB, or a number of bytes"), "{error}");
}

#[test]
fn utf16_bom_and_json_escapes_are_decoded() {
    let broker = ToolBroker::start(&["broker"]);
    let directory = tempfile::tempdir().unwrap();
    let text = "# Gr\u{fc}\u{df}e \u{1f600}\r\ntopics:\r\n  - name: windows\r\n    partitions: 2\r\n";
    let units = text.encode_utf16();
    for (number, bytes) in [
        [b"\xef\xbb\xbf", text.as_bytes()].concat(),
        [b"\xff\xfe".to_vec(), units.clone().flat_map(u16::to_le_bytes).collect()].concat(),
        [b"\xfe\xff".to_vec(), units.flat_map(u16::to_be_bytes).collect()].concat(),
        // JSON with a byte-order mark and an escaped surrogate pair.
        b"\xef\xbb\xbf{\"kind\": \"KafkaTopic\", \"apiVersion\": \"kafka.strimzi.io/v1\", \"metadata\": {\"name\": \"windows\", \
          \"annotations\": {\"note\": \"\\ud83d\\ude00\"}}, \"spec\": {\"partitions\": 2}}"
            .to_vec(),
    ]
    .into_iter()
    .enumerate()
    {
        let path = directory.path().join("topics.yaml");
        fs::write(&path, bytes).unwrap();
        let (code, printed, stderr) = tool(&broker, &["topic", "apply", "-f", path.to_str().unwrap()], "");
        let result = if number == 0 { "created" } else { "unchanged" };
        assert_eq!((code, printed), (Some(0), format!("windows: {result}\n")), "{number}: {stderr}");
    }
    let latin = directory.path().join("latin.yaml");
    fs::write(&latin, b"- a\n# Gr\xfc\xdfe\n").unwrap();
    let (code, _, error) = tool(&broker, &["topic", "apply", "-f", latin.to_str().unwrap()], "");
    assert!(
        code == Some(1) && error.contains("latin.yaml: line 2 is not valid UTF-8: save the file as UTF-8"),
        "{error}"
    );
}

#[test]
fn rejected_config_adds_no_partitions() {
    let broker = ToolBroker::start(&[]);
    apply(&broker, "topics:\n  - {name: t, partitions: 1}\n");
    let invalid = "topics:\n  - {name: t, partitions: 2, config: {cleanup.policy: never}}\n";
    let (code, _, errors) = tool(&broker, &["topic", "apply", "-f", "-"], invalid);
    assert_eq!((code, describe_topic(&broker, "t").0), (Some(1), 1), "{errors}");
}
