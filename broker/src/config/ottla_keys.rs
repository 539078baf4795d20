//! Keys of our own, under `ottla.`. An unknown one is refused: here a typing error has no other broker to be meant for.

use super::key::Kind::{Boolean, Int, List, Long, Password, String};
use super::key::{Check, ConfigKey as Key};
use super::size::{check_size, check_volume_share};
use super::{connect, http_listener};

/// Every key under `ottla.`, by name.
pub(crate) static OTTLA_KEYS: &[Key] = &[
    Key::unset(
        "ottla.cluster.id",
        String,
        "The id of the cluster, when the data directory is new; also taken from `CLUSTER_ID`. Without it one is \
         invented and kept. It must match what the data directory says.",
    )
    .check(Check::Text(check_cluster_id, "1 to 64 of A-Z a-z 0-9 _ - + / =")),
    Key::unset(
        "ottla.cluster.secret",
        Password,
        "The shared secret with which the nodes of a cluster authenticate each other. It can be added by a rolling restart. \
         Best in the environment, as `OTTLA_CLUSTER_SECRET`, or in a file that `OTTLA_CLUSTER_SECRET_FILE` names.",
    ),
    Key::unset(
        "ottla.connect.login",
        Password,
        "`name:password` for the clusters in `ottla.connect.urls`, where they ask for one (HTTP Basic).",
    )
    .check(Check::Text(connect::check_login, "name:password")),
    Key::broker(
        "ottla.connect.urls",
        String,
        "",
        "Clusters of Kafka Connect whose connectors the console shows, restarts and pauses: `http://connect:8083`, several with \
         commas between them. https believes the authority in `ssl.truststore.location`, or those of the system.",
    )
    .check(Check::Text(connect::check_urls, "URLs of http or https, with commas between them")),
    Key::broker(
        "ottla.disk.stall.timeout.ms",
        Long,
        "5000",
        "How long a write or flush may take before the disk counts as stalled, in milliseconds; large flushes get one more \
         second per 16 MiB. The broker is then not ready, and in a cluster gives up leadership until the disk responds.",
    )
    .at_least(100),
    Key::broker(
        "ottla.durability",
        String,
        "fsync",
        "What acks=all waits for on a topic with one replica: `fsync` answers when the records are on the disk, `kafka` \
         when they are in the page cache, as Kafka does, which a power cut may take. Committed offsets and metadata are \
         always on the disk before they are answered.",
    )
    .check(Check::OneOf(DURABILITIES))
    .cluster_wide(),
    Key::broker(
        "ottla.http.hosts",
        List,
        "",
        "Host names by which browsers may reach the console and the Schema Registry, such as that of a proxy; `*.example.org` \
         and `*` are patterns. Addresses, localhost and the names in `advertised.listeners` always work. The check prevents DNS \
         rebinding.",
    ),
    Key::unset(
        "ottla.http.listener",
        String,
        "Where `/livez`, `/readyz`, `/metrics`, `/version` and the console are served: `host:port`, an empty host is every address, \
         port 0 a free one; `none` is nowhere. `https://host:port` has the certificate of the first listener with TLS, or \
         what `listener.name.http.ssl.*` says, or one that is made. The default is port 8080 on the host of the first of \
         `listeners`, and nothing when that port is taken.",
    )
    .check(Check::Text(http_listener::check, "host:port, https://host:port, or none")),
    Key::unset(
        "ottla.http.login",
        String,
        "For what clients of `ottla.http.listener` need a name and a password, or a certificate: `none`; `pages`, all but \
         health and metrics; `all`, metrics too. The default is `pages` if any of `listeners` asks its clients who they are, \
         else `none`.",
    )
    .check(Check::OneOf(http_listener::LOGINS)),
    Key::broker(
        "ottla.log.format",
        String,
        "text",
        "How log lines look on standard error: `text`, or `json` with one object a line.",
    )
    .check(Check::OneOf(&["text", "json"])),
    Key::broker(
        "ottla.log.level",
        String,
        "info",
        "How much is logged at first. Loggers change while running, with `kafka-configs --entity-type broker-loggers`.",
    )
        .check(Check::OneOf(&["error", "warn", "info", "debug", "trace"])),
    Key::unset(
        "ottla.log.reserve.bytes",
        Long,
        "Free bytes of the volume below which producers are refused with a retriable error, so that deleting, \
         retention, commits and metadata go on. The default is 64 MiB, or a sixteenth of a volume that is smaller than \
         1 GiB.",
    )
    .at_least(0),
    Key::unset(
        "ottla.log.retention.total.bytes",
        String,
        "The size of all partitions of this broker together above which segments are deleted, wherever the oldest is: in \
         bytes, with KiB, MiB or GiB, or as a part of the volume, such as `80%`. Active segments, internal topics and \
         topics without `delete` in `cleanup.policy` count and stay. Unset is no limit. Producers are refused \
         by `ottla.log.reserve.bytes` whatever this says, so leave room for that and for what else is on the volume.",
    )
    .check(Check::Text(check_volume_share, "bytes, or 1% to 100%"))
    .cluster_wide(),
    Key::broker(
        "ottla.log.scrub.bytes.per.second",
        Long,
        "8388608",
        "How fast the scrubber reads segments to find corrupt records, in bytes per second. 0 turns its passes off.",
    )
    .at_least(0),
    Key::broker(
        "ottla.log.scrub.interval.ms",
        Long,
        "86400000",
        "The longest pause between two passes of the scrubber, in milliseconds. Below this limit the pause is 50 times as long \
         as the last pass, and at least 10 seconds.",
    )
    .at_least(1),
    Key::unset(
        "ottla.mapped.window.bytes",
        Long,
        "Bytes of segments mapped for reading at the same time. The default is an eighth of the memory limit.",
    )
    .at_least(1 << 20)
    .sized_by_memory(),
    Key::broker(
        "ottla.metrics.clients.bytes",
        Long,
        "8388608",
        "Memory for what clients measure of themselves and `/metrics` tells of, bytes. When it is used up, the series of \
         the clients leave that were silent for longest. The default is a thirty-second part of the memory limit.",
    )
    .at_least(0)
    .sized_by_memory(),
    Key::broker(
        "ottla.metrics.groups.max",
        Int,
        "1000",
        "Consumer groups that `/metrics` tells of one by one, the first by name; the others are only counted.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "ottla.metrics.partitions.max",
        Int,
        "4000",
        "Partitions of this broker above which `/metrics` tells of topics and no longer of each partition, and topics \
         above which it tells of neither; also the most partitions of groups that it tells of.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::unset(
        "ottla.memory.limit",
        String,
        "Memory that the broker's budgets are cut from, in bytes or with KiB, MiB, GiB. The default is the cgroup's \
         limit. Where there is none, buffers are sized for 256MiB and state may grow with the machine's memory. See \
         docs/limits.md.",
    )
    .check(Check::Text(check_size, "at least 16MiB"))
    .sized_by_memory(),
    Key::broker(
        "ottla.oauthbearer.unsecured",
        Boolean,
        "false",
        "Takes tokens of OAUTHBEARER that nobody signed, so that anybody can be anybody: for trying things out, where \
         `sasl.oauthbearer.jwks.endpoint.url` is not set.",
    ),
    Key::broker(
        "ottla.ready.lines",
        Boolean,
        "false",
        "Whether standard output says what Kafka's log says when it serves, such as `[KafkaServer id=1] started`: \
         Testcontainers and start scripts wait for it. The image's start scripts and `kafka-server-start` set it.",
    ),
    Key::unset(
        "ottla.registry.listener",
        String,
        "Where the Schema Registry is served, as Confluent's is: written like `ottla.http.listener`, whose `ottla.http.login` \
         holds here too. `none` is nowhere. The default is port 8081 on the host of the first of `listeners`, and nothing when \
         that port is taken.",
    )
    .check(Check::Text(http_listener::check, "host:port, https://host:port, or none")),
    Key::unset(
        "ottla.tail.cache.bytes",
        Long,
        "Bytes of recent batches kept for consumers at the end of a log. The default is a sixteenth of the memory \
         limit.",
    )
    .at_least(0)
    .sized_by_memory(),
    Key::unset(
        "ottla.topics.file",
        String,
        "Topics to make as a file declares them, before clients are served: YAML of Strimzi's KafkaTopic or a list of \
         our own, as `ottla topic apply` takes it, or a directory of such files, of 1 MiB together. What cannot be done \
         is told in the log with its line, and stops nothing else.",
    ),
    Key::unset(
        "ottla.users",
        Password,
        "Who may log in, `name:password`, several separated by commas. It makes a broker safe in one line: clients are served \
         by SASL_SSL, with SCRAM or PLAIN, certificates are made where no store is configured, ACLs are asked, and these users \
         may do everything. What is set otherwise holds. Best in the environment, as `OTTLA_USERS`.",
    ),
    Key::unset(
        "ottla.users.file",
        String,
        "A file with more of them, `name:password`, a user a line: passwords may have commas there.",
    ),
];

/// What acks=all may wait for.
pub(super) const DURABILITIES: &[&str] = &["fsync", "kafka"];

/// The characters of Kafka's ids, those of ordinary base64, which some programs make them with, and a length that fits into any table.
fn check_cluster_id(text: &str) -> Result<(), std::string::String> {
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_+/=".contains(&byte);
    if (1..=64).contains(&text.len()) && text.bytes().all(legal) {
        Ok(())
    } else {
        Err("A cluster id has 1 to 64 letters, digits and characters of _-+/=".into())
    }
}
