//! Findings that only a broker can make, which it reports as entries of DescribeConfigs.

use super::{Finding, share_groups};

/// The name of the read-only config entries. A broker returns them only if they are requested by name.
pub const WARNING_KEY: &str = "ottla.warning";
/// The check that warns about a Schema Registry that anyone can change.
pub const REGISTRY_CHECK: &str = "registry";

/// Separates the check, the message and the remedy. It is replaced where it occurs in them.
const SEPARATOR: &str = "\n";

/// The value of the entry for a warning.
#[must_use]
pub fn encode_warning(finding: &Finding) -> String {
    let parts = [finding.check, &finding.what, finding.cure.as_deref().unwrap_or_default()];
    parts.map(|part| part.replace(SEPARATOR, "\\n")).join(SEPARATOR)
}

/// The warning in the value of an entry.
#[must_use]
pub fn decode_warning(value: &str) -> Finding {
    let mut parts = value.split(SEPARATOR);
    let name = parts.next();
    // A later release may have checks that this one does not know.
    let check = [share_groups::CHECK, REGISTRY_CHECK].into_iter().find(|check| name == Some(check)).unwrap_or("broker");
    Finding::warn(check, parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}
