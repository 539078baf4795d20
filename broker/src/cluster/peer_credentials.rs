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
const RELOAD_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Client security settings, loaded at startup and reloaded on demand because certificates are renewed externally.
pub(crate) struct PeerCredentials {
    settings: PeerSecurity,
    /// The secret shared by all nodes.
    secret: Option<String>,
    loaded: Mutex<LoadedCredentials>,
}

struct LoadedCredentials {
    checked_at: Instant,
    /// The digest of the TLS files; `None` without TLS.
    digest: Option<[u8; 32]>,
    security: Arc<ClientSecurity>,
}

impl PeerCredentials {
    /// Loads the certificates and credentials.
    ///
    /// # Errors
    /// A message that names the setting and the remedy.
    pub(crate) fn load(settings: &PeerSecurity, secret: Option<&str>) -> Result<Arc<PeerCredentials>, String> {
        let (settings, secret) = (settings.clone(), secret.map(str::to_owned));
        let (digest, security) = (digest(&settings)?, load_client_security(&settings, secret.as_deref())?);
        Ok(Arc::new(PeerCredentials {
            settings,
            secret,
            loaded: Mutex::new(LoadedCredentials { checked_at: Instant::now(), digest, security }),
        }))
    }

    /// Returns the settings for a new connection. May block on disk I/O to check for renewed certificates.
    pub(crate) fn get_blocking(&self) -> Arc<ClientSecurity> {
        let mut loaded = lock(&self.loaded);
        if loaded.digest.is_some() && loaded.checked_at.elapsed() >= RELOAD_CHECK_INTERVAL {
            loaded.checked_at = Instant::now();
            match digest(&self.settings) {
                Ok(new_digest) if new_digest == loaded.digest => {}
                new_digest => match new_digest.and_then(|new_digest| {
                    Ok((new_digest, load_client_security(&self.settings, self.secret.as_deref())?))
                }) {
                    Ok((digest, security)) => (loaded.digest, loaded.security) = (digest, security),
                    // A certificate renewal may have replaced only some of the files so far, so keep the previous
                    // certificates.
                    Err(problem) => warn!(
                        "failed to reload the inter-broker TLS certificates; keeping the previous ones: {problem}"
                    ),
                },
            }
        }
        Arc::clone(&loaded.security)
    }

    /// Runs `get_blocking` on a blocking thread.
    pub(crate) async fn get(self: &Arc<Self>) -> Arc<ClientSecurity> {
        let credentials = Arc::clone(self);
        let result = spawn_blocking(move || credentials.get_blocking()).await;
        result.unwrap_or_else(|_| Arc::clone(&lock(&self.loaded).security))
    }
}

fn digest(settings: &PeerSecurity) -> Result<Option<[u8; 32]>, String> {
    let has_tls = settings.get("security.protocol").is_some_and(|protocol| protocol.ends_with("SSL"));
    has_tls.then(|| TlsSettings::for_client(&|key| settings.get(key))?.digest()).transpose()
}

fn load_client_security(settings: &PeerSecurity, secret: Option<&str>) -> Result<Arc<ClientSecurity>, String> {
    if settings.client_settings.is_empty() {
        return Ok(ClientSecurity::plaintext());
    }
    let uses_sasl = settings.get("security.protocol").is_some_and(|protocol| protocol.starts_with("SASL"));
    let sasl_secret = secret.filter(|_| uses_sasl && settings.get("sasl.mechanism").is_none());
    ClientSecurity::read(&|key| match (key, sasl_secret) {
        ("sasl.mechanism", Some(_)) => Some(MECHANISM.name().to_owned()),
        ("sasl.username", Some(_)) => Some(BROKER.to_owned()),
        ("sasl.password", Some(secret)) => Some(secret.to_owned()),
        _ => settings.get(key),
    })
}
