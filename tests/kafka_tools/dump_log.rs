//! Compares Kafka's and Ottla's `kafka-dump-log` on the same files.

use std::path::Path;

use test_support::skips::{Missing, skip};
use test_support::tool_broker::ToolBroker;

use super::{ToolOutput, apache_tools, command_lines, run_tool};

/// Directory placeholders: `T` is a partition with two segments, `D` one with all kinds of records, `O` a
/// `__consumer_offsets` partition and `W` one with corrupt files.
const COMMAND_LINES: &[&str] = &[
    "--files D/00000000000000000000.log",
    "--files D/00000000000000000000.log --print-data-log",
    "--files D/00000000000000000000.log --deep-iteration",
    "--files D/00000000000000000000.log --deep-iteration --skip-record-metadata",
    "--files D/00000000000000000000.log --print-data-log --skip-record-metadata",
    "--files D/00000000000000000000.log --max-bytes 100",
    "--files D/00000000000000000000.log --value-decoder-class org.apache.kafka.tools.api.StringDecoder",
    "--files D/00000000000000000000.log --value-decoder-class org.apache.kafka.tools.api.LongDecoder",
    "--files D/00000000000000000000.log --offsets-decoder",
    "--files D/00000000000000000000.log --transaction-log-decoder",
    "--files O/00000000000000000000.log --offsets-decoder",
    "--files O/00000000000000000000.log --transaction-log-decoder --skip-record-metadata",
    "--files T/00000000000000000000.index,T/00000000000000000000.timeindex",
    "--files T/00000000000000000000.index,T/00000000000000000000.timeindex --verify-index-only",
    "--files T/00000000000000000000.index,T/00000000000000000000.timeindex --index-sanity-check",
    "--files D/00000000000000000000.index,D/00000000000000000000.timeindex --index-sanity-check",
    "--files T/SNAPSHOT",
    "--files W/00000000000000000000.index",
    "--files W/00000000000000000000.timeindex",
    "--files W/00000000000000000000.index --index-sanity-check",
    "--files W/00000000000000000000.timeindex --index-sanity-check",
    "--files W/00000000000000000000.index --max-message-size 100",
    "--files W/00000000000000000000.txnindex",
    "--files W/00000000000000000005.txnindex",
    "--files W/00000000000000000300.snapshot",
    "--files W/00000000000000000000.log",
    "--files W/partition.metadata",
    "--files W/absent.log",
    "--files W/00000000000000000009.index",
    "--print-data-log",
];

/// Extracts the file problems that a successful run reports on stderr.
fn reported_problems(output: &ToolOutput) -> Vec<String> {
    let prefixes =
        ["Mismatches", "Found", "  ", "The following", "Indexed", "Snapshot ", "Non-consecutive", "Ignoring"];
    let lines = output.stderr.lines().filter(|line| prefixes.iter().any(|prefix| line.starts_with(prefix)));
    if output.code == 0 { lines.map(str::to_owned).collect() } else { Vec::new() }
}

/// Copies a partition's files and corrupts them.
fn copy_corrupted(from: &Path, to: &Path) {
    for name in ["00000000000000000000.log", "00000000000000000000.index", "00000000000000000000.timeindex"] {
        let mut bytes = std::fs::read(from.join(name)).unwrap();
        match name.rsplit_once('.').unwrap().1 {
            // Remove a batch from the middle and truncate the last one.
            "log" => {
                let first = 12 + usize::from(u16::from_be_bytes([bytes[10], bytes[11]]));
                let second = 12 + usize::from(u16::from_be_bytes([bytes[first + 10], bytes[first + 11]]));
                bytes.drain(first..first + second);
                bytes.truncate(bytes.len() - 40);
                // Prepend as many bytes as the removed batch had, so that index entries still point to batch
                // boundaries.
                let filler = bytes[..second].to_vec();
                bytes.splice(0..0, filler);
            }
            "index" => bytes[3] += 1,
            _ => bytes[7] ^= 1,
        }
        bytes.push(0);
        std::fs::write(to.join(name), bytes).unwrap();
    }
    let aborted: Vec<u8> = (0..68).map(|position| position % 7).collect();
    std::fs::write(to.join("00000000000000000000.txnindex"), &aborted).unwrap();
    std::fs::write(to.join("00000000000000000005.txnindex"), [&[0, 0], &aborted[2..34]].concat()).unwrap();
    let snapshot = std::fs::read_dir(from).unwrap().map(|entry| entry.unwrap().path());
    let snapshot = snapshot.filter(|path| path.extension().is_some_and(|suffix| suffix == "snapshot")).min().unwrap();
    let mut snapshot = std::fs::read(snapshot).unwrap();
    snapshot[20] ^= 1;
    std::fs::write(to.join("00000000000000000300.snapshot"), snapshot).unwrap();
}

