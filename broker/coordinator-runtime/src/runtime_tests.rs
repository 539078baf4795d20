//! Tests reply ordering and recovery in the coordinator runtime, using a state machine that sums numbers.

use coordinators::coordinator_trait::Now;
use partition::fixture::{DEADLINE, Fixture, FlushMode};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::timeout;

use super::*;

/// A special request value: the state machine then writes `MANY` records instead of one.
const MANY: u64 = 1_000;

/// A state machine that adds each request to a sum and returns the sum. A request of zero changes nothing and gets an
/// immediate response.
#[derive(Default)]
struct Sum(u64);

impl Machine for Sum {
    type Request = u64;
    type Response = u64;
    type Record = u64;
    type Effect = u64;

    fn handle(&mut self, _now: Now, to: ReplyTo, request: u64) -> Output<Self> {
        let when = if request == 0 { SendWhen::Now } else { SendWhen::Committed };
        let records = match request {
            0 => Vec::new(),
            MANY => vec![1; MANY as usize],
            request => vec![request],
        };
        Output { records, replies: vec![Reply { to, response: self.0 + request, when }], effects: vec![request] }
    }

    fn expire(&mut self, _now: Now) -> Output<Self> {
        Output::default()
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        None
    }

    fn apply(&mut self, record: &u64) {
        self.0 += record;
    }
}

struct NumberCodec;

impl RecordCodec<u64> for NumberCodec {
    fn encode(&self, record: &u64) -> Option<(Bytes, Option<Bytes>)> {
        Some((Bytes::copy_from_slice(&record.to_be_bytes()), None))
    }

    fn decode(&self, key: &[u8], _value: Option<&[u8]>, _producer: Option<(i64, i16)>) -> Option<u64> {
        Some(u64::from_be_bytes(key.try_into().ok()?))
    }
}

fn start(fixture: &Fixture) -> CoordinatorHandle<Sum> {
    start_with(fixture, |_| {})
}

fn start_with(fixture: &Fixture, perform: impl Fn(u64) + Send + Sync + 'static) -> CoordinatorHandle<Sum> {
    let perform = move |effect, _: &WeakCoordinatorHandle<Sum>, _| perform(effect);
    spawn(
        PartitionLeadership::current(Arc::clone(&fixture.partition)),
        Clock::start(),
        NumberCodec,
        Sum::default,
        |_, _, _| {},
        perform,
    )
}

async fn send_request(coordinator: &CoordinatorHandle<Sum>, number: u64) -> Result<u64, ErrorCode> {
    timeout(DEADLINE, coordinator.submit(number).await).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn write_reply_waits_for_flush_but_immediate_reply_does_not() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    fixture.disk.set_flush_mode(FlushMode::Block);
    let mut pending = coordinator.submit(3).await;
    assert_eq!(send_request(&coordinator, 0).await, Ok(3));
    tokio::task::block_in_place(|| fixture.disk.wait_for_blocked_flush());
    assert_eq!(pending.receiver.try_recv(), Err(TryRecvError::Empty), "responded before the flush");
    fixture.disk.set_flush_mode(FlushMode::Succeed);
    assert_eq!(timeout(DEADLINE, pending).await.unwrap(), Ok(3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn effect_starts_only_after_its_records_are_durable() {
    let fixture = Fixture::new(0);
    let (effect_tx, mut effects) = mpsc::unbounded_channel();
    let coordinator = start_with(&fixture, move |effect| effect_tx.send(effect).unwrap());
    fixture.disk.set_flush_mode(FlushMode::Block);
    let pending = coordinator.submit(3).await;
    // A request of 0 writes no record and is answered immediately. Its effect must still wait behind that of the first
    // request.
    assert_eq!(send_request(&coordinator, 0).await, Ok(3));
    tokio::task::block_in_place(|| fixture.disk.wait_for_blocked_flush());
    assert!(effects.try_recv().is_err(), "the effect started before the flush");
    fixture.disk.set_flush_mode(FlushMode::Succeed);
    assert_eq!(timeout(DEADLINE, pending).await.unwrap(), Ok(3));
    assert_eq!(timeout(DEADLINE, effects.recv()).await.unwrap(), Some(3));
    assert_eq!(timeout(DEADLINE, effects.recv()).await.unwrap(), Some(0));
}

#[tokio::test]
async fn log_is_loaded_before_the_first_response() {
    let fixture = Fixture::new(0);
    let first = start(&fixture);
    for number in 1..=50 {
        send_request(&first, number).await.unwrap();
    }
    // A new coordinator recovers the sum from the log.
    assert_eq!(send_request(&start(&fixture), 0).await, Ok(50 * 51 / 2));
}

#[tokio::test]
async fn corrupt_log_fails_requests_until_repaired() {
    let fixture = Fixture::new(0);
    send_request(&start(&fixture), 3).await.unwrap();
    let file = fixture.log_file();
    let intact = std::fs::read(&file).unwrap();
    let mut corrupt = intact.clone();
    // Corrupt the key's last byte. In a record without a value, two more bytes follow it.
    corrupt[intact.len() - 3] ^= 4;
    std::fs::write(&file, corrupt).unwrap();
    let coordinator = start(&fixture);
    assert!(send_request(&coordinator, 0).await.is_err());
    // The coordinator recovers by itself once the file is repaired.
    std::fs::write(&file, intact).unwrap();
    let deadline = std::time::Instant::now() + DEADLINE;
    while send_request(&coordinator, 0).await != Ok(3) {
        assert!(std::time::Instant::now() < deadline, "the coordinator did not load the repaired log");
    }
}

#[tokio::test]
async fn output_larger_than_a_segment_is_split_into_batches() {
    let fixture = Fixture::new(0);
    let config = fixture.partition.log().config();
    fixture.partition.log().set_config(storage::LogConfig { segment_bytes: 1_000, ..(*config).clone() });
    let coordinator = start(&fixture);
    assert_eq!(send_request(&coordinator, 1).await, Ok(1));
    assert_eq!(send_request(&coordinator, MANY).await, Ok(1 + MANY));
    assert_eq!(send_request(&coordinator, 2).await, Ok(3 + MANY));
    assert_eq!(send_request(&start(&fixture), 0).await, Ok(3 + MANY), "the log has all records");
    assert!(fixture.partition.log().segment_count() > 10);
}

#[tokio::test]
async fn coordinator_stops_when_its_log_closes() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    send_request(&coordinator, 3).await.unwrap();
    fixture.partition.log().close().unwrap();
    assert!(send_request(&coordinator, 3).await.is_err());
    timeout(DEADLINE, coordinator.requests.closed()).await.expect("the coordinator keeps trying to load a closed log");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pending_requests_get_not_coordinator_when_the_term_ends() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    fixture.disk.set_flush_mode(FlushMode::Block);
    let pending = coordinator.submit(3).await;
    tokio::task::block_in_place(|| fixture.disk.wait_for_blocked_flush());
    coordinator.term.end();
    assert_eq!(timeout(DEADLINE, pending).await.unwrap(), Err(ErrorCode::NOT_COORDINATOR));
    assert_eq!(send_request(&coordinator, 0).await, Err(ErrorCode::NOT_COORDINATOR));
    assert!(!coordinator.is_running_for_epoch(0), "the next request starts a new coordinator");
}

#[tokio::test]
async fn request_sent_while_the_coordinator_stops_fails() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    let permit = coordinator.requests.reserve().await.unwrap();
    coordinator.term.end();
    timeout(DEADLINE, coordinator.requests.closed()).await.unwrap();
    let (sender, response) = oneshot::channel();
    permit.send(Submission::Request(1, sender));
    assert!(timeout(DEADLINE, response).await.expect("the request was left in the queue").is_err());
}

#[tokio::test]
async fn coordinator_stops_when_the_leader_epoch_changes() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    send_request(&coordinator, 3).await.unwrap();
    fixture.partition.log().become_leader(1).unwrap();
    assert_eq!(send_request(&coordinator, 4).await, Err(ErrorCode::NOT_COORDINATOR));
    timeout(DEADLINE, coordinator.requests.closed())
        .await
        .expect("the coordinator keeps trying to load a log it cannot write");
}

