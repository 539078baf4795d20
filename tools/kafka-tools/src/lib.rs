//! The Kafka-compatible tools, which have the same names, flags, output and exit codes as Kafka's.
//!
//! The tool is selected by the program name or by the first argument. Each tool parses flags and formats output. The
//! operations are in `admin/`, `consume/` and `produce.rs`, which the native subcommands also use.

// Replaces the standard `eprint` and `eprintln` in every module.
#[macro_use]
extern crate toolkit;

mod acls;
mod broker_api_versions;
mod client_metrics;
mod cluster;
mod configs;
mod connect_retry;
mod console_consumer;
mod console_producer;
mod console_share_consumer;
mod consumer_groups;
mod consumer_perf_test;
mod cub_kafka_ready;
mod date_format;
mod default_formatter;
mod delegation_tokens;
mod delete_records;
mod dump_log;
mod e2e_latency;
mod errors;
mod features;
mod flags;
mod formatter;
mod get_offsets;
mod groups;
mod iso8601;
mod json_key_check;
mod leader_election;
mod log_dirs;
mod metadata_quorum;
mod perf_latency;
mod perf_payload;
mod perf_producer;
mod producer_perf_test;
mod quorum_voters;
mod reassign_partitions;
mod release_features;
mod schema_formatter;
mod schema_reader;
mod server_start;
mod share_consumer_perf_test;
mod share_groups;
mod storage;
mod streams_groups;
mod table;
mod tool_table;
mod topics;
mod transactions;
mod verifiable_consumer;
mod verifiable_events;
mod verifiable_producer;

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::ExitCode;
use std::sync::Arc;

use client::{ClientError, Cluster, Target};
use protocol::ErrorCode;
use security::ClientSecurity;
pub use server_start::{StartsBroker, is_broker};
use toolkit::admin::endpoint::Endpoint;
use toolkit::admin::tokens::Principal;
use toolkit::connection_settings::CONFIG_VARIABLE;
use toolkit::error::{Failure, Outcome};
use toolkit::local_broker_config::BrokerSettingsLoader;
use toolkit::properties::Properties;

use self::connect_retry::ConnectRetry;
pub use self::flags::{Arity, Flag};
use self::flags::{ParsedArgs, switch, value};
pub use self::tool_table::KAFKA_TOOLS;

/// The Apache Kafka release that these tools are compatible with.
const KAFKA_VERSION: &str = "4.4.0";

/// The declaration of a Kafka-compatible tool.
pub struct KafkaTool {
    /// The program name, without `.sh`.
    pub name: &'static str,
    /// A one-line description.
    pub(crate) purpose: &'static str,
    pub flags: &'static [Flag],
    pub runner: Runner,
}

type ToolFuture<'a> = Pin<Box<dyn Future<Output = Outcome> + 'a>>;

