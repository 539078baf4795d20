//! Input files as users and their programs write them, and names that are unsafe for shells and terminals.

use std::fs;
use std::process::Command;

use tempfile::TempDir;
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::tool_broker::ToolBroker;

struct Fixture {
    broker: ToolBroker,
    directory: TempDir,
}

struct CommandOutput {
    succeeded: bool,
    stdout: String,
    stderr: String,
}

impl Fixture {
    /// A broker whose topic `orders` has two partitions with five records each.
    fn start() -> Fixture {
        let fixture = Fixture { broker: ToolBroker::start(&[]), directory: tempfile::tempdir().unwrap() };
        fixture.run_ok(&["topic", "create", "orders", "--partitions", "2", "--config", "retention.ms=-1"], b"");
        for partition in ["0", "1"] {
            fixture.run_ok(&["produce", "orders", "-p", partition], b"1\n2\n3\n4\n5\n");
        }
        fixture
    }

    fn write_file(&self, name: &str, content: &str) {
        fs::write(self.directory.path().join(name), content).unwrap();
    }

    /// Runs a tool in the directory of the files.
    fn run(&self, args: &[&str], input: &[u8]) -> CommandOutput {
        let mut command = ottla();
        command.args(args).current_dir(&self.directory).env("OTTLA_BOOTSTRAP_SERVER", &self.broker.address);
        if args[0].starts_with("kafka-") {
            command.args(["--bootstrap-server", &self.broker.address]);
        }
        let output = run_to_completion(command, input);
        let text = |bytes| String::from_utf8(bytes).unwrap();
        CommandOutput { succeeded: output.status.success(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }

    fn run_ok(&self, args: &[&str], input: &[u8]) -> String {
        let result = self.run(args, input);
        assert!(result.succeeded, "{args:?}: {}{}", result.stdout, result.stderr);
        result.stdout
    }
}

#[test]
fn config_outside_spec_changes_nothing() {
    let fixture = Fixture::start();
    let topic = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\nmetadata:\n  name: orders\n\
                 spec:\n  partitions: 2\nconfig:\n  retention.ms: -1\n";
    let result = fixture.run(&["topic", "apply", "-f", "-"], topic.as_bytes());
    assert!(
        !result.succeeded && result.stderr.contains("stdin:7") && result.stderr.contains("under spec"),
        "{}",
        result.stderr
    );
    assert!(fixture.run_ok(&["topic", "describe", "orders", "-o", "json"], b"").contains(r#""retention.ms": "-1""#));
}

#[test]
fn offset_reset_from_file_is_all_or_nothing() {
    let fixture = Fixture::start();
    let reset = ["kafka-consumer-groups", "--reset-offsets", "--from-file", "plan.csv", "--execute", "--group", "g"];
    for (plan, more, cause) in [
        ("orders,0,\"1,200\"\norders,1,3\n", &[][..], "line 1: the offset"),
        ("orders,0,1,200\norders,1,3\n", &[], "line 2: the row has 3 columns"),
        ("g,orders,0,1\nh,orders,9,1\n", &["--group", "h"], "do not exist"),
    ] {
        fixture.write_file("plan.csv", plan);
        let result = fixture.run(&[&reset[..], more].concat(), b"");
        assert!(
            result.stdout.contains(cause) && result.succeeded != cause.starts_with("line"),
            "{plan}{}",
            result.stdout
        );
        assert_eq!(fixture.run_ok(&["kafka-consumer-groups", "--list"], b""), "", "{plan}");
    }
    fixture.write_file("plan.csv", "\u{feff}orders;0;2\r\norders;1;3\r\n\r\n");
    fixture.run_ok(&reset, b"");
    let export =
        ["kafka-consumer-groups", "--reset-offsets", "--all-topics", "--to-current", "--export", "--group", "g"];
    assert_eq!(fixture.run_ok(&export, b""), "orders,0,2\norders,1,3\n\n");
}

#[test]
fn piped_records_keep_their_bytes() {
    let fixture = Fixture::start();
    let lines = "\u{feff}k:\u{1b}[1m\r\n\r\n";
    fixture.run_ok(&["produce", "t", "-k", ":"], lines.as_bytes());
    let keyed = ["--reader-property", "parse.key=true", "--reader-property", "key.separator=:"];
    fixture.run_ok(&[&["kafka-console-producer", "--topic", "t"][..], &keyed].concat(), lines.as_bytes());
    assert_eq!(
        fixture.run_ok(&["consume", "t", "--newest", "9", "--print-key"], b""),
        "\u{feff}k\t\u{1b}[1m\n".repeat(2)
    );
}

#[test]
fn hostile_group_names_are_escaped_for_shell_and_terminal() {
    let fixture = Fixture::start();
    let names = ["x;touch f", "-it's $(touch f)", "`touch f`", "a\u{1b}[2J\u{9b}\r\nforged"];
    for name in names {
        fixture.run_ok(&["group", "reset", "--to", "earliest", "--topic", "orders", "--", name], b"");
    }
    let doctor = fixture.run(&["doctor", "--read-only", "--lag", "1"], b"").stdout;
    let mut described: Vec<String> = Vec::new();
    for command in doctor.split('`').filter(|part| part.starts_with("ottla group describe ")) {
        let script = format!("ottla() {{ printf %s \"${{@: -1}}\"; }}; {command}");
        let output = Command::new("bash").args(["-c", &script]).current_dir(&fixture.directory).output().unwrap();
        let name = String::from_utf8(output.stdout).unwrap();
        assert_eq!(name.starts_with('-'), command.contains(" -- "), "{command}");
        described.push(name);
    }
    assert!(names.iter().all(|name| described.iter().any(|other| other == name)), "{doctor}");
    assert!(!fixture.directory.path().join("f").exists());

    for args in [
        &["doctor", "--read-only", "--lag", "1"][..],
        &["group", "list"],
        &["group", "list", "-o", "json"],
        &["group", "describe", names[3]],
        &["topic", "describe", names[3]],
        &["kafka-groups", "--list"],
        &["kafka-consumer-groups", "--list"],
        &["kafka-consumer-groups", "--describe", "--all-groups"],
    ] {
        let result = fixture.run(args, b"");
        let printed = result.stdout + &result.stderr;
        assert!(printed.contains("forged") && !printed.contains("\nforged"), "{args:?}: {printed:?}");
        assert!(!printed.contains(|c: char| c.is_control() && c != '\n'), "{args:?}: {printed:?}");
    }
}

#[test]
fn setting_name_cannot_forge_a_log_line() {
    let set = ["--set", "ottla.x\u{1b}[2J\u{9b}\nforged=1"];
    let log = String::from_utf8(ottla().args(set).output().unwrap().stderr).unwrap();
    assert!(log.contains("forged") && !log.trim_end().contains(char::is_control), "{log:?}");
}

#[test]
fn config_providers_resolve_only_local_settings() {
    let directory = tempfile::tempdir().unwrap();
    let secrets = directory.path().join("secrets");
    fs::write(&secrets, "partitions=3\nclass=hunter2\n").unwrap();
    let reference = |key: &str| format!("${{file:{}:{key}}}", secrets.display());
    let class = "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider";
    let rack = format!("broker.rack={}", reference("partitions"));
    let fixture = Fixture {
        broker: ToolBroker::start(&["--set", "config.providers=file", "--set", class, "--set", &rack]),
        directory,
    };
    let configs = ["kafka-configs", "--entity-type", "brokers", "--entity-name", "1"];
    let describe = [&configs[..], &["--describe", "--all"]].concat();
    assert!(fixture.run_ok(&describe, b"").contains("broker.rack=3 "));

    fixture.write_file("add.properties", &format!("log.cleanup.policy={}\n", reference("class")));
    let result = fixture.run(&[&configs[..], &["--alter", "--add-config-file", "add.properties"]].concat(), b"");
    let printed = result.stdout + &result.stderr;
    assert!(!result.succeeded && printed.contains("${file:") && !printed.contains("hunter2"), "{printed}");

    let client = format!("config.providers=file\n{class}\nsecurity.protocol={}\n", reference("protocol"));
    fixture.write_file("client.properties", &client);
    let list = ["topic", "list", "--command-config", "client.properties"];
    assert!(fixture.run(&list, b"").stderr.contains("the file has no key protocol"));
    fixture.write_file("secrets", "protocol=PLAINTEXT\r\n");
    fixture.run_ok(&list, b"");
}
