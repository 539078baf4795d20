//! Declares and parses the command line.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use client::Acks;
use dev_cluster::DevConfig;
use kafka_tools::{BrokerLaunch, KafkaToolCall};
use record_io::consume::ConsumeArgs;
use record_io::produce::ProduceArgs;
use record_io::replay::ReplayArgs;
use record_io::schema::SchemaArgs;
use toolkit::connection_settings::CONFIG_VARIABLE;
use toolkit::terminal_output::{Format, OutputArgs};
use toolkit::value_parsers::key_value;

use crate::acl::AclCommand;
use crate::backup::BackupCommand;
use crate::cert::CertCommand;
use crate::completion;
use crate::config::ConfigCommand;
use crate::connector::ConnectorArgs;
use crate::convert::ConvertCommand;
use crate::dev::DevArgs;
use crate::dev::fault::FaultArgs;
use crate::doctor::DoctorArgs;
use crate::group::GroupCommand;
use crate::import::{ImportArgs, ImportCommand};
use crate::inspect_log::LogCommand;
use crate::kubernetes::KubernetesCommand;
use crate::mirror::MirrorCommand;
use crate::perf::PerfCommand;
use crate::quota::QuotaCommand;
use crate::reassignment::balance::BalanceArgs;
use crate::reassignment::remove_nodes::RemoveArgs;
use crate::recover::RecoverArgs;
use crate::snippet::SnippetArgs;
use crate::topic::TopicCommand;
use crate::user::UserCommand;

/// The setting that `--join` sets.
const JOIN_KEY: &str = "ottla.join";
/// The setting that `--cluster` sets.
const CLUSTER_KEY: &str = "controller.quorum.bootstrap.servers";
/// The environment variable that supplies the bootstrap servers.
pub(crate) const BOOTSTRAP_VARIABLE: &str = "OTTLA_BOOTSTRAP_SERVER";

