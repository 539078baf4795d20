//! A producer that sends records on schedule. It starts with one connection and opens more when leaders change.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{ClientError, Cluster};
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::InitProducerIdRequest;
use protocol::messages::produce::{ProduceRequest, ProduceResponse};

use crate::clock::{Clock, Timer, nanos};
use crate::connection::{ConnectionError, MALFORMED_RESPONSE, TIMED_OUT, decode};
use crate::error::LoadError;
use crate::leader_routing::{InFlightRequest, Routes, is_leader_change};
use crate::produce_encoder::{ProduceEncoder, ProducerIdAndEpoch};
use crate::schedule::{DueBatch, NextAction, Schedule};
use crate::stats::Meter;

/// The request timeout, as in Kafka's producer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout and backoff for reconnecting.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const RECONNECT_BACKOFF: Duration = Duration::from_millis(100);

/// The backoff before refreshing the metadata, as in Kafka's producer.
const METADATA_BACKOFF: Duration = Duration::from_millis(100);
/// The timeout for a metadata refresh.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);
/// How long records are retried after a leader change.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings and connections of a producer.
pub(crate) struct Sender {
    pub(crate) routes: Routes,
    pub(crate) encoder: ProduceEncoder,
    pub(crate) in_flight_max: usize,
    /// Used to look up the current partition leaders and to get a producer ID.
    pub(crate) cluster: Option<Cluster>,
    pub(crate) is_idempotent: bool,
    /// The size of one record, including its key.
    pub(crate) record_bytes: u64,
    pub(crate) clock: Arc<Clock>,
    pub(crate) meter: Meter,
}

/// The state of a running producer.
struct SendLoop {
    sender: Sender,
    schedule: Schedule,
    timer: Timer,
    /// Batches that were rejected because of a leader change. They are resent before any new batch.
    retries: VecDeque<InFlightRequest>,
    /// When to refresh the leaders; `u64::MAX` if no refresh is pending.
    refresh_at: u64,
    /// How many bytes of the current frame have been written to the connection with index `writing_to`. The next frame
    /// is encoded only after this one is fully written.
    written: usize,
    writing_to: usize,
    next_partition: usize,
    next_correlation_id: i32,
    /// Whether an error left a gap in an idempotent producer's sequence numbers, which requires a new producer ID.
    has_sequence_gap: bool,
}

/// The next step on the write side.
enum WriteStep {
    /// A frame is ready to be written.
    Write,
    /// Wait until this time.
    WaitUntil(u64),
    /// Wait for a response.
    WaitForResponse,
    /// The schedule is complete.
    Done,
}

/// The reason why a producer must pause and recover.
enum Interruption {
    /// The connection with this index failed.
    Route(usize, ConnectionError),
    /// The producer needs a new producer ID or a new SASL session.
    NeedsReinit,
}

impl Sender {
    /// Gets a new producer ID if the producer is idempotent.
    pub(crate) async fn init_producer_id(&mut self) -> Result<(), ClientError> {
        if let (true, Some(cluster)) = (self.is_idempotent, &self.cluster) {
            let producer = request_producer_id(cluster).await?;
            self.encoder.set_producer_id(producer);
        }
        Ok(())
    }

    /// Runs a schedule to completion and returns the number of due records that were not sent.
    ///
    /// # Errors
    /// Fails if a broken connection cannot be reopened.
    pub(crate) async fn run(self, schedule: Schedule) -> Result<u64, LoadError> {
        let timer = Timer::new()?;
        let frame_bytes = self.encoder.bytes().len();
        let mut send_loop = SendLoop {
            sender: self,
            schedule,
            timer,
            retries: VecDeque::new(),
            refresh_at: u64::MAX,
            written: frame_bytes,
            writing_to: 0,
            next_partition: 0,
            next_correlation_id: 0,
            has_sequence_gap: false,
        };
        while let Err(interruption) = send_loop.drive().await {
            if let Interruption::Route(route_index, error) = interruption {
                send_loop.close_route(route_index, error);
            }
            send_loop.recover().await?;
        }
        Ok(send_loop.schedule.unsent(send_loop.sender.clock.now()))
    }
}

