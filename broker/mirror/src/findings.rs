//! Explains to the operator what has happened at a partition's source.

use state::cluster::SourceFindings;

pub(super) const KEPT: &str = "the copy is kept: fail over to use it, or delete the topic here to copy it again";

/// Why the partition is not copied any further, if the findings say so.
pub(super) fn stop_reason(findings: &SourceFindings) -> Option<String> {
    match &findings.divergence {
        Some(evidence) => Some(format!("the source has lost records that were copied: {evidence}; {KEPT}")),
        None => findings.has_missed_tombstones.then(|| {
            format!(
                "the source has compacted records that the mirror had not read within delete.retention.ms, so deleted keys \
                 and aborted records could return; {KEPT}"
            )
        }),
    }
}

/// Describes the records that only a copy which starts at `log_start` still has.
pub(super) fn kept_records(findings: &SourceFindings, log_start: i64) -> Option<String> {
    let (copy_end, source_start) = findings.vanished.filter(|(copy_end, _)| log_start < *copy_end)?;
    let gap = (copy_end < source_start)
        .then(|| format!(", and offsets {copy_end} to {} were never copied", source_start - 1));
    Some(format!(
        "the source has deleted or lost all offsets below {source_start}, but the copy keeps those below {copy_end}{}; \
         to drop them, delete more records at the source, or the topic here",
        gap.unwrap_or_default()
    ))
}
