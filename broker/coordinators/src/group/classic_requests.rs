//! The entry points for JoinGroup, SyncGroup, Heartbeat and LeaveGroup, which classic groups and the classic members of
//! consumer protocol groups use.

use protocol::ErrorCode;

use super::call_context::CallContext;
use super::registry::Growth;
use super::request::{HeartbeatRequest, JoinRequest, LeaveRequest, SyncRequest};
use super::response::{GroupResponse, LeaveMemberResult, LeaveResponse, join_error_response, sync_error_response};
use super::{GroupCoordinator, classic, heap_size, reject_all_patterns};
use crate::coordinator_trait::{Now, Output, ReplyTo};

impl GroupCoordinator {
    pub(super) fn join(&mut self, now: Now, reply_to: ReplyTo, request: &JoinRequest) -> Output<Self> {
        if let Err(error) = self.validate_join(request).and_then(|()| self.admit_join(request)) {
            let response = join_error_response(error, &request.member_id);
            return self.with_registry(now, reply_to, |_, _| GroupResponse::Join(response));
        }
        if request.member_id.is_empty() {
            self.groups.get_or_create(&request.group_id);
        }
        if self.groups.consumer_group(&request.group_id).is_some_and(|group| !group.is_empty()) {
            return self.join_consumer_group(now, reply_to, request);
        }
        self.with_group(now, &request.group_id, |entry, ctx| {
            // A classic member that joins an empty group of another protocol replaces it with a classic group.
            entry.log_heartbeat_group_tombstones(ctx);
            entry.classic.join(reply_to, request, ctx);
        })
        .unwrap_or_else(|| {
            let response = join_error_response(ErrorCode::UNKNOWN_MEMBER_ID, &request.member_id);
            self.with_registry(now, reply_to, |_, _| GroupResponse::Join(response))
        })
    }

    /// Handles a classic JoinGroup for a consumer protocol group.
    fn join_consumer_group(&mut self, now: Now, reply_to: ReplyTo, request: &JoinRequest) -> Output<Self> {
        let compile = self.compile_pattern.unwrap_or(reject_all_patterns);
        let has_capacity = self.groups.member_count() < self.config.max_members;
        self.with_group(now, &request.group_id, |entry, ctx| {
            let Some(group) = entry.consumer.as_deref_mut() else { return };
            let joined = if has_capacity || group.member(&request.member_id).is_some() {
                group.join(request, compile, ctx)
            } else {
                Err(ErrorCode::GROUP_MAX_SIZE_REACHED)
            };
            match joined {
                Ok((response, downgraded)) => {
                    if let Some(classic) = downgraded {
                        entry.classic = classic;
                    }
                    ctx.reply(reply_to, GroupResponse::Join(response));
                }
                Err(error) => ctx.reject_join(reply_to, error, ""),
            }
        })
        .unwrap_or_default()
    }

    /// Runs the JoinGroup checks that do not depend on the group's state.
    fn validate_join(&self, request: &JoinRequest) -> Result<(), ErrorCode> {
        let session_timeouts_ms = self.config.min_session_timeout_ms..=self.config.max_session_timeout_ms;
        let is_new = request.member_id.is_empty();
        if request.group_id.is_empty() {
            Err(ErrorCode::INVALID_GROUP_ID)
        } else if !session_timeouts_ms.contains(&request.session_timeout_ms) {
            Err(ErrorCode::INVALID_SESSION_TIMEOUT)
        } else if request.protocols.iter().map(|(name, metadata)| name.len() + metadata.len()).sum::<usize>()
            > self.config.max_record_bytes
        {
            Err(ErrorCode::INVALID_REQUEST)
        } else if is_new && !self.groups.has_capacity_for(&request.group_id, &self.config) {
            Err(ErrorCode::POLICY_VIOLATION)
        } else if is_new && self.groups.member_count() >= self.config.max_members {
            Err(ErrorCode::GROUP_MAX_SIZE_REACHED)
        } else {
            Ok(())
        }
    }

