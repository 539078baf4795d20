//! `ottla mirror` between two single nodes. The simulation adds clusters and faults, and `tests/clients/mirror` a real Kafka.

mod promotion;
mod source_changes;

use std::process::Command;
use std::time::{Duration, Instant};

use client::mirror::MirrorStatus;
use client::{Cluster, TopicPartition};
use protocol::ErrorCode;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::records::{batches, patch};
use test_support::backup::{assert_fails, broker_command, metric, offset_at, run, run_with_input, try_run, wait_until};
use test_support::broker_process::BrokerProcess;
use test_support::http_client::{get, send};
use test_support::ports::free_address;
use test_support::topics::send_once;
use test_support::transactional_producer::{RawTransactionalProducer, TransactionProtocol};

/// A source with the topic `t`, whose address stays the same, and a destination without a mirror.
struct Pair {
    source: BrokerProcess,
    copy: BrokerProcess,
}

fn start_source(address: &str, settings: &[&str]) -> BrokerProcess {
    let listener = format!("listeners=PLAINTEXT://{address}");
    BrokerProcess::start_with_command(broker_command(), &[&[listener.as_str()], settings].concat())
}

impl Pair {
    fn start(source_settings: &[&str], copy_settings: &[&str]) -> Pair {
        let source = start_source(&free_address(), source_settings);
        run(&source.address, "topic create t -p 1 -c retention.ms=-1");
        Pair { source, copy: BrokerProcess::start_with_command(broker_command(), copy_settings) }
    }

    /// With the records `a` and `b` on both sides.
    fn mirrored() -> Pair {
        let pair = Pair::start(&[], &[]);
        pair.produce("a\nb\n");
        pair.create();
        pair
    }

    fn create(&self) {
        run(&self.copy.address, &format!("mirror create m --from {}", self.source.address));
        self.await_copy();
    }

    fn produce(&self, lines: &str) {
        run_with_input(&self.source.address, "produce t -p 0", lines);
    }

    fn status(&self) -> MirrorStatus {
        serde_json::from_str::<Vec<_>>(&run(&self.copy.address, "mirror describe m -o json")).unwrap().remove(0)
    }

    fn await_copy(&self) {
        let end = offset_at(&self.source.address, "t", "latest");
        wait_until("the copy is complete", || {
            let status = self.status().topics.into_iter().find(|topic| topic.name == "t");
            status.is_some_and(|topic| topic.partitions[0].is_copying && topic.partitions[0].end_offset == end)
        });
    }

    /// Any change to a mirror starts a comparison with its source at once.
    fn await_change(&self, description: &str, mut condition: impl FnMut() -> bool) {
        run(&self.copy.address, "mirror pause m");
        run(&self.copy.address, "mirror resume m");
        wait_until(description, &mut condition);
    }

    fn await_problem(&self, fragment: &str) {
        wait_until(fragment, || run(&self.copy.address, "mirror describe m").contains(fragment));
    }

    fn copied_values(&self) -> String {
        run(&self.copy.address, "consume t -p 0 --from-beginning --exit-at-end").replace('\n', " ")
    }

    async fn transact(&self, id: &str, value: &str) -> RawTransactionalProducer {
        let cluster = connect(&self.source).await;
        let mut producer = RawTransactionalProducer::init(&cluster, id, TransactionProtocol::V2, 600_000).await;
        assert_eq!(producer.send("t", 0, &[value]).await, ErrorCode::NONE);
        producer
    }
}

async fn connect(broker: &BrokerProcess) -> Cluster {
    Cluster::connect(&broker.address, "test").await.unwrap()
}

