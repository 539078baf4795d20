//! The keys of clusters, in Kafka's names: who takes part, who counts as alive, and how replicas follow.

use super::key::Kind::{Boolean, Int, List, Long, String};
use super::key::{Check, ConfigKey as Key};

/// Who takes part in the cluster, and how replicas are kept.
///
/// The times decide how long clients notice a dead broker. One whose process ended is found out at once, since its machine
/// refuses connections: they count only for one that is silent, as after a power cut. A broker that is fenced by mistake
/// costs a change of leaders, some milliseconds; so a session is much shorter than Kafka's 9 s. It still has room for ten
/// heartbeats: a pause of a few hundred milliseconds, as a busy machine makes them, fences nobody.
pub(crate) static CLUSTER_KEYS: &[Key] = &[
    Key::broker(
        "auto.leader.rebalance.enable",
        Boolean,
        "true",
        "Whether leaders move back by themselves to the brokers that are to lead first, as after a restart.",
    ),
    Key::broker(
        "broker.heartbeat.interval.ms",
        Int,
        "200",
        "How often each of several brokers says that it lives, in milliseconds.",
    ),
    Key::broker(
        "broker.session.timeout.ms",
        Int,
        "2000",
        "Silence after which one of several brokers is taken for dead and others lead its partitions, in milliseconds. One \
         whose process ended is found out at once. The same on every node.",
    ),
    Key::broker(
        "controller.listener.names",
        List,
        "",
        "Names of those of `listeners` on which nodes of a cluster reach each other's controllers. A node without \
         a list of controllers does not open them.",
    ),
    Key::broker(
        "controller.quorum.bootstrap.servers",
        List,
        "",
        "The controllers of the cluster, as `host:port` of each one's controller listener; the same list on every controller. \
         Without a port it is 9093. Without a list this node is standalone. `--cluster` sets it.",
    ),
    Key::broker(
        "controller.quorum.election.backoff.max.ms",
        Int,
        "1000",
        "The longest random delay before a failed controller election is retried, in milliseconds.",
    )
    .at_least(0),
    Key::broker(
        "controller.quorum.election.timeout.ms",
        Int,
        "1000",
        "How long a candidate for controller waits for votes, in milliseconds; at least 100 is used. It doubles with each \
         failed election, up to eight times, and twice the recent flush time of the metadata log is added.",
    )
    .at_least(0),
    Key::broker(
        "controller.quorum.fetch.timeout.ms",
        Int,
        "900",
        "How long a voter waits for a silent controller before it starts an election, in milliseconds; at least 450 is used. \
         A controller that waits for a slow flush is not silent. Use the same value on every node.",
    )
    .at_least(0),
    Key::broker(
        "controller.quorum.request.timeout.ms",
        Int,
        "2000",
        "How long connecting to another node of the quorum, or a simple request to it, may take, in milliseconds; at least \
         200 is used.",
    )
    .at_least(0),
    Key::broker(
        "controller.quorum.retry.backoff.ms",
        Int,
        "20",
        "The delay before a request to the controller is retried, in milliseconds; at least 1 is used.",
    )
    .at_least(0),
    Key::broker(
        "controller.quorum.voters",
        List,
        "",
        "The same with the number of each node, `id@host:port`.",
    ),
    Key::unset(
        "follower.replication.throttled.rate",
        Long,
        "Bytes per second that this broker copies of replicas which `follower.replication.throttled.replicas` of their topics \
         names, until they are in sync. `kafka-reassign-partitions --throttle` sets it, and `--verify` takes it back.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::unset(
        "inter.broker.listener.name",
        String,
        "The listener on which brokers reach each other. The default is the one called PLAINTEXT, or else the first.",
    ),
    Key::broker(
        "leader.imbalance.check.interval.seconds",
        Long,
        "300",
        "How often the controller looks for leaders that can move back, in seconds.",
    )
    .at_least(1),
    Key::broker(
        "leader.imbalance.per.broker.percentage",
        Int,
        "0",
        "Leaders stay away from a broker as long as no more than this share of the partitions that it is to lead first is \
         led by others.",
    )
    .check(Check::Between(0, 100)),
    Key::unset(
        "leader.replication.throttled.rate",
        Long,
        "The same of what others copy from this broker, by `leader.replication.throttled.replicas`.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "process.roles",
        List,
        "",
        "What the node is: `broker` hosts partitions and joins the listed controllers, `controller` votes in the metadata \
         quorum and hosts no partitions. The default is both.",
    )
    .check(Check::Text(role, "broker, controller")),
    Key::broker(
        "replica.fetch.backoff.ms",
        Int,
        "50",
        "How long a replica waits after a leader refused it or could not be reached, in milliseconds.",
    )
    .at_least(0),
    Key::broker("replica.fetch.max.bytes", Int, "1048576", "Bytes of one partition that a replica asks for at a time.")
        .at_least(0),
    Key::broker("replica.fetch.min.bytes", Int, "1", "Bytes for which a leader keeps replicas waiting."),
    Key::broker(
        "replica.fetch.response.max.bytes",
        Int,
        "10485760",
        "Bytes of all partitions that a replica asks for at a time.",
    )
    .at_least(0),
    Key::broker("replica.fetch.wait.max.ms", Int, "500", "How long a leader keeps replicas waiting, in milliseconds."),
    Key::broker(
        "replica.lag.time.max.ms",
        Long,
        "10000",
        "How long a replica may be behind its leader before acks=all no longer waits for it, in milliseconds.",
    ),
    Key::unset(
        "replica.selector.class",
        String,
        "With `org.apache.kafka.common.replica.RackAwareReplicaSelector` a consumer that says its `client.rack` reads from a \
         replica in that rack (`broker.rack`). The same on every node.",
    ),
];

fn role(role: &str) -> Result<(), std::string::String> {
    // A comma at the end is no role.
    if ["", "broker", "controller"].contains(&role) { Ok(()) } else { Err("There is no such role".into()) }
}
