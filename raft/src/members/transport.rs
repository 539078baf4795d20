//! Carries openraft's messages over the connection pool.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::connections::{Connections, Target};
use super::message::{Reply, Request};
use crate::network::{Exchange, PeerReply, PeerRequest, Transport};
use crate::types::{Member, RaftId};

/// The AppendEntries timeout, long enough for a large command on a slow network.
const BATCH_PATIENCE: Duration = Duration::from_secs(60);
const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(600);

pub(super) struct Tcp(pub(super) Arc<Connections>);

impl Transport for Tcp {
    fn exchange(&self, _: RaftId, member: Member, request: PeerRequest) -> Exchange {
        let (request, file, patience) = match request {
            PeerRequest::AppendEntries(request) => (Request::AppendEntries(request), None, BATCH_PATIENCE),
            PeerRequest::Vote(request) => (Request::Vote(request), None, self.0.request_timeout),
            PeerRequest::Snapshot { vote, meta, file } => {
                (Request::Snapshot { vote, meta }, Some(file.path), SNAPSHOT_PATIENCE)
            }
        };
        let open_vote = matches!(request, Request::Vote(_)).then(|| Arc::clone(&self.0.open_votes).try_read_owned());
        let answer = self.0.call_with(Target::Member(member), request, file, patience);
        Box::pin(async move {
            let _open_vote = open_vote;
            match answer.await?.reply {
                Reply::AppendEntries(response) => Ok(PeerReply::AppendEntries(Ok(response))),
                Reply::Vote(response) => Ok(PeerReply::Vote(Ok(response))),
                Reply::Snapshot(response) => Ok(PeerReply::Snapshot(Ok(response))),
                Reply::Refused(reason) => Ok(PeerReply::Refused(reason)),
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
            PeerReply::AppendEntries(Err(error)) | PeerReply::Vote(Err(error)) => Reply::Refused(error.to_string()),
            PeerReply::Snapshot(Err(fatal)) => Reply::Refused(fatal.to_string()),
            PeerReply::Refused(reason) => Reply::Refused(reason),
        }
    }
}
