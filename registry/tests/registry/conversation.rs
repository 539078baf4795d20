//! Replays a session recorded from Confluent Schema Registry. `conversation.txt` has the requests and responses.
//! `topic.txt` has the records that it wrote, as printed by `kafka-console-consumer`, without NOOP records.

use std::collections::BTreeSet;

use crate::node::Node;

const CONVERSATION: &str = include_str!("conversation.txt");
const TOPIC: &str = include_str!("topic.txt");
/// Parse error messages come from third-party libraries, so only their error codes are compared.
const IN_OTHER_WORDS: [&str; 3] = [
    r#"400 {"error_code":400,"message":""#,
    r#"422 {"error_code":422,"message":""#,
    r#"422 {"error_code":42201,"message":"Invalid "#,
];

fn is_same(theirs: &str, ours: &str) -> bool {
    // Ottla appends advice after Confluent's messages.
    let advice = ours.find(", {advice: '").or_else(|| ours.find(",\"{advice: '"));
    let end = advice.and_then(|at| Some((at, at + ours[at..].find("'}")? + 2)));
    let ours = end.map_or(ours.to_owned(), |(start, end)| {
        format!("{}{}", &ours[..start], ours[end..].trim_start_matches(['"'; 1].as_slice()))
    });
    theirs == ours || IN_OTHER_WORDS.iter().any(|start| theirs.starts_with(start) && ours.starts_with(start))
}

#[test]
fn we_answer_as_confluents_registry_does() {
    let mut node = Node::new();
    let mut lines = CONVERSATION.lines().enumerate().peekable();
    let mut differences = Vec::new();
    while let Some((number, line)) = lines.next() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut parts = line.splitn(3, ' ');
        let (method, url) = (parts.next().unwrap(), parts.next().unwrap());
        let (status, body) = node.send(method, url, parts.next().unwrap_or_default());
        let ours = format!("{status} {body}");
        let (_, theirs) = lines.next().unwrap();
        let deliberately = lines.next_if(|(_, line)| line.starts_with("ours "));
        let is_expected = match deliberately {
            Some((_, expected)) => expected[5..] == ours,
            None => is_same(theirs, &ours),
        };
        if !is_expected {
            differences.push(format!("line {}: {line}\n  theirs {theirs}\n  ours   {ours}", number + 1));
        }
    }
    assert!(differences.is_empty(), "{} differences\n{}", differences.len(), differences.join("\n"));
    let ours: Vec<String> = node.written(0).into_iter().filter(|record| !record.contains("NOOP")).collect();
    assert_eq!(ours.join("\n"), theirs_without_needless_deletions().join("\n"));
}

/// Confluent Schema Registry also writes tombstones for keys that do not exist.
fn theirs_without_needless_deletions() -> Vec<&'static str> {
    let mut present = BTreeSet::new();
    let mut needed = Vec::new();
    for record in TOPIC.lines() {
        let (key, value) = record.split_once('\t').unwrap();
        let was_present = if value == "null" { present.remove(key) } else { !present.insert(key) };
        if was_present || value != "null" {
            needed.push(record);
        }
    }
    needed
}
