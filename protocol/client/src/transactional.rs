//! The transactional producer (KIP-98).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use protocol::messages::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::messages::{EndTxnRequest, InitProducerIdRequest, ProduceRequest};
use protocol::records::Codec;
use protocol::{ErrorCode, api::Request};

use crate::producer::{IdempotenceState, TransactionSettings};
use crate::retry::Retries;
use crate::{ClientError, Cluster, Connection, OutgoingRecord, ProduceAck, Producer, TopicPartition};

/// The first (Produce, EndTxn) versions of KIP-890, in which Produce adds partitions to the transaction implicitly and
/// each transaction bumps the producer epoch.
const IMPLICIT_ADD_VERSIONS: (i16, i16) = (12, 5);
/// The last AddPartitionsToTxn version for clients; later versions are inter-broker only.
const LAST_ADD_VERSION: i16 = 3;

/// Writes one transaction at a time. A transaction begins with the first record sent after the previous one ends.
pub struct TransactionalProducer {
    coordinator: TxnCoordinatorClient,
    producer: Producer,
    /// The partitions in the current transaction; empty if none is open.
    partitions: BTreeSet<TopicPartition>,
}

/// A handle to the transaction coordinator of a transactional id.
struct TxnCoordinatorClient {
    cluster: Cluster,
    id: String,
    /// `None` until the coordinator is discovered, and after a failure.
    connection: Option<Arc<Connection>>,
}

impl TransactionalProducer {
    /// Initializes the transactional id, which fences the previous producer and aborts its open transaction. The
    /// coordinator also aborts any transaction that stays open longer than `timeout`.
    pub async fn new(
        cluster: &Cluster,
        codec: Codec,
        id: &str,
        timeout: Duration,
    ) -> Result<TransactionalProducer, ClientError> {
        let request = InitProducerIdRequest {
            transactional_id: Some(id.to_owned()),
            transaction_timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            ..Default::default()
        };
        let context = format!("transactional id {id}");
        let mut coordinator = TxnCoordinatorClient { cluster: cluster.clone(), id: id.to_owned(), connection: None };
        let (connection, response) = coordinator
            .send_with_retries(&request, i16::MAX, |response| (context.clone(), response.error_code))
            .await?;
        let (produce, end) = IMPLICIT_ADD_VERSIONS;
        let supports = |version: Option<i16>, min_version| version.is_some_and(|version| version >= min_version);
        let adds_partitions_implicitly = supports(connection.version_of::<ProduceRequest>(), produce)
            && supports(connection.version_of::<EndTxnRequest>(), end);
        let identity = IdempotenceState::new(response.producer_id, response.producer_epoch);
        let transactions = TransactionSettings { id: id.to_owned(), adds_partitions_implicitly };
        let producer = Producer::transactional(cluster, codec, identity, transactions);
        Ok(TransactionalProducer { coordinator, producer, partitions: BTreeSet::new() })
    }

    /// Sends `records` to one partition as part of the transaction.
    ///
    /// # Errors
    /// [`ClientError`], after retries. The transaction must then be aborted.
    pub async fn send(
        &mut self,
        topic: &str,
        partition: i32,
        records: &[OutgoingRecord],
    ) -> Result<ProduceAck, ClientError> {
        let topic_partition = TopicPartition::new(Arc::from(topic), partition);
        if !self.partitions.contains(&topic_partition) {
            if !self.producer.adds_partitions_implicitly() {
                self.add_partition(topic, partition).await?;
            }
            self.partitions.insert(topic_partition);
        }
        self.producer.send(topic, partition, records).await
    }

    /// Commits or aborts the transaction. Does nothing if no transaction is open.
    ///
    /// # Errors
    /// [`ClientError`], after retries. After a connection error, the outcome is unknown.
    pub async fn end(&mut self, committed: bool) -> Result<(), ClientError> {
        if self.partitions.is_empty() {
            return Ok(());
        }
        let (producer_id, producer_epoch) = self.producer.identity();
        let request =
            EndTxnRequest { transactional_id: self.coordinator.id.clone(), producer_id, producer_epoch, committed };
        let max_version =
            if self.producer.adds_partitions_implicitly() { i16::MAX } else { IMPLICIT_ADD_VERSIONS.1 - 1 };
        let code =
            |response: &<EndTxnRequest as Request>::Response| ("the end of a transaction".into(), response.error_code);
        let (_, response) = self.coordinator.send_with_retries(&request, max_version, code).await?;
        if self.producer.adds_partitions_implicitly() {
            self.producer.set_identity(IdempotenceState::new(response.producer_id, response.producer_epoch));
        }
        self.partitions.clear();
        Ok(())
    }

    async fn add_partition(&mut self, topic: &str, partition: i32) -> Result<(), ClientError> {
        let (producer_id, producer_epoch) = self.producer.identity();
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.coordinator.id.clone(),
            v3_and_below_producer_id: producer_id,
            v3_and_below_producer_epoch: producer_epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: topic.into(), partitions: vec![partition] }],
            ..Default::default()
        };
        let code = |response: &<AddPartitionsToTxnRequest as Request>::Response| {
            let results = response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
            let code = results.map(|result| result.partition_error_code).find(|code| code.is_error());
            (format!("{topic}-{partition} in a transaction"), code.unwrap_or(ErrorCode::NONE))
        };
        self.coordinator.send_with_retries(&request, LAST_ADD_VERSION, code).await.map(drop)
    }
}

impl TxnCoordinatorClient {
    /// Sends a request, retrying if the coordinator is busy or has moved.
    async fn send_with_retries<R: Request>(
        &mut self,
        request: &R,
        max_version: i16,
        code: impl Fn(&R::Response) -> (String, ErrorCode),
    ) -> Result<(Arc<Connection>, R::Response), ClientError> {
        let mut retries = Retries::default();
        loop {
            match self.send_once(request, max_version, &code).await {
                Ok(response) => return Ok(response),
                Err(failure) => {
                    self.connection = None;
                    retries.after(failure).await?;
                }
            }
        }
    }

    async fn send_once<R: Request>(
        &mut self,
        request: &R,
        max_version: i16,
        code: impl Fn(&R::Response) -> (String, ErrorCode),
    ) -> Result<(Arc<Connection>, R::Response), ClientError> {
        let connection = match &self.connection {
            Some(connection) => Arc::clone(connection),
            None => self.cluster.transaction_coordinator(&self.id).await?,
        };
        let version = connection.version_up_to::<R>(max_version)?;
        let response = connection.send_version(request, version).await?;
        let (context, code) = code(&response);
        ClientError::check(context, code, None)?;
        self.connection = Some(Arc::clone(&connection));
        Ok((connection, response))
    }
}
