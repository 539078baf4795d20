//! Runs Kafka's tools in a single JVM, through `Tools.java`.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use super::ToolOutput;

const CLASSES: &[(&str, &str)] = &[
    ("acls", "org.apache.kafka.tools.AclCommand"),
    ("broker-api-versions", "org.apache.kafka.tools.BrokerApiVersionsCommand"),
    ("cluster", "org.apache.kafka.tools.ClusterTool"),
    ("client-metrics", "org.apache.kafka.tools.ClientMetricsCommand"),
    ("configs", "org.apache.kafka.tools.ConfigCommand"),
    ("console-consumer", "org.apache.kafka.tools.consumer.ConsoleConsumer"),
    ("console-producer", "org.apache.kafka.tools.ConsoleProducer"),
    ("console-share-consumer", "org.apache.kafka.tools.consumer.ConsoleShareConsumer"),
    ("consumer-perf-test", "org.apache.kafka.tools.ConsumerPerformance"),
    ("consumer-groups", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"),
    ("delegation-tokens", "org.apache.kafka.tools.DelegationTokenCommand"),
    ("delete-records", "org.apache.kafka.tools.DeleteRecordsCommand"),
    ("dump-log", "org.apache.kafka.tools.DumpLogSegments"),
    ("features", "org.apache.kafka.tools.FeatureCommand"),
    ("get-offsets", "org.apache.kafka.tools.GetOffsetShell"),
    ("groups", "org.apache.kafka.tools.GroupsCommand"),
    ("leader-election", "org.apache.kafka.tools.LeaderElectionCommand"),
    ("log-dirs", "org.apache.kafka.tools.LogDirsCommand"),
    ("metadata-quorum", "org.apache.kafka.tools.MetadataQuorumCommand"),
    ("producer-perf-test", "org.apache.kafka.tools.ProducerPerformance"),
    ("reassign-partitions", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"),
    ("share-groups", "org.apache.kafka.tools.consumer.group.ShareGroupCommand"),
    ("streams-groups", "org.apache.kafka.tools.streams.StreamsGroupCommand"),
    ("storage", "kafka.tools.StorageTool"),
    ("topics", "org.apache.kafka.tools.TopicCommand"),
    ("transactions", "org.apache.kafka.tools.TransactionsCommand"),
];

const KAFKA_VERSION: &str = "4.4.0";

/// The JVM process, which exits when its stdin closes.
pub(crate) struct ApacheTools {
    process: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl ApacheTools {
    /// Starts the JVM. Fails if Java or the Kafka release is unavailable.
    pub(crate) fn start() -> Result<ApacheTools, String> {
        let java = Command::new("java").arg("-version").stdout(Stdio::null()).stderr(Stdio::null()).status();
        if !java.is_ok_and(|status| status.success()) {
            return Err("there is no Java".into());
        }
        let root = env!("CARGO_MANIFEST_DIR");
        let mut process = Command::new(env!("CARGO"))
            .args(["xtask", "oracle", "tool", "run-class"])
            .arg(format!("{root}/tests/kafka_tools/Tools.java"))
            .env("KAFKA_VERSION", KAFKA_VERSION)
            .current_dir(root)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| format!("cargo xtask: {error}"))?;
        let (input, output) = (process.stdin.take().unwrap(), BufReader::new(process.stdout.take().unwrap()));
        let mut tools = ApacheTools { process, input, output };
        // The first response confirms that the release is available.
        let output = tools.try_run("topics", &["--version".into()], "");
        output.map(|_| tools).ok_or_else(|| "Apache Kafka's tools do not run (cargo xtask oracle)".into())
    }

    pub(crate) fn run(&mut self, tool: &str, arguments: &[String], input: &str) -> ToolOutput {
        self.try_run(tool, arguments, input).unwrap_or_else(|| panic!("the JVM crashed running {tool} {arguments:?}"))
    }

    fn try_run(&mut self, tool: &str, arguments: &[String], input: &str) -> Option<ToolOutput> {
        let class = CLASSES.iter().find(|(name, _)| *name == tool).unwrap_or_else(|| panic!("no class for {tool}")).1;
        let words = [class, input].into_iter().chain(arguments.iter().map(String::as_str));
        let words: Vec<String> = words.map(to_hex).collect();
        writeln!(self.input, "{}", words.join(" ")).ok()?;
        self.input.flush().ok()?;
        let mut line = String::new();
        self.output.read_line(&mut line).ok()?;
        let mut parts = line.trim_end_matches('\n').split(' ');
        let code = parts.next()?.parse().ok()?;
        Some(ToolOutput { code, stdout: from_hex(parts.next()?), stderr: from_hex(parts.next()?) })
    }
}

impl Drop for ApacheTools {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs a tool in its own JVM.
pub(crate) fn run_in_own_jvm(tool: &str, arguments: &[String]) -> ToolOutput {
    let root = env!("CARGO_MANIFEST_DIR");
    let output = Command::new(env!("CARGO"))
        .args(["xtask", "oracle", "tool", tool])
        .args(arguments)
        .env("KAFKA_VERSION", KAFKA_VERSION)
        .current_dir(root)
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    ToolOutput { code: output.status.code().unwrap(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

fn to_hex(text: &str) -> String {
    text.bytes().map(|byte| format!("{byte:02x}")).collect()
}

fn from_hex(text: &str) -> String {
    let byte = |index: usize| u8::from_str_radix(&text[index..index + 2], 16).unwrap();
    String::from_utf8_lossy(&(0..text.len()).step_by(2).map(byte).collect::<Vec<u8>>()).into_owned()
}