/// How a tool runs.
pub enum Runner {
    /// Connects to a cluster.
    Online(for<'a> fn(&'a ParsedArgs) -> ToolFuture<'a>),
    /// Works on the local machine only.
    Offline(fn(&ParsedArgs) -> Outcome),
    /// Prepares the local machine for a broker, using the broker's settings.
    Setup(fn(&ParsedArgs, BrokerSettingsLoader) -> Outcome),
    /// Runs a broker.
    Broker,
    /// Stops the brokers on this machine.
    StopBrokers,
    /// Prints why there is nothing to do, and succeeds.
    NoOp(&'static str),
    /// Ottla does not implement this tool. The string tells the user what to use instead.
    Unimplemented(&'static str),
}

const HELP: Flag = switch("help", "Print this help");
const VERSION: Flag = switch("version", "Print the Apache Kafka version that this tool is compatible with");
const BOOTSTRAP_SERVER: Flag = value("bootstrap-server", "host:port", "Comma-separated list of brokers to connect to")
    .with_aliases(&["broker-list"]);
const BOOTSTRAP_CONTROLLER: Flag =
    value("bootstrap-controller", "host:port", "Controllers to connect to, instead of brokers");
const COMMAND_CONFIG: Flag = value("command-config", "file", "Client properties file");

/// The tools that, as in Kafka, print their help and succeed when run without arguments.
const HELP_WITHOUT_ARGUMENTS: [&str; 3] =
    ["kafka-producer-perf-test", "kafka-verifiable-consumer", "kafka-verifiable-producer"];

/// An invocation of a Kafka-compatible tool.
#[derive(Debug)]
pub struct KafkaToolCall {
    tool: &'static KafkaTool,
    arguments: Vec<String>,
}

impl std::fmt::Debug for KafkaTool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

/// Returns the sorted names of all tools. The container image has a link for each, with and without `.sh`.
pub fn names() -> impl Iterator<Item = &'static str> {
    KAFKA_TOOLS.iter().map(|tool| tool.name)
}

/// Returns the tool selected by the program name or the first argument, if any.
pub fn select(args: &[String]) -> Option<KafkaToolCall> {
    let find_tool = |arg: &String| {
        let name = Path::new(arg).file_name()?.to_str()?;
        let name = name.strip_suffix(".sh").unwrap_or(name);
        KAFKA_TOOLS.iter().find(|tool| tool.name == name)
    };
    let tool_at = |index: usize| args.get(index).and_then(find_tool).map(|tool| (index, tool));
    let (index, tool) = tool_at(0).or_else(|| tool_at(1))?;
    Some(KafkaToolCall { tool, arguments: args[index + 1..].to_vec() })
}

/// Runs a Kafka-compatible tool. Returns exit code 0 on success and 1 on failure.
pub fn run(call: &KafkaToolCall, settings: BrokerSettingsLoader, starts_broker: StartsBroker) -> ExitCode {
    match run_tool(call, settings, starts_broker) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) if failure.is_closed_pipe() => ExitCode::SUCCESS,
        Err(failure) => {
            eprint!("{}", errors::explain(&failure, call.tool.name));
            ExitCode::FAILURE
        }
    }
}

/// The result of `kafka-server-start`.
pub enum BrokerLaunch {
    /// This process must run the broker, with this properties file and these `key=value` overrides.
    Foreground { config: PathBuf, overrides: Vec<String> },
    /// The broker was started in another process.
    Background,
    /// Starting the broker failed, and the error has already been printed.
    Failed,
}

/// Handles a tool that starts a broker. Returns `None` for other tools, and for `--help` and `--version`.
pub fn launch_broker(call: &KafkaToolCall) -> Option<BrokerLaunch> {
    let is_help_or_version = call.arguments.iter().any(|argument| argument == "--help" || argument == "--version");
    if is_help_or_version || !matches!(call.tool.runner, Runner::Broker) {
        return None;
    }
    let flags: Vec<&Flag> = call.tool.flags.iter().collect();
    let launched = ParsedArgs::parse(&flags, &call.arguments).and_then(|parsed| {
        let (config, overrides) = server_start::config_and_overrides(&parsed)?;
        match parsed.has("daemon") {
            true => server_start::start_in_background(&parsed).map(|()| BrokerLaunch::Background),
            false => Ok(BrokerLaunch::Foreground { config, overrides }),
        }
    });
    Some(launched.unwrap_or_else(|failure| {
        eprint!("{}", errors::explain(&failure, call.tool.name));
        BrokerLaunch::Failed
    }))
}

