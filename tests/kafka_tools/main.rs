//! Compares Apache Kafka's tools with Ottla's compatible tools. Each runs the same command lines against its own Ottla
//! broker and must print the same output.
//!
//! `command_lines.rs` lists the command lines in order, `apache_tools.rs` runs Kafka's tools in one JVM, and `normalize.rs` masks
//! permitted differences. Run with `cargo test --test kafka_tools`; `KAFKA_TOOLS_SHOW=1` prints all output.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod apache_tools;
mod command_lines;
mod dump_log;
mod group_members;
mod internal_topics;
mod normalize;
mod secured;
mod storage_format;
mod streams_groups;
mod transactions;
mod verifiable;

use std::io::Read;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use command_lines::Step;
use group_members::Members;
use tempfile::TempDir;
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::ports::free_address;
use test_support::skips::{Missing, skip};
use test_support::tool_broker::ToolBroker;

/// A tool's exit code and output.
#[derive(Debug, PartialEq, Eq)]
struct ToolOutput {
    code: i32,
    stdout: String,
    stderr: String,
}

/// A tool must start within this time, or within twice the time of a no-op command (`baseline_startup`) if that is
/// longer. Only the fastest of several starts counts, to exclude the effect of machine load.
const MAX_STARTUP_TIME: Duration = Duration::from_millis(10);
const MAX_START_ATTEMPTS: usize = 40;

