//! `kafka-metadata-quorum`: describes the metadata quorum, and adds or removes its voters.

use protocol::Uuid;
use toolkit::admin::quorum::{self, QuorumInfo, ReplicaState};
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::flags::{Flag, ParsedArgs, switch, value};
use super::table::tabbed;
use super::{BOOTSTRAP_CONTROLLER, cluster_endpoint, quorum_voters, subcommand, to_java_failure};

pub(crate) const FLAGS: &[Flag] = &[
    value("bootstrap-server", "host:port", "Comma-separated list of brokers to connect to"),
    BOOTSTRAP_CONTROLLER,
    value(
        "command-config",
        "file",
        "Client properties file; for add-controller, also the new controller's configuration",
    ),
    switch("status", "describe: show a summary of the quorum"),
    switch("replication", "describe: show the replication progress of each node"),
    switch("human-readable", "describe --replication: show timestamps as elapsed time"),
    value("controller-id", "n", "remove-controller: ID of the voter").with_aliases(&["i"]),
    value("controller-directory-id", "id", "remove-controller: directory ID of the voter").with_aliases(&["d"]),
    switch("unregister", "remove-controller: also unregister the controller"),
    switch("dry-run", "add-controller, remove-controller: show the change without making it"),
];

const COLUMNS: [&str; 7] =
    ["NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let command = subcommand(parsed, &["describe", "add-controller", "remove-controller"])?;
    match (command, parsed.has("status"), parsed.has("replication")) {
        ("describe", true, true) => {
            let text = "Only one of --status or --replication should be specified with describe sub-command";
            Err(Failure::Input(text.into()))
        }
        ("describe", true, false) if parsed.has("human-readable") => {
            Err(Failure::Input("The option --human-readable is only supported along with --replication".into()))
        }
        ("describe", true, false) => print_text(&status(parsed).await?),
        ("describe", false, true) => print_text(&format_replication(parsed).await?),
        ("describe", false, false) => {
            let text = "One of --status or --replication must be specified with describe sub-command";
            Err(Failure::Input(text.into()))
        }
        ("add-controller", ..) => quorum_voters::add(parsed).await,
        _ => quorum_voters::remove(parsed).await,
    }
}

async fn status(parsed: &ParsedArgs) -> Result<String, Failure> {
    let endpoint = cluster_endpoint(parsed).await?;
    let quorum = quorum::describe(&endpoint).await.map_err(to_java_failure)?;
    let leader = leader(&quorum)?;
    let state = &quorum.state;
    let slowest_voter = state.current_voters.iter().min_by_key(|voter| voter.log_end_offset).unwrap_or(leader);
    let (leader_caught_up_ms, follower_caught_up_ms) =
        (leader.last_caught_up_timestamp, slowest_voter.last_caught_up_timestamp);
    let lag_ms = if leader == slowest_voter {
        0
    } else if leader_caught_up_ms < 0 || follower_caught_up_ms < 0 {
        -1
    } else {
        leader_caught_up_ms - follower_caught_up_ms
    };
    Ok(format!(
        "ClusterId:              {}\nLeaderId:               {}\nLeaderEpoch:            {}\nHighWatermark:          {}\n\
         MaxFollowerLag:         {}\nMaxFollowerLagTimeMs:   {lag_ms}\nCurrentVoters:          {}\n\
         CurrentObservers:       {}\n",
        endpoint.cluster.cluster_id,
        state.leader_id,
        state.leader_epoch,
        state.high_watermark,
        leader.log_end_offset - slowest_voter.log_end_offset,
        format_members(&quorum, &state.current_voters),
        format_members(&quorum, &state.observers),
    ))
}

fn leader(quorum: &QuorumInfo) -> Result<&ReplicaState, Failure> {
    quorum.leader().ok_or_else(|| Failure::Input("the quorum leader is not among the voters; try again".into()))
}

fn format_members(quorum: &QuorumInfo, replicas: &[ReplicaState]) -> String {
    let member = |replica: &ReplicaState| {
        let mut text = format!("{{\"id\": {}", replica.replica_id);
        if replica.replica_directory_id != Uuid::ZERO {
            text.push_str(&format!(", \"directoryId\": \"{}\"", replica.replica_directory_id));
        }
        let node = quorum.nodes.iter().find(|node| node.node_id == replica.replica_id);
        let listeners = node.into_iter().flat_map(|node| &node.listeners);
        let endpoints: Vec<String> =
            listeners.map(|listener| format!("\"{}://{}:{}\"", listener.name, listener.host, listener.port)).collect();
        if !endpoints.is_empty() {
            text.push_str(&format!(", \"endpoints\": [{}]", endpoints.join(", ")));
        }
        text + "}"
    };
    format!("[{}]", replicas.iter().map(member).collect::<Vec<_>>().join(", "))
}

async fn format_replication(parsed: &ParsedArgs) -> Result<String, Failure> {
    let quorum = quorum::describe(&cluster_endpoint(parsed).await?).await.map_err(to_java_failure)?;
    let leader = leader(&quorum)?;
    let now_ms = parsed.has("human-readable").then(now_ms);
    let row = |replica: &ReplicaState, status: &str| {
        let time = |timestamp_ms: i64| match now_ms {
            Some(now_ms) if timestamp_ms >= 0 => format!("{} ms ago", (now_ms - timestamp_ms).max(0)),
            _ => timestamp_ms.to_string(),
        };
        [
            replica.replica_id.to_string(),
            replica.replica_directory_id.to_string(),
            replica.log_end_offset.to_string(),
            (leader.log_end_offset - replica.log_end_offset).to_string(),
            time(replica.last_fetch_timestamp),
            time(replica.last_caught_up_timestamp),
            status.to_string(),
        ]
    };
    let followers = quorum.state.current_voters.iter().filter(|voter| *voter != leader);
    let mut rows = vec![COLUMNS.map(str::to_owned), row(leader, "Leader")];
    rows.extend(followers.map(|voter| row(voter, "Follower")));
    rows.extend(quorum.state.observers.iter().map(|observer| row(observer, "Observer")));
    Ok(tabbed(&rows))
}

#[cfg(test)]
mod tests {
    use protocol::messages::describe_quorum::Listener;
    use toolkit::admin::quorum::{Node, PartitionData};

    use super::*;

    #[test]
    fn members_include_directory_id_and_endpoints_when_known() {
        let replica =
            |replica_id, replica_directory_id| ReplicaState { replica_id, replica_directory_id, ..Default::default() };
        let listener = Listener { name: "CONTROLLER".into(), host: "c".into(), port: 9093 };
        let quorum =
            QuorumInfo { state: PartitionData::default(), nodes: vec![Node { node_id: 2, listeners: vec![listener] }] };
        let shown = format_members(&quorum, &[replica(1, Uuid([1; 16])), replica(2, Uuid::ZERO)]);
        let expected =
            r#"[{"id": 1, "directoryId": "AQEBAQEBAQEBAQEBAQEBAQ"}, {"id": 2, "endpoints": ["CONTROLLER://c:9093"]}]"#;
        assert_eq!(shown, expected);
        assert_eq!(format_members(&quorum, &[]), "[]");
    }
}
