//! Briefly delays transaction commits, so that a restore point can be taken between them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use coordinators::transaction::{ListRequest, TransactionRequest, TransactionResponse, TransactionState};
use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use tokio::sync::{RwLockReadGuard, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::transaction::TransactionCoordinators;
use crate::expect_response;

/// The longest pause. It normally lasts for a few flushes.
const PAUSE_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// While this is valid, every transaction that this broker has committed has all its markers, and no other commits.
pub struct CommitPause {
    deadline: Instant,
    _resume_on_drop: oneshot::Sender<()>,
}

impl CommitPause {
    pub fn is_valid(&self) -> bool {
        Instant::now() < self.deadline
    }
}

impl TransactionCoordinators {
    /// Waits until commits are not paused. The caller must hold the guard until its commit has been submitted.
    pub async fn commit_permit(&self) -> RwLockReadGuard<'_, ()> {
        self.commit_gate.read().await
    }

    /// Waits for the commits in progress without pausing others. If one is stuck, a pause would be in vain.
    ///
    /// # Errors
    /// `REQUEST_TIMED_OUT`, or a coordinator's error.
    pub async fn await_commits(&self) -> Result<(), ErrorCode> {
        let wait = async {
            let mut committing = self.committing().await?;
            while !committing.is_empty() {
                sleep(POLL_INTERVAL).await;
                committing = &committing & &self.committing().await?;
            }
            Ok(())
        };
        timeout(PAUSE_MAX, wait).await.unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT))
    }

    /// Delays new commits and waits for those in progress.
    ///
    /// # Errors
    /// As [`TransactionCoordinators::await_commits`].
    pub fn pause_commits(&self) -> BoxFuture<'_, Result<CommitPause, ErrorCode>> {
        Box::pin(async move {
            let deadline = Instant::now() + PAUSE_MAX;
            let gate = timeout_at(deadline, Arc::clone(&self.commit_gate).write_owned()).await;
            let (gate, (resume, resumed)) = (gate.map_err(|_| ErrorCode::REQUEST_TIMED_OUT)?, oneshot::channel());
            tokio::spawn(async move {
                let _ = timeout_at(deadline, resumed).await;
                drop(gate);
            });
            self.await_commits().await?;
            Ok(CommitPause { deadline, _resume_on_drop: resume })
        })
    }

    /// The producers whose commit markers are being written.
    async fn committing(&self) -> Result<BTreeSet<i64>, ErrorCode> {
        let list = ListRequest {
            states: vec![TransactionState::PrepareCommit],
            producer_ids: Vec::new(),
            min_duration_ms: -1,
        };
        let mut producer_ids = BTreeSet::new();
        for response in self.coordinators.submit_to_every(|| TransactionRequest::List(list.clone())).await? {
            let listed = expect_response!(response.await, TransactionResponse::List)?;
            producer_ids.extend(listed.iter().map(|transaction| transaction.producer_id));
        }
        Ok(producer_ids)
    }
}
