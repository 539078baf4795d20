//! The settings that keep data longer than their defaults do, and so delete it if they are forgotten at a restart.

use std::collections::BTreeMap;

use crate::keys::key::Value;
use crate::resolved::broker_config::BrokerConfig;
use crate::sources::layers::ValueSource;
use crate::sources::roles::Roles;

/// Synonyms in the order of their precedence, each with the size of its unit. The last one has the default.
type Synonyms = &'static [(&'static str, i64)];

const SETTINGS: [Synonyms; 6] = [
    &[("log.retention.ms", 1), ("log.retention.minutes", 60_000), ("log.retention.hours", 3_600_000)],
    &[("log.cleanup.policy", 1)],
    &[("log.cleaner.delete.retention.ms", 1)],
    &[("log.cleaner.min.compaction.lag.ms", 1)],
    &[("offsets.retention.minutes", 1)],
    &[("ottla.backup.retention.ms", 1)],
];

impl BrokerConfig {
    /// Returns this node's own settings that keep data longer than the default, given those of its last run.
    ///
    /// # Errors
    /// A message with both remedies, if one of `earlier` is now left to its default.
    pub fn continue_retention(&self, earlier: &BTreeMap<String, String>) -> Result<BTreeMap<String, String>, String> {
        let mut kept = BTreeMap::new();
        for synonyms in SETTINGS.into_iter().filter(|_| self.roles() != Roles::Controller) {
            let (default_key, default_unit) = synonyms[synonyms.len() - 1];
            let Some((default, _)) = self.layers.values_by_name(default_key).pop() else { continue };
            let explicit = synonyms.iter().flat_map(|&(key, unit)| {
                let values = self.layers.values_by_name(key).into_iter();
                values.filter(|(_, source)| *source != ValueSource::Default).map(move |found| (key, unit, found))
            });
            let explicit: Vec<_> = explicit.collect();
            if explicit.is_empty()
                && let Some((key, value)) = synonyms.iter().find_map(|(key, _)| earlier.get_key_value(*key))
            {
                return Err(format!(
                    "the data in {} was kept by {key}={value}, which is no longer set, so the default would delete some of it; \
                     set it again, or if this is intended, set {default_key}={default}",
                    self.data_dir().display()
                ));
            }
            let own = explicit.into_iter().find(|(.., (_, source))| *source == ValueSource::StaticBroker);
            if let Some((key, unit, (value, _))) = own {
                let keeps_more = match (&value, &default) {
                    (Value::Integer(own), Value::Integer(default)) => {
                        *own < 0 || own.saturating_mul(unit) > default.saturating_mul(default_unit)
                    }
                    _ => !value.to_string().contains("delete"),
                };
                kept.extend(keeps_more.then(|| (key.to_owned(), value.to_string())));
            }
        }
        Ok(kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restart(before: &str, after: &[&str]) -> Result<usize, String> {
        let remembered = BrokerConfig::for_tests(&[before]).continue_retention(&BTreeMap::new())?;
        BrokerConfig::for_tests(after).continue_retention(&remembered).map(|kept| kept.len())
    }

    #[test]
    fn only_a_setting_that_keeps_more_must_be_replaced_explicitly() {
        for (setting, confirmation) in [
            ("log.retention.ms=-1", "log.retention.hours=168"),
            ("log.retention.minutes=10081", "log.retention.hours=168"),
            ("log.cleanup.policy=compact", "log.cleanup.policy=delete"),
            ("log.cleaner.delete.retention.ms=86400001", "log.cleaner.delete.retention.ms=86400000"),
            ("log.cleaner.min.compaction.lag.ms=1", "log.cleaner.min.compaction.lag.ms=0"),
            ("offsets.retention.minutes=43200", "offsets.retention.minutes=10080"),
            ("ottla.backup.retention.ms=604800001", "ottla.backup.retention.ms=604800000"),
        ] {
            let refusal = restart(setting, &[]).unwrap_err();
            assert!(refusal.contains(setting) && refusal.ends_with(confirmation), "{refusal}");
            assert_eq!((restart(setting, &[setting]), restart(setting, &[confirmation])), (Ok(1), Ok(0)));
        }
        for shorter in ["log.retention.minutes=10080", "log.retention.hours=1", "log.cleanup.policy=compact,delete"] {
            assert_eq!(restart(shorter, &[]), Ok(0));
        }
    }
}
