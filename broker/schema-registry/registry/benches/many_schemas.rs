//! Measures topic replay time, memory use and lookup time with 100,000 schemas.
//!
//! Run with `cargo bench --profile dist -p registry`.

#![allow(clippy::unwrap_used, reason = "a measurement fails by panicking")]

use std::fs;
use std::hint::black_box;
use std::time::Instant;

use registry::{CompatibilityLevel, Outcome, Registry, Request, SchemaId, Settings};

const SCHEMAS: u32 = 100_000;
const LOOKUPS: u32 = 1_000_000;

fn resident_mb() -> f64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<f64>().unwrap() / 1024.0
}

fn schema(number: u32) -> String {
    let field = |at: u32| {
        format!(r#"{{\"name\":\"field_{at}\",\"type\":[\"null\",\"string\"],\"doc\":\"What it is\",\"default\":null}}"#)
    };
    let fields: Vec<String> = (0..6).map(field).collect();
    format!(r#"{{\"type\":\"record\",\"name\":\"Event{number}\",\"fields\":[{}]}}"#, fields.join(","))
}

fn main() {
    let records: Vec<(String, String)> = (1..=SCHEMAS)
        .map(|number| {
            let subject = format!("team-{}.events-{number}-value", number % 100);
            let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
            let text = schema(number);
            let value = format!(
                r#"{{"subject":"{subject}","version":1,"id":{number},"schemaType":"AVRO","schema":"{text}","deleted":false}}"#
            );
            (key, value)
        })
        .collect();
    let bytes: usize = records.iter().map(|(_, value)| value.len()).sum();
    let before_mb = resident_mb();
    let mut registry =
        Registry::new(Settings { cluster_id: "cluster".to_owned(), compatibility: CompatibilityLevel::Backward });
    let start = Instant::now();
    for (offset, (key, value)) in records.iter().enumerate() {
        registry.apply(offset.try_into().unwrap(), 0, key.as_bytes(), Some(value.as_bytes()));
    }
    println!("{SCHEMAS} schemas of {} bytes: {:?}", bytes / records.len(), start.elapsed());
    println!("memory: {:.0} MB", resident_mb() - before_mb);

    let start = Instant::now();
    for number in 0..LOOKUPS {
        assert!(black_box(registry.schema(SchemaId::Number(number % 400 * 200 + 1))).is_some());
    }
    println!("a schema by its id: {:?}", start.elapsed() / LOOKUPS);

    let start = Instant::now();
    for number in 0..LOOKUPS / 10 {
        let path = format!("/schemas/ids/{}", number % SCHEMAS + 1);
        let request = Request {
            method: "GET",
            path: &path,
            query: "fetchMaxId=false&subject=events-value",
            accept: None,
            content_type: None,
            accepts_unknown_properties: false,
            body: b"",
            may_read: None,
        };
        let Outcome::Respond(response) = black_box(registry.handle(&request, false)) else { panic!("{path}") };
        assert_eq!(response.status, 200);
    }
    println!("the same over HTTP: {:?}", start.elapsed() / (LOOKUPS / 10));
}
