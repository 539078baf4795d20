//! Formats directories with `kafka-storage format` and starts a broker on them.

use std::path::Path;
use std::process::Stdio;

use test_support::binary_under_test::ottla;
use test_support::ports::free_address;

use super::{KillOnDrop, ToolOutput, command_lines, run_tool};

/// A cluster ID in standard padded base64, as some clients generate it.
const CLUSTER_ID: &str = "+9/Ax6o1SkSd+2Hn/2Zq3A==";

fn write_properties(directory: &Path, node_id: i32) -> String {
    let file = directory.join("server.properties");
    // Find a free port by binding it and closing it again.
    let address = free_address();
    let settings = format!(
        "process.roles=broker,controller\nnode.id={node_id}\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
         listeners=PLAINTEXT://{address},CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\nlog.dirs={}\n\
         ottla.http.listener=none\n",
        directory.join("data").display()
    );
    std::fs::write(file, settings).unwrap();
    address
}

fn format(directory: &Path, arguments: &str) -> ToolOutput {
    let file = directory.join("server.properties");
    let mut args = vec!["format".into(), "-c".into(), file.display().to_string()];
    args.extend(command_lines::split_args(arguments, ""));
    run_tool("kafka-storage", &args, "")
}

fn read_meta_properties(directory: &Path) -> String {
    std::fs::read_to_string(directory.join("data/meta.properties")).unwrap()
}

/// Starts a broker with the directory's properties, returns its cluster ID and kills it.
fn cluster_id_after_start(directory: &Path, address: &str) -> String {
    let mut command = ottla();
    command.arg("kafka-server-start").arg(directory.join("server.properties"));
    let broker = KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    let ready = run_tool("cub", &command_lines::split_args(&format!("kafka-ready -b {address} 1 60"), address), "");
    assert_eq!(ready.code, 0, "{ready:?}");
    let output = run_tool("kafka-cluster", &command_lines::split_args("cluster-id @", address), "");
    assert_eq!(output.code, 0, "{output:?}");
    drop(broker);
    output.stdout
}

#[test]
fn broker_keeps_formatted_cluster_and_node_id() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let address = write_properties(directory, 3);
    let output = format(directory, &format!("-t {CLUSTER_ID} --standalone"));
    assert_eq!((output.code, output.stderr.as_str()), (0, ""), "{output:?}");
    let formatted = read_meta_properties(directory);
    assert!(
        formatted.contains(&format!("cluster.id={CLUSTER_ID}\n")) && formatted.contains("node.id=3\n"),
        "{formatted}"
    );
    for start in ["first", "second"] {
        assert_eq!(cluster_id_after_start(directory, &address), format!("Cluster ID: {CLUSTER_ID}\n"), "{start} start");
        assert_eq!(read_meta_properties(directory), formatted, "{start} start");
    }
    let again = format(directory, &format!("-t {CLUSTER_ID} --standalone"));
    assert!(again.code == 1 && again.stderr.contains("is already formatted. Use --ignore-formatted"), "{again:?}");
    assert_eq!(read_meta_properties(directory), formatted);
}

#[test]
fn add_scram_user_can_authenticate_on_first_start() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let address = write_properties(directory, 3);
    let file = directory.join("server.properties");
    let settings = std::fs::read_to_string(&file).unwrap();
    let secured = "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
                   sasl.enabled.mechanisms=SCRAM-SHA-512\n";
    std::fs::write(&file, format!("{settings}{secured}")).unwrap();
    let user = "--add-scram SCRAM-SHA-512=[name=alice,password=a,b=c]";
    let rejected = format(directory, &format!("-t {CLUSTER_ID} --standalone {user}"));
    assert!(rejected.code == 1 && rejected.stderr.contains("SCRAM"), "a comma ends the password: {rejected:?}");
    let output = format(directory, &format!("-t {CLUSTER_ID} --standalone {}", user.replace("a,b=c", "secret")));
    assert_eq!((output.code, output.stderr.as_str()), (0, ""), "{output:?}");
    let broker = ottla().arg("kafka-server-start").arg(&file).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let broker = KillOnDrop(broker.unwrap());
    let login = "org.apache.kafka.common.security.scram.ScramLoginModule required username=alice password=secret;";
    let client = format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={login}\n");
    let properties = directory.join("alice.properties");
    std::fs::write(&properties, client).unwrap();
    let ready = format!("kafka-ready -b {address} -c {} 1 60", properties.display());
    let ready = run_tool("cub", &command_lines::split_args(&ready, &address), "");
    assert_eq!(ready.code, 0, "{ready:?}");
    drop(broker);
}

#[test]
fn broker_rejects_directory_formatted_for_another_node_id() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    write_properties(directory, 3);
    assert_eq!(format(directory, "-t AAAAAAAAQACAAAAAAAAAAQ -s").code, 0);
    let formatted = read_meta_properties(directory);
    write_properties(directory, 4);
    let output = ottla().arg("kafka-server-start").arg(directory.join("server.properties")).output().unwrap();
    let printed = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.code() != Some(0) && printed.contains("set node.id=3"), "{:?} {printed}", output.status);
    assert_eq!(read_meta_properties(directory), formatted);
}

#[test]
fn format_applies_environment_variables() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let file = directory.join("server.properties");
    std::fs::write(&file, format!("log.dirs={}\n", directory.join("data").display())).unwrap();
    let format = |variable: &str, value: &str| {
        let mut command = ottla();
        command.args(["kafka-storage", "format", "-t", "AAAAAAAAQACAAAAAAAAAAQ", "-c"]).arg(&file);
        command.env(variable, value).output().unwrap()
    };
    // Formatting must fail, because a broker started with this `CLUSTER_ID` would refuse a directory formatted for
    // another cluster.
    let rejected = format("CLUSTER_ID", "another");
    assert!(String::from_utf8_lossy(&rejected.stderr).contains("Use --cluster-id another"), "{rejected:?}");
    assert!(!rejected.status.success() && !directory.join("data").exists(), "{rejected:?}");
    let output = format("KAFKA_NODE_ID", "7");
    assert!(output.status.success(), "{output:?}");
    assert!(read_meta_properties(directory).contains("node.id=7\n"), "{}", read_meta_properties(directory));
}

#[test]
fn format_uses_directory_id_from_initial_controllers() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    write_properties(directory, 2);
    let ids = ["JEXY6aqzQY-32P5TStzaFg", "MvDxzVmcRsaTz33bUuRU6A", "07R5amHmR32VDA6jHkGbTA"];
    let nodes: Vec<_> =
        (1..).zip(ids).map(|(id, directory_id)| format!("{id}@localhost:909{id}:{directory_id}")).collect();
    let arguments = format!("-t AAAAAAAAQACAAAAAAAAAAQ -I {}", nodes.join(","));
    let output = format(directory, &arguments);
    assert!(output.code == 0 && output.stdout.contains("Formatting dynamic metadata voter directory"), "{output:?}");
    assert!(
        read_meta_properties(directory).contains("directory.id=MvDxzVmcRsaTz33bUuRU6A\n"),
        "{}",
        read_meta_properties(directory)
    );
}
