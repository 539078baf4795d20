//! `ottla doctor`: diagnoses why clients cannot use a cluster, and suggests remedies.
//!
//! The checks follow the steps that a client takes: reaching the bootstrap address (`connectivity.rs`, `detect_protocol.rs`), TLS
//! and SASL (`tls_sasl.rs`), the advertised addresses (`advertised.rs`), memory (`memory.rs`), cluster health
//! (`health.rs`), and producing and consuming a record (`round_trip.rs`). A check is skipped if an earlier failure
//! prevents it from working. Every check has a timeout.

mod advertised;
mod connectivity;
mod detect_protocol;
mod health;
mod memory;
mod one_cluster;
mod report;
mod round_trip;
mod tls_sasl;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use client::Target;
use client::health::LAG_THRESHOLD;
use connectivity::{ReachedBroker, format_addresses};
use ordered::CollectOrdered;
use report::{Finding, Report};
use toolkit::error::Outcome;
use toolkit::terminal_output::OutputArgs;

/// The timeout multiplier for checks that send many requests.
const LONG_TIMEOUT_FACTOR: u32 = 3;

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// Timeout for each check, in milliseconds or with a unit such as 10s; tripled for the round-trip and group checks
    #[arg(long, visible_alias = "timeout", value_name = "DURATION", default_value_t = 5000, value_parser = timeout_ms)]
    pub(crate) timeout_ms: u64,
    /// Warn about consumer groups with at least this much lag
    #[arg(long, value_name = "RECORDS", default_value_t = LAG_THRESHOLD, value_parser = clap::value_parser!(i64).range(1..))]
    pub(crate) lag: i64,
    /// Skip the round-trip and clock checks, which need permission to create, write, read and delete a temporary topic
    #[arg(long)]
    pub(crate) read_only: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

fn timeout_ms(text: &str) -> Result<u64, String> {
    let timeout_ms = toolkit::value_parsers::duration_ms(text)?;
    (100..=600_000)
        .contains(&timeout_ms)
        .then_some(timeout_ms)
        .ok_or_else(|| "must be between 100ms and 10m".to_owned())
}

pub(crate) async fn run(target: &Target, args: &DoctorArgs) -> Outcome {
    let mut report = Report::new(args.output);
    run_checks(target, args, &mut report).await?;
    report.finish()
}

async fn run_checks(target: &Target, args: &DoctorArgs, report: &mut Report) -> Outcome {
    let check_timeout = Duration::from_millis(args.timeout_ms);
    let security = &target.security;
    let Some((address, bootstrap)) = check_bootstrap(target, check_timeout, report).await? else { return Ok(()) };
    let (findings, is_connected) = tls_sasl::check(&address, security, check_timeout).await;
    report.add_all(findings)?;
    if !is_connected {
        return Ok(());
    }
    if bootstrap.peer.ip().is_loopback() {
        report.add(memory::memory(Path::new("/")))?;
    }
    let metadata = match advertised::fetch_metadata(&address, security, check_timeout).await {
        Ok(metadata) => metadata,
        Err(finding) => return report.add(finding),
    };
    let (connected, findings) = advertised::connect_all(&metadata, bootstrap.peer.ip(), security, check_timeout).await;
    report.add_all(findings)?;
    // The checks of groups and of the round trip need every broker, so without one they would only time out.
    let is_complete = connected.len() >= metadata.brokers.len();
    let mut survey = health::survey(&address, metadata, &connected, check_timeout).await;
    let cluster = if is_complete { Some(health::connect(&address, target, check_timeout).await) } else { None };
    if let Some(Ok(cluster)) = &cluster {
        survey.groups = Some(health::groups(cluster, args.lag, check_timeout * LONG_TIMEOUT_FACTOR).await);
    }
    report.add_all(survey.check(Vec::new()))?;
    match cluster {
        Some(Ok(cluster)) if !args.read_only => {
            report.add_all(round_trip::check(&cluster, check_timeout * LONG_TIMEOUT_FACTOR).await)
        }
        Some(Err(finding)) => report.add(finding),
        _ => Ok(()),
    }
}

/// Checks every bootstrap address, and that they lead to one cluster. Returns the first that reaches a broker.
async fn check_bootstrap(
    target: &Target,
    check_timeout: Duration,
    report: &mut Report,
) -> Result<Option<(String, ReachedBroker)>, toolkit::error::Failure> {
    let (mut bootstrap, mut reachable) = (None, Vec::new());
    for address in target.bootstrap.split(',').map(str::trim).filter(|address| !address.is_empty()) {
        match connectivity::reach(address, &target.security, check_timeout).await {
            Ok(reached) => {
                report.add_all(connectivity_findings(&reached))?;
                // One name may stand for several brokers. With TLS, their certificates need not cover their addresses.
                let ips = reached.addresses.iter().filter(|ip| ip.is_ipv4() == reached.peer.is_ipv4());
                let ips = ips.filter(|ip| !reached.failed_addresses.contains(ip));
                let ips: BTreeSet<String> = ips.map(ToString::to_string).collect_set();
                match ips.len() > 1 && target.security.tls.is_none() {
                    true => reachable.extend(ips),
                    false => reachable.push(address.to_owned()),
                }
                bootstrap.get_or_insert((address.to_string(), reached));
            }
            Err(error) => report.add(Finding::fail(error.check_name(), error.message(), error.remedy()))?,
        }
    }
    report.add_all(one_cluster::check(&reachable, &target.security, check_timeout).await)?;
    Ok(bootstrap)
}

fn connectivity_findings(reached: &ReachedBroker) -> Vec<Finding> {
    let name = Finding::ok("name", format!("{} resolves to {}", reached.host, format_addresses(&reached.addresses)));
    let tcp = if reached.failed_addresses.is_empty() {
        Finding::ok("tcp", format!("{} accepts connections", reached.peer))
    } else {
        let message = format!(
            "{} accepts connections, but {} does not",
            reached.peer,
            format_addresses(&reached.failed_addresses)
        );
        let remedy = format!("clients that try only the first address will fail; use {} instead", reached.peer);
        Finding::warn("tcp", message, remedy)
    };
    let message = match reached.api_count {
        Some(apis) => format!("{} is a plaintext Kafka listener ({apis} APIs); clients must not use TLS", reached.peer),
        None => format!("{} is a TLS listener; clients must use TLS", reached.peer),
    };
    vec![name, tcp, Finding::ok("protocol", message)]
}
