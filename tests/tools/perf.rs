//! The counts that `ottla perf` reports must match the broker's contents.

use std::process::{Output, Stdio};
use std::time::Instant;

use serde_json::Value;
use test_support::binary_under_test::{interrupt, ottla};
use test_support::ports::free_address;
use test_support::tool_broker::{DEADLINE, ToolBroker};

fn perf(broker: &ToolBroker, args: &str) -> Output {
    let mut command = ottla();
    command.arg("perf").args(args.split_whitespace()).args(["--quiet", "-o", "json", "-b", &broker.address]);
    command.output().unwrap()
}

/// Runs a load, asserts success and returns its summary.
fn perf_summary(broker: &ToolBroker, args: &str) -> Value {
    let output = perf(broker, args);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{args}: {stderr}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn tool_json(broker: &ToolBroker, args: &str) -> Value {
    let output = ottla().args(args.split_whitespace()).args(["-o", "json", "-b", &broker.address]).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{args}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// The names of all topics.
fn topics(broker: &ToolBroker) -> Vec<String> {
    let list = tool_json(broker, "topic list");
    list.as_array().unwrap().iter().map(|topic| topic["name"].as_str().unwrap().to_string()).collect()
}

/// The number of records in a topic.
fn records_in(broker: &ToolBroker, topic: &str) -> u64 {
    let described = tool_json(broker, &format!("topic describe {topic}"));
    let partitions = described[0]["partitions"].as_array().unwrap();
    partitions.iter().map(|partition| partition["next_offset"].as_u64().unwrap()).sum()
}

#[test]
fn produced_count_matches_broker_for_every_producer_mode() {
    let broker = ToolBroker::start(&["broker"]);
    for (number, flags) in [
        "",
        "--pre-encoded",
        "--pre-encoded --idempotent",
        "--idempotent -z zstd --random-share 0.5",
        "-z lz4 --pre-encoded --acks 1",
        "--keys 100 --connections 1",
        "--batch-size 1 --in-flight 1 --acks 0",
        "--rate 50000 --linger 5ms -z gzip",
    ]
    .into_iter()
    .enumerate()
    {
        let topic = format!("written-{number}");
        let args = format!("produce -t {topic} --partitions 3 --records 3001 -s 100 --keep {flags}");
        let summary = perf_summary(&broker, &args);
        let produced = &summary["produced"];
        assert_eq!((&produced["records"], &produced["errors"]), (&3001.into(), &serde_json::json!({})), "{flags}");
        assert_eq!(produced["latency"]["count"], 3001, "{flags}");
        // With acks=0, the tool may finish before the broker has appended everything.
        let started = Instant::now();
        while records_in(&broker, &topic) != 3001 {
            assert!(
                flags.contains("--acks 0") && started.elapsed() < DEADLINE,
                "{flags}: {}",
                records_in(&broker, &topic)
            );
        }
        let read = perf_summary(&broker, &format!("consume -t {topic} --groups 2 --consumers 2"));
        assert_eq!((&read["consumed"]["records"], &read["missing"]), (&6002.into(), &0.into()), "{flags}");
    }
    let joined = perf_summary(&broker, "consume -t written-0 --groups 2 --consumers 2 --join");
    assert_eq!(joined["consumed"]["records"], 6002);
}

#[test]
fn perf_deletes_only_the_topics_it_created() {
    let broker = ToolBroker::start(&["broker"]);
    tool_ok(&broker, "topic create mine --partitions 2");
    assert_eq!(perf_summary(&broker, "produce -t mine --records 10")["produced"]["records"], 10);
    assert_eq!(perf_summary(&broker, "produce --records 10 --partitions 2")["produced"]["records"], 10);
    let read = perf_summary(&broker, "consume --fill 1MiB --record-size 1KiB --partitions 2");
    assert_eq!((&read["consumed"]["records"], topics(&broker)), (&1024.into(), vec!["mine".to_string()]));
    assert_eq!(records_in(&broker, "mine"), 10);

    // The tool also cleans up when it is interrupted.
    let mut command = ottla();
    command.args(["perf", "produce", "--duration", "1h", "-o", "json", "-b", &broker.address]);
    let process = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let started = Instant::now();
    while topics(&broker).len() == 1 {
        assert!(started.elapsed() < DEADLINE, "perf created no topic");
    }
    interrupt(&process);
    let output = process.wait_with_output().unwrap();
    let summary: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &summary["interrupted"]), (Some(0), &true.into()));
    assert_eq!(topics(&broker), ["mine"]);
}

