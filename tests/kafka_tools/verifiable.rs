//! The verifiable producer and consumer. Kafka's tools print their final events at JVM shutdown, so each command line
//! gets its own JVM.

use serde_json::{Map, Value};
use test_support::skips::{Missing, skip};
use test_support::tool_broker::ToolBroker;

use super::{ToolOutput, apache_tools, command_lines, run_tool};

/// The command lines, in execution order.
const COMMAND_LINES: &[&str] = &[
    "verifiable-producer @ --topic v --max-messages 5 --value-prefix 7 --repeating-keys 3",
    "verifiable-producer @ --topic one --max-messages 4 --message-create-time 1000 --throughput 100 --acks 1",
    "verifiable-producer @ --topic one --max-messages 2 --acks 0",
    "verifiable-producer @ --topic one --max-messages 1 --message-create-time 99999999999999",
    "verifiable-producer @ --topic one --acks 5",
    "verifiable-producer @ --acks 1",
    "verifiable-producer --topic one",
    "verifiable-consumer @ --topic v --group-id g --max-messages 5 --verbose",
    "verifiable-consumer @ --topic one --group-id g --max-messages 3 --assignment-strategy org.apache.kafka.clients.consumer.RoundRobinAssignor",
    "verifiable-consumer @ --topic one --group-id g --max-messages 3 --enable-autocommit --group-instance-id i",
    "verifiable-consumer @ --topic one --group-id g --max-messages 0",
    "verifiable-consumer @ --topic one",
    "console-consumer @ --topic one --group g --timeout-ms 2000",
];

/// Normalizes output by removing timestamps and sorting consecutive events of one kind, as well as fields and
/// partitions, which Java keeps in hash maps.
fn normalize(output: &ToolOutput) -> (i32, Vec<String>, String) {
    let mut out: Vec<(String, String)> = Vec::new();
    let mut run_start = 0;
    for line in output.stdout.lines() {
        let (name, line) = match serde_json::from_str(line) {
            Ok(Value::Object(event)) => (event["name"].to_string(), without_volatile_fields(event)),
            _ => (String::new(), line.to_string()),
        };
        if out.last().is_some_and(|(last, _)| *last != name) {
            run_start = out.len();
        }
        out.push((name, line));
        out[run_start..].sort();
    }
    // Compare only the words of the error message: Kafka's argument parser wraps lines at the terminal width, and Ottla
    // appends a line about `--help`.
    let words: Vec<&str> = output.stderr.split_whitespace().collect();
    let error = words.iter().position(|word| *word == "error:");
    let end = words.iter().position(|word| word.starts_with("kafka-")).unwrap_or(words.len());
    let lines = out.into_iter().map(|(_, line)| line).collect();
    (output.code, lines, error.map_or(String::new(), |from| words[from..end].join(" ")))
}

fn without_volatile_fields(mut event: Map<String, Value>) -> String {
    for field in ["timestamp", "avg_throughput", "message"] {
        event.remove(field);
    }
    for field in ["partitions", "offsets"] {
        if let Some(Value::Array(list)) = event.get_mut(field) {
            list.sort_by_key(Value::to_string);
        }
    }
    Value::Object(event).to_string()
}

fn run_script(run: impl Fn(&str, &[String]) -> ToolOutput) -> Vec<ToolOutput> {
    let broker = ToolBroker::start(&["broker"]);
    let create = |arguments: &str| run_tool("kafka-topics", &command_lines::split_args(arguments, &broker.address), "");
    assert_eq!(create("@ --create --topic v --partitions 2").code, 0);
    assert_eq!(create("@ --create --topic one").code, 0);
    let run_line = |line: &&str| {
        let (tool, arguments) = line.split_once(' ').unwrap();
        run(tool, &command_lines::split_args(arguments, &broker.address))
    };
    COMMAND_LINES.iter().map(run_line).collect()
}

#[test]
fn verifiable_producer_and_consumer_output_matches_kafka() {
    if apache_tools::ApacheTools::start().is_err() {
        return skip(Missing::Program, "Apache Kafka's tools are unavailable");
    }
    let kafka = std::thread::spawn(|| run_script(apache_tools::run_in_own_jvm));
    let ottla = run_script(|tool, arguments| run_tool(&format!("kafka-{tool}"), arguments, ""));
    let mut mismatches = 0;
    for ((line, ottla), kafka) in COMMAND_LINES.iter().zip(ottla).zip(kafka.join().unwrap()) {
        let (ottla, kafka) = (normalize(&ottla), normalize(&kafka));
        if ottla != kafka {
            mismatches += 1;
            eprintln!("--- {line}\nKafka's: {kafka:#?}\nours:    {ottla:#?}");
        }
    }
    assert_eq!(mismatches, 0, "commands whose output differs; see above");
}
