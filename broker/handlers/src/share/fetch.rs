//! ShareFetch: applies a member's acknowledgements and acquires more records for it, with long polling.
//!
//! v2 adds an exact record limit (KIP-1206) and the renewal of locks (KIP-1222). While a share partition is loading or
//! cannot be saved, the fetch gets no records instead of an error, because Java's consumer would throw the error.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use config::ShareGroupSettings;
use context::SHORT_WAIT;
use context::authorization::default_error;
use context::{Context, HandlerOutcome};
use ordered::CollectOrdered;
use partition::{FetchWaiter, PartitionKey};
use protocol::ErrorCode;
use protocol::messages::share_fetch::*;
use share::{
    ConnectionSessions, DeliveredRecords, DeliveryRequest, FetchPass, PendingSave, RECHECK_INTERVAL, Receipt,
    SharePartitionLease, ShareSession,
};
use state::acl::Operation;
use state::cluster::ApiError;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tracing::warn;

use super::acknowledgements::{CLOSE_EPOCH, OPEN_EPOCH, PendingAcknowledgements, WireBatch, WireBatches, moved_leader};
use super::{check_group, check_ids, error_fields, invalid_request};

const BATCH_OPTIMIZED: i8 = 0;
const RECORD_LIMIT: i8 = 1;
/// The pause after records could not be read or held. They are available again at once, so the fetch would spin.
const FAILURE_BACKOFF: Duration = Duration::from_millis(100);
const SESSION_LIMIT_REMEDY: &str =
    "raise group.share.max.share.sessions or ottla.memory.limit, or stop some share consumers";

/// The records or the error of each partition that has either.
type Deliveries = BTreeMap<PartitionKey, Result<DeliveredRecords, ErrorCode>>;

/// Responds once the acknowledgements are durable, and records are available or `max_wait_ms` has passed.
pub(crate) async fn handle(context: Context, request: ShareFetchRequest) -> HandlerOutcome<ShareFetchResponse> {
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let wait = context.broker.partitions().limit_fetch_wait(if context.may_wait { wait } else { wait.min(SHORT_WAIT) });
    let deadline = Instant::now() + wait;
    match ShareFetch::start(context, request) {
        Ok((fetch, acknowledgements)) => HandlerOutcome::defer(fetch.finish(acknowledgements, deadline)),
        Err(ApiError { error: error_code, message }) => {
            let response = ShareFetchResponse { error_code, error_message: Some(message), ..Default::default() };
            if error_code != ErrorCode::SHARE_SESSION_LIMIT_REACHED {
                return HandlerOutcome::Respond(response);
            }
            warn!("share session refused; {SESSION_LIMIT_REMEDY}");
            // Clients retry at once, so delay the refusal.
            HandlerOutcome::defer(async move {
                sleep(wait).await;
                response
            })
        }
    }
}

struct ShareFetch {
    context: Context,
    session: Arc<ShareSession>,
    settings: ShareGroupSettings,
    receipt: Arc<Receipt>,
    /// The partitions to fetch from, in order.
    partitions: Vec<PartitionKey>,
    /// The partitions that the request adds to the session, which the response must list.
    added: Vec<PartitionKey>,
    min_bytes: usize,
    max_bytes: usize,
    max_records: i64,
    is_record_limit: bool,
    range_records: i64,
}

