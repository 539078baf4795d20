//! Refreshes the keys that verify OAuth tokens: periodically, and when a token is signed with an unknown key.

use std::sync::Arc;
use std::time::Duration;

use foundation::clock::wall_ms;
use security::{BearerSettings, BearerVerifier};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::warn;

use super::crypto_pool::run_limited;

/// The minimum interval between refreshes caused by a token with an unknown key, because any client can send such a
/// token.
const ON_DEMAND_INTERVAL: Duration = Duration::from_secs(1);
/// How long an authentication waits for a refresh. The whole authentication times out after 10 s.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// The keys with which one listener verifies OAuth token signatures.
pub(super) struct JwksCache {
    pub(super) verifier: BearerVerifier,
    /// Locked during a refresh, so that an older key set cannot replace a newer one.
    last_refresh: Mutex<LastRefresh>,
}

#[derive(Default)]
struct LastRefresh {
    started: Option<Instant>,
    /// The error that was logged, if the refresh failed.
    error: Option<String>,
}

impl JwksCache {
    pub(super) fn new(settings: BearerSettings) -> Arc<JwksCache> {
        Arc::new(JwksCache { verifier: BearerVerifier::new(settings), last_refresh: Mutex::default() })
    }

    pub(super) async fn refresh_if_due(self: &Arc<Self>) {
        let mut last_refresh = self.last_refresh.lock().await;
        if self.verifier.needs_refresh(wall_ms()) {
            self.refresh(&mut last_refresh).await;
        }
    }

    /// If `token` may be signed with a key that is not cached yet, triggers a refresh of the key set and waits for it,
    /// for at most `MAX_WAIT`. A refresh that started before this call does not count.
    pub(super) async fn await_signing_key(self: &Arc<Self>, token: &str) {
        let (called_at, jwks, token) = (Instant::now(), Arc::clone(self), token.to_owned());
        if !run_limited(async move { jwks.verifier.may_need_new_key(&token, wall_ms()) }).await.unwrap_or(false) {
            return;
        }
        let jwks = Arc::clone(self);
        // Use a separate task, so that the lock is held until the refresh ends even if the authentication is
        // cancelled.
        let refreshed = tokio::spawn(async move {
            let mut last_refresh = jwks.last_refresh.lock().await;
            match last_refresh.started {
                Some(started) if started > called_at => return,
                Some(started) => sleep_until(started + ON_DEMAND_INTERVAL).await,
                None => {}
            }
            jwks.refresh(&mut last_refresh).await;
        });
        // On timeout, carry on with the old keys. The token is then rejected, and the reason is logged.
        let _ = timeout(MAX_WAIT, refreshed).await;
    }

    async fn refresh(self: &Arc<Self>, last_refresh: &mut LastRefresh) {
        last_refresh.started = Some(Instant::now());
        let jwks = Arc::clone(self);
        // A panic in the refresh task is ignored here, because the panic hook has already reported it.
        let problem = spawn_blocking(move || jwks.verifier.refresh(wall_ms())).await.unwrap_or(Ok(())).err();
        if let Some(problem) = problem.as_ref().filter(|problem| last_refresh.error.as_ref() != Some(problem)) {
            warn!("failed to refresh the JWKS: {problem}");
        }
        last_refresh.error = problem;
    }
}
