//! A member of a classic group.

use bytes::Bytes;

use crate::coordinator_trait::ReplyTo;
use crate::group::record::ConsumerMemberMetadata;
use crate::group::{JoinRequest, MemberMetadata};

/// A member's assignment protocols in order of preference, each with its metadata.
pub(crate) type Protocols = Vec<(String, Bytes)>;

/// A member of a classic group.
pub(crate) struct Member {
    pub(crate) group_instance_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) session_timeout_ms: i32,
    /// The assignment protocols that the member supports, without duplicate names. Modify this field only through
    /// `ClassicGroup`, which keeps a member count per protocol.
    pub(super) protocols: Protocols,
    pub(crate) assignment: Bytes,
    /// The member's last assignment that was written to `__consumer_offsets`. The member may still be consuming these
    /// partitions during a rebalance.
    pub(super) logged_assignment: Bytes,
    /// The member's JoinGroup request that awaits a response. Modify this field only through `ClassicGroup`, which
    /// counts such requests.
    pub(super) awaiting_join: Option<ReplyTo>,
    /// The member's SyncGroup request that awaits a response.
    pub(super) awaiting_sync: Option<ReplyTo>,
    /// Whether the member is still waiting for its first JoinGroup response and therefore cannot heartbeat.
    pub(super) is_new: bool,
    /// When the session expires. `None` if the deadline passed while the member was waiting for a JoinGroup or
    /// SyncGroup response; sending that response sets a new deadline.
    pub(super) session_deadline_ms: Option<u64>,
}

impl Member {
    /// Creates a member from its first JoinGroup request.
    pub(super) fn from_join_request(request: &JoinRequest, protocols: Protocols) -> Member {
        Member {
            group_instance_id: request.group_instance_id.clone(),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            session_timeout_ms: request.session_timeout_ms,
            protocols,
            assignment: Bytes::new(),
            logged_assignment: Bytes::new(),
            awaiting_join: None,
            awaiting_sync: None,
            is_new: true,
            session_deadline_ms: None,
        }
    }

    /// Restores a member from the log, which stores only the selected protocol.
    pub(super) fn from_record(member: &MemberMetadata, protocol: &str) -> Member {
        Member {
            group_instance_id: member.group_instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            session_timeout_ms: member.session_timeout_ms,
            protocols: vec![(protocol.to_owned(), member.subscription.clone())],
            assignment: member.assignment.clone(),
            logged_assignment: member.assignment.clone(),
            awaiting_join: None,
            awaiting_sync: None,
            is_new: false,
            session_deadline_ms: None,
        }
    }

    /// Converts a member of a consumer protocol (KIP-848) group. Returns `None` if the member does not use the classic
    /// protocol.
    pub(super) fn from_consumer_member(metadata: &ConsumerMemberMetadata) -> Option<Member> {
        let classic = metadata.classic.as_ref()?;
        Some(Member {
            group_instance_id: metadata.instance_id.clone(),
            client_id: metadata.client_id.clone(),
            client_host: metadata.client_host.clone(),
            rebalance_timeout_ms: metadata.rebalance_timeout_ms,
            session_timeout_ms: classic.session_timeout_ms,
            protocols: classic.protocols.clone(),
            assignment: Bytes::new(),
            logged_assignment: Bytes::new(),
            awaiting_join: None,
            awaiting_sync: None,
            is_new: false,
            session_deadline_ms: None,
        })
    }

    /// The assignment protocols in order of preference, each with its metadata.
    pub(crate) fn protocols(&self) -> &Protocols {
        &self.protocols
    }

    /// The member's last assignment that was written to `__consumer_offsets`. The member may keep consuming these
    /// partitions until it rejoins.
    pub(crate) fn logged_assignment(&self) -> &Bytes {
        &self.logged_assignment
    }

    /// Whether this member has the same instance ID and `protocol` metadata as the logged member `record`. If not, this
    /// member is from an older generation, and replaying the record replaces it instead of updating it.
    pub(super) fn matches_record(&self, protocol: &str, record: &MemberMetadata) -> bool {
        self.group_instance_id == record.group_instance_id
            && self.protocols.iter().any(|(name, metadata)| name == protocol && *metadata == record.subscription)
    }

    /// Updates the mutable fields from a log record.
    pub(super) fn update(&mut self, record: &MemberMetadata) {
        self.client_id.clone_from(&record.client_id);
        self.client_host.clone_from(&record.client_host);
        self.rebalance_timeout_ms = record.rebalance_timeout_ms;
        self.session_timeout_ms = record.session_timeout_ms;
        self.assignment = record.assignment.clone();
        self.logged_assignment = record.assignment.clone();
    }

    /// The member's metadata for `protocol`; empty if it does not support that protocol.
    pub(crate) fn metadata(&self, protocol: &str) -> Bytes {
        self.protocols
            .iter()
            .find(|(name, _)| name == protocol)
            .map(|(_, metadata)| metadata.clone())
            .unwrap_or_default()
    }

    pub(crate) fn is_static(&self) -> bool {
        self.group_instance_id.is_some()
    }

    pub(crate) fn is_awaiting_join(&self) -> bool {
        self.awaiting_join.is_some()
    }

    pub(crate) fn is_awaiting_sync(&self) -> bool {
        self.awaiting_sync.is_some()
    }

    /// Whether the member is exempt from session expiry because it is waiting for the coordinator. A new member is not
    /// exempt: it may have disconnected unnoticed and would return with another ID.
    pub(super) fn is_exempt_from_expiry(&self) -> bool {
        !self.is_new && (self.is_awaiting_join() || self.is_awaiting_sync())
    }
}

/// Copies the protocols of a JoinGroup request, so that they do not keep the whole request buffer alive. If a protocol
/// name appears twice, the first entry is kept.
pub(super) fn copy_protocols(protocols: &[(String, Bytes)]) -> Protocols {
    let mut names = std::collections::BTreeSet::new();
    protocols
        .iter()
        .filter(|(name, _)| names.insert(name.as_str()))
        .map(|(name, metadata)| (name.clone(), Bytes::copy_from_slice(metadata)))
        .collect()
}
