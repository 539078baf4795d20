//! The broker config keys that have an effect, with Kafka's names. Kafka keys without an effect are in `no_effect.rs`
//! and `unsupported.rs`.

use coordinators::group::MigrationPolicy;

use super::key::ConfigType::{Boolean, Int, List, Long, Short, String};
use super::key::{Check, ConfigKey as Key};
use crate::values::connections_per_ip;

const NO_LIMIT: &str = "2147483647";
const ASSIGNORS: &[&str] = &[
    "uniform",
    "range",
    "org.apache.kafka.coordinator.group.assignor.UniformAssignor",
    "org.apache.kafka.coordinator.group.assignor.RangeAssignor",
];

/// Keys for the broker's identity, listeners, data directory and client limits.
pub(crate) static SERVER_KEYS: &[Key] = &[
    Key::unset(
        "advertised.listeners",
        List,
        "The addresses advertised to clients, as `NAME://host:port`, for some or all of `listeners`. If a listener \
         has no entry or an empty host, the broker advertises itself at the address that the client connected to. \
         In that case, other brokers advertise this broker at the listener's bound address. If the listener binds \
         all interfaces, they use this node's host name from the controller list.",
    )
    .per_broker(),
    Key::broker(
        "auto.create.topics.enable",
        Boolean,
        "true",
        "Whether a request for a topic that does not exist creates the topic, provided that the client allows \
         automatic creation.",
    ),
    Key::broker("broker.id", Int, "-1", "The legacy name of `node.id`. If it is -1, `node.id` applies.").at_least(-1),
    Key::unset("broker.rack", String, "The rack or availability zone of this broker, reported to clients in metadata."),
    Key::broker(
        "connections.max.idle.ms",
        Long,
        "600000",
        "Connections that are idle for this many milliseconds are closed. A negative value disables the timeout.",
    ),
    Key::broker(
        "cordoned.log.dirs",
        List,
        "",
        "The entries of `log.dirs` that get no new replicas, or `*` for all of them. Existing replicas keep serving.",
    )
    .per_broker(),
    Key::broker(
        "controller.quota.window.num",
        Int,
        "11",
        "The number of samples retained for controller mutation quotas (partitions created and deleted). Values above \
         100 are treated as 100.",
    )
    .at_least(1),
    Key::broker(
        "controller.quota.window.size.seconds",
        Int,
        "1",
        "The duration of each sample for controller mutation quotas, in seconds. Values above 3600 are treated as \
         3600.",
    )
    .at_least(1),
    Key::broker(
        "default.replication.factor",
        Int,
        "1",
        "The replication factor of topics that are created without one. In a cluster, the default is 3, or the number \
         of nodes if that is lower.",
    )
    .check(Check::Between(1, 32_767)),
    Key::broker(
        "delete.topic.enable",
        Boolean,
        "true",
        "Whether topics can be deleted. If false, DeleteTopics fails with TOPIC_DELETION_DISABLED.",
    ),
    Key::broker(
        "fetch.max.bytes",
        Int,
        "57671680",
        "The maximum bytes of records in one fetch response, regardless of the client's limit. The default is \
         57671680, or a quarter of the memory limit if that is less.",
    )
    .at_least(1024)
    .sized_by_memory(),
    Key::broker(
        "listener.security.protocol.map",
        String,
        "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
        "Maps listener names to security protocols, as `NAME:PROTOCOL`. The protocol is PLAINTEXT, SSL, \
         SASL_PLAINTEXT or SASL_SSL. With the default map, `PLAINTEXT_HOST` and the names in `controller.listener.names` \
         need no entry.",
    ),
    Key::broker(
        "listeners",
        List,
        "PLAINTEXT://127.0.0.1:9092",
        "A comma-separated list of addresses to listen on, as `NAME://host:port`. An empty host binds all IPv4 and \
         IPv6 interfaces, and port 0 selects a free port. `localhost` and the default bind `127.0.0.1` and `::1`. If \
         only `advertised.listeners` is set, the broker binds all interfaces: on the advertised ports if that setting \
         comes from the environment, otherwise on port 9092.",
    ),
    Key::broker("log.dir", List, "ottla-data", "The data directory, used if `log.dirs` is not set."),
    Key::unset(
        "log.dirs",
        List,
        "A comma-separated list of the directories that hold the partitions, normally one for each disk.",
    ),
    Key::broker(
        "max.connections",
        Int,
        NO_LIMIT,
        "The maximum number of open connections. The default is one per 32 KiB of the memory limit.",
    )
    .at_least(0)
    .cluster_wide()
    .sized_by_memory(),
    Key::broker(
        "max.connections.per.ip",
        Int,
        NO_LIMIT,
        "The maximum number of open connections from each IP address.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "max.connections.per.ip.overrides",
        String,
        "",
        "A comma-separated list of `host:count` entries that override `max.connections.per.ip`. Host names are \
         resolved once.",
    )
    .check(Check::Text(connections_per_ip::check, "list of host:count"))
    .cluster_wide(),
    Key::broker(
        "max.incremental.fetch.session.cache.slots",
        Int,
        "1000",
        "The maximum number of incremental fetch sessions (KIP-227). Clients without a session use full fetch \
         requests and responses.",
    )
    .at_least(0),
    Key::unset(
        "metadata.log.dir",
        String,
        "The directory in which a new node stores the metadata log. The default is the first of `log.dirs`. An \
         existing metadata log stays in the directory of `log.dirs` that has it.",
    ),
    Key::unset(
        "node.id",
        Int,
        "The ID of this node in the cluster. If it is unset or -1, the node uses the ID stored in its data directory, \
         then its position in the controller list, then 1.",
    )
    .at_least(-1),
    Key::broker(
        "num.partitions",
        Int,
        "1",
        "The number of partitions of topics that are created without a partition count.",
    )
    .at_least(1),
    Key::broker(
        "queued.max.request.bytes",
        Long,
        "-1",
        "The maximum bytes of requests held in memory across all connections. Requests that do not fit are spooled to \
         temporary files in the data directory. The default, -1, means a quarter of the memory limit.",
    ),
    Key::broker(
        "quota.window.num",
        Int,
        "11",
        "The number of samples retained for byte rate, request time and connection rate quotas. Values above 100 are \
         treated as 100.",
    )
    .at_least(1),
    Key::broker(
        "quota.window.size.seconds",
        Int,
        "1",
        "The duration of each sample for client quotas, in seconds. Values above 3600 are treated as 3600.",
    )
    .at_least(1),
    Key::broker(
        "socket.request.max.bytes",
        Int,
        "104857600",
        "The maximum size of a request, in bytes. A connection that announces a larger request is closed. The default \
         is 104857600, or half the memory limit if that is less.",
    )
    .at_least(1)
    .sized_by_memory(),
    Key::broker(
        "socket.send.buffer.bytes",
        Int,
        "102400",
        "Limits the unsent response bytes that the kernel buffers for a slow client. As with SO_SNDBUF, it may buffer \
         up to twice this value. Bytes in flight do not count. If it is -1, the kernel sets the limit, which can \
         reach megabytes.",
    )
    .at_least(-1),
    Key::broker(
        "telemetry.max.bytes",
        Int,
        "1048576",
        "The maximum compressed size of one client telemetry push (KIP-714), in bytes.",
    )
    .at_least(1),
];