/// The action selected by the command line.
#[derive(Debug)]
pub enum Invocation {
    /// Run a broker.
    Broker {
        /// A file in the format of Kafka's server.properties.
        config: Option<PathBuf>,
        /// `key=value` overrides, in command-line order.
        set: Vec<String>,
    },
    /// Check whether a broker responds.
    Healthcheck {
        /// Overrides the address in the broker configuration.
        address: Option<String>,
        /// The broker's configuration file.
        config: Option<PathBuf>,
        /// `key=value` overrides, as the broker has them.
        set: Vec<String>,
        /// Whether a member of a cluster passes once it listens.
        is_quorum_optional: bool,
        /// Whether to print the result as JSON too.
        is_json: bool,
    },
    /// Run a node of `ottla dev`.
    DevNode,
    /// Import the data directory of Apache Kafka.
    Import(ImportArgs),
    /// Run a native subcommand.
    Native(NativeInvocation),
    /// Run a Kafka-compatible tool.
    KafkaTool(KafkaToolCall),
    /// Print the completion script for this shell.
    Completion(Shell),
    /// Print the topics or groups that complete the last of these arguments.
    CompletionNames(Vec<String>),
    /// Print the names of the Kafka-compatible tools, one per line.
    KafkaToolNames(Vec<&'static str>),
}

/// A native subcommand (Ottla's own, as opposed to a Kafka-compatible tool) with its global options.
#[derive(Debug)]
pub struct NativeInvocation {
    /// Comma-separated `host:port` addresses, if given.
    pub(crate) bootstrap: Option<String>,
    /// The client properties file.
    pub(crate) config: Option<PathBuf>,
    /// The name of the profile that takes the place of `config`.
    pub(crate) profile: Option<String>,
    pub(crate) subcommand: NativeCommand,
}

/// A native subcommand with its arguments.
#[derive(Debug)]
pub(crate) enum NativeCommand {
    Topic(TopicCommand),
    Produce(ProduceArgs),
    Consume(Box<ConsumeArgs>),
    Replay(ReplayArgs),
    Group(GroupCommand),
    Config(ConfigCommand),
    User(UserCommand),
    Acl(AclCommand),
    Quota(QuotaCommand),
    Backup(BackupCommand),
    Mirror(MirrorCommand),
    Cert(CertCommand),
    Convert(ConvertCommand),
    Kubernetes(KubernetesCommand),
    Cluster(OutputArgs),
    Balance(BalanceArgs),
    RemoveNodes(RemoveArgs),
    Recover(RecoverArgs),
    Doctor(DoctorArgs),
    Perf(Box<PerfCommand>),
    Log(LogCommand),
    Schema(SchemaArgs),
    Snippet(SnippetArgs),
    Connector(ConnectorArgs),
    Dev(DevConfig),
    /// Remove the directory of `ottla dev` once that has exited.
    DevCleanup(PathBuf),
    Fault(FaultArgs),
}

/// Parses the command line of this process. Exits after printing help, or with code 2 after a usage error.
pub fn parse() -> Invocation {
    parse_from(std::env::args_os().collect())
}

/// Like [`parse`], for these arguments, of which the first is the program's name.
pub fn parse_from(arguments: Vec<OsString>) -> Invocation {
    let args: Vec<String> = arguments.iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
    match (args.get(1).map(String::as_str), &arguments[..]) {
        (Some(completion::NAMES_COMMAND), _) => return Invocation::CompletionNames(args[2..].to_vec()),
        (Some(dev_cluster::NODE_COMMAND), [_, _]) => return Invocation::DevNode,
        (Some(dev_cluster::CLEANUP_COMMAND), [_, _, dir]) => {
            let subcommand = NativeCommand::DevCleanup(dir.into());
            return Invocation::Native(NativeInvocation { bootstrap: None, config: None, profile: None, subcommand });
        }
        // An empty shell variable there would otherwise make a CI job wait forever.
        (Some("dev"), _) if args.iter().position(|arg| arg == "--") == Some(args.len() - 1) => {
            CommandLine::command().error(ErrorKind::MissingRequiredArgument, "a command must follow --").exit()
        }
        _ => {}
    }
    if let Some(call) = kafka_tools::select(&args) {
        return match kafka_tools::launch_broker(&call) {
            Some(BrokerLaunch::Foreground { config, overrides }) => {
                Invocation::Broker { config: Some(config), set: overrides }
            }
            Some(BrokerLaunch::Background) => std::process::exit(0),
            Some(BrokerLaunch::Failed) => std::process::exit(1),
            None => Invocation::KafkaTool(call),
        };
    }
    let parsed = CommandLine::from_arg_matches(&command_definition().get_matches_from(arguments));
    match parsed.and_then(|line| line.into_invocation(&|name| std::env::var(name).ok())) {
        Ok(invocation) => invocation,
        Err(error) => error.exit(),
    }
}

/// Returns whether these `ottla` arguments, including the program name, start a broker.
pub(crate) fn starts_broker(args: &[String]) -> bool {
    let invocation = CommandLine::try_parse_from(args).and_then(|line| line.into_invocation(&|_| None));
    matches!(invocation, Ok(Invocation::Broker { .. }))
}

/// A Kafka-compatible broker and its command-line tools. With no command, ottla starts a broker.
#[derive(Debug, Parser)]
#[command(name = "ottla", version)]
struct CommandLine {
    #[command(flatten)]
    broker: BrokerArgs,
    /// Bootstrap brokers, separated by commas [default: $OTTLA_BOOTSTRAP_SERVER, then bootstrap.servers in the
    /// --command-config file, then 127.0.0.1:9092]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT", global = true)]
    bootstrap: Option<String>,
    /// Kafka client properties file with TLS and SASL settings, such as security.protocol [default:
    /// $OTTLA_CLIENT_CONFIG]
    #[arg(long, value_name = "FILE", global = true)]
    command_config: Option<PathBuf>,
    /// Take the brokers and client properties from ~/.config/ottla/NAME.properties, and none from the environment
    #[arg(long, value_name = "NAME", global = true)]
    profile: Option<String>,
    /// List the Kafka tools that run as `ottla kafka-topics` or through a link with that name, including stubs that
    /// only print what to use instead
    #[arg(long)]
    list_kafka_tools: bool,
    /// Older name of --list-kafka-tools
    #[arg(long, hide = true)]
    list_faces: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Default, Args)]
