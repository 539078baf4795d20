//! A broker secured with a single command line.

use std::process::{Command, Output};

use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;

use crate::authorization::any_file_contains;

const SECRET: &str = "her-secret";

/// Extracts the client properties that the broker logs under the line that starts with `clients`, and fills in the
/// password.
fn logged_client_properties(log: &str, clients: &str, password: &str) -> String {
    let lines = log.lines().skip_while(|line| !line.starts_with(clients)).skip(1);
    let lines = lines.take_while(|line| line.starts_with("  ")).map(|line| line.trim().to_owned() + "\n");
    lines.collect::<String>().replace("PASSWORD", password)
}

#[test]
fn logged_client_properties_authenticate_successfully() {
    let broker = BrokerProcess::start(&["listeners=SASL_SSL://127.0.0.1:0", "ottla.users=alice:her-secret"]);
    broker.await_line(&["caCert"]);
    let run = |clients: &str, password: &str, topic: &str| -> Output {
        let file = tempfile::NamedTempFile::new().unwrap();
        let settings = logged_client_properties(&broker.log(), clients, password);
        std::fs::write(file.path(), &settings).unwrap();
        let address = settings
            .lines()
            .find_map(|line| line.strip_prefix("bootstrap.servers="))
            .expect("bootstrap.servers is logged");
        let mut command = Command::new(ottla_path());
        command.args(["topic", "create", topic, "-b", address, "--command-config"]).arg(file.path()).output().unwrap()
    };
    for (clients, topic) in [("Java", "one"), ("librdkafka", "two")] {
        let output = run(clients, SECRET, topic);
        assert!(output.status.success(), "{clients}: {}", String::from_utf8_lossy(&output.stderr));
        assert!(!run(clients, "another", "three").status.success(), "{clients}");
    }
    assert!(!broker.log().contains(SECRET), "{}", broker.log());
    assert!(!any_file_contains(SECRET.as_bytes(), &broker.data_dir()));
}
