//! Detects conflicts between settings that are individually valid. Kafka runs the same checks at startup and before it
//! accepts a dynamic change. Dynamic settings that are already applied are not rechecked, because they must not
//! prevent startup.

use crate::keys::key::Value;
use crate::keys::log::RETENTION_RANGE;
use crate::resolved::broker_config::BrokerConfig;

impl BrokerConfig {
    /// Returns one message per conflict.
    pub(crate) fn conflicts(&self) -> Vec<String> {
        let number = |name| match self.topic_values.get(name) {
            Some(Value::Integer(number)) => *number,
            _ => 0,
        };
        let mut conflicts = Vec::new();
        if number("retention.ms") == 0 {
            let names = ["log.retention.ms", "log.retention.minutes", "log.retention.hours"];
            let source = self.layers.source();
            let origin =
                names.into_iter().find(|name| source.get(name).is_some()).map(|name| source.name_with_origin(name));
            let origin = origin.unwrap_or_else(|| names[0].to_owned());
            conflicts.push(format!("{origin} is 0, which would delete every record: {RETENTION_RANGE}"));
        }
        let (min_lag, max_lag) = (number("min.compaction.lag.ms"), number("max.compaction.lag.ms"));
        if min_lag > max_lag {
            conflicts.push(format!(
                "log.cleaner.min.compaction.lag.ms={min_lag} is larger than log.cleaner.max.compaction.lag.ms={max_lag}"
            ));
        }
        if self.backup.restore_time_ms.is_some() && !self.backup.has_bucket() {
            let message =
                "ottla.restore needs ottla.bucket or ottla.restore.bucket; set one to the location of the backup";
            conflicts.push(message.to_owned());
        }
        if self.backup.encryption_key_file.is_some() && !self.backup.has_bucket() {
            let message = "ottla.bucket.encryption.key.file needs ottla.bucket; it does not encrypt the local disks";
            conflicts.push(message.to_owned());
        }
        if self.max_connections_per_ip.blocks_all() {
            let message = "max.connections.per.ip can be 0 only if max.connections.per.ip.overrides allows at least one \
                 host to connect";
            conflicts.push(message.to_owned());
        }
        let unresolved_hosts = self.max_connections_per_ip.unresolved_names();
        let unresolved_message = |name| format!("max.connections.per.ip.overrides: cannot resolve host {name}");
        conflicts.extend(unresolved_hosts.iter().map(unresolved_message));
        conflicts.extend(self.leftover_disabled_protections());
        conflicts
    }
}
