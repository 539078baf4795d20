//! Bounded reads, units in arguments, and discovery of the Schema Registry.

use serde_json::{Value, json};
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::broker_process::BrokerProcess;
use test_support::ports::free_address;
use test_support::tool_broker::ToolBroker;

fn split_args(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn bounded_consume_prints_its_range_and_exits() {
    let broker = ToolBroker::start(&[]);
    let run = |line: &str| broker.run(&split_args(line)).replace('\n', "");
    run("topic create t -p 3");
    assert_eq!(run("consume t -e"), "");
    broker.run_with_stdin(&split_args("produce t -p 1"), "a\nb\n");
    broker.run_with_stdin(&split_args("produce t -p 0"), "c\nd\ne\n");
    let first: Value = serde_json::from_str(&run("consume t -p 0 -e -n 1 -o json")).unwrap();
    assert_eq!((&first["value"], &first["offset"]), (&json!("c"), &json!(0)));
    let time_ms = &first["timestamp_ms"];

    for (flags, expected) in [
        ("--exit-at-end", "cdeab"),
        ("--from-beginning -e -n 3", "abc"),
        ("-e --offset 2", "e"),
        ("-e --offset 100", ""),
        ("-e --offset -1", "eb"),
        ("-p 0 --offset 1 --until-offset 2", "d"),
        (&format!("-e --since-ms {time_ms}"), "cde"),
        (&format!("--until {time_ms}"), "ab"),
        ("-e --since 1h -p 1", "ab"),
        ("--newest 4", "edcb"),
        ("--newest 2 --until-offset 1", "ca"),
        ("-e -n 1 --filter value==\"d\"", "d"),
        ("-e -p 1 --isolation-level read_committed", "ab"),
    ] {
        assert_eq!(run(&format!("consume t {flags}")), expected, "{flags}");
    }
    assert_eq!(run("consume t -e -o json"), run("consume t -e --json"));
    assert_eq!(run("consume t -e -o csv"), run("consume t -e --csv"));
    assert_eq!(run("consume t -e -g g").len(), 5);
    assert_eq!(run("consume t -e -g g"), "", "the group committed its offsets");
}

#[test]
fn a_group_commits_no_record_that_was_not_written() {
    let broker = ToolBroker::start(&[]);
    broker.run(&split_args("topic create t -p 1"));
    broker.run_with_stdin(&split_args("produce t"), "a\nb\nc\n");
    assert_eq!(broker.run(&split_args("consume t -g g --from-beginning -n 1")), "a\n");
    for flags in ["-e", "-n 1"] {
        let mut consume = broker.tool(&split_args(&format!("consume t -g g {flags}")));
        let output = consume.stdout(std::fs::File::create("/dev/full").unwrap()).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
    }
    assert_eq!(broker.run(&split_args("consume t -g g -e")), "b\nc\n");
}

#[test]
fn arguments_take_durations_and_sizes() {
    let broker = ToolBroker::start(&[]);
    broker.run(&split_args("topic create t -c retention.ms=7d -c segment.ms=1h"));
    broker.run(&split_args("config set --topic t segment.bytes=1GiB"));
    broker.run(&split_args("topic alter t -p 2 -c retention.bytes=2MiB --delete-config segment.ms"));
    let topic = &broker.run_json(&split_args("topic describe t -o json"))[0];
    let expected = json!({"retention.ms": "604800000", "segment.bytes": "1073741824", "retention.bytes": "2097152"});
    assert_eq!((&topic["configs"], topic["partitions"].as_array().unwrap().len()), (&expected, 2));
    broker.run(&split_args("quota set --user a producer-byte-rate=1MiB"));
    assert!(broker.run(&split_args("quota ls")).contains("producer-byte-rate=1048576"));
    broker.run(&split_args("consume t --timeout 100ms"));
}

/// Starts a broker with the given `ottla.registry.listener`. `ToolBroker` cannot be used, because it overrides that
/// setting.
fn start_with_registry(registry_listener: &str) -> BrokerProcess {
    let registry = format!("ottla.registry.listener={registry_listener}");
    BrokerProcess::start_with_command(ottla(), &["ottla.http.listener=none", &registry])
}

/// Runs a command that is given the broker's address and nothing about the registry.
fn run_with_discovery(broker: &BrokerProcess, line: &str, input: &str) -> (Option<i32>, String, String) {
    let mut command = ottla();
    command.env_remove("OTTLA_REGISTRY_URL").args(split_args(line)).args(["-b", &broker.address]);
    let output = run_to_completion(command, input);
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

#[test]
fn registry_is_discovered_from_each_broker() {
    let files = tempfile::tempdir().unwrap();
    // The two brokers' registries each store a different schema under ID 1, so using the wrong registry would decode a
    // record with the wrong field name.
    let brokers = ["price", "age"].map(|field| {
        let broker = start_with_registry(&free_address());
        let file = files.path().join(format!("{field}.avsc"));
        let schema = json!({"type": "record", "name": "R", "fields": [{"name": field, "type": "int"}]});
        std::fs::write(&file, schema.to_string()).unwrap();
        let record = format!("{{\"{field}\":5}}\n");
        let produced = run_with_discovery(&broker, &format!("produce t --schema {}", file.display()), &record);
        assert_eq!(produced.0, Some(0), "{produced:?}");
        (broker, record)
    });
    for (broker, record) in &brokers {
        assert_eq!(run_with_discovery(broker, "consume t -e", ""), (Some(0), record.clone(), String::new()));
        assert!(run_with_discovery(broker, "schema list", "").1.contains("t-value"));
    }
}

#[test]
fn registry_of_another_cluster_is_not_used() {
    let other = ToolBroker::start(&[]);
    let files = tempfile::tempdir().unwrap();
    let file = files.path().join("age.avsc");
    std::fs::write(&file, r#"{"type": "record", "name": "R", "fields": [{"name": "age", "type": "int"}]}"#).unwrap();
    other.run(&["schema", "register", "t-value", file.to_str().unwrap()]);

    // Simulate a port mapping: on the client's host, the registry port that the broker reports belongs to another
    // cluster.
    let port = other.registry.rsplit_once(':').unwrap().1;
    let broker = start_with_registry("none");
    let mapped = crate::doctor::mock::with_registry_listener(&format!("0.0.0.0:{port}"));
    let mut command = ottla();
    command.env_remove("OTTLA_REGISTRY_URL").args(["schema", "list", "-b", &mapped]);
    let output = run_to_completion(command, "");
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(1) && error.contains("belongs to cluster"), "{error}");

    assert_eq!(run_with_discovery(&broker, "produce t", "\0\0\0\0\x01\x02\n").0, Some(0));
    let (code, printed, warning) = run_with_discovery(&broker, "consume t -e", "");
    assert_eq!((code, printed.as_str()), (Some(0), "\0\0\0\0\x01\x02\n"));
    assert!(warning.contains("without decoding") && warning.contains("--registry"), "{warning}");
}
