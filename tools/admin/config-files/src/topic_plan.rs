//! Computes the changes that make a topic match its declaration. Uses no I/O and no clock.
//!
//! Topic files, the chart and the reconciler all plan here, so that a declaration which omits a setting deletes no record.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroUsize;

use serde::Serialize;

use crate::topic_config_values;
use crate::topics::DeclaredTopic;

/// The current state of a topic.
#[derive(Debug)]
pub struct ExistingTopic {
    /// The number of partitions, at least 1.
    pub partitions: i32,
    /// The replication factor, as [`reported_factor`] chooses it.
    pub replicas: i16,
    /// Topic-level config overrides. The value is `None` if the broker hides it as sensitive.
    pub config: BTreeMap<String, Option<String>>,
}

/// The action required to make a topic match its declaration.
#[derive(Debug, PartialEq, Eq)]
pub enum Plan {
    /// The topic does not exist.
    Create,
    /// The changes in the order in which to apply them. Never empty.
    Change(Vec<Change>),
    /// The topic already matches.
    Unchanged,
    /// The declaration cannot be applied, for the given reason.
    Reject(String),
}

/// One difference between the topic and its declaration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// `partitions`, `replicas`, or the name of a setting.
    #[serde(rename = "what")]
    pub name: String,
    /// The current value, or `None` if the topic does not override this setting.
    pub from: Option<String>,
    /// The new value, or `None` to reset the setting to the broker's default.
    pub to: Option<String>,
}

/// The value of `Change::name` for a change of the partition count.
pub const PARTITIONS: &str = "partitions";
/// The value of `Change::name` for a change of the replication factor.
pub const REPLICAS: &str = "replicas";

/// These decide which records are kept, and how safely. A command, a mirror or a restore may have set them without the
/// declaration's author knowing, so only an explicit value changes them.
const KEPT_IF_OMITTED: [&str; 18] = [
    "cleanup.policy",
    "delete.retention.ms",
    "flush.messages",
    "flush.ms",
    "local.retention.bytes",
    "local.retention.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "min.insync.replicas",
    "ottla.backup.exclude",
    "ottla.deletion.protection",
    "ottla.durability",
    "ottla.retention.hold.until",
    "remote.log.copy.disable",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "unclean.leader.election.enable",
];

/// A setting that the topic keeps although its declaration omits it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct KeptSetting {
    #[serde(skip)]
    topic: String,
    #[serde(rename = "what")]
    pub name: String,
    pub value: String,
}

impl Change {
    /// Whether this changes a topic config, as opposed to the partition count or the replication factor.
    pub fn is_setting(&self) -> bool {
        ![PARTITIONS, REPLICAS].contains(&self.name.as_str())
    }

    /// The new replication factor, if that is what this changes.
    pub fn replication_factor(&self) -> Option<NonZeroUsize> {
        self.to.as_ref().filter(|_| self.name == REPLICAS)?.parse().ok()
    }
}

/// Chooses one replication factor to represent a topic whose partitions have these `replica_counts`. If any count
/// differs from the declaration, it is that count, so that a change which reached only some partitions is completed.
pub fn reported_factor(declared: &DeclaredTopic, replica_counts: impl IntoIterator<Item = usize>) -> i16 {
    let counts = replica_counts.into_iter().map(|count| i16::try_from(count).unwrap_or(i16::MAX));
    counts.min_by_key(|count| Some(*count) == declared.replicas).unwrap_or(0)
}

/// Compares a declaration with the existing topic, if any.
pub fn plan(declared: &DeclaredTopic, existing: Option<&ExistingTopic>) -> Plan {
    let Some(existing) = existing else { return Plan::Create };
    if declared.is_config_blank && declared.config.is_empty() && !existing.config.is_empty() {
        return Plan::Reject(
            "config has no value, which would reset all of the topic's settings; list them, or write `config: {}`"
                .into(),
        );
    }
    let mut changes = Vec::new();
    if let Some(partitions) = declared.partitions {
        let from = existing.partitions;
        if partitions < from {
            return Plan::Reject(format!(
                "the topic has {from} partitions but the file declares {partitions}, and the partition count \
                 cannot be reduced; declare {from}, or create a new topic and copy the records to it"
            ));
        }
        if partitions > from {
            changes.push(Change {
                name: PARTITIONS.into(),
                from: Some(from.to_string()),
                to: Some(partitions.to_string()),
            });
        }
    }
    if let Some(replicas) = declared.replicas
        && replicas != existing.replicas
    {
        let (from, to) = (Some(existing.replicas.to_string()), Some(replicas.to_string()));
        changes.push(Change { name: REPLICAS.into(), from, to });
    }
    changes.extend(setting_changes(declared, existing));
    if changes.is_empty() { Plan::Unchanged } else { Plan::Change(changes) }
}

fn setting_changes(declared: &DeclaredTopic, existing: &ExistingTopic) -> Vec<Change> {
    let mut changes = Vec::new();
    for (name, value) in &declared.config {
        let from = existing.config.get(name);
        let is_unchanged =
            matches!(from, Some(Some(current)) if topic_config_values::are_equivalent(name, current, value));
        if !is_unchanged {
            changes.push(Change { name: name.clone(), from: from.cloned().flatten(), to: Some(value.clone()) });
        }
    }
    for (name, value) in omitted_settings(declared, existing) {
        // A reassignment sets its throttle, and removes it when it ends.
        if !KEPT_IF_OMITTED.contains(&name.as_str()) && !name.ends_with(".throttled.replicas") {
            changes.push(Change { name: name.clone(), from: value.clone(), to: None });
        }
    }
    changes
}

