//! Small batches that decompress to 60 MiB, and records that expand when the console renders them.

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::ListOffsetsRequest;
use protocol::messages::create_acls::{AclCreation, CreateAclsRequest};
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::records::{BatchBuilder, Codec, Header};
use serde_json::{Value, json};
use test_support::http_client::send;

use crate::limited_broker::{AUTHORIZER_SETTINGS, LimitedBroker, MIB, all_ok, in_parallel};

/// A batch of `count` records totaling 60 MiB, with timestamps from 1000. Each value refers to schema ID 1.
fn highly_compressed_batch(codec: Codec, count: usize) -> Bytes {
    let mut value = vec![b'a'; 60 * MIB / count];
    value[..5].copy_from_slice(&[0, 0, 0, 0, 1]);
    let mut batch = BatchBuilder::new(0).codec(codec, None);
    (0..count).for_each(|index| batch.append(1000 + index as i64, Some(&[index as u8]), Some(&value), &[]));
    batch.build().freeze()
}

fn get_messages(broker: &LimitedBroker, query: &str) -> String {
    broker.get(&format!("/api/topics/t/messages?{query}"))
}

#[test]
fn lookups_by_timestamp_stream_the_batch() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("t", 3, &[]);
    for (partition, codec) in (0..).zip([Codec::Gzip, Codec::Lz4, Codec::Zstd]) {
        assert!(all_ok(&client.produce("t", partition..partition + 1, &highly_compressed_batch(codec, 60))));
    }
    let partitions =
        (0..3).map(|partition_index| ListOffsetsPartition { partition_index, timestamp: 1058, ..Default::default() });
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions: partitions.collect() }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    in_parallel(8, || {
        let found = broker.connect().send(&request, 7).topics.remove(0).partitions;
        assert!(found.iter().all(|partition| (partition.offset, partition.timestamp) == (58, 1058)), "{found:?}");
    });
    broker.assert_within_limit("ListOffsets");
}

#[test]
fn console_downloads_and_searches_large_records_within_the_limit() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("t", 2, &[]);
    assert!(all_ok(&client.produce("t", 0..1, &highly_compressed_batch(Codec::Zstd, 1))));
    assert!(all_ok(&client.produce("t", 1..2, &highly_compressed_batch(Codec::Zstd, 60))));
    in_parallel(2, || {
        let line: Value =
            serde_json::from_str(&get_messages(&broker, "from=oldest&partition=0&format=jsonl&as=text")).unwrap();
        assert_eq!((line["value"]["text"].as_str().unwrap().len(), &line["value"]["cut"]), (60 * MIB, &json!(false)));
    });
    broker.assert_within_limit("one record of 60 MiB");
    assert_eq!(get_messages(&broker, "from=newest&partition=1&format=jsonl&as=text&limit=40").lines().count(), 40);
    assert!(get_messages(&broker, "from=oldest&partition=1&format=csv&limit=8").len() > 16 * MIB);
    broker.assert_within_limit("60 records of 1 MiB");
    assert!(get_messages(&broker, "from=oldest&contains=b").contains(r#""scanned":61"#));
    assert!(get_messages(&broker, "from=oldest&filter=key").contains("too large for a filter"));
    broker.assert_within_limit("searches");
}

#[test]
fn record_with_400_000_headers_is_truncated_on_page_and_complete_in_download() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("t", 1, &[]);
    let mut batch = BatchBuilder::new(0);
    batch.append(1, None, Some(b"v"), &vec![Header { key: b"", value: Some(b"") }; 400_000]);
    assert!(all_ok(&client.produce("t", 0..1, &batch.build().freeze())));

    let page: Value = serde_json::from_str(
        get_messages(&broker, "contains=v").lines().find(|line| line.contains("\"message\"")).unwrap(),
    )
    .unwrap();
    assert_eq!(
        (page["message"]["headers"].as_array().unwrap().len(), &page["message"]["header_count"]),
        (1000, &json!(400_000))
    );
    assert_eq!(get_messages(&broker, "format=jsonl").matches("\"name\"").count(), 400_000);
    assert_eq!(get_messages(&broker, "format=csv").matches("\"name\"").count(), 400_000);
    broker.assert_within_limit("headers");
}

