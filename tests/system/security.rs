//! A broker secured with a single command line.

use std::path::Path;
use std::process::{Command, Output};

use crate::broker_process::{BrokerProcess, OTTLA};

const SECRET: &str = "her-secret";

/// Extracts the client properties that the broker logs for `clients`, and fills in the password.
fn pasted(log: &str, clients: &str, password: &str) -> String {
    let lines = log.lines().skip_while(|line| !line.starts_with(clients)).skip(1);
    let lines = lines.take_while(|line| line.starts_with("  ")).map(|line| line.trim().to_owned() + "\n");
    lines.collect::<String>().replace("PASSWORD", password)
}

/// Whether `secret` occurs in any file under `directory`.
fn is_written(directory: &Path, secret: &[u8]) -> bool {
    std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).any(|path| match path.is_dir() {
        true => is_written(&path, secret),
        false => std::fs::read(&path).unwrap().windows(secret.len()).any(|window| window == secret),
    })
}

#[test]
fn the_lines_that_the_log_says_to_paste_let_clients_in() {
    let broker = BrokerProcess::start(&["listeners=SASL_SSL://127.0.0.1:0", "ottla.users=alice:her-secret"]);
    broker.await_line(&["caCert"]);
    let run = |clients: &str, password: &str, topic: &str| -> Output {
        let file = tempfile::NamedTempFile::new().unwrap();
        let settings = pasted(&broker.log(), clients, password);
        std::fs::write(file.path(), &settings).unwrap();
        let address = settings.lines().find_map(|line| line.strip_prefix("bootstrap.servers=")).expect("it is there");
        let mut command = Command::new(OTTLA);
        command.args(["topic", "create", topic, "-b", address, "--command-config"]).arg(file.path()).output().unwrap()
    };
    for (clients, topic) in [("Java", "one"), ("librdkafka", "two")] {
        let output = run(clients, SECRET, topic);
        assert!(output.status.success(), "{clients}: {}", String::from_utf8_lossy(&output.stderr));
        assert!(!run(clients, "another", "three").status.success(), "{clients}");
    }
    assert!(!broker.log().contains(SECRET), "{}", broker.log());
    assert!(!is_written(&broker.data_dir(), SECRET.as_bytes()));
}
