//! The tools against a broker with certificates from `ottla cert`, authentication and authorization.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Output, Stdio};
use std::sync::mpsc;
use std::thread;

use serde_json::Value;
use test_support::binary_under_test::ottla;
use test_support::tool_broker::ToolBroker;

/// A broker with SASL over TLS, and a directory with certificates and the properties of two users.
struct Fixture {
    broker: ToolBroker,
    files: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Fixture {
        let files = tempfile::tempdir().unwrap();
        let certs = files.path().join("certs");
        let created = ottla().args(["cert", "server", "--dir"]).arg(&certs).output().unwrap();
        assert!(created.status.success(), "{created:?}");
        let key_store = format!("ssl.keystore.location={}", certs.join("server.pem").display());
        let broker = ToolBroker::start(&[
            "broker",
            "--set",
            "listener.security.protocol.map=PLAINTEXT:SASL_SSL",
            "--set",
            "ssl.keystore.type=PEM",
            "--set",
            &key_store,
            "--set",
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
            "--set",
            "listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
             required user_admin=\"secret\";",
            "--set",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "--set",
            "super.users=User:admin",
        ]);
        let fixture = Fixture { broker, files };
        fixture.write_properties("admin", "PLAIN", "secret");
        fixture
    }

    /// Writes a user's client properties in librdkafka's format.
    fn write_properties(&self, user: &str, mechanism: &str, password: &str) {
        let ca = self.files.path().join("certs/ca.crt");
        let text = format!(
            "bootstrap.servers={}\nsecurity.protocol=SASL_SSL\nsasl.mechanisms={mechanism}\nsasl.username={user}\n\
             sasl.password={password}\nssl.ca.location={}\n",
            self.broker.address,
            ca.display()
        );
        std::fs::write(self.path(user), text).unwrap();
    }

    fn path(&self, user: &str) -> std::path::PathBuf {
        self.files.path().join(format!("{user}.properties"))
    }

    /// Runs a tool as `user` and returns its exit code, stdout and stderr.
    fn run(&self, user: &str, args: &str) -> (Option<i32>, String, String) {
        let mut command = ottla();
        command.args(args.split_whitespace()).env("OTTLA_CLIENT_CONFIG", self.path(user));
        split_output(command.stdout(Stdio::piped()).stderr(Stdio::piped()).output().unwrap())
    }

    /// Like `run`, but asserts success and returns stdout.
    fn run_ok(&self, user: &str, args: &str) -> String {
        let (code, out, err) = self.run(user, args);
        assert_eq!(code, Some(0), "{args}: {out}{err}");
        out
    }
}

