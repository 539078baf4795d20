//! The Examples section of each command's `--help`. The examples are kept in one table so that a test can parse them
//! all.

use clap::Command;

const EXAMPLES: &[(&str, &[&str])] = &[
    (
        "ottla",
        &[
            "ottla",
            "ottla topic create orders --partitions 3",
            "ottla produce orders < orders.txt",
            "ottla consume orders --exit-at-end",
            "ottla doctor -b kafka:9092",
        ],
    ),
    (
        "ottla broker",
        &[
            "ottla broker --config server.properties",
            "ottla broker --set log.dirs=/var/lib/ottla",
            "ottla broker --set node.id=1 --cluster node1,node2,node3",
            "ottla broker --join node1:9092",
        ],
    ),
    (
        "ottla import kafka",
        &["ottla import kafka /var/lib/kafka/data --dry-run", "ottla import kafka /var/lib/kafka/data --remove-source"],
    ),
    ("ottla dev", &["ottla dev", "ottla dev --nodes 3 --topic orders:3 -- go test ./..."]),
    ("ottla fault error", &["ottla fault error NOT_ENOUGH_REPLICAS --api Produce --topic orders --count 3"]),
    ("ottla fault delay", &["ottla fault delay 2s --api OffsetCommit --group billing"]),
    ("ottla fault disconnect", &["ottla fault disconnect --client-id checkout --count 1"]),
    ("ottla fault drop-response", &["ottla fault drop-response --api Produce --count 1"]),
    ("ottla fault list", &["ottla fault list"]),
    ("ottla fault clear", &["ottla fault clear"]),
    ("ottla fault stop", &["ottla fault stop 2 --kill"]),
    ("ottla fault start", &["ottla fault start 2"]),
    ("ottla fault move-leader", &["ottla fault move-leader orders --partition 1 --to 3"]),
    ("ottla fault move-coordinator", &["ottla fault move-coordinator --group billing"]),
    ("ottla fault compact", &["ottla fault compact state"]),
    ("ottla fault retention", &["ottla fault retention orders"]),
    ("ottla fault requests", &["ottla fault requests --api Produce -o json"]),
    ("ottla backup now", &["ottla backup now"]),
    ("ottla backup list", &["ottla backup list", "ottla backup list --bucket s3://backups/prod --points"]),
    ("ottla backup verify", &["ottla backup verify", "ottla backup verify --at 2026-03-01T14:30:00Z"]),
    (
        "ottla backup restore-topic",
        &[
            "ottla backup restore-topic orders",
            "ottla backup restore-topic orders --at 2026-03-01T14:30:00Z --as orders-old",
        ],
    ),
    ("ottla backup delete", &["ottla backup delete 20260301T143000000Z-5f0c21aa --execute"]),
    (
        "ottla mirror create",
        &[
            "ottla mirror create old --from kafka:9092",
            "ottla mirror create old --from kafka:9092 --topics 'orders|pay.*'",
        ],
    ),
    ("ottla mirror describe", &["ottla mirror describe", "ottla mirror describe old -o json"]),
    ("ottla mirror pause", &["ottla mirror pause old"]),
    ("ottla mirror resume", &["ottla mirror resume old"]),
    ("ottla mirror promote", &["ottla mirror promote old", "ottla mirror promote old --topics orders --idle-time 1m"]),
    ("ottla mirror failover", &["ottla mirror failover old"]),
    ("ottla mirror delete", &["ottla mirror delete old"]),
    ("ottla convert strimzi", &["ottla convert strimzi kafka.yaml node-pools.yaml > values.yaml"]),
    ("ottla kubernetes reconcile", &["ottla kubernetes reconcile my-cluster -b kafka:9092 --issue-certificates"]),
    ("ottla kubernetes node-label", &["ottla kubernetes node-label worker-1 topology.kubernetes.io/zone"]),
    ("ottla healthcheck", &["ottla healthcheck", "ottla healthcheck -b kafka:9092"]),
    ("ottla completion", &["ottla completion bash > ~/.local/share/bash-completion/completions/ottla"]),
    (
        "ottla topic create",
        &[
            "ottla topic create orders --partitions 6 --replication-factor 3",
            "ottla topic create events -c retention.ms=7d -c retention.bytes=1GiB",
        ],
    ),
    ("ottla topic list", &["ottla topic list --status", "ottla topic list --internal -o json"]),
    ("ottla topic describe", &["ottla topic describe orders"]),
    ("ottla topic grow", &["ottla topic grow orders --partitions 12"]),
    (
        "ottla topic alter",
        &[
            "ottla topic alter orders --config retention.ms=30d",
            "ottla topic alter orders --delete-config retention.ms",
            "ottla topic alter orders --replication-factor 3",
        ],
    ),
    ("ottla topic purge", &["ottla topic purge orders --partition 0 --before 1000", "ottla topic purge orders"]),
    ("ottla topic delete", &["ottla topic delete orders --if-exists"]),
    ("ottla topic apply", &["ottla topic apply -f topics.yaml --dry-run"]),
    (
        "ottla produce",
        &[
            "ottla produce orders < orders.txt",
            "ottla produce orders --key-separator : --header source=import < keyed.txt",
            "ottla produce orders --schema orders-value < orders.jsonl",
            "ottla produce orders --input json < export.jsonl",
        ],
    ),
    (
        "ottla consume",
        &[
            "ottla consume orders",
            "ottla consume orders --exit-at-end -o json",
            "ottla consume orders --newest 10 --filter '$.amount>100'",
            "ottla consume orders --since 2h --until 1h",
            "ottla consume orders --partition 0 --offset 100 --until-offset 200",
            "ottla consume orders --group billing",
        ],
    ),
    ("ottla replay", &["ottla replay dlq.jobs --dry-run", "ottla replay dlq.jobs --since 2h --filter '$.amount>100'"]),
    ("ottla group list", &["ottla group list"]),
    ("ottla group describe", &["ottla group describe billing", "ottla group describe billing -o json"]),
    ("ottla group history", &["ottla group history billing"]),
    (
        "ottla group reset",
        &[
            "ottla group reset billing --to earliest --dry-run",
            "ottla group reset billing --topic orders --to 2026-01-31T12:00Z",
            "ottla group reset billing --topic orders:0 --to -100",
        ],
    ),
    ("ottla group delete", &["ottla group delete billing"]),
    ("ottla group delete-offsets", &["ottla group delete-offsets billing orders"]),
    ("ottla config show", &["ottla config show --topic orders", "ottla config show --broker 1 --all"]),
    (
        "ottla config set",
        &[
            "ottla config set --topic orders retention.ms=7d segment.bytes=256MiB",
            "ottla config set --brokers min.insync.replicas=2",
        ],
    ),
    ("ottla config unset", &["ottla config unset --topic orders retention.ms"]),
    ("ottla user list", &["ottla user list"]),
    ("ottla user create", &["ottla user create alice", "ottla user create alice --password-file password.txt"]),
    ("ottla user set-password", &["ottla user set-password alice --password-file password.txt"]),
    ("ottla user delete", &["ottla user delete alice"]),
    ("ottla user apply", &["ottla user apply -f users.yaml --dry-run"]),
    ("ottla acl list", &["ottla acl list --user alice", "ottla acl list topic:orders"]),
    (
        "ottla acl allow",
        &["ottla acl allow alice consume topic:orders group:billing", "ottla acl allow alice produce 'topic:orders-*'"],
    ),
    ("ottla acl deny", &["ottla acl deny bob all topic:payroll"]),
    ("ottla acl remove", &["ottla acl remove alice produce topic:orders", "ottla acl remove alice"]),
    ("ottla acl check", &["ottla acl check alice write topic:orders"]),
    ("ottla quota list", &["ottla quota list"]),
    (
        "ottla quota set",
        &[
            "ottla quota set --user alice producer-byte-rate=10MiB",
            "ottla quota set --client-id '*' request-percentage=50",
        ],
    ),
    ("ottla quota unset", &["ottla quota unset --user alice producer-byte-rate"]),
    ("ottla snippet", &["ottla snippet java --topic orders", "ottla snippet kcat --command-config client.properties"]),
    ("ottla connector list", &["ottla connector list --connect http://connect:8083"]),
    ("ottla connector describe", &["ottla connector describe orders-sink"]),
    ("ottla connector restart", &["ottla connector restart orders-sink --task 0"]),
    ("ottla connector pause", &["ottla connector pause orders-sink"]),
    ("ottla connector resume", &["ottla connector resume orders-sink"]),
    ("ottla schema list", &["ottla schema list"]),
    ("ottla schema show", &["ottla schema show orders-value 2", "ottla schema show --id 7 --raw"]),
    ("ottla schema register", &["ottla schema register orders-value order.avsc"]),
    ("ottla schema check", &["ottla schema check orders-value order.avsc"]),
    ("ottla schema diff", &["ottla schema diff orders-value 1 2", "ottla schema diff orders-value order.avsc"]),
    ("ottla schema delete", &["ottla schema delete orders-value 1"]),
    ("ottla schema config", &["ottla schema config orders-value --set full"]),
    ("ottla schema mode", &["ottla schema mode --set readonly"]),
    ("ottla schema export", &["ottla schema export backup"]),
    ("ottla schema import", &["ottla schema import backup"]),
    ("ottla cluster describe", &["ottla cluster describe -o json"]),
    ("ottla cluster remove", &["ottla cluster remove 4,5", "ottla cluster remove 2-3 --lower-replication-factor"]),
    (
        "ottla cluster balance",
        &[
            "ottla cluster balance",
            "ottla cluster balance --execute --throttle 20MiB",
            "ottla cluster balance --drain 4,5 --execute",
        ],
    ),
    (
        "ottla cluster recover",
        &["ottla cluster recover /var/lib/ottla", "ottla cluster recover /var/lib/ottla --execute"],
    ),
    ("ottla doctor", &["ottla doctor -b kafka:9092", "ottla doctor --read-only -o json"]),
    ("ottla cert", &["ottla cert server", "ottla cert client alice"]),
    ("ottla perf", &["ottla perf produce", "ottla perf end-to-end --rate 10000"]),
    ("ottla log dump", &["ottla log dump ottla-data/orders-0 --records"]),
];

