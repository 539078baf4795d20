//! Validates and applies the acknowledgements of ShareFetch and ShareAcknowledge requests.

use std::collections::BTreeMap;

use config::ShareGroupSettings;
use context::authorization::default_error;
use context::{Context, LeaderEndpoint};
use coordinators::share::{AcknowledgeType, Acknowledgement};
use partition::PartitionKey;
use protocol::ErrorCode;
use share::{PendingSave, ShareSession};
use state::acl::Operation;
use state::cluster::ApiError;
use tokio::time::Instant;
use tracing::debug;

use super::invalid_request;

/// The session epoch that opens a session.
pub(super) const OPEN_EPOCH: i32 = 0;
/// The session epoch that closes a session.
pub(super) const CLOSE_EPOCH: i32 = -1;

/// An acknowledgement batch of either request type.
pub(super) struct WireBatch {
    pub(super) first_offset: i64,
    pub(super) last_offset: i64,
    pub(super) types: Vec<i8>,
}

/// A request's batches by partition. A request may list a partition more than once.
pub(super) type WireBatches = BTreeMap<PartitionKey, Vec<WireBatch>>;

/// Acknowledgements that have been applied or rejected, but may not be durable yet.
pub(super) struct PendingAcknowledgements {
    partitions: Vec<(PartitionKey, Result<PendingSave, ApiError>)>,
    /// The releases of a closed session.
    releases: Vec<PendingSave>,
    deadline: Instant,
}

impl PendingAcknowledgements {
    /// Applies the batches of each partition, all or none.
    pub(super) fn apply(
        context: &Context,
        session: &ShareSession,
        settings: &ShareGroupSettings,
        batches: WireBatches,
        is_renewal: bool,
    ) -> PendingAcknowledgements {
        let apply = |key: PartitionKey, batches: &[WireBatch]| {
            context.check_topic(Operation::Read, "", key.0).map_err(default_error)?;
            let acknowledgements = parse(batches)?;
            if acknowledgements.iter().any(|acknowledgement| acknowledgement.kind == AcknowledgeType::Renew) {
                check_renewal(settings, is_renewal)?;
            }
            context.broker.share_partitions().acknowledge(
                &session.key(key),
                session.member_id(),
                &acknowledgements,
                settings,
            )
        };
        let partitions = batches.into_iter().map(|(key, batches)| {
            let log = |error: &ApiError| debug!(group = session.group_id(), %error, "share acknowledgement rejected");
            (key, apply(key, &batches).inspect_err(log))
        });
        let deadline = Instant::now() + context.broker.config().share.write_timeout;
        PendingAcknowledgements { partitions: partitions.collect(), releases: Vec::new(), deadline }
    }

    /// Ends the session, and releases the records that the member did not acknowledge.
    pub(super) fn close(&mut self, session: &ShareSession) {
        self.releases = session.release_records();
    }

    /// The saves of the partitions whose acknowledgements were applied.
    pub(super) fn saves(&self) -> impl Iterator<Item = &PendingSave> {
        self.partitions.iter().flat_map(|(_, applied)| applied)
    }

    /// Waits until the changes are durable, and returns each partition's result.
    pub(super) async fn results(self) -> Vec<(PartitionKey, Result<(), ApiError>)> {
        let time_left = || self.deadline.saturating_duration_since(Instant::now());
        let mut results = Vec::with_capacity(self.partitions.len());
        for (key, applied) in self.partitions {
            results.push((key, async { applied?.wait(time_left()).await }.await));
        }
        for release in self.releases {
            // An unsaved release only loses a delivery count.
            let _ = release.wait(time_left()).await;
        }
        results
    }
}

fn check_renewal(settings: &ShareGroupSettings, is_renewal: bool) -> Result<(), ApiError> {
    if !is_renewal {
        return Err(invalid_request("A request that renews locks must set IsRenewAck."));
    }
    let message = "The group does not allow renewing locks. Set share.renew.acknowledge.enable=true.";
    if settings.allows_renewal { Ok(()) } else { Err(ApiError::new(ErrorCode::INVALID_RECORD_STATE, message)) }
}

/// Converts batches to ranges with one verdict each.
fn parse(batches: &[WireBatch]) -> Result<Vec<Acknowledgement>, ApiError> {
    let mut parsed: Vec<Acknowledgement> = Vec::new();
    for WireBatch { first_offset, last_offset, types } in batches {
        let min_offset = parsed.last().map_or(0, |previous| previous.offsets.end);
        if *first_offset < min_offset || !(*first_offset..i64::MAX).contains(last_offset) {
            return Err(invalid_request("The offsets of acknowledgement batches must ascend and not overlap."));
        }
        let records = last_offset - first_offset + 1;
        let records_per_type = match types.len() {
            1 => records,
            count if i64::try_from(count) == Ok(records) => 1,
            _ => return Err(invalid_request("An acknowledgement batch needs one type, or one for each offset.")),
        };
        let mut start = *first_offset;
        for code in types {
            let kind = usize::try_from(*code).ok().and_then(|code| AcknowledgeType::ALL.get(code));
            let kind = *kind.ok_or_else(|| invalid_request(format!("Unknown acknowledgement type {code}.")))?;
            let end = start + records_per_type;
            match parsed.last_mut() {
                Some(last) if last.kind == kind && last.offsets.end == start => last.offsets.end = end,
                _ => parsed.push(Acknowledgement { offsets: start..end, kind }),
            }
            start = end;
        }
    }
    Ok(parsed)
}

/// Returns a partition's leader if one of `errors` says that it is another broker, which saves a metadata request.
pub(super) fn moved_leader(
    context: &Context,
    (topic_id, index): PartitionKey,
    errors: &[ErrorCode],
) -> Option<LeaderEndpoint> {
    if !errors.contains(&ErrorCode::NOT_LEADER_OR_FOLLOWER) {
        return None;
    }
    context.remote_leader(context.broker.image().topic_by_id(topic_id)?, index)
}