fn tool_ok(broker: &ToolBroker, args: &str) {
    let output = ottla().args(args.split_whitespace()).args(["-b", &broker.address]).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{args}: {}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn end_to_end_measures_every_record_for_every_group() {
    let broker = ToolBroker::start(&["broker"]);
    for flags in ["", "--pre-encoded", "-z snappy", "--join", "--backlog 100KB --pre-encoded"] {
        let args = "end-to-end --partitions 4 --records 4000 --rate 8000 -s 100 --groups 2 --consumers 2";
        let summary = perf_summary(&broker, &format!("{args} --warmup 200ms {flags}"));
        assert_eq!(summary["produced"]["records"], 4000, "{flags}");
        assert_eq!(summary["produced"]["records_with_warmup"], 5600, "{flags}");
        assert_eq!(summary["consumed"]["records"], 8000, "{flags}: {summary}");
        assert_eq!(summary["consumed"]["records_with_warmup"], 11_200, "{flags}");
        assert_eq!((&summary["end_to_end"]["count"], &summary["missing"]), (&8000.into(), &0.into()), "{flags}");
        let (written, read) = (&summary["produced"]["latency"]["p50"], &summary["end_to_end"]["p50"]);
        assert!(written.as_f64() > Some(0.0) && read.as_f64() > Some(0.0), "{flags}: {summary}");
    }
    assert!(topics(&broker).is_empty());
}

#[test]
fn target_rate_is_sustained_or_shortfall_is_reported() {
    let broker = ToolBroker::start(&["broker"]);
    let sustained = perf_summary(&broker, "produce --partitions 2 --rate 2000 --duration 2s --warmup 100ms");
    assert_eq!((&sustained["produced"]["records"], &sustained["unsent"]), (&4000.into(), &0.into()), "{sustained}");
    let rate = sustained["produced"]["records_per_second"].as_f64().unwrap();
    assert!((1000.0..=2100.0).contains(&rate), "{sustained}");
    // Request 100 million requests per second, a rate that cannot be reached.
    let args = "produce --partitions 1 --rate 100000000 --batch-size 1 --duration 200ms --warmup 0s -s 10";
    let overloaded = perf_summary(&broker, args);
    let (sent, unsent) = (overloaded["produced"]["records"].as_u64().unwrap(), overloaded["unsent"].as_u64().unwrap());
    assert_eq!(sent + unsent, 20_000_000, "{overloaded}");
    assert!(unsent > 0, "{overloaded}");
}

#[test]
fn produce_errors_are_counted_by_code_and_fail_the_run() {
    let broker = ToolBroker::start(&["broker"]);
    let output = perf(&broker, "produce --partitions 1 --records 50 -s 2KiB --config max.message.bytes=1000");
    let summary: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(summary["produced"]["errors"]["MESSAGE_TOO_LARGE"], 50, "{summary}");
    assert_eq!((&summary["produced"]["records"], output.status.code()), (&0.into(), Some(1)));
    assert!(String::from_utf8_lossy(&output.stderr).contains("MESSAGE_TOO_LARGE 50"));
}

#[test]
fn invalid_options_fail_with_a_remedy() {
    let broker = ToolBroker::start(&["broker"]);
    for (args, remedy) in [
        ("consume -t nothing", "ottla perf produce --topic nothing --keep"),
        ("end-to-end -s 8", "at least 16 bytes"),
        ("produce --idempotent --acks 1", "requires --acks all"),
        ("produce --pre-encoded --keys 5", "--pre-encoded cannot be used with keys"),
        ("produce --connections 20000", "must be from 1 to 10000"),
        ("produce --batch-size 100MB --connections 100", "smaller batches"),
    ] {
        let output = perf(&broker, args);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && stderr.contains(remedy), "{args}: {stderr}");
    }
    // Find a free port by binding it and closing it again.
    let free = free_address();
    let output = ottla().args(["perf", "produce", "-b", &free]).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains(&free) && stderr.contains("start a broker with `ottla`"), "{stderr}");
    assert!(topics(&broker).is_empty());
}