    fn admit_join(&mut self, request: &JoinRequest) -> Result<(), ErrorCode> {
        let old_bytes =
            self.groups.get(&request.group_id).and_then(|entry| entry.subscription_bytes(&request.member_id));
        let bytes = heap_size::join_growth(request, old_bytes);
        let growth = if old_bytes.is_some() { Growth::Existing(bytes) } else { Growth::New(bytes) };
        if self.groups.admit(&request.group_id, growth) { Ok(()) } else { Err(ErrorCode::GROUP_MAX_SIZE_REACHED) }
    }

    pub(super) fn sync(&mut self, now: Now, reply_to: ReplyTo, request: SyncRequest) -> Output<Self> {
        let group_id = request.group_id.clone();
        // The empty group ID may store offsets but cannot have members.
        if group_id.is_empty() {
            let response = sync_error_response(ErrorCode::INVALID_GROUP_ID);
            return self.with_registry(now, reply_to, |_, _| GroupResponse::Sync(response));
        }
        let bytes = self.groups.get(&group_id).map_or(0, |entry| classic::sync_growth(&entry.classic, &request));
        if !self.groups.admit(&group_id, Growth::Existing(bytes)) {
            let response = sync_error_response(ErrorCode::GROUP_MAX_SIZE_REACHED);
            return self.with_registry(now, reply_to, |_, _| GroupResponse::Sync(response));
        }
        self.with_group(now, &group_id, |entry, ctx| match &mut entry.consumer {
            Some(group) => {
                let response = group.sync(&request, ctx).unwrap_or_else(sync_error_response);
                ctx.reply(reply_to, GroupResponse::Sync(response));
            }
            None => entry.classic.sync(reply_to, request, ctx),
        })
        .unwrap_or_else(|| {
            self.with_registry(now, reply_to, |_, _| {
                GroupResponse::Sync(sync_error_response(ErrorCode::UNKNOWN_MEMBER_ID))
            })
        })
    }

    /// Handles Heartbeat, and responds without waiting for the log to commit: a heartbeat writes nothing, and slow
    /// replication must not expire members.
    pub(super) fn heartbeat(&mut self, now: Now, reply_to: ReplyTo, request: &HeartbeatRequest) -> Output<Self> {
        let has_empty_group_id = request.group_id.is_empty();
        let mut error = if has_empty_group_id { ErrorCode::INVALID_GROUP_ID } else { ErrorCode::UNKNOWN_MEMBER_ID };
        if !has_empty_group_id {
            self.with_group(now, &request.group_id, |entry, ctx| {
                error = match &mut entry.consumer {
                    Some(group) => group.classic_heartbeat(request, ctx).err().unwrap_or(ErrorCode::NONE),
                    None => entry.classic.heartbeat(request, ctx),
                };
            });
        }
        let mut out = Output::default();
        CallContext { now, config: &self.config, totals: &mut self.totals, out: &mut out }
            .reply_now(reply_to, GroupResponse::Heartbeat(error));
        out
    }

    pub(super) fn leave(&mut self, now: Now, reply_to: ReplyTo, request: LeaveRequest) -> Output<Self> {
        if request.group_id.is_empty() {
            let response = LeaveResponse { error: ErrorCode::INVALID_GROUP_ID, members: Vec::new() };
            return self.with_registry(now, reply_to, |_, _| GroupResponse::Leave(response));
        }
        let unknown = request.members.iter().map(|member| LeaveMemberResult {
            member_id: member.member_id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            error: ErrorCode::UNKNOWN_MEMBER_ID,
        });
        let unknown = LeaveResponse { error: ErrorCode::NONE, members: unknown.collect() };
        self.with_group(now, &request.group_id, |entry, ctx| {
            let members = match &mut entry.consumer {
                Some(group) => {
                    let (members, downgraded) = group.leave_classic(request.members, ctx);
                    if let Some(classic) = downgraded {
                        entry.classic = classic;
                    }
                    members
                }
                None => entry.classic.leave(request.members, ctx),
            };
            ctx.reply(reply_to, GroupResponse::Leave(LeaveResponse { error: ErrorCode::NONE, members }));
        })
        .unwrap_or_else(|| self.with_registry(now, reply_to, |_, _| GroupResponse::Leave(unknown)))
    }
}
