//! Config keys for cluster membership, liveness and replication, with Kafka's names.

use super::key::ConfigType::{Boolean, Int, List, Long, String};
use super::key::{Check, ConfigKey as Key};

/// Keys for cluster membership and replication.
///
/// The timeouts determine how long a dead broker affects clients. They matter only for an unresponsive broker, as after
/// a power failure: a broker whose process has exited is detected immediately, because its host refuses connections.
/// Fencing a broker by mistake costs only a leader change of a few milliseconds, so the session timeout is much shorter
/// than Kafka's 9 s. It still covers ten heartbeats, so a pause of a few hundred milliseconds on a busy machine does
/// not cause fencing.
pub(crate) static CLUSTER_KEYS: &[Key] = &[
    Key::broker(
        "auto.leader.rebalance.enable",
        Boolean,
        "true",
        "Whether leadership moves back to the preferred replicas automatically, for example after a restart.",
    ),
    Key::broker(
        "broker.heartbeat.interval.ms",
        Int,
        "200",
        "The interval between a broker's heartbeats to the controller, in milliseconds.",
    ),
    Key::broker(
        "broker.session.timeout.ms",
        Int,
        "2000",
        "How long the controller waits for a heartbeat before it fences a broker and fails over its partitions, in \
         milliseconds. A broker whose process has exited is detected immediately. Use the same value on every node.",
    ),
    Key::broker(
        "controller.listener.names",
        List,
        "",
        "The names of the `listeners` that nodes use to reach the controllers. A node without a list of controllers \
         does not open these listeners.",
    ),
    Key::broker(
        "controller.quorum.auto.join.enable",
        Boolean,
        "false",
        "Whether this node, if it is new to a running cluster, joins as with `ottla.join`: the cluster then chooses its \
         voters itself, and moves a share of the replicas to this node. The list of controllers only tells nodes where to \
         connect from then on.",
    ),
    Key::broker(
        "controller.quorum.bootstrap.servers",
        List,
        "",
        "The controllers of the cluster, as the `host:port` of each controller listener. The default port is 9093. \
         Use the same list on every controller. Without a list, the node runs standalone. `--cluster` sets this \
         value.",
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
        "How long a candidate for controller waits for votes, in milliseconds; at least 100 is used. It doubles with \
         each failed election, up to 8 times this value. Twice the metadata log's recent flush time is added.",
    )
    .at_least(0),
    Key::broker(
        "controller.quorum.fetch.timeout.ms",
        Int,
        "900",
        "How long a voter waits for an unresponsive controller before it starts an election, in milliseconds; at \
         least 450 is used. A controller that is waiting for a slow flush does not count as unresponsive. Use the \
         same value on every node.",
    )
    .at_least(0),
    Key::broker(
        "controller.quorum.request.timeout.ms",
        Int,
        "2000",
        "The timeout for connecting to another node of the quorum and for simple requests to it, in milliseconds; at \
         least 200 is used.",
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
        "The controllers of the cluster with their node IDs, as `id@host:port`. An alternative to \
         `controller.quorum.bootstrap.servers`.",
    ),
    Key::unset(
        "follower.replication.throttled.rate",
        Long,
        "The maximum rate, in bytes per second, at which this broker fetches out-of-sync replicas listed in a topic's \
         `follower.replication.throttled.replicas`. `kafka-reassign-partitions --throttle` sets it, and `--verify` \
         removes it.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::unset(
        "inter.broker.listener.name",
        String,
        "The listener used for communication between brokers. The default is the listener named PLAINTEXT, or \
         otherwise the first listener.",
    ),
    Key::broker(
        "leader.imbalance.check.interval.seconds",
        Long,
        "300",
        "The interval at which the controller checks whether leadership can move back to preferred replicas, in \
         seconds.",
    )
    .at_least(1),
    Key::broker(
        "leader.imbalance.per.broker.percentage",
        Int,
        "0",
        "The leader imbalance allowed per broker. Leadership moves back to a broker only when other brokers lead more \
         than this percentage of the partitions for which it is the preferred leader.",
    )
    .check(Check::Between(0, 100)),
    Key::unset(
        "leader.replication.throttled.rate",
        Long,
        "The maximum rate, in bytes per second, at which this broker serves out-of-sync followers of the replicas \
         listed in a topic's `leader.replication.throttled.replicas`.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "process.roles",
        List,
        "",
        "The roles of this node. A `broker` hosts partitions and joins the listed controllers. A `controller` votes \
         in the metadata quorum and hosts no partitions. The default is both roles.",
    )
    .check(Check::Text(check_role, "broker, controller")),
    Key::unset(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        Long,
        "The maximum rate, in bytes per second, at which this broker copies replicas between its log directories. \
         `kafka-reassign-partitions --replica-alter-log-dirs-throttle` sets it, and `--verify` removes it.",
    )
    .cluster_wide(),
    Key::broker(
        "replica.fetch.backoff.ms",
        Int,
        "50",
        "How long a follower waits before it retries after a fetch error or an unreachable leader, in milliseconds.",
    )
    .at_least(0),
    Key::broker(
        "replica.fetch.max.bytes",
        Int,
        "1048576",
        "The maximum bytes that a follower fetches per partition in one request.",
    )
    .at_least(0),
    Key::broker(
        "replica.fetch.min.bytes",
        Int,
        "1",
        "The minimum bytes that a leader accumulates before it responds to a follower's fetch, waiting up to \
         `replica.fetch.wait.max.ms`.",
    ),
    Key::broker(
        "replica.fetch.response.max.bytes",
        Int,
        "10485760",
        "The maximum bytes that a follower fetches across all partitions in one request.",
    )
    .at_least(0),
    Key::broker(
        "replica.fetch.wait.max.ms",
        Int,
        "500",
        "The maximum time that a follower's fetch waits at the leader for data, in milliseconds.",
    ),
    Key::broker(
        "replica.lag.time.max.ms",
        Long,
        "10000",
        "How long a follower may lag behind its leader before it is removed from the ISR, in milliseconds.",
    ),
    Key::unset(
        "replica.selector.class",
        String,
        "Set to `org.apache.kafka.common.replica.RackAwareReplicaSelector` to let a consumer fetch from a replica \
         whose `broker.rack` matches its `client.rack`. Use the same value on every node.",
    ),
];

fn check_role(role: &str) -> Result<(), std::string::String> {
    // Accept an empty item, so that the list may have a trailing comma.
    if ["", "broker", "controller"].contains(&role) {
        Ok(())
    } else {
        Err("Unknown role; use broker, controller or both".into())
    }
}