#[test]
fn schema_validation_reads_a_large_batch_from_a_spill_file() {
    let broker = LimitedBroker::start(&[]);
    broker.connect().create_topic("t", 1, &[("confluent.value.schema.validation", "true")]);
    let batch = highly_compressed_batch(Codec::Zstd, 1);
    assert_eq!(broker.connect().produce("t", 0..1, &batch), [ErrorCode::INVALID_RECORD]);
    assert_eq!(
        send(&broker.process.registry_address(), "POST", "/subjects/t-value/versions", r#"{"schema":"\"bytes\""}"#)
            .status,
        200
    );
    in_parallel(4, || assert!(all_ok(&broker.connect().produce("t", 0..1, &batch))));
    broker.assert_within_limit("validation");
}

#[test]
fn compaction_rewrites_a_large_batch_within_the_limit() {
    let broker = LimitedBroker::start(&["log.cleaner.backoff.ms=50"]);
    let mut client = broker.connect();
    client.create_topic(
        "t",
        1,
        &[("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")],
    );
    assert!(all_ok(&client.produce("t", 0..1, &highly_compressed_batch(Codec::Zstd, 60))));
    // The first new record supersedes key 0. The later ones roll the segment, so that it can be compacted.
    let deadline = std::time::Instant::now() + test_support::broker_process::DEADLINE;
    for time in 2000.. {
        let mut batch = BatchBuilder::new(0);
        batch.append(time * 10, Some(&[if time == 2000 { 0 } else { 255 }]), Some(b"new"), &[]);
        assert!(all_ok(&client.produce("t", 0..1, &batch.build().freeze())));
        if get_messages(&broker, "from=oldest&limit=1").contains(r#""offset":1,"#) {
            break;
        }
        assert!(std::time::Instant::now() < deadline, "[timeout] the log was not compacted");
    }
    assert_eq!(get_messages(&broker, "from=oldest&limit=100").matches(&format!(r#""bytes":{MIB},"#)).count(), 59);
    broker.assert_within_limit("compaction");
}

#[test]
fn console_produces_with_a_schema_of_many_patterns() {
    let broker = LimitedBroker::start(&[]);
    broker.connect().create_topic("t", 1, &[]);
    let property =
        |index| (format!("p{index}"), json!({ "type": "string", "pattern": format!("^[a-z]{{1,900}}{index}$") }));
    let schema = json!({ "type": "object", "properties": Value::Object((0..3000).map(property).collect()) });
    let body = json!({ "schemaType": "JSON", "schema": schema.to_string() }).to_string();
    assert_eq!(send(&broker.process.registry_address(), "POST", "/subjects/t-value/versions", &body).status, 200);
    let write = |fields: usize| {
        let value = Value::Object((0..fields).map(|index| (format!("p{index}"), json!(format!("a{index}")))).collect());
        let record = json!({ "value": value.to_string(), "value_schema": 1 }).to_string();
        send(&broker.process.http_address(), "POST", "/api/topics/t/messages", &record)
    };
    assert_eq!(write(20).status, 200);
    let all = write(3000);
    assert!(all.status == 200 || all.body.contains("validation is too expensive"), "{}", all.body);
    broker.assert_within_limit("patterns");
}

#[test]
fn console_decodes_only_with_schemas_the_user_may_read() {
    let broker = LimitedBroker::start(&[AUTHORIZER_SETTINGS[0], "allow.everyone.if.no.acl.found=true"]);
    let mut client = broker.connect();
    client.create_topic("t", 1, &[]);
    let schema = json!({ "type": "record", "name": "r", "fields": [{ "name": "secret_field", "type": "int" }] });
    let body = json!({ "schema": schema.to_string() }).to_string();
    assert_eq!(send(&broker.process.registry_address(), "POST", "/subjects/private-value/versions", &body).status, 200);
    let mut batch = BatchBuilder::new(0);
    batch.append(1, None, Some(&[0, 0, 0, 0, 1, 2]), &[]);
    assert!(all_ok(&client.produce("t", 0..1, &batch.build().freeze())));
    assert!(get_messages(&broker, "").contains("secret_field"));

    let deny = AclCreation {
        resource_type: 2,
        resource_name: "private".into(),
        resource_pattern_type: 3,
        principal: "User:*".into(),
        host: "*".into(),
        operation: 2,
        permission_type: 2,
    };
    assert_eq!(client.send(&CreateAclsRequest { creations: vec![deny] }, 3).results[0].error_code, ErrorCode::NONE);
    let page = get_messages(&broker, "");
    assert!(page.contains(r#""hex":"000000000102""#) && !page.contains("secret_field"), "{page}");
}