impl SendLoop {
    /// Sends requests and reads responses until the schedule is complete and nothing is in flight.
    async fn drive(&mut self) -> Result<(), Interruption> {
        loop {
            let step = self.next_step();
            let in_flight = self.sender.routes.in_flight();
            let wake_at = match step {
                WriteStep::Done if in_flight == 0 && self.retries.is_empty() => return Ok(()),
                WriteStep::WaitUntil(time) => time,
                WriteStep::Write | WriteStep::WaitForResponse | WriteStep::Done => u64::MAX,
            };
            // Interrupt the loop to get a new producer ID or SASL session, but only once nothing is in flight and any
            // metadata refresh after a leader change has run.
            if self.needs_recovery() && in_flight == 0 && self.refresh_at == u64::MAX {
                self.sender.routes.close_expiring();
                return Err(Interruption::NeedsReinit);
            }
            let (oldest, sent_at) = self.sender.routes.oldest().unwrap_or((0, u64::MAX));
            let expires_at = sent_at.saturating_add(nanos(REQUEST_TIMEOUT));
            let to_write = matches!(step, WriteStep::Write).then_some(self.writing_to);
            // Finish writing the current frame before refreshing the metadata.
            let refresh_at = if to_write.is_none() { self.refresh_at } else { u64::MAX };
            tokio::select! {
                biased;
                ready = self.sender.routes.ready(to_write) => {
                    ready.map_err(|(route_index, error)| Interruption::Route(route_index, error))?;
                }
                () = self.timer.sleep_until(&self.sender.clock, wake_at.min(expires_at).min(refresh_at)) => {
                    let now = self.sender.clock.now();
                    if now >= expires_at {
                        return Err(Interruption::Route(oldest, TIMED_OUT));
                    }
                    if now >= refresh_at {
                        self.refresh_metadata().await;
                    }
                }
            }
            if let Some(route_index) = to_write {
                self.write().map_err(|error| Interruption::Route(route_index, error))?;
            }
            for route_index in 0..self.sender.routes.all.len() {
                self.read(route_index).map_err(|error| Interruption::Route(route_index, error))?;
            }
        }
    }

    /// Returns whether sending must wait for a new producer ID or a new connection.
    fn needs_recovery(&self) -> bool {
        self.has_sequence_gap || self.sender.routes.is_session_expiring()
    }

    /// Encodes the next request if one is due and the in-flight limit allows.
    fn next_step(&mut self) -> WriteStep {
        if self.written < self.sender.encoder.bytes().len() {
            return WriteStep::Write;
        }
        if self.needs_recovery() {
            return WriteStep::WaitForResponse;
        }
        let now = self.sender.clock.now();
        if self.refresh_at == u64::MAX
            && let Some(retry) = self.retries.pop_front()
        {
            self.encode_request(retry.partition_index, retry.batch, now, retry.first_sent_at);
            return WriteStep::Write;
        }
        if self.sender.routes.in_flight() + self.retries.len() >= self.sender.in_flight_max {
            return WriteStep::WaitForResponse;
        }
        match self.schedule.next(now) {
            NextAction::WaitUntil(time) => WriteStep::WaitUntil(time),
            NextAction::Done => WriteStep::Done,
            NextAction::Send(due) => {
                self.next_partition = (self.next_partition + 1) % self.sender.encoder.partitions().len();
                self.encode_request(self.next_partition, due, now, now);
                WriteStep::Write
            }
        }
    }