#[test]
fn workload_file_is_executed() {
    let broker = ToolBroker::start(&["broker"]);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("w.yaml");
    let text = "name: two topics\ntopics: 2\npartitionsPerTopic: 3\nmessageSize: 64\nuseRandomizedPayloads: true\n\
        randomBytesRatio: 0.5\nrandomizedPayloadPoolSize: 10\nsubscriptionsPerTopic: 2\nconsumerPerSubscription: 2\n\
        producersPerTopic: 2\nproducerRate: 1000\nconsumerBacklogSizeGB: 0\ntestDurationMinutes: 0.02\n\
        warmupDurationMinutes: 0\n";
    std::fs::write(&path, text).unwrap();
    let summary = perf_summary(&broker, &format!("run -f {} --acks 1", path.display()));
    assert_eq!((&summary["produced"]["records"], &summary["consumed"]["records"]), (&1200.into(), &2400.into()));
    std::fs::write(&path, format!("{text}nonsense: 1\n")).unwrap();
    let output = perf(&broker, &format!("run -f {}", path.display()));
    assert!(String::from_utf8_lossy(&output.stderr).contains("line 15: unknown workload key nonsense"), "{output:?}");
}

#[test]
fn rebalance_times_are_measured_for_joins_and_leaves() {
    let broker = ToolBroker::start(&["broker"]);
    let summary = perf_summary(&broker, "rebalance --members 4 --rounds 2 --partitions 6 --heartbeat 20ms");
    assert_eq!((&summary["members"], &summary["partitions"]), (&4.into(), &6.into()));
    for step in ["all_join", "one_joins", "one_leaves"] {
        let times = summary[step].as_array().unwrap();
        assert!(times.len() == 2 && times.iter().all(|ms| ms.as_f64() > Some(0.0)), "{step}: {summary}");
    }
    assert!(topics(&broker).is_empty());
}

#[test]
fn committed_transaction_counts_match_readable_records() {
    let broker = ToolBroker::start(&["broker"]);
    let size_flags = ["--transaction-records 30 --batch-records 20", "--transaction-duration 20ms --batch-records 20"];
    for (number, flags) in size_flags.into_iter().enumerate() {
        let topic = format!("committed-{number}");
        let run = |duration_ms: u32| {
            let args = format!(
                "transactions -t {topic} --keep --partitions 3 -s 100 --producers 2 --warmup 0s \
                 --duration {duration_ms}ms --transactional-id {topic} {flags}"
            );
            perf_summary(&broker, &args)
        };
        // Try increasing durations, because on a slow disk a short run may not complete any transaction.
        let mut runs = [500, 2000, 8000, 30_000].into_iter().map(run);
        let has_transactions = |summary: &Value| summary["transactions"].as_u64() > Some(0);
        let summary = runs.find(has_transactions).expect("no transaction was counted");
        let [transactions, records] = ["transactions", "records"].map(|field| summary[field].as_u64().unwrap());
        for latency in ["begin_to_commit", "commit"] {
            assert_eq!(summary[latency]["count"], transactions, "{flags}: {summary}");
        }
        if number == 0 {
            assert_eq!(records, transactions * 30, "{flags}: {summary}");
        } else {
            assert!(
                records >= transactions * 20 && summary["begin_to_commit"]["p50"].as_f64() >= Some(20.0),
                "{summary}"
            );
        }
        // The topic may hold more than the reported count: transaction markers, and transactions that ended too late to
        // be counted.
        let read = perf_summary(&broker, &format!("consume -t {topic}"));
        assert!(read["consumed"]["records"].as_u64() >= Some(records), "{flags}: {read}");
        let listed = tool_json(&broker, &format!("topic describe {topic}"));
        assert_eq!(listed[0]["partitions"].as_array().map(Vec::len), Some(3));
    }
    // 2,000 records, at the first rate that the machine sustains. Each producer's last transaction may be cut short.
    let args =
        "transactions --transaction-records 20 --batch-records 10 --producers 2 --warmup 0s -s 100 --partitions 3";
    let run = |seconds: u32| perf_summary(&broker, &format!("{args} --rate {} --duration {seconds}s", 2000 / seconds));
    let paced = [2, 8, 20].into_iter().map(run).find(|paced| paced["unsent"] == 0).expect("no rate was sustained");
    assert!(matches!(paced["records"].as_u64(), Some(1960..=2000)), "{paced}");
    let output = perf(&broker, "transactions --transaction-records 5 --transaction-duration 1s");
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    // The tool rejects a run in which no transaction could complete within the duration.
    let output = perf(&broker, "transactions --rate 10 --transaction-records 100 --producers 2 --duration 2s");
    assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains("needs 20.0 s"), "{output:?}");
}