/// Adds examples to `command`, which is invoked as `path`, and to its subcommands. A command that declares its own
/// examples keeps them. A command that only groups subcommands shows the first example of each subcommand.
pub(crate) fn attach(command: Command, path: &str) -> Command {
    let command = command.mut_subcommands(|child| {
        let path = format!("{path} {}", child.get_name());
        attach(child, &path)
    });
    let lines: Vec<&str> = match EXAMPLES.iter().find(|(name, _)| *name == path) {
        Some((_, lines)) => lines.to_vec(),
        None => {
            let is_child = |name: &str| name.rsplit_once(' ').is_some_and(|(parent, _)| parent == path);
            EXAMPLES.iter().filter(|(name, _)| is_child(name)).filter_map(|(_, lines)| lines.first().copied()).collect()
        }
    };
    if lines.is_empty() || command.get_after_help().is_some() {
        return command;
    }
    command.after_help(format!("Examples:\n  {}", lines.join("\n  ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::command_definition;

    #[test]
    fn every_example_parses() {
        for line in EXAMPLES.iter().flat_map(|(_, lines)| *lines) {
            let args = line.split(' ').take_while(|arg| !["<", ">"].contains(arg));
            let parsed = command_definition().try_get_matches_from(args.map(|arg| arg.trim_matches('\'')));
            assert!(parsed.is_ok(), "{line}: {parsed:?}");
        }
    }

    #[test]
    fn every_command_has_examples() {
        let mut commands = vec![command_definition()];
        while let Some(mut command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            assert!(command.render_long_help().to_string().contains("Examples:"), "{}", command.get_name());
        }
    }
}
