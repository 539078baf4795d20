//! Loads listener certificates at startup and reloads them when they change.
//!
//! A renewal writes the files one after another or, as in Kubernetes, swaps a symlink to all of them. Changes are
//! therefore detected by content rather than modification time, and applied only once the files are consistent and
//! unchanged between two checks. Open connections are not affected.

use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use security::{ServerTls, TlsSettings};
use tracing::{info, warn};

use crate::clock::wall_ms;
use crate::config::Listener;
use crate::mutex::lock;

/// How long before a certificate expires a warning is logged, in seconds.
const WARNING_SECONDS: i64 = 7 * 24 * 3600;

/// The certificates of one listener.
pub(crate) struct Certificates {
    listener: String,
    settings: ArcSwap<TlsSettings>,
    in_force: ArcSwap<ServerTls>,
    last: Mutex<Last>,
}

/// The result of the previous check.
#[derive(Default)]
struct Last {
    found: Found,
    /// Whether the same result was seen twice and has been acted on.
    is_done: bool,
    /// Whether the expiry warning has been logged.
    is_expiry_told: bool,
}

#[derive(Default, PartialEq, Eq)]
enum Found {
    /// The files match the certificates in use.
    #[default]
    Same,
    /// The files have changed, and have this digest.
    Others([u8; 32]),
    /// The files cannot be read, for this reason.
    Wrong(String),
}

impl Certificates {
    /// Loads the listener's certificates.
    ///
    /// # Errors
    /// A message that names the setting and the remedy.
    pub(crate) fn load(listener: &Listener, settings: TlsSettings) -> Result<Arc<Certificates>, String> {
        let name = &listener.name;
        let tls = ServerTls::load(&settings).map_err(|problem| format!("listener {name}: {problem}"))?;
        tls.warnings().iter().for_each(|warning| warn!("listener {name}: {warning}"));
        let certificates = Certificates {
            listener: name.clone(),
            settings: ArcSwap::from_pointee(settings),
            in_force: ArcSwap::from_pointee(tls),
            last: Mutex::default(),
        };
        certificates.doubt_names(listener);
        certificates.tell_expiry(&mut lock(&certificates.last));
        Ok(Arc::new(certificates))
    }

    /// Returns the current TLS configuration, for a new connection.
    pub(crate) fn tls(&self) -> Arc<ServerTls> {
        self.in_force.load_full()
    }

    /// Returns the listener's name.
    pub(crate) fn listener(&self) -> &str {
        &self.listener
    }

    /// Reloads the certificates if the TLS settings were changed dynamically. Blocks on disk I/O.
    pub(crate) fn follow(&self, settings: &TlsSettings) {
        if *settings == **self.settings.load() {
            return;
        }
        self.settings.store(Arc::new(settings.clone()));
        if let Err(problem) = self.take() {
            warn!("listener {}: failed to reload certificates; keeping the current ones: {problem}", self.listener);
        }
    }

    /// Checks the files, and reloads them if they have changed and are the same as in the previous check. Blocks on
    /// disk I/O.
    pub(crate) fn look(&self) {
        let mut last = lock(&self.last);
        let found = match self.settings.load().digest() {
            Ok(digest) if digest == self.in_force.load().digest() => Found::Same,
            Ok(digest) => Found::Others(digest),
            Err(problem) => Found::Wrong(problem),
        };
        if last.found != found {
            (last.found, last.is_done) = (found, false);
        } else if !std::mem::replace(&mut last.is_done, true) {
            let taken = match &last.found {
                Found::Same => Ok(()),
                Found::Others(_) => self.take(),
                Found::Wrong(problem) => Err(problem.clone()),
            };
            match taken {
                Ok(()) => last.is_expiry_told &= last.found == Found::Same,
                Err(problem) => warn!(
                    "listener {}: failed to reload certificates; keeping the current ones: {problem}",
                    self.listener
                ),
            }
        }
        self.tell_expiry(&mut last);
    }

