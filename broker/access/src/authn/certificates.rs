//! Loads listener certificates at startup and reloads them when they change.
//!
//! A renewal writes the files one after another or, as in Kubernetes, swaps a symlink to all of them. Changes are
//! therefore detected by content rather than modification time, and applied only once the files are consistent and
//! unchanged between two checks. Open connections are not affected.

use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use config::Listener;
use foundation::clock::wall_ms;
use foundation::mutex::lock;
use security::{ServerTls, TlsSettings};
use tracing::{info, warn};

/// How long before a certificate expires a warning is logged, in seconds.
const EXPIRY_WARNING_SECONDS: i64 = 7 * 24 * 3600;

/// The certificates of one listener.
pub struct ListenerCertificates {
    listener: String,
    settings: ArcSwap<TlsSettings>,
    current: ArcSwap<ServerTls>,
    last_check: Mutex<LastCheck>,
}

/// The result of the previous check of the certificate files.
#[derive(Default)]
struct LastCheck {
    files: FileState,
    /// Whether two consecutive checks found the same `files` state, and any reload for it has been attempted.
    is_handled: bool,
    /// Whether the expiry warning has been logged.
    is_expiry_logged: bool,
}

#[derive(Default, PartialEq, Eq)]
enum FileState {
    /// The files match the certificates in use.
    #[default]
    Unchanged,
    /// The files have changed, and have this digest.
    Changed([u8; 32]),
    /// The files cannot be read, for this reason.
    Unreadable(String),
}

impl ListenerCertificates {
    /// Loads the listener's certificates.
    ///
    /// # Errors
    /// A message that names the setting and the remedy.
    pub fn load(listener: &Listener, settings: TlsSettings) -> Result<Arc<ListenerCertificates>, String> {
        let name = &listener.name;
        let tls = ServerTls::load(&settings).map_err(|error| format!("listener {name}: {error}"))?;
        tls.warnings().iter().for_each(|warning| warn!("listener {name}: {warning}"));
        let certificates = ListenerCertificates {
            listener: name.clone(),
            settings: ArcSwap::from_pointee(settings),
            current: ArcSwap::from_pointee(tls),
            last_check: Mutex::default(),
        };
        certificates.warn_on_name_mismatch(listener);
        certificates.warn_on_expiry(&mut lock(&certificates.last_check));
        Ok(Arc::new(certificates))
    }

    /// Returns the current TLS configuration, for a new connection.
    pub fn tls(&self) -> Arc<ServerTls> {
        self.current.load_full()
    }

    /// Returns the listener's name.
    pub fn listener(&self) -> &str {
        &self.listener
    }

    /// Reloads the certificates if the TLS settings were changed dynamically. Blocks on disk I/O.
    pub(crate) fn apply_settings(&self, settings: &TlsSettings) {
        if *settings == **self.settings.load() {
            return;
        }
        self.settings.store(Arc::new(settings.clone()));
        if let Err(error) = self.reload() {
            warn!("listener {}: failed to reload certificates; keeping the current ones: {error}", self.listener);
        }
    }

    /// Checks the certificate files, and reloads them if they differ from the certificates in use but have not changed
    /// since the previous check. Blocks on disk I/O.
    pub(crate) fn check_files(&self) {
        let mut last_check = lock(&self.last_check);
        let files = match self.settings.load().digest() {
            Ok(digest) if digest == self.current.load().digest() => FileState::Unchanged,
            Ok(digest) => FileState::Changed(digest),
            Err(error) => FileState::Unreadable(error),
        };
        if last_check.files != files {
            (last_check.files, last_check.is_handled) = (files, false);
        } else if !std::mem::replace(&mut last_check.is_handled, true) {
            let reloaded = match &last_check.files {
                FileState::Unchanged => Ok(()),
                FileState::Changed(_) => self.reload(),
                FileState::Unreadable(error) => Err(error.clone()),
            };
            match reloaded {
                Ok(()) => last_check.is_expiry_logged &= last_check.files == FileState::Unchanged,
                Err(error) => warn!(
                    "listener {}: failed to reload certificates; keeping the current ones: {error}",
                    self.listener
                ),
            }
        }
        self.warn_on_expiry(&mut last_check);
    }

    fn reload(&self) -> Result<(), String> {
        let tls = ServerTls::load(&self.settings.load())?;
        tls.check_replacement(&self.current.load())?;
        tls.warnings().iter().for_each(|warning| warn!("listener {}: {warning}", self.listener));
        self.current.store(Arc::new(tls));
        info!(listener = self.listener, "certificates reloaded; new connections use them");
        Ok(())
    }

    fn warn_on_expiry(&self, last_check: &mut LastCheck) {
        let (tls, now) = (self.current.load(), wall_ms() / 1000);
        let expiring =
            tls.certificates().iter().find(|certificate| certificate.not_after - now < EXPIRY_WARNING_SECONDS);
        let Some(certificate) = expiring else { return };
        if std::mem::replace(&mut last_check.is_expiry_logged, true) {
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
    fn warn_on_name_mismatch(&self, listener: &Listener) {
        let Some((host, _)) = &listener.advertised else { return };
        let tls = self.current.load();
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
    fn certificates_reload_only_when_files_are_consistent_and_stable() {
        let dir = tempfile::tempdir().unwrap();
        let (certificate, key) = (dir.path().join("tls.crt"), dir.path().join("tls.key"));
        let ca = CertificateAuthority::create("Tests", 30).unwrap();
        let issue = || ca.issue("broker", &["localhost".to_owned()], 30).unwrap();
        let old = issue();
        fs::write(&certificate, &old.certificate_pem).unwrap();
        fs::write(&key, old.key_pem.reveal()).unwrap();
        let settings = TlsSettings::for_server(&|name| match name {
            "ssl.certificate.location" => Some(certificate.display().to_string()),
            "ssl.key.location" => Some(key.display().to_string()),
            _ => None,
        });
        let certificates =
            ListenerCertificates::load(&Listener::new("SSL", "localhost", 0), settings.unwrap()).unwrap();
        let current = || certificates.tls().certificates()[0].fingerprint.clone();
        let before = current();

        let new = issue();
        fs::write(&key, new.key_pem.reveal()).unwrap();
        for _ in 0..3 {
            certificates.check_files();
            assert_eq!(current(), before, "the key matches no certificate");
        }
        fs::write(&certificate, &new.certificate_pem).unwrap();
        certificates.check_files();
        assert_eq!(current(), before, "the files may still be changing");
        certificates.check_files();
        assert_ne!(current(), before);
        let other_path = dir.path().join("server.pem");
        let other = issue();
        fs::write(&other_path, format!("{}{}", other.key_pem.reveal(), other.certificate_pem)).unwrap();
        let new_settings = TlsSettings::for_server(&|name| {
            (name == "ssl.keystore.location").then(|| other_path.display().to_string())
        });
        let before = current();
        certificates.apply_settings(&new_settings.unwrap());
        assert_ne!(current(), before, "the keystore location changed");
        fs::remove_file(&other_path).unwrap();
        let reloaded = current();
        certificates.check_files();
        certificates.check_files();
        assert_eq!(current(), reloaded);
    }
}
