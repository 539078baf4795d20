//! Encodes Produce requests, either from scratch or by patching a pre-encoded frame.

use std::sync::Arc;

use bytes::Bytes;
use client::TopicMetadata;
use protocol::frame::encode_request;
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::{BatchBuilder, Codec, patch};
use protocol::wire::Records;

use crate::CLIENT_ID;
use crate::payload::{Keys, ValuePool};
use crate::schedule::DueBatch;

/// The broker-side timeout of a Produce request, as in Kafka's producer.
const TIMEOUT_MS: i32 = 30_000;
/// The position of the correlation ID in a frame, after the length, API key and API version.
const CORRELATION_ID_POSITION: usize = 8;

/// The producer ID and epoch of an idempotent producer (KIP-98).
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProducerIdAndEpoch {
    pub(crate) producer_id: i64,
    pub(crate) epoch: i16,
}

/// The settings shared by all requests on a connection.
pub(crate) struct ProduceSettings {
    pub(crate) topic: Arc<TopicMetadata>,
    pub(crate) version: i16,
    pub(crate) acks: i16,
    pub(crate) codec: Codec,
    pub(crate) is_pre_encoded: bool,
}

/// A connection's request encoder. One buffer is enough, because the next request is encoded only after the previous
/// one has been written.
pub(crate) struct ProduceEncoder {
    settings: ProduceSettings,
    partitions: Vec<i32>,
    value_pool: ValuePool,
    keys: Option<Keys>,
    producer: Option<ProducerIdAndEpoch>,
    /// The next sequence number of each partition.
    sequences: Vec<i32>,
    frame: Vec<u8>,
    /// The positions of the changing fields in `frame`, if the next request can be built by overwriting only those.
    template: Option<Template>,
}

/// The positions of the fields that change between requests.
struct Template {
    count: u32,
    partition_position: usize,
    batch_position: usize,
    due_time_positions: Vec<usize>,
}

impl ProduceEncoder {
    pub(crate) fn new(
        settings: ProduceSettings,
        partitions: Vec<i32>,
        value_pool: ValuePool,
        keys: Option<Keys>,
    ) -> ProduceEncoder {
        let sequences = vec![0; partitions.len()];
        ProduceEncoder {
            settings,
            partitions,
            value_pool,
            keys,
            producer: None,
            sequences,
            frame: Vec::new(),
            template: None,
        }
    }

    pub(crate) fn topic(&self) -> &str {
        &self.settings.topic.name
    }

    pub(crate) fn partitions(&self) -> &[i32] {
        &self.partitions
    }

    pub(crate) fn version(&self) -> i16 {
        self.settings.version
    }

    /// Returns whether requests get responses, which is the case unless `acks=0`.
    pub(crate) fn expects_response(&self) -> bool {
        self.settings.acks != 0
    }

    /// Sets the producer ID and epoch, and restarts the sequence numbers at 0.
    pub(crate) fn set_producer_id(&mut self, producer: ProducerIdAndEpoch) {
        self.producer = Some(producer);
        self.sequences.fill(0);
        self.template = None;
    }

    /// Encodes a request for the partition at `partition_index`, with the batch of records that is due to be sent.
    pub(crate) fn encode(&mut self, partition_index: usize, due: &DueBatch, correlation_id: i32) {
        let sequence = self.sequences[partition_index];
        if self.template.as_ref().is_none_or(|template| template.count != due.count) {
            self.build(partition_index, due, sequence);
        } else {
            self.patch(partition_index, due, sequence);
        }
        self.frame[CORRELATION_ID_POSITION..CORRELATION_ID_POSITION + 4].copy_from_slice(&correlation_id.to_be_bytes());
        if self.producer.is_some() {
            self.sequences[partition_index] = sequence_after(sequence, due.count);
        }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.frame
    }

