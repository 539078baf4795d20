//! Config keys for backup, restore and tiered storage.

use super::key::ConfigType::{Boolean, Int, Long, String};
use super::key::{Check, ConfigKey as Key, ConfigType};

const UNLIMITED: &str = "9223372036854775807";
const BUCKET_URL: Check = Check::Url(
    |text| if text.is_empty() { Ok(()) } else { bucket::check_url(text) },
    "an s3://, gs://, az:// or file:// URL",
);

/// One of Kafka's keys for tiered storage, which earlier releases accepted with any static value.
const fn tiered(name: &'static str, kind: ConfigType, default: &'static str, min: i64, doc: &'static str) -> Key {
    Key::broker(name, kind, default, doc).at_least(min).cluster_wide().lenient()
}

pub(crate) static BACKUP_KEYS: &[Key] = &[
    Key::broker(
        "ottla.bucket",
        String,
        "",
        "Where the cluster is backed up, and where tiered topics keep their old records. Set the same value on all nodes.",
    )
    .check(BUCKET_URL),
    Key::broker(
        "ottla.bucket.encryption.key.file",
        String,
        "",
        "A file with the keys that encrypt the bucket's objects, one per line in base64. The first encrypts new objects, \
         and the others only decrypt.",
    ),
    Key::broker("ottla.backup.interval.ms", Int, "60000", "The time between restore points, in milliseconds.").at_least(100),
    Key::broker("ottla.backup.retention.ms", Long, "604800000", "How long restore points are kept, in milliseconds.")
        .at_least(1000),
    Key::broker(
        "ottla.restore",
        String,
        "",
        "Restores a new, empty cluster from the newest restore point that is not after this time. Any other cluster \
         ignores it.",
    )
    .check(Check::Text(
        |text| if text.is_empty() { Ok(()) } else { archive::parse_time(text).map(drop) },
        "latest, or a time such as 2026-03-01T14:30:00Z",
    )),
    Key::broker(
        "ottla.restore.bucket",
        String,
        "",
        "The backup to restore from, if it is not `ottla.bucket`. It is only read, also for the records of tiered topics.",
    )
    .check(BUCKET_URL),
    Key::broker(
        "ottla.restore.generation",
        String,
        "",
        "The generation to restore, as `ottla backup list` names it. Needed only if the history has branched.",
    ),
    Key::broker(
        "ottla.restore.skip.damaged",
        Boolean,
        "false",
        "Whether a restore accepts a partial restore point, and leaves out the records of missing or corrupt objects, \
         instead of stopping. Each gap is logged.",
    ),
    tiered("log.local.retention.bytes", Long, "-2", -2, "The default of the topic setting `local.retention.bytes`."),
    tiered("log.local.retention.ms", Long, "-2", -2, "The default of the topic setting `local.retention.ms`."),
    tiered(
        "remote.fetch.max.wait.ms",
        Int,
        "500",
        1,
        "How long a fetch without other records waits for tiered storage, even if the client asked for less.",
    ),
    tiered(
        "remote.list.offsets.request.timeout.ms",
        Long,
        "30000",
        1,
        "How long a search by time may take in tiered storage, unless the request has its own timeout.",
    ),
    tiered("remote.log.manager.copy.max.bytes.per.second", Long, UNLIMITED, 1, "The limit on a broker's uploads of records."),
    tiered(
        "remote.log.manager.fetch.max.bytes.per.second",
        Long,
        UNLIMITED,
        1,
        "The limit on a broker's downloads from tiered storage for consumers.",
    ),
];
