//! Background refresh of listener certificates and OAuth signing keys (JWKS).

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use partition::Partitions;
use state::cluster::Image;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::Authenticators;
use super::jwks_cache::JwksCache;

/// The interval between checks of the certificate files.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How soon the certificate files are checked after a SIGHUP or a metadata change.
const SHORT_CHECK_DELAY: Duration = Duration::from_secs(1);
/// The interval between checks whether the JWKS is due for a refresh.
const JWKS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Checks for new certificates periodically, on SIGHUP and when the cluster metadata (`images`) changes, and refreshes
/// the JWKS when it is due. Runs until `stop` changes.
pub fn run_refresh(
    authenticators: Arc<Authenticators>,
    partitions: Arc<Partitions>,
    images: watch::Receiver<Arc<Image>>,
    stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        for jwks in jwks_caches(&authenticators) {
            tokio::spawn(refresh_jwks(jwks, stop.clone()));
        }
        if !authenticators.certificates.is_empty() {
            refresh_certificates(authenticators, partitions, images, stop).await;
        }
    })
}

async fn refresh_certificates(
    authenticators: Arc<Authenticators>,
    partitions: Arc<Partitions>,
    mut images: watch::Receiver<Arc<Image>>,
    mut stop: watch::Receiver<bool>,
) {
    // This function runs only on a broker with certificates. On other brokers no handler is installed, so SIGHUP
    // terminates the process as usual.
    let mut hangups = signal(SignalKind::hangup()).ok();
    let mut delay = CHECK_INTERVAL;
    loop {
        tokio::select! {
            () = sleep(delay) => delay = CHECK_INTERVAL,
            () = next_signal(&mut hangups) => delay = SHORT_CHECK_DELAY,
            // A dynamic config change may name a new key store, or set the same path again, which is Kafka's way to
            // request a reload. Most metadata changes are unrelated, so ignore them while a check is already pending.
            Ok(()) = images.changed(), if delay != SHORT_CHECK_DELAY => delay = SHORT_CHECK_DELAY,
            _ = stop.changed() => return,
        }
        let (authenticators, config) = (Arc::clone(&authenticators), Arc::clone(&partitions.config()));
        // The panic hook has already reported any panic.
        let _ = spawn_blocking(move || authenticators.reload_certificates(&config)).await;
    }
}

async fn next_signal(signals: &mut Option<Signal>) {
    match signals {
        Some(signals) => drop(signals.recv().await),
        None => pending().await,
    }
}

/// Fetches every listener's JWKS, so that the first clients are not rejected for lack of keys. A failed fetch is
/// retried later.
pub fn fetch_jwks(authenticators: &Authenticators) -> BoxFuture<'_, ()> {
    Box::pin(async move {
        for jwks in jwks_caches(authenticators) {
            jwks.refresh_if_due().await;
        }
    })
}

fn jwks_caches(authenticators: &Authenticators) -> Vec<Arc<JwksCache>> {
    authenticators
        .kafka_listeners
        .iter()
        .filter_map(|authenticator| authenticator.accounts.as_ref()?.bearer.clone())
        .collect()
}

pub(super) async fn refresh_jwks(jwks: Arc<JwksCache>, mut stop: watch::Receiver<bool>) {
    loop {
        tokio::select! {
            () = sleep(JWKS_CHECK_INTERVAL) => jwks.refresh_if_due().await,
            _ = stop.changed() => return,
        }
    }
}
