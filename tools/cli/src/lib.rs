//! Command-line parsing and the command-line tools.
//!
//! This crate does not start the broker: [`parse`] only reports that one was requested. The tools use the client and
//! the protocol, and have no more access to a broker than any other client.
//!
//! Start at `arguments.rs`, which declares the command line. Each subcommand has its own module. Results go to
//! standard output, and everything else to standard error.

// Replaces the standard `eprint` and `eprintln` in every module.
#[macro_use]
extern crate toolkit;

mod acl;
mod arguments;
mod backup;
mod cert;
mod cluster;
#[cfg(test)]
mod command_reference;
mod completion;
mod config;
mod connector;
mod convert;
mod declaration_files;
mod dev;
mod doctor;
mod examples;
mod group;
mod health;
mod import;
mod inspect_log;
mod interface_listing;
mod kubernetes;
mod mirror;
mod perf;
mod quorum_loss;
mod quota;
mod reassignment;
mod recover;
mod snippet;
mod static_users;
mod topic;
mod user;

use std::process::ExitCode;

use clap_complete::Shell;
use client::{Cluster, Target};
use config_files::strimzi::SettingCheck;
pub use kafka_tools::KafkaToolCall;
use record_io::schema::{self, Decoder, RegistryArgs, RegistryClient};
use record_io::{consume, produce, replay};
use toolkit::CLIENT_ID;
use toolkit::error::{Failure, Outcome};
pub use toolkit::local_broker_config::BrokerSettingsLoader;
use toolkit::properties::Properties;
use toolkit::{connection_settings, terminal_output};

use crate::acl::AclCommand;
use crate::arguments::NativeCommand;
pub use crate::arguments::{Invocation, NativeInvocation, parse, parse_from};
use crate::config::ConfigCommand;
pub use crate::import::{ImportArgs, Importer};
use crate::inspect_log::LogCommand;
pub use crate::interface_listing::interface_lines;
use crate::quota::QuotaCommand;
use crate::topic::TopicCommand;
use crate::user::UserCommand;

/// Runs a native subcommand. Returns exit code 0 on success and 1 on failure.
pub fn run(tool: NativeInvocation, settings: BrokerSettingsLoader, check_setting: SettingCheck) -> ExitCode {
    let resolve =
        || connection_settings::resolve(tool.bootstrap.as_deref(), tool.config.as_deref(), tool.profile.as_deref());
    let (outcome, bootstrap) = match &tool.subcommand {
        NativeCommand::Dev(config) => return dev_cluster::run(config),
        NativeCommand::DevCleanup(dir) => {
            dev_cluster::clean_up_after_exit(dir);
            return ExitCode::SUCCESS;
        }
        NativeCommand::Fault(args) => (dev::fault::run(args), String::new()),
        NativeCommand::Log(LogCommand::Dump(args)) => (inspect_log::dump(args), String::new()),
        NativeCommand::Recover(args) => (recover::run(args), String::new()),
        NativeCommand::Cert(subcommand) => (cert::run(subcommand, settings), String::new()),
        NativeCommand::Convert(subcommand) => (convert::run(subcommand, check_setting), String::new()),
        NativeCommand::Kubernetes(subcommand) => (kubernetes::run(subcommand, &|| Ok(resolve()?.0)), String::new()),
        subcommand => match resolve() {
            Ok((target, properties)) => {
                let outcome = match subcommand {
                    NativeCommand::Schema(args) => schema::run(args, &properties, &target),
                    NativeCommand::Snippet(args) => snippet::run(args, &properties, &target),
                    NativeCommand::Connector(args) => connector::run(args, &properties),
                    subcommand => run_against_cluster(subcommand, &target, &properties),
                };
                (outcome, target.bootstrap)
            }
            Err(failure) => (Err(failure), String::new()),
        },
    };
    exit_code(outcome, &bootstrap)
}

/// Runs a Kafka-compatible tool.
pub fn run_kafka_tool(call: &KafkaToolCall, settings: BrokerSettingsLoader) -> ExitCode {
    kafka_tools::run(call, settings, arguments::starts_broker)
}

/// Runs `ottla import kafka`. Only the broker can check the imported settings, so it provides `importer`.
pub fn run_import(args: &ImportArgs, importer: Importer) -> ExitCode {
    exit_code(import::run(args, importer), "")
}

fn exit_code(outcome: Outcome, bootstrap: &str) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) if failure.is_closed_pipe() => ExitCode::SUCCESS,
        Err(Failure::AlreadyReported) => ExitCode::FAILURE,
        Err(failure) => {
            eprint!("{}", failure.explain(bootstrap));
            ExitCode::FAILURE
        }
    }
}

/// Runs a subcommand that connects to a cluster.
fn run_against_cluster(subcommand: &NativeCommand, target: &Target, properties: &Properties) -> Outcome {
    let mut runtime = match subcommand {
        NativeCommand::Perf(subcommand) => {
            let mut runtime = tokio::runtime::Builder::new_multi_thread();
            runtime.worker_threads(perf::threads(subcommand));
            runtime
        }
        _ => tokio::runtime::Builder::new_current_thread(),
    };
    let runtime = runtime.enable_all().build()?;
    let outcome = runtime.block_on(connect_and_dispatch(subcommand, target, properties));
    // Do not wait for DNS lookups that may still be blocked in the operating system.
    runtime.shutdown_background();
    outcome
}

