//! `ottla doctor`: diagnoses why clients cannot use a cluster, and suggests remedies.
//!
//! The checks follow the steps that a client takes: reaching the bootstrap address (`reach.rs`, `first_bytes.rs`), TLS
//! and SASL (`entry.rs`), the advertised addresses (`brokers.rs`), memory and disk (`machine.rs`), cluster health
//! (`health.rs`), and producing and consuming a record (`round_trip.rs`). A check is skipped if an earlier failure
//! prevents it from working. Every check has a timeout.

mod brokers;
mod entry;
mod first_bytes;
mod health;
mod machine;
mod node_authentication;
mod reach;
mod report;
mod round_trip;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use client::health::partitions;
use client::{Cluster, Target};
use protocol::messages::metadata::MetadataResponse;
use tokio::time::timeout;

use crate::CLIENT_ID;
use crate::arguments::OutputArgs;
use crate::condition::dangers;
use crate::failure::Outcome;
use reach::{Reached, list};
use report::{Finding, Report};

/// The timeout multiplier for checks that send many requests.
const LONG: u32 = 3;

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// Timeout for each check, in milliseconds or with a unit such as 10s; tripled for the round-trip and group checks
    #[arg(long, visible_alias = "timeout", value_name = "DURATION", default_value_t = 5000, value_parser = timeout_ms)]
    pub(crate) timeout_ms: u64,
    /// Warn about consumer groups with at least this much lag
    #[arg(long, value_name = "RECORDS", default_value_t = 10_000, value_parser = clap::value_parser!(i64).range(1..))]
    pub(crate) lag: i64,
    /// Skip the round-trip and clock checks, which need permission to create, write, read and delete a temporary topic
    #[arg(long)]
    pub(crate) read_only: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

fn timeout_ms(text: &str) -> Result<u64, String> {
    let timeout_ms = crate::units::duration_ms(text)?;
    (100..=600_000)
        .contains(&timeout_ms)
        .then_some(timeout_ms)
        .ok_or_else(|| "must be between 100ms and 10m".to_owned())
}

pub(crate) async fn run(target: &Target, args: &DoctorArgs) -> Outcome {
    let mut report = Report::new(args.output);
    examine(target, args, &mut report).await?;
    report.finish()
}

async fn examine(target: &Target, args: &DoctorArgs, report: &mut Report) -> Outcome {
    let limit = Duration::from_millis(args.timeout_ms);
    let security = &target.security;
    let Some((address, door)) = bootstrap_door(target, limit, report).await? else { return Ok(()) };
    let (findings, is_in) = entry::enter(&address, security, limit).await;
    report.add_all(findings)?;
    if !is_in {
        return Ok(());
    }
    if door.peer.ip().is_loopback() {
        report.add(machine::memory(Path::new("/")))?;
    }
    let metadata = match brokers::metadata(&address, security, limit).await {
        Ok(metadata) => metadata,
        Err(finding) => return report.add(finding),
    };
    let (visited, findings) = brokers::visit(&metadata, (door.peer.ip(), security), limit).await;
    report.add_all(findings)?;
    for broker in &visited {
        report.add_all(machine::disk(broker, limit).await)?;
    }
    examine_cluster(visited.first(), &metadata, limit, report).await?;
    report.add_all(node_authentication::check(&visited).await)?;
    if visited.len() < metadata.brokers.len() {
        // The remaining checks need every broker, so they would only time out on the same problem.
        return Ok(());
    }
    match timeout(limit, Cluster::connect_as(&address, CLIENT_ID, Arc::clone(security))).await {
        Ok(Ok(cluster)) => {
            report.add_all(health::groups(&cluster, args.lag, limit * LONG).await)?;
            if !args.read_only {
                report.add_all(round_trip::check(&cluster, limit * LONG).await)?;
            }
            Ok(())
        }
        Ok(Err(error)) => report.add(Finding::fail("metadata", error.to_string(), "check the broker log")),
        Err(_) => report.add(Finding::fail("metadata", "the request timed out", "check the broker log")),
    }
}

/// Checks membership, partitions and fault tolerance through `broker`, if one was reachable.
async fn examine_cluster(
    broker: Option<&brokers::Visited>,
    metadata: &MetadataResponse,
    limit: Duration,
    report: &mut Report,
) -> Outcome {
    let (findings, members) = match broker {
        Some(broker) => health::members(&broker.connection, limit).await,
        None => Default::default(),
    };
    report.add_all(findings)?;
    let silences = members.as_ref().map(|members| members.silences.clone()).unwrap_or_default();
    let dangers = dangers(broker.map(|broker| &broker.connection), metadata, &silences).await;
    let all = metadata.topics.iter().map(|topic| topic.partitions.len()).sum();
    if members.as_ref().is_some_and(|members| members.controller.is_none()) {
        // Leaders and ISRs may be stale. Report known problems, but do not report the partitions as healthy.
        if !dangers.is_empty() {
            report.add_all(partitions(dangers, metadata.topics.len(), all))?;
        }
        let what = "partition health is unknown: leaders and ISRs are not updated without an active controller";
        return report.add(Finding::warn("partitions", what, "restore the controller quorum first"));
    }
    report.add_all(partitions(dangers, metadata.topics.len(), all))?;
    match broker.zip(members) {
        Some((broker, members)) => report.add_all(health::resilience(broker, &members, metadata).await),
        None => Ok(()),
    }
}

/// Checks every bootstrap address and returns the first that reaches a broker.
async fn bootstrap_door(
    target: &Target,
    limit: Duration,
    report: &mut Report,
) -> Result<Option<(String, Reached)>, crate::failure::Failure> {
    let mut door = None;
    for address in target.bootstrap.split(',').map(str::trim).filter(|address| !address.is_empty()) {
        match reach::reach(address, &target.security, limit).await {
            Ok(reached) => {
                report.add_all(good(&reached))?;
                door.get_or_insert((address.to_string(), reached));
            }
            Err(trouble) => report.add(Finding::fail(trouble.check(), trouble.what(), trouble.cure()))?,
        }
    }
    Ok(door)
}

fn good(reached: &Reached) -> Vec<Finding> {
    let name = Finding::ok("name", format!("{} resolves to {}", reached.host, list(&reached.addresses)));
    let tcp = if reached.deaf.is_empty() {
        Finding::ok("tcp", format!("{} accepts connections", reached.peer))
    } else {
        let what = format!("{} accepts connections, but {} does not", reached.peer, list(&reached.deaf));
        let cure = format!("clients that try only the first address will fail; use {} instead", reached.peer);
        Finding::warn("tcp", what, cure)
    };
    let what = match reached.apis {
        Some(apis) => format!("{} is a plaintext Kafka listener ({apis} APIs); clients must not use TLS", reached.peer),
        None => format!("{} is a TLS listener; clients must use TLS", reached.peer),
    };
    vec![name, tcp, Finding::ok("protocol", what)]
}
