//! A simulated transactional producer. It has one request in flight at a time and retries after a timeout.

use coordinators::transaction::{
    AddPartitionsRequest, EndTxnRequest, InitProducerIdRequest, Partitions, ProducerResponse, TransactionRequest,
    TransactionVersion,
};
use protocol::ErrorCode;

use crate::checker::is_fatal;
use crate::partition::Record;

pub(crate) const TOPIC: &str = "t";
pub(crate) const TIMEOUT_MS: i32 = 20_000;

/// A producer's current operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// InitProducerId. With `is_resuming`, the producer sends its current ID and epoch; otherwise it starts as a new
    /// instance.
    Init {
        is_resuming: bool,
    },
    /// AddPartitionsToTxn, used only before KIP-890.
    Add {
        partition: i32,
    },
    Write {
        record: Record,
        partition: i32,
    },
    End {
        committed: bool,
    },
}

/// A response to the producer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ClientResponse {
    Producer(ProducerResponse),
    Error(ErrorCode),
}

pub(crate) struct Client {
    pub(crate) transactional_id: String,
    pub(crate) version: TransactionVersion,
    pub(crate) is_running: bool,
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    /// The unique number of the current transaction.
    pub(crate) transaction: u64,
    /// The partitions confirmed to be in the transaction.
    added: Vec<i32>,
    pub(crate) written: u32,
    pub(crate) operation: Option<Operation>,
    /// The message number of the request in flight, and the time in milliseconds at which it times out.
    pub(crate) in_flight: Option<(u64, u64)>,
    pub(crate) next_try_ms: u64,
    pub(crate) commits_acknowledged: u32,
}

impl Client {
    pub(crate) fn new(transactional_id: &str, version: TransactionVersion, transaction: u64) -> Client {
        Client {
            transactional_id: transactional_id.to_owned(),
            version,
            is_running: true,
            producer_id: -1,
            producer_epoch: -1,
            transaction,
            added: Vec::new(),
            written: 0,
            operation: Some(Operation::Init { is_resuming: false }),
            in_flight: None,
            next_try_ms: 0,
            commits_acknowledged: 0,
        }
    }

    /// Whether the producer must add the partition explicitly before writing to it.
    pub(crate) fn has_to_add(&self, partition: i32) -> bool {
        !self.version.bumps_epoch() && !self.added.contains(&partition)
    }

    pub(crate) fn record(&self, id: u64) -> Record {
        let (producer_id, producer_epoch) = (self.producer_id, self.producer_epoch);
        Record { id, transaction: self.transaction, producer_id, producer_epoch }
    }

    /// Builds the coordinator request for `operation`. The records of a write go to the partition, not into this
    /// request.
    pub(crate) fn request(&self, operation: Operation) -> TransactionRequest {
        let (producer_id, producer_epoch) = (self.producer_id, self.producer_epoch);
        match operation {
            Operation::Init { is_resuming } => TransactionRequest::InitProducerId(InitProducerIdRequest {
                transactional_id: self.transactional_id.clone(),
                timeout_ms: TIMEOUT_MS,
                producer_id: if is_resuming { producer_id } else { -1 },
                producer_epoch: if is_resuming { producer_epoch } else { -1 },
                fresh_producer_id: None,
                supports_producer_fenced: true,
            }),
            Operation::Add { partition } => TransactionRequest::AddPartitions(add_partitions_request(
                &self.transactional_id,
                producer_id,
                producer_epoch,
                partition,
            )),
            Operation::Write { record, partition } => {
                let (producer_id, producer_epoch) = (record.producer_id, record.producer_epoch);
                let request = add_partitions_request(&self.transactional_id, producer_id, producer_epoch, partition);
                match self.version.bumps_epoch() {
                    true => TransactionRequest::AddPartitions(AddPartitionsRequest {
                        client_transaction_version: self.version,
                        ..request
                    }),
                    false => TransactionRequest::VerifyPartitions(request),
                }
            }
            Operation::End { committed } => TransactionRequest::EndTxn(EndTxnRequest {
                transactional_id: self.transactional_id.clone(),
                producer_id,
                producer_epoch,
                committed,
                client_transaction_version: self.version,
                fresh_producer_id: None,
                supports_producer_fenced: true,
            }),
        }
    }

    /// Handles a response. If that starts a new transaction, the transaction gets the number `next_transaction`.
    pub(crate) fn on_response(&mut self, result: ClientResponse, now_ms: u64, next_transaction: u64) {
        self.in_flight = None;
        let Some(operation) = self.operation else { return };
        let error = match result {
            ClientResponse::Producer(response) => response.error,
            ClientResponse::Error(error) => error,
        };
        if is_fatal(error) {
            self.is_running = false;
            return;
        }
        if error == ErrorCode::TRANSACTION_ABORTABLE {
            self.operation = Some(Operation::End { committed: false });
            return;
        }
        if error.is_error() {
            self.next_try_ms = now_ms + 100;
            return;
        }
        self.operation = None;
        match operation {
            Operation::Add { partition } => self.added.push(partition),
            Operation::Write { .. } => self.written += 1,
            Operation::Init { .. } => self.begin_transaction(result, true, next_transaction),
            Operation::End { committed } => {
                self.commits_acknowledged += u32::from(committed);
                self.begin_transaction(result, self.version.bumps_epoch(), next_transaction);
            }
        }
    }

    /// Starts the next transaction, adopting the response's producer ID and epoch if `adopts_producer_id`.
    fn begin_transaction(&mut self, result: ClientResponse, adopts_producer_id: bool, transaction: u64) {
        if let (ClientResponse::Producer(response), true) = (result, adopts_producer_id) {
            (self.producer_id, self.producer_epoch) = (response.producer_id, response.producer_epoch);
        }
        self.transaction = transaction;
        self.added.clear();
        self.written = 0;
    }
}

fn add_partitions_request(
    transactional_id: &str,
    producer_id: i64,
    producer_epoch: i16,
    partition: i32,
) -> AddPartitionsRequest {
    AddPartitionsRequest {
        transactional_id: transactional_id.to_owned(),
        producer_id,
        producer_epoch,
        partitions: Partitions::from([(TOPIC.to_owned(), [partition].into())]),
        client_transaction_version: TransactionVersion::V0,
        supports_producer_fenced: true,
    }
}
