//! Imports Apache Kafka's data directory, for `ottla import kafka` and for `ottla.import.kafka`. The crate `kafka-import` does
//! the work; this checks Kafka's stored settings against Ottla's.

use std::collections::BTreeMap;
use std::path::Path;

use config::{
    BrokerConfig, BrokerConfigChange, ConfigInput, ConfigSource, validate_client_metrics, validate_group_configs,
    validate_topic_configs,
};
use foundation::clock::wall_ms;
use kafka_import::{Contents, ImportError, Plan, Report, SourceLock};
use state::cluster::{ApiError, ConfigResource, Image, OFFSETS_TOPIC};
use tracing::{info, warn};

const KEY: &str = "ottla.import.kafka";
/// Parts of the names of settings that keep records. Without such a setting, a default could delete them.
const RETAINING_KEYS: [&str; 3] = ["retention", "cleanup.policy", "compaction.lag"];
const HOLD_KEY: &str = "ottla.retention.hold.until";
const HOUR_MS: i64 = 60 * 60 * 1000;
const HOLD_MS: i64 = 24 * HOUR_MS;

type Values = BTreeMap<String, String>;

/// Imports `dir` for a broker with the settings of `input`. `progress` gets lines of text.
///
/// # Errors
/// A message with the remedy. Nothing has been imported then.
pub fn import_kafka(
    input: &ConfigInput,
    dir: &Path,
    is_dry_run: bool,
    progress: &dyn Fn(&str),
) -> Result<Report, String> {
    let (source, _) = ConfigSource::load(input).map_err(|error| error.to_string())?;
    import(&source.resolve(&Image::default(), -1)?, dir, is_dry_run, progress)
}

/// Imports the data directory if `ottla.import.kafka` asks for that, and keeps Kafka out of one that has been imported. Blocks.
pub(crate) fn prepare_data_dir(source: &mut ConfigSource) -> Result<Option<SourceLock>, String> {
    if source.startup_value(KEY) == "true" {
        import_at_startup(&source.resolve(&Image::default(), -1)?)?;
        source.follow_imports();
    }
    let listed = source.listed_dirs().into_iter().map(kafka_import::real_dir);
    let lock = listed.filter_map(|dir| kafka_import::lock_source(&dir).transpose()).next().transpose();
    lock.map_err(|error| error.to_string())
}

fn import_at_startup(config: &BrokerConfig) -> Result<(), String> {
    let dir = config.data_dir();
    match kafka_import::contents(dir) {
        Contents::Ottla => return Ok(()),
        Contents::Nothing if config.log_dirs.paths == [dir.as_path()] => {
            let mut inner = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
            if let Some(inner) = inner.find(|inner| inner.join("meta.properties").exists()) {
                return Err(format!(
                    "{KEY} has found a broker's data below log.dirs; set log.dirs={}",
                    inner.display()
                ));
            }
            warn!(dir = %dir.display(), "{KEY} has found nothing to import, so the broker starts empty; check log.dirs and the volume");
            return Ok(());
        }
        Contents::Other if config.log_dirs.paths == [dir.as_path()] => {}
        _ => {
            return Err(format!(
                "{KEY} needs one directory in log.dirs, and no other metadata.log.dir; copy Kafka's into one"
            ));
        }
    }
    let report = import(config, dir, false, &|line| info!("import from Kafka: {line}"))?;
    report.warnings.iter().for_each(|warning| warn!("import from Kafka: {warning}"));
    let Report { topics, partitions, size_bytes, users, acls, .. } = report;
    info!(topics, partitions, size_bytes, users, acls, data_dir = %report.data_dir.display(), "imported from Kafka");
    Ok(())
}