struct BrokerArgs {
    /// Read the broker configuration from a server.properties file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Set a broker setting; overrides the environment and --config (repeatable)
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    set: Vec<String>,
    /// Form a cluster of these nodes; use the same list on every node (the default port is 9093)
    #[arg(long, value_name = "HOST:PORT,…")]
    cluster: Option<String>,
    /// Join the cluster of this running node, which may be standalone (the default port is 9092)
    #[arg(long, value_name = "HOST:PORT,…", conflicts_with = "cluster")]
    join: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a broker (the default command)
    Broker(BrokerArgs),
    /// Run a temporary cluster for development and tests; it is not durable
    ///
    /// It prints its addresses as one line of JSON, flushes nothing, and deletes its data when it stops. It stops when the
    /// command or the parent process exits.
    Dev(DevArgs),
    /// Make a cluster of `ottla dev` fail: add errors, delays and disconnects, stop nodes and move leaders
    Fault(FaultArgs),
    /// Manage topics
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Produce each line of standard input as a record
    Produce(ProduceArgs),
    /// Consume records from topics and print them
    Consume(Box<ConsumeArgs>),
    /// Send the records of a share group's dead-letter queue back to their original partitions
    ///
    /// The queue keeps its records, so running this again replays them again. Every group of the original topic gets them.
    Replay(ReplayArgs),
    /// Manage consumer groups and their offsets
    #[command(subcommand)]
    Group(GroupCommand),
    /// Check whether a broker responds; exits with 0 if it does, and with 1 otherwise
    ///
    /// Without --bootstrap-server, the address is taken from the broker configuration in the environment and in
    /// --config.
    Healthcheck {
        /// The broker's server.properties file
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// Pass a member of a cluster once it listens, for orchestrators that start or resolve only healthy nodes
        #[arg(long)]
        without_quorum: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show and change the configuration of topics, brokers and groups
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Manage users and their passwords (stored as SCRAM credentials)
    #[command(subcommand)]
    User(UserCommand),
    /// Manage ACLs and check a user's permissions
    #[command(subcommand)]
    Acl(AclCommand),
    /// Manage client quotas for users, client IDs and IP addresses
    #[command(subcommand)]
    Quota(QuotaCommand),
    /// Print client code or configuration for connecting to this cluster from Java, Python, Go and others
    Snippet(SnippetArgs),
    /// Manage the connectors of a Kafka Connect cluster
    Connector(ConnectorArgs),
    /// Manage schemas in the Schema Registry
    Schema(SchemaArgs),
    /// Generate TLS certificates for brokers and clients (works offline)
    #[command(subcommand)]
    Cert(CertCommand),
    /// Show the cluster's brokers and health, balance it, remove nodes, or recover it from one data directory
    Cluster(ClusterArgs),
    /// Create, list and verify restore points, and restore topics
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Copy another cluster's topics and group offsets continuously, with the same offsets
    #[command(subcommand)]
    Mirror(MirrorCommand),
    /// Diagnose connection and cluster problems, and suggest fixes
    Doctor(DoctorArgs),
    /// Benchmark any Kafka-compatible cluster
    #[command(subcommand)]
    Perf(PerfCommand),
    /// Inspect the log segments of a partition (works offline)
    #[command(subcommand)]
    Log(LogCommand),
    /// Take over the data of Apache Kafka, with the same offsets (works offline)
    #[command(subcommand)]
    Import(ImportCommand),
    /// Convert Strimzi resources into values for the Helm chart (works offline)
    #[command(subcommand)]
    Convert(ConvertCommand),
    /// Reconcile KafkaTopic and KafkaUser resources, or read a node's label (the Helm chart runs these)
    #[command(subcommand)]
    Kubernetes(KubernetesCommand),
    /// Print a shell completion script
    ///
    /// To enable completion in the current shell, run `source <(ottla completion bash)`. Bash, zsh and fish also complete
    /// the names of topics and groups.
    Completion {
        /// The shell to generate the script for
        shell: Shell,
    },
}

#[derive(Debug, Args)]
struct ClusterArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(subcommand)]
    command: Option<ClusterCommand>,
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    /// Show the brokers, the controller and unhealthy partitions (the default)
    #[command(visible_aliases = ["info", "status"])]
    Describe(OutputArgs),
    /// Even out replicas, leaders and disk usage over the brokers, or drain brokers
    ///
    /// Without --execute, this only shows the plan, or the progress of the reassignments that are running.
    Balance(BalanceArgs),
    /// Remove nodes from the cluster: move their replicas, replace their votes, and unregister them
    ///
    /// A running node exits once it has been removed. A node that is down can be removed too.
    Remove(RemoveArgs),
    /// Recover a cluster from one stopped node's data directory, after losing the quorum or from a backup
    Recover(RecoverArgs),
}

