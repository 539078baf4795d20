//! Tests transaction verification against a running broker: only writes that the transaction's markers will cover are
//! accepted.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::{RunningBroker, start};
use config::{ConfigInput, ConfigSource};
use context::Broker;
use coordinator_runtime::{TxnProducer, TxnSupport, VerificationResult};
use coordinators::transaction::{
    AddPartitionsRequest, EndTxnRequest, InitProducerIdRequest, Partitions, ProducerResponse, TransactionRequest,
    TransactionResponse, TransactionVersion,
};
use foundation::disk_pool::WriterClass;
use partition::{AppendJob, Partition, ResponseIndex, append_batches};
use protocol::ErrorCode;
use protocol::records::BatchBuilder;
use state::cluster::TRANSACTIONS_TOPIC;
use storage::TransactionCheck;
use tempfile::TempDir;

const TRANSACTIONAL_ID: &str = "transactional";
const TOPIC: &str = "written";
/// A generous timeout for every wait in these tests.
const TIMEOUT: Duration = Duration::from_secs(20);
const FIRST_SEQUENCE: i32 = 0;

struct Fixture {
    running: RunningBroker,
    _dir: TempDir,
}

impl Fixture {
    async fn start(settings: &[&str]) -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let mut set: Vec<String> = settings.iter().map(ToString::to_string).collect();
        set.push(format!("log.dirs={}", dir.path().display()));
        for setting in [
            "listeners=PLAINTEXT://127.0.0.1:0",
            "ottla.http.listener=none",
            "num.partitions=3",
            "transaction.state.log.num.partitions=1",
        ] {
            set.push(setting.to_owned());
        }
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        let fixture = Fixture { running: start(source).await.unwrap(), _dir: dir };
        assert!(fixture.broker().cluster().auto_create(&BTreeSet::from([TOPIC.to_owned()])).await.is_empty());
        fixture.broker().cluster().internal_topic(TRANSACTIONS_TOPIC).await.unwrap();
        fixture
    }

    fn broker(&self) -> &Arc<Broker> {
        self.running.broker()
    }

    fn partition(&self, index: i32) -> Arc<Partition> {
        self.broker().partitions().leader_by_name(TOPIC, index).unwrap()
    }

    async fn send_request(&self, request: impl Fn(Option<i64>) -> TransactionRequest) -> ProducerResponse {
        match self.broker().transactions().send_with_producer_id(TRANSACTIONAL_ID, request).await.unwrap() {
            TransactionResponse::InitProducerId(response) | TransactionResponse::EndTxn(response) => response,
            other => panic!("{other:?}"),
        }
    }

    async fn init(&self) -> ProducerResponse {
        let init = |fresh_producer_id| {
            TransactionRequest::InitProducerId(InitProducerIdRequest {
                transactional_id: TRANSACTIONAL_ID.into(),
                timeout_ms: 60_000,
                producer_id: -1,
                producer_epoch: -1,
                fresh_producer_id,
                supports_producer_fenced: true,
            })
        };
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let response = self.send_request(init).await;
            // Retry on CONCURRENT_TRANSACTIONS, which is returned while the previous producer's transaction is being
            // aborted.
            if response.error != ErrorCode::CONCURRENT_TRANSACTIONS {
                assert_eq!(response.error, ErrorCode::NONE);
                return response;
            }
            assert!(Instant::now() < deadline, "the previous transaction did not end");
            tokio::task::yield_now().await;
        }
    }

    async fn end(&self, producer: ProducerResponse, version: TransactionVersion) -> ProducerResponse {
        let end = |fresh_producer_id| {
            TransactionRequest::EndTxn(EndTxnRequest {
                transactional_id: TRANSACTIONAL_ID.into(),
                producer_id: producer.producer_id,
                producer_epoch: producer.producer_epoch,
                committed: true,
                client_transaction_version: version,
                fresh_producer_id,
                supports_producer_fenced: true,
            })
        };
        let ended = self.send_request(end).await;
        assert_eq!(ended.error, ErrorCode::NONE);
        ended
    }

    /// Adds partitions like an older client's AddPartitionsToTxn.
    async fn add(&self, producer: ProducerResponse, indexes: &[i32]) {
        let request = AddPartitionsRequest {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            partitions: Partitions::from([(TOPIC.to_owned(), indexes.iter().copied().collect())]),
            client_transaction_version: TransactionVersion::V0,
            supports_producer_fenced: true,
        };
        let codes = self.broker().transactions().add_or_verify(request, false).await;
        assert!(codes.values().all(|code| *code == ErrorCode::NONE), "{codes:?}");
    }

    async fn verify(
        &self,
        producer: ProducerResponse,
        txn_support: TxnSupport,
        indexes: &[i32],
    ) -> Vec<VerificationResult> {
        let txn_producer = TxnProducer {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            txn_support,
            writer_class: WriterClass::Producers,
        };
        let targets: Vec<_> = indexes.iter().map(|index| (self.partition(*index), FIRST_SEQUENCE)).collect();
        self.broker().transactions().verify_partitions(&txn_producer, &targets).await
    }

    /// The partitions to which the coordinator will write markers.
    async fn partitions_in_txn(&self) -> Vec<i32> {
        let request = TransactionRequest::Describe(vec![TRANSACTIONAL_ID.into()]);
        match self.broker().transactions().send_request(TRANSACTIONAL_ID, request).await.unwrap() {
            TransactionResponse::Describe(mut found) => {
                let partitions = found.remove(0).transaction.unwrap().partitions;
                partitions.get(TOPIC).into_iter().flatten().copied().collect()
            }
            other => panic!("{other:?}"),
        }
    }

    /// Writes one record and returns whether it was accepted.
    async fn write(&self, producer: ProducerResponse, index: i32, check: TransactionCheck) -> bool {
        let mut builder = BatchBuilder::new(0)
            .producer(producer.producer_id, producer.producer_epoch, FIRST_SEQUENCE)
            .transactional();
        builder.append(foundation::clock::wall_ms(), None, Some(b"value"), &[]);
        let job = AppendJob {
            check,
            ..AppendJob::new(self.partition(index), builder.build().into(), ResponseIndex::default())
        };
        append_batches(vec![job], true).await.remove(0).result.unwrap().is_ok()
    }
}