/// Runs one of Ottla's tools in a child process.
fn run_tool(name: &str, arguments: &[String], input: &str) -> ToolOutput {
    let mut command = ottla();
    command.arg(name).args(arguments);
    let output = run_to_completion(command, input);
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    ToolOutput { code: output.status.code().unwrap(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

/// A child process that is killed on drop.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Creates a temporary directory with the files that the tools' command lines use, including log directories (one
/// already formatted) and properties files that refer to them.
fn directories() -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name);
    std::fs::create_dir(path("used")).unwrap();
    let meta = "version=1\nnode.id=1\ncluster.id=AAAAAAAAQACAAAAAAAAAAQ\ndirectory.id=lli-npFDWne7u7KvToyZOw\n";
    std::fs::write(path("used/meta.properties"), meta).unwrap();
    const COMBINED_ROLES: &str = "process.roles=broker,controller\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n";
    const BROKER: &str = "process.roles=broker\nlisteners=PLAINTEXT://:9092\n";
    const VOTERS: &str = "controller.quorum.voters=1@localhost:9093\n";
    const SERVERS: &str = "controller.quorum.bootstrap.servers=localhost:9093\n";
    for (name, node_id, dirs, roles, quorum) in [
        ("new", 1, "new", COMBINED_ROLES, VOTERS),
        ("used", 1, "used", COMBINED_ROLES, VOTERS),
        ("both", 1, "used,other", COMBINED_ROLES, VOTERS),
        ("node-2", 2, "used", COMBINED_ROLES, "controller.quorum.voters=2@localhost:9093\n"),
        (
            "apart",
            1,
            "apart",
            COMBINED_ROLES,
            "controller.quorum.voters=1@localhost:9093\nmetadata.log.dir=DIR/metadata\n",
        ),
        ("alone", 1, "alone", COMBINED_ROLES, SERVERS),
        ("later", 1, "later", COMBINED_ROLES, SERVERS),
        ("nobody", 1, "nobody", COMBINED_ROLES, ""),
        ("broker", 1, "broker", BROKER, SERVERS),
        ("file", 1, "none.json", COMBINED_ROLES, VOTERS),
    ] {
        let dirs: Vec<String> = dirs.split(',').map(|dir| path(dir).display().to_string()).collect();
        let quorum = quorum.replace("DIR", &root.path().display().to_string());
        let settings = format!(
            "{roles}node.id={node_id}\n{quorum}controller.listener.names=CONTROLLER\nlog.dirs={}\n",
            dirs.join(",")
        );
        std::fs::write(path(&format!("{name}.properties")), settings).unwrap();
    }
    for (name, text) in command_lines::FILES {
        std::fs::write(path(name), text).unwrap();
    }
    secured::write_properties(root.path());
    root
}

/// Runs each script against its own broker.
fn run_all_scripts(mut run: impl FnMut(&Step<'_>, &[String]) -> ToolOutput) -> Vec<(String, ToolOutput)> {
    let mut outputs = run_script(&["broker"], command_lines::COMMAND_LINES, &mut run);
    outputs.extend(run_script(secured::BROKER_ARGS, secured::COMMAND_LINES, &mut run));
    outputs.extend(run_script(streams_groups::BROKER_ARGS, streams_groups::COMMAND_LINES, &mut run));
    outputs
}

fn run_script(
    broker: &[&str],
    lines: &[&str],
    run: &mut impl FnMut(&Step<'_>, &[String]) -> ToolOutput,
) -> Vec<(String, ToolOutput)> {
    let broker = ToolBroker::start(broker);
    let directories = directories();
    let directory = directories.path().to_str().unwrap();
    let mut members = Members::new();
    let (mut outputs, mut hmac) = (Vec::new(), String::new());
    for line in lines {
        let step = Step::parse(line);
        if step.tool == "members" {
            members.add_classic(&broker.address, step.arguments);
            continue;
        }
        if step.tool == "consumers" {
            members.add_consumers(&broker.address, step.arguments);
            continue;
        }
        if step.tool == "streams-member" {
            streams_groups::run_member(&broker.address, step.arguments);
            continue;
        }
        if step.tool == "transaction" {
            let (id, topic) = step.arguments.split_once(' ').unwrap();
            transactions::leave_open(&broker.address, id, topic);
            continue;
        }
        let arguments = step.arguments.replace(" #", " --command-config TMP/admin.properties");
        // These come last, because random text can contain another placeholder.
        let expand = |word: String| if word == "HMAC" { hmac.clone() } else { word.replace("TMP", directory) };
        let words: Vec<_> = command_lines::split_args(&arguments, &broker.address).into_iter().map(expand).collect();
        let mut output = run(&step, &words);
        hmac = secured::parse_hmac(&output.stdout).unwrap_or(hmac);
        output.stdout = output.stdout.replace(directory, "TMP");
        output.stderr = output.stderr.replace(directory, "TMP");
        let port = broker.address.rsplit(':').next().unwrap();
        output.stdout = output.stdout.replace(&broker.address, "ADDRESS").replace(&format!(" {port} "), " PORT ");
        output.stderr = output.stderr.replace(&broker.address, "ADDRESS");
        outputs.push((line.to_string(), output));
    }
    drop(members);
    outputs
}

#[test]
fn tools_print_same_output_as_apache_kafka_tools() {
    let apache = match apache_tools::ApacheTools::start() {
        Ok(apache) => apache,
        Err(missing) => return skip(Missing::Program, missing),
    };
    let kafka = std::thread::spawn(move || {
        let mut apache = apache;
        run_all_scripts(|step, arguments| apache.run(step.tool, arguments, &step.input))
    });
    let ottla_output =
        run_all_scripts(|step, arguments| run_tool(&format!("kafka-{}", step.tool), arguments, &step.input));
    let kafka = kafka.join().unwrap();
    let show_output = std::env::var("KAFKA_TOOLS_SHOW").is_ok();
    let mut mismatches = 0;
    for ((line, ottla_output), (_, kafka)) in ottla_output.into_iter().zip(kafka) {
        let step = Step::parse(&line);
        let (normalized_ottla, normalized_kafka) =
            (normalize::normalize(&step, &ottla_output), normalize::normalize(&step, &kafka));
        if normalized_ottla != normalized_kafka {
            mismatches += 1;
            eprintln!("--- {line}\nKafka's: {normalized_kafka:#?}\nours:    {normalized_ottla:#?}");
        }
        if show_output {
            eprintln!("=== {line}\nKafka's: {kafka:?}\nours:    {ottla_output:?}");
        }
    }
    assert_eq!(mismatches, 0, "commands whose output differs; see above");
}

#[test]
fn every_tool_starts_fast_and_prints_help() {
    let names = ottla().arg("--list-faces").output().unwrap();
    let names = String::from_utf8(names.stdout).unwrap();
    assert!(names.lines().any(|name| name == "kafka-topics"), "{names}");
    let mut took: Vec<Duration> = Vec::new();
    let fastest_baseline = (0..MAX_START_ATTEMPTS).map(|_| baseline_startup()).min().unwrap();
    for name in names.lines() {
        if run_tool(name, &["--version".into()], "").code != 0 {
            // An unsupported tool prints one line that names the alternative.
            let output = run_tool(name, &["--help".into()], "");
            assert_eq!((output.code, output.stderr.lines().count()), (1, 1), "{output:?}");
            continue;
        }
        let start = || {
            let started = Instant::now();
            let output = run_tool(name, &["--help".into()], "");
            let took = started.elapsed();
            assert_eq!((output.code, output.stderr.as_str()), (0, ""), "{name} --help");
            assert!(output.stdout.starts_with(&format!("{name}: ")), "{}", output.stdout);
            took
        };
        let (mut best, mut baseline) = (start(), baseline_startup());
        for _ in 1..MAX_START_ATTEMPTS {
            if best <= MAX_STARTUP_TIME.max(baseline.min(fastest_baseline) * 2) {
                break;
            }
            (best, baseline) = (best.min(start()), baseline.min(baseline_startup()));
        }
        assert!(best <= MAX_STARTUP_TIME.max(baseline * 2), "{name}: {best:?}, baseline {baseline:?}");
        took.push(best);
    }
    took.sort_unstable();
    println!("startup of {} tools: median {:?}, slowest {:?}", took.len(), took[took.len() / 2], took[took.len() - 1]);
}

fn baseline_startup() -> Duration {
    let started = Instant::now();
    assert_eq!(run_tool("--list-faces", &[], "").code, 0);
    started.elapsed()
}

#[test]
fn kafka_server_start_and_cub_kafka_ready_work_together() {
    let directory = tempfile::tempdir().unwrap();
    // Find a free port by binding it and closing it again.
    let address = free_address();
    let file = directory.path().join("server.properties");
    let settings =
        format!("listeners=PLAINTEXT://{address}\nlog.dirs={}\nnum.partitions=2\n", directory.path().display());
    std::fs::write(&file, settings).unwrap();
    let not_ready = run_tool("cub", &command_lines::split_args(&format!("kafka-ready -b {address} 1 0"), &address), "");
    assert_eq!(not_ready.code, 1, "the broker is not running yet: {not_ready:?}");
    let mut command = ottla();
    command.arg("kafka-server-start.sh").arg(&file).args(["--override", "num.partitions=3"]);
    let broker = KillOnDrop(command.stderr(Stdio::null()).spawn().unwrap());
    let ready = run_tool("cub", &command_lines::split_args(&format!("kafka-ready -b {address} 1 60"), &address), "");
    assert_eq!(ready.code, 0, "{ready:?}");
    assert_eq!(run_tool("kafka-topics", &command_lines::split_args("@ --create --topic t", &address), "").code, 0);
    let described = run_tool("kafka-topics", &command_lines::split_args("@ --describe --topic t", &address), "");
    assert!(described.stdout.contains("PartitionCount: 3"), "--override wins: {}", described.stdout);
    drop(broker);
}

/// A dynamic `advertised.listeners` overrides the static config, so `kafka-configs` is the only way to correct a wrong
/// value. It must work although the advertised address is unreachable.
#[test]
fn wrong_dynamic_advertised_listener_can_be_deleted() {
    let broker = ToolBroker::start(&["broker"]);
    let run = |name: &str, arguments: &str| run_tool(name, &command_lines::split_args(arguments, &broker.address), "");
    // Find an unused port by binding it and closing it again.
    let unused_address = free_address();
    let alter = "@ --alter --entity-type brokers --entity-name 1";
    let output =
        run("kafka-configs", &format!("{alter} --add-config advertised.listeners=PLAINTEXT://{unused_address}"));
    assert_eq!(output.code, 0, "{output:?}");
    let output = run("kafka-configs", "@ --describe --entity-type brokers --entity-name 1");
    assert!(output.stdout.contains(&unused_address), "{output:?}");
    let output = run("kafka-configs", &format!("{alter} --delete-config advertised.listeners"));
    assert_eq!(output.code, 0, "{output:?}");
    assert_eq!(run("kafka-topics", "@ --create --topic t").code, 0);
    assert_eq!(run("kafka-get-offsets", "@ --topic t").stdout, "t:0:0\n");
}

#[test]
fn perf_tools_report_their_results() {
    let broker = ToolBroker::start(&["broker"]);
    let run = |name: &str, arguments: &str| {
        let output = run_tool(name, &command_lines::split_args(arguments, &broker.address), "");
        assert_eq!(output.code, 0, "{output:?}");
        output.stdout
    };
    let produce = "--topic p --num-records 5000 --record-size 100 --throughput -1 --producer-props acks=all";
    let stdout = run("kafka-producer-perf-test", &format!("{produce} bootstrap.servers={}", broker.address));
    assert!(stdout.starts_with("5000 records sent, ") && stdout.ends_with(" ms 99.9th.\n"), "{stdout}");
    let transactional = "--num-records 1000 --record-size 100 --throughput 4000 --transaction-duration-ms 50";
    let stdout = run("kafka-producer-perf-test", &format!("@ --topic in-transactions {transactional}"));
    assert!(stdout.starts_with("1000 records sent, "), "{stdout}");
    // All transactions were committed, including the last, and their markers are not returned as records.
    let consumer_args = "@ --topic in-transactions --from-beginning --timeout-ms 5000 --max-messages 1000";
    let read = run("kafka-console-consumer", &format!("{consumer_args} --isolation-level read_committed"));
    assert_eq!(read.lines().count(), 1000);
    let ends = run("kafka-get-offsets", "@ --topic in-transactions");
    let end: u64 = ends.lines().map(|line| line.rsplit(':').next().unwrap().parse::<u64>().unwrap()).sum();
    assert!((1002..=1100).contains(&end), "records, and a marker for each transaction: {ends}");
    let keyed = "@ --topic keyed --num-records 6 --payload-monotonic --throughput -1 --record-key-range 4";
    run("kafka-producer-perf-test", &format!("{keyed} --key-distribution range"));
    for seed in [7, 7, 8] {
        run("kafka-producer-perf-test", &format!("{keyed} --key-distribution random --random-seed {seed}"));
    }
    let read =
        run("kafka-console-consumer", "@ --topic keyed --from-beginning --max-messages 24 --property print.key=true");
    let keys: String = read.lines().map(|line| &line[..1]).collect();
    assert!(keys.starts_with("012301") && keys[6..12] == keys[12..18] && keys[12..18] != keys[18..], "{keys}");
    let stdout = run("kafka-consumer-perf-test", "@ --topic p --messages 5000");
    let lines: Vec<Vec<&str>> = stdout.lines().map(|line| line.split(", ").collect()).collect();
    assert_eq!((lines.len(), lines[0][0], lines[0].len(), lines[1].len()), (2, "start.time", 10, 10), "{stdout}");
    assert_eq!((lines[1][2], lines[1][4]), ("0.4768", "5000"), "MiB and records");
    let stdout = run("kafka-consumer-perf-test", "@ --topic p --messages 10 --group g --hide-header");
    assert_eq!(stdout.lines().count(), 1, "{stdout}");
    for tool in ["kafka-producer-perf-test", "kafka-verifiable-consumer", "kafka-verifiable-producer"] {
        let stdout = run(tool, "");
        assert!(stdout.starts_with(tool), "the tool prints its usage, like Kafka's: {stdout}");
    }
    let latency =
        "--topic new --num-records 3 --producer-acks all --record-size 10 --num-headers 1 --record-key-size 5";
    let stdout = run("kafka-e2e-latency", &format!("@ {latency}"));
    let lines: Vec<&str> = stdout.lines().collect();
    assert!(
        lines.len() == 4 && lines[0].starts_with("Topic \"new\" does not exist.") && lines[1].starts_with("0\t"),
        "{stdout}"
    );
    assert!(lines[2].starts_with("Avg latency: ") && lines[3].starts_with("Percentiles: 50th = "), "{stdout}");
    let stdout = run("kafka-e2e-latency", &format!("{} new 1 1 10", broker.address));
    assert!(stdout.starts_with("WARNING: Positional argument usage is deprecated"), "{stdout}");
}

#[test]
fn console_consumer_include_matches_topics_created_later() {
    let broker = ToolBroker::start(&["broker"]);
    for (group, text) in [("", "alone"), ("--group g", "in a group")] {
        let topic = format!("late{}", group.len());
        let consumer_args = format!("@ --include late.* --from-beginning --max-messages 1 {group}");
        let consumer_args = format!("{consumer_args} --consumer-property metadata.max.age.ms=50");
        let mut command = ottla();
        command.arg("kafka-console-consumer").args(command_lines::split_args(&consumer_args, &broker.address));
        let mut reader = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let write = command_lines::split_args(&format!("@ --topic {topic}"), &broker.address);
        assert_eq!(run_tool("kafka-console-producer", &write, &format!("{text}\n")).code, 0);
        let mut output = String::new();
        reader.stdout.take().unwrap().read_to_string(&mut output).unwrap();
        assert_eq!((output.as_str(), reader.wait().unwrap().code()), (format!("{text}\n").as_str(), Some(0)));
        assert_eq!(
            run_tool(
                "kafka-topics",
                &command_lines::split_args(&format!("@ --delete --topic {topic}"), &broker.address),
                ""
            )
            .code,
            0
        );
    }
}

#[test]
fn symlink_name_selects_the_tool() {
    let directory = tempfile::tempdir().unwrap();
    for name in ["kafka-topics", "kafka-topics.sh"] {
        let link = directory.path().join(name);
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_ottla"), &link).unwrap();
        let output = Command::new(link).arg("--version").output().unwrap();
        assert!(String::from_utf8(output.stdout).unwrap().starts_with("4.4.0 (Ottla"), "{name}");
    }
}
