//! Records as JSON in both directions, and format strings.

use test_support::binary_under_test::run_to_completion;
use test_support::tool_broker::ToolBroker;

const RECORDS: &str = r#"{"partition":1,"timestamp_ms":1000,"key":"k\n","value":"Müller\r\n","headers":[{"name":"a","value":null},{"name":"a","value":"ff00","value_encoding":"hex"}]}
{"partition":1,"timestamp_ms":7,"key":"80","key_encoding":"hex","value":null}
{"partition":1,"timestamp_ms":2000,"value":""}
"#;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn produce_reads_what_consume_writes() {
    let broker = ToolBroker::start(&[]);
    for topic in ["a", "b"] {
        broker.run(&["topic", "create", topic, "-p", "2", "-c", "retention.ms=-1"]);
    }
    broker.run_with_stdin(&words("produce a -i json --keep-partition"), RECORDS);
    let printed = broker.run(&["consume", "a", "-e", "-f", r"%t-%p@%o %T %K %S 100%%\n"]);
    assert_eq!(printed, "a-1@0 1000 2 9 100%\na-1@1 7 1 -1 100%\na-1@2 2000 -1 0 100%\n");
    let first = broker.tool(&words("consume a -e -n 1 -p 1 -f %k%v%h")).output().unwrap().stdout;
    assert_eq!(first, b"k\nM\xc3\xbcller\r\na=null,a=\xff\0");

    let exported = broker.run(&words("consume a -e -o json"));
    broker.run_with_stdin(&words("produce b -i json --keep-partition"), &exported);
    assert_eq!(broker.run(&words("consume b -e -o json")), exported.replace(r#""topic":"a""#, r#""topic":"b""#));
}

#[test]
fn other_json_is_refused_instead_of_becoming_a_tombstone() {
    let broker = ToolBroker::start(&[]);
    let created = || run_to_completion(broker.tool(&words("produce t")), "").stderr;
    assert_eq!([created(), created()], [&b"created topic t with 1 partition\n"[..], b""]);
    for (line, reason) in [
        (r#"{"key":"k"}"#, "missing field `value`"),
        (r#"{"key":"k","value":null,"payload":"v"}"#, "unknown field `payload`"),
        ("[null,null,0,0,null,null,[],null,null]", "expected a JSON object"),
        (r#"{"value":"abc","value_encoding":"hex"}"#, "pairs of hexadecimal digits"),
        (r#"{"value":"7","value_encoding":"json"}"#, "--registry none"),
        (r#"{"value":"v","partition":0,"timestamp_ms":1}"#, "would expire at once"),
        (r#"{"value":"v"}"#, "names no partition"),
        (r#"{"value":"v","partition":1}"#, "but the topic has 1"),
    ] {
        let error = broker.run_failing(&words("produce t -i json --keep-partition"), line);
        assert!(error.contains("line 1") && error.contains(reason), "{line}: {error}");
    }
    assert_eq!(broker.run(&words("consume t -e")), "");
    assert_eq!(broker.tool(&words("consume t -e -f %z")).output().unwrap().status.code(), Some(2));
}
