//! The keys of the broker, in Kafka's names. A key is here because something acts on it; names that Kafka knows and we
//! do not act on are in `idle_keys.rs` and `unenforced.rs`.

use state::group::MigrationPolicy;

use super::connections_per_ip;
use super::key::Kind::{Boolean, Int, List, Long, Short, String};
use super::key::{Check, ConfigKey as Key};

const NO_LIMIT: &str = "2147483647";
const ASSIGNORS: &[&str] = &[
    "uniform",
    "range",
    "org.apache.kafka.coordinator.group.assignor.UniformAssignor",
    "org.apache.kafka.coordinator.group.assignor.RangeAssignor",
];

/// Who the broker is, where it listens, where its data lies, and what clients may do to it.
pub(crate) static SERVER_KEYS: &[Key] = &[
    Key::unset(
        "advertised.listeners",
        List,
        "Addresses that clients are told to use, `NAME://host:port`, for some or \
        all names of `listeners`. An empty host, or a listener without an entry, is answered with the address on which \
        that very client reached the broker.",
    )
    .per_broker(),
    Key::broker(
        "auto.create.topics.enable",
        Boolean,
        "true",
        "Whether asking for a topic that does not exist creates \
        it, if the client allows that.",
    ),
    Key::broker("broker.id", Int, "-1", "The older name of `node.id`. -1 leaves the choice to `node.id`.").at_least(-1),
    Key::unset("broker.rack", String, "The rack or zone of this broker, told to clients."),
    Key::broker(
        "connections.max.idle.ms",
        Long,
        "600000",
        "Milliseconds without a request after which a connection is \
        closed; negative is never.",
    ),
    Key::broker(
        "controller.quota.window.num",
        Int,
        "11",
        "Samples over which the partitions are counted that a client creates and deletes, for its quota; more than 100 \
         count as 100.",
    )
    .at_least(1),
    Key::broker("controller.quota.window.size.seconds", Int, "1", "Length of such a sample; more than 3600 count as 3600.")
        .at_least(1),
    Key::broker(
        "default.replication.factor",
        Int,
        "1",
        "Replicas of a topic that is created without a number. Among several nodes the default is 3, or as many as there \
         are.",
    )
    .check(Check::Between(1, 32_767)),
    Key::broker(
        "delete.topic.enable",
        Boolean,
        "true",
        "Whether topics may be deleted; if not, DeleteTopics is \
        refused with TOPIC_DELETION_DISABLED.",
    ),
    Key::broker(
        "fetch.max.bytes",
        Int,
        "57671680",
        "Bytes of records that one fetch may answer with, whatever the \
        client asks for. The default is 57671680, or a quarter of the memory limit if that is less.",
    )
    .at_least(1024)
    .sized_by_memory(),
    Key::broker(
        "listener.security.protocol.map",
        String,
        "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
        "The security protocol of each listener name, `NAME:PROTOCOL`: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL. Names in \
        `controller.listener.names` need no entry in the default.",
    ),
    Key::broker(
        "listeners",
        List,
        "PLAINTEXT://127.0.0.1:9092",
        "Where to listen: `NAME://host:port`, several \
        separated by commas. An empty host is every address, port 0 a free one. Every address is those of IPv4 and of \
        IPv6, as far as the machine has them; `localhost` and the default are `127.0.0.1` and `::1`. When only \
        `advertised.listeners` is set, the default is every address: on its ports if it came from the environment, else \
        on 9092.",
    ),
    Key::broker("log.dir", List, "ottla-data", "The directory of the data, when `log.dirs` is not set."),
    Key::unset("log.dirs", List, "The directory of the data. One: several are refused."),
    Key::broker(
        "max.connections",
        Int,
        NO_LIMIT,
        "Connections open at the same time. The default is one for \
        every 32 KiB of the memory limit.",
    )
    .at_least(0)
    .cluster_wide()
    .sized_by_memory(),
    Key::broker("max.connections.per.ip", Int, NO_LIMIT, "Connections open at the same time from one address.")
        .at_least(0)
        .cluster_wide(),
    Key::broker(
        "max.connections.per.ip.overrides",
        String,
        "",
        "The same for single hosts, `host:count`, several separated by commas. The addresses of a name are looked up \
        once.",
    )
    .check(Check::Text(connections_per_ip::check, "host:count of each"))
    .cluster_wide(),
    Key::broker(
        "max.incremental.fetch.session.cache.slots",
        Int,
        "1000",
        "Incremental fetch sessions remembered \
        (KIP-227). A client without one sends and gets complete lists.",
    )
    .at_least(0),
    Key::unset("node.id", Int, "The number of this broker in the cluster. Without it, or with -1, the broker is number 1.")
        .at_least(-1),
    Key::broker("num.partitions", Int, "1", "Partitions of a topic that is created without a number.").at_least(1),
    Key::broker(
        "queued.max.request.bytes",
        Long,
        "-1",
        "Bytes of requests in memory at the same time, over all \
        connections. Requests that do not fit are received into temporary files in the log directory. The default, -1, is a quarter of the memory limit.",
    ),
    Key::broker(
        "quota.window.num",
        Int,
        "11",
        "Samples over which bytes, time and connections are counted of a client that has a quota; more than 100 count as \
         100.",
    )
    .at_least(1),
    Key::broker("quota.window.size.seconds", Int, "1", "Length of such a sample; more than 3600 count as 3600.")
        .at_least(1),
    Key::broker(
        "socket.request.max.bytes",
        Int,
        "104857600",
        "The largest request. A connection that announces a \
        larger one is closed. The default is 104857600, or half the memory limit if that is less.",
    )
    .at_least(1)
    .sized_by_memory(),
    Key::broker(
        "socket.send.buffer.bytes",
        Int,
        "102400",
        "Bytes of answers that the kernel takes and cannot send yet, because the client does not read or is slow: twice as \
        many at most, as with SO_SNDBUF. What is under way does not count. -1 leaves the bound to the kernel, which may \
        take megabytes.",
    )
    .at_least(-1),
    Key::broker(
        "telemetry.max.bytes",
        Int,
        "1048576",
        "The most that a client may push at a time of what it measures of itself (KIP-714), as it is compressed.",
    )
    .at_least(1),
];

