//! Command-line parsing and the command-line tools.
//!
//! This crate does not start the broker: [`parse`] only reports that one was requested. The tools use the client and
//! the protocol, and have no more access to a broker than any other client.
//!
//! Start at `arguments.rs`, which declares the command line. Each subcommand has its own module. Results go to
//! standard output, and everything else to standard error.

/// Like `std::eprintln`, but escapes control characters and does not panic if standard error is closed.
macro_rules! eprintln {
    ($($text:tt)*) => {
        $crate::output::complain(&(format!($($text)*) + "\n"))
    };
}

/// Like `eprintln` above, without the newline.
macro_rules! eprint {
    ($($text:tt)*) => {
        $crate::output::complain(&format!($($text)*))
    };
}

mod acl;
mod admin;
mod arguments;
mod bounded;
mod cert;
mod clock;
mod cluster;
mod condition;
mod config;
mod connector;
mod consume;
mod doctor;
mod examples;
mod faces;
mod failure;
mod group;
mod interrupts;
mod json_file;
mod log;

mod output;
mod perf;
mod print;
mod produce;
mod quorum_watch;
mod quota;
mod recover;
mod reference;
mod schema;
mod small_file;
mod snippet;
mod static_users;
mod stdin;
mod subscription;
mod table;
mod target;
mod topic;
mod topic_apply;
mod units;
mod user;
mod user_apply;

use std::process::ExitCode;

use clap_complete::Shell;
use client::{Cluster, Target};

use crate::acl::AclVerb;
use crate::arguments::Verb;
pub use crate::arguments::{Invocation, Tool, parse};
use crate::config::ConfigVerb;
use crate::faces::Properties;
pub use crate::faces::{BrokerSettings, FaceCall, run as run_face};
use crate::failure::{Failure, Outcome};
use crate::log::LogVerb;
use crate::quota::QuotaVerb;
pub use crate::reference::command_lines;
use crate::schema::{Decoder, Registry};
use crate::topic::TopicVerb;
use crate::user::UserVerb;

/// The client ID that the tools send to brokers.
const CLIENT_ID: &str = "ottla-cli";

/// Runs a native subcommand. Returns exit code 0 on success and 1 on failure.
pub fn run(tool: Tool, settings: BrokerSettings) -> ExitCode {
    let (outcome, bootstrap) = match &tool.verb {
        Verb::Log(LogVerb::Dump(args)) => (log::dump(args), String::new()),
        Verb::Recover(args) => (recover::run(args), String::new()),
        Verb::Cert(verb) => (cert::run(verb, settings), String::new()),
        verb => match target::of_tool(&tool) {
            Ok((target, properties)) => {
                let outcome = match verb {
                    Verb::Schema(args) => schema::run(args, &properties, &target),
                    Verb::Snippet(args) => snippet::run(args, &properties, &target),
                    Verb::Connector(args) => connector::run(args, &properties),
                    verb => talk(verb, &target, &properties),
                };
                (outcome, target.bootstrap)
            }
            Err(failure) => (Err(failure), String::new()),
        },
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) if failure.is_closed_pipe() => ExitCode::SUCCESS,
        Err(Failure::Said) => ExitCode::FAILURE,
        Err(failure) => {
            eprint!("{}", failure.explain(&bootstrap));
            ExitCode::FAILURE
        }
    }
}

/// Runs a subcommand that connects to a cluster.
fn talk(verb: &Verb, target: &Target, properties: &Properties) -> Outcome {
    let mut runtime = match verb {
        Verb::Perf(verb) => {
            let mut runtime = tokio::runtime::Builder::new_multi_thread();
            runtime.worker_threads(perf::threads(verb));
            runtime
        }
        _ => tokio::runtime::Builder::new_current_thread(),
    };
    let runtime = runtime.enable_all().build()?;
    let outcome = runtime.block_on(work(verb, target, properties));
    // Do not wait for DNS lookups that may still be blocked in the operating system.
    runtime.shutdown_background();
    outcome
}

async fn work(verb: &Verb, target: &Target, properties: &Properties) -> Outcome {
    let cluster = match verb {
        // The doctor must run even when connecting fails.
        Verb::Doctor(args) => return doctor::run(target, args).await,
        // Benchmarks open their own connections.
        Verb::Perf(verb) => return perf::run(target, verb).await,
        _ => target.connect(CLIENT_ID).await?,
    };
    let command = dispatch(verb, &cluster, target, properties);
    if needs_controller(verb) { quorum_watch::guard(target, command).await } else { command.await }
}

/// Whether a command changes the cluster's metadata.
fn needs_controller(verb: &Verb) -> bool {
    match verb {
        Verb::Topic(verb) => !matches!(verb, TopicVerb::List(_) | TopicVerb::Describe(_) | TopicVerb::Purge(_)),
        Verb::Config(verb) => !matches!(verb, ConfigVerb::Show(_)),
        Verb::User(verb) => !matches!(verb, UserVerb::List(_)),
        Verb::Acl(verb) => !matches!(verb, AclVerb::List(_) | AclVerb::Check(_)),
        Verb::Quota(verb) => !matches!(verb, QuotaVerb::List(_)),
        _ => false,
    }
}

async fn dispatch(verb: &Verb, cluster: &Cluster, target: &Target, properties: &Properties) -> Outcome {
    match verb {
        Verb::Topic(verb) => topic::run(cluster, verb).await,
        // The registry is needed only if a schema is given, regardless of the environment.
        Verb::Produce(args) => {
            let locate = || schema::locate(args.registry.registry.as_deref(), properties, target);
            let registry = if args.schema.is_some() { locate()? } else { None };
            produce::run(cluster, args, registry).await
        }
        Verb::Consume(args) => {
            let registry = match Registry::find(args.registry.registry.as_deref(), properties, &target.bootstrap) {
                // Records can still be printed without a registry.
                Err(why) if args.registry.registry.is_none() => {
                    eprintln!("ottla: warning: records are printed without decoding: {why}");
                    None
                }
                found => found?,
            };
            consume::run(cluster, args, Decoder::new(registry).discovering(target, properties)).await
        }
        Verb::Group(verb) => group::run(cluster, verb).await,
        Verb::Config(verb) => config::run(cluster, verb).await,
        Verb::User(verb) => user::run(cluster, verb).await,
        Verb::Acl(verb) => acl::run(cluster, verb).await,
        Verb::Quota(verb) => quota::run(cluster, verb).await,
        Verb::Cluster(output) => cluster::run(cluster, *output).await,
        Verb::Doctor(_) | Verb::Perf(_) | Verb::Log(_) | Verb::Cert(_) | Verb::Recover(_) => Ok(()),
        Verb::Schema(_) | Verb::Snippet(_) | Verb::Connector(_) => Ok(()),
    }
}

/// Prints the completion script for a shell.
pub fn print_completion(shell: Shell) -> ExitCode {
    match output::say(&String::from_utf8_lossy(&arguments::completion(shell))) {
        Err(failure) if !failure.is_closed_pipe() => ExitCode::FAILURE,
        _ => ExitCode::SUCCESS,
    }
}

/// Prints lines to standard output. A closed pipe is not an error.
pub fn print_lines(lines: &[&str]) -> ExitCode {
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    match output::say(&text) {
        Err(failure) if !failure.is_closed_pipe() => ExitCode::FAILURE,
        _ => ExitCode::SUCCESS,
    }
}
