//! What one broker asks of another for a mirror.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::mirror::{Action, MirrorStatus};
use cluster::LatencyClass;
use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use protocol::messages::mirror::MirrorRequest;
use serde::{Deserialize, Serialize};
use state::cluster::ApiError;

use super::Mirrors;
use super::group_commits::{GroupOffsets, GroupOutcome};
use super::status::LeaderStatus;

#[derive(Serialize, Deserialize)]
pub(super) enum Step {
    /// Runs an action that the sender has authorized.
    Act(Action),
    /// Describes the partitions of this mirror that the broker leads.
    Status(String),
    /// Commits offsets for groups that the broker coordinates.
    Commit(Vec<GroupOffsets>),
}

/// Each step fills one field.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct StepResult {
    pub(super) mirrors: Vec<MirrorStatus>,
    pub(super) partitions: Vec<LeaderStatus>,
    pub(super) groups: Vec<GroupOutcome>,
}

impl Mirrors {
    /// Runs a step that another broker has sent.
    pub fn run_encoded_step<'a>(&'a self, body: &'a [u8]) -> BoxFuture<'a, Result<Bytes, ApiError>> {
        Box::pin(async move {
            let result = match serde_json::from_slice(body).map_err(invalid)? {
                Step::Act(action) => StepResult { mirrors: self.act_here(action).await?, ..StepResult::default() },
                step => self.run_step(step).await,
            };
            Ok(serde_json::to_vec(&result).unwrap_or_default().into())
        })
    }

    /// Runs a step that asks no other broker.
    async fn run_step(&self, step: Step) -> StepResult {
        match step {
            Step::Status(name) => StepResult { partitions: self.leader_statuses(&name), ..StepResult::default() },
            Step::Commit(groups) => {
                StepResult { groups: Box::pin(self.commit_groups(groups)).await, ..StepResult::default() }
            }
            Step::Act(_) => StepResult::default(),
        }
    }

    /// Has a broker run a step within `limit`. An action must be for another broker.
    pub(super) async fn ask(&self, broker_id: i32, step: Step, limit: Duration) -> Result<StepResult, ApiError> {
        let unavailable = |reason: &str| {
            ApiError::new(ErrorCode::REQUEST_TIMED_OUT, format!("Broker {broker_id} did not respond: {reason}."))
        };
        let ask = async {
            if broker_id == self.cluster.node_id() {
                return Ok(self.run_step(step).await);
            }
            let request = MirrorRequest { is_step: true, body: serde_json::to_vec(&step).unwrap_or_default().into() };
            let (image, peers) = (self.cluster.image(), self.cluster.peers());
            // Responses arrive in order, and an action may take minutes.
            let connection = match step {
                Step::Act(_) => peers.connect(&image, broker_id).await.map(Arc::new),
                Step::Status(_) => peers.shared(&image, broker_id, LatencyClass::Immediate).await,
                Step::Commit(_) => peers.shared(&image, broker_id, LatencyClass::AwaitsCommit).await,
            };
            let response = async { connection?.send_long_poll(&request, 0, limit).await };
            let response = response.await.map_err(|error| unavailable(&error.to_string()))?;
            match response.error_code {
                ErrorCode::NONE => serde_json::from_slice(&response.result).map_err(invalid),
                code => Err(ApiError::new(code, response.error_message.unwrap_or_default())),
            }
        };
        tokio::time::timeout(limit, Box::pin(ask)).await.map_err(|_| unavailable("the request timed out"))?
    }
}

fn invalid(error: serde_json::Error) -> ApiError {
    ApiError::new(ErrorCode::INVALID_REQUEST, error.to_string())
}