impl ShareFetch {
    /// Updates the session and applies the acknowledgements.
    fn start(context: Context, request: ShareFetchRequest) -> Result<(ShareFetch, PendingAcknowledgements), ApiError> {
        let (group_id, member_id) =
            (request.group_id.as_deref().unwrap_or_default(), request.member_id.as_deref().unwrap_or_default());
        check_group(&context, Operation::Read, group_id)?;
        check_ids(group_id, member_id)?;
        validate(&request)?;
        let (sessions, epoch) = (context.broker.share_sessions(), request.share_session_epoch);
        let session = match epoch {
            OPEN_EPOCH => sessions.open(group_id, member_id, connection_sessions(&context)),
            CLOSE_EPOCH => sessions.remove(group_id, member_id),
            _ => sessions.advance(group_id, member_id, epoch),
        };
        let session = session.map_err(session_error)?;
        let (mut added, batches) = split_topics(request.topics);
        let forgotten = request.forgotten_topics_data.iter();
        let forgotten: Vec<_> =
            forgotten.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index))).collect();
        let mut partitions = Vec::new();
        if epoch != CLOSE_EPOCH {
            partitions = session.update(&added, &forgotten).map_err(session_error)?;
        }
        added.retain(|key| partitions.binary_search(key).is_ok());
        session.rotate(&mut partitions);

        let settings = context.broker.share_partitions().settings(session.group_id());
        let mut acknowledgements =
            PendingAcknowledgements::apply(&context, &session, &settings, batches, request.is_renew_ack);
        if epoch == CLOSE_EPOCH {
            acknowledgements.close(&session);
        }
        let quota_bytes = context.quota_account().map_or(usize::MAX, |account| account.fetch_max_bytes().max(1));
        let limit_bytes = context.broker.config().fetch_max_bytes.min(quota_bytes);
        let max_bytes = usize::try_from(request.max_bytes).unwrap_or(0).min(limit_bytes);
        let fetch = ShareFetch {
            receipt: Receipt::new(&context.connection.output_drains),
            context,
            session,
            settings,
            partitions,
            added,
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes),
            max_bytes,
            max_records: request.max_records.into(),
            is_record_limit: request.share_acquire_mode == RECORD_LIMIT,
            range_records: if request.batch_size > 0 { request.batch_size.into() } else { i64::MAX },
        };
        Ok((fetch, acknowledgements))
    }

    /// Acquires records and waits until the acknowledgements are durable, in the order that delays the group least.
    async fn finish(self, acknowledgements: PendingAcknowledgements, deadline: Instant) -> ShareFetchResponse {
        if acknowledgements.saves().any(PendingSave::has_other_members) {
            // Records acquired now would occupy the window during the flush, while another member could process them.
            let acknowledged = acknowledgements.results().await;
            return self.response(self.poll_until(deadline).await, acknowledged);
        }
        if acknowledgements.saves().next().is_some() {
            // Tokio has queued the task that saves them behind this one. Let it run, so that the flush overlaps the read.
            tokio::task::yield_now().await;
        }
        let deliveries = self.poll_until(deadline).await;
        self.response(deliveries, acknowledgements.results().await)
    }

    /// Waits until there are records, a new error, or no time left.
    async fn poll_until(&self, deadline: Instant) -> Deliveries {
        if self.partitions.is_empty() || self.max_records <= 0 || self.max_bytes == 0 {
            return Deliveries::new();
        }
        loop {
            // Register the waiter before reading, so that a change just after the read still wakes this fetch.
            let waiter = FetchWaiter::new(self.min_bytes);
            self.session.register(&waiter);
            let mut pass = FetchPass::new(&self.settings, &waiter);
            let (leases, mut deliveries) = self.resolve(&mut pass);
            let is_last_try = Instant::now() >= deadline || self.session.is_closed();
            let readable_bytes =
                if is_last_try || self.min_bytes <= 1 { None } else { Some(self.readable_bytes(&leases).await) };
            match readable_bytes {
                Some(bytes) if bytes < self.min_bytes => waiter.add_bytes(bytes),
                _ => self.deliver(&leases, &mut deliveries).await,
            }
            // A repeated error does not end the wait, or a member whose topic was deleted would spin.
            let mut must_respond = is_last_try || deliveries.values().any(Result::is_ok);
            for key in &self.partitions {
                let error = deliveries.get(key).and_then(|delivery| delivery.as_ref().err().copied());
                must_respond |= self.session.record_error(*key, error.unwrap_or(ErrorCode::NONE)) && error.is_some();
            }
            if must_respond {
                return deliveries;
            }
            drop(leases);
            if deliveries.values().any(|delivery| matches!(delivery, Err(ErrorCode::KAFKA_STORAGE_ERROR))) {
                sleep_until(deadline.min(Instant::now() + FAILURE_BACKOFF)).await;
            }
            let wake_at = if pass.is_complete() { deadline } else { deadline.min(Instant::now() + RECHECK_INTERVAL) };
            // After a timeout, try once more.
            let _ = timeout_at(wake_at, waiter.wait()).await;
        }
    }

    /// Returns the share partitions to read, and the errors of the other partitions. Authorization is checked every
    /// time, because a permission can be revoked during a session.
    fn resolve(&self, pass: &mut FetchPass<'_>) -> (Vec<(PartitionKey, Arc<SharePartitionLease>)>, Deliveries) {
        let (mut leases, mut errors) = (Vec::new(), Deliveries::new());
        for key in self.partitions.iter().copied() {
            match self.context.check_topic(Operation::Read, "", key.0).and_then(|()| self.session.lease(key, pass)) {
                Ok(lease) => leases.extend(lease.map(|lease| (key, lease))),
                Err(code) => drop(errors.insert(key, Err(code))),
            }
        }
        (leases, errors)
    }

    async fn readable_bytes(&self, leases: &[(PartitionKey, Arc<SharePartitionLease>)]) -> usize {
        let mut bytes = 0;
        for (_, lease) in leases {
            if bytes < self.min_bytes {
                bytes += lease.readable_bytes(&self.settings, self.min_bytes - bytes).await;
            }
        }
        bytes
    }

    async fn deliver(&self, leases: &[(PartitionKey, Arc<SharePartitionLease>)], deliveries: &mut Deliveries) {
        let mut request = DeliveryRequest {
            session: &self.session,
            settings: &self.settings,
            receipt: &self.receipt,
            is_first: true,
            max_records: self.max_records,
            max_bytes: self.max_bytes,
            is_record_limit: self.is_record_limit,
            range_records: self.range_records,
        };
        for (key, lease) in leases {
            if request.max_records <= 0 || request.max_bytes == 0 {
                return;
            }
            let delivery = lease.deliver(request, self.context.broker.memory()).await;
            if let Ok(delivered) = &delivery {
                if delivered.acquired.is_empty() {
                    continue;
                }
                if std::mem::take(&mut request.is_first) {
                    self.session.on_served_first(*key);
                }
                request.max_records -= delivered.count();
                request.max_bytes = request.max_bytes.saturating_sub(delivered.records.len());
            }
            deliveries.insert(*key, delivery);
        }
    }

    fn response(
        &self,
        deliveries: Deliveries,
        acknowledged: Vec<(PartitionKey, Result<(), ApiError>)>,
    ) -> ShareFetchResponse {
        let mut partitions = self.added.iter().map(|key| (*key, PartitionData::default())).collect_map();
        let mut sent_bytes = 0;
        for (key, delivery) in deliveries {
            let data = partitions.entry(key).or_default();
            match delivery {
                Ok(DeliveredRecords { records, acquired }) => {
                    sent_bytes += records.len();
                    data.records = records;
                    data.acquired_records.extend(acquired.into_iter().map(|range| AcquiredRecords {
                        first_offset: range.offsets.start,
                        last_offset: range.offsets.end - 1,
                        delivery_count: range.delivery_count,
                    }));
                }
                Err(code) => (data.error_code, data.error_message) = error_fields(Err(default_error(code))),
            }
        }
        for (key, result) in acknowledged {
            let data = partitions.entry(key).or_default();
            (data.acknowledge_error_code, data.acknowledge_error_message) = error_fields(result);
        }
        let mut response = ShareFetchResponse {
            throttle_time_ms: self.context.quota_account().map_or(0, |account| account.record_delivery(sent_bytes)),
            acquisition_lock_timeout_ms: self.settings.lock_timeout_ms(),
            ..Default::default()
        };
        partitions.into_iter().for_each(|(key, data)| self.push_partition(&mut response, key, data));
        self.receipt.on_response();
        response
    }

    fn push_partition(&self, response: &mut ShareFetchResponse, key: PartitionKey, data: PartitionData) {
        let ((topic_id, partition_index), errors) = (key, [data.error_code, data.acknowledge_error_code]);
        let mut data = PartitionData { partition_index, ..data };
        if let Some(leader) = moved_leader(&self.context, key, &errors) {
            data.current_leader = LeaderIdAndEpoch { leader_id: leader.id, leader_epoch: leader.epoch };
            if response.node_endpoints.iter().all(|known| known.node_id != leader.id) {
                let (host, port, rack) = (leader.host, i32::from(leader.port), leader.rack);
                response.node_endpoints.push(NodeEndpoint { node_id: leader.id, host, port, rack });
            }
        } else if errors.contains(&ErrorCode::NOT_LEADER_OR_FOLLOWER) {
            data.current_leader = LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 };
        }
        match response.responses.last_mut() {
            Some(last) if last.topic_id == topic_id => last.partitions.push(data),
            _ => response.responses.push(ShareFetchableTopicResponse { topic_id, partitions: vec![data] }),
        }
    }
}

