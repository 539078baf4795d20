//! Replays a session recorded from Confluent Schema Registry. `conversation.txt` has the requests and responses.
//! `topic.txt` has the records that it wrote, as printed by `kafka-console-consumer`, without NOOP records.

use std::collections::BTreeSet;

use crate::harness::TestRegistry;

const CONVERSATION: &str = include_str!("conversation.txt");
const TOPIC: &str = include_str!("topic.txt");
/// Parse error messages come from third-party libraries, so only their error codes are compared.
const CODE_ONLY_PREFIXES: [&str; 3] = [
    r#"400 {"error_code":400,"message":""#,
    r#"422 {"error_code":422,"message":""#,
    r#"422 {"error_code":42201,"message":"Invalid "#,
];

fn is_same(confluent: &str, ottla: &str) -> bool {
    // Remove the advice that Ottla appends to Confluent's messages.
    let advice = ottla.find(", {advice: '").or_else(|| ottla.find(",\"{advice: '"));
    let end = advice.and_then(|at| Some((at, at + ottla[at..].find("'}")? + 2)));
    let ottla = end.map_or(ottla.to_owned(), |(start, end)| {
        format!("{}{}", &ottla[..start], ottla[end..].trim_start_matches(['"'; 1].as_slice()))
    });
    confluent == ottla
        || CODE_ONLY_PREFIXES.iter().any(|start| confluent.starts_with(start) && ottla.starts_with(start))
}

#[test]
fn responses_and_records_match_confluent() {
    let mut node = TestRegistry::new();
    let mut lines = CONVERSATION.lines().enumerate().peekable();
    let mut differences = Vec::new();
    while let Some((number, line)) = lines.next() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut parts = line.splitn(3, ' ');
        let (method, url) = (parts.next().unwrap(), parts.next().unwrap());
        let (status, body) = node.send(method, url, parts.next().unwrap_or_default());
        let ottla = format!("{status} {body}");
        let (_, confluent) = lines.next().unwrap();
        let known_difference = lines.next_if(|(_, line)| line.starts_with("ours "));
        let is_expected = match known_difference {
            Some((_, expected)) => expected[5..] == ottla,
            None => is_same(confluent, &ottla),
        };
        if !is_expected {
            differences.push(format!("line {}: {line}\n  Confluent {confluent}\n  Ottla     {ottla}", number + 1));
        }
    }
    assert!(differences.is_empty(), "{} differences\n{}", differences.len(), differences.join("\n"));
    let ottla: Vec<String> = node.written(0).into_iter().filter(|record| !record.contains("NOOP")).collect();
    assert_eq!(ottla.join("\n"), confluent_records_without_redundant_tombstones().join("\n"));
}

/// Returns the recorded topic without the tombstones that Confluent Schema Registry writes for keys that do not exist.
fn confluent_records_without_redundant_tombstones() -> Vec<&'static str> {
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
