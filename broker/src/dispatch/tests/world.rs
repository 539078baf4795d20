//! A test fixture: a broker with an authorizer, and pre-authenticated clients.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::Uuid;
use protocol::messages::{InitProducerIdRequest, OffsetCommitRequest};
use state::acl::{Operation, PatternType, Permission, ResourceType, WILDCARD};
use state::cluster::{AclBinding, AclFilter, Command, TRANSACTIONS_TOPIC};
use tempfile::TempDir;
use tokio::task::yield_now;
use tokio::time::timeout;

use super::about_groups::offset_commit;
use super::about_topics::init_producer_id;
use super::row::{About, encode, read};
use super::{Step, start};
use crate::config::{ConfigInput, ConfigSource};
use crate::context::ConnectionInfo;
use crate::memory::Frame;
use crate::principal::Principal;
use crate::start::RunningBroker;

/// `HERE` names an existing topic, group and transactional id. `NOWHERE` has the same length and names nothing.
pub(super) const HERE: &str = "xist-one";
pub(super) const NOWHERE: &str = "xist-two";
/// The super user.
const ROOT: &str = "root";
/// A generous timeout for every wait in these tests.
const LONG: Duration = Duration::from_secs(20);

pub(super) struct World {
    running: RunningBroker,
    _dir: TempDir,
    topic_id: Uuid,
    producer: (i64, i16),
}

impl World {
    pub(super) async fn start() -> World {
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
        let input = ConfigInput { set: set.map(str::to_owned).to_vec(), ..Default::default() };
        let (source, _) = ConfigSource::load(&input).unwrap();
        let running = crate::start::start(source).await.unwrap();
        let mut world = World { running, _dir: dir, topic_id: Uuid::ZERO, producer: (-1, -1) };
        let cluster = world.running.inside().cluster();
        assert!(cluster.auto_create(&BTreeSet::from([HERE.to_owned()])).await.is_empty());
        cluster.internal_topic(TRANSACTIONS_TOPIC).await.unwrap();
        world.topic_id = cluster.image().topic(HERE).unwrap().id;
        let about = world.about(HERE, 0);
        let committed = world.ask(ROOT, encode(&offset_commit(&about), 0)).await;
        let committed = read::<OffsetCommitRequest>(0, committed);
        assert!(committed.topics[0].partitions[0].error_code.is_none(), "{committed:?}");
        let given = timeout(LONG, async {
            loop {
                // Retry until the coordinator has started on its newly created topic.
                let answer = world.ask(ROOT, encode(&init_producer_id(&about), 0)).await;
                let given = read::<InitProducerIdRequest>(0, answer);
                if !given.error_code.is_retriable() {
                    return given;
                }
                yield_now().await;
            }
        });
        let given = given.await.unwrap();
        assert!(given.error_code.is_none(), "{given:?}");
        world.producer = (given.producer_id, given.producer_epoch);
        world
    }

    pub(super) fn about(&self, name: &'static str, version: i16) -> About {
        let topic_id = if name == HERE { self.topic_id } else { Uuid([9; 16]) };
        About { name, topic_id, version, producer: self.producer }
    }

    /// Sends a request as `user` and returns the response.
    pub(super) async fn ask(&self, user: &str, request: Bytes) -> Bytes {
        let broker = self.running.inside();
        let address = self.running.addresses()[0];
        let connection = Arc::new(ConnectionInfo::new(address, address, &broker.logins().doors()[0]));
        connection.is_of(Principal::user(user));
        let bytes = request.slice(size_of::<i32>()..);
        let frame = Frame { buffer_bytes: bytes.len(), bytes, permit: None };
        let answer = async {
            match start(broker, &connection, frame).await {
                Step::Now(answer) => answer,
                Step::Wait(answer) => answer.await,
                _ => panic!("no answer"),
            }
        };
        timeout(LONG, answer).await.unwrap().concat().into()
    }

    /// Creates an allow ACL for each entry.
    pub(super) async fn allow(&self, rights: Vec<(String, Operation, ResourceType, &str)>) {
        let rule = |(user, operation, kind, name): (String, Operation, ResourceType, &str)| AclBinding {
            kind,
            name: name.to_owned(),
            pattern: PatternType::Literal,
            principal: format!("User:{user}"),
            host: WILDCARD.to_owned(),
            operation,
            permission: Permission::Allow,
        };
        let rules = Command::CreateAcls(rights.into_iter().map(rule).collect());
        let made = self.running.inside().cluster().propose(rules).await.unwrap().into_items();
        assert!(made.iter().all(Result::is_ok), "{made:?}");
    }

    /// Deletes all ACLs of `user`.
    pub(super) async fn forbid(&self, user: &str) {
        let all = AclFilter { principal: Some(format!("User:{user}")), ..Default::default() };
        self.running.inside().cluster().propose(Command::DeleteAcls(vec![all])).await.unwrap();
    }

    pub(super) async fn stop(self) {
        self.running.stop().await.unwrap();
    }
}