fn run_tool(call: &KafkaToolCall, settings: BrokerSettingsLoader, starts_broker: StartsBroker) -> Outcome {
    match call.tool.runner {
        Runner::NoOp(text) => return toolkit::terminal_output::print_text(&format!("{}: {text}\n", call.tool.name)),
        Runner::Unimplemented(text) => {
            return Err(Failure::Input(format!("{} is not included in Ottla: {text}", call.tool.name)));
        }
        Runner::Online(_) | Runner::Offline(_) | Runner::Setup(_) | Runner::Broker | Runner::StopBrokers => {}
    }
    let flags: Vec<&Flag> = call.tool.flags.iter().chain([&HELP, &VERSION]).collect();
    let parsed = ParsedArgs::parse(&flags, &call.arguments)?;
    if parsed.has("help") || call.arguments.is_empty() && HELP_WITHOUT_ARGUMENTS.contains(&call.tool.name) {
        let (name, purpose) = (call.tool.name, call.tool.purpose);
        return toolkit::terminal_output::print_text(&format!("{name}: {purpose}\n\n{}", flags::format_help(&flags)));
    }
    if parsed.has("version") {
        return toolkit::terminal_output::print_text(&format!(
            "{KAFKA_VERSION} (Ottla {})\n",
            env!("CARGO_PKG_VERSION")
        ));
    }
    match &call.tool.runner {
        Runner::Online(run) => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(run(&parsed))
        }
        Runner::Offline(run) => run(&parsed),
        Runner::Setup(run) => run(&parsed, settings),
        Runner::StopBrokers => server_start::stop(&parsed, starts_broker),
        Runner::Broker | Runner::NoOp(_) | Runner::Unimplemented(_) => Ok(()),
    }
}

/// Like [`connect`], but without retries.
async fn connect_without_retries(parsed: &ParsedArgs) -> Result<Cluster, Failure> {
    let mut properties = Properties::load_client(parsed.value("command-config")?)?;
    properties.set("default.api.timeout.ms", "0");
    connect_with(parsed.required("bootstrap-server")?, &mut properties).await
}

/// Connects using `--bootstrap-server` and `--command-config`.
async fn connect(parsed: &ParsedArgs) -> Result<Cluster, Failure> {
    let mut properties = Properties::load_client(parsed.value("command-config")?)?;
    connect_with(parsed.required("bootstrap-server")?, &mut properties).await
}

/// Like `connect`, but connects to the controllers if `--bootstrap-controller` is given.
async fn connect_to_brokers_or_controllers(parsed: &ParsedArgs) -> Result<Cluster, Failure> {
    match parsed.has("bootstrap-controller") {
        true => Ok(cluster_endpoint(parsed).await?.controllers()),
        false => connect(parsed).await,
    }
}

/// Connects to a broker for `--bootstrap-server`, or to the active controller for `--bootstrap-controller`.
async fn cluster_endpoint(parsed: &ParsedArgs) -> Result<Endpoint, Failure> {
    let mut properties = Properties::load_client(parsed.value("command-config")?)?;
    let client_id = properties.take("client.id");
    let client_id = client_id.as_deref().unwrap_or(toolkit::CLIENT_ID);
    let retry = ConnectRetry::from_properties(&mut properties);
    let security = security_settings(&mut properties)?;
    let target = |bootstrap: &str| Target { bootstrap: bootstrap.into(), security: Arc::clone(&security) };
    let endpoint = match (parsed.value("bootstrap-server")?, parsed.value("bootstrap-controller")?) {
        (Some(brokers), None) => {
            let (target, include_fenced) = (target(brokers), parsed.has("include-fenced-brokers"));
            retry.run(brokers, async || Endpoint::broker(&target, client_id, include_fenced).await).await
        }
        (None, Some(controllers)) => {
            let target = target(controllers);
            retry.run(controllers, async || Endpoint::controller(&target, client_id).await).await
        }
        (Some(_), Some(_)) => {
            let text = "error: argument --bootstrap-controller: not allowed with argument --bootstrap-server";
            return Err(Failure::Usage(text.into()));
        }
        (None, None) => {
            let text = "error: one of the arguments --bootstrap-server --bootstrap-controller is required";
            return Err(Failure::Usage(text.into()));
        }
    };
    endpoint.map_err(to_java_failure)
}

/// Converts a node's error response so that it is printed as a Java exception, as Kafka's cluster tools do.
fn to_java_failure(error: ClientError) -> Failure {
    match error.code() {
        None => Failure::Client(error),
        Some(ErrorCode::MISMATCHED_ENDPOINT_TYPE) => Failure::Input(format!(
            "{}\n  use --bootstrap-server for a client listener, and --bootstrap-controller for a controller listener",
            errors::exception(&error)
        )),
        Some(_) => Failure::Exception(error),
    }
}

