//! The TLS certificates and SASL credentials that this broker uses to connect to other nodes.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use client::{ClientError, Connection};
use config::PeerSecurity;
use foundation::mutex::lock;
use foundation::principal::BROKER;
use security::{ClientSecurity, Mechanism, Secret, TlsSettings};
use tokio::task::spawn_blocking;
use tracing::warn;

/// The SASL mechanism used to authenticate with the cluster secret.
const MECHANISM: Mechanism = Mechanism::ScramSha512;
/// The minimum interval between checks for changed files.
const RELOAD_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Client security settings, loaded at startup and reloaded on demand because certificates are renewed externally.
pub struct PeerCredentials {
    settings: PeerSecurity,
    /// See `BrokerConfig::peer_secrets`.
    secrets: Vec<Secret>,
    /// The addresses of the nodes that no longer accept the previous secret.
    rotated: Mutex<HashSet<String>>,
    loaded: Mutex<LoadedCredentials>,
}

struct LoadedCredentials {
    checked_at: Instant,
    /// The digest of the TLS files; `None` without TLS.
    digest: Option<[u8; 32]>,
    /// One for each secret, if the login uses the secret. Otherwise just one.
    security: Vec<Arc<ClientSecurity>>,
}

impl PeerCredentials {
    /// Loads the certificates and credentials.
    ///
    /// # Errors
    /// A message that names the setting and the remedy.
    pub fn load(settings: &PeerSecurity, secrets: Vec<Secret>) -> Result<Arc<PeerCredentials>, String> {
        let settings = settings.clone();
        let (digest, security) = (digest(&settings)?, load_all(&settings, &secrets)?);
        Ok(Arc::new(PeerCredentials {
            settings,
            secrets,
            rotated: Mutex::default(),
            loaded: Mutex::new(LoadedCredentials { checked_at: Instant::now(), digest, security }),
        }))
    }

    /// Returns the settings to try for a new connection, at least one. May block on disk I/O to check for renewed certificates.
    pub fn get_blocking(&self) -> Vec<Arc<ClientSecurity>> {
        let mut loaded = lock(&self.loaded);
        if loaded.digest.is_some() && loaded.checked_at.elapsed() >= RELOAD_CHECK_INTERVAL {
            loaded.checked_at = Instant::now();
            match digest(&self.settings) {
                Ok(new_digest) if new_digest == loaded.digest => {}
                new_digest => {
                    match new_digest.and_then(|new_digest| Ok((new_digest, load_all(&self.settings, &self.secrets)?))) {
                        Ok((digest, security)) => (loaded.digest, loaded.security) = (digest, security),
                        // A certificate renewal may have replaced only some of the files so far, so keep the previous
                        // certificates.
                        Err(problem) => warn!(
                            "failed to reload the inter-broker TLS certificates; keeping the previous ones: {problem}"
                        ),
                    }
                }
            }
        }
        loaded.security.clone()
    }

    /// Connects to another node, with whichever secret it accepts.
    ///
    /// # Errors
    /// As [`Connection::connect_as`].
    pub async fn connect(self: &Arc<Self>, address: &str, client_id: &str) -> Result<Connection, ClientError> {
        let credentials = Arc::clone(self);
        let reloaded = spawn_blocking(move || credentials.get_blocking()).await;
        let mut choices = reloaded.unwrap_or_else(|_| lock(&self.loaded).security.clone());
        // A failed login is logged and delayed, so begin with the secret that worked last time.
        let was_rotated = lock(&self.rotated).contains(address);
        if was_rotated {
            choices.reverse();
        }
        match (Connection::connect_as(address, client_id, &choices[0]).await, choices.get(1)) {
            (Err(ClientError::Login { .. }), Some(other)) => {
                let connection = Connection::connect_as(address, client_id, other).await?;
                let mut rotated = lock(&self.rotated);
                _ = if was_rotated { rotated.remove(address) } else { rotated.insert(address.to_owned()) };
                Ok(connection)
            }
            (connected, _) => connected,
        }
    }
}

fn digest(settings: &PeerSecurity) -> Result<Option<[u8; 32]>, String> {
    let has_tls = settings.get("security.protocol").is_some_and(|protocol| protocol.ends_with("SSL"));
    has_tls.then(|| TlsSettings::for_client(&|key| settings.get(key))?.digest()).transpose()
}

/// Never returns an empty list.
fn load_all(settings: &PeerSecurity, secrets: &[Secret]) -> Result<Vec<Arc<ClientSecurity>>, String> {
    let uses_sasl = settings.get("security.protocol").is_some_and(|protocol| protocol.starts_with("SASL"));
    if secrets.is_empty() || !uses_sasl || settings.get("sasl.mechanism").is_some() {
        return Ok(vec![load_client_security(settings, None)?]);
    }
    secrets.iter().map(|secret| load_client_security(settings, Some(secret.reveal()))).collect()
}

fn load_client_security(settings: &PeerSecurity, sasl_secret: Option<&str>) -> Result<Arc<ClientSecurity>, String> {
    if settings.client_settings.is_empty() {
        return Ok(ClientSecurity::plaintext());
    }
    ClientSecurity::read(&|key| match (key, sasl_secret) {
        ("sasl.mechanism", Some(_)) => Some(MECHANISM.name().to_owned()),
        ("sasl.username", Some(_)) => Some(BROKER.to_owned()),
        ("sasl.password", Some(secret)) => Some(secret.to_owned()),
        _ => settings.get(key),
    })
}