/// Keys for consumer groups and committed offsets.
pub(crate) static GROUP_KEYS: &[Key] = &[
    Key::broker(
        "group.consumer.assignors",
        List,
        "uniform,range",
        "The server-side assignors for groups that use the consumer protocol. A consumer may request any of them; the \
         first is the default.",
    )
    .check(Check::EachOneOf(ASSIGNORS)),
    Key::broker(
        "group.consumer.heartbeat.interval.ms",
        Int,
        "5000",
        "The heartbeat interval for members of groups that use the consumer protocol, in milliseconds. A member that \
         is waiting for partitions is given a shorter interval.",
    )
    .at_least(1),
    Key::broker(
        "group.consumer.max.size",
        Int,
        NO_LIMIT,
        "The maximum number of members in a group that uses the consumer protocol.",
    )
    .at_least(1),
    Key::broker(
        "group.consumer.migration.policy",
        String,
        "bidirectional",
        "Controls how a non-empty group may convert between the classic and consumer protocols. `upgrade`: a classic \
         group converts when a consumer protocol member joins. `downgrade`: a consumer group converts to classic when \
         its last consumer protocol member leaves. `bidirectional`: both. `disabled`: neither, and classic members \
         cannot join a group that uses the consumer protocol.",
    )
    .check(Check::Text(check_migration_policy, "bidirectional, upgrade, downgrade, disabled")),
    Key::broker(
        "group.consumer.session.timeout.ms",
        Int,
        "45000",
        "The session timeout for groups that use the consumer protocol, in milliseconds. A member that sends no \
         heartbeat for this long is removed.",
    )
    .at_least(1),
    Key::broker(
        "group.initial.rebalance.delay.ms",
        Int,
        "0",
        "How long the coordinator waits for more members to join an empty group before the first rebalance, in \
         milliseconds. Kafka's default is 3000; the default of 0 suits a single broker whose clients start one at a \
         time.",
    ),
    Key::broker(
        "group.max.session.timeout.ms",
        Int,
        "1800000",
        "The maximum session timeout that a group member may request, in milliseconds.",
    ),
    Key::broker("group.max.size", Int, NO_LIMIT, "The maximum number of members in a group.").at_least(1),
    Key::broker(
        "group.min.session.timeout.ms",
        Int,
        "6000",
        "The minimum session timeout that a group member may request, in milliseconds.",
    ),
    Key::broker(
        "offset.metadata.max.bytes",
        Int,
        "4096",
        "The maximum length of the metadata in an offset commit. As in Kafka, it is counted in UTF-16 code units, \
         which is one for most characters.",
    ),
    Key::broker(
        "offsets.retention.check.interval.ms",
        Long,
        "600000",
        "The interval between checks for expired offsets, in milliseconds.",
    )
    .at_least(1),
    Key::broker(
        "offsets.retention.minutes",
        Int,
        "10080",
        "How long the committed offsets of an empty group are retained, in minutes.",
    )
    .at_least(1),
    Key::broker(
        "offsets.topic.num.partitions",
        Int,
        "50",
        "The number of partitions of `__consumer_offsets`. It cannot change after the topic is created.",
    )
    .at_least(1),
    Key::broker(
        "offsets.topic.replication.factor",
        Short,
        "1",
        "The replication factor of `__consumer_offsets`. In a cluster, the default is 3, or the number of nodes if \
         that is lower.",
    )
    .at_least(1),
    Key::broker(
        "offsets.topic.segment.bytes",
        Int,
        "104857600",
        "The segment size of `__consumer_offsets`, in bytes. At least 1 MiB is used.",
    )
    .at_least(1),
];

/// Validates a group migration policy name, ignoring case as Kafka does.
fn check_migration_policy(policy: &str) -> Result<(), std::string::String> {
    match MigrationPolicy::from_name(policy) {
        Some(_) => Ok(()),
        None => Err("use bidirectional, upgrade, downgrade or disabled".to_owned()),
    }
}