/// Connects using the given client properties, retrying until the timeout.
async fn connect_with(bootstrap: &str, properties: &mut Properties) -> Result<Cluster, Failure> {
    let client_id = properties.take("client.id");
    let retry = ConnectRetry::from_properties(properties);
    let security = security_settings(properties)?;
    let client_id = client_id.as_deref().unwrap_or(toolkit::CLIENT_ID);
    let connect = async || Cluster::connect_as(bootstrap, client_id, Arc::clone(&security)).await;
    Ok(retry.run(bootstrap, connect).await?)
}

/// Returns the security settings in `properties`. If there are none, falls back to the file named by
/// `OTTLA_CLIENT_CONFIG`.
fn security_settings(properties: &mut Properties) -> Result<Arc<ClientSecurity>, Failure> {
    match std::env::var(CONFIG_VARIABLE) {
        Ok(path) if !path.is_empty() && !properties.has_security() => {
            Properties::load_client(Some(&path))?.take_security()
        }
        _ => properties.take_security(),
    }
}

/// Splits `Type:name` at the first colon. Fails with Kafka's error message if there is no colon.
fn parse_principal(text: &str) -> Result<Principal<'_>, Failure> {
    let text = text.trim();
    let invalid = || format!("expected a string in format principalType:principalName but got {text}");
    let (kind, name) = text.split_once(':').ok_or_else(|| Failure::Input(invalid()))?;
    Ok(Principal { kind, name })
}

/// Formats the items and joins them with a separator.
fn joined<T: ToString>(items: impl Iterator<Item = T>, separator: &str) -> String {
    items.map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// Returns the selected action. Fails unless exactly one of `actions` was given.
fn require_one_action(parsed: &ParsedArgs, actions: &[&'static str], listed: &str) -> Result<&'static str, Failure> {
    let mut given = actions.iter().filter(|action| parsed.has(action));
    match (given.next(), given.next()) {
        (Some(action), None) => Ok(action),
        _ => Err(Failure::Usage(format!("Command must include exactly one action: {listed}"))),
    }
}

/// Returns the first positional argument, which must be one of `commands`.
fn subcommand(parsed: &ParsedArgs, commands: &[&'static str]) -> Result<&'static str, Failure> {
    let choices = commands.join(", ");
    let Some(arg) = parsed.positional.first() else {
        return Err(Failure::Usage(format!("error: too few arguments (choose from {choices})")));
    };
    let found = commands.iter().find(|command| *command == arg).copied();
    found.ok_or_else(|| Failure::Usage(format!("error: invalid choice: '{arg}' (choose from {choices})")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tool_is_selected_by_program_name_or_first_argument() {
        let tool = |args: &str| {
            let args: Vec<String> = args.split(' ').map(str::to_owned).collect();
            select(&args).map(|call| (call.tool.name, call.arguments.join(" ")))
        };
        assert_eq!(tool("kafka-topics --list"), Some(("kafka-topics", "--list".into())));
        assert_eq!(tool("/opt/kafka/bin/kafka-topics.sh --list"), Some(("kafka-topics", "--list".into())));
        assert_eq!(tool("/usr/bin/ottla kafka-topics.sh --list"), Some(("kafka-topics", "--list".into())));
        assert_eq!(tool("ottla topic list"), None);
        assert_eq!(tool("ottla --set kafka-topics"), None);
    }

    #[test]
    fn catalog_is_sorted_and_has_no_duplicate_flags() {
        let all: Vec<&str> = names().collect();
        assert!(all.is_sorted_by(|a, b| a < b), "sorted, without duplicates: {all:?}");
        for tool in KAFKA_TOOLS {
            let mut flags: Vec<&str> =
                tool.flags.iter().flat_map(|flag| std::iter::once(&flag.name).chain(flag.aliases)).copied().collect();
            flags.sort_unstable();
            let count = flags.len();
            flags.dedup();
            assert_eq!(flags.len(), count, "{}: duplicate flag", tool.name);
        }
    }
}
