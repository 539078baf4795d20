//! A broker secured with a single command line, and settings that would expose a secret or an open port.

use std::process::{Command, Output};

use test_support::binary_under_test::{ottla, ottla_path};
use test_support::broker_process::BrokerProcess;
use test_support::http_client::send;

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

#[test]
fn without_an_http_login_the_console_is_off_and_an_open_registry_is_reported() {
    let files = tempfile::tempdir().unwrap();
    assert!(ottla().args(["cert", "server", "--dir"]).arg(files.path()).output().unwrap().status.success());
    let file = |key: &str, name: &str| format!("{key}={}", files.path().join(name).display());
    let stores = [file("ssl.keystore.location", "server.pem"), file("ssl.truststore.location", "ca.crt")];
    let mtls =
        ["ssl.client.auth=required", "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0", &stores[0], &stores[1]];
    let broker =
        BrokerProcess::start(&[&mtls[..], &["ottla.http.login=none", "ottla.registry.listener=0.0.0.0:0"]].concat());
    let refused = send(&broker.http_address(), "POST", "/api/topics", r#"{"name":"t"}"#);
    assert!(refused.status == 403 && refused.body.contains("ottla.http.login=pages"), "{}", refused.body);

    broker.await_line(&["WARN", "can change or delete schemas", "ottla.http.login=pages"]);
    let doctor = ottla().args(["doctor", "--read-only", "-b", &broker.address]).output().unwrap();
    let report = String::from_utf8(doctor.stdout).unwrap();
    assert!(report.lines().any(|line| line.starts_with("warn  registry")), "{report}");
}

#[test]
fn a_password_in_a_url_is_not_printed_in_a_startup_error() {
    for key in ["ottla.connect.urls", "ottla.registry.listener", "ottla.bucket", "num.partitions"] {
        let data = tempfile::tempdir().unwrap();
        let settings =
            [format!("{key}=http://alice:{SECRET}@localhost:1"), format!("log.dirs={}", data.path().display())];
        let output = ottla()
            .env_remove("OTTLA_REGISTRY_URL")
            .args(["--set", &settings[0], "--set", &settings[1]])
            .output()
            .unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && log.contains(key) && !log.contains(SECRET), "{log}");
    }
}
