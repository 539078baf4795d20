//! The TLS certificates and SASL credentials that this broker uses to connect to other nodes.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use security::{ClientSecurity, Mechanism, TlsSettings};
use tokio::task::spawn_blocking;
use tracing::warn;

use crate::config::PeerSecurity;
use crate::mutex::lock;
use crate::principal::BROKER;

/// The SASL mechanism used to authenticate with the cluster secret.
const MECHANISM: Mechanism = Mechanism::ScramSha512;
/// The minimum interval between checks for changed files.
const FRESH: Duration = Duration::from_secs(10);

/// Client security settings, loaded at startup and reloaded on demand because certificates are renewed externally.
pub(crate) struct PeerKeys {
    settings: PeerSecurity,
    /// The secret shared by all nodes.
    secret: Option<String>,
    last: Mutex<Last>,
}

struct Last {
    looked: Instant,
    /// The digest of the TLS files; `None` without TLS.
    digest: Option<[u8; 32]>,
    security: Arc<ClientSecurity>,
}

impl PeerKeys {
    /// Loads the certificates and credentials.
    ///
    /// # Errors
    /// A message that names the setting and the remedy.
    pub(crate) fn load(settings: &PeerSecurity, secret: Option<&str>) -> Result<Arc<PeerKeys>, String> {
        let (settings, secret) = (settings.clone(), secret.map(str::to_owned));
        let (digest, security) = (digest(&settings)?, read(&settings, secret.as_deref())?);
        Ok(Arc::new(PeerKeys { settings, secret, last: Mutex::new(Last { looked: Instant::now(), digest, security }) }))
    }

    /// Returns the settings for a new connection. May block on disk I/O to check for renewed certificates.
    pub(crate) fn look(&self) -> Arc<ClientSecurity> {
        let mut last = lock(&self.last);
        if last.digest.is_some() && last.looked.elapsed() >= FRESH {
            last.looked = Instant::now();
            match digest(&self.settings) {
                Ok(found) if found == last.digest => {}
                found => match found.and_then(|found| Ok((found, read(&self.settings, self.secret.as_deref())?))) {
                    Ok((digest, security)) => (last.digest, last.security) = (digest, security),
                    // A renewal may have replaced only some of the files so far.
                    Err(problem) => warn!(
                        "failed to reload the inter-broker TLS certificates; keeping the previous ones: {problem}"
                    ),
                },
            }
        }
        Arc::clone(&last.security)
    }

    /// Runs `look` on a blocking thread.
    pub(super) async fn get(self: &Arc<Self>) -> Arc<ClientSecurity> {
        let keys = Arc::clone(self);
        let looked = spawn_blocking(move || keys.look()).await;
        looked.unwrap_or_else(|_| Arc::clone(&lock(&self.last).security))
    }
}

fn digest(settings: &PeerSecurity) -> Result<Option<[u8; 32]>, String> {
    let has_tls = settings.get("security.protocol").is_some_and(|protocol| protocol.ends_with("SSL"));
    has_tls.then(|| TlsSettings::for_client(&|key| settings.get(key))?.digest()).transpose()
}

fn read(settings: &PeerSecurity, secret: Option<&str>) -> Result<Arc<ClientSecurity>, String> {
    if settings.client.is_empty() {
        return Ok(ClientSecurity::plaintext());
    }
    let logs_in = settings.get("security.protocol").is_some_and(|protocol| protocol.starts_with("SASL"));
    let by_secret = secret.filter(|_| logs_in && settings.get("sasl.mechanism").is_none());
    ClientSecurity::read(&|key| match (key, by_secret) {
        ("sasl.mechanism", Some(_)) => Some(MECHANISM.name().to_owned()),
        ("sasl.username", Some(_)) => Some(BROKER.to_owned()),
        ("sasl.password", Some(secret)) => Some(secret.to_owned()),
        _ => settings.get(key),
    })
}