    fn build(&mut self, partition_index: usize, due: &DueBatch, sequence: i32) {
        let mut builder = BatchBuilder::new(0).codec(self.settings.codec, None);
        if let Some(producer) = self.producer {
            builder = builder.producer(producer.producer_id, producer.epoch, sequence);
        }
        let timestamp_ms = client::now_ms();
        for time in due.times() {
            let key = self.keys.as_mut().and_then(|keys| keys.next(partition_index));
            builder.append(timestamp_ms, key, Some(self.value_pool.next(time)), &[]);
        }
        let batch = builder.build().freeze();
        self.write_frame(partition_index, batch.clone());
        self.template = self.settings.is_pre_encoded.then(|| self.template(due.count, &batch));
    }

    fn write_frame(&mut self, partition_index: usize, batch: Bytes) {
        let data =
            PartitionProduceData { index: self.partitions[partition_index], records: Some(Records::from(batch)) };
        let topic = &self.settings.topic;
        let request = ProduceRequest {
            transactional_id: None,
            acks: self.settings.acks,
            timeout_ms: TIMEOUT_MS,
            topic_data: vec![TopicProduceData {
                name: topic.name.to_string(),
                topic_id: topic.id,
                partition_data: vec![data],
            }],
        };
        self.frame.clear();
        for chunk in encode_request(&request, self.settings.version, 0, Some(CLIENT_ID)) {
            self.frame.extend_from_slice(&chunk);
        }
    }

    fn template(&self, count: u32, batch: &[u8]) -> Template {
        // The batch is at the very end of the request, except in flexible versions, where three empty tagged-field
        // sections of one byte each follow it.
        let ends = [0, 3].map(|tail| self.frame.len() - tail);
        let end = ends.into_iter().find(|end| self.frame[..*end].ends_with(batch)).expect("the batch is in its frame");
        let batch_position = end - batch.len();
        let size_bytes = if ends[0] == end { 4 } else { uvarint_bytes(batch.len() + 1) };
        let mut due_time_positions = Vec::new();
        if let Some(run_marker) = self.value_pool.run_marker() {
            let found = self.frame.windows(run_marker.len()).enumerate().filter(|(_, window)| *window == run_marker);
            due_time_positions.extend(found.map(|(at, _)| at + run_marker.len()));
        }
        Template { count, partition_position: batch_position - size_bytes - 4, batch_position, due_time_positions }
    }

    fn patch(&mut self, partition_index: usize, due: &DueBatch, sequence: i32) {
        let Some(template) = &self.template else { return };
        let frame = &mut self.frame;
        let at = template.partition_position;
        frame[at..at + 4].copy_from_slice(&self.partitions[partition_index].to_be_bytes());
        for (at, time) in template.due_time_positions.iter().zip(due.times()) {
            frame[*at..at + 8].copy_from_slice(&time.to_be_bytes());
        }
        let is_idempotent = self.producer.is_some();
        if is_idempotent {
            patch::set_base_sequence(&mut frame[template.batch_position..], sequence);
        }
        if is_idempotent || !template.due_time_positions.is_empty() {
            patch::renew_crc(&mut frame[template.batch_position..]);
        }
    }
}

/// Sequence numbers wrap from `i32::MAX` to 0.
fn sequence_after(sequence: i32, count: u32) -> i32 {
    ((i64::from(sequence) + i64::from(count)) % (i64::from(i32::MAX) + 1)) as i32
}

/// Returns the encoded size of an unsigned varint.
fn uvarint_bytes(number: usize) -> usize {
    let bits = usize::BITS - number.leading_zeros();
    (bits.max(1) as usize).div_ceil(7)
}

#[cfg(test)]
mod tests {
    use protocol::api::Message;
    use protocol::frame::RequestHeader;
    use protocol::records::Batch;
    use protocol::wire::Decoder;

    use super::*;
    use crate::payload::parse_due_time;
    use crate::workload::Values;

    const RUN_MARKER: [u8; 8] = *b"this-run";

