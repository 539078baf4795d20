//! The tools against a broker with certificates from `ottla cert`, authentication and authorization.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Output, Stdio};
use std::sync::mpsc;
use std::thread;

use serde_json::Value;

use crate::process::{Broker, ottla};

/// A broker with SASL over TLS, and a directory with certificates and the properties of two users.
struct Scene {
    broker: Broker,
    files: tempfile::TempDir,
}

impl Scene {
    fn new() -> Scene {
        let files = tempfile::tempdir().unwrap();
        let certs = files.path().join("certs");
        let made = ottla().args(["cert", "server", "--dir"]).arg(&certs).output().unwrap();
        assert!(made.status.success(), "{made:?}");
        let key_store = format!("ssl.keystore.location={}", certs.join("server.pem").display());
        let broker = Broker::start(&[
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
        let scene = Scene { broker, files };
        scene.properties("admin", "PLAIN", "secret");
        scene
    }

    /// Writes a user's client properties in librdkafka's format.
    fn properties(&self, user: &str, mechanism: &str, password: &str) {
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
    fn run(&self, user: &str, words: &str) -> (Option<i32>, String, String) {
        let mut command = ottla();
        command.args(words.split_whitespace()).env("OTTLA_CLIENT_CONFIG", self.path(user));
        told(command.stdout(Stdio::piped()).stderr(Stdio::piped()).output().unwrap())
    }

    /// Like `run`, but asserts success and returns stdout.
    fn done(&self, user: &str, words: &str) -> String {
        let (code, out, err) = self.run(user, words);
        assert_eq!(code, Some(0), "{words}: {out}{err}");
        out
    }
}

fn told(Output { status, stdout, stderr }: Output) -> (Option<i32>, String, String) {
    (status.code(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

#[test]
fn a_user_is_made_let_in_and_kept_out() {
    let scene = Scene::new();
    let made = scene.done("admin", "user create alice -o json");
    let made: Value = serde_json::from_str(&made).unwrap();
    scene.properties("alice", "SCRAM-SHA-512", made["password"].as_str().unwrap());
    assert!(scene.run("admin", "user create alice").2.contains("already exists"));
    assert!(scene.done("admin", "user list").contains("alice"));

    scene.done("admin", "topic create orders");
    let (code, _, error) = scene.run("alice", "topic describe orders");
    assert!(code == Some(1) && error.contains("TOPIC_AUTHORIZATION_FAILED") && error.contains("ottla acl"), "{error}");
    let (code, why, _) = scene.run("admin", "acl check alice write topic:orders");
    assert!(code == Some(1) && why.starts_with("no: alice write topic:orders: no ACL allows it"), "{why}");
    scene.done("admin", "acl allow alice produce,consume topic:ord*");
    let why = scene.done("admin", "acl check alice write topic:orders");
    assert_eq!(why, "yes: alice write topic:orders: matched ACL: allow alice write topic:ord*\n");
    scene.done("alice", "topic describe orders");
    scene.done("admin", "acl deny alice all topic:orders");
    let (code, why, _) = scene.run("admin", "acl check alice read topic:orders");
    assert_eq!(
        (code, why.trim_end()),
        (Some(1), "no: alice read topic:orders: matched ACL: deny alice all topic:orders")
    );
    assert!(scene.done("admin", "acl check admin read topic:orders").contains("super user"));
    assert_eq!(scene.done("admin", "acl remove alice").lines().count(), 5);

    scene.done("admin", "user set-password alice --password other");
    let (code, _, error) = scene.run("alice", "topic list");
    assert!(code == Some(1) && error.contains("SASL authentication failed") && error.contains("password"), "{error}");
    scene.properties("alice", "SCRAM-SHA-256", "other");
    scene.done("alice", "topic list");
    scene.done("admin", "user delete alice");
    assert_eq!(scene.run("alice", "topic list").0, Some(1));
}

#[test]
fn what_is_declared_is_made_and_unmade() {
    let scene = Scene::new();
    let file = scene.files.path().join("user.yaml");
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
    assert!(scene.done("admin", &format!("{apply} --dry-run")).contains("would add ACL: allow bob read topic:t"));
    let first = scene.done("admin", &apply);
    assert!(first.contains("password: ") && first.contains("set quota producer_byte_rate=1000000"), "{first}");
    assert_eq!(scene.done("admin", &apply), "User:bob: unchanged\n");
    declare("[Read]", "{}");
    let second = scene.done("admin", &apply);
    assert_eq!(second, "User:bob: remove ACL: allow bob describe topic:t\nUser:bob: remove quota producer_byte_rate\n");
}

/// The user and its Secret are in one file, as is common with Strimzi.
#[test]
fn a_declared_user_logs_in_with_the_password_of_the_secret_beside_it() {
    let scene = Scene::new();
    let file = scene.files.path().join("carol.yaml");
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
        let told = scene.done("admin", &apply);
        assert_eq!(told, "User:carol: set the SCRAM-SHA-512 password from secret carols\n");
        scene.properties("carol", "SCRAM-SHA-512", password);
        scene.done("carol", "topic list");
    }
    declare("data: {password: '?'}");
    let (code, _, error) = scene.run("admin", &apply);
    assert!(code == Some(1) && error.contains("secret carols does not contain a valid password"), "{error}");
    declare("data: {}");
    let (code, _, error) = scene.run("admin", &apply);
    assert!(code == Some(0) && error.is_empty(), "she has one already: {error}");
}

#[test]
fn the_doctor_says_what_is_wrong_with_certificates_and_logins() {
    let scene = Scene::new();
    let (code, printed, _) = scene.run("admin", "doctor");
    assert!(code == Some(0) && printed.contains("ok    tls") && printed.contains("ok    login"), "{printed}");
    let doctor = |name: &str, settings: &str| {
        let path = scene.files.path().join(name);
        let text = format!("bootstrap.servers={}\n{settings}", scene.broker.address);
        std::fs::write(&path, text).unwrap();
        let output = ottla().args(["doctor", "--command-config"]).arg(&path).output().unwrap();
        let (code, printed, _) = told(output);
        assert_eq!(code, Some(1), "{printed}");
        printed.lines().find(|line| line.starts_with("FAIL")).unwrap().to_owned()
    };
    let ca = |dir: &Path| format!("ssl.ca.location={}\n", dir.join("ca.crt").display());
    let certs = scene.files.path().join("certs");
    let login = "sasl.mechanisms=PLAIN\nsasl.username=admin\nsasl.password=wrong\n";
    let line = doctor("plain", "");
    assert!(line.starts_with("FAIL  protocol") && line.contains("security.protocol"), "{line}");
    let line = doctor("login", &format!("security.protocol=SASL_SSL\n{login}{}", ca(&certs)));
    assert!(line.starts_with("FAIL  login") && line.contains("Invalid username or password"), "{line}");
    let line = doctor("no-login", &format!("security.protocol=SSL\n{}", ca(&certs)));
    assert!(line.starts_with("FAIL  metadata") && line.contains("sasl.jaas.config"), "{line}");
    let others = scene.files.path().join("others");
    assert!(ottla().args(["cert", "client", "x", "--dir"]).arg(&others).output().unwrap().status.success());
    let line = doctor("stranger", &format!("security.protocol=SASL_SSL\n{login}{}", ca(&others)));
    assert!(line.starts_with("FAIL  tls") && line.contains("certificate"), "{line}");
}

#[test]
fn doctor_suggests_deleting_its_topic_only_if_it_was_created() {
    let scene = Scene::new();
    scene.done("admin", "user create app --password secret");
    scene.properties("app", "SCRAM-SHA-512", "secret");
    let (code, printed, _) = scene.run("app", "doctor");
    assert!(code == Some(1) && printed.contains("FAIL  roundtrip") && printed.contains("--read-only"), "{printed}");
    assert!(!printed.contains("ottla topic delete"), "{printed}");

    scene.done("admin", "acl allow app create,describe topic:__ottla-doctor*");
    let (code, printed, _) = scene.run("app", "doctor");
    assert!(code == Some(1) && printed.contains("ottla topic delete __ottla-doctor"), "{printed}");
}

/// Brokers log the probe as a failed handshake, which looks like a misconfiguration.
#[test]
fn doctor_sends_no_tls_probe_if_the_configured_connection_works() {
    /// The TLS record header, the handshake header and the protocol version precede the ClientHello's random bytes.
    const RANDOM_OFFSET: usize = 11;
    const PROBE_RANDOM: [u8; 32] = [0x55; 32];
    let scene = Scene::new();
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let (proxy_address, broker_address) = (proxy.local_addr().unwrap(), scene.broker.address.clone());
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
    let printed = scene.done("admin", &format!("doctor --read-only -b {proxy_address}"));
    assert!(printed.contains("is a TLS listener"), "{printed}");
    let hellos: Vec<_> = hellos.try_iter().collect();
    assert!(!hellos.is_empty() && hellos.iter().all(|hello| hello[RANDOM_OFFSET..] != PROBE_RANDOM));
}

#[test]
fn kafkas_tools_log_in_as_their_files_say() {
    let scene = Scene::new();
    let broker = &scene.broker.address;
    let tool = |name: &str, words: &str| {
        let mut command = ottla();
        command.arg(name).args(["--bootstrap-server", broker]).args(words.split_whitespace());
        command.args(["--command-config"]).arg(scene.path("admin"));
        let (code, out, err) = told(command.output().unwrap());
        assert_eq!(code, Some(0), "{name} {words}: {out}{err}");
        out
    };
    tool("kafka-topics", "--create --topic t");
    tool("kafka-producer-perf-test", "--topic t --num-records 2000 --record-size 2000 --throughput -1");
    let read = tool("kafka-consumer-perf-test", "--topic t --messages 2000 --hide-header");
    assert_eq!(read.lines().count(), 1);
    // `perf` does its own framing. Send more data at once than one TLS record holds.
    let words = "perf end-to-end --duration 1s --warmup 0s --record-size 5000 --quiet -o json";
    let summary: Value = serde_json::from_str(&scene.done("admin", words)).unwrap();
    assert!(summary["consumed"]["records"].as_u64().unwrap() > 0, "{summary}");
}

#[test]
fn a_user_of_ottla_users_is_a_super_user_and_is_changed_in_the_configuration() {
    for (super_users, code) in [(None, 0), (Some("super.users=User:admin"), 1)] {
        let mut words = vec!["broker", "--set", "ottla.users=admin:secret,alice:secret"];
        words.extend(["--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT"]);
        words.extend(super_users.into_iter().flat_map(|setting| ["--set", setting]));
        let scene = Scene { broker: Broker::start(&words), files: tempfile::tempdir().unwrap() };
        let login =
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username=admin\nsasl.password=secret";
        std::fs::write(scene.path("admin"), format!("bootstrap.servers={}\n{login}", scene.broker.address)).unwrap();

        let (found, verdict, _) = scene.run("admin", "acl check alice write topic:t");
        assert_eq!((found, verdict.contains("super user")), (Some(code), code == 0), "{verdict}");
        assert_eq!(scene.run("admin", "acl check bob write topic:t").0, Some(1));
        for command in ["user set-password alice", "user delete alice"] {
            let (code, _, error) = scene.run("admin", command);
            assert!(
                code == Some(1) && error.contains("defined in OTTLA_USERS") && error.contains("restart"),
                "{error}"
            );
        }
        assert!(scene.run("admin", "user set-password bob").2.contains("does not exist"));
        assert!(scene.run("admin", "user list").2.contains("admin, alice"));
    }
}
