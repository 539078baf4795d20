//! The latest requests that clients have sent.

use std::collections::VecDeque;

use serde::Serialize;
use serde_json::{Value, json};

use crate::faults::RequestFilter;

/// The memory for the log, which is enough for about 40,000 usual requests.
const LOG_MAX_BYTES: usize = 8 << 20;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct LoggedRequest {
    pub(crate) time_ms: i64,
    pub(crate) node: i32,
    pub(crate) api: &'static str,
    pub(crate) version: i16,
    pub(crate) client_id: String,
    pub(crate) topics: Vec<String>,
    pub(crate) groups: Vec<String>,
    /// The ID of the rule that affected it.
    pub(crate) fault: Option<u64>,
}

impl LoggedRequest {
    fn size_bytes(&self) -> usize {
        let names = self.topics.iter().chain(&self.groups).map(|name| size_of::<String>() + name.len());
        size_of::<LoggedRequest>() + self.client_id.len() + names.sum::<usize>()
    }
}

#[derive(Debug, Default)]
pub(crate) struct RequestLog {
    requests: VecDeque<LoggedRequest>,
    size_bytes: usize,
    /// The number of requests that were dropped for space.
    dropped: u64,
}

impl RequestLog {
    pub(crate) fn push(&mut self, request: LoggedRequest) {
        self.size_bytes += request.size_bytes();
        self.requests.push_back(request);
        while self.size_bytes > LOG_MAX_BYTES
            && let Some(oldest) = self.requests.pop_front()
        {
            self.size_bytes -= oldest.size_bytes();
            self.dropped += 1;
        }
    }

    pub(crate) fn list(&self, filter: &RequestFilter) -> Value {
        let requests: Vec<_> = self.requests.iter().filter(|request| filter.matches(request)).collect();
        json!({ "requests": requests, "dropped": self.dropped })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_requests_are_dropped_and_counted() {
        let mut log = RequestLog::default();
        for node in 0..10 {
            log.push(LoggedRequest { node, client_id: "x".repeat(LOG_MAX_BYTES / 4), ..Default::default() });
        }
        let listed = log.list(&RequestFilter::default());
        assert_eq!((&listed["dropped"], &listed["requests"][0]["node"]), (&json!(7), &json!(7)));
    }
}
