//! openraft's messages, over connections.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::connections::{Connections, Target};
use super::message::{Reply, Request};
use crate::network::{Exchange, PeerReply, PeerRequest, Transport};
use crate::types::{Member, RaftId};

/// A large command over a slow network may take so long.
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
        let answer = self.0.call_with(Target::Member(member), request, file, patience);
        Box::pin(async move {
            match answer.await?.reply {
                Reply::AppendEntries(response) => Ok(PeerReply::AppendEntries(Ok(response))),
                Reply::Vote(response) => Ok(PeerReply::Vote(Ok(response))),
                Reply::Snapshot(response) => Ok(PeerReply::Snapshot(Ok(response))),
                Reply::Refused(reason) => Ok(PeerReply::Refused(reason)),
                _ => Err(io::Error::other("the reply is not one to this request")),
            }
        })
    }

    fn flush_allowance(&self, member: &Member) -> Duration {
        self.0.witness.flush_allowance(&member.directory_id)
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
