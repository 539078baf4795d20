//! The broker settings of each node.

use std::path::Path;

use crate::ports::NodePorts;

/// The user may override these.
const DEFAULTS: [&str; 6] = [
    "ottla.log.level=warn",
    "group.streams.initial.rebalance.delay.ms=0",
    // Few partitions are quicker to create and to fail over.
    "offsets.topic.num.partitions=3",
    "share.coordinator.state.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    // The journal only makes flushes cheaper.
    "ottla.log.journal.bytes=0",
];

/// Why settings are refused, with the starts of their names.
const RESERVED: [(&str, &[&str]); 6] = [
    ("ottla dev keeps its data in TMPDIR", &["log.dir=", "log.dirs", "metadata.log.dir"]),
    ("ottla dev never flushes", &["ottla.durability"]),
    (
        "a temporary cluster would become part of that backup's history; ottla.restore.bucket only reads one",
        &["ottla.bucket="],
    ),
    ("fault rules need Fetch requests without sessions", &["max.incremental.fetch.session.cache.slots"]),
    (
        "ottla dev has its own plaintext listeners; see --port",
        &[
            "advertised.listeners",
            "controller.listener.names",
            "inter.broker.listener.name",
            "listener",
            "ottla.http.listener",
            "ottla.registry.listener",
            "ottla.users",
            "security.inter.broker.protocol",
        ],
    ),
    (
        "ottla dev forms its own cluster; see --nodes",
        &[
            "broker.id",
            "controller.quorum.auto.join",
            "controller.quorum.bootstrap",
            "controller.quorum.voters",
            "node.id",
            "ottla.cluster.secret",
            "ottla.join",
            "process.roles",
        ],
    ),
];

/// Returns the settings of each node, in the order of `ports`. They are `key=value`, and the last one of a key counts.
pub(crate) fn for_nodes(dir: &Path, ports: &[NodePorts], overrides: &[String]) -> Result<Vec<Vec<String>>, String> {
    for setting in overrides {
        let text = setting.to_ascii_lowercase().replace(char::is_whitespace, "");
        if let Some((reason, _)) =
            RESERVED.iter().find(|(_, starts)| starts.iter().any(|start| text.starts_with(start)))
        {
            return Err(format!("{} cannot be set: {reason}", setting.split('=').next().unwrap_or_default()));
        }
    }
    let dir = dir.to_str().filter(|dir| !dir.contains(',')).ok_or("set TMPDIR to a UTF-8 path without a comma")?;
    let voters = ports.iter().zip(1..).map(|(ports, id)| format!("{id}@{}", ports.controller.address()));
    let voters = voters.collect::<Vec<_>>().join(",");
    let random = || getrandom::u64().map_err(|error| format!("cannot get random bytes: {error}"));
    let secret = format!("{:016x}{:016x}", random()?, random()?);
    let for_node = |(node, id): (&NodePorts, i32)| {
        let mut settings: Vec<String> = DEFAULTS.map(str::to_owned).into_iter().chain(overrides.to_vec()).collect();
        settings.extend([
            format!("node.id={id}"),
            format!("log.dirs={dir}/node-{id}"),
            // With a port that it chooses itself, a new node need not wait for a cluster to claim its address.
            "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
            format!("advertised.listeners=PLAINTEXT://{}", node.kafka.address()),
            format!("ottla.http.listener={}", node.console.address()),
            format!("ottla.registry.listener={}", node.registry.address()),
            // Without sessions, every Fetch request names its topics, so that rules can match them.
            "max.incremental.fetch.session.cache.slots=0".to_owned(),
        ]);
        if ports.len() > 1 {
            let (internal, controller) = (node.internal.address(), node.controller.address());
            settings.extend([
                format!("listeners=PLAINTEXT://127.0.0.1:0,INTERNAL://{internal},CONTROLLER://{controller}"),
                "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned(),
                "inter.broker.listener.name=INTERNAL".to_owned(),
                "controller.listener.names=CONTROLLER".to_owned(),
                format!("controller.quorum.voters={voters}"),
                format!("ottla.cluster.secret={secret}"),
            ]);
        }
        settings
    };
    Ok(ports.iter().zip(1..).map(for_node).collect())
}
