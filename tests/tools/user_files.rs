//! Input files as users and their programs write them, and names that are unsafe for shells and terminals.

use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::process::{Broker, ottla};

struct Bench {
    broker: Broker,
    directory: TempDir,
}

struct Ran {
    succeeded: bool,
    stdout: String,
    stderr: String,
}

impl Bench {
    /// A broker whose topic `orders` has two partitions with five records each.
    fn start() -> Bench {
        let bench = Bench { broker: Broker::start(&[]), directory: tempfile::tempdir().unwrap() };
        bench.ok(&["topic", "create", "orders", "--partitions", "2", "--config", "retention.ms=-1"], b"");
        for partition in ["0", "1"] {
            bench.ok(&["produce", "orders", "-p", partition], b"1\n2\n3\n4\n5\n");
        }
        bench
    }

    fn file(&self, name: &str, content: &str) {
        fs::write(self.directory.path().join(name), content).unwrap();
    }

    /// Runs a tool in the directory of the files.
    fn run(&self, words: &[&str], input: &[u8]) -> Ran {
        let mut command = ottla();
        command.args(words).current_dir(&self.directory).env("OTTLA_BOOTSTRAP_SERVER", &self.broker.address);
        if words[0].starts_with("kafka-") {
            command.args(["--bootstrap-server", &self.broker.address]);
        }
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // A tool that fails early does not read its input.
        let _ = process.stdin.take().unwrap().write_all(input);
        let output = process.wait_with_output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Ran { succeeded: output.status.success(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }

    fn ok(&self, words: &[&str], input: &[u8]) -> String {
        let ran = self.run(words, input);
        assert!(ran.succeeded, "{words:?}: {}{}", ran.stdout, ran.stderr);
        ran.stdout
    }
}

#[test]
fn config_outside_spec_changes_nothing() {
    let bench = Bench::start();
    let topic = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\nmetadata:\n  name: orders\n\
                 spec:\n  partitions: 2\nconfig:\n  retention.ms: -1\n";
    let ran = bench.run(&["topic", "apply", "-f", "-"], topic.as_bytes());
    assert!(!ran.succeeded && ran.stderr.contains("stdin:7") && ran.stderr.contains("under spec"), "{}", ran.stderr);
    assert!(bench.ok(&["topic", "describe", "orders", "-o", "json"], b"").contains(r#""retention.ms": "-1""#));
}

#[test]
fn a_reset_file_is_executed_whole_or_not_at_all() {
    let bench = Bench::start();
    let reset = ["kafka-consumer-groups", "--reset-offsets", "--from-file", "plan.csv", "--execute", "--group", "g"];
    for (plan, more, cause) in [
        ("orders,0,\"1,200\"\norders,1,3\n", &[][..], "line 1: the offset"),
        ("orders,0,1,200\norders,1,3\n", &[], "line 2: the row has 3 columns"),
        ("g,orders,0,1\nh,orders,9,1\n", &["--group", "h"], "do not exist"),
    ] {
        bench.file("plan.csv", plan);
        let ran = bench.run(&[&reset[..], more].concat(), b"");
        assert!(ran.stdout.contains(cause) && ran.succeeded != cause.starts_with("line"), "{plan}{}", ran.stdout);
        assert_eq!(bench.ok(&["kafka-consumer-groups", "--list"], b""), "", "{plan}");
    }
    bench.file("plan.csv", "\u{feff}orders;0;2\r\norders;1;3\r\n\r\n");
    bench.ok(&reset, b"");
    let export =
        ["kafka-consumer-groups", "--reset-offsets", "--all-topics", "--to-current", "--export", "--group", "g"];
    assert_eq!(bench.ok(&export, b""), "orders,0,2\norders,1,3\n\n");
}

#[test]
fn records_pass_through_pipes_unchanged_however_the_input_was_saved() {
    let bench = Bench::start();
    let lines = "\u{feff}k:\u{1b}[1m\r\n\r\n";
    let utf16: Vec<u8> = lines.encode_utf16().flat_map(u16::to_le_bytes).collect();
    bench.ok(&["produce", "t", "-k", ":"], lines.as_bytes());
    let keyed = ["--reader-property", "parse.key=true", "--reader-property", "key.separator=:"];
    bench.ok(&[&["kafka-console-producer", "--topic", "t"][..], &keyed].concat(), &utf16);
    assert_eq!(bench.ok(&["consume", "t", "--newest", "9", "--print-key"], b""), "k\t\u{1b}[1m\n".repeat(2));
}

#[test]
fn hostile_group_names_reach_neither_the_shell_nor_the_terminal() {
    let bench = Bench::start();
    let names = ["x;touch f", "-it's $(touch f)", "`touch f`", "a\u{1b}[2J\u{9b}\r\nforged"];
    for name in names {
        bench.ok(&["group", "reset", "--to", "earliest", "--topic", "orders", "--", name], b"");
    }
    let doctor = bench.run(&["doctor", "--read-only", "--lag", "1"], b"").stdout;
    let mut described: Vec<String> = Vec::new();
    for command in doctor.split('`').filter(|part| part.starts_with("ottla group describe ")) {
        let script = format!("ottla() {{ printf %s \"${{@: -1}}\"; }}; {command}");
        let output = Command::new("bash").args(["-c", &script]).current_dir(&bench.directory).output().unwrap();
        let name = String::from_utf8(output.stdout).unwrap();
        assert_eq!(name.starts_with('-'), command.contains(" -- "), "{command}");
        described.push(name);
    }
    assert!(names.iter().all(|name| described.iter().any(|other| other == name)), "{doctor}");
    assert!(!bench.directory.path().join("f").exists());

    for words in [
        &["doctor", "--read-only", "--lag", "1"][..],
        &["group", "list"],
        &["group", "list", "-o", "json"],
        &["group", "describe", names[3]],
        &["topic", "describe", names[3]],
        &["kafka-groups", "--list"],
        &["kafka-consumer-groups", "--list"],
        &["kafka-consumer-groups", "--describe", "--all-groups"],
    ] {
        let ran = bench.run(words, b"");
        let printed = ran.stdout + &ran.stderr;
        assert!(printed.contains("forged") && !printed.contains("\nforged"), "{words:?}: {printed:?}");
        assert!(!printed.contains(|c: char| c.is_control() && c != '\n'), "{words:?}: {printed:?}");
    }
}

#[test]
fn a_name_cannot_forge_a_log_line() {
    let set = ["--set", "ottla.x\u{1b}[2J\u{9b}\nforged=1"];
    let log = String::from_utf8(ottla().args(set).output().unwrap().stderr).unwrap();
    assert!(log.contains("forged") && !log.trim_end().contains(char::is_control), "{log:?}");
}

#[test]
fn providers_resolve_local_settings_and_never_those_from_the_network() {
    let directory = tempfile::tempdir().unwrap();
    let secrets = directory.path().join("secrets");
    fs::write(&secrets, "partitions=3\nclass=hunter2\n").unwrap();
    let reference = |key: &str| format!("${{file:{}:{key}}}", secrets.display());
    let class = "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider";
    let rack = format!("broker.rack={}", reference("partitions"));
    let bench =
        Bench { broker: Broker::start(&["--set", "config.providers=file", "--set", class, "--set", &rack]), directory };
    let configs = ["kafka-configs", "--entity-type", "brokers", "--entity-name", "1"];
    let describe = [&configs[..], &["--describe", "--all"]].concat();
    assert!(bench.ok(&describe, b"").contains("broker.rack=3 "));

    bench.file("add.properties", &format!("log.cleanup.policy={}\n", reference("class")));
    let ran = bench.run(&[&configs[..], &["--alter", "--add-config-file", "add.properties"]].concat(), b"");
    let printed = ran.stdout + &ran.stderr;
    assert!(!ran.succeeded && printed.contains("${file:") && !printed.contains("hunter2"), "{printed}");

    let client = format!("config.providers=file\n{class}\nsecurity.protocol={}\n", reference("protocol"));
    bench.file("client.properties", &client);
    let list = ["topic", "list", "--command-config", "client.properties"];
    assert!(bench.run(&list, b"").stderr.contains("the file has no key protocol"));
    bench.file("secrets", "protocol=PLAINTEXT\r\n");
    bench.ok(&list, b"");
}
