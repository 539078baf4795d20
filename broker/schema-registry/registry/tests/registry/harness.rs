//! Test harness that drives a registry and its topic as a broker would.

use registry::{CompatibilityLevel, MemoryLimits, Outcome, Record, Registry, Request, Settings};
use test_support::fuzz::registry::handle_and_apply;

pub(crate) struct TestRegistry {
    pub(crate) registry: Registry,
    pub(crate) topic: Vec<Record>,
}

fn empty_registry() -> Registry {
    Registry::new(Settings { cluster_id: "cluster".to_owned(), compatibility: CompatibilityLevel::Backward })
}

/// Builds a registry by replaying the topic from the start.
pub(crate) fn replayed(topic: &[Record]) -> Registry {
    let mut registry = empty_registry();
    for (offset, record) in topic.iter().enumerate() {
        registry.apply(offset.try_into().unwrap(), 0, &record.key, record.value.as_deref());
    }
    registry
}

/// Compacts a topic: keeps the last record of each key and drops tombstones.
pub(crate) fn compacted(topic: &[Record]) -> Vec<Record> {
    let is_last = |at: usize| !topic[at + 1..].iter().any(|later| later.key == topic[at].key);
    (0..topic.len()).filter(|at| is_last(*at) && topic[*at].value.is_some()).map(|at| topic[at].clone()).collect()
}

pub(crate) fn request<'a>(method: &'a str, url: &'a str, body: &'a str) -> Request<'a> {
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    Request {
        method,
        path,
        query,
        accept: None,
        content_type: None,
        accepts_unknown_properties: true,
        body: body.as_bytes(),
        may_read: None,
    }
}

pub(crate) fn handle_request(registry: &Registry, method: &str, url: &str, body: &str, is_leader: bool) -> Outcome {
    registry.handle(&request(method, url, body), is_leader)
}

impl TestRegistry {
    /// The keys and values from offset `from` on.
    pub(crate) fn written(&self, from: usize) -> Vec<String> {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let value = |value: &Option<Vec<u8>>| value.as_deref().map_or("null".to_owned(), text);
        self.topic[from..].iter().map(|record| format!("{}\t{}", text(&record.key), value(&record.value))).collect()
    }

    pub(crate) fn new() -> TestRegistry {
        TestRegistry { registry: empty_registry(), topic: Vec::new() }
    }

    /// Sends a request, applies its records and returns the response.
    pub(crate) fn send(&mut self, method: &str, url: &str, body: &str) -> (u16, String) {
        let request = request(method, url, body);
        let response =
            handle_and_apply(&mut self.registry, &request, MemoryLimits::NONE, |record| self.topic.push(record));
        (response.status, response.body)
    }
}
