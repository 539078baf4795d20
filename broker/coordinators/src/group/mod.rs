//! The group coordinator: group membership, partition assignments and committed offsets.
//!
//! [`GroupCoordinator`] is the state machine of one `__consumer_offsets` partition and holds every group whose ID
//! hashes to that partition. It keeps no cluster metadata of its own. For classic groups it parses subscriptions only
//! to keep the offsets of subscribed topics from expiring.
//!
//! The log is the source of truth: it holds the committed offsets and each group's latest assigned generation.
//! Everything else, such as session deadlines and parked JoinGroup requests (those whose response is delayed), is in
//! memory only. Losing that state is safe, because clients rejoin.
//!
//! # Contract with the caller
//! - The records that a call returns are applied in order before any other call, so every decision sees the effects
//!   of all earlier decisions.
//! - If an append fails, the state machine is dropped and reloaded from the log. This discards state that was applied
//!   but not committed; no response that depends on that state has been sent.
//! - The records of a call are appended atomically in one batch. Records that do not fit in any batch are split over
//!   several. Splitting is safe except for a protocol migration, whose records always fit in one batch.
//! - When the state machine is dropped, the caller must respond to the requests that are still parked.
//!
//! `Machine::handle` dispatches each request to `classic_requests`, `consumer_heartbeat`, `share/` or `streams/`
//! (membership), `commit`, `offset_fetch` or `describe`. `expire` runs the timers of due groups and the offset expiration in `expiry`.

mod assignor;
mod call_context;
mod classic;
mod classic_requests;
mod commit;
mod config;
mod consumer;
mod consumer_heartbeat;
mod describe;
mod expiry;
mod group_state;
mod heap_size;
mod mirrored_offsets;
mod offset_fetch;
mod offsets;
mod rebalance_event;
mod record;
mod registry;
mod request;
mod response;
mod share;
mod streams;
#[cfg(test)]
mod tests;
mod topic_metadata;

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::ErrorCode;

pub use assignor::Assignor;
pub use config::{GroupConfig, MigrationPolicy};
pub use group_state::{ClassicGroupState, ConsumerGroupState};
pub use rebalance_event::{RebalanceEvent, RebalanceReason, RebalanceStage};
pub use record::*;
pub use request::*;
pub use response::*;
pub use share::{
    ShareGroup, ShareGroupOperation, ShareHeartbeatRequest, ShareHeartbeatResponse, ShareMember, UnstartedTopic,
};
pub use streams::{StreamsHeartbeat, StreamsHeartbeatOutcome, StreamsSettings};
pub use topic_metadata::{PatternCompiler, TopicMatcher, TopicVisibility, Topics};

use crate::coordinator_trait::{Footprint, Headroom, Machine, Now, Output, ReplyTo};
use call_context::CallContext;
use expiry::Sweep;
use registry::{GroupEntry, GroupRegistry};
use share::ShareGroups;
use state::cluster::ApiError;

/// The limit on the record bytes that one `expire` call produces. Once it is exceeded, the remaining groups with
/// expired timers wait for the next call. The last group handled can overshoot by about `max_record_bytes`; even then
/// the records fit in one batch at the log's smallest batch size limit.
const EXPIRY_BYTES_MAX: usize = 32 * 1024;

/// All groups of one partition of `__consumer_offsets`.
#[derive(Default)]
pub struct GroupCoordinator {
    config: GroupConfig,
    /// Compiles the regular expressions in subscriptions. If `None`, such subscriptions are rejected.
    compile_pattern: Option<PatternCompiler>,
    /// The groups that commit offsets: classic, consumer protocol and streams groups.
    groups: GroupRegistry,
    share_groups: ShareGroups,
    /// The IDs of the groups that have pending transactional offsets, keyed by the transaction's producer ID.
    open_transactions: BTreeMap<i64, BTreeSet<Arc<str>>>,
    /// The number of records applied so far. Each offset commit is stored with this number, which tells which of two
    /// commits for a partition is later in the log.
    sequence: u64,
    skipped_records: u64,
    sweep: Sweep,
    totals: GroupTotals,
}

