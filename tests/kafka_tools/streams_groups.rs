//! The command lines of `kafka-streams-groups`, in execution order.

use client::Cluster;
use test_support::streams_member::StreamsMember;

pub(crate) const BROKER_ARGS: &[&str] = &["broker", "--set", "group.streams.initial.rebalance.delay.ms=0"];

pub(crate) const COMMAND_LINES: &[&str] = &[
    "topics @ --create --topic input --partitions 2",
    "console-producer @ --topic input --sync --reader-property parse.key=true <<< a\\t1\\na\\t2\\na\\t3\\n",
    "streams-member join",
    "streams-groups @ --list",
    "streams-groups @ --list --state",
    "streams-groups @ --list --state empty,notready",
    "groups @ --list --streams",
    "consumer-groups @ --list",
    "~streams-groups @ --describe --group app",
    "~streams-groups @ --describe --all-groups --offsets --verbose",
    "streams-groups @ --describe --group app --members",
    "streams-groups @ --describe --group app --members --verbose",
    "streams-groups @ --describe --group app --state",
    "streams-groups @ --describe --group app --state --verbose",
    "streams-groups @ --describe --group nope",
    "streams-groups @ --reset-offsets --group app --all-input-topics --to-earliest --execute",
    "streams-groups @ --delete-offsets --group app --input-topic input",
    "streams-groups @ --delete --group app",
    "streams-member leave",
    "streams-groups @ --describe --group app --state",
    "~streams-groups @ --reset-offsets --group app --all-input-topics --to-latest --dry-run",
    "streams-groups @ --reset-offsets --group app --input-topic input:0 --shift-by -1 --execute",
    "~streams-groups @ --reset-offsets --group app --input-topic input --to-current --dry-run --export",
    "streams-groups @ --reset-offsets --group app --input-topic app-store-changelog --to-latest --execute",
    "streams-groups @ --reset-offsets --group app --all-input-topics --to-latest",
    "streams-groups @ --delete-offsets --group app --all-input-topics",
    "streams-groups @ --delete-offsets --group app",
    "streams-groups @ --delete --group nope",
    "streams-groups @ --delete --group app --delete-internal-topic app-store-changelog",
    "streams-groups @ --delete --group app --delete-all-internal-topics",
    "topics @ --list --exclude-internal",
    "streams-groups @ --describe",
    "streams-groups @",
];

/// Makes a member `join` the group `app` and commit its offsets, or `leave` it.
pub(crate) fn run_member(address: &str, action: &str) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (cluster, mut member) = (Cluster::connect(address, "client").await.unwrap(), StreamsMember::new("one"));
        if action == "leave" {
            return member.leave(&cluster).await;
        }
        member.join_until_assigned(&cluster).await;
        member.commit(&cluster, 0, 1).await;
        member.commit(&cluster, 1, 0).await;
    });
}
