//! The list-append workload: each partition acts as a list, and each transaction appends unique values to several of
//! them.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use test_support::transactional_producer::TransactionProtocol;

use super::context::{ClientContext, backoff};
use super::history::PartitionKey;
use super::producer::{LONG_TIMEOUT_MS, Producer, ProducerConfig, StopReason};

pub(crate) const LISTS_TOPIC: &str = "lists";
pub(crate) const PARTITIONS: i32 = 3;
/// Maximum records per partition in one request.
const RECORDS_MAX: u32 = 4;
const REQUESTS_MAX: u32 = 4;
/// Timeout of abandoned transactions.
const ABANDONED_TIMEOUT_MS: i32 = 150;

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Commit,
    Abort,
    /// The producer instance stops mid-transaction, and a new instance takes over.
    Abandon,
    /// A new producer instance takes over, and the old instance (the zombie) keeps writing.
    ZombieWrite,
    /// A new producer instance takes over, and the old instance then tries to commit.
    ZombieCommit,
    /// The old producer instance tries to commit while a new instance takes over.
    ConcurrentCommit,
}

/// The planned writes and ending of a transaction.
struct TransactionPlan {
    writes: Vec<BTreeMap<PartitionKey, Vec<String>>>,
    ending: Ending,
    retries: bool,
}

impl TransactionPlan {
    fn draw(random: &mut fastrand::Rng) -> TransactionPlan {
        let requests = random.u32(1..=REQUESTS_MAX);
        let writes = (0..requests).map(|_| random_writes(random)).collect();
        let ending = match random.u32(..20) {
            0..11 => Ending::Commit,
            11..14 => Ending::Abort,
            14 | 15 => Ending::Abandon,
            16 => Ending::ZombieWrite,
            17 => Ending::ZombieCommit,
            _ => Ending::ConcurrentCommit,
        };
        TransactionPlan { writes, ending, retries: random.u32(..4) > 0 }
    }
}

fn random_writes(random: &mut fastrand::Rng) -> BTreeMap<PartitionKey, Vec<String>> {
    let partitions = (0..PARTITIONS).filter(|_| random.bool());
    let mut partitions: Vec<PartitionKey> = partitions.map(|partition| (LISTS_TOPIC, partition)).collect();
    if partitions.is_empty() {
        partitions.push((LISTS_TOPIC, random.i32(0..PARTITIONS)));
    }
    let payloads = |random: &mut fastrand::Rng| vec![String::new(); random.u32(1..=RECORDS_MAX) as usize];
    partitions.into_iter().map(|key| (key, payloads(random))).collect()
}

/// Runs list-append transactions until stopped.
pub(crate) async fn append(context: ClientContext, transactional_id: String, mut random: fastrand::Rng) {
    let protocol = if random.bool() { TransactionProtocol::V2 } else { TransactionProtocol::V1 };
    let config = ProducerConfig { transactional_id, protocol, timeout_ms: LONG_TIMEOUT_MS };
    'instances: while !context.is_stopped() {
        let mut producer = Producer::init(context.with_own_connections().await, &config).await;
        while !context.is_stopped() {
            let plan = TransactionPlan::draw(&mut random);
            match transact(&mut producer, &plan).await {
                Ok(()) => {}
                Err(StopReason::GaveUp) => continue 'instances,
                Err(StopReason::Rejected(api, code)) => {
                    panic!("{}: not fenced, but {api} returned {code}", config.transactional_id)
                }
            }
            match plan.ending {
                Ending::Commit | Ending::Abort => {}
                Ending::Abandon => continue 'instances,
                ending => {
                    producer = replace_with_zombie(&context, &config, producer, ending).await;
                }
            }
        }
    }
}

async fn transact(producer: &mut Producer, plan: &TransactionPlan) -> Result<(), StopReason> {
    producer.retries = plan.retries;
    for writes in &plan.writes {
        producer.write(writes).await?;
    }
    match plan.ending {
        Ending::Commit => producer.end(true).await,
        Ending::Abort => producer.end(false).await,
        _ => Ok(()),
    }
}

/// Starts a new producer instance with the same transactional ID. The old one (the zombie) then tries to write or
/// commit, and any error must show that it was fenced.
async fn replace_with_zombie(
    context: &ClientContext,
    config: &ProducerConfig,
    mut zombie: Producer,
    ending: Ending,
) -> Producer {
    zombie.retries = true;
    let init = Producer::init(context.with_own_connections().await, config);
    if ending == Ending::ConcurrentCommit {
        let (producer, ended) = tokio::join!(init, zombie.end(true));
        if let Err(stop_reason) = ended {
            assert!(is_fenced(stop_reason), "{}: {stop_reason:?}", config.transactional_id);
        }
        return producer;
    }
    let producer = init.await;
    let result = match ending {
        Ending::ZombieWrite => zombie.write(&BTreeMap::from([((LISTS_TOPIC, 0), vec![String::new()])])).await,
        _ => zombie.end(true).await,
    };
    let rejected = result.expect_err("a newer instance fenced the producer");
    assert!(is_fenced(rejected), "{}: {rejected:?}", config.transactional_id);
    producer
}

fn is_fenced(stop_reason: StopReason) -> bool {
    matches!(
        stop_reason,
        StopReason::Rejected(
            _,
            // With transaction version 2 (KIP-890), a commit with the stale epoch looks like a retried EndTxn of the
            // aborted transaction, which gives INVALID_TXN_STATE.
            ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_EPOCH | ErrorCode::INVALID_TXN_STATE
        )
    )
}

/// Starts transactions and leaves them to time out.
pub(crate) async fn abandon(context: ClientContext, name: String, mut random: fastrand::Rng) {
    let mut started = 0;
    while !context.is_stopped() {
        let protocol = if random.bool() { TransactionProtocol::V2 } else { TransactionProtocol::V1 };
        let transactional_id = format!("{name}-{started}");
        let config = ProducerConfig { transactional_id, protocol, timeout_ms: ABANDONED_TIMEOUT_MS };
        let mut producer = Producer::init(context.clone(), &config).await;
        // Ignore the result, because the transaction may time out during the write.
        let _ = producer.write(&random_writes(&mut random)).await;
        started += 1;
        for _ in 0..random.u32(20..60) {
            backoff().await;
        }
    }
}
