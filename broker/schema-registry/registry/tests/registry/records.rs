//! Checks the exact bytes written to the topic.

use crate::harness::TestRegistry;

#[test]
fn register_and_delete_write_the_expected_records() {
    let mut node = TestRegistry::new();
    let string = r#"{"schema":"\"string\""}"#;
    let registered = r#"{"id":1,"version":1,"guid":"095d71cf-1255-6b9d-5e33-0ad575b3df5d","schemaType":"AVRO","schema":"\"string\""}"#;
    assert_eq!(node.send("POST", "/subjects/s/versions", string), (200, registered.to_owned()));
    assert_eq!(node.send("POST", "/subjects/s/versions", string), (200, registered.to_owned()));
    assert_eq!(node.send("DELETE", "/subjects/s", ""), (200, "[1]".to_owned()));
    assert_eq!(node.send("DELETE", "/subjects/s?permanent=true", ""), (200, "[1]".to_owned()));
    let expected = [
        r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}	{"subject":"s","version":1,"id":1,"schemaType":"AVRO","schema":"\"string\"","deleted":false}"#,
        r#"{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}	{"subject":"s","version":1}"#,
        r#"{"keytype":"NOOP","subject":"","magic":0}	{"lastId":1}"#,
        r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}	null"#,
    ];
    assert_eq!(node.written(0), expected);
}