/// Replaces each successful result with the name of its kind, so that tests can compare results with literals.
fn labels(results: &[VerificationResult]) -> Vec<Result<&'static str, ErrorCode>> {
    let kind = |check: TransactionCheck| match check {
        TransactionCheck::Ongoing => "ongoing",
        TransactionCheck::Verified(_) => "verified",
        TransactionCheck::Off => "unchecked",
    };
    results.iter().map(|result| result.map(kind)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_client_writes_only_to_added_partitions() {
    let fixture = Fixture::start(&[]).await;
    let producer = fixture.init().await;
    for (txn_support, error) in
        [(TxnSupport::Legacy, ErrorCode::INVALID_TXN_STATE), (TxnSupport::Abortable, ErrorCode::TRANSACTION_ABORTABLE)]
    {
        assert_eq!(
            labels(&fixture.verify(producer, txn_support, &[0, 1, 2]).await),
            [Err(error); 3],
            "{txn_support:?}"
        );
    }
    assert_eq!(fixture.partitions_in_txn().await, Vec::<i32>::new(), "verification adds no partition");
    fixture.add(producer, &[0, 2]).await;
    let results = fixture.verify(producer, TxnSupport::Abortable, &[2, 1, 0]).await;
    assert_eq!(
        labels(&results),
        [Ok("verified"), Err(ErrorCode::TRANSACTION_ABORTABLE), Ok("verified")],
        "each partition has its own result"
    );

    assert!(fixture.write(producer, 2, results[0].unwrap()).await);
    let again = fixture.verify(producer, TxnSupport::Abortable, &[2, 0]).await;
    assert_eq!(labels(&again), [Ok("ongoing"), Ok("verified")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn newer_client_adds_partitions_by_writing_to_them() {
    let fixture = Fixture::start(&[]).await;
    let producer = fixture.init().await;
    let results = fixture.verify(producer, TxnSupport::ImplicitAdd, &[1, 0]).await;
    assert_eq!(labels(&results), [Ok("verified"); 2]);
    assert_eq!(fixture.partitions_in_txn().await, [0, 1], "added, so that they receive the transaction marker");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disabled_verification_skips_older_clients_but_still_adds_for_newer_ones() {
    let fixture = Fixture::start(&["transaction.partition.verification.enable=false"]).await;
    let producer = fixture.init().await;
    assert_eq!(labels(&fixture.verify(producer, TxnSupport::Legacy, &[0]).await), [Ok("unchecked")]);
    assert_eq!(fixture.partitions_in_txn().await, Vec::<i32>::new());
    assert_eq!(labels(&fixture.verify(producer, TxnSupport::ImplicitAdd, &[1]).await), [Ok("verified")]);
    assert_eq!(fixture.partitions_in_txn().await, [1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fenced_or_unknown_producer_fails_verification() {
    let fixture = Fixture::start(&[]).await;
    let old = fixture.init().await;
    fixture.add(old, &[0]).await;
    let new = fixture.init().await;
    for txn_support in [TxnSupport::Legacy, TxnSupport::Abortable, TxnSupport::ImplicitAdd] {
        let fenced = fixture.verify(old, txn_support, &[0, 1]).await;
        assert_eq!(
            labels(&fenced),
            [Err(ErrorCode::INVALID_PRODUCER_EPOCH); 2],
            "{txn_support:?}: the error a partition leader returns"
        );
        let unknown_producer = ProducerResponse { producer_id: new.producer_id + 1_000_000, ..new };
        let unknown = fixture.verify(unknown_producer, txn_support, &[0]).await;
        assert_eq!(labels(&unknown), [Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING)], "{txn_support:?}");
    }
    assert_eq!(fixture.partitions_in_txn().await, Vec::<i32>::new());
}

/// Sets the retry backoff to a minute, so the verification finishes in time only if the completion of the previous
/// transaction wakes it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn verification_resumes_as_soon_as_the_previous_transaction_completes() {
    let long_backoff =
        ["add.partitions.to.txn.retry.backoff.ms=60000", "add.partitions.to.txn.retry.backoff.max.ms=60000"];
    let fixture = Fixture::start(&long_backoff).await;
    let mut producer = fixture.init().await;
    for round in 0..20 {
        let started = Instant::now();
        let results = fixture.verify(producer, TxnSupport::ImplicitAdd, &[0, 1, 2]).await;
        assert_eq!(labels(&results), [Ok("verified"); 3], "round {round}");
        for (index, result) in (0..).zip(results) {
            assert!(fixture.write(producer, index, result.unwrap()).await, "round {round}");
        }
        producer = fixture.end(producer, TransactionVersion::V2).await;
        assert!(started.elapsed() < TIMEOUT, "round {round}: {:?}", started.elapsed());
    }
}

/// Writes the transaction's end marker between the verification and the append, and expects the append to be rejected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn end_marker_invalidates_the_verification_guard() {
    let fixture = Fixture::start(&[]).await;
    let producer = fixture.init().await;
    fixture.add(producer, &[0]).await;
    let late = fixture.verify(producer, TxnSupport::Abortable, &[0]).await[0].unwrap();
    fixture.end(producer, TransactionVersion::V0).await;
    // Wait until all markers have been written.
    let deadline = Instant::now() + TIMEOUT;
    while !fixture.partitions_in_txn().await.is_empty() {
        assert!(Instant::now() < deadline, "the transaction did not end");
        tokio::task::yield_now().await;
    }
    assert!(!fixture.write(producer, 0, late).await);
    let rejected = fixture.verify(producer, TxnSupport::Abortable, &[0]).await;
    assert_eq!(labels(&rejected), [Err(ErrorCode::TRANSACTION_ABORTABLE)]);
}