fn split_output(Output { status, stdout, stderr }: Output) -> (Option<i32>, String, String) {
    (status.code(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

#[test]
fn user_and_acl_commands_grant_and_revoke_access() {
    let fixture = Fixture::new();
    let created = fixture.run_ok("admin", "user create alice -o json");
    let created: Value = serde_json::from_str(&created).unwrap();
    fixture.write_properties("alice", "SCRAM-SHA-512", created["password"].as_str().unwrap());
    assert!(fixture.run("admin", "user create alice").2.contains("already exists"));
    assert!(fixture.run_ok("admin", "user list").contains("alice"));

    fixture.run_ok("admin", "topic create orders");
    let (code, _, error) = fixture.run("alice", "topic describe orders");
    assert!(code == Some(1) && error.contains("TOPIC_AUTHORIZATION_FAILED") && error.contains("ottla acl"), "{error}");
    let (code, verdict, _) = fixture.run("admin", "acl check alice write topic:orders");
    assert!(code == Some(1) && verdict.starts_with("no: alice write topic:orders: no ACL allows it"), "{verdict}");
    fixture.run_ok("admin", "acl allow alice produce,consume topic:ord*");
    let verdict = fixture.run_ok("admin", "acl check alice write topic:orders");
    assert_eq!(verdict, "yes: alice write topic:orders: matched ACL: allow alice write topic:ord*\n");
    fixture.run_ok("alice", "topic describe orders");
    fixture.run_ok("admin", "acl deny alice all topic:orders");
    let (code, verdict, _) = fixture.run("admin", "acl check alice read topic:orders");
    assert_eq!(
        (code, verdict.trim_end()),
        (Some(1), "no: alice read topic:orders: matched ACL: deny alice all topic:orders")
    );
    assert!(fixture.run_ok("admin", "acl check admin read topic:orders").contains("super user"));
    assert_eq!(fixture.run_ok("admin", "acl remove alice").lines().count(), 5);

    fixture.run_ok("admin", "user set-password alice --password other");
    let (code, _, error) = fixture.run("alice", "topic list");
    assert!(code == Some(1) && error.contains("SASL authentication failed") && error.contains("password"), "{error}");
    fixture.write_properties("alice", "SCRAM-SHA-256", "other");
    fixture.run_ok("alice", "topic list");
    fixture.run_ok("admin", "user delete alice");
    assert_eq!(fixture.run("alice", "topic list").0, Some(1));
}

#[test]
fn user_apply_adds_and_removes_acls_and_quotas() {
    let fixture = Fixture::new();
    let file = fixture.files.path().join("user.yaml");
    let declare = |operations: &str, quota: &str| {
        let text = format!(
            "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaUser\nmetadata:\n  name: bob\nspec:\n  authentication:\n    \
             type: scram-sha-512\n  authorization:\n    type: simple\n    acls:\n      - resource: {{type: topic, name: t}}\n        \
             operations: {operations}\n  quotas: {quota}\n"
        );
        std::fs::write(&file, text).unwrap();
    };
    let apply = format!("user apply -f {}", file.display());
    declare("[Read, Describe]", "{producerByteRate: 1000000}");
    assert!(fixture.run_ok("admin", &format!("{apply} --dry-run")).contains("would add ACL: allow bob read topic:t"));
    let first = fixture.run_ok("admin", &apply);
    assert!(first.contains("password: ") && first.contains("set quota producer_byte_rate=1000000"), "{first}");
    assert_eq!(fixture.run_ok("admin", &apply), "User:bob: unchanged\n");
    declare("[Read]", "{}");
    let second = fixture.run_ok("admin", &apply);
    assert_eq!(second, "User:bob: remove ACL: allow bob describe topic:t\nUser:bob: remove quota producer_byte_rate\n");
}

/// The user and its Secret are in one file, as is common with Strimzi.
#[test]
fn user_apply_takes_password_from_secret_in_same_file() {
    let fixture = Fixture::new();
    let file = fixture.files.path().join("carol.yaml");
    let declare = |secret: &str| {
        let text = format!(
            "apiVersion: v1\nkind: Secret\nmetadata: {{name: carols}}\n{secret}\n---\napiVersion: kafka.strimzi.io/v1\nkind: \
             KafkaUser\nmetadata: {{name: carol}}\nspec:\n  authentication:\n    type: scram-sha-512\n    password:\n      \
             valueFrom: {{secretKeyRef: {{name: carols, key: password}}}}\n"
        );
        std::fs::write(&file, text).unwrap();
    };
    let apply = format!("user apply -f {}", file.display());
    for (secret, password) in [("data: {password: b25l}", "one"), ("stringData: {password: two}", "two")] {
        declare(secret);
        let printed = fixture.run_ok("admin", &apply);
        assert_eq!(printed, "User:carol: set the SCRAM-SHA-512 password from secret carols\n");
        fixture.write_properties("carol", "SCRAM-SHA-512", password);
        fixture.run_ok("carol", "topic list");
    }
    declare("data: {password: '?'}");
    let (code, _, error) = fixture.run("admin", &apply);
    assert!(code == Some(1) && error.contains("secret carols does not contain a valid password"), "{error}");
    declare("data: {}");
    let (code, _, error) = fixture.run("admin", &apply);
    assert!(code == Some(0) && error.is_empty(), "the user already has a password: {error}");
}

#[test]
fn doctor_diagnoses_certificate_and_authentication_failures() {
    let fixture = Fixture::new();
    let (code, printed, _) = fixture.run("admin", "doctor");
    assert!(code == Some(0) && printed.contains("ok    tls") && printed.contains("ok    login"), "{printed}");
    let doctor = |name: &str, settings: &str| {
        let path = fixture.files.path().join(name);
        let text = format!("bootstrap.servers={}\n{settings}", fixture.broker.address);
        std::fs::write(&path, text).unwrap();
        let output = ottla().args(["doctor", "--command-config"]).arg(&path).output().unwrap();
        let (code, printed, _) = split_output(output);
        assert_eq!(code, Some(1), "{printed}");
        printed.lines().find(|line| line.starts_with("FAIL")).unwrap().to_owned()
    };
    let ca = |dir: &Path| format!("ssl.ca.location={}\n", dir.join("ca.crt").display());
    let certs = fixture.files.path().join("certs");
    let sasl_settings = "sasl.mechanisms=PLAIN\nsasl.username=admin\nsasl.password=wrong\n";
    let line = doctor("plain", "");
    assert!(line.starts_with("FAIL  protocol") && line.contains("security.protocol"), "{line}");
    let line = doctor("login", &format!("security.protocol=SASL_SSL\n{sasl_settings}{}", ca(&certs)));
    assert!(line.starts_with("FAIL  login") && line.contains("Invalid username or password"), "{line}");
    let line = doctor("no-login", &format!("security.protocol=SSL\n{}", ca(&certs)));
    assert!(line.starts_with("FAIL  metadata") && line.contains("sasl.jaas.config"), "{line}");
    let other_certs = fixture.files.path().join("others");
    assert!(ottla().args(["cert", "client", "x", "--dir"]).arg(&other_certs).output().unwrap().status.success());
    let line = doctor("untrusted-ca", &format!("security.protocol=SASL_SSL\n{sasl_settings}{}", ca(&other_certs)));
    assert!(line.starts_with("FAIL  tls") && line.contains("certificate"), "{line}");
}

#[test]
fn doctor_suggests_deleting_its_topic_only_if_it_was_created() {
    let fixture = Fixture::new();
    fixture.run_ok("admin", "user create app --password secret");
    fixture.write_properties("app", "SCRAM-SHA-512", "secret");
    let (code, printed, _) = fixture.run("app", "doctor");
    assert!(code == Some(1) && printed.contains("FAIL  roundtrip") && printed.contains("--read-only"), "{printed}");
    assert!(!printed.contains("ottla topic delete"), "{printed}");

    fixture.run_ok("admin", "acl allow app create,describe topic:__ottla-doctor*");
    let (code, printed, _) = fixture.run("app", "doctor");
    assert!(code == Some(1) && printed.contains("ottla topic delete __ottla-doctor"), "{printed}");
}

/// The doctor must avoid an unnecessary TLS probe, because brokers log the probe as a failed handshake, which looks
/// like a misconfiguration.
#[test]
fn doctor_sends_no_tls_probe_if_the_configured_connection_works() {
    /// The TLS record header, the handshake header and the protocol version precede the ClientHello's random bytes.
    const RANDOM_OFFSET: usize = 11;
    const PROBE_RANDOM: [u8; 32] = [0x55; 32];
    let fixture = Fixture::new();
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let (proxy_address, broker_address) = (proxy.local_addr().unwrap(), fixture.broker.address.clone());
    let (sender, hellos) = mpsc::channel();
    thread::spawn(move || {
        for mut client in proxy.incoming().flatten() {
            let mut hello = [0; RANDOM_OFFSET + PROBE_RANDOM.len()];
            if client.read_exact(&mut hello).is_err() || sender.send(hello).is_err() {
                continue;
            }
            let mut broker = TcpStream::connect(&broker_address).unwrap();
            broker.write_all(&hello).unwrap();
            for (mut from, mut to) in [(client.try_clone().unwrap(), broker.try_clone().unwrap()), (broker, client)] {
                thread::spawn(move || {
                    let _ = io::copy(&mut from, &mut to);
                    let _ = to.shutdown(Shutdown::Write);
                });
            }
        }
    });
    let printed = fixture.run_ok("admin", &format!("doctor --read-only -b {proxy_address}"));
    assert!(printed.contains("is a TLS listener"), "{printed}");
    let hellos: Vec<_> = hellos.try_iter().collect();
    assert!(!hellos.is_empty() && hellos.iter().all(|hello| hello[RANDOM_OFFSET..] != PROBE_RANDOM));
}

#[test]
fn kafka_tools_authenticate_with_command_config() {
    let fixture = Fixture::new();
    let broker = &fixture.broker.address;
    let tool = |name: &str, args: &str| {
        let mut command = ottla();
        command.arg(name).args(["--bootstrap-server", broker]).args(args.split_whitespace());
        command.args(["--command-config"]).arg(fixture.path("admin"));
        let (code, out, err) = split_output(command.output().unwrap());
        assert_eq!(code, Some(0), "{name} {args}: {out}{err}");
        out
    };
    tool("kafka-topics", "--create --topic t");
    tool("kafka-producer-perf-test", "--topic t --num-records 2000 --record-size 2000 --throughput -1");
    let read = tool("kafka-consumer-perf-test", "--topic t --messages 2000 --hide-header");
    assert_eq!(read.lines().count(), 1);
    // `perf` frames requests itself instead of using the client library. Make it send more data at once than one TLS
    // record holds.
    let args = "perf end-to-end --duration 1s --warmup 0s --record-size 5000 --quiet -o json";
    let summary: Value = serde_json::from_str(&fixture.run_ok("admin", args)).unwrap();
    assert!(summary["consumed"]["records"].as_u64().unwrap() > 0, "{summary}");
}

#[test]
fn ottla_users_are_super_users_by_default_and_cannot_be_altered_by_cli() {
    for (super_users, code) in [(None, 0), (Some("super.users=User:admin"), 1)] {
        let mut args = vec!["broker", "--set", "ottla.users=admin:secret,alice:secret"];
        args.extend(["--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT"]);
        args.extend(super_users.into_iter().flat_map(|setting| ["--set", setting]));
        let fixture = Fixture { broker: ToolBroker::start(&args), files: tempfile::tempdir().unwrap() };
        let sasl_settings =
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username=admin\nsasl.password=secret";
        std::fs::write(fixture.path("admin"), format!("bootstrap.servers={}\n{sasl_settings}", fixture.broker.address))
            .unwrap();

        let (found, verdict, _) = fixture.run("admin", "acl check alice write topic:t");
        assert_eq!((found, verdict.contains("super user")), (Some(code), code == 0), "{verdict}");
        assert_eq!(fixture.run("admin", "acl check bob write topic:t").0, Some(1));
        for command in ["user set-password alice", "user delete alice"] {
            let (code, _, error) = fixture.run("admin", command);
            assert!(
                code == Some(1) && error.contains("defined in OTTLA_USERS") && error.contains("restart"),
                "{error}"
            );
        }
        assert!(fixture.run("admin", "user set-password bob").2.contains("does not exist"));
        assert!(fixture.run("admin", "user list").2.contains("admin, alice"));
    }
}

#[test]
fn a_user_who_may_not_describe_the_broker_learns_the_registrys_address() {
    let fixture = Fixture::new();
    let created: Value = serde_json::from_str(&fixture.run_ok("admin", "user create alice -o json")).unwrap();
    fixture.write_properties("alice", "SCRAM-SHA-512", created["password"].as_str().unwrap());
    let mut properties = std::fs::File::options().append(true).open(fixture.path("alice")).unwrap();
    writeln!(properties, "basic.auth.credentials.source=SASL_INHERIT").unwrap();
    let mut command = ottla();
    command.args(["schema", "list"]).env("OTTLA_CLIENT_CONFIG", fixture.path("alice")).env_remove("OTTLA_REGISTRY_URL");
    // The fixture lets the kernel choose the port, so the error shows that the tool read the setting and did not guess.
    let (_, _, error) = split_output(command.output().unwrap());
    assert!(error.contains("cannot reach the Schema Registry: http://127.0.0.1:0:"), "{error}");
    let (code, _, error) = fixture.run("alice", "kafka-configs --describe --broker 1 --all");
    assert_eq!(code, Some(1), "{error}");
}
