//! Carries openraft's messages over the connection pool.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::connection_pool::{CallTarget, ConnectionPool};
use super::message::{Reply, Request};
use crate::network::{PeerReply, PeerRequest, PendingReply, Transport};
use crate::types::{Member, RaftId};

/// The AppendEntries timeout, long enough for a large command on a slow network.
const APPEND_ENTRIES_TIMEOUT: Duration = Duration::from_secs(60);
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) struct TcpTransport(pub(crate) Arc<ConnectionPool>);

impl Transport for TcpTransport {
    fn exchange(&self, _: RaftId, member: Member, request: PeerRequest) -> PendingReply {
        let (request, file, timeout) = match request {
            PeerRequest::AppendEntries(request) => (Request::AppendEntries(request), None, APPEND_ENTRIES_TIMEOUT),
            PeerRequest::Vote(request) => (Request::Vote(request), None, self.0.request_timeout),
            PeerRequest::Snapshot { vote, meta, file } => {
                (Request::Snapshot { vote, meta }, Some(file.path), SNAPSHOT_TIMEOUT)
            }
        };
        let vote_guard =
            matches!(request, Request::Vote(_)).then(|| Arc::clone(&self.0.votes_in_flight).try_read_owned());
        let call = self.0.call_with_file(CallTarget::Member(member), request, file, timeout);
        Box::pin(async move {
            let _vote_guard = vote_guard;
            match call.await?.reply {
                Reply::AppendEntries(response) => Ok(PeerReply::AppendEntries(Ok(response))),
                Reply::Vote(response) => Ok(PeerReply::Vote(Ok(response))),
                Reply::Snapshot(response) => Ok(PeerReply::Snapshot(Ok(response))),
                Reply::Rejected(reason) => Ok(PeerReply::Rejected(reason)),
                _ => Err(io::Error::other("unexpected response type")),
            }
        })
    }
}

impl From<PeerReply> for Reply {
    fn from(reply: PeerReply) -> Reply {
        match reply {
            PeerReply::AppendEntries(Ok(response)) => Reply::AppendEntries(response),
            PeerReply::Vote(Ok(response)) => Reply::Vote(response),
            PeerReply::Snapshot(Ok(response)) => Reply::Snapshot(response),
            PeerReply::AppendEntries(Err(error)) | PeerReply::Vote(Err(error)) => Reply::Rejected(error.to_string()),
            PeerReply::Snapshot(Err(fatal)) => Reply::Rejected(fatal.to_string()),
            PeerReply::Rejected(reason) => Reply::Rejected(reason),
        }
    }
}
