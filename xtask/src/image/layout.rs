//! The image's symlinks and directories: the paths at which users of other Kafka images expect tools, a shell and
//! mount points.

use std::collections::BTreeMap;

/// Directories in which Kafka images keep their tools. Each tool is a symlink to the binary, which dispatches on
/// `argv[0]`.
const TOOL_DIRECTORIES: [&str; 3] = ["opt/kafka/bin", "opt/bitnami/kafka/bin", "usr/bin"];
/// Kafka's tool names, linked with and without `.sh`.
const TOOLS: &[&str] = &[
    "connect-distributed",
    "connect-mirror-maker",
    "connect-standalone",
    "kafka-acls",
    "kafka-avro-console-consumer",
    "kafka-avro-console-producer",
    "kafka-broker-api-versions",
    "kafka-client-metrics",
    "kafka-cluster",
    "kafka-configs",
    "kafka-console-consumer",
    "kafka-console-producer",
    "kafka-console-share-consumer",
    "kafka-consumer-groups",
    "kafka-consumer-perf-test",
    "kafka-delegation-tokens",
    "kafka-delete-records",
    "kafka-dump-log",
    "kafka-e2e-latency",
    "kafka-features",
    "kafka-get-offsets",
    "kafka-groups",
    "kafka-jmx",
    "kafka-json-schema-console-consumer",
    "kafka-json-schema-console-producer",
    "kafka-leader-election",
    "kafka-log-dirs",
    "kafka-metadata-quorum",
    "kafka-metadata-shell",
    "kafka-mirror-maker",
    "kafka-producer-perf-test",
    "kafka-protobuf-console-consumer",
    "kafka-protobuf-console-producer",
    "kafka-reassign-partitions",
    "kafka-replica-verification",
    "kafka-run-class",
    "kafka-server-start",
    "kafka-server-stop",
    "kafka-share-consumer-perf-test",
    "kafka-share-groups",
    "kafka-storage",
    "kafka-streams-application-reset",
    "kafka-streams-groups",
    "kafka-topics",
    "kafka-transactions",
    "kafka-verifiable-consumer",
    "kafka-verifiable-producer",
    "zookeeper-security-migration",
    "zookeeper-server-start",
    "zookeeper-server-stop",
    "zookeeper-shell",
];
/// Confluent's readiness check, which has no `.sh` variant.
const BARE_TOOLS: &[&str] = &["cub"];

/// busybox applets used by Kafka scripts and for interactive debugging.
const APPLETS: &str = "[ [[ ash awk base64 basename cat chgrp chmod chown clear cmp cp crc32 cut date dc dd df diff \
    dirname du echo ed egrep env expand expr factor fallocate false fgrep find fold free grep groups gunzip gzip head \
    hexdump hostname id ip kill killall less link ln ls md5sum mkdir mkfifo mktemp more mv nc netstat nl nproc \
    nslookup od paste pidof ping printf ps pwd readlink realpath reset rev rm rmdir route sed seq setsid sha1sum \
    sha256sum sha512sum shred shuf sleep sort stat strings stty sync tac tail tar tee telnet test time timeout top \
    touch tr traceroute true truncate tty uname unexpand uniq unlink uptime usleep vi watch wc wget which whoami xargs \
    xxd yes zcat";

/// World-writable directories, so that the broker can run as any user. This is safe because only users that the
/// operator chose run in the container. A new volume inherits these permissions.
pub(crate) const WORLD_WRITABLE_DIRS: [&str; 9] = [
    "bitnami",
    "bitnami/kafka",
    "bitnami/kafka/data",
    "kafka",
    "var/lib/kafka",
    "var/lib/kafka/data",
    "var/lib/zookeeper",
    "var/lib/zookeeper/data",
    "var/lib/zookeeper/log",
];
/// Directories in which the broker's user may replace files. Third-party scripts write there through relative paths or
/// `sed -i`.
pub(crate) const USER_OWNED_DIRS: [&str; 4] = ["etc/confluent", "etc/confluent/docker", "opt/kafka", "opt/kafka/logs"];
/// Mount points and standard directories.
const EMPTY_DIRS: [&str; 14] = [
    "bitnami/kafka/config",
    "dev",
    "docker-entrypoint-initdb.d",
    "etc/kafka/secrets",
    "mnt/shared/config",
    "opt/bitnami/kafka/config",
    "proc",
    "run",
    "sys",
    "usr/local/bin",
    "usr/sbin",
    "var/log/kafka",
    "var/run",
    "var/tmp",
];
/// Other symlinks, as (path, target).
const LINKS: [(&str, &str); 7] = [
    ("bin", "usr/bin"),
    ("sbin", "usr/sbin"),
    ("usr/bin/sh", "bash"),
    ("etc/kafka/kafka.properties", "/opt/ottla/server.properties"),
    ("opt/bitnami/kafka/config/server.properties", "/opt/ottla/server.properties"),
    ("opt/kafka/config/kraft/server.properties", "/opt/ottla/server.properties"),
    ("opt/kafka/config/server.properties", "/opt/ottla/server.properties"),
];

/// Returns all symlinks, mapping path to target.
pub(crate) fn links() -> BTreeMap<String, String> {
    let mut links: BTreeMap<String, String> =
        applets().map(|applet| (format!("usr/bin/{applet}"), "busybox".to_owned())).collect();
    for directory in TOOL_DIRECTORIES {
        let suffixed = TOOLS.iter().map(|name| format!("{name}.sh"));
        for name in TOOLS.iter().chain(BARE_TOOLS).map(|name| (*name).to_owned()).chain(suffixed) {
            links.insert(format!("{directory}/{name}"), "/usr/bin/ottla".to_owned());
        }
    }
    links.extend(LINKS.map(|(from, to)| (from.to_owned(), to.to_owned())));
    links
}

/// Returns the directories that must exist even if empty.
pub(crate) fn directories() -> impl Iterator<Item = &'static str> {
    WORLD_WRITABLE_DIRS.iter().chain(&USER_OWNED_DIRS).chain(&EMPTY_DIRS).chain(&["tmp"]).copied()
}

/// The busybox commands (applets) for which the image has symlinks. The bundled busybox must provide them all.
pub(crate) fn applets() -> impl Iterator<Item = &'static str> {
    APPLETS.split_whitespace()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The source of the binary's tool catalog. It is read as text so that xtask need not build the `cli` crate.
    const CATALOG: &str = include_str!("../../../tools/kafka-tools/src/tool_table.rs");

    #[test]
    fn every_kafka_tool_has_a_symlink() {
        let tools: Vec<&str> = CATALOG
            .lines()
            .filter_map(|line| line.trim().strip_prefix("name: \"")?.strip_suffix("\","))
            .filter(|name| name.starts_with("kafka-"))
            .collect();
        assert!(tools.len() > 20, "failed to parse the tool catalog: {tools:?}");
        let links = links();
        for tool in tools {
            for name in [tool.to_owned(), format!("{tool}.sh")] {
                assert!(links.contains_key(&format!("usr/bin/{name}")), "{name} is missing in TOOLS");
            }
        }
    }
}
