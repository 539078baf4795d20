//! Compares Kafka's and Ottla's message formatters for internal topics on the same broker.

use test_support::skips::{Missing, skip};
use test_support::tool_broker::ToolBroker;

use super::{apache_tools, command_lines, run_tool};

const FORMATTERS: [&str; 3] =
    ["OffsetsMessageFormatter", "GroupMetadataMessageFormatter", "TransactionLogMessageFormatter"];

/// A transaction state record that is valid text, so that the console producer can send it as a line.
const TRANSACTION_RECORD: &str = "\0\0\0\x01x\t\0\x01\0\0\0\0\0\0\0\x05\0\x02\0\0\0\x64\x01\x02\x02t\x03\0\0\0\0\0\0\0\x04\0\
                           \0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03\x01\x02\x02\0\x02\n";
const TRUNCATED_RECORD: &str = "\0\0\0\x01x\t\0\x01\0\n";

#[test]
fn internal_topic_formatters_match_kafka() {
    let Ok(mut apache) = apache_tools::ApacheTools::start() else {
        return skip(Missing::Program, "Apache Kafka's tools are unavailable");
    };
    let broker = ToolBroker::start(&[
        "broker",
        "--set",
        "offsets.topic.num.partitions=1",
        "--set",
        "share.coordinator.state.topic.num.partitions=1",
    ]);
    let run = |tool: &str, arguments: &str, input: &str| {
        let output = run_tool(tool, &command_lines::split_args(arguments, &broker.address), input);
        assert_eq!(output.code, 0, "{output:?}");
    };
    run("kafka-console-producer", "@ --topic t", "a\nb\n");
    run("kafka-console-consumer", "@ --topic t --group g --from-beginning --max-messages 2", "");
    run("kafka-consumer-groups", "@ --group g --topic t --delete-offsets", "");
    run("kafka-share-groups", "@ --group s --topic t --reset-offsets --to-earliest --execute", "");
    run("kafka-console-share-consumer", "@ --topic t --group s --max-messages 1 --release", "");
    let parse_key = "--reader-property parse.key=true";
    run("kafka-console-producer", &format!("@ --topic tx {parse_key}"), TRANSACTION_RECORD);
    run(
        "kafka-console-producer",
        &format!("@ --topic broken {parse_key}"),
        &format!("{TRUNCATED_RECORD}{TRANSACTION_RECORD}"),
    );
    // Warm up the JVM, whose first read takes longer than the timeout used below.
    let first =
        command_lines::split_args("@ --topic t --partition 0 --offset earliest --max-messages 1", &broker.address);
    assert_eq!(apache.run("console-consumer", &first, "").stdout, "a\n");
    let mut mismatches = 0;
    let mut compare = |arguments: &str| {
        let args = command_lines::split_args(
            &format!("@ {arguments} --partition 0 --offset earliest --timeout-ms 1500"),
            &broker.address,
        );
        let (ottla, kafka) = (run_tool("kafka-console-consumer", &args, ""), apache.run("console-consumer", &args, ""));
        if (ottla.code, &ottla.stdout) != (kafka.code, &kafka.stdout) {
            mismatches += 1;
            eprintln!("--- {arguments}\nKafka's: {kafka:#?}\nours:    {ottla:#?}");
        }
        ottla.stdout
    };
    let mut all = String::new();
    for formatter in FORMATTERS {
        for topic in ["__consumer_offsets", "tx", "broken", "broken --skip-message-on-error"] {
            all += &compare(&format!("--topic {topic} --formatter org.apache.kafka.tools.consumer.{formatter}"));
        }
    }
    let formatter = "org.apache.kafka.tools.consumer.group.share.ShareGroupStateMessageFormatter";
    all += &compare(&format!("--topic __share_group_state --formatter {formatter}"));
    for part in
        [r#""value":null}"#, r#""protocolType":"consumer""#, r#""clientTransactionVersion":2"#, r#""deliveryCount":1"#]
    {
        assert!(all.contains(part), "{part} in {all}");
    }
    for formatter in ["DefaultMessageFormatter", "LoggingMessageFormatter", "NoOpMessageFormatter"] {
        compare(&format!("--topic t --formatter org.apache.kafka.tools.consumer.{formatter}"));
    }
    compare("--topic t --isolation-level read_committed");
    compare("--topic t --isolation-level nonsense");
    compare("--topic t --formatter com.example.OffsetsMessageFormatter");
    assert_eq!(mismatches, 0, "commands whose output differs; see above");
}