#[test]
fn dump_log_output_matches_kafka() {
    let Ok(mut apache) = apache_tools::ApacheTools::start() else {
        return skip(Missing::Program, "Apache Kafka's tools are unavailable");
    };
    let broker = ToolBroker::start(&["broker", "--set", "offsets.topic.num.partitions=1"]);
    let run = |name: &str, arguments: &str, input: &str| {
        let output = run_tool(name, &command_lines::split_args(arguments, &broker.address), input);
        assert_eq!(output.code, 0, "{output:?}");
        output.stdout
    };
    let write = "@ --topic d --reader-property parse.headers=true --reader-property parse.key=true";
    run("kafka-console-producer", write, "h:1,i:2\tk\tv\nj:\tk\tlater and longer\n");
    run("kafka-console-producer", "@ --topic d --compression-codec zstd --request-required-acks 1", "a\nb\n");
    run("kafka-console-consumer", "@ --topic d --group g --from-beginning --max-messages 2", "");
    run("kafka-topics", "@ --create --topic two --config segment.bytes=1048576", "");
    let load = "@ --topic two --num-records 1100 --record-size 1000 --throughput -1 --producer-props batch.size=3000";
    run("kafka-producer-perf-test", load, "");
    let dirs = run("kafka-log-dirs", "@ --describe --topic-list d", "");
    let dir = Path::new(dirs.split("\"logDir\":\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap());
    let corrupt_dir = tempfile::tempdir().unwrap();
    copy_corrupted(&dir.join("two-0"), corrupt_dir.path());
    let snapshots = std::fs::read_dir(dir.join("two-0")).unwrap().map(|entry| entry.unwrap().file_name());
    let snapshot = snapshots.map(|name| name.into_string().unwrap()).find(|name| name.ends_with(".snapshot")).unwrap();
    let mut mismatches = 0;
    for line in COMMAND_LINES {
        let mut arguments = line.replace("SNAPSHOT", &snapshot);
        for (letter, position) in [("T/", "two-0/"), ("D/", "d-0/"), ("O/", "__consumer_offsets-0/")] {
            arguments = arguments.replace(letter, &format!("{}/{position}", dir.display()));
        }
        let arguments =
            command_lines::split_args(&arguments.replace("W/", &format!("{}/", corrupt_dir.path().display())), "");
        let (ottla, kafka) = (run_tool("kafka-dump-log", &arguments, ""), apache.run("dump-log", &arguments, ""));
        if (ottla.code, &ottla.stdout, reported_problems(&ottla))
            != (kafka.code, &kafka.stdout, reported_problems(&kafka))
        {
            mismatches += 1;
            let position = ottla.stdout.lines().zip(kafka.stdout.lines()).position(|(ottla, kafka)| ottla != kafka);
            let position = position.unwrap_or(ottla.stdout.lines().count().min(kafka.stdout.lines().count()));
            let summary = |output: &ToolOutput| {
                (output.code, output.stdout.lines().nth(position).map(str::to_owned), output.stderr.clone())
            };
            eprintln!("--- {line}, line {position}\nKafka's: {:#?}\nours:    {:#?}", summary(&kafka), summary(&ottla));
        }
    }
    assert_eq!(mismatches, 0, "commands whose output differs; see above");
    let epochs =
        run_tool("kafka-dump-log", &["--files".into(), format!("{}/d-0/leader-epoch-checkpoint", dir.display())], "");
    assert!(epochs.stdout.ends_with("leader-epoch-checkpoint\nepoch: 0 startOffset: 0\n"), "{epochs:?}");
    for unsupported in ["--cluster-metadata-decoder", "--value-decoder-class com.example.Own"] {
        let output =
            run_tool("kafka-dump-log", &command_lines::split_args(&format!("--files x.log {unsupported}"), ""), "");
        assert_eq!((output.code, output.stdout.as_str(), output.stderr.lines().count()), (1, "", 1), "{output:?}");
    }
}