/// The batches of `t-0` without their leader epochs, and the offset below which all transactions have ended.
async fn read_batches(broker: &BrokerProcess) -> (Vec<Vec<u8>>, i64) {
    let (TopicPartition { topic, partition }, max_bytes) = (TopicPartition::new("t", 0), 1 << 20);
    let partitions = vec![FetchPartition { partition, partition_max_bytes: max_bytes, ..Default::default() }];
    let topics = vec![FetchTopic { topic, partitions, ..Default::default() }];
    let request = FetchRequest { max_bytes, topics, ..Default::default() };
    let mut response = connect(broker).await.any().await.unwrap().send_version(&request, 12).await.unwrap();
    let data = response.responses.remove(0).partitions.remove(0);
    let bytes = data.records.unwrap().into_bytes();
    let mut found: Vec<_> = batches(&bytes).map(|batch| batch.unwrap().as_bytes().to_vec()).collect();
    found.iter_mut().for_each(|batch| patch::set_partition_leader_epoch(batch, 0));
    (found, data.last_stable_offset)
}

fn committed_offset(broker: &BrokerProcess, group: &str) -> Option<i64> {
    let output = try_run(&broker.address, &format!("kafka-consumer-groups --describe --group {group}"), "");
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().find(|line| line.starts_with(group))?.split_whitespace().nth(3)?.parse().ok()
}

#[tokio::test]
async fn batches_and_transactions_are_identical_and_refuse_changes() {
    let mut pair = Pair::start(&[], &[]);
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        run_with_input(
            &pair.source.address,
            &format!("produce t --compression {codec}"),
            format!("{codec}\n").as_str(),
        );
    }
    pair.transact("one", "committed").await.end(true).await;
    pair.create();
    pair.transact("one", "aborted").await.end(false).await;
    let _open = pair.transact("one", "open").await;
    pair.await_copy();
    pair.copy = pair.copy.restart();
    pair.await_copy();
    let (source, copy) = (read_batches(&pair.source).await, read_batches(&pair.copy).await);
    assert_eq!((source.0.len(), source.1), (9, 8));
    assert_eq!(copy, source);

    let refusal = send_once(&connect(&pair.copy).await, "t", b"local").await.unwrap_err();
    assert!(refusal.to_string().contains("ottla mirror promote m"), "{refusal}");
    for line in ["topic grow t -p 2", "topic purge t", "config set --topic t retention.ms=1", "mirror delete m"] {
        assert_fails(&pair.copy.address, line, "read-only");
    }
    assert_eq!(read_batches(&pair.copy).await, source);
    assert!(run(&pair.copy.address, "doctor --read-only").contains("mirror m is 0 records behind"));
    assert_eq!(metric(&pair.copy, "ottla_mirror_lag_records{mirror=\"m\"}"), 0.0);
}

#[test]
fn a_full_copy_backs_off_even_if_it_ends_with_a_segment_of_the_source() {
    const RECORD_BYTES: usize = 700_000;
    let (mut pair, line) = (Pair::start(&["log.segment.bytes=1048576"], &[]), "x".repeat(RECORD_BYTES) + "\n");
    pair.produce(&line);
    pair.create();
    pair.copy = pair.copy.restart_with(&["ottla.log.reserve.bytes=900000000000000"]);
    pair.await_copy();
    let sent_bytes = || metric(&pair.source, "kafka_server_brokertopicmetrics_bytesout_total{topic=\"t\"}") as usize;
    let (started, before_bytes) = (Instant::now(), sent_bytes());
    pair.produce(&line);
    // Each retry reads the last copied record again, and then the next one.
    wait_until("six retries", || sent_bytes() - before_bytes >= 13 * RECORD_BYTES);
    assert!(started.elapsed() >= Duration::from_millis(50 + 100 + 200 + 400 + 800 + 1600), "{:?}", started.elapsed());
}

