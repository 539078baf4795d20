//! Detects conflicts between settings that are individually valid. Kafka runs the same checks at startup and before it
//! accepts a dynamic change. Dynamic settings that are already applied are not rechecked, because they must not
//! prevent startup.

use super::broker_config::BrokerConfig;
use super::key::Value;
use super::log_keys::RETENTION_RANGE;

impl BrokerConfig {
    /// Returns one message per conflict.
    pub(super) fn contradictions(&self) -> Vec<String> {
        let number = |name| match self.topic_values.get(name) {
            Some(Value::Integer(number)) => *number,
            _ => 0,
        };
        let mut found = Vec::new();
        if number("retention.ms") == 0 {
            let names = ["log.retention.ms", "log.retention.minutes", "log.retention.hours"];
            let source = self.layers.source();
            let place = names.into_iter().find(|name| source.get(name).is_some()).map(|name| source.place(name));
            let place = place.unwrap_or_else(|| names[0].to_owned());
            found.push(format!("{place} is 0, which would delete every record: {RETENTION_RANGE}"));
        }
        let (least, most) = (number("min.compaction.lag.ms"), number("max.compaction.lag.ms"));
        if least > most {
            found.push(format!(
                "log.cleaner.min.compaction.lag.ms={least} is larger than log.cleaner.max.compaction.lag.ms={most}"
            ));
        }
        if self.max_connections_per_ip.is_closed() {
            let cure = "max.connections.per.ip can be 0 only if max.connections.per.ip.overrides allows at least one \
                 host to connect";
            found.push(cure.to_owned());
        }
        let unknown = self.max_connections_per_ip.unknown_names();
        let name_of_nobody = |name| format!("max.connections.per.ip.overrides: cannot resolve host {name}");
        found.extend(unknown.iter().map(name_of_nobody));
        found
    }
}