fn import(config: &BrokerConfig, dir: &Path, is_dry_run: bool, progress: &dyn Fn(&str)) -> Result<Report, String> {
    let run = || {
        let mut plan = Plan::read(dir, progress)?;
        if config.has_node_id && config.node_id != plan.node_id() {
            return Err(ImportError::Refused(format!("Kafka has node.id={}; give Ottla the same", plan.node_id())));
        }
        let Report { cluster_id, acls, .. } = plan.report();
        if config.cluster_id.as_ref().is_some_and(|configured| *configured != cluster_id) {
            return Err(ImportError::Refused(format!(
                "Kafka has the cluster ID {cluster_id}; give Ottla the same, or none"
            )));
        }
        if acls > 0 && config.authorizer.is_none() {
            plan.warn("its ACLs are not enforced unless authorizer.class.name is set as for Kafka".to_owned());
        }
        keep_valid_settings(&mut plan, config)?;
        hold_old_records(&mut plan, config);
        if is_dry_run { Ok(plan.report()) } else { plan.execute(progress) }
    };
    run().map_err(|error| format!("cannot import {}: {error}", dir.display()))
}

fn keep_valid_settings(plan: &mut Plan, config: &BrokerConfig) -> Result<(), ImportError> {
    for (resource, mut values) in std::mem::take(plan.configs_mut()) {
        if validate(config, &resource, &values).is_err() {
            for (key, value) in std::mem::take(&mut values) {
                values.insert(key.clone(), value);
                let Err(error) = validate(config, &resource, &values) else { continue };
                if RETAINING_KEYS.iter().any(|part| key.contains(part)) {
                    let reason = format!("Ottla rejects {key} of {resource}; change it in Kafka: {}", error.message);
                    return Err(ImportError::Refused(reason));
                }
                values.remove(&key);
                plan.warn(format!("the setting {key} of {resource} is left out: {}", error.message));
            }
        }
        plan.configs_mut().insert(resource, values);
    }
    Ok(())
}

fn validate(config: &BrokerConfig, resource: &ConfigResource, configs: &Values) -> Result<(), ApiError> {
    match resource {
        ConfigResource::Topic(_) => validate_topic_configs(config, configs),
        ConfigResource::Group(_) => validate_group_configs(config, configs),
        ConfigResource::ClientMetrics(_) => validate_client_metrics(configs).map(drop),
        ConfigResource::Broker(_) | ConfigResource::DefaultBroker => {
            BrokerConfigChange { config, image: &Image::default(), resource, configs }.validate()
        }
    }
}

/// Kafka's directory does not show the defaults in its properties file. Records that Ottla's default would remove at once
/// suggest that Kafka had a longer one, so they are held for a day.
fn hold_old_records(plan: &mut Plan, config: &BrokerConfig) {
    let now_ms = wall_ms();
    let until = archive::format_time(now_ms + HOLD_MS);
    let sets_default = |(resource, values): (&ConfigResource, &Values)| {
        matches!(resource, ConfigResource::Broker(_) | ConfigResource::DefaultBroker)
            && values.contains_key("log.retention.ms")
    };
    let has_stored_default = plan.configs_mut().iter().any(sets_default);
    for (name, oldest_ms) in plan.oldest_timestamps() {
        let values = plan.configs_mut().entry(ConfigResource::Topic(name.clone())).or_default();
        let topic = config.topic_config(Some(&values.clone().into()));
        let (setting, retention_ms) = match topic.retention_ms {
            _ if name == OFFSETS_TOPIC => {
                ("offsets.retention.minutes", config.group.offsets_retention_ms.unsigned_abs())
            }
            Some(default_ms) if topic.delete && !has_stored_default && !values.contains_key("retention.ms") => {
                ("log.retention.ms", default_ms)
            }
            _ => continue,
        };
        if oldest_ms.saturating_add_unsigned(retention_ms) < now_ms + HOUR_MS {
            values.insert(HOLD_KEY.to_owned(), until.clone());
            plan.warn(format!(
                "topic {name} has records beyond Ottla's {setting}, which are held until {until}; if Kafka kept them longer, set \
                 the same"
            ));
        }
    }
}
