//! `ottla group`: showing lag, resetting and deleting offsets, and deleting groups.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Instant;

use serde_json::{Value, json};
use test_support::binary_under_test::interrupt;
use test_support::tool_broker::ToolBroker;

/// Creates a topic with partitions of four and two records, and a group at offset 2 of the first partition.
fn start_with_lagging_group() -> ToolBroker {
    let broker = ToolBroker::start(&["broker"]);
    broker.run(&["topic", "create", "t", "--partitions", "2"]);
    broker.run_with_stdin(&["produce", "t", "-p", "0"], "a\nb\nc\nd\n");
    broker.run_with_stdin(&["produce", "t", "-p", "1"], "e\nf\n");
    broker.run(&["group", "reset", "g", "--topic", "t:0", "--to", "2"]);
    broker
}

#[test]
fn group_lag_is_shown_in_records_and_time() {
    let started = Instant::now();
    let broker = start_with_lagging_group();
    let described = broker.run_json(&["group", "describe", "g", "-o", "json"]);
    let position = &described["positions"][0];
    assert_eq!([&position["committed"], &position["end"], &position["lag"]], [&json!(2), &json!(4), &json!(2)]);
    let behind_ms = position["behind_ms"].as_u64().unwrap();
    assert!(u128::from(behind_ms) <= started.elapsed().as_millis(), "{behind_ms}");
    let history = broker.run_json(&["group", "history", "g", "-o", "json"]);
    let lags: Vec<&Value> = history.as_array().unwrap().iter().map(|sample| &sample["lag"]).collect();
    assert_eq!((lags.len(), lags[0], lags[12]), (13, &Value::Null, &json!(2)), "the group had no offsets an hour ago");
    broker.run(&["group", "reset", "g", "--to", "latest"]);
    assert!(broker.run(&["group", "describe", "g"]).contains(" 0s "), "the time lag is zero");
}

#[test]
fn group_reset_previews_with_dry_run_and_moves_offsets() {
    let broker = start_with_lagging_group();
    let preview = broker.run(&["group", "reset", "g", "--to", "earliest", "--dry-run"]);
    assert_eq!(
        preview,
        "TOPIC  PARTITION  FROM  TO  REPLAYED  SKIPPED\nt              0     2   0         2        0\n"
    );
    let reset_to = |args: &[&str]| {
        let resets = broker.run_json(&[&["group", "reset", "g", "-o", "json"], args].concat());
        resets.as_array().unwrap().iter().map(|reset| reset["to"].as_i64().unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(reset_to(&["--to", "+1"]), [3], "the dry run changed nothing");
    assert_eq!(reset_to(&["--to", "-2"]), [1]);
    assert_eq!(reset_to(&["--to", "99"]), [4], "clamped to the log end offset");
    assert_eq!(
        reset_to(&["--to", "2000-01-01T00:00", "--topic", "t"]),
        [0, 0],
        "includes partitions without a committed offset"
    );
    let read = ["consume", "t", "--group", "g", "-n", "6"];
    assert_eq!(broker.run(&read).lines().count(), 6);
    let error = broker.run_failing(&["group", "reset", "typo", "--to", "latest"], "");
    assert!(error.contains("`ottla group list`"), "{error}");
}

#[test]
fn reset_confirms_and_warns_about_out_of_range_targets_on_stderr() {
    let broker = start_with_lagging_group();
    let stderr = |args: &[&str]| {
        let output = broker.tool(&[&["group", "reset", "g", "-o", "json", "--to"], args].concat()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let resets: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(resets[0].as_object().unwrap().len(), 6, "{resets}");
        String::from_utf8(output.stderr).unwrap()
    };
    let confirmation = "reset the offsets of group g for 1 partition\n";
    for target in ["earliest", "latest", "0", "2000-01-01T00:00", "4"] {
        assert_eq!(stderr(&[target]), confirmation, "{target}");
    }
    for (target, warning) in [
        ("99", "offset 99 is out of range; using the log end offset 4"),
        ("-100", "offset -96 is out of range; using the log start offset 0"),
        ("2200-01-01T00:00", "no record at or after that time; using the log end offset 4"),
    ] {
        assert_eq!(stderr(&[target, "--dry-run"]), format!("warning: t-0: {warning}\ndry run: nothing was changed\n"));
        assert_eq!(stderr(&[target]), format!("warning: t-0: {warning}\n{confirmation}"));
    }
}

#[test]
fn reset_and_delete_are_rejected_while_group_has_members() {
    let broker = start_with_lagging_group();
    let mut member = broker.tool(&["consume", "t", "--group", "g"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(member.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    for args in [
        &["group", "reset", "g", "--to", "earliest"][..],
        &["group", "delete", "g"],
        &["group", "delete-offsets", "g", "t"],
    ] {
        let error = broker.run_failing(args, "");
        assert!(error.contains("stop the group's consumers first"), "{args:?}: {error}");
    }
    let preview = broker.run_json(&["group", "reset", "g", "--to", "earliest", "--dry-run", "-o", "json"]);
    assert_eq!(preview[0]["to"], 0, "a dry run is still allowed");
    interrupt(&member);
    member.wait().unwrap();

    assert!(
        broker
            .run(&["group", "delete-offsets", "g", "t:0"])
            .contains("deleted the committed offset of group g for t-0")
    );
    let described = broker.run_json(&["group", "describe", "g", "-o", "json"]);
    assert!(
        described["positions"].as_array().unwrap().iter().all(|position| position["partition"] == 1),
        "{described}"
    );
    assert_eq!(broker.run(&["group", "delete", "g"]), "deleted group g\n");
    assert_eq!(broker.run_json(&["group", "list", "-o", "json"]), json!([]));
}