impl GroupCoordinator {
    /// Creates an empty coordinator. Load the log into it, then call [`GroupCoordinator::on_loaded`].
    pub fn new(config: GroupConfig) -> GroupCoordinator {
        GroupCoordinator { config, ..GroupCoordinator::default() }
    }

    /// Sets the compiler for regular expression subscriptions. Without one they are rejected.
    pub fn with_pattern_compiler(mut self, compile: PatternCompiler) -> GroupCoordinator {
        self.compile_pattern = Some(compile);
        self
    }

    /// Applies a record while loading. An unreadable record, such as one from a newer Kafka, is counted and skipped so
    /// that other groups keep working.
    ///
    /// `producer` is the batch's producer ID and epoch, if the batch is transactional.
    pub fn load_record(&mut self, key: &[u8], value: Option<&[u8]>, producer: Option<(i64, i16)>) {
        match GroupRecord::decode(key, value, producer) {
            Ok(record) => self.apply(&record),
            Err(UnknownRecord) => self.skipped_records += 1,
        }
    }

    /// Finishes loading: gives every member a full session timeout.
    pub fn on_loaded(&mut self, now: Now) {
        let group_ids: Vec<Arc<str>> = self.groups.iter().map(|(id, _)| Arc::clone(id)).collect();
        for group_id in group_ids {
            self.with_group(now, &group_id, |entry, ctx| {
                entry.classic.on_loaded(ctx);
                if let Some(group) = &mut entry.consumer {
                    group.on_loaded(ctx);
                }
                if let Some(group) = &mut entry.streams {
                    group.on_loaded(ctx);
                }
            });
        }
        self.share_groups
            .on_loaded(now.monotonic_ms + u64::from(self.config.share_max_session_timeout_ms.unsigned_abs()));
        self.sweep.start(now.monotonic_ms, self.config.offsets_retention_check_interval_ms);
    }

    /// Replaces the settings. Values already negotiated with existing members are unchanged.
    pub fn set_config(&mut self, config: GroupConfig) {
        self.config = config;
    }

    /// Describes groups in request order. An unknown group is reported as Dead.
    pub fn describe(&self, group_ids: &[String]) -> Vec<DescribedGroup> {
        group_ids.iter().map(|group_id| describe::describe(&self.groups, group_id)).collect()
    }

    /// Lists the groups that match the filters.
    pub fn list(&self, request: &ListRequest) -> Vec<ListedGroup> {
        describe::list(&self.groups, &self.share_groups, request)
    }

    /// Counts the current groups, members and offsets by scanning all of them.
    pub fn counts(&self) -> GroupCounts {
        describe::count(&self.groups)
    }

    /// The cumulative counters since loading.
    pub fn totals(&self) -> GroupTotals {
        self.totals
    }

    /// Records that could not be read while loading.
    pub fn skipped_records(&self) -> u64 {
        self.skipped_records
    }

