//! The certificates of listeners: read at the start, and again when they change.
//!
//! Who renews them writes one file after the other, or, as Kubernetes does, turns a link to all of them. So contents count
//! and not times, and others are in force when they fit together and were the same twice. Connections that are open keep
//! what they began with.

use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use security::{ServerTls, TlsSettings};
use tracing::{info, warn};

use crate::clock::wall_ms;
use crate::config::Listener;
use crate::mutex::lock;

/// Whoever has to renew a certificate hears of it so long before, seconds.
const WARNING_SECONDS: i64 = 7 * 24 * 3600;

/// Those of one listener.
pub(crate) struct Certificates {
    listener: String,
    settings: ArcSwap<TlsSettings>,
    in_force: ArcSwap<ServerTls>,
    last: Mutex<Last>,
}

/// What was found when somebody looked last.
#[derive(Default)]
struct Last {
    found: Found,
    /// Whether it was there twice, and what follows from it was done.
    is_done: bool,
    /// Whether it was said that one expires soon.
    is_expiry_told: bool,
}

#[derive(Default, PartialEq, Eq)]
enum Found {
    /// What is in force.
    #[default]
    Same,
    /// Others, by their digest.
    Others([u8; 32]),
    /// Why they are none.
    Wrong(String),
}

impl Certificates {
    /// Reads them.
    ///
    /// # Errors
    /// A sentence with the key and the cure.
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

    /// For a new connection.
    pub(crate) fn tls(&self) -> Arc<ServerTls> {
        self.in_force.load_full()
    }

    /// Whose they are.
    pub(crate) fn listener(&self) -> &str {
        &self.listener
    }

    /// Takes what others are named, if somebody did so while the broker runs. Waits for the disk.
    pub(crate) fn follow(&self, settings: &TlsSettings) {
        if *settings == **self.settings.load() {
            return;
        }
        self.settings.store(Arc::new(settings.clone()));
        if let Err(problem) = self.take() {
            warn!("listener {}: failed to reload certificates; keeping the current ones: {problem}", self.listener);
        }
    }

    /// Takes others when they were there the last time, too. Waits for the disk.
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
        tls.may_replace(&self.in_force.load())?;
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

    /// Clients check the name by which they come.
    fn doubt_names(&self, listener: &Listener) {
        let Some((host, _)) = &listener.advertised else { return };
        let tls = self.in_force.load();
        if tls.certificates().iter().any(|certificate| certificate.fits(host)) {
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

    use security::Authority;

    use super::*;

    #[test]
    fn what_is_half_written_or_seen_once_is_not_taken() {
        let dir = tempfile::tempdir().unwrap();
        let (certificate, key) = (dir.path().join("tls.crt"), dir.path().join("tls.key"));
        let authority = Authority::create("Tests", 30).unwrap();
        let issue = || authority.issue("broker", &["localhost".to_owned()], 30).unwrap();
        let old = issue();
        fs::write(&certificate, &old.certificate_pem).unwrap();
        fs::write(&key, old.key_pem.reveal()).unwrap();
        let settings = TlsSettings::of_server(&|name| match name {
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
            TlsSettings::of_server(&|name| (name == "ssl.keystore.location").then(|| elsewhere.display().to_string()));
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
