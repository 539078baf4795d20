//! Runs every tool against a broker in a child process.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use serde_json::{Value, json};
use test_support::binary_under_test::{interrupt, ottla, run_to_completion};
use test_support::ports::free_address;
use test_support::tool_broker::{DEADLINE, ToolBroker};

/// The consumer's `--timeout-ms`: it exits after this long without records. The broker responds to a fetch within half
/// of this time.
const IDLE_TIMEOUT_MS: &str = "1500";

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Waits until the group's description satisfies `condition`.
fn await_group(broker: &ToolBroker, group: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let started = Instant::now();
    loop {
        let output = run_to_completion(broker.tool(&["group", "describe", group, "-o", "json"]), "");
        let description: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        if condition(&description) {
            return description;
        }
        assert!(started.elapsed() < DEADLINE, "group {group}: {description}");
    }
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines
}

#[test]
fn topics_are_created_listed_described_and_deleted() {
    let broker = ToolBroker::start(&["broker"]);
    let created = broker.run(&["topic", "create", "orders", "--partitions", "3", "--config", "retention.ms=60000"]);
    assert_eq!(created, "created topic orders with 3 partitions and 1 replica\n");
    assert_eq!(broker.run(&["topic", "create", "plain"]), "created topic plain with 1 partition and 1 replica\n");
    let error = broker.run_failing(&["topic", "create", "orders"], "");
    assert!(error.contains("TOPIC_ALREADY_EXISTS") && error.contains(&broker.address), "{error}");
    assert!(error.contains("--if-not-exists"), "{error}");
    broker.run(&["topic", "create", "orders", "--if-not-exists"]);

    assert_eq!(
        broker.run(&["topic", "list"]),
        "NAME    PARTITIONS  REPLICAS\norders           3         1\nplain            1         1\n"
    );
    let listed = broker.run_json(&["topic", "list", "-o", "json"]);
    assert_eq!(
        listed[0],
        json!({"name": "orders", "partitions": 3, "replication_factor": 1, "internal": false,
            "offline_partitions": 0, "under_replicated_partitions": 0, "stale": false})
    );

    broker.run_with_stdin(&["produce", "orders", "--partition", "1"], "a\nb\n");
    let described = broker.run_json(&["topic", "describe", "orders", "-o", "json"]);
    assert_eq!(described[0]["configs"], json!({"retention.ms": "60000"}));
    let offsets = |index: usize| {
        let partition = &described[0]["partitions"][index];
        (partition["first_offset"].as_i64(), partition["next_offset"].as_i64())
    };
    assert_eq!([0, 1, 2].map(offsets), [(Some(0), Some(0)), (Some(0), Some(2)), (Some(0), Some(0))]);

    assert_eq!(broker.run(&["topic", "delete", "orders", "plain"]), "deleted topic orders\ndeleted topic plain\n");
    assert_eq!(broker.run(&["topic", "list"]), "NAME  PARTITIONS  REPLICAS\n");
    let error = broker.run_failing(&["topic", "describe", "orders"], "");
    assert!(error.contains("UNKNOWN_TOPIC_OR_PARTITION"), "{error}");
    broker.run_failing(&["topic", "delete", "orders"], "");
    broker.run(&["topic", "delete", "orders", "--if-exists"]);
}