/// Consumer groups and what they commit.
pub(crate) static GROUP_KEYS: &[Key] = &[
    Key::broker(
        "group.consumer.assignors",
        List,
        "uniform,range",
        "Who divides the partitions of a group of the consumer \
        protocol. A consumer may wish for any of these; without a wish it is the first.",
    )
    .check(Check::EachOneOf(ASSIGNORS)),
    Key::broker(
        "group.consumer.heartbeat.interval.ms",
        Int,
        "5000",
        "How often a member of a group of the consumer protocol \
        is to be heard of. A member that waits for partitions is told to come sooner.",
    )
    .at_least(1),
    Key::broker("group.consumer.max.size", Int, NO_LIMIT, "Members of one group of the consumer protocol.").at_least(1),
    Key::broker(
        "group.consumer.migration.policy",
        String,
        "bidirectional",
        "Which way a group that has members may go from one \
        protocol to the other. upgrade: a classic group becomes one of the consumer protocol when a member of that protocol \
        joins. downgrade: such a group becomes classic when its last member of the consumer protocol goes. disabled: \
        neither, and no member of the classic protocol comes into a group of the other.",
    )
    .check(Check::Text(migration_policy, "bidirectional, upgrade, downgrade, disabled")),
    Key::broker(
        "group.consumer.session.timeout.ms",
        Int,
        "45000",
        "Silence after which a member of a group of the consumer \
        protocol is taken for dead.",
    )
    .at_least(1),
    Key::broker(
        "group.initial.rebalance.delay.ms",
        Int,
        "0",
        "How long an empty group waits for more members after \
        its first. Kafka waits 3000; a broker that is alone serves clients that are started one by one, and answers at \
        once.",
    ),
    Key::broker("group.max.session.timeout.ms", Int, "1800000", "The longest session timeout a member may ask for."),
    Key::broker("group.max.size", Int, NO_LIMIT, "Members of one group.").at_least(1),
    Key::broker("group.min.session.timeout.ms", Int, "6000", "The shortest session timeout a member may ask for."),
    Key::broker(
        "offset.metadata.max.bytes",
        Int,
        "4096",
        "Length of the text that a client may commit with an offset. \
        Counted as Kafka does, in units of UTF-16: one for nearly every character.",
    ),
    Key::broker(
        "offsets.retention.check.interval.ms",
        Long,
        "600000",
        "Milliseconds between two searches for expired \
        offsets.",
    )
    .at_least(1),
    Key::broker(
        "offsets.retention.minutes",
        Int,
        "10080",
        "How long a group without members keeps its offsets, in \
        minutes.",
    )
    .at_least(1),
    Key::broker(
        "offsets.topic.num.partitions",
        Int,
        "50",
        "Partitions of `__consumer_offsets`. Fixed when the topic \
        is first created.",
    )
    .at_least(1),
    Key::broker(
        "offsets.topic.replication.factor",
        Short,
        "1",
        "Replicas of `__consumer_offsets`. Among several nodes \
        the default is 3, or as many as there are.",
    )
    .at_least(1),
    Key::broker("offsets.topic.segment.bytes", Int, "104857600", "`segment.bytes` of `__consumer_offsets`, 1 MiB at least.")
        .at_least(1),
];

/// In any case, as in Kafka.
fn migration_policy(policy: &str) -> Result<(), std::string::String> {
    match MigrationPolicy::from_name(policy) {
        Some(_) => Ok(()),
        None => Err("say bidirectional, upgrade, downgrade or disabled".to_owned()),
    }
}
