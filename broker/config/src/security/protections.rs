//! The protections that a node must not lose because a setting was forgotten, and the setting that gives one up.

use super::resolver::SecurityResolver;
use crate::resolved::broker_config::BrokerConfig;
use crate::sources::roles::Roles;

pub(crate) const DISABLED_KEY: &str = "ottla.disabled.protections";
/// In the order of [`Protection::ALL`].
pub(crate) const PROTECTION_NAMES: &[&str] = &["authentication", "acls", "tls", "backup", "backup.encryption"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    Authentication,
    Acls,
    Tls,
    Backup,
    BackupEncryption,
}

impl Protection {
    pub const ALL: [Protection; 5] = [
        Protection::Authentication,
        Protection::Acls,
        Protection::Tls,
        Protection::Backup,
        Protection::BackupEncryption,
    ];

    pub fn name(self) -> &'static str {
        PROTECTION_NAMES[self as usize]
    }

    /// What its absence means, and the settings that provide it.
    fn describe_absence(self) -> (&'static str, &'static str) {
        match self {
            Protection::Authentication => ("clients would not have to log in", "OTTLA_USERS or listeners"),
            Protection::Acls => ("ACLs would not be enforced", "OTTLA_USERS or authorizer.class.name"),
            Protection::Tls => ("no client would use TLS", "OTTLA_USERS or listeners"),
            Protection::Backup => ("the backup would end", "ottla.bucket"),
            Protection::BackupEncryption => ("the backup would be in clear text", "ottla.bucket.encryption.key.file"),
        }
    }
}

impl BrokerConfig {
    pub fn has_protection(&self, protection: Protection) -> bool {
        let resolver = SecurityResolver { layers: &self.layers, certificates: None };
        match protection {
            Protection::Authentication => {
                self.listeners.iter().any(|listener| resolver.authenticates_clients(listener))
            }
            Protection::Acls => self.authorizer.is_some(),
            Protection::Tls => self.listeners.iter().any(|listener| listener.security.tls.is_some()),
            Protection::Backup => self.backup.bucket.is_some(),
            Protection::BackupEncryption => self.backup.encryption_key_file.is_some(),
        }
    }

    fn has_disabled(&self, protection: Protection) -> bool {
        self.layers.list(DISABLED_KEY).iter().any(|name| name == protection.name())
    }

    /// Returns the protections that the next start must have too, given those that this one must have.
    ///
    /// # Errors
    /// A message with both remedies, if one of `earlier` is neither configured nor disabled.
    pub fn continue_protections(&self, earlier: &[Protection]) -> Result<Vec<Protection>, String> {
        if self.roles() == Roles::Controller {
            return Ok(Vec::new());
        }
        let is_owed = |protection: &Protection| earlier.contains(protection) && !self.has_disabled(*protection);
        let kept =
            Protection::ALL.into_iter().filter(|protection| self.has_protection(*protection) || is_owed(protection));
        let kept: Vec<Protection> = kept.collect();
        // A backup that is paused must be encrypted again when it resumes.
        let is_needed =
            |protection: &Protection| *protection != Protection::BackupEncryption || self.backup.bucket.is_some();
        let lost: Vec<Protection> =
            kept.iter().copied().filter(|kept| !self.has_protection(*kept)).filter(is_needed).collect();
        let Some(first) = lost.first() else { return Ok(kept) };
        let effects: Vec<&str> = lost.iter().map(|protection| protection.describe_absence().0).collect();
        let mut names = self.layers.list(DISABLED_KEY);
        names.extend(lost.iter().map(|protection| protection.name().to_owned()));
        Err(format!(
            "the data in {} was protected, but now {}; check whether {} is missing or misspelt; if this is intended, set \
             {DISABLED_KEY}={}",
            self.data_dir().display(),
            effects.join(", and "),
            first.describe_absence().1,
            names.join(",")
        ))
    }

    /// A leftover entry would let the protection disappear unnoticed later on.
    pub(crate) fn leftover_disabled_protections(&self) -> impl Iterator<Item = String> {
        let disabled = self.layers.list(DISABLED_KEY);
        let is_leftover = move |protection: &Protection| {
            self.has_protection(*protection) && disabled.iter().any(|name| name == protection.name())
        };
        Protection::ALL.into_iter().filter(is_leftover).map(|protection| {
            let origin = self.layers.source().name_with_origin(DISABLED_KEY);
            format!("{origin} lists {}, which other settings turn on; remove it from the list", protection.name())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Protection::*;
    use super::*;

    #[test]
    fn protection_is_lost_only_if_it_is_named() {
        let next =
            |settings: &[&str], earlier: &[Protection]| BrokerConfig::for_tests(settings).continue_protections(earlier);
        let secured = next(&["ottla.users=a:b"], &[]).unwrap();
        assert_eq!(secured, [Authentication, Acls, Tls]);
        // `ottla doctor` compares the brokers by this value.
        assert_eq!(BrokerConfig::for_tests(&["ottla.users=a:b"]).layers.list("authorizer.class.name").len(), 1);
        assert!(next(&[], &secured).unwrap_err().ends_with("ottla.disabled.protections=authentication,acls,tls"));
        assert!(next(&["ottla.disabled.protections=tls"], &secured).unwrap_err().ends_with("=tls,authentication,acls"));
        assert_eq!(next(&["ottla.disabled.protections=authentication,acls,tls"], &secured), Ok(Vec::new()));
        // An unset variable in a Compose file gives an empty value.
        assert!(
            next(&["ottla.users=a:b", "authorizer.class.name="], &secured).unwrap_err().ends_with("protections=acls")
        );
    }

    #[test]
    fn paused_backup_must_be_encrypted_when_it_resumes() {
        let paused = BrokerConfig::for_tests(&["ottla.disabled.protections=backup"]);
        let remembered = paused.continue_protections(&[Backup, BackupEncryption]).unwrap();
        let refusal =
            BrokerConfig::for_tests(&["ottla.bucket=file:///b"]).continue_protections(&remembered).unwrap_err();
        assert!(refusal.contains("clear text") && refusal.contains("ottla.bucket.encryption.key.file"), "{refusal}");
    }

    #[test]
    fn leftover_entry_is_refused() {
        let set = ["ottla.users=a:b", "ottla.disabled.protections=acls"].map(str::to_owned).into();
        let error = crate::ConfigSource::load(&crate::ConfigInput { set, ..Default::default() }).unwrap_err();
        assert!(error.to_string().contains("lists acls, which other settings turn on"), "{error}");
    }
}
