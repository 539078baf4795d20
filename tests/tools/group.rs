//! `ottla group`: showing lag, resetting and deleting offsets, and deleting groups.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Instant;

use serde_json::{Value, json};

use crate::process::{Broker, interrupt};

/// Creates a topic with partitions of four and two records, and a group at offset 2 of the first partition.
fn late_group() -> Broker {
    let broker = Broker::start(&["broker"]);
    broker.run(&["topic", "create", "t", "--partitions", "2"]);
    broker.run_with(&["produce", "t", "-p", "0"], "a\nb\nc\nd\n");
    broker.run_with(&["produce", "t", "-p", "1"], "e\nf\n");
    broker.run(&["group", "reset", "g", "--topic", "t:0", "--to", "2"]);
    broker
}

#[test]
fn a_group_is_behind_in_records_and_in_time() {
    let begun = Instant::now();
    let broker = late_group();
    let described = broker.json(&["group", "describe", "g", "-o", "json"]);
    let position = &described["positions"][0];
    assert_eq!([&position["committed"], &position["end"], &position["lag"]], [&json!(2), &json!(4), &json!(2)]);
    let behind_ms = position["behind_ms"].as_u64().unwrap();
    assert!(u128::from(behind_ms) <= begun.elapsed().as_millis(), "{behind_ms}");
    let history = broker.json(&["group", "history", "g", "-o", "json"]);
    let lags: Vec<&Value> = history.as_array().unwrap().iter().map(|moment| &moment["lag"]).collect();
    assert_eq!((lags.len(), lags[0], lags[12]), (13, &Value::Null, &json!(2)), "an hour ago it had read nothing");
    broker.run(&["group", "reset", "g", "--to", "latest"]);
    assert!(broker.run(&["group", "describe", "g"]).contains(" 0s "), "nothing waits");
}

#[test]
fn a_group_is_moved_after_a_look_at_what_that_means() {
    let broker = late_group();
    let preview = broker.run(&["group", "reset", "g", "--to", "earliest", "--dry-run"]);
    assert_eq!(
        preview,
        "TOPIC  PARTITION  FROM  TO  REPLAYED  SKIPPED\nt              0     2   0         2        0\n"
    );
    let to = |words: &[&str]| {
        let moves = broker.json(&[&["group", "reset", "g", "-o", "json"], words].concat());
        moves.as_array().unwrap().iter().map(|one| one["to"].as_i64().unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(to(&["--to", "+1"]), [3], "the look has changed nothing");
    assert_eq!(to(&["--to", "-2"]), [1]);
    assert_eq!(to(&["--to", "99"]), [4], "no further than there are records");
    assert_eq!(to(&["--to", "2000-01-01T00:00", "--topic", "t"]), [0, 0], "partitions too in which it was nowhere");
    let read = ["consume", "t", "--group", "g", "-n", "6"];
    assert_eq!(broker.run(&read).lines().count(), 6);
    let refused = broker.refused(&["group", "reset", "typo", "--to", "latest"], "");
    assert!(refused.contains("`ottla group list`"), "{refused}");
}

#[test]
fn reset_confirms_and_warns_about_out_of_range_targets_on_stderr() {
    let broker = late_group();
    let stderr = |words: &[&str]| {
        let output = broker.tool(&[&["group", "reset", "g", "-o", "json", "--to"], words].concat()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let moves: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(moves[0].as_object().unwrap().len(), 6, "{moves}");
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
fn members_keep_a_group_where_it_is() {
    let broker = late_group();
    let mut member = broker.tool(&["consume", "t", "--group", "g"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(member.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    for words in [
        &["group", "reset", "g", "--to", "earliest"][..],
        &["group", "delete", "g"],
        &["group", "delete-offsets", "g", "t"],
    ] {
        let refused = broker.refused(words, "");
        assert!(refused.contains("stop the group's consumers first"), "{words:?}: {refused}");
    }
    let preview = broker.json(&["group", "reset", "g", "--to", "earliest", "--dry-run", "-o", "json"]);
    assert_eq!(preview[0]["to"], 0, "what it would mean can be seen before");
    interrupt(&member);
    member.wait().unwrap();

    assert!(
        broker
            .run(&["group", "delete-offsets", "g", "t:0"])
            .contains("deleted the committed offset of group g for t-0")
    );
    let described = broker.json(&["group", "describe", "g", "-o", "json"]);
    assert!(
        described["positions"].as_array().unwrap().iter().all(|position| position["partition"] == 1),
        "{described}"
    );
    assert_eq!(broker.run(&["group", "delete", "g"]), "deleted group g\n");
    assert_eq!(broker.json(&["group", "list", "-o", "json"]), json!([]));
}
