//! Tests that a coordinator's transactional records take effect if and only if the transaction commits.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use coordinators::coordinator_trait::{Machine, Now, Output, Reply, ReplyTo, SendWhen};
use foundation::clock::Clock;
use partition::fixture::{DEADLINE, Fixture, FlushMode};
use protocol::ErrorCode;
use storage::{TransactionCheck, TxnMarker, Verification, VerificationRequest};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::timeout;

use super::handle::{CoordinatorHandle, CoordinatorResponseFuture, TransactionalRequest};
use super::loading::RecordCodec;
use super::runtime::{PartitionLeadership, spawn};

const PRODUCER: i64 = 7;
const EPOCH: i16 = 3;

/// The state machine for these tests: a committed sum, and the pending additions of each producer's open transaction.
#[derive(Default)]
struct Account {
    sum: u64,
    pending: BTreeMap<i64, u64>,
}

#[derive(Clone, Copy)]
enum AccountRecord {
    Add(u64),
    AddPending(i64, u64),
    End(i64, bool),
}

/// A request to add `number` to the account. With 0, it only reads the sums.
#[derive(Clone, Copy)]
struct AddRequest {
    number: u64,
    producer: Option<i64>,
}

/// The committed and pending sums, or an error.
type Sums = Result<(u64, u64), ErrorCode>;

impl Machine for Account {
    type Request = AddRequest;
    type Response = Sums;
    type Record = AccountRecord;
    type Effect = std::convert::Infallible;

    fn handle(&mut self, _now: Now, to: ReplyTo, request: AddRequest) -> Output<Self> {
        let records = match request {
            AddRequest { number: 0, .. } => Vec::new(),
            AddRequest { number, producer: Some(producer) } => vec![AccountRecord::AddPending(producer, number)],
            AddRequest { number, producer: None } => vec![AccountRecord::Add(number)],
        };
        let response = Ok((self.sum, self.pending.values().sum()));
        Output { records, replies: vec![Reply { to, response, when: SendWhen::Committed }], effects: Vec::new() }
    }

    fn expire(&mut self, _now: Now) -> Output<Self> {
        Output::default()
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        None
    }

    fn apply(&mut self, record: &AccountRecord) {
        match *record {
            AccountRecord::Add(number) => self.sum += number,
            AccountRecord::AddPending(producer, number) => *self.pending.entry(producer).or_default() += number,
            AccountRecord::End(producer, committed) => {
                let pending = self.pending.remove(&producer).unwrap_or_default();
                self.sum += if committed { pending } else { 0 };
            }
        }
    }
}

struct AccountCodec;

impl RecordCodec<AccountRecord> for AccountCodec {
    fn encode(&self, record: &AccountRecord) -> Option<(Bytes, Option<Bytes>)> {
        match record {
            AccountRecord::Add(number) | AccountRecord::AddPending(_, number) => {
                Some((Bytes::copy_from_slice(&number.to_be_bytes()), None))
            }
            AccountRecord::End(..) => None,
        }
    }

    fn decode(&self, key: &[u8], _value: Option<&[u8]>, producer: Option<(i64, i16)>) -> Option<AccountRecord> {
        let number = u64::from_be_bytes(key.try_into().ok()?);
        Some(producer.map_or(AccountRecord::Add(number), |(producer, _)| AccountRecord::AddPending(producer, number)))
    }

    fn transaction_end(&self, producer: i64, committed: bool) -> Option<AccountRecord> {
        Some(AccountRecord::End(producer, committed))
    }
}

fn start(fixture: &Fixture) -> CoordinatorHandle<Account> {
    let no_effects = |effect: std::convert::Infallible, _: &_, _| match effect {};
    spawn(
        PartitionLeadership::current(Arc::clone(&fixture.partition)),
        Clock::start(),
        AccountCodec,
        Account::default,
        |_, _, _| {},
        no_effects,
    )
}

async fn await_response<T>(response: CoordinatorResponseFuture<T>) -> T {
    timeout(DEADLINE, response).await.unwrap().unwrap()
}

/// Queries the running coordinator and one freshly loaded from the log.
async fn live_and_reloaded_sums(fixture: &Fixture, coordinator: &CoordinatorHandle<Account>) -> [Sums; 2] {
    let request = AddRequest { number: 0, producer: None };
    [
        await_response(coordinator.submit(request).await).await,
        await_response(start(fixture).submit(request).await).await,
    ]
}

fn verification_request() -> VerificationRequest {
    VerificationRequest { producer_id: PRODUCER, epoch: EPOCH, sequence: -1, supports_epoch_bump: false }
}

async fn verified(fixture: &Fixture) -> TransactionCheck {
    match fixture.partition.begin_verification(verification_request()).await.unwrap() {
        Verification::Needed(guard) => TransactionCheck::Verified(guard),
        Verification::Ongoing => TransactionCheck::Ongoing,
    }
}

fn transactional_add(number: u64, check: TransactionCheck) -> TransactionalRequest<Account> {
    let request = AddRequest { number, producer: Some(PRODUCER) };
    TransactionalRequest { request, verification_request: verification_request(), check, on_rejected: Box::new(Err) }
}