#[test]
fn config_show_set_and_unset_work() {
    let broker = ToolBroker::start(&["broker"]);
    broker.run(&["topic", "create", "t"]);
    assert_eq!(broker.run(&["config", "show", "--topic", "t"]), "NAME  VALUE  SOURCE\n");
    let set = broker.run(&["config", "set", "--topic", "t", "retention.ms=60000", "cleanup.policy=compact,delete"]);
    assert_eq!(set, "updated the configuration of topic t\n");
    let shown = broker.run_json(&["config", "show", "--topic", "t", "-o", "json"]);
    assert_eq!((&shown[0]["name"], &shown[0]["value"]), (&json!("cleanup.policy"), &json!("compact,delete")));
    assert_eq!(shown[1]["source"], json!("DYNAMIC_TOPIC_CONFIG"));
    broker.run(&["config", "unset", "--topic", "t", "cleanup.policy"]);
    assert_eq!(broker.run_json(&["config", "show", "--topic", "t", "-o", "json"]).as_array().unwrap().len(), 1);
    let all = broker.run_json(&["config", "show", "--broker", "1", "--all", "-o", "json"]);
    assert!(all.as_array().unwrap().iter().any(|setting| setting["name"] == "num.partitions"), "{all}");
    let error = broker.run_failing(&["config", "set", "--topic", "t", "nonsense=1"], "");
    assert!(error.contains("INVALID_CONFIG"), "{error}");

    let cluster = broker.run_json(&["cluster", "-o", "json"]);
    let address = format!("{}:{}", cluster["brokers"][0]["host"].as_str().unwrap(), cluster["brokers"][0]["port"]);
    assert_eq!(address, broker.address);
    assert!(broker.run(&["cluster"]).contains("controller"), "the only broker is the controller");
    let mut completion = ottla();
    completion.args(["completion", "bash"]);
    assert!(text(&run_to_completion(completion, "").stdout).contains("complete "), "a shell completion script");
}

#[test]
fn topic_grow_and_purge_work() {
    let broker = ToolBroker::start(&["broker"]);
    broker.run(&["topic", "create", "t"]);
    assert_eq!(broker.run(&["topic", "grow", "t", "--partitions", "2"]), "topic t now has 2 partitions\n");
    let error = broker.run_failing(&["topic", "grow", "t", "--partitions", "1"], "");
    assert!(error.contains("INVALID_PARTITIONS"), "{error}");
    broker.run_with_stdin(&["produce", "t", "--partition", "0"], "a\nb\nc\n");
    broker.run_with_stdin(&["produce", "t", "--partition", "1"], "d\n");
    let purged = broker.run(&["topic", "purge", "t", "--partition", "0", "--before", "2"]);
    assert_eq!(purged, "t-0 now starts at offset 2\n");
    let error = broker.run_failing(&["topic", "purge", "t", "--partition", "0", "--before", "9"], "");
    assert!(error.contains("OFFSET_OUT_OF_RANGE"), "{error}");
    assert_eq!(broker.run(&["consume", "t", "-p", "0", "--from-beginning", "-n", "1"]), "c\n");
    assert_eq!(broker.run(&["topic", "purge", "t"]), "t-0 now starts at offset 3\nt-1 now starts at offset 1\n");
    broker.run_failing(&["topic", "purge", "t", "--partition", "2"], "");
}

