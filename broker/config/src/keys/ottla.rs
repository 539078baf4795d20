//! Ottla's own config keys, under `ottla.`. An unknown key with this prefix is rejected, because it cannot be meant
//! for another broker and must be a typo.

use super::key::ConfigType::{Boolean, Int, List, Long, Password, String};
use super::key::{Check, ConfigKey as Key};
use crate::security::protections::{DISABLED_KEY, PROTECTION_NAMES};
use crate::values::byte_size::{check_memory_size, check_volume_share};
use crate::values::{connect, http};

/// The keys, sorted by name.
pub(crate) static OTTLA_KEYS: &[Key] = &[
    Key::broker(
        "ottla.auto.balance.enable",
        Boolean,
        "true",
        "Whether replicas move to a broker that joins with `ottla.join` or `controller.quorum.auto.join.enable`, until it \
         has its share. Set it to false on the new broker, or for the whole cluster.",
    )
    .cluster_wide(),
    Key::unset(
        "ottla.cluster.id",
        String,
        "The cluster ID for a new data directory, also read from `CLUSTER_ID`. If it is not set, an ID is generated \
         and stored. For an existing data directory, it must match the stored ID.",
    )
    .check(Check::Text(check_cluster_id, "1 to 64 of A-Z a-z 0-9 _ - + / =")),
    Key::unset(
        "ottla.cluster.previous.secret",
        Password,
        "The old value of `ottla.cluster.secret` while a rolling restart changes it. Nodes accept either secret until a \
         second rolling restart removes this one. Prefer the environment variable `OTTLA_CLUSTER_PREVIOUS_SECRET`.",
    ),
    Key::unset(
        "ottla.cluster.secret",
        Password,
        "The shared secret with which the nodes of a cluster authenticate each other. It can be added or changed by a \
         rolling restart. Prefer the environment variable `OTTLA_CLUSTER_SECRET`, or a file named by \
         `OTTLA_CLUSTER_SECRET_FILE`.",
    ),
    Key::unset(
        "ottla.connect.login",
        Password,
        "The HTTP Basic credentials, as `name:password`, for clusters in `ottla.connect.urls` that require \
         authentication.",
    )
    .check(Check::Text(connect::check_credentials, "name:password")),
    Key::broker(
        "ottla.connect.urls",
        String,
        "",
        "A comma-separated list of Kafka Connect REST URLs, such as `http://connect:8083`. The console can show, \
         restart and pause their connectors. HTTPS connections trust the CAs in `ssl.truststore.location`, or \
         otherwise the system's CAs.",
    )
    .check(Check::Url(connect::check_urls, "comma-separated http or https URLs")),
    Key::broker(
        DISABLED_KEY,
        List,
        "",
        "The protections that this node gives up on purpose. It refuses to start without one that its data had before, \
         unless that is listed here.",
    )
    .check(Check::EachOneOf(PROTECTION_NAMES)),
    Key::broker(
        "ottla.disk.stall.timeout.ms",
        Long,
        "5000",
        "How long a write or flush may take before the disk is considered stalled, in milliseconds. Large flushes get \
         one extra second per 16 MiB. While its disk is stalled, the broker reports not ready and, in a cluster, \
         gives up leadership.",
    )
    .at_least(100),
    Key::broker(
        "ottla.durability",
        String,
        "fsync",
        "Controls when `acks=all` writes are acknowledged. `fsync`: after every in-sync replica has flushed the \
         records to disk. `kafka`: once they are in every in-sync replica's page cache, as in Kafka, so a power \
         failure can lose them. Offset commits and metadata changes are always flushed before they are acknowledged.",
    )
    .check(Check::OneOf(DURABILITIES))
    .cluster_wide(),
    Key::broker(
        "ottla.http.hosts",
        List,
        "",
        "The host names that browsers may use to reach the console and the Schema Registry, such as a proxy's name. \
         `*.example.org` and `*` are wildcards. IP addresses, localhost and the names in `advertised.listeners` are \
         always allowed. This check prevents DNS rebinding.",
    ),
    Key::unset(
        "ottla.http.listener",
        String,
        "The `host:port` that serves `/livez`, `/readyz`, `/metrics`, `/version` and the console. An empty host binds \
         all interfaces, port 0 selects a free port, and `none` disables the listener. `https://host:port` enables \
         TLS with the certificate of the first TLS listener, one configured by `listener.name.http.ssl.*`, or a \
         generated one. Without a scheme, logins from other machines need HTTPS if a Kafka listener has TLS; \
         `http://host:port` allows them in clear text. The default is port 8080 on the host of the first of `listeners`; if that port is in use, the \
         broker starts without this listener. \
         On a single node without `listeners`, this listener binds to loopback. It binds to all interfaces \
         instead if `advertised.listeners` is set and `ottla.users` is not.",
    )
    .check(Check::Text(http::check, "host:port, https://host:port, or none")),
    Key::unset(
        "ottla.http.login",
        String,
        "Which HTTP endpoints require authentication by password or certificate: `none`; `pages` (the console and the \
         Schema Registry); or `all` (also metrics and `/version`). The default is `pages` if any of `listeners` \
         authenticates its clients, otherwise `none`.",
    )
    .check(Check::OneOf(http::AUTHN_LEVELS)),
    Key::broker(
        "ottla.import.kafka",
        Boolean,
        "false",
        "Whether to import `log.dirs` at startup if a single Apache Kafka node has written it, as `ottla import kafka` does. \
         It is ignored once the directory has Ottla's data.",
    ),
    Key::broker(
        "ottla.mirror.config.dir",
        String,
        "",
        "A directory with the TLS and SASL settings for mirrors' sources. Mirror NAME uses the client properties file \
         `NAME.properties` there, if it exists.",
    ),
    Key::broker(
        "ottla.join",
        List,
        "",
        "Running nodes whose cluster this node joins, as the `host:port` of their inter-broker or controller listeners. \
         The default port is 9092. One node is enough, and it may be standalone. Without `node.id`, the cluster assigns \
         an ID. This setting takes precedence over a list of controllers. `--join` sets it.",
    ),
    Key::broker(
        "ottla.log.format",
        String,
        "text",
        "The format of the log on standard error: `text`, or `json` for one object per line.",
    )
    .check(Check::OneOf(&["text", "json"])),
    Key::broker(
        "ottla.log.level",
        String,
        "info",
        "The initial log level. To change levels at runtime, use `kafka-configs --entity-type broker-loggers`.",
    )
        .check(Check::OneOf(&["error", "warn", "info", "debug", "trace"])),
    Key::unset(
        "ottla.log.reserve.bytes",
        Long,
        "The free disk space to reserve, in bytes. Below it, produce requests fail with a retriable error so that \
         deletion, retention, offset commits and metadata changes can continue. The default is 64 MiB, or a sixteenth \
         of the volume if the volume is smaller than 1 GiB.",
    )
    .at_least(0),
    Key::broker(
        "ottla.log.journal.bytes",
        Long,
        "67108864",
        "The size of the write-ahead journal, through which all partitions share one flush. The broker creates it \
         under sustained `acks=all` load. It takes at least 1 MiB, and at most a sixteenth of the free disk space. 0 \
         disables it.",
    )
    .at_least(0),
    Key::unset(
        "ottla.log.retention.total.bytes",
        String,
        "The maximum total size of all partitions in each log directory: bytes, a size with KiB, MiB or GiB, or a percentage \
         of the volume such as `80%`. Above it, the oldest segments across all partitions are deleted. Active \
         segments, internal topics and topics without `delete` in `cleanup.policy` count towards the total but are \
         not deleted. It applies to a partition only if most of its replicas' brokers have a similar limit, or the disk is nearly full. \
         By default there is no limit. `ottla.log.reserve.bytes` applies regardless, so leave space for \
         that reserve and for other files on the volume.",
    )
    .check(Check::Text(check_volume_share, "bytes, or 1% to 100%"))
    .cluster_wide(),
    Key::broker(
        "ottla.log.scrub.bytes.per.second",
        Long,
        "8388608",
        "The rate at which the scrubber reads segments to detect corrupt records, in bytes per second. 0 disables its \
         passes.",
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
        "The maximum bytes of segments that are memory-mapped for reading at one time. The default is an eighth of \
         the memory limit.",
    )
    .at_least(1 << 20)
    .sized_by_memory(),
    Key::broker(
        "ottla.metadata.snapshot.interval.entries",
        Int,
        "10000",
        "The number of metadata log entries between snapshots. A node that lacks more entries than this may be sent the \
         latest snapshot instead.",
    )
    .at_least(10),
    Key::broker(
        "ottla.metrics.clients.bytes",
        Long,
        "8388608",
        "The memory for client telemetry exported on `/metrics`, in bytes. When it is full, the series of the least \
         recently active clients are evicted. The default is 1/32 of the memory limit.",
    )
    .at_least(0)
    .sized_by_memory(),
    Key::broker(
        "ottla.metrics.groups.max",
        Int,
        "1000",
        "The maximum number of consumer groups that `/metrics` reports individually, in name order. The remaining \
         groups are only counted.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "ottla.metrics.partitions.max",
        Int,
        "4000",
        "Limits the cardinality of `/metrics`. If the broker has more partitions than this, it exports per-topic \
         instead of per-partition series; if it also has more topics than this, it exports neither. The value also \
         limits the per-partition series of consumer groups.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::unset(
        "ottla.memory.limit",
        String,
        "The memory from which the broker's budgets are derived, in bytes or with KiB, MiB or GiB. The default is the \
         cgroup limit. Without a cgroup limit, buffers are sized for 256MiB and state may grow with the machine's \
         memory. See docs/limits.md.",
    )
    .check(Check::Text(check_memory_size, "at least 16MiB"))
    .sized_by_memory(),
    Key::broker(
        "ottla.oauthbearer.unsecured",
        Boolean,
        "false",
        "Whether to accept unsigned OAUTHBEARER tokens, which lets any client impersonate any user. For development \
         only; it cannot be combined with `sasl.oauthbearer.jwks.endpoint.url`.",
    ),
    Key::broker(
        "ottla.port.forwarders",
        List,
        "",
        "The IP addresses from which a container engine forwards the host's clients. A single node without \
         `advertised.listeners` advertises `localhost` to those clients, and to those at its own address. Outside \
         Kubernetes, the image sets this to the container's gateway.",
    )
    .check(Check::Text(crate::values::listeners::check_ip_addresses, "list of IP addresses")),
    Key::broker(
        "ottla.ready.lines",
        Boolean,
        "false",
        "Whether to print Kafka's startup lines, such as `[KafkaServer id=1] started`, to standard output. \
         Testcontainers and startup scripts wait for them. The image's startup scripts and `kafka-server-start` \
         enable this setting.",
    ),
    Key::broker(
        "ottla.reassignment.bytes.per.second",
        Long,
        "104857600",
        "The maximum rate at which this broker sends records to, and separately receives records for, the replicas that \
         reassignments add. It never applies to in-sync replicas or to a broker that catches up after a restart. \
         `kafka-reassign-partitions --throttle` takes precedence. 0 means no limit.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::unset(
        "ottla.registry.listener",
        String,
        "The address of the Confluent-compatible Schema Registry, in the same format as `ottla.http.listener`; `none` \
         disables it. `ottla.http.login` also applies to it. The default is port 8081 on the host of the first of \
         `listeners`; if that port is in use, the broker starts without this listener. \
         On a single node without `listeners`, this listener binds to loopback. It binds to all interfaces \
         instead if `advertised.listeners` is set and `ottla.users` is not.",
    )
    .check(Check::Text(http::check, "host:port, https://host:port, or none")),
    Key::broker(
        "ottla.rejoin.after.removal",
        Boolean,
        "false",
        "Whether a node that was removed with `ottla cluster remove` joins again at its next start. If so, it stays idle \
         after its removal instead of exiting, so that a supervisor does not restart it. Otherwise it needs an empty data \
         directory to join again.",
    ),
    Key::unset(
        "ottla.tail.cache.bytes",
        Long,
        "The size of the cache of recent batches for consumers at the end of a log, in bytes. The default is a \
         sixteenth of the memory limit.",
    )
    .at_least(0)
    .sized_by_memory(),
    Key::unset(
        "ottla.topic.name.pattern",
        String,
        "A regular expression that the whole name of a new topic must match, even if the topic is created automatically.",
    )
    .check(Check::Text(check_pattern, "a regular expression in RE2 syntax"))
    .cluster_wide(),
    Key::unset("ottla.topic.partitions.max", Int, "The most partitions that a topic may be created with, or grow to.")
        .at_least(1)
        .cluster_wide(),
    Key::broker("ottla.topic.replication.factor.min", Int, "1", "The lowest replication factor that a topic may be created with, or lowered to.")
        .at_least(1)
        .cluster_wide(),
    Key::unset(
        "ottla.topics.file",
        String,
        "A file or directory of topic definitions to apply at startup, before clients are served. It accepts the same \
         YAML as `ottla topic apply` (Strimzi KafkaTopic resources or Ottla's topic list), up to 1 MiB in total. A \
         definition that cannot be applied is logged with its line number and does not affect the others.",
    ),
    Key::broker(
        "ottla.upgrade.finalize.delay.ms",
        Long,
        "86400000",
        "How long all nodes must have run a new release before the active controller finalizes the upgrade, which rules \
         out a rollback. The delay starts again when the controller changes or restarts. -1 means never.",
    )
    .at_least(-1)
    .cluster_wide(),
    Key::unset(
        "ottla.users",
        Password,
        "A comma-separated list of users, as `name:password`. Setting it secures the broker: clients connect over \
         SASL_SSL with SCRAM or PLAIN, certificates are generated if no key store is configured, ACLs are enabled, \
         and these users are super users. Explicit settings override these defaults. Prefer the environment variable \
         `OTTLA_USERS`.",
    ),
    Key::unset(
        "ottla.users.file",
        String,
        "A file of super users in addition to `ottla.users`, with one `name:password` per line. Passwords in this \
         file may contain commas.",
    ),
];

fn check_pattern(text: &str) -> Result<(), std::string::String> {
    re2::Pattern::new(text).map(drop).map_err(|error| error.to_string())
}

/// The values of `ottla.durability`, which determines what acks=all waits for.
pub(super) const DURABILITIES: &[&str] = &["fsync", "kafka"];

/// Validates a cluster id. Accepts the characters of Kafka's ids and of standard base64, which some tools use to
/// generate ids. The length limit keeps an id short enough for tabular output.
fn check_cluster_id(text: &str) -> Result<(), std::string::String> {
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_+/=".contains(&byte);
    if (1..=64).contains(&text.len()) && text.bytes().all(legal) {
        Ok(())
    } else {
        Err("A cluster ID must be 1 to 64 characters: letters, digits and _-+/=".into())
    }
}