fn marker(committed: bool) -> TxnMarker {
    TxnMarker { producer_id: PRODUCER, producer_epoch: EPOCH, coordinator_epoch: 0, committed, transaction_version: 0 }
}

#[tokio::test]
async fn transactional_records_apply_only_on_commit_also_after_reload() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    await_response(coordinator.submit(AddRequest { number: 5, producer: None }).await).await.unwrap();
    for (committed, sum) in [(true, 12), (false, 12), (true, 19)] {
        let before = live_and_reloaded_sums(&fixture, &coordinator).await[0].unwrap().0;
        for number in [3, 4] {
            let check = verified(&fixture).await;
            await_response(coordinator.submit_in_transaction(transactional_add(number, check)).await).await.unwrap();
        }
        assert_eq!(
            live_and_reloaded_sums(&fixture, &coordinator).await,
            [Ok((before, 7)); 2],
            "before the transaction ends"
        );
        await_response(coordinator.submit_marker(marker(committed)).await).await.unwrap();
        assert_eq!(live_and_reloaded_sums(&fixture, &coordinator).await, [Ok((sum, 0)); 2]);
    }
}

#[tokio::test]
async fn marker_invalidates_earlier_verification() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    // Simulate a write that arrives late: it is verified, and then an abort marker ends the transaction.
    let late = verified(&fixture).await;
    await_response(coordinator.submit_marker(marker(false)).await).await.unwrap();
    let rejected = await_response(coordinator.submit_in_transaction(transactional_add(3, late)).await).await;
    assert_eq!(rejected, Err(ErrorCode::INVALID_TXN_STATE));
    assert_eq!(live_and_reloaded_sums(&fixture, &coordinator).await, [Ok((0, 0)); 2]);
    // A write that was never verified is rejected too.
    let unverified =
        await_response(coordinator.submit_in_transaction(transactional_add(3, TransactionCheck::Ongoing)).await).await;
    assert_eq!(unverified, Err(ErrorCode::INVALID_TXN_STATE));
    let check = verified(&fixture).await;
    assert_eq!(await_response(coordinator.submit_in_transaction(transactional_add(3, check)).await).await, Ok((0, 0)));
}

/// A marker arrives between a write's verification and its append. With one producer epoch per transaction, that marker
/// belongs to the previous transaction, so the write must get a retriable error.
#[tokio::test]
async fn write_racing_the_previous_marker_gets_concurrent_transactions() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    let bumping = VerificationRequest { epoch: EPOCH + 1, supports_epoch_bump: true, ..verification_request() };
    let verified_add = async |number| {
        let Ok(Verification::Needed(guard)) = fixture.partition.begin_verification(bumping).await else {
            panic!("a transaction is open")
        };
        TransactionalRequest {
            verification_request: bumping,
            ..transactional_add(number, TransactionCheck::Verified(guard))
        }
    };
    let early = verified_add(3).await;
    let end = TxnMarker { producer_epoch: EPOCH + 1, transaction_version: 2, ..marker(true) };
    await_response(coordinator.submit_marker(end).await).await.unwrap();
    let rejected = await_response(coordinator.submit_in_transaction(early).await).await;
    assert_eq!(rejected, Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    let again = verified_add(3).await;
    assert_eq!(await_response(coordinator.submit_in_transaction(again).await).await, Ok((0, 0)));
    assert_eq!(live_and_reloaded_sums(&fixture, &coordinator).await, [Ok((0, 3)); 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marker_is_acknowledged_only_after_flush() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    let check = verified(&fixture).await;
    await_response(coordinator.submit_in_transaction(transactional_add(3, check)).await).await.unwrap();
    fixture.disk.set_flush_mode(FlushMode::Block);
    let mut marker_response = coordinator.submit_marker(marker(true)).await;
    // Send a write after the marker and wait for its rejection, which needs no disk I/O. The rejection proves that the
    // coordinator has handled the marker, although the flush is blocked.
    let rejected =
        await_response(coordinator.submit_in_transaction(transactional_add(3, TransactionCheck::Ongoing)).await).await;
    assert_eq!(rejected, Err(ErrorCode::INVALID_TXN_STATE));
    tokio::task::block_in_place(|| fixture.disk.wait_for_blocked_flush());
    assert_eq!(marker_response.receiver.try_recv(), Err(TryRecvError::Empty), "acknowledged before the flush");
    fixture.disk.set_flush_mode(FlushMode::Succeed);
    assert_eq!(await_response(marker_response).await, Ok(()));
}

#[tokio::test]
async fn marker_with_stale_epoch_is_rejected_without_reload() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    let check = verified(&fixture).await;
    await_response(coordinator.submit_in_transaction(transactional_add(3, check)).await).await.unwrap();
    let old = TxnMarker { producer_epoch: EPOCH - 1, ..marker(true) };
    assert_eq!(await_response(coordinator.submit_marker(old).await).await, Err(ErrorCode::INVALID_PRODUCER_EPOCH));
    assert_eq!(live_and_reloaded_sums(&fixture, &coordinator).await, [Ok((0, 3)); 2]);
}
