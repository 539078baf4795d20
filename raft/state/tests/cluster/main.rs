//! Tests of the metadata image: the effects of commands, and determinism across replicas.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod backup;
mod configs;
mod nodes;
mod placement;
mod quotas;
mod recovery;
mod replay;
mod topics;

use std::collections::BTreeMap;

use protocol::{ErrorCode, Uuid};
use state::cluster::{
    ApiError, Command, CommandResult, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, Image,
    NO_LEADER, NewTopic, ProducerIdBlock, QuotaValue, RegisterBroker,
};

use quotas::quotas;

fn uuid(number: u8) -> Uuid {
    Uuid([number; 16])
}

fn registration(broker_id: i32, incarnation: u8, replaces_epoch: i64) -> RegisterBroker {
    RegisterBroker {
        broker_id,
        incarnation_id: uuid(incarnation),
        directory_id: uuid(100 + u8::try_from(broker_id).unwrap_or(0)),
        listeners: Vec::new(),
        rack: None,
        fenced: false,
        replaces_epoch,
        lost_records: false,
    }
}

fn register(image: &mut Image, broker: RegisterBroker) -> Result<i64, ApiError> {
    image.apply(&Command::RegisterBroker(broker)).into_broker_epoch()
}

fn cluster_with_brokers(brokers: i32) -> Image {
    let mut image = Image::default();
    for id in 0..brokers {
        register(&mut image, registration(id, 1, -1)).unwrap();
    }
    image
}

fn topic(name: &str, id: u8, assignments: &[&[i32]]) -> NewTopic {
    let assignments = assignments.iter().map(|replicas| replicas.to_vec()).collect();
    NewTopic { name: name.to_owned(), id: uuid(id), assignments, configs: BTreeMap::new(), ..Default::default() }
}

fn create(image: &mut Image, new: NewTopic) -> Result<(), ErrorCode> {
    single_result(image.apply(&Command::CreateTopics(vec![new])))
}

fn single_result(result: CommandResult) -> Result<(), ErrorCode> {
    let mut items = result.into_items();
    assert_eq!(items.len(), 1);
    items.remove(0).map_err(|error| error.error)
}

fn error<T>(result: Result<T, ApiError>) -> ErrorCode {
    result.err().map_or(ErrorCode::NONE, |error| error.error)
}

fn update(resource: ConfigResource, operations: &[(&str, ConfigOperation)]) -> Command {
    let operations = operations.iter().map(|(key, operation)| ((*key).to_owned(), operation.clone())).collect();
    Command::AlterConfigs(vec![ConfigAlteration { resource, change: ConfigChange::Update(operations) }])
}

/// Round-trips an image through its snapshot records.
fn rebuilt(image: &Image) -> Image {
    let mut rebuilt = Image::default();
    for record in image.records() {
        rebuilt.add_record(record).unwrap();
    }
    rebuilt
}

#[test]
fn a_cluster_is_created_once() {
    let create = |id: &str| Command::ClusterCreated { cluster_id: id.to_owned(), features: BTreeMap::new() };
    let mut image = Image::default();
    assert_eq!(single_result(image.apply(&create("one"))), Ok(()));
    assert_eq!(single_result(image.apply(&create("one"))), Ok(()));
    assert_eq!(single_result(image.apply(&create("two"))), Err(ErrorCode::INCONSISTENT_CLUSTER_ID));
    assert_eq!(image.cluster_id(), Some("one"));
}

#[test]
fn new_registration_fences_the_previous_incarnation() {
    let mut image = Image::default();
    assert_eq!(register(&mut image, registration(1, 1, -1)), Ok(0));
    assert_eq!(register(&mut image, registration(1, 1, -1)), Ok(0), "the same incarnation again");
    assert_eq!(register(&mut image, registration(1, 2, 0)), Ok(1), "the next incarnation");
    // A delayed registration of the first incarnation must be rejected.
    let late = register(&mut image, registration(1, 1, -1));
    assert_eq!(error(late), ErrorCode::DUPLICATE_BROKER_REGISTRATION);
    let allocate = |broker_id, broker_epoch| Command::AllocateProducerIds { broker_id, broker_epoch, count: 10 };
    assert_eq!(error(image.apply(&allocate(1, 0)).into_producer_ids()), ErrorCode::STALE_BROKER_EPOCH);
    assert_eq!(error(image.apply(&allocate(2, 0)).into_producer_ids()), ErrorCode::BROKER_ID_NOT_REGISTERED);
    assert_eq!(image.apply(&allocate(1, 1)).into_producer_ids(), Ok(ProducerIdBlock { first: 0, count: 10 }));
    assert_eq!(image.apply(&allocate(1, 1)).into_producer_ids(), Ok(ProducerIdBlock { first: 10, count: 10 }));
    assert_eq!(error(register(&mut image, registration(-1, 1, -1))), ErrorCode::INVALID_REQUEST);
}