    fn encode_request(&mut self, partition_index: usize, due: DueBatch, sent_at: u64, first_sent_at: u64) {
        self.sender.encoder.encode(partition_index, &due, self.next_correlation_id);
        self.writing_to = self.sender.routes.route_index(partition_index);
        let sent = InFlightRequest {
            batch: due,
            correlation_id: self.next_correlation_id,
            sent_at,
            partition_index,
            first_sent_at,
        };
        self.sender.routes.all[self.writing_to].in_flight.push_back(sent);
        self.next_correlation_id = self.next_correlation_id.wrapping_add(1);
        self.written = 0;
    }

    fn write(&mut self) -> Result<(), ConnectionError> {
        let bytes = self.sender.encoder.bytes();
        let route = &mut self.sender.routes.all[self.writing_to];
        self.written += route.connection.write(&bytes[self.written..])?;
        if self.written == bytes.len() && !self.sender.encoder.expects_response() {
            // With `acks=0` there is no response, so a record counts as written once the socket has accepted it.
            let now = self.sender.clock.now();
            for sent in std::mem::take(&mut route.in_flight) {
                self.record_outcome(&sent.batch, ErrorCode::NONE, now);
            }
        }
        Ok(())
    }

    fn read(&mut self, route_index: usize) -> Result<(), ConnectionError> {
        let route = &mut self.sender.routes.all[route_index];
        if !route.is_open || !route.connection.read()? {
            return Ok(());
        }
        while let Some(frame) = self.sender.routes.all[route_index].connection.next_frame()? {
            self.handle_response(route_index, frame)?;
        }
        Ok(())
    }

    fn handle_response(&mut self, route_index: usize, frame: bytes::Bytes) -> Result<(), ConnectionError> {
        let (id, response) = decode::<ProduceResponse>(ProduceRequest::KEY, self.sender.encoder.version(), frame)?;
        let partition = response.responses.first().and_then(|topic| topic.partition_responses.first());
        let code = partition.ok_or(MALFORMED_RESPONSE)?.error_code;
        let in_flight = &mut self.sender.routes.all[route_index].in_flight;
        // On a correlation ID mismatch, the request stays in flight and is counted as failed when the connection is
        // closed.
        if in_flight.front().is_none_or(|sent| sent.correlation_id != id) {
            return Err(MALFORMED_RESPONSE);
        }
        let sent = in_flight.pop_front().ok_or(MALFORMED_RESPONSE)?;
        let now = self.sender.clock.now();
        self.has_sequence_gap |= code.is_error() && self.sender.is_idempotent;
        let may_retry = now < sent.first_sent_at.saturating_add(nanos(RETRY_TIMEOUT));
        if is_leader_change(code) && self.sender.cluster.is_some() && may_retry {
            self.sender.meter.record_retried(&sent.batch);
            self.retries.push_back(sent);
            self.refresh_at = self.refresh_at.min(now + nanos(METADATA_BACKOFF));
        } else {
            self.record_outcome(&sent.batch, code, now);
        }
        Ok(())
    }

    fn record_outcome(&self, due: &DueBatch, code: ErrorCode, now: u64) {
        if code.is_none() {
            self.sender.meter.record_produced(due, u64::from(due.count) * self.sender.record_bytes, now);
        } else {
            self.sender.meter.record_failed(due, &code.to_string(), now);
        }
    }

    /// Closes a connection. Its in-flight requests are counted as errors, because their outcome is unknown.
    fn close_route(&mut self, route_index: usize, error: ConnectionError) {
        let now = self.sender.clock.now();
        let route = &mut self.sender.routes.all[route_index];
        route.is_open = false;
        for sent in std::mem::take(&mut route.in_flight) {
            self.sender.meter.record_failed(&sent.batch, error.0, now);
        }
        if self.writing_to == route_index {
            self.written = self.sender.encoder.bytes().len();
        }
    }

    /// Refreshes the partition leaders, and schedules a retry on failure.
    async fn refresh_metadata(&mut self) {
        let refreshed = tokio::time::timeout(METADATA_TIMEOUT, self.connect_to_leaders()).await;
        self.refresh_at = match refreshed {
            Ok(Ok(())) => u64::MAX,
            _ => self.sender.clock.now() + nanos(METADATA_BACKOFF),
        };
    }

