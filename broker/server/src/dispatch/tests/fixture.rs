//! A test fixture: a broker with an authorizer, and pre-authenticated clients.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use broker::RunningBroker;
use bytes::Bytes;
use config::{ConfigInput, ConfigSource};
use context::ConnectionInfo;
use foundation::memory::Frame;
use foundation::principal::Principal;
use protocol::Uuid;
use protocol::messages::{InitProducerIdRequest, OffsetCommitRequest};
use state::acl::{Operation, PatternType, Permission, ResourceType, WILDCARD};
use state::cluster::{AclBinding, AclFilter, Command, TRANSACTIONS_TOPIC};
use tempfile::TempDir;
use tokio::task::yield_now;
use tokio::time::timeout;

use super::api_case::{RequestParams, decode, encode};
use super::group_requests::offset_commit;
use super::topic_requests::init_producer_id;
use super::{EncodedOutcome, start};

/// `EXISTING` names an existing topic, group and transactional id. `MISSING` has the same length and names nothing.
pub(super) const EXISTING: &str = "xist-one";
pub(super) const MISSING: &str = "xist-two";
/// The super user.
pub(super) const ROOT: &str = "root";
/// A generous timeout for every wait in these tests.
const TIMEOUT: Duration = Duration::from_secs(20);

/// An encoded response.
pub(super) struct Dispatched {
    pub(super) chunks: Vec<Bytes>,
    /// Whether the handler responded without deferring.
    pub(super) is_immediate: bool,
}

pub(super) struct Fixture {
    running: RunningBroker,
    _dir: TempDir,
    topic_id: Uuid,
    producer: (i64, i16),
}

impl Fixture {
    pub(super) async fn start() -> Fixture {
        Fixture::start_with(&[]).await
    }

    /// Starts the broker with additional `name=value` settings.
    pub(super) async fn start_with(settings: &[&str]) -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let set = [
            "listeners=PLAINTEXT://127.0.0.1:0",
            "ottla.http.listener=none",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            &format!("super.users=User:{ROOT}"),
            &format!("log.dirs={}", dir.path().display()),
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1",
        ];
        let mut set = set.map(str::to_owned).to_vec();
        set.extend(settings.iter().copied().map(str::to_owned));
        let input = ConfigInput { set, ..Default::default() };
        let (source, _) = ConfigSource::load(&input).unwrap();
        let running = broker::start(source).await.unwrap();
        let mut fixture = Fixture { running, _dir: dir, topic_id: Uuid::ZERO, producer: (-1, -1) };
        let cluster = fixture.running.broker().cluster();
        assert!(cluster.auto_create(&BTreeSet::from([EXISTING.to_owned()])).await.is_empty());
        cluster.internal_topic(TRANSACTIONS_TOPIC).await.unwrap();
        fixture.topic_id = cluster.image().topic(EXISTING).unwrap().id;
        let params = fixture.params(EXISTING, 0);
        let committed = fixture.send_as(ROOT, encode(&offset_commit(&params), 0)).await;
        let committed = decode::<OffsetCommitRequest>(0, committed);
        assert!(committed.topics[0].partitions[0].error_code.is_none(), "{committed:?}");
        let producer = timeout(TIMEOUT, async {
            loop {
                // Retry until the coordinator has started on its newly created topic.
                let response = fixture.send_as(ROOT, encode(&init_producer_id(&params), 0)).await;
                let producer = decode::<InitProducerIdRequest>(0, response);
                if !producer.error_code.is_retriable() {
                    return producer;
                }
                yield_now().await;
            }
        });
        let producer = producer.await.unwrap();
        assert!(producer.error_code.is_none(), "{producer:?}");
        fixture.producer = (producer.producer_id, producer.producer_epoch);
        fixture
    }

    pub(super) fn params(&self, name: &'static str, version: i16) -> RequestParams {
        let topic_id = if name == EXISTING { self.topic_id } else { Uuid([9; 16]) };
        RequestParams { name, topic_id, version, producer: self.producer }
    }

    /// Sends a request as `user` and returns the response.
    pub(super) async fn send_as(&self, user: &str, request: Bytes) -> Bytes {
        self.dispatch_as(user, request).await.chunks.concat().into()
    }

    /// Like `send_as`, but returns the response's separate chunks and whether the handler deferred it.
    pub(super) async fn dispatch_as(&self, user: &str, request: Bytes) -> Dispatched {
        let broker = self.running.broker();
        let address = self.running.addresses()[0];
        let connection = Arc::new(ConnectionInfo::new(address, address, &broker.authn().kafka_listeners()[0]));
        connection.set_principal(Principal::user(user));
        let bytes = request.slice(size_of::<i32>()..);
        let frame = Frame { buffer_bytes: bytes.len(), bytes, permit: None };
        let response = async {
            match start(broker, &connection, frame).await {
                EncodedOutcome::Respond(chunks) => Dispatched { chunks, is_immediate: true },
                EncodedOutcome::Deferred(response) => Dispatched { chunks: response.await, is_immediate: false },
                _ => panic!("no response"),
            }
        };
        timeout(TIMEOUT, response).await.unwrap()
    }

    /// Creates an allow ACL for each entry.
    pub(super) async fn allow(&self, permissions: Vec<(String, Operation, ResourceType, &str)>) {
        let acl = |(user, operation, kind, name): (String, Operation, ResourceType, &str)| AclBinding {
            kind,
            name: name.to_owned(),
            pattern: PatternType::Literal,
            principal: format!("User:{user}"),
            host: WILDCARD.to_owned(),
            operation,
            permission: Permission::Allow,
        };
        let command = Command::CreateAcls(permissions.into_iter().map(acl).collect());
        let results = self.running.broker().cluster().propose(command).await.unwrap().into_items();
        assert!(results.iter().all(Result::is_ok), "{results:?}");
    }

    /// Deletes all ACLs of `user`.
    pub(super) async fn revoke_all(&self, user: &str) {
        let all = AclFilter { principal: Some(format!("User:{user}")), ..Default::default() };
        self.running.broker().cluster().propose(Command::DeleteAcls(vec![all])).await.unwrap();
    }

    pub(super) async fn stop(self) {
        self.running.stop().await.unwrap();
    }
}