#[test]
fn restarted_broker_leads_with_a_new_epoch() {
    let mut image = cluster_with_brokers(2);
    create(&mut image, topic("t", 1, &[&[0, 1], &[1, 0]])).unwrap();
    register(&mut image, registration(0, 2, 0)).unwrap();
    let state = |image: &Image| -> Vec<(i32, i32, i32)> {
        let topic = image.topic("t").unwrap();
        topic.partitions.iter().map(|p| (p.leader, p.leader_epoch, p.partition_epoch)).collect()
    };
    assert_eq!(state(&image), [(0, 1, 1), (1, 0, 0)]);
    // The broker restarts fenced, so the other replica takes over.
    let epoch = image.broker(0).unwrap().epoch;
    register(&mut image, RegisterBroker { fenced: true, ..registration(0, 3, epoch) }).unwrap();
    assert_eq!(state(&image), [(1, 2, 2), (1, 0, 1)]);
    let epoch = image.broker(1).unwrap().epoch;
    register(&mut image, RegisterBroker { fenced: true, ..registration(1, 3, epoch) }).unwrap();
    assert_eq!(state(&image), [(NO_LEADER, 3, 3), (NO_LEADER, 1, 2)]);
    let epoch = image.broker(0).unwrap().epoch;
    register(&mut image, registration(0, 4, epoch)).unwrap();
    assert_eq!(
        state(&image),
        [(NO_LEADER, 3, 3), (NO_LEADER, 1, 2)],
        "broker 1 may have records that the restarted broker lacks"
    );
    let epoch = image.broker(1).unwrap().epoch;
    register(&mut image, registration(1, 4, epoch)).unwrap();
    assert_eq!(state(&image), [(1, 4, 4), (1, 2, 3)]);
    assert_eq!(image.topic("t"), image.topic_by_id(uuid(1)), "both maps hold the same topic");
}

/// Pins the serialized form, because every later release must be able to read today's metadata logs and snapshots.
#[test]
fn serialized_commands_and_records_are_stable() {
    let command = Command::CreateTopics(vec![NewTopic {
        configs: BTreeMap::from([("k".to_owned(), "v".to_owned())]),
        ..topic("t", 1, &[&[1, 2]])
    }]);
    let text =
        r#"{"CreateTopics":[{"name":"t","id":"AQEBAQEBAQEBAQEBAQEBAQ","assignments":[[1,2]],"configs":{"k":"v"}}]}"#;
    assert_eq!(serde_json::to_string(&command).unwrap(), text);
    let text = r#"{"DeleteTopics":["AQEBAQEBAQEBAQEBAQEBAQ"]}"#;
    assert_eq!(serde_json::to_string(&Command::DeleteTopics(vec![uuid(1)])).unwrap(), text);
    let alteration = quotas(
        &[("user", None), ("client-id", Some("c"))],
        &[("request_percentage", Some(0.1)), ("producer_byte_rate", None)],
    );
    let text = concat!(
        r#"{"AlterClientQuotas":[{"entity":{"client-id":"c","user":null},"#,
        r#""changes":{"producer_byte_rate":null,"request_percentage":"0.1"}}]}"#,
    );
    assert_eq!(serde_json::to_string(&Command::AlterClientQuotas(vec![alteration])).unwrap(), text);
    let infinite = QuotaValue(f64::INFINITY);
    let decoded: QuotaValue = serde_json::from_str(&serde_json::to_string(&infinite).unwrap()).unwrap();
    assert_eq!(decoded, infinite);
    let mut image = cluster_with_brokers(1);
    create(&mut image, topic("t", 1, &[&[0]])).unwrap();
    let text = concat!(
        r#"[{"Cluster":{"cluster_id":null,"features":{},"controller_id":null,"controller_epoch":0,"#,
        r#""next_broker_epoch":1,"next_producer_id":0}},"#,
        r#"{"Broker":{"broker_id":0,"epoch":0,"incarnation_id":"AQEBAQEBAQEBAQEBAQEBAQ","#,
        r#""directory_id":"ZGRkZGRkZGRkZGRkZGRkZA","listeners":[],"rack":null,"fenced":false}},"#,
        r#"{"Topic":{"id":"AQEBAQEBAQEBAQEBAQEBAQ","name":"t","partitions":[{"replicas":[0],"isr":[0],"#,
        r#""leader":0,"leader_epoch":0,"partition_epoch":0}]}}]"#,
    );
    assert_eq!(serde_json::to_string(&image.records().collect::<Vec<_>>()).unwrap(), text);
}

#[test]
fn conflicting_snapshot_records_are_rejected() {
    let mut image = cluster_with_brokers(1);
    create(&mut image, topic("t", 1, &[&[0]])).unwrap();
    let duplicate = image.records().last().unwrap();
    assert!(image.add_record(duplicate).is_err());
}