/// Lists the omitted settings that [`plan`] does not reset, for the caller to report.
pub fn kept_settings(declared: &DeclaredTopic, existing: &ExistingTopic) -> Vec<KeptSetting> {
    let kept = omitted_settings(declared, existing).filter(|(name, _)| KEPT_IF_OMITTED.contains(&name.as_str()));
    let setting = |(name, value): (&String, &Option<String>)| KeptSetting {
        topic: declared.name.clone(),
        name: name.clone(),
        value: value.clone().unwrap_or_default(),
    };
    kept.map(setting).collect()
}

fn omitted_settings<'a>(
    declared: &DeclaredTopic,
    existing: &'a ExistingTopic,
) -> impl Iterator<Item = (&'a String, &'a Option<String>)> {
    existing.config.iter().filter(|(name, _)| !declared.config.contains_key(*name))
}

impl fmt::Display for KeptSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let KeptSetting { topic, name, value } = self;
        write!(
            f,
            "kept {name}={value}, because omitting it could lose records; declare it, or run `ottla config unset --topic \
             {topic} {name}`"
        )
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.from, &self.to) {
            (Some(from), Some(to)) => write!(f, "{} {from} -> {to}", self.name),
            (None, Some(to)) => write!(f, "{} set to {to}", self.name),
            (Some(from), None) => write!(f, "{} {from} -> default", self.name),
            (None, None) => write!(f, "{} -> default", self.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topics::SourceLocation;

    fn declared(partitions: Option<i32>, replicas: Option<i16>, config: &[(&str, &str)]) -> DeclaredTopic {
        let config = config.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let location = SourceLocation { file: "f".into(), line: 1 };
        DeclaredTopic { name: "t".into(), location, partitions, replicas, config, is_config_blank: false }
    }

    fn existing(config: &[(&str, &str)]) -> ExistingTopic {
        let config = config.iter().map(|(name, value)| (name.to_string(), Some(value.to_string()))).collect();
        ExistingTopic { partitions: 3, replicas: 1, config }
    }

    #[test]
    fn topic_that_matches_its_declaration_is_unchanged() {
        let current = existing(&[("a", "1")]);
        assert_eq!(plan(&declared(Some(3), Some(1), &[("a", "1")]), Some(&current)), Plan::Unchanged);
        assert_eq!(plan(&declared(None, None, &[("a", "1")]), Some(&current)), Plan::Unchanged);
        assert_eq!(plan(&declared(None, None, &[]), None), Plan::Create);
    }

    #[test]
    fn settings_are_set_changed_and_removed() {
        let current = existing(&[("change", "1"), ("keep", "1"), ("remove", "1")]);
        let wanted = declared(Some(5), None, &[("add", "2"), ("change", "2"), ("keep", "1")]);
        let Plan::Change(changes) = plan(&wanted, Some(&current)) else { panic!("expected Plan::Change") };
        let formatted: Vec<String> = changes.iter().map(ToString::to_string).collect();
        assert_eq!(formatted, ["partitions 3 -> 5", "add set to 2", "change 1 -> 2", "remove 1 -> default"]);
    }

    #[test]
    fn omitted_settings_that_keep_records_stay_and_are_reported() {
        let current = existing(&[
            ("cleanup.policy", "compact"),
            ("compression.type", "zstd"),
            ("leader.replication.throttled.replicas", "*"),
            ("retention.ms", "-1"),
        ]);
        let wanted = declared(None, None, &[("cleanup.policy", "delete")]);
        let Plan::Change(changes) = plan(&wanted, Some(&current)) else { panic!("expected Plan::Change") };
        let formatted: Vec<String> = changes.iter().map(ToString::to_string).collect();
        assert_eq!(formatted, ["cleanup.policy compact -> delete", "compression.type zstd -> default"]);
        let [kept] = &kept_settings(&wanted, &current)[..] else { panic!("expected one kept setting") };
        assert_eq!((kept.name.as_str(), kept.value.as_str()), ("retention.ms", "-1"));
    }

    #[test]
    fn equivalent_values_are_unchanged() {
        let current = existing(&[("cleanup.policy", "delete,compact"), ("min.cleanable.dirty.ratio", "0.5")]);
        let wanted = &[("cleanup.policy", "compact,delete"), ("min.cleanable.dirty.ratio", "0.50")];
        assert_eq!(plan(&declared(None, None, wanted), Some(&current)), Plan::Unchanged);
    }

    #[test]
    fn any_partition_that_differs_from_the_declaration_represents_the_topic() {
        let wanted = declared(None, Some(3), &[]);
        assert_eq!([reported_factor(&wanted, [3, 1, 3]), reported_factor(&wanted, [3, 3])], [1, 3]);
    }

    #[test]
    fn fewer_partitions_are_rejected() {
        assert!(matches!(plan(&declared(Some(2), None, &[("a", "1")]), Some(&existing(&[]))), Plan::Reject(_)));
    }

    #[test]
    fn another_replication_factor_is_a_change_but_not_a_setting() {
        let Plan::Change(changes) = plan(&declared(None, Some(3), &[]), Some(&existing(&[]))) else { panic!() };
        assert_eq!(changes[0].to_string(), "replicas 1 -> 3");
        assert_eq!((changes[0].replication_factor(), changes[0].is_setting()), (NonZeroUsize::new(3), false));
    }
}
