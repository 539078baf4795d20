//! Per-API statistics: requests by version, response error codes, latencies and delayed requests.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use protocol::ErrorCode;
use protocol::api::Message;

use super::{Counter, Gauge, Histogram};

/// The statistics of one API.
pub struct ApiStats {
    first_version: i16,
    by_version: Box<[Counter]>,
    /// One response counter per error code, in the order of [`ErrorCode::ALL`]. All exist from the start, so recording
    /// a response never creates one.
    by_error: Box<[Counter]>,
    /// Time from the arrival of the complete request until its response is complete.
    pub total: Histogram,
    /// Time until the handler has either finished or deferred its response (Kafka's local time).
    pub local: Histogram,
    /// Time spent waiting for a deferred response (Kafka's remote time).
    pub remote: Histogram,
    delayed: Gauge,
}

impl ApiStats {
    pub fn new(versions: &RangeInclusive<i16>) -> Arc<ApiStats> {
        Arc::new(ApiStats {
            first_version: *versions.start(),
            by_version: versions.clone().map(|_| Counter::new()).collect(),
            by_error: ErrorCode::ALL.iter().map(|_| Counter::new()).collect(),
            total: Histogram::new(),
            local: Histogram::new(),
            remote: Histogram::new(),
            delayed: Gauge::new(),
        })
    }

    /// Counts a received request.
    pub fn record_request(&self, version: i16) {
        let index = usize::try_from(version - self.first_version).ok();
        if let Some(counter) = index.and_then(|index| self.by_version.get(index)) {
            counter.add(1);
        }
    }

    /// Counts every error code in a response, including `NONE`, as Kafka does.
    pub fn record_errors(&self, response: &impl Message) {
        response.visit_errors(&mut |code| {
            let index = ErrorCode::ALL.binary_search(&code).unwrap_or(0);
            self.by_error[index].add(1);
        });
    }

    /// Records a request that completed without waiting, with or without a response.
    pub fn record_immediate(&self, local: Duration) {
        self.local.record_time(local);
        self.total.record_time(local);
    }

    /// Counts a request as delayed until the returned guard is completed, or dropped with its connection.
    pub fn start_delayed(self: &Arc<Self>, local: Duration) -> DelayedRequestGuard {
        self.local.record_time(local);
        self.delayed.add(1);
        DelayedRequestGuard(Arc::clone(self))
    }

    /// Total requests by version.
    pub fn requests(&self) -> impl Iterator<Item = (i16, u64)> {
        (self.first_version..).zip(self.by_version.iter().map(Counter::get))
    }

    /// Total occurrences of each error code in responses.
    pub fn errors(&self) -> impl Iterator<Item = (ErrorCode, u64)> {
        ErrorCode::ALL.iter().copied().zip(self.by_error.iter().map(Counter::get))
    }

    /// The number of currently delayed requests.
    pub fn delayed(&self) -> i64 {
        self.delayed.get()
    }

    pub fn rotate_window(&self) {
        [&self.total, &self.local, &self.remote].into_iter().for_each(Histogram::rotate_window);
    }
}

/// Guard that counts one delayed request.
pub struct DelayedRequestGuard(Arc<ApiStats>);

impl DelayedRequestGuard {
    /// Records the latencies of the completed request.
    pub fn complete(self, total: Duration, remote: Duration) {
        self.0.remote.record_time(remote);
        self.0.total.record_time(total);
    }
}

impl Drop for DelayedRequestGuard {
    fn drop(&mut self) {
        self.0.delayed.add(-1);
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::metadata::{MetadataResponse, MetadataResponsePartition, MetadataResponseTopic};

    use super::*;

    #[test]
    fn nested_error_codes_are_counted() {
        let partition = |error_code| MetadataResponsePartition { error_code, ..Default::default() };
        let topic = |error_code, partitions| MetadataResponseTopic { error_code, partitions, ..Default::default() };
        let partitions = vec![partition(ErrorCode::NONE), partition(ErrorCode::LEADER_NOT_AVAILABLE)];
        // An unknown code is counted as UNKNOWN_SERVER_ERROR to bound label cardinality.
        let topics = vec![topic(ErrorCode::NONE, partitions), topic(ErrorCode(30_000), Vec::new())];
        let stats = ApiStats::new(&(0..=1));
        stats.record_errors(&MetadataResponse { topics, ..Default::default() });
        let counted: Vec<_> = stats.errors().filter(|(_, count)| *count > 0).collect();
        let codes = [ErrorCode::UNKNOWN_SERVER_ERROR, ErrorCode::NONE, ErrorCode::LEADER_NOT_AVAILABLE];
        assert_eq!(counted, codes.into_iter().zip([1, 3, 1]).collect::<Vec<_>>());
    }
}