async fn connect_and_dispatch(subcommand: &NativeCommand, target: &Target, properties: &Properties) -> Outcome {
    let cluster = match subcommand {
        // `ottla doctor` connects by itself, because it must run even when connecting fails.
        NativeCommand::Doctor(args) => return doctor::run(target, args).await,
        // Benchmarks open their own connections.
        NativeCommand::Perf(subcommand) => return perf::run(target, subcommand).await,
        // Some backup commands need only the bucket.
        NativeCommand::Backup(subcommand) => return backup::run(target, subcommand).await,
        _ => target.connect(CLIENT_ID).await?,
    };
    let command = dispatch(subcommand, &cluster, target, properties);
    if needs_controller(subcommand) { quorum_loss::with_quorum_check(target, command).await } else { command.await }
}

/// Whether a command changes the cluster's metadata.
fn needs_controller(subcommand: &NativeCommand) -> bool {
    match subcommand {
        NativeCommand::Topic(subcommand) => {
            !matches!(subcommand, TopicCommand::List(_) | TopicCommand::Describe(_) | TopicCommand::Purge(_))
        }
        NativeCommand::Config(subcommand) => !matches!(subcommand, ConfigCommand::Show(_)),
        NativeCommand::User(subcommand) => !matches!(subcommand, UserCommand::List(_)),
        NativeCommand::Acl(subcommand) => !matches!(subcommand, AclCommand::List(_) | AclCommand::Check(_)),
        NativeCommand::Balance(args) => args.changes_cluster(),
        NativeCommand::RemoveNodes(_) => true,
        NativeCommand::Quota(subcommand) => !matches!(subcommand, QuotaCommand::List(_)),
        _ => false,
    }
}

async fn dispatch(subcommand: &NativeCommand, cluster: &Cluster, target: &Target, properties: &Properties) -> Outcome {
    match subcommand {
        NativeCommand::Topic(subcommand) => topic::run(cluster, subcommand).await,
        // Look up the registry only with `--schema`, even if the environment names a registry.
        NativeCommand::Produce(args) => {
            let locate = || schema::locate(args.registry.registry.as_deref(), properties, target);
            let registry = if args.schema.is_some() { locate()? } else { None };
            produce::run(cluster, args, registry).await
        }
        NativeCommand::Consume(args) => consume::run(cluster, args, decoder(&args.registry, target, properties)?).await,
        NativeCommand::Replay(args) => replay::run(cluster, args, decoder(&args.registry, target, properties)?).await,
        NativeCommand::Group(subcommand) => group::run(cluster, subcommand).await,
        NativeCommand::Config(subcommand) => config::run(cluster, subcommand).await,
        NativeCommand::User(subcommand) => user::run(cluster, subcommand).await,
        NativeCommand::Acl(subcommand) => acl::run(cluster, subcommand).await,
        NativeCommand::Quota(subcommand) => quota::run(cluster, subcommand).await,
        NativeCommand::Mirror(subcommand) => mirror::run(cluster, subcommand).await,
        NativeCommand::Cluster(output) => cluster::run(cluster, *output).await,
        NativeCommand::Balance(args) => reassignment::balance::run(cluster, args).await,
        NativeCommand::RemoveNodes(args) => reassignment::remove_nodes::run(cluster, args).await,
        NativeCommand::Doctor(_)
        | NativeCommand::Backup(_)
        | NativeCommand::Perf(_)
        | NativeCommand::Log(_)
        | NativeCommand::Cert(_)
        | NativeCommand::Convert(_)
        | NativeCommand::Kubernetes(_)
        | NativeCommand::Dev(_)
        | NativeCommand::DevCleanup(_)
        | NativeCommand::Fault(_)
        | NativeCommand::Recover(_) => Ok(()),
        NativeCommand::Schema(_) | NativeCommand::Snippet(_) | NativeCommand::Connector(_) => Ok(()),
    }
}

fn decoder(args: &RegistryArgs, target: &Target, properties: &Properties) -> Result<Decoder, Failure> {
    let (option, uses_tls) = (args.registry.as_deref(), target.security.tls.is_some());
    let registry = match RegistryClient::find(option, properties, &target.bootstrap, uses_tls) {
        // Without `--registry`, invalid registry settings are only a warning, because records can be printed undecoded.
        Err(reason) if option.is_none() => {
            eprintln!("ottla: warning: records are printed without decoding: {reason}");
            None
        }
        found => found?,
    };
    Ok(Decoder::new(registry).with_discovery(target, properties))
}

/// Prints the completion script for a shell.
pub fn print_completion(shell: Shell) -> ExitCode {
    print_to_exit_code(&completion::script(shell))
}

/// Prints the topics or groups that complete the last of `words`.
pub fn print_completion_names(words: &[String]) -> ExitCode {
    print_lines(&completion::names(words).iter().map(String::as_str).collect::<Vec<_>>())
}

/// Prints lines to standard output.
pub fn print_lines(lines: &[&str]) -> ExitCode {
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    print_to_exit_code(&text)
}

/// Prints to standard output and returns the exit code. A closed pipe is not an error.
fn print_to_exit_code(text: &str) -> ExitCode {
    match terminal_output::print_text(text) {
        Err(failure) if !failure.is_closed_pipe() => ExitCode::FAILURE,
        _ => ExitCode::SUCCESS,
    }
}
