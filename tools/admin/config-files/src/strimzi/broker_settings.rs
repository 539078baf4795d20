//! Converts `spec.kafka.config`. Only the settings that both Strimzi and the broker apply are carried over.

use super::SettingCheck;
use super::field::Field;
use super::listeners::Security;
use super::values::{Values, string};
use crate::numbers::parse_integer;

/// Strimzi ignores the settings with these prefixes, so they must not start to apply now.
const IGNORED_PREFIXES: [&str; 16] = [
    "advertised.",
    "authorizer.",
    "broker.",
    "controller.",
    "host.name",
    "inter.broker.listener.name",
    "listener",
    "log.dir",
    "node.id",
    "password.",
    "port",
    "process.roles",
    "sasl.",
    "security.",
    "ssl.",
    "super.user",
];
/// The exceptions to `IGNORED_PREFIXES`.
const APPLIED_KEYS: [&str; 9] = [
    "broker.heartbeat.interval.ms",
    "broker.session.timeout.ms",
    "controller.quorum.election.backoff.max.ms",
    "controller.quorum.election.timeout.ms",
    "controller.quorum.fetch.timeout.ms",
    "sasl.server.max.receive.size",
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
    "ssl.protocol",
];
/// A setting whose name contains one of these is a security setting.
const SECURITY_WORDS: [&str; 10] = [
    "ssl.",
    "sasl.",
    "security.",
    "auth",
    "acl",
    "principal.",
    "policy.class",
    "super.user",
    "token",
    "max.connection",
];

/// Returns the names of the settings that apply under Strimzi, and are not carried over.
pub(super) fn convert(
    kafka: &Field<'_>,
    security: Security,
    check_setting: SettingCheck,
    values: &mut Values,
) -> Result<Vec<String>, String> {
    let mut dropped = Vec::new();
    let Some(config) = kafka.get("config")? else { return Ok(dropped) };
    for (name, field) in config.entries()? {
        let written = field.text()?.trim();
        // Helm renders a large number as 1.048576e+07. Text that only looks like a number is valid as it is.
        let number =
            parse_integer(written).filter(|_| check_setting(name, written).is_err()).map(|number| number.to_string());
        let value = number.as_deref().unwrap_or(written);
        match check(name, value, security).map_err(str::to_owned).and_then(|()| check_setting(name, value)) {
            Ok(()) => values.set_entry("config", name, string(value)),
            Err(reason) => {
                field.note(SECURITY_WORDS.iter().any(|word| name.contains(word)), &reason);
                dropped.extend((!is_ignored_by_strimzi(name)).then(|| name.to_owned()));
            }
        }
    }
    Ok(dropped)
}

fn is_ignored_by_strimzi(name: &str) -> bool {
    IGNORED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) && !APPLIED_KEYS.contains(&name)
}

fn check(name: &str, value: &str, security: Security) -> Result<(), &'static str> {
    if is_ignored_by_strimzi(name) {
        Err("Strimzi ignores this setting")
    } else if value.contains("${") || name.starts_with("config.providers") {
        Err("config providers are not converted; pass the setting in extraEnvVars")
    } else if value.contains('\n') {
        Err("the chart's config takes only single lines; put the setting in extraConfig")
    } else if name.starts_with("ssl.") && !security.has_tls {
        Err("no enabled listener uses TLS")
    } else if name == "allow.everyone.if.no.acl.found" && !security.has_authorizer {
        Err("it has no effect without spec.kafka.authorization")
    } else {
        Ok(())
    }
}