#[tokio::test]
async fn request_fails_if_its_flush_fails() {
    let fixture = Fixture::new(0);
    let coordinator = start(&fixture);
    fixture.disk.set_flush_mode(FlushMode::Fail);
    assert!(send_request(&coordinator, 3).await.is_err(), "acknowledged although the flush failed");
}

/// The session timeout. `PAST_SESSION_TIMEOUT` slightly exceeds it.
const SESSION_MS: u64 = 2_000;
const PAST_SESSION_TIMEOUT: Duration = Duration::from_millis(SESSION_MS + 200);

/// Models a member that joins on its first request and expires after the session timeout.
#[derive(Default)]
struct Session {
    expires_at_ms: Option<u64>,
}

impl Machine for Session {
    type Request = &'static str;
    type Response = bool;
    type Record = u64;
    type Effect = std::convert::Infallible;

    fn handle(&mut self, now: Now, to: ReplyTo, request: &'static str) -> Output<Self> {
        let joins = request == "join";
        if joins {
            self.expires_at_ms = Some(now.monotonic_ms + SESSION_MS);
        }
        let when = if joins { SendWhen::Committed } else { SendWhen::Now };
        let records = joins.then_some(1).into_iter().collect();
        Output {
            records,
            replies: vec![Reply { to, response: self.expires_at_ms.is_some(), when }],
            effects: Vec::new(),
        }
    }

    fn expire(&mut self, now: Now) -> Output<Self> {
        self.expires_at_ms = self.expires_at_ms.filter(|expires_at_ms| *expires_at_ms > now.monotonic_ms);
        Output::default()
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        self.expires_at_ms
    }

    fn apply(&mut self, _record: &u64) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_does_not_expire_while_its_response_waits_for_a_flush() {
    let fixture = Fixture::new(0);
    let perform = |effect, _: &WeakCoordinatorHandle<Session>, _| match effect {};
    let coordinator = spawn(
        PartitionLeadership::current(Arc::clone(&fixture.partition)),
        Clock::start(),
        NumberCodec,
        Session::default,
        |_, _, _| {},
        perform,
    );
    let send_request = async |request| timeout(DEADLINE, coordinator.submit(request).await).await.unwrap().unwrap();
    fixture.disk.set_flush_mode(FlushMode::Block);
    let mut joined = coordinator.submit("join").await;
    tokio::time::sleep(PAST_SESSION_TIMEOUT).await;
    assert!(send_request("is it in?").await, "the response is still pending");
    assert_eq!(joined.receiver.try_recv(), Err(TryRecvError::Empty));
    fixture.disk.set_flush_mode(FlushMode::Succeed);
    assert_eq!(timeout(DEADLINE, joined).await.unwrap(), Ok(true));
    tokio::time::sleep(PAST_SESSION_TIMEOUT).await;
    assert!(!send_request("is it in?").await, "the session has now expired");
}