#[test]
fn topics_settings_deletions_and_schemas_follow() {
    let registry = ["ottla.registry.listener=127.0.0.1:0"];
    let pair = Pair::start(&registry, &registry);
    pair.produce("a\nb\n");
    pair.create();
    let (source, copy) = (&pair.source.address, &pair.copy.address);
    run(copy, "topic create taken");
    for line in ["topic grow t -p 3", "config set --topic t retention.ms=123456789", "topic create taken"] {
        run(source, line);
    }
    run(source, "topic purge t --partition 0 --before 1");
    let registered = send(&pair.source.registry_address(), "POST", "/subjects/s/versions", r#"{"schema":"\"int\""}"#);
    assert_eq!(registered.status, 200);
    pair.await_change("all changes are copied", || {
        pair.status().topics.iter().any(|topic| topic.name == "t" && topic.partitions.len() == 3)
            && run(copy, "config show --topic t").contains("123456789")
            && offset_at(copy, "t", "earliest") == Some(1)
            && get(&pair.copy.registry_address(), "/schemas/ids/1").body.contains("int")
    });
    pair.await_problem("topic taken: a topic of that name exists here");
    assert_fails(copy, "mirror promote m --idle-time 0s --timeout 0s", "taken");
    let refusal = send(&pair.copy.registry_address(), "POST", "/subjects/other/versions", r#"{"schema":"\"long\""}"#);
    assert!(refusal.status >= 400 && refusal.body.contains("mirror"), "{}", refusal.body);
}

#[test]
fn group_offsets_follow_until_a_local_consumer_commits() {
    let pair = Pair::mirrored();
    let reset = |broker: &BrokerProcess, group, offset| {
        run(&broker.address, &format!("group reset {group} --topic t --to {offset}"));
    };
    ["moved", "staying"].into_iter().for_each(|group| reset(&pair.source, group, 1));
    let offsets = || ["moved", "staying"].map(|group| committed_offset(&pair.copy, group));
    pair.await_change("the offsets are copied", || offsets() == [Some(1); 2]);
    reset(&pair.copy, "moved", 2);
    ["moved", "staying"].into_iter().for_each(|group| reset(&pair.source, group, 0));
    pair.await_change("the local commit is noticed", || pair.status().local_groups == ["moved"]);
    assert_eq!(offsets(), [Some(2), Some(0)]);
}

#[test]
fn mistakes_are_refused_and_create_nothing() {
    let pair = Pair::start(&[], &[]);
    let (source, copy) = (&pair.source.address, &pair.copy.address);
    for (line, fragment) in [
        (format!("create m --from {copy}"), "this cluster itself"),
        (format!("create ../m --from {source}"), "name"),
        (format!("create m --from {source} --topics ("), "Invalid pattern"),
        (format!("create m --from user:secret@{source}"), "HOST:PORT"),
        (format!("create m --from {}", free_address()), "cannot read the source"),
        ("promote m".to_owned(), "no mirror named"),
    ] {
        assert_fails(copy, &format!("mirror {line}"), fragment);
    }
    assert_eq!(run(copy, "mirror describe"), "no mirrors");
}

#[test]
fn source_needs_only_read_rights_and_the_password_is_stored_nowhere() {
    let (secured, files) = (free_address(), tempfile::tempdir().unwrap());
    let source = BrokerProcess::start(&[
        &format!("listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://{secured}"),
        "sasl.enabled.mechanisms=PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
         required user_reader=\"hunter2\";",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",
    ]);
    let copy = BrokerProcess::start(&[&format!("ottla.mirror.config.dir={}", files.path().display())]);
    let pair = Pair { source, copy };
    run(&pair.source.address, "topic create t -p 1");
    pair.produce("a\n");
    run(&pair.source.address, "acl allow reader read topic:t");
    let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=reader\nsasl.password=hunter2";
    std::fs::write(files.path().join("m.properties"), format!("bootstrap.servers={secured}\n{login}")).unwrap();
    assert_fails(&pair.copy.address, &format!("mirror create m --from {}", pair.source.address), "bootstrap.servers");
    let created = run(&pair.copy.address, &format!("mirror create m --from {secured}"));
    assert!(created.contains("grant Read and DescribeConfigs"), "{created}");
    run(&pair.source.address, "acl allow reader describe-configs topic:t");
    pair.await_change("the topic is copied", || !pair.status().topics.is_empty());
    pair.await_copy();
    run(&pair.copy.address, "mirror promote m --idle-time 0s");
    assert_eq!(pair.copied_values(), "a");
    let search = Command::new("grep").args(["-rq", "hunter2"]).arg(pair.copy.data_dir()).status().unwrap();
    assert!(search.code() == Some(1) && !pair.copy.log().contains("hunter2"));
}
