//! `ottla cluster`: shows the brokers, the controllers and unhealthy partitions.

use client::health::{NO_CONTROLLER, ProblemGroup, Voter, duration};
use client::{ClientError, Cluster};
use protocol::messages::describe_cluster::DescribeClusterBroker;
use protocol::messages::metadata::MetadataRequest;
use serde::Serialize;
use toolkit::admin::quorum::Node;
use toolkit::error::Outcome;
use toolkit::table::Table;
use toolkit::terminal_output::{OutputArgs, print_as};

use crate::health::{Membership, partition_risks};

#[derive(Serialize)]
struct ClusterDescription {
    cluster_id: String,
    controller: Option<i32>,
    brokers: Vec<Broker>,
    /// The voters of the metadata quorum, including dedicated controllers.
    voters: Vec<Controller>,
    /// Under-replicated and offline partitions.
    #[serde(rename = "dangers")]
    partition_risks: Vec<ProblemGroup>,
}

#[derive(Serialize)]
struct Broker {
    broker: i32,
    host: String,
    port: i32,
    rack: Option<String>,
    fenced: bool,
    /// For a fenced broker, the time since the controller last heard from it, if known.
    #[serde(rename = "silent_ms")]
    ms_since_contact: Option<i64>,
}

#[derive(Serialize)]
struct Controller {
    node: i32,
    /// The host of the quorum listener; `None` on a standalone node.
    host: Option<String>,
    port: Option<u16>,
    is_broker: bool,
    /// The reason why the voter does not count toward a majority, if any.
    problem: Option<String>,
}

impl Controller {
    fn new(voter: &Voter, endpoints: &[Node]) -> Controller {
        let listener =
            endpoints.iter().find(|node| node.node_id == voter.node_id).and_then(|node| node.listeners.first());
        Controller {
            node: voter.node_id,
            host: listener.map(|listener| listener.host.clone()),
            port: listener.map(|listener| listener.port),
            is_broker: voter.is_broker,
            problem: voter.state.problem(),
        }
    }
}

impl Broker {
    fn note(&self, controller: Option<i32>) -> String {
        match (self.fenced, self.ms_since_contact) {
            (true, Some(ms)) => format!("fenced, last seen {} ago", duration(ms)),
            (true, None) => "fenced".into(),
            _ if controller.is_none() => "state unknown".into(),
            _ if controller == Some(self.broker) => "controller".into(),
            _ => String::new(),
        }
    }
}

pub(crate) async fn run(cluster: &Cluster, output: OutputArgs) -> Outcome {
    let connection = cluster.any().await?;
    let Membership { cluster: description, controller, ms_since_contact, voters, endpoints } =
        Membership::query(&connection).await?;
    let request = MetadataRequest { topics: None, allow_auto_topic_creation: false, ..Default::default() };
    let metadata = connection.send(&request).await?;
    ClientError::check("the topics", metadata.error_code, None)?;
    let risks = partition_risks(Some(connection.as_ref()), &metadata, &ms_since_contact).await;
    let broker = |broker: DescribeClusterBroker| Broker {
        ms_since_contact: ms_since_contact.get(&broker.broker_id).copied().filter(|_| broker.is_fenced),
        broker: broker.broker_id,
        host: broker.host,
        port: broker.port,
        rack: broker.rack,
        fenced: broker.is_fenced,
    };
    let brokers = description.brokers.into_iter().map(broker).collect();
    let voters = voters.iter().map(|voter| Controller::new(voter, &endpoints)).collect();
    let described =
        ClusterDescription { cluster_id: description.cluster_id, controller, brokers, voters, partition_risks: risks };
    print_as(output, &described, format_description)
}

fn format_description(described: &ClusterDescription) -> String {
    let mut table = Table::new(&["BROKER", "HOST", "PORT", "RACK", "NOTE"]);
    for broker in &described.brokers {
        let (rack, note) = (broker.rack.clone().unwrap_or_default(), broker.note(described.controller));
        table.row([broker.broker.to_string(), broker.host.clone(), broker.port.to_string(), rack, note]);
    }
    let mut text = format!("cluster {}\n{table}", described.cluster_id);
    if described.voters.iter().any(|voter| !voter.is_broker) {
        let mut table = Table::new(&["CONTROLLER", "HOST", "PORT", "NOTE"]);
        for voter in &described.voters {
            let active = (described.controller == Some(voter.node)).then(|| "active".to_owned());
            let port = voter.port.map(|port| port.to_string());
            let row = [Some(voter.node.to_string()), voter.host.clone(), port, active.or(voter.problem.clone())];
            table.row(row.map(Option::unwrap_or_default));
        }
        text.push_str(&table.to_string());
    }
    if described.controller.is_none() {
        let (problem, remedy) = NO_CONTROLLER;
        text.push_str(&format!("{problem}: {remedy}\n"));
    }
    for risk in &described.partition_risks {
        text.push_str(&format!("{}: {}\n", risk.what, risk.cure));
    }
    text
}