fn session_error(code: ErrorCode) -> ApiError {
    match code {
        ErrorCode::SHARE_SESSION_LIMIT_REACHED => {
            ApiError::new(code, format!("The broker has no room for the share session; {SESSION_LIMIT_REMEDY}."))
        }
        _ => default_error(code),
    }
}

fn connection_sessions(context: &Context) -> &ConnectionSessions {
    context.connection.share_sessions.get_or_init(|| ConnectionSessions::new(context.broker.share_sessions()))
}

fn validate(request: &ShareFetchRequest) -> Result<(), ApiError> {
    let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    if request.share_session_epoch == OPEN_EPOCH
        && partitions.any(|partition| !partition.acknowledgement_batches.is_empty())
    {
        return Err(invalid_request("A request that opens a share session cannot acknowledge records."));
    }
    if request.is_renew_ack
        && [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records] != [0; 4]
    {
        return Err(invalid_request("With IsRenewAck, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0."));
    }
    match request.share_acquire_mode {
        BATCH_OPTIMIZED | RECORD_LIMIT => Ok(()),
        mode => Err(invalid_request(format!("Unknown share acquire mode {mode}."))),
    }
}

/// Returns the listed partitions, and the acknowledgements of those that have any.
fn split_topics(topics: Vec<FetchTopic>) -> (Vec<PartitionKey>, WireBatches) {
    let (mut listed, mut batches) = (Vec::new(), WireBatches::new());
    for topic in topics {
        for partition in topic.partitions {
            let key = (topic.topic_id, partition.partition_index);
            listed.push(key);
            for AcknowledgementBatch { first_offset, last_offset, acknowledge_types: types } in
                partition.acknowledgement_batches
            {
                batches.entry(key).or_default().push(WireBatch { first_offset, last_offset, types });
            }
        }
    }
    (listed, batches)
}