    /// Connects to the current partition leaders.
    async fn connect_to_leaders(&mut self) -> Result<(), ClientError> {
        let Sender { routes, encoder, cluster, .. } = &mut self.sender;
        match cluster {
            Some(cluster) => routes.refresh_leaders(cluster, encoder.topic(), encoder.partitions()).await,
            None => routes.reopen().await,
        }
    }

    /// Reconnects, and gets a new producer ID if the producer is idempotent.
    async fn recover(&mut self) -> Result<(), LoadError> {
        let give_up_at = self.sender.clock.now() + nanos(RECONNECT_TIMEOUT);
        loop {
            let result = match self.connect_to_leaders().await {
                Ok(()) => self.sender.init_producer_id().await,
                Err(failure) => Err(failure),
            };
            match result {
                Ok(()) => {
                    self.has_sequence_gap = false;
                    self.refresh_at = u64::MAX;
                    return Ok(());
                }
                Err(failure) if self.sender.clock.now() >= give_up_at => return Err(failure.into()),
                Err(_) => tokio::time::sleep(RECONNECT_BACKOFF).await,
            }
        }
    }
}

/// Gets a producer ID, with retries because a newly started cluster cannot allocate one immediately.
async fn request_producer_id(cluster: &Cluster) -> Result<ProducerIdAndEpoch, ClientError> {
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    let started = Instant::now();
    loop {
        let response = cluster.any().await?.send(&request).await?;
        match ClientError::check("a producer ID", response.error_code, None) {
            Ok(()) => {
                return Ok(ProducerIdAndEpoch { producer_id: response.producer_id, epoch: response.producer_epoch });
            }
            Err(failure) if !failure.is_retriable() || started.elapsed() > RECONNECT_TIMEOUT => return Err(failure),
            Err(_) => tokio::time::sleep(RECONNECT_BACKOFF).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use bytes::Bytes;
    use client::TopicMetadata;
    use protocol::frame::{RequestHeader, encode_response};
    use protocol::messages::produce::{PartitionProduceResponse, TopicProduceResponse};
    use protocol::records::Codec;
    use security::ClientSecurity;

    use super::*;
    use crate::connection::RawConnection;
    use crate::payload::ValuePool;
    use crate::produce_encoder::ProduceSettings;
    use crate::schedule::SchedulePlan;
    use crate::stats::{Counts, StatsCollector};
    use crate::summary::Latency;
    use crate::workload::Values;

    const VERSION: i16 = 9;
    const RECORDS: u64 = 1000;
    const STALL: Duration = Duration::from_millis(400);

    /// Starts a mock broker that responds to the n-th Produce request with the error code `respond(n)`.
    fn mock_broker(respond: impl Fn(usize) -> Option<ErrorCode> + Send + 'static) -> String {
        mock_broker_with(move |number| {
            let partition = PartitionProduceResponse { error_code: respond(number)?, ..Default::default() };
            Some(vec![TopicProduceResponse { partition_responses: vec![partition], ..Default::default() }])
        })
    }

    /// Starts a mock broker that responds to the n-th Produce request with the topic results `respond(n)`.
    fn mock_broker_with(respond: impl Fn(usize) -> Option<Vec<TopicProduceResponse>> + Send + 'static) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            let mut number = 0;
            for stream in listener.incoming() {
                while let Some(id) = next_request(stream.as_ref().unwrap()) {
                    number += 1;
                    let Some(responses) = respond(number) else { break };
                    let respond = ProduceResponse { responses, ..Default::default() };
                    let frame = encode_response(ProduceRequest::KEY, VERSION, id, &respond).concat();
                    if stream.as_ref().unwrap().write_all(&frame).is_err() {
                        break;
                    }
                }
            }
        });
        address
    }

    /// Reads a request and returns its correlation ID, or `None` if the connection is closed.
    fn next_request(mut stream: &TcpStream) -> Option<i32> {
        let mut size = [0; 4];
        stream.read_exact(&mut size).ok()?;
        let mut frame = vec![0; u32::from_be_bytes(size) as usize];
        stream.read_exact(&mut frame).ok()?;
        Some(RequestHeader::decode(Bytes::from(frame)).unwrap().0.correlation_id)
    }

    /// Sends 1,000 records, one per millisecond and one per request.
    async fn measure(address: String) -> Counts {
        let clock = Arc::new(Clock::new());
        clock.set_measure_from(0);
        let stats = StatsCollector::new(&clock);
        let topic =
            TopicMetadata { name: "t".into(), id: protocol::Uuid::ZERO, is_internal: false, partitions: vec![] };
        let settings = ProduceSettings {
            topic: topic.into(),
            version: VERSION,
            acks: 1,
            codec: Codec::None,
            is_pre_encoded: true,
        };
        let sender = Sender {
            routes: Routes::single(
                address.clone(),
                RawConnection::connect(&address, &ClientSecurity::plaintext()).await.unwrap(),
                1,
            ),
            encoder: ProduceEncoder::new(settings, vec![0], ValuePool::new(&Values::random(100, 1.0), 1, None), None),
            in_flight_max: 5,
            cluster: None,
            is_idempotent: false,
            record_bytes: 100,
            clock: Arc::clone(&clock),
            meter: stats.meter(0),
        };
        let plan = SchedulePlan {
            interval_ns: Some(1e6),
            start: clock.now(),
            measure_from: 0,
            end: None,
            record_limit: Some(RECORDS),
            linger_ns: 0,
            batch_records: 1,
        };
        assert_eq!(sender.run(Schedule::new(plan)).await.unwrap(), 0);
        stats.drain().1
    }

    #[tokio::test]
    async fn stall_raises_latency_of_all_records_due_during_it() {
        let address = mock_broker(|number| {
            if number == 300 {
                std::thread::sleep(STALL);
            }
            Some(ErrorCode::NONE)
        });
        let counts = measure(address).await;
        assert_eq!((counts.records, counts.bytes, counts.error_count()), (RECORDS, RECORDS * 100, 0));
        // Five requests waited for the whole stall, and 400 records became due during it. So 40% of the records were
        // delayed, on average by half the stall. If latency were measured from the send time, only those five (0.5%)
        // would be slow, and p99 would not show the stall.
        let latency = Latency::from_histogram(&counts.latency);
        assert!(latency.p90 > 200.0 && latency.p99 > 300.0, "{latency:?}");
        assert!(latency.max >= STALL.as_secs_f64() * 1000.0, "{latency:?}");
    }

    #[tokio::test]
    async fn rejections_and_lost_connections_count_as_errors() {
        // Request 500 gets no response. The connection is closed with requests in flight.
        let address = mock_broker(|number| match number {
            100..200 => Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            500 => None,
            _ => Some(ErrorCode::NONE),
        });
        let counts = measure(address).await;
        assert_eq!(counts.errors["NOT_LEADER_OR_FOLLOWER"], 100);
        let lost_records = counts.errors["connection lost"];
        assert!((1..=5).contains(&lost_records), "{:?}", counts.errors);
        assert_eq!(counts.records + counts.error_count(), RECORDS);
        assert_eq!(counts.latency.len(), counts.records);
    }

    #[tokio::test]
    async fn response_without_the_partition_counts_as_an_error() {
        let address = mock_broker_with(|number| {
            let partition = PartitionProduceResponse::default();
            let topic = TopicProduceResponse { partition_responses: vec![partition], ..Default::default() };
            Some(if number == 500 { Vec::new() } else { vec![topic] })
        });
        let counts = measure(address).await;
        assert!(counts.errors["answer cannot be read"] >= 1, "{:?}", counts.errors);
        assert_eq!(counts.records + counts.error_count(), RECORDS);
    }
}