#[test]
fn consume_supports_filter_since_and_csv() {
    let broker = ToolBroker::start(&["broker"]);
    broker.run(&["topic", "create", "t"]);
    let produce = ["produce", "t", "--key-separator", "|", "--header", "trace=4711", "-H", "none="];
    broker.run_with_stdin(&produce, "k1|{\"id\":1}\n=k2|{\"id\":2}\nk3|=1+1\n");
    let consume = |extra_args: &[&str]| {
        broker.run(&[&["consume", "t", "--timeout-ms", IDLE_TIMEOUT_MS][..], extra_args].concat())
    };
    assert_eq!(consume(&["--from-beginning", "--filter", "$.id == 2 && headers.trace == 4711"]), "{\"id\":2}\n");
    assert_eq!(consume(&["--from-beginning", "-n", "1", "--filter", "key contains 'k3' || $.id > 1"]), "{\"id\":2}\n");
    assert_eq!(consume(&["--since-ms", "0", "-n", "1"]), "{\"id\":1}\n");
    assert_eq!(consume(&["--since-ms", "99999999999999"]), "");
    let csv = consume(&["--from-beginning", "--csv", "--filter", "$.id != 1"]);
    let rows: Vec<&str> = csv.split("\r\n").collect();
    assert!(rows[0].ends_with("key_format,key,value_format,value,headers"), "{csv}");
    assert!(rows[1].contains(r#",text,"'=k2",text,"{""id"":2}","[{""name"":""trace"",""value"":""4711""}"#), "{csv}");
    assert!(rows[2].contains(r#",text,"k3",text,"'=1+1","#), "{csv}");
    assert_eq!((rows.len(), rows[3]), (4, ""));

    broker.run(&["consume", "t", "--group", "g", "--from-beginning", "-n", "1"]);
    let commits = ["consume", "__consumer_offsets", "--from-beginning", "--timeout-ms", IDLE_TIMEOUT_MS, "--print-key"];
    let commits = broker.run(&[&commits[..], &["--filter", "key.topic == 't' && $.offset == 1"]].concat());
    assert!(commits.starts_with(r#"{"group":"g","topic":"t","partition":0}"#), "{commits}");
}

#[test]
fn consume_newest_merges_all_partitions() {
    let broker = ToolBroker::start(&["broker"]);
    broker.run(&["topic", "create", "t", "--partitions", "2"]);
    let lines = |count: u32, to: &str| (0..count).map(|number| format!("{to}{number}\n")).collect::<String>();
    for (partition, input) in [("0", lines(2000, "a")), ("1", lines(3, "b")), ("0", lines(1, "c"))] {
        broker.run_with_stdin(&["produce", "t", "--partition", partition], &input);
    }
    let newest = |extra_args: &[&str]| broker.run(&[&["consume", "t", "--newest"][..], extra_args].concat());
    assert_eq!(newest(&["5"]), "c0\nb2\nb1\nb0\na1999\n");
    assert_eq!(newest(&["2", "--filter", "value contains 'a1'"]), "a1999\na1998\n");
    assert_eq!(newest(&["3", "--filter", "value == 'a7' || value == 'b1'"]), "b1\na7\n", "only two records match");
    assert_eq!(newest(&["9", "-p", "1"]), "b2\nb1\nb0\n");
}

#[test]
fn produced_records_are_consumed_with_every_codec_and_acks() {
    // Start the broker without the `broker` subcommand.
    let broker = ToolBroker::start(&[]);
    broker.run(&["topic", "create", "t", "--partitions", "2"]);
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        broker.run_with_stdin(&["produce", "t", "-k", ":", "-z", codec], &format!("key:{codec}\r\n"));
    }
    broker.run_with_stdin(&["produce", "t", "-k", ":", "--idempotent"], "key:idempotent\n");
    broker.run_with_stdin(&["produce", "t", "-k", ":", "--acks", "1"], "key:leader");
    broker.run_with_stdin(&["produce", "t", "-k", ":", "--acks", "0"], "key:nobody\n");

    let all = ["consume", "t", "--from-beginning", "-n", "8"];
    let values = "none\ngzip\nsnappy\nlz4\nzstd\nidempotent\nleader\nnobody\n";
    assert_eq!(broker.run(&all), values, "records with one key keep their order");
    let with_keys = broker.run(&["consume", "t", "--from-beginning", "-n", "1", "--print-key", "--print-offset"]);
    assert_eq!(with_keys, "Offset:0\tkey\tnone\n");
    let one: Value =
        serde_json::from_str(&broker.run(&["consume", "t", "--from-beginning", "-n", "1", "--json"])).unwrap();
    assert_eq!((&one["key"], &one["value"], &one["offset"]), (&json!("key"), &json!("none"), &json!(0)));

    let partition = one["partition"].to_string();
    let from_six = broker.run(&["consume", "t", "-p", &partition, "--offset", "6", "--timeout-ms", IDLE_TIMEOUT_MS]);
    assert_eq!(from_six, "leader\nnobody\n");
    assert_eq!(broker.run(&["consume", "t", "-p", &partition, "--offset", "-1", "-n", "1"]), "nobody\n");
    let error = broker.run_failing(&["consume", "t", "-p", &partition, "--offset", "99"], "");
    assert!(error.contains("OFFSET_OUT_OF_RANGE"), "{error}");

    let error = broker.run_failing(&["produce", "t", "-k", ":"], "k:v\nno key\n");
    assert_eq!(error, "ottla: line 2 does not contain the key separator \":\"\n  the lines before it were produced\n");
    broker.run_failing(&["produce", "t", "--partition", "9"], "x\n");
    broker.run_failing(&["consume", "nowhere"], "");
}

#[test]
fn large_input_round_trips_in_order() {
    let broker = ToolBroker::start(&["broker"]);
    let lines: String = (0..200_000).map(|number| format!("line {number}\n")).collect();
    broker.run_with_stdin(&["produce", "fresh", "-z", "lz4"], &lines);
    let consumed = broker.run(&["consume", "fresh", "--from-beginning", "-n", "200000"]);
    assert!(consumed == lines, "{} bytes in, {} bytes out", lines.len(), consumed.len());
}

#[test]
fn group_members_share_partitions_and_commit_offsets() {
    let broker = ToolBroker::start(&["broker"]);
    broker.run(&["topic", "create", "t", "--partitions", "2"]);
    broker.run_with_stdin(&["produce", "t", "-p", "0"], "a\nb\n");
    broker.run_with_stdin(&["produce", "t", "-p", "1"], "c\n");
    let consume = ["consume", "t", "--group", "g", "--from-beginning"];
    let first = broker.run(&[&consume[..], &["-n", "3"]].concat());
    assert_eq!(sorted(&first), ["a", "b", "c"]);

    let listed = broker.run_json(&["group", "list", "-o", "json"]);
    assert_eq!((&listed[0]["group"], &listed[0]["state"]), (&json!("g"), &json!("Empty")), "the member has left");
    broker.run_with_stdin(&["produce", "t", "-p", "0"], "d\n");
    let described = broker.run_json(&["group", "describe", "g", "-o", "json"]);
    let position = &described["positions"][0];
    assert_eq!([&position["committed"], &position["end"], &position["lag"]], [&json!(2), &json!(3), &json!(1)]);
    assert_eq!(broker.run(&[&consume[..], &["-n", "1"]].concat()), "d\n", "committed records are not consumed again");

    let mut members: Vec<Child> =
        (0..2).map(|_| broker.tool(&consume).stdout(Stdio::piped()).spawn().unwrap()).collect();
    let shared = await_group(&broker, "g", |group| {
        let assigned =
            group["members"].as_array().into_iter().flatten().filter(|member| member["assigned"]["t"] != Value::Null);
        group["state"] == "Stable" && assigned.count() == 2
    });
    assert_eq!(shared["assignor"], "range");
    broker.run_with_stdin(&["produce", "t", "-p", "0"], "e\n");
    broker.run_with_stdin(&["produce", "t", "-p", "1"], "f\n");
    let mut seen = Vec::new();
    for member in &mut members {
        let mut line = String::new();
        BufReader::new(member.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        seen.push(line);
    }
    seen.sort_unstable();
    assert_eq!(seen, ["e\n", "f\n"], "each member read one partition");

    for member in &mut members {
        interrupt(member);
        assert_eq!(member.wait().unwrap().code(), Some(0), "Ctrl-C is not a failure");
        let mut rest = String::new();
        member.stdout.as_mut().unwrap().read_to_string(&mut rest).unwrap();
        assert_eq!(rest, "");
    }
    let left = await_group(&broker, "g", |group| group["state"] == "Empty");
    let lag: Vec<i64> =
        left["positions"].as_array().unwrap().iter().filter_map(|position| position["lag"].as_i64()).collect();
    assert_eq!(lag, [0, 0], "both committed before they left");
    let error = broker.run_failing(&["group", "describe", "nobody"], "");
    assert!(error.contains("`ottla group list`"), "{error}");
}

#[test]
fn unreachable_broker_is_named_and_bad_usage_exits_with_2() {
    // Find a free port by binding it and closing it again.
    let address = free_address();
    let mut command = ottla();
    command.args(["topic", "list", "-b", &address]);
    let output = run_to_completion(command, "");
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr.contains(&address) && stderr.contains("--bootstrap-server"), "{stderr}");
    for args in [&["topic"][..], &["topic", "create"], &["nonsense"], &["--set", "a=b", "topic", "list"]] {
        let mut command = ottla();
        command.args(args);
        assert_eq!(run_to_completion(command, "").status.code(), Some(2), "{args:?}");
    }
}

#[test]
fn broker_stops_on_sigint_and_keeps_topics_and_offsets() {
    let broker = ToolBroker::start(&["broker"]);
    broker.run(&["topic", "create", "t", "--config", "max.message.bytes=5000"]);
    broker.run_with_stdin(&["produce", "t"], "kept\n");
    broker.run(&["consume", "t", "--group", "g", "--from-beginning", "-n", "1"]);
    let describe = ["topic", "describe", "t", "-o", "json"];
    let mut topic = broker.run_json(&describe);
    let group = broker.run(&["group", "describe", "g"]);
    let broker = broker.restart();
    // A restart bumps the leader epoch.
    topic[0]["partitions"][0]["leader_epoch"] = json!(1);
    assert_eq!(broker.run_json(&describe), topic);
    assert_eq!(broker.run(&["group", "describe", "g"]), group);
    assert_eq!(broker.run(&["consume", "t", "--from-beginning", "-n", "1"]), "kept\n");
}

#[test]
fn quota_set_list_and_unset_work() {
    let broker = ToolBroker::start(&["broker"]);
    broker.run(&[
        "quota",
        "set",
        "--user",
        "alice",
        "--client-id",
        "*",
        "producer-byte-rate=1e6",
        "request_percentage=50",
    ]);
    let listed = json!({
        "entity": {"user": "alice", "client-id": null},
        "limits": {"producer_byte_rate": 1e6, "request_percentage": 50.0},
    });
    assert_eq!(broker.run_json(&["quota", "list", "-o", "json"]), json!([listed]));
    broker.run(&["quota", "unset", "--user", "alice", "--client-id", "*", "producer-byte-rate", "request-percentage"]);
    assert_eq!(broker.run(&["quota", "list"]), "USER  CLIENT-ID  IP  LIMITS\n");
    let error = broker.run_failing(&["quota", "set", "--user", "alice", "speed=1"], "");
    assert!(error.contains("speed"), "{error}");
}

/// Checks only the text of the generated client code snippets. `tests/clients/secured` runs them.
#[test]
fn snippet_uses_the_command_config_connection_settings() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    writeln!(
        file,
        "bootstrap.servers=kafka:9\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username=bob\nsasl.password=hunter2"
    )
    .unwrap();
    let config = file.path().to_str().unwrap();
    let output = run_to_completion(ottla_with(&["snippet", "kcat", "--topic", "t", "--command-config", config]), "");
    assert_eq!(
        text(&output.stdout),
        "echo hello | kcat -P -t t \\\n  -X security.protocol=SASL_PLAINTEXT \\\n  \
         -X sasl.mechanisms=PLAIN -X sasl.username=bob -X sasl.password=PASSWORD \\\n  -b kafka:9\n"
    );
    let stderr = text(&output.stderr);
    assert!(stderr.contains("replace PASSWORD with") && !stderr.contains("ca.pem"), "{stderr}");
}

fn ottla_with(args: &[&str]) -> Command {
    let mut command = ottla();
    command.args(args);
    command
}

#[test]
fn unreachable_advertised_address_is_reported_and_timeout_is_respected() {
    let broker = ToolBroker::start(&["broker"]);
    broker.run(&["topic", "create", "t"]);
    let unreachable_address = "127.0.0.1:1";
    let setting = format!("advertised.listeners=PLAINTEXT://{unreachable_address}");
    broker.run(&[
        "kafka-configs",
        "--bootstrap-server",
        &broker.address,
        "--alter",
        "--broker",
        "1",
        "--add-config",
        &setting,
    ]);
    let consumer =
        ["kafka-console-consumer", "--bootstrap-server", &broker.address, "--topic", "t", "--timeout-ms", "2000"];
    let output = run_to_completion(broker.tool(&consumer), "");
    let stderr = text(&output.stderr);
    assert!(
        stderr.contains(&format!("waiting: cannot connect to the advertised broker address {unreachable_address}")),
        "{stderr}"
    );
    let started = Instant::now();
    run_to_completion(broker.tool(&[&consumer[..], &["--group", "g"]].concat()), "");
    let elapsed = started.elapsed();
    assert!(elapsed.as_secs() >= 2 && elapsed < DEADLINE / 2, "it took {elapsed:?}");
    let stderr = broker.run_failing(&["group", "describe", "g"], "");
    assert!(stderr.contains("advertised.listeners"), "{stderr}");
}