    fn take(&self) -> Result<(), String> {
        let tls = ServerTls::load(&self.settings.load())?;
        tls.check_replacement(&self.in_force.load())?;
        tls.warnings().iter().for_each(|warning| warn!("listener {}: {warning}", self.listener));
        self.in_force.store(Arc::new(tls));
        info!(listener = self.listener, "certificates reloaded; new connections use them");
        Ok(())
    }

    fn tell_expiry(&self, last: &mut Last) {
        let (tls, now) = (self.in_force.load(), wall_ms() / 1000);
        let soon = tls.certificates().iter().find(|certificate| certificate.not_after - now < WARNING_SECONDS);
        let Some(certificate) = soon else { return };
        if std::mem::replace(&mut last.is_expiry_told, true) {
            return;
        }
        let (listener, subject, hours) = (&self.listener, &certificate.subject, (certificate.not_after - now) / 3600);
        if certificate.not_after > now {
            warn!(
                listener,
                subject, hours, "certificate expires soon; replace the file, which is reloaded without a restart"
            );
        } else {
            warn!(
                listener,
                subject,
                "certificate has expired, so clients reject it; replace the file, which is reloaded without a \
                     restart"
            );
        }
    }

    /// Warns if no certificate covers the advertised host, which clients verify.
    fn doubt_names(&self, listener: &Listener) {
        let Some((host, _)) = &listener.advertised else { return };
        let tls = self.in_force.load();
        if tls.certificates().iter().any(|certificate| certificate.matches_host(host)) {
            return;
        }
        let names: Vec<&str> =
            tls.certificates().iter().flat_map(|certificate| &certificate.names).map(String::as_str).collect();
        warn!(
            "listener {}: the advertised host {host} is not in the certificate, which has {}, so clients will reject \
             it; issue a certificate for that host, or set advertised.listeners",
            self.listener,
            if names.is_empty() { "no names".to_owned() } else { names.join(", ") }
        );
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use security::CertificateAuthority;

    use super::*;

    #[test]
    fn what_is_half_written_or_seen_once_is_not_taken() {
        let dir = tempfile::tempdir().unwrap();
        let (certificate, key) = (dir.path().join("tls.crt"), dir.path().join("tls.key"));
        let authority = CertificateAuthority::create("Tests", 30).unwrap();
        let issue = || authority.issue("broker", &["localhost".to_owned()], 30).unwrap();
        let old = issue();
        fs::write(&certificate, &old.certificate_pem).unwrap();
        fs::write(&key, old.key_pem.reveal()).unwrap();
        let settings = TlsSettings::for_server(&|name| match name {
            "ssl.certificate.location" => Some(certificate.display().to_string()),
            "ssl.key.location" => Some(key.display().to_string()),
            _ => None,
        });
        let kept = Certificates::load(&Listener::new("SSL", "localhost", 0), settings.unwrap()).unwrap();
        let in_force = || kept.tls().certificates()[0].fingerprint.clone();
        let before = in_force();

        let new = issue();
        fs::write(&key, new.key_pem.reveal()).unwrap();
        for _ in 0..3 {
            kept.look();
            assert_eq!(in_force(), before, "the key fits no certificate");
        }
        fs::write(&certificate, &new.certificate_pem).unwrap();
        kept.look();
        assert_eq!(in_force(), before, "there may be more to come");
        kept.look();
        assert_ne!(in_force(), before);
        let elsewhere = dir.path().join("server.pem");
        let other = issue();
        fs::write(&elsewhere, format!("{}{}", other.key_pem.reveal(), other.certificate_pem)).unwrap();
        let named =
            TlsSettings::for_server(&|name| (name == "ssl.keystore.location").then(|| elsewhere.display().to_string()));
        let before = in_force();
        kept.follow(&named.unwrap());
        assert_ne!(in_force(), before, "somebody named others");
        fs::remove_file(&elsewhere).unwrap();
        let taken = in_force();
        kept.look();
        kept.look();
        assert_eq!(in_force(), taken);
    }
}
