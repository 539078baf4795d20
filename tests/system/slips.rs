//! An ordinary slip deletes, skips, exposes and changes nothing.

use std::fs;
use std::os::unix::fs::FileExt;
use std::process::Command;

use client::Cluster;
use protocol::ErrorCode;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::records::batches;
use test_support::backup::{assert_fails, metric, offset_at, run, run_with_input, try_run, wait_until};
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::clock_shim::ShiftedClock;
use test_support::http_client::{get, send, send_raw};

const FREQUENT_CHECKS: [&str; 2] = ["log.retention.check.interval.ms=50", "offsets.retention.check.interval.ms=50"];
const SECURED: [&str; 2] = ["listeners=SASL_SSL://127.0.0.1:0", "ottla.users=alice:secret"];

fn numbers(count: usize) -> String {
    (0..count).map(|number| format!("{number}\n")).collect()
}

/// Stops `broker`, starts another on its directory with only `settings`, and returns the log of its refusal.
fn refused_restart(broker: &mut BrokerProcess, settings: &[&str]) -> String {
    broker.stop();
    let dirs = format!("log.dirs={}", broker.data_dir().display());
    let common = [&dirs, "listeners=PLAINTEXT://127.0.0.1:0", "ottla.http.listener=none"];
    let mut command = Command::new("timeout");
    command.arg(DEADLINE.as_secs().to_string()).arg(ottla_path());
    let output = command.args(common.iter().chain(settings).flat_map(|setting| ["--set", setting])).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// The options with which a tool logs in to a broker that has [`SECURED`].
fn login(broker: &BrokerProcess, user: &str, mechanism: &str, password: &str) -> String {
    let (path, ca) = (broker.data_dir().with_file_name(user), broker.data_dir().join("certificates/ca.pem"));
    let text = format!(
        "security.protocol=SASL_SSL\nsasl.mechanisms={mechanism}\nsasl.username={user}\nsasl.password={password}\n\
         ssl.ca.location={}\nbasic.auth.credentials.source=SASL_INHERIT\n",
        ca.display()
    );
    fs::write(&path, text).unwrap();
    format!("--command-config {}", path.display())
}

#[test]
fn topic_file_that_omits_the_retention_or_the_cleanup_policy_keeps_them() {
    let broker = BrokerProcess::start(&[]);
    let file = broker.data_dir().with_file_name("topics.yaml");
    fs::write(&file, "topics: [ledger]\n").unwrap();
    run(&broker.address, "topic create ledger -c retention.ms=-1 -c cleanup.policy=compact -c compression.type=lz4");
    let printed = run(&broker.address, &format!("topic apply -f {}", file.display()));
    for expected in ["compression.type lz4 -> default", "kept retention.ms=-1", "kept cleanup.policy=compact"] {
        assert!(printed.contains(expected), "{printed}");
    }
    let broker = broker.restart_with(&[&format!("ottla.topics.file={}", file.display())]);
    broker.await_line(&["WARN", "kept retention.ms=-1"]);
    let described: serde_json::Value =
        serde_json::from_str(&run(&broker.address, "topic describe ledger -o json")).unwrap();
    assert_eq!(described[0]["configs"], serde_json::json!({ "retention.ms": "-1", "cleanup.policy": "compact" }));
}

#[test]
fn node_that_starts_twice_with_its_clock_far_ahead_expires_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (clock, mut command) = (ShiftedClock::build(directory.path(), 0), Command::new("env"));
    command.arg(format!("LD_PRELOAD={}", clock.library.display())).arg(ottla_path());
    let mut broker = BrokerProcess::start_with_directory(command, directory, &FREQUENT_CHECKS);
    run_with_input(&broker.address, "produce orders", &numbers(10));
    run(&broker.address, "group reset billing --topic orders --to 4");
    broker.stop();
    clock.set_days_ahead(30);
    let broker = broker.restart().restart();
    // Retention by size continues, and shows that the checks have run.
    run(&broker.address, "topic create probe -c retention.bytes=2 -c segment.bytes=1048576");
    for _ in 0..2 {
        run_with_input(&broker.address, "produce probe", &"x".repeat(600_000));
    }
    wait_until("the probe is trimmed", || offset_at(&broker.address, "probe", "earliest") >= Some(1));
    let doctor = String::from_utf8(try_run(&broker.address, "doctor --read-only", "").stdout).unwrap();
    assert!(doctor.contains("expires no records") && doctor.contains("was down for 30 days"), "{doctor}");

    clock.set_days_ahead(0);
    let broker = broker.restart();
    assert!(!broker.log().contains("nothing expires"), "{}", broker.log());
    assert_eq!(offset_at(&broker.address, "orders", "earliest"), Some(0));
    assert_eq!(run(&broker.address, "consume orders --group billing -n 1"), "4");
}