impl CommandLine {
    /// Returns why the options do not fit the command, if they do not.
    fn find_conflict(&self) -> Option<&'static str> {
        let (has_bootstrap, has_file, has_profile) =
            (self.bootstrap.is_some(), self.command_config.is_some(), self.profile.is_some());
        let BrokerArgs { config, set, cluster, join } = &self.broker;
        Some(match &self.command {
            _ if self.list_kafka_tools || self.list_faces => return None,
            None | Some(Command::Broker(_)) if has_bootstrap => {
                "--bootstrap-server applies only to client commands; to set a broker's address, use --set listeners=…"
            }
            None | Some(Command::Broker(_)) if has_file => {
                "--command-config applies only to client commands; to configure a broker, use --config"
            }
            None | Some(Command::Broker(_) | Command::Healthcheck { .. }) if has_profile => {
                "--profile does not apply to the broker or its health check"
            }
            Some(Command::Healthcheck { without_quorum: true, .. }) if has_bootstrap => {
                "--without-quorum cannot be used with --bootstrap-server"
            }
            None | Some(Command::Broker(_) | Command::Healthcheck { .. }) => return None,
            _ if has_profile && has_file => "--profile cannot be used with --command-config",
            _ if config.is_some() || !set.is_empty() || cluster.is_some() || join.is_some() => {
                "--config, --set, --cluster and --join apply only to the broker; to configure a client command, use \
                 --command-config"
            }
            Some(Command::Dev(_) | Command::Fault(_)) if has_bootstrap || has_file || has_profile => {
                "--bootstrap-server, --command-config and --profile do not apply to dev or fault"
            }
            Some(Command::Produce(args)) if args.idempotent && args.acks != Acks::All => {
                "--idempotent requires --acks all"
            }
            _ => return None,
        })
    }

    fn into_invocation(self, environment: &dyn Fn(&str) -> Option<String>) -> Result<Invocation, clap::Error> {
        if let Some(conflict) = self.find_conflict() {
            return Err(Self::command().error(ErrorKind::ArgumentConflict, conflict));
        }
        let CommandLine { broker: outer, bootstrap, command_config, profile, list_kafka_tools, list_faces, command } =
            self;
        let environment = |name| environment(name).filter(|value| !value.is_empty() && profile.is_none());
        let address = bootstrap.or_else(|| environment(BOOTSTRAP_VARIABLE));
        if list_kafka_tools || list_faces {
            return Ok(Invocation::KafkaToolNames(kafka_tools::names().collect()));
        }
        let subcommand = match command.unwrap_or(Command::Broker(BrokerArgs::default())) {
            Command::Broker(inner) => {
                let (config, set) = outer.merge(inner);
                return Ok(Invocation::Broker { config, set });
            }
            Command::Healthcheck { config, without_quorum: is_quorum_optional, output } => {
                let (config, set) = outer.merge(BrokerArgs { config, ..BrokerArgs::default() });
                let is_json = output.output == Format::Json;
                return Ok(Invocation::Healthcheck { address, config, set, is_quorum_optional, is_json });
            }
            Command::Import(ImportCommand::Kafka(args)) => return Ok(Invocation::Import(args)),
            Command::Dev(args) => NativeCommand::Dev(args.into_config()),
            Command::Fault(args) => NativeCommand::Fault(args),
            Command::Topic(subcommand) => NativeCommand::Topic(subcommand),
            Command::Produce(args) => NativeCommand::Produce(args),
            Command::Consume(args) => NativeCommand::Consume(args),
            Command::Replay(args) => NativeCommand::Replay(args),
            Command::Group(subcommand) => NativeCommand::Group(subcommand),
            Command::Config(subcommand) => NativeCommand::Config(subcommand),
            Command::User(subcommand) => NativeCommand::User(subcommand),
            Command::Acl(subcommand) => NativeCommand::Acl(subcommand),
            Command::Quota(subcommand) => NativeCommand::Quota(subcommand),
            Command::Snippet(args) => NativeCommand::Snippet(args),
            Command::Connector(args) => NativeCommand::Connector(args),
            Command::Schema(args) => NativeCommand::Schema(args),
            Command::Convert(subcommand) => NativeCommand::Convert(subcommand),
            Command::Kubernetes(subcommand) => NativeCommand::Kubernetes(subcommand),
            Command::Cert(subcommand) => NativeCommand::Cert(subcommand),
            Command::Cluster(args) => args.into_command(),
            Command::Completion { shell } => return Ok(Invocation::Completion(shell)),
            Command::Mirror(subcommand) => NativeCommand::Mirror(subcommand),
            Command::Backup(subcommand) => NativeCommand::Backup(subcommand),
            Command::Doctor(args) => NativeCommand::Doctor(args),
            Command::Log(subcommand) => NativeCommand::Log(subcommand),
            Command::Perf(subcommand) => NativeCommand::Perf(Box::new(subcommand)),
        };
        let config = command_config.or_else(|| environment(CONFIG_VARIABLE).map(PathBuf::from));
        Ok(Invocation::Native(NativeInvocation { bootstrap: address, config, profile, subcommand }))
    }
}