    fn encoder(version: i16, codec: Codec, is_pre_encoded: bool, run_marker: Option<[u8; 8]>) -> ProduceEncoder {
        let topic =
            TopicMetadata { name: "t".into(), id: protocol::Uuid::ZERO, is_internal: false, partitions: vec![] };
        let settings = ProduceSettings { topic: Arc::new(topic), version, acks: 1, codec, is_pre_encoded };
        let values = Values::random(100, 1.0);
        ProduceEncoder::new(settings, vec![0, 7, 300], ValuePool::new(&values, 1, run_marker), None)
    }

    fn due(first_ns: u64, count: u32) -> DueBatch {
        DueBatch { first_ns, step_ns: 10.0, count, is_measured: true }
    }

    /// Decodes a frame into its correlation ID, partition, base sequence and values.
    fn read(bytes: &[u8], version: i16) -> (i32, i32, i32, Vec<Vec<u8>>) {
        assert_eq!(bytes[..4], (bytes.len() as u32 - 4).to_be_bytes());
        let (header, body) = RequestHeader::decode(Bytes::copy_from_slice(&bytes[4..])).unwrap();
        let mut decoder = Decoder::new(body);
        let mut request = ProduceRequest::decode(&mut decoder, version).unwrap();
        assert_eq!((decoder.remaining(), header.client_id.as_deref()), (0, Some(CLIENT_ID)));
        let data = request.topic_data.remove(0).partition_data.remove(0);
        let records = data.records.unwrap().into_bytes();
        let batch = Batch::parse(&records).unwrap();
        assert!(batch.is_crc_valid());
        let set = batch.records(1 << 20).unwrap();
        let values = set.iter().map(|record| record.unwrap().value.unwrap().to_vec()).collect();
        (header.correlation_id, data.index, batch.base_sequence(), values)
    }

    #[test]
    fn patched_request_equals_a_newly_encoded_one() {
        for version in [3, 8, 9, 12, 13] {
            for is_pre_encoded in [false, true] {
                let mut encoder = encoder(version, Codec::None, is_pre_encoded, Some(RUN_MARKER));
                encoder.set_producer_id(ProducerIdAndEpoch { producer_id: 5, epoch: 1 });
                // Each pair is a partition index and a record count. The count changes and then returns to its original
                // value.
                let wanted = [(0, 3), (2, 3), (1, 3), (2, 1), (2, 1), (0, 3)];
                let mut next = [0; 3];
                for (correlation_id, (partition_index, count)) in (40..).zip(wanted) {
                    encoder.encode(partition_index, &due(1000 * correlation_id as u64, count), correlation_id);
                    let (id, partition, sequence, values) = read(encoder.bytes(), version);
                    assert_eq!(
                        (id, partition, sequence),
                        (correlation_id, [0, 7, 300][partition_index], next[partition_index])
                    );
                    let times: Vec<_> = values.iter().map(|value| parse_due_time(value, RUN_MARKER).unwrap()).collect();
                    let expected: Vec<_> = due(1000 * correlation_id as u64, count).times().collect();
                    assert_eq!((times, values[0].len()), (expected, 100), "version {version}");
                    next[partition_index] += count as i32;
                }
            }
        }
    }

    #[test]
    fn compressed_batch_is_resent_unchanged() {
        let mut encoder = encoder(13, Codec::Zstd, true, None);
        encoder.encode(0, &due(0, 50), 1);
        let (_, _, _, first) = read(encoder.bytes(), 13);
        encoder.encode(1, &due(0, 50), 2);
        let (id, partition, _, second) = read(encoder.bytes(), 13);
        assert_eq!((id, partition, first == second), (2, 7, true));
    }

    #[test]
    fn uvarint_size_is_correct_and_sequence_wraps_to_zero() {
        assert_eq!([0, 127, 128, 16_383, 16_384, 2_097_152].map(uvarint_bytes), [1, 1, 2, 2, 3, 4]);
        assert_eq!(sequence_after(i32::MAX, 1), 0);
    }
}