#[test]
fn commands_that_would_skip_a_groups_records_are_refused_until_that_is_confirmed() {
    let broker = BrokerProcess::start(&["group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1"]);
    let address = &broker.address;
    run_with_input(address, "produce orders", &numbers(10));
    run(address, "group reset billing --topic orders --to 4");
    for time in ["1767225600000", "1767225600", "20260131"] {
        assert_fails(address, &format!("group reset billing --to {time}"), "looks like a time");
    }
    let reset =
        send(&broker.http_address(), "POST", "/api/groups/billing/offsets", r#"{"to": {"offset": 1767225600000}}"#);
    assert!(reset.status == 400 && reset.body.contains("looks like a time"), "{}", reset.body);
    let filtered = r#"consume orders --group billing --filter value=="7" -n 1"#;
    assert_fails(address, filtered, "--commit-filtered");
    assert_fails(address, "topic delete __consumer_offsets", "first set its ottla.deletion.protection to false");
    assert_fails(address, "config set --topic __consumer_offsets cleanup.policy=delete", "deleting its old records");
    assert_fails(address, "config unset --topic __consumer_offsets cleanup.policy", "deleting its old records");
    assert_fails(address, "topic purge __consumer_offsets", "is internal");
    assert_ne!(send(&broker.http_address(), "DELETE", "/api/topics/__consumer_offsets", "").status, 200);

    assert_eq!(run(address, "consume orders --group billing -n 1"), "4");
    assert_eq!(run(address, &format!("{filtered} --commit-filtered")), "7");
    run(address, "config set --topic __consumer_offsets ottla.deletion.protection=false");
    run(address, "topic delete __consumer_offsets");
}

#[test]
fn forgotten_retention_setting_stops_the_start_unless_the_cluster_has_it() {
    let mut broker = BrokerProcess::start(&["log.retention.hours=-1"]);
    let log = refused_restart(&mut broker, &[]);
    assert!(log.contains("was kept by log.retention.hours=-1") && log.contains("set log.retention.hours=168"), "{log}");
    let mut broker = broker.restart();
    run(&broker.address, "config set --brokers log.retention.ms=-1");
    broker.stop();
    BrokerProcess::start(&[&format!("log.dirs={}", broker.data_dir().display())]);
}

#[test]
fn secured_directory_is_served_without_a_login_only_on_request() {
    let mut broker = BrokerProcess::start(&SECURED);
    let confirmation = "ottla.disabled.protections=authentication,acls,tls";
    let log = refused_restart(&mut broker, &[]);
    assert!(log.contains("clients would not have to log in") && log.contains(confirmation), "{log}");
    let open = ["listeners=PLAINTEXT://127.0.0.1:0", "ottla.users="];
    let broker = broker.restart_with(&[open[0], open[1], confirmation]).restart_with(&["ottla.disabled.protections="]);
    run(&broker.address, "topic list");
}

#[test]
fn acls_are_not_ignored_on_a_directory_that_does_not_remember_its_settings() {
    for settings in [&["listeners=PLAINTEXT://:0"][..], &[SECURED[0], SECURED[1], "authorizer.class.name="]] {
        let mut broker = BrokerProcess::start(&SECURED);
        run(
            &broker.address,
            &format!("acl allow bob read topic:salaries {}", login(&broker, "alice", "PLAIN", "secret")),
        );
        fs::remove_file(broker.data_dir().join("ottla-last-run")).unwrap();
        let log = refused_restart(&mut broker, settings);
        assert!(log.contains("ACLs would not be enforced"), "{log}");
    }
}

#[test]
fn replaced_password_and_deleted_user_open_nothing() {
    let broker = BrokerProcess::start(&SECURED);
    let (address, admin) = (&broker.address, login(&broker, "alice", "PLAIN", "secret"));
    let logs_in = |mechanism, password| {
        try_run(address, &format!("topic list {}", login(&broker, "bob", mechanism, password)), "").status.success()
    };
    run(address, &format!("user create bob --password leaked {admin}"));
    run(address, &format!("acl allow bob read topic:salaries {admin}"));
    let user = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaUser\nmetadata: { name: bob }\nspec:\n  authentication: \
                { type: scram-sha-512, password: { valueFrom: { secretKeyRef: { name: bob, key: password } } } }\n---\n\
                apiVersion: v1\nkind: Secret\nmetadata: { name: bob }\nstringData: { password: replaced }\n";
    run_with_input(address, &format!("user apply -f - {admin}"), user);
    assert!(!logs_in("SCRAM-SHA-256", "leaked") && !logs_in("PLAIN", "leaked") && logs_in("SCRAM-SHA-256", "replaced"));

    assert!(run(address, &format!("user delete bob {admin}")).ends_with("\nremove ACL: allow bob read topic:salaries"));
    assert!(!run(address, &format!("acl list {admin}")).contains("bob"));
}

#[test]
fn http_login_from_another_machine_needs_tls_if_kafka_clients_use_it() {
    let broker =
        BrokerProcess::start(&[SECURED[0], SECURED[1], "ottla.http.listener=:0", "ottla.registry.listener=:0"]);
    let loopback = |address: String| format!("127.0.0.1:{}", address.rsplit_once(':').unwrap().1);
    let (console, registry) = (loopback(broker.http_address()), loopback(broker.registry_address()));
    for (address, path) in [(&console, "/api/me"), (&registry, "/subjects")] {
        let status = |headers: &str| {
            let login = "Authorization: Basic YWxpY2U6c2VjcmV0";
            send_raw(
                address,
                &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{login}\r\n{headers}\r\n"),
            )
            .status
        };
        assert_eq!((status(""), status("X-Forwarded-For: 192.0.2.7\r\n")), (200, 403), "{path}");
    }
    assert_eq!(get(&console, "/readyz").status, 200);
    run(
        &broker.address,
        &format!("schema list --registry https://{registry} {}", login(&broker, "alice", "PLAIN", "secret")),
    );
}

#[tokio::test]
async fn flipped_bit_reaches_no_reader_and_is_remembered_after_a_restart() {
    // The scrubber would find the damage by itself, and the cache has an intact copy.
    let mut broker = BrokerProcess::start(&["ottla.log.scrub.bytes.per.second=0", "ottla.tail.cache.bytes=0"]);
    for number in 0..4 {
        run_with_input(&broker.address, "produce orders", &format!("{number} amount=100 {}", "x".repeat(40_000)));
    }
    let segment = broker.data_dir().join("orders-0/00000000000000000000.log");
    let position = fs::read(&segment).unwrap().windows(9).position(|bytes| bytes == b"2 amount=").unwrap() + 9;
    fs::OpenOptions::new().write(true).open(&segment).unwrap().write_all_at(b"9", position as u64).unwrap();

    let connection = Cluster::connect(&broker.address, "test").await.unwrap().any().await.unwrap();
    let fetch = async |fetch_offset| {
        let partitions = vec![FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() }];
        let topics = vec![FetchTopic { topic: "orders".into(), partitions, ..Default::default() }];
        let response = connection.send_version(&FetchRequest { topics, ..Default::default() }, 12).await.unwrap();
        let data = response.responses[0].partitions[0].clone();
        (data.error_code, batches(&data.records.unwrap_or_default().into_bytes()).count())
    };
    assert_eq!((fetch(0).await, fetch(2).await), ((ErrorCode::NONE, 2), (ErrorCode::KAFKA_STORAGE_ERROR, 0)));
    let last_run = broker.data_dir().join("ottla-last-run");
    wait_until("the damage is recorded", || fs::read_to_string(&last_run).unwrap().contains("corrupt="));
    // The recovery after a crash would find the damage by itself.
    broker.stop();
    let broker = broker.restart();
    assert_eq!(metric(&broker, "ottla_partitions_corrupt"), 1.0);
}
