//! What a login rests on and others renew: certificates in files, keys of those who sign tokens.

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

/// Between two looks at certificates.
const LOOK_INTERVAL: Duration = Duration::from_secs(10);
/// The same when somebody says that there are others.
const HURRY: Duration = Duration::from_secs(1);
/// Between two looks whether the keys of tokens are fresh.
const KEYS_INTERVAL: Duration = Duration::from_secs(1);

/// Looks for other certificates, now and then, at each SIGHUP and when `images` of the metadata change, and for other keys when
/// that is due. Runs until `stop` changes.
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
    // Without certificates the signal ends the process, as it always does.
    let mut hangups = signal(SignalKind::hangup()).ok();
    let mut pause = LOOK_INTERVAL;
    loop {
        tokio::select! {
            () = sleep(pause) => pause = LOOK_INTERVAL,
            () = next(&mut hangups) => pause = HURRY,
            // Somebody may have named another store, or the same again, which is how Kafka is told to read it. Most changes
            // are about something else, so they are waited for now and then.
            Ok(()) = images.changed(), if pause != HURRY => pause = HURRY,
            _ = stop.changed() => return,
        }
        let (logins, config) = (Arc::clone(&logins), Arc::clone(&partitions.config()));
        // A panic in it was reported by the panic hook already.
        let _ = spawn_blocking(move || logins.look(&config)).await;
    }
}

async fn next(signals: &mut Option<Signal>) {
    match signals {
        Some(signals) => drop(signals.recv().await),
        None => pending().await,
    }
}

/// Asks for the keys of all who sign tokens, so that the first clients are not refused for want of them. Whoever does not
/// answer is asked again.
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