    /// Runs `decide` on one existing group, unless it is a share group. Returns `None` if the group does not exist.
    fn with_group<F>(&mut self, now: Now, group_id: &str, decide: F) -> Option<Output<Self>>
    where
        F: FnOnce(&mut GroupEntry, &mut CallContext<'_>),
    {
        let mut out = Output::default();
        let entry = self.groups.get_mut(group_id)?;
        let mut ctx = CallContext { now, config: &self.config, totals: &mut self.totals, out: &mut out };
        if entry.is_classic() {
            entry.classic.start_pending_rebalance(&mut ctx);
        }
        decide(entry, &mut ctx);
        self.groups.refresh(group_id);
        Some(out)
    }

    /// Runs `decide` with access to all groups, for requests that do not change membership.
    fn with_registry<F>(&mut self, now: Now, reply_to: ReplyTo, decide: F) -> Output<Self>
    where
        F: FnOnce(&mut GroupRegistry, &mut CallContext<'_>) -> GroupResponse,
    {
        let mut out = Output::default();
        let mut ctx = CallContext { now, config: &self.config, totals: &mut self.totals, out: &mut out };
        let response = decide(&mut self.groups, &mut ctx);
        ctx.reply(reply_to, response);
        out
    }

    /// Runs `decide` with access to the share groups and all other groups.
    fn with_share_groups<F>(&mut self, now: Now, reply_to: ReplyTo, decide: F) -> Output<Self>
    where
        F: FnOnce(&mut ShareGroups, &mut GroupRegistry, &mut CallContext<'_>) -> GroupResponse,
    {
        let mut out = Output::default();
        let mut ctx = CallContext { now, config: &self.config, totals: &mut self.totals, out: &mut out };
        match decide(&mut self.share_groups, &mut self.groups, &mut ctx) {
            // A heartbeat that changes nothing must not wait for the log, or slow replication would expire members.
            response @ GroupResponse::ShareHeartbeat(Ok(ShareHeartbeatResponse { assignment: None, .. }))
                if ctx.out.records.is_empty() =>
            {
                ctx.reply_now(reply_to, response);
            }
            response => ctx.reply(reply_to, response),
        }
        out
    }

    /// Returns the rejection of a request that would give a share group or streams group another type. Only an empty
    /// streams group may change, to a classic group.
    fn group_type_conflict(&self, request: &GroupRequest) -> Option<GroupResponse> {
        let not_found = ErrorCode::GROUP_ID_NOT_FOUND;
        let is_share_group = |group_id| self.share_groups.contains(group_id);
        let streams_group = |group_id| self.groups.get(group_id).and_then(|entry| entry.streams.as_deref());
        Some(match request {
            GroupRequest::Join(request)
                if is_share_group(&request.group_id)
                    || streams_group(&request.group_id).is_some_and(|group| !group.is_empty()) =>
            {
                GroupResponse::Join(join_error_response(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, &request.member_id))
            }
            GroupRequest::ConsumerHeartbeat(request)
                if is_share_group(&request.group_id) || streams_group(&request.group_id).is_some() =>
            {
                let message = format!("Group {} is not a consumer group.", request.group_id);
                GroupResponse::ConsumerHeartbeat(heartbeat_error_response(ApiError::new(not_found, message)))
            }
            GroupRequest::OffsetCommit(request) if is_share_group(&request.group_id) => {
                GroupResponse::OffsetCommit(commit::fail_all(request.topics.clone(), not_found))
            }
            GroupRequest::MirrorOffsets(group_id, topics) if is_share_group(group_id) => {
                GroupResponse::OffsetCommit(commit::fail_all(topics.clone(), not_found))
            }
            GroupRequest::TxnOffsetCommit(request) if is_share_group(&request.group_id) => {
                GroupResponse::TxnOffsetCommit(commit::fail_all(request.topics.clone(), not_found))
            }
            GroupRequest::StreamsHeartbeat(heartbeat) if is_share_group(&heartbeat.request.group_id) => {
                GroupResponse::StreamsHeartbeat(Err(streams::not_found(&heartbeat.request.group_id, true)))
            }
            GroupRequest::StreamsDescribe(group_id, _) if is_share_group(group_id) => {
                GroupResponse::StreamsDescribe(Err(streams::not_found(group_id, true)))
            }
            _ => return None,
        })
    }

    fn commit(&mut self, now: Now, reply_to: ReplyTo, request: OffsetCommitRequest) -> Output<Self> {
        let group_id = request.group_id.clone();
        let out = self.with_registry(now, reply_to, |groups, ctx| {
            GroupResponse::OffsetCommit(commit::commit(groups, request, ctx))
        });
        self.groups.refresh(&group_id);
        out
    }

    fn delete_groups(&mut self, now: Now, reply_to: ReplyTo, group_ids: Vec<String>) -> Output<Self> {
        self.with_share_groups(now, reply_to, |shared, groups, ctx| {
            let mut delete = |group_id: String| {
                let error = match shared.contains(&group_id) {
                    true => shared.delete(&group_id, ctx),
                    false => commit::delete_group(groups, &group_id, ctx),
                };
                (group_id, error)
            };
            GroupResponse::DeleteGroups(group_ids.into_iter().map(&mut delete).collect())
        })
    }

    fn consumer_heartbeat(&mut self, now: Now, reply_to: ReplyTo, request: &ConsumerHeartbeatRequest) -> Output<Self> {
        let mut out = Output::default();
        let mut ctx = CallContext { now, config: &self.config, totals: &mut self.totals, out: &mut out };
        let compile = self.compile_pattern.unwrap_or(reject_all_patterns);
        let response = consumer_heartbeat::consumer_heartbeat(&mut self.groups, request, compile, &mut ctx)
            .unwrap_or_else(heartbeat_error_response);
        // Respond without waiting for the log to commit if the response only repeats the member's epoch and has no
        // assignment. That epoch was already committed when the member first received it.
        let is_unchanged = ctx.out.records.is_empty()
            && !response.error.is_error()
            && response.assignment.is_none()
            && response.member_epoch == request.member_epoch;
        let response = GroupResponse::ConsumerHeartbeat(response);
        if is_unchanged {
            ctx.reply_now(reply_to, response)
        } else {
            ctx.reply(reply_to, response)
        }
        self.groups.refresh(&request.group_id);
        out
    }

    fn streams_heartbeat(&mut self, now: Now, reply_to: ReplyTo, heartbeat: &StreamsHeartbeat) -> Output<Self> {
        let mut out = Output::default();
        let mut ctx = CallContext { now, config: &self.config, totals: &mut self.totals, out: &mut out };
        let outcome = streams::heartbeat(&mut self.groups, heartbeat, &mut ctx).map(Box::new);
        // As in the consumer protocol, a response that only repeats the member's epoch does not wait for the log.
        let is_unchanged = outcome.as_ref().is_ok_and(|outcome| {
            outcome.response.active_tasks.is_none() && outcome.response.member_epoch == heartbeat.request.member_epoch
        });
        match is_unchanged && ctx.out.records.is_empty() {
            true => ctx.reply_now(reply_to, GroupResponse::StreamsHeartbeat(outcome)),
            false => ctx.reply(reply_to, GroupResponse::StreamsHeartbeat(outcome)),
        }
        self.groups.refresh(&heartbeat.request.group_id);
        out
    }

    fn apply_streams(&mut self, group_id: &str, record: &StreamsRecord) {
        if !record.is_tombstone() {
            self.groups.get_or_create_streams_group(group_id).apply(record);
        } else if let Some(entry) = self.groups.get_mut(group_id) {
            entry.streams.take_if(|_| matches!(record, StreamsRecord::Epoch(_)));
            entry.streams.iter_mut().for_each(|group| group.apply(record));
        }
        self.groups.refresh(group_id);
    }

    fn apply_consumer(&mut self, group_id: &str, record: &ConsumerRecord) {
        if record.is_tombstone() {
            let Some(entry) = self.groups.get_mut(group_id) else { return };
            match (record, &mut entry.consumer) {
                (ConsumerRecord::Epoch(None), consumer) => *consumer = None,
                (_, Some(group)) => group.apply(record),
                (_, None) => {}
            }
        } else {
            self.groups.get_or_create_consumer_group(group_id).apply(record);
        }
        self.groups.refresh(group_id);
    }

    fn apply_metadata(&mut self, group_id: &str, value: Option<&GroupMetadata>) {
        match value {
            Some(value) => {
                let entry = self.groups.get_or_create(group_id);
                (entry.consumer, entry.streams) = (None, None);
                entry.classic.apply(value);
                self.groups.refresh(group_id);
            }
            None => self.groups.apply_group_tombstone(group_id),
        }
    }

    fn apply_tombstone(&mut self, key: &OffsetKey) {
        self.groups.change_offsets(&key.group_id, |offsets| offsets.delete(&key.topic, key.partition));
        self.groups.refresh(&key.group_id);
    }

    fn apply_pending_offset(&mut self, producer_id: i64, key: &OffsetKey, value: OffsetValue) {
        self.groups.add_offset(&key.group_id, |offsets| offsets.commit_pending(producer_id, key, value, self.sequence));
        let groups = self.open_transactions.entry(producer_id).or_default();
        if !groups.contains(key.group_id.as_str()) {
            groups.insert(Arc::from(key.group_id.as_str()));
        }
    }

    fn apply_txn_marker(&mut self, producer_id: i64, committed: bool) {
        for group_id in self.open_transactions.remove(&producer_id).unwrap_or_default() {
            self.groups.change_offsets(&group_id, |offsets| offsets.end_transaction(producer_id, committed));
            self.groups.refresh(&group_id);
        }
    }
}

/// The default pattern compiler, which rejects every pattern.
fn reject_all_patterns(_: &str) -> Result<TopicMatcher, String> {
    Err("regular expression subscriptions are not supported".to_owned())
}

impl Machine for GroupCoordinator {
    type Request = GroupRequest;
    type Response = GroupResponse;
    type Record = GroupRecord;
    type Effect = RebalanceEvent;

    fn handle(&mut self, now: Now, reply_to: ReplyTo, request: GroupRequest) -> Output<Self> {
        self.sweep.start(now.monotonic_ms, self.config.offsets_retention_check_interval_ms);
        if let Some(rejection) = self.group_type_conflict(&request) {
            return self.with_registry(now, reply_to, |_, _| rejection);
        }
        match request {
            GroupRequest::Join(request) => self.join(now, reply_to, &request),
            GroupRequest::Sync(request) => self.sync(now, reply_to, request),
            GroupRequest::Heartbeat(request) => self.heartbeat(now, reply_to, &request),
            GroupRequest::Leave(request) => self.leave(now, reply_to, request),
            GroupRequest::OffsetCommit(request) => self.commit(now, reply_to, request),
            GroupRequest::TxnOffsetCommit(request) => self.with_registry(now, reply_to, |groups, ctx| {
                GroupResponse::TxnOffsetCommit(commit::commit_in_transaction(groups, request, ctx))
            }),
            GroupRequest::MirrorOffsets(group_id, topics) => self.with_registry(now, reply_to, |groups, ctx| {
                GroupResponse::OffsetCommit(mirrored_offsets::commit(groups, &group_id, topics, ctx))
            }),
            GroupRequest::OffsetFetch(request) => self.with_registry(now, reply_to, |groups, _| {
                let options =
                    offset_fetch::FetchOptions { require_stable: request.require_stable, topics: &request.topics };
                let fetch = |group| offset_fetch::fetch(groups, group, options);
                GroupResponse::OffsetFetch(request.groups.into_iter().map(fetch).collect())
            }),
            GroupRequest::OffsetDelete(request) => self.with_registry(now, reply_to, |groups, ctx| {
                GroupResponse::OffsetDelete(commit::delete_offsets(groups, request, ctx))
            }),
            GroupRequest::ConsumerHeartbeat(request) => self.consumer_heartbeat(now, reply_to, &request),
            GroupRequest::ConsumerDescribe(group_ids) => self.with_registry(now, reply_to, |groups, ctx| {
                let describe = |group_id: &String| describe::describe_consumer_group(groups, group_id, ctx.config);
                GroupResponse::ConsumerDescribe(group_ids.iter().map(describe).collect())
            }),
            GroupRequest::ShareHeartbeat(request) => self.with_share_groups(now, reply_to, |shared, others, ctx| {
                GroupResponse::ShareHeartbeat(shared.heartbeat(&request, others, ctx))
            }),
            GroupRequest::ShareGroup(group_id, operation) => {
                self.with_share_groups(now, reply_to, |shared, others, ctx| {
                    GroupResponse::ShareGroup(shared.operate(&group_id, &operation, others, ctx))
                })
            }
            GroupRequest::StreamsHeartbeat(heartbeat) => self.streams_heartbeat(now, reply_to, &heartbeat),
            GroupRequest::StreamsDescribe(group_id, topics) => self.with_registry(now, reply_to, |groups, _| {
                GroupResponse::StreamsDescribe(streams::describe(groups, &group_id, &topics))
            }),
            GroupRequest::Describe(group_ids) => {
                let described = self.describe(&group_ids);
                self.with_registry(now, reply_to, |_, _| GroupResponse::Describe(described))
            }
            GroupRequest::List(request) => {
                let listed = self.list(&request);
                self.with_registry(now, reply_to, |_, _| GroupResponse::List(listed))
            }
            GroupRequest::Totals => self.with_registry(now, reply_to, |groups, ctx| {
                GroupResponse::Totals(describe::count(groups), *ctx.totals)
            }),
            GroupRequest::DeleteGroups(group_ids) => self.delete_groups(now, reply_to, group_ids),
            GroupRequest::TopicsDeleted(topics) => self.with_share_groups(now, reply_to, |shared, groups, ctx| {
                shared.on_topics_deleted(&topics.iter().map(|(_, topic_id)| *topic_id).collect_set(), ctx);
                commit::delete_topic_offsets(groups, &topics, ctx);
                GroupResponse::TopicsDeleted
            }),
        }
    }

    fn expire(&mut self, now: Now) -> Output<Self> {
        let mut output = Output::default();
        for group_id in self.groups.due(now.monotonic_ms) {
            let expired =
                self.with_group(now, &group_id, |entry, ctx| match (&mut entry.consumer, &mut entry.streams) {
                    (Some(group), _) => {
                        if let Some(classic) = group.expire(ctx) {
                            entry.classic = classic;
                        }
                    }
                    (_, Some(group)) => group.expire(ctx),
                    (None, None) => entry.classic.expire(ctx),
                });
            if let Some(out) = expired {
                output.records.extend(out.records);
                output.replies.extend(out.replies);
                output.effects.extend(out.effects);
            }
            // Stop between groups, because one group's records must not be split across batches. The remaining groups
            // stay due for the next call.
            if output.records.iter().map(GroupRecord::size_bytes).sum::<usize>() > EXPIRY_BYTES_MAX {
                break;
            }
        }
        let mut ctx = CallContext { now, config: &self.config, totals: &mut self.totals, out: &mut output };
        self.share_groups.expire(&mut ctx);
        self.sweep.step(&self.groups, &mut ctx);
        output
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        [self.groups.next_wake_ms(), self.share_groups.next_deadline_ms(), self.sweep.next_ms()]
            .into_iter()
            .flatten()
            .min()
    }

    fn apply(&mut self, record: &GroupRecord) {
        self.sequence += 1;
        match record {
            GroupRecord::OffsetCommit { key, value: Some(value) } => {
                self.groups.add_offset(&key.group_id, |offsets| offsets.commit(key, value.clone(), self.sequence));
            }
            GroupRecord::TxnOffsetCommit { producer_id, key, value: Some(value), .. } => {
                self.apply_pending_offset(*producer_id, key, value.clone());
            }
            GroupRecord::OffsetCommit { key, value: None } | GroupRecord::TxnOffsetCommit { key, value: None, .. } => {
                self.apply_tombstone(key);
            }
            GroupRecord::TxnEnd { producer_id, committed } => self.apply_txn_marker(*producer_id, *committed),
            GroupRecord::GroupMetadata { group_id, value } => self.apply_metadata(group_id, value.as_ref()),
            GroupRecord::Consumer { group_id, record } => self.apply_consumer(group_id, record),
            GroupRecord::Share { group_id, record } => self.share_groups.apply(group_id, record),
            GroupRecord::Streams { group_id, record } => self.apply_streams(group_id, record),
        }
    }

    fn footprint(&self) -> Footprint {
        let (others, shared) = (self.groups.footprint, self.share_groups.footprint);
        Footprint {
            total_bytes: others.total_bytes + shared.total_bytes,
            largest_bytes: others.largest_bytes.max(shared.largest_bytes),
        }
    }

    fn trust_wall_clock(&mut self, is_trusted: bool) {
        self.sweep.is_paused = !is_trusted;
    }

    fn set_headroom(&mut self, headroom: Headroom) {
        self.groups.headroom = headroom;
    }

    fn take_memory_rejection(&mut self) -> bool {
        std::mem::take(&mut self.groups.has_memory_rejection)
    }
}
