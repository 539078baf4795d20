//! Former names of exported items, kept so that programs written against an earlier release still compile.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::api::Request;
use protocol::messages::fetch::FetchResponse;
use protocol::records::Batch;

use crate::{
    AbortedTransactions, ClientError, CommitHistory, Connection, ProduceAck, Producer, TimestampLookup, TopicPartition,
};

#[deprecated(note = "renamed to `AbortedTransactions`")]
pub type Aborted = AbortedTransactions;
#[deprecated(note = "renamed to `CommitHistory`")]
pub type PastCommits = CommitHistory;
#[deprecated(note = "renamed to `TimestampLookup`")]
pub type Unread = TimestampLookup;
#[deprecated(note = "renamed to `ProduceAck`")]
pub type Written = ProduceAck;

/// Deprecated: renamed to `fetch_server_certificates`.
pub use crate::fetch_server_certificates as shown_certificates;
/// Deprecated: renamed to `fetch_timestamps`.
pub use crate::fetch_timestamps as written_at;

#[deprecated(note = "renamed to `health`")]
pub mod condition {
    pub use crate::health::*;
    pub use crate::health::{
        PartitionProblem as Trouble, ProblemGroup as Danger, is_loopback_host as is_own_machine,
        problem_groups as dangers, time_since_contact as silences,
    };
}

impl AbortedTransactions {
    #[deprecated(note = "renamed to `is_aborted`")]
    pub fn hides(&mut self, batch: &Batch<'_>) -> bool {
        self.is_aborted(batch)
    }
}

impl ClientError {
    #[deprecated(note = "renamed to `kafka_message`")]
    pub fn sentence(&self) -> String {
        self.kafka_message()
    }

    #[deprecated(note = "renamed to `is_authentication_error`")]
    pub fn is_distrust(&self) -> bool {
        self.is_authentication_error()
    }
}

impl CommitHistory {
    #[deprecated(note = "renamed to `sample_times_ms`")]
    pub fn moments_ms(&self) -> &[i64] {
        self.sample_times_ms()
    }

    #[deprecated(note = "renamed to `apply_record`")]
    pub fn take(&mut self, timestamp_ms: i64, key: &[u8], value: &[u8]) {
        self.apply_record(timestamp_ms, key, value);
    }
}

impl Connection {
    #[deprecated(note = "renamed to `send_long_poll`")]
    pub async fn send_parked<R: Request>(
        &self,
        request: &R,
        version: i16,
        max_wait: Duration,
    ) -> Result<R::Response, ClientError> {
        self.send_long_poll(request, version, max_wait).await
    }

    #[deprecated(note = "renamed to `send_pipelined`")]
    pub async fn ask<R: Request>(
        &self,
        request: &R,
        version: i16,
        max_wait: Duration,
    ) -> Result<impl Future<Output = Result<R::Response, ClientError>> + Send + use<'_, R>, ClientError> {
        self.send_pipelined(request, version, max_wait).await
    }

    #[deprecated(note = "renamed to `send_without_response`")]
    pub async fn send_silent<R: Request>(&self, request: &R, version: i16) -> Result<(), ClientError> {
        self.send_without_response(request, version).await
    }
}

impl Producer {
    #[deprecated(note = "renamed to `drain_rejections`")]
    pub fn further_refusals(&mut self) -> impl Iterator<Item = ClientError> {
        self.drain_rejections()
    }
}

impl TimestampLookup {
    #[deprecated(note = "renamed to `timestamps_ms`")]
    pub fn written_ms(self) -> BTreeMap<TopicPartition, i64> {
        self.timestamps_ms()
    }

    #[deprecated(note = "renamed to `handle_response`")]
    pub fn take(&mut self, response: FetchResponse) {
        self.handle_response(response);
    }
}
