//! Background refresh of listener certificates and OAuth signing keys (JWKS).

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use state::cluster::Image;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::Logins;
use super::token_keys::TokenKeys;
use crate::partition::Partitions;

/// The interval between checks of the certificate files.
const LOOK_INTERVAL: Duration = Duration::from_secs(10);
/// The shorter delay before the next check after a SIGHUP or a metadata change.
const HURRY: Duration = Duration::from_secs(1);
/// The interval between checks whether the JWKS is due for a refresh.
const KEYS_INTERVAL: Duration = Duration::from_secs(1);

/// Checks for new certificates periodically, on SIGHUP and when `images` changes, and refreshes the JWKS when it is
/// due. Runs until `stop` changes.
pub(crate) async fn renew(
    logins: Arc<Logins>,
    partitions: Arc<Partitions>,
    images: watch::Receiver<Arc<Image>>,
    stop: watch::Receiver<bool>,
) {
    for keys in token_keys(&logins) {
        tokio::spawn(renew_keys(keys, stop.clone()));
    }
    if !logins.certificates.is_empty() {
        renew_certificates(logins, partitions, images, stop).await;
    }
}

async fn renew_certificates(
    logins: Arc<Logins>,
    partitions: Arc<Partitions>,
    mut images: watch::Receiver<Arc<Image>>,
    mut stop: watch::Receiver<bool>,
) {
    // Only a broker with certificates handles SIGHUP. Otherwise the signal terminates the process as usual.
    let mut hangups = signal(SignalKind::hangup()).ok();
    let mut pause = LOOK_INTERVAL;
    loop {
        tokio::select! {
            () = sleep(pause) => pause = LOOK_INTERVAL,
            () = next(&mut hangups) => pause = HURRY,
            // A dynamic config change may name a new store, or the same one again, which is how Kafka is asked to
            // reload. Most metadata changes are unrelated, so ignore them while a check is already pending.
            Ok(()) = images.changed(), if pause != HURRY => pause = HURRY,
            _ = stop.changed() => return,
        }
        let (logins, config) = (Arc::clone(&logins), Arc::clone(&partitions.config()));
        // The panic hook has already reported any panic.
        let _ = spawn_blocking(move || logins.look(&config)).await;
    }
}

async fn next(signals: &mut Option<Signal>) {
    match signals {
        Some(signals) => drop(signals.recv().await),
        None => pending().await,
    }
}

/// Fetches every listener's JWKS, so that the first clients are not rejected for lack of keys. A failed fetch is
/// retried later.
pub(crate) async fn fetch_keys(logins: &Logins) {
    for keys in token_keys(logins) {
        keys.refresh_if_due().await;
    }
}

fn token_keys(logins: &Logins) -> Vec<Arc<TokenKeys>> {
    logins.doors.iter().filter_map(|door| door.accounts.as_ref()?.bearer.clone()).collect()
}

async fn renew_keys(keys: Arc<TokenKeys>, mut stop: watch::Receiver<bool>) {
    loop {
        tokio::select! {
            () = sleep(KEYS_INTERVAL) => keys.refresh_if_due().await,
            _ = stop.changed() => return,
        }
    }
}
