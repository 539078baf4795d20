//! Tests of topic, broker and group configs and of client metrics subscriptions.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use state::cluster::{
    CLIENT_METRICS_MAX, Command, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, Image,
};

use crate::{cluster_with_brokers, create, single_result, topic, update};

#[test]
fn configs_can_be_set_appended_subtracted_and_deleted() {
    let mut image = cluster_with_brokers(1);
    create(&mut image, topic("t", 1, &[&[0]])).unwrap();
    let resource = ConfigResource::Topic("t".to_owned());
    let policy = |image: &Image| image.config(&resource, "cleanup.policy").map(str::to_owned);
    let items = |list: &[&str]| list.iter().map(|item| (*item).to_owned()).collect::<Vec<_>>();
    let default = || "delete".to_owned();
    let mut step = |operation| {
        assert_eq!(single_result(image.apply(&update(resource.clone(), &[("cleanup.policy", operation)]))), Ok(()));
        policy(&image)
    };
    let append = |list| ConfigOperation::Append { items: items(list), default: default() };
    let subtract = |list| ConfigOperation::Subtract { items: items(list), default: default() };
    assert_eq!(step(append(&["compact", "delete"])).as_deref(), Some("delete,compact"));
    assert_eq!(step(subtract(&["delete"])).as_deref(), Some("compact"));
    assert_eq!(step(ConfigOperation::Delete), None);
    assert_eq!(step(subtract(&["compact"])).as_deref(), Some("delete"), "from the default");
    assert_eq!(step(ConfigOperation::Set("compact".to_owned())).as_deref(), Some("compact"));

    let replace = BTreeMap::from([("retention.ms".to_owned(), "5".to_owned())]);
    let alteration = ConfigAlteration { resource: resource.clone(), change: ConfigChange::Replace(replace.clone()) };
    assert_eq!(image.altered_configs(&alteration).unwrap(), replace);
    assert_eq!(policy(&image).as_deref(), Some("compact"), "validation changes nothing");
    assert_eq!(single_result(image.apply(&Command::AlterConfigs(vec![alteration]))), Ok(()));
    assert_eq!(**image.configs(&resource).unwrap(), replace);

    let set = [("k", ConfigOperation::Set("v".to_owned()))];
    for (resource, expected) in [
        (ConfigResource::Topic("none".to_owned()), Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)),
        (ConfigResource::Broker(7), Err(ErrorCode::BROKER_ID_NOT_REGISTERED)),
        (ConfigResource::Group(String::new()), Err(ErrorCode::INVALID_REQUEST)),
        (ConfigResource::Broker(0), Ok(())),
        (ConfigResource::DefaultBroker, Ok(())),
        (ConfigResource::Group("g".to_owned()), Ok(())),
        (ConfigResource::ClientMetrics(String::new()), Err(ErrorCode::INVALID_REQUEST)),
        (ConfigResource::ClientMetrics("m".to_owned()), Ok(())),
    ] {
        assert_eq!(single_result(image.apply(&update(resource.clone(), &set))), expected, "{resource}");
    }
}

#[test]
fn client_metrics_subscriptions_are_listed_and_limited() {
    let mut image = cluster_with_brokers(1);
    let set = [("interval.ms", ConfigOperation::Set("100".to_owned()))];
    let subscription = |name: String| ConfigResource::ClientMetrics(name);
    single_result(image.apply(&update(ConfigResource::Group("g".to_owned()), &set))).unwrap();
    for number in 0..CLIENT_METRICS_MAX {
        assert_eq!(single_result(image.apply(&update(subscription(format!("{number:03}")), &set))), Ok(()));
    }
    let one_more = single_result(image.apply(&update(subscription("more".to_owned()), &set)));
    assert_eq!(one_more, Err(ErrorCode::POLICY_VIOLATION));
    let delete = [("interval.ms", ConfigOperation::Delete)];
    assert_eq!(
        single_result(image.apply(&update(subscription("absent".to_owned()), &delete))),
        Ok(()),
        "a deletion adds no subscription"
    );
    assert_eq!(
        single_result(image.apply(&update(subscription("007".to_owned()), &set))),
        Ok(()),
        "an existing subscription can be changed"
    );
    assert_eq!(single_result(image.apply(&update(subscription("007".to_owned()), &delete))), Ok(()));
    assert_eq!(single_result(image.apply(&update(subscription("more".to_owned()), &set))), Ok(()));
    let names: Vec<_> = image.client_metrics().map(|(name, _)| name.to_owned()).collect();
    assert_eq!(names.len(), CLIENT_METRICS_MAX);
    assert!(names.is_sorted() && names.contains(&"more".to_owned()) && !names.contains(&"007".to_owned()));
}
