//! Invariants of the Schema Registry for arbitrary `_schemas` records and requests.

use std::mem::take;

use registry::{MemoryLimits, Outcome, Progress, Record, Registry, Request, Response, Settings};
use schemas::json_parser::Value;

const TOPIC: &str = include_str!("../../../../broker/schema-registry/registry/tests/registry/topic.txt");
const CONVERSATION: &str = include_str!("../../../../broker/schema-registry/registry/tests/registry/conversation.txt");
const ASSOCIATIONS: &str = include_str!("../../../../broker/schema-registry/registry/tests/registry/associations.txt");
const METHODS: [&str; 4] = ["GET", "POST", "PUT", "DELETE"];
/// Number of records and of requests in each seed.
const LINES_PER_SEED: usize = 24;

/// The seed corpus. Each line is either a record (key, tab, value) or a request with its body.
pub fn seeds() -> Vec<Vec<u8>> {
    let records: Vec<&str> = TOPIC.lines().collect();
    let is_request = |line: &&str| line.split_once(' ').is_some_and(|(method, _)| METHODS.contains(&method));
    let requests: Vec<&str> = CONVERSATION.lines().filter(is_request).collect();
    let parts = requests.chunks(LINES_PER_SEED).zip(records.chunks(LINES_PER_SEED).cycle());
    let parts = parts.map(|(requests, records)| [records, requests].concat());
    let associations = ASSOCIATIONS
        .split("\n\n")
        .map(|scenario| scenario.lines().filter(|line| is_request(line) || line.contains('\t')).collect::<Vec<_>>());
    parts.chain(associations.filter(|lines| !lines.is_empty())).map(|lines| lines.join("\n").into_bytes()).collect()
}

/// Applies the records and handles the requests, applying their writes. Returns the number of 200 responses.
pub fn check(bytes: &[u8]) -> usize {
    let compatibility = "backward".parse().expect("a compatibility level");
    let mut registry = Registry::new(Settings { cluster_id: "fuzz".to_owned(), compatibility });
    let mut count = 0;
    for line in bytes.split(|byte| *byte == b'\n') {
        if let Some(tab) = line.iter().position(|byte| *byte == b'\t') {
            let (key, value) = (&line[..tab], &line[tab + 1..]);
            registry.apply(registry.next_offset(), 0, key, Some(value).filter(|value| value != b"null"));
            continue;
        }
        let Ok(line) = std::str::from_utf8(line) else { continue };
        let mut fields = line.splitn(3, ' ');
        let [method, target, body] = [(); 3].map(|()| fields.next().unwrap_or_default());
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let request = Request {
            method,
            path,
            query,
            accept: None,
            content_type: None,
            accepts_unknown_properties: false,
            body: body.as_bytes(),
            may_read: None,
        };
        registry.required_permissions(&request);
        let response = handle_and_apply(&mut registry, &request, MemoryLimits::NONE, |_| {});
        assert!(matches!(response.status, 200..500), "{line}: {response:?}");
        let is_bare = path.ends_with("/schema") || response.body.is_empty();
        assert!(is_bare || Value::parse(&response.body).is_ok(), "{line}: {response:?}");
        count += usize::from(response.status == 200);
    }
    count
}

/// Handles a request as the leader does: applies what it writes, and passes each record to `on_write`.
pub fn handle_and_apply(
    registry: &mut Registry,
    request: &Request<'_>,
    limits: MemoryLimits,
    mut on_write: impl FnMut(Record),
) -> Response {
    let mut progress = Progress::default();
    loop {
        let (records, response) = match registry.handle_with_limits(request, true, limits, take(&mut progress)) {
            Outcome::Respond(response) => return response,
            Outcome::Write { records, response } => (records, Some(response)),
            Outcome::WriteStep { records, progress: next } => {
                progress = next;
                (records, None)
            }
            Outcome::ForwardToLeader => panic!("the leader must not forward a request: {request:?}"),
        };
        assert!(!records.is_empty());
        for record in records {
            registry.apply(registry.next_offset(), 0, &record.key, record.value.as_deref());
            on_write(record);
        }
        if let Some(response) = response {
            return response;
        }
    }
}