impl ClusterArgs {
    fn into_command(self) -> NativeCommand {
        match self.command.unwrap_or(ClusterCommand::Describe(self.output)) {
            ClusterCommand::Describe(output) => NativeCommand::Cluster(output),
            ClusterCommand::Balance(args) => NativeCommand::Balance(args),
            ClusterCommand::Remove(args) => NativeCommand::RemoveNodes(args),
            ClusterCommand::Recover(args) => NativeCommand::Recover(args),
        }
    }
}

impl BrokerArgs {
    /// Merges the options given before and after the subcommand into a file and settings.
    fn merge(self, inner: BrokerArgs) -> (Option<PathBuf>, Vec<String>) {
        let cluster = inner.cluster.or(self.cluster).map(|nodes| format!("{CLUSTER_KEY}={nodes}"));
        let join = inner.join.or(self.join).map(|nodes| format!("{JOIN_KEY}={nodes}"));
        let set = cluster.into_iter().chain(join).chain(self.set).chain(inner.set).collect();
        (inner.config.or(self.config), set)
    }
}

/// Returns the clap command definition, with examples attached.
pub(crate) fn command_definition() -> clap::Command {
    crate::examples::attach(CommandLine::command(), "ottla")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(args: &str, environment: Option<&str>) -> Result<Invocation, clap::Error> {
        let args = std::iter::once("ottla").chain(args.split_whitespace());
        let variable = |name: &str| environment.filter(|_| name == BOOTSTRAP_VARIABLE).map(str::to_owned);
        CommandLine::try_parse_from(args)?.into_invocation(&variable)
    }

    #[test]
    fn clap_definition_is_valid() {
        CommandLine::command().debug_assert();
    }

    #[test]
    fn no_subcommand_starts_a_broker() {
        for args in [
            "--config f --set a=1 --set b=2",
            "broker --config f --set a=1 --set b=2",
            "--set a=1 broker --config f --set b=2",
        ] {
            match parse(args, None).unwrap() {
                Invocation::Broker { config, set } => {
                    assert_eq!((config, set), (Some("f".into()), vec!["a=1".to_string(), "b=2".into()]), "{args}");
                }
                other => panic!("{args}: {other:?}"),
            }
        }
        assert!(matches!(parse("", None), Ok(Invocation::Broker { config: None, set }) if set.is_empty()));
        for args in ["--cluster a,b --set node.id=1", "--set node.id=1 broker --cluster a,b"] {
            let Ok(Invocation::Broker { set, .. }) = parse(args, None) else { panic!("{args}") };
            assert_eq!(set, ["controller.quorum.bootstrap.servers=a,b", "node.id=1"], "{args}");
        }
    }

    #[test]
    fn bootstrap_option_overrides_environment() {
        let bootstrap = |args, environment| match parse(args, environment).unwrap() {
            Invocation::Native(tool) => tool.bootstrap,
            other => panic!("{args} should parse as a tool: {other:?}"),
        };
        assert_eq!(bootstrap("topic list", None), None);
        assert_eq!(bootstrap("topic list", Some("")), None);
        assert_eq!(bootstrap("topic list", Some("k:1")).as_deref(), Some("k:1"));
        assert_eq!(bootstrap("topic list -b k:2", Some("k:1")).as_deref(), Some("k:2"));
        assert_eq!(bootstrap("--bootstrap-server k:3 topic list", Some("k:1")).as_deref(), Some("k:3"));
    }

    #[test]
    fn every_command_with_a_result_can_print_json() {
        let mut root = CommandLine::command();
        // Building passes global options on to the subcommands.
        root.build();
        let mut commands = vec![root];
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().filter(|child| child.get_name() != "help").cloned());
            let has_json = |argument: &clap::Arg| {
                argument.get_short() == Some('o')
                    && argument.get_possible_values().iter().any(|value| value.matches("json", false))
            };
            let has_no_result =
                command.has_subcommands() || ["broker", "completion", "dev", "reconcile"].contains(&command.get_name());
            assert!(has_no_result || command.get_arguments().any(has_json), "{}", command.get_name());
        }
    }

    #[test]
    fn completion_includes_every_subcommand() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let script = completion::script(shell);
            for command in CommandLine::command().get_subcommands() {
                assert!(script.contains(command.get_name()), "{shell}: {}", command.get_name());
            }
        }
    }

    #[test]
    fn healthcheck_address_comes_from_option_environment_or_config() {
        let parsed = |args, environment| match parse(args, environment).unwrap() {
            Invocation::Healthcheck { address, config, .. } => (address, config),
            other => panic!("{args}: {other:?}"),
        };
        assert_eq!(parsed("healthcheck", None), (None, None));
        assert_eq!(parsed("healthcheck -b k:2 --config f", Some("k:1")), (Some("k:2".into()), Some("f".into())));
        assert_eq!(parsed("healthcheck", Some("k:1")), (Some("k:1".into()), None));
    }

    #[test]
    fn invalid_arguments_exit_with_code_2() {
        for args in [
            "--set a=1 topic list",
            "--cluster a,b topic list",
            "broker -b k:1",
            "broker --command-config f",
            "--set a",
            "topic create",
            "topic create t --partitions 0",
            "topic apply",
            "doctor --timeout-ms 1",
            "produce t --acks 2",
            "produce t --compression brotli",
            "produce t --idempotent --acks 1",
            "consume",
            "consume t --group g --offset 3",
            "consume t --filter $.a=1",
            "consume t --csv --json",
            "topic grow t",
            "topic alter t --replication-factor 0",
            "topic alter t --partitions 2 --no-wait",
            "cluster balance --no-wait",
            "cluster balance --cancel --throttle 5",
            "cluster balance --execute --throttle fast",
            "cluster balance --execute --cancel",
            "topic purge t --before 5",
            "group describe",
            "group reset g",
            "group reset g --to now",
            "group delete-offsets g",
            "config show",
            "config show --topic t --broker 1",
            "config set --topic t",
            "user create",
            "user create a --password x --password-file f",
            "user create a --iterations 1",
            "acl allow alice write",
            "acl allow alice reed topic:t",
            "acl check alice read t",
            "quota set producer-byte-rate=1",
            "quota set --user a --ip ::1 producer-byte-rate=1",
            "quota set --user a producer-byte-rate=fast",
            "snippet cobol",
            "connector restart",
            "cert client",
            "completion tcsh",
            "perf",
            "perf produce --rate 0",
            "perf produce --duration 10",
            "perf produce --duration 1s --records 5",
            "perf consume --tail",
            "perf run",
            "nonsense",
        ] {
            let error = parse(args, None).expect_err(args);
            assert_eq!(error.exit_code(), 2, "{args}: {error}");
        }
    }

    fn is_broker(cmdline: &str) -> bool {
        kafka_tools::is_broker(&cmdline.split_terminator('\0').map(str::to_owned).collect::<Vec<_>>(), starts_broker)
    }

    #[test]
    fn broker_command_lines_are_distinguished_from_tools() {
        for cmdline in
            ["ottla\0", "/bin/ottla\0broker\0--set\0a=b\0", "bin/kafka-server-start.sh\0f\0", "ottla\0--config\0f\0"]
        {
            assert!(is_broker(cmdline), "{cmdline:?}");
        }
        for cmdline in ["ottla\0topic\0list\0", "kafka-topics\0--list\0", "/bin/sh\0", "ottla\0kafka-server-stop\0", ""]
        {
            assert!(!is_broker(cmdline), "{cmdline:?}");
        }
    }

    #[test]
    fn leading_options_do_not_make_a_tool_a_broker() {
        let cmdline = |args: &str| format!("ottla {args} ").replace(' ', "\0");
        for args in [
            "--bootstrap-server x consume t",
            "--bootstrap-server=x consume broker",
            "--command-config f produce t",
            "--config f healthcheck",
            "--list-kafka-tools",
            "--help",
        ] {
            assert!(!is_broker(&cmdline(args)), "{args}");
        }
        for args in ["--config consume", "--set a=1 broker --config f", "--cluster=a,b", "kafka-server-start -- f"] {
            assert!(is_broker(&cmdline(args)), "{args}");
        }
    }
}
