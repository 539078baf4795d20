//! Converts `spec.entityOperator` into the chart's reconciler.

use super::field::Field;
use super::resources::Cluster;
use super::values::{Values, list, literal, string};

pub(super) fn convert(cluster: &Cluster<'_>, kafka: &Field<'_>, values: &mut Values) -> Result<(), String> {
    let Some(operator) = cluster.kafka.get("spec.entityOperator")? else { return Ok(()) };
    let (topics, users) = (operator.get("topicOperator")?, operator.get("userOperator")?);
    let mut namespaces = Vec::new();
    for part in topics.iter().chain(&users) {
        namespaces.push(part.text_at("watchedNamespace")?);
    }
    namespaces.dedup();
    let [namespace] = namespaces[..] else {
        operator.note(false, "the reconciler needs an operator, and one namespace for both; set reconciler yourself");
        return Ok(());
    };
    values.set("reconciler.enabled", literal(&true));
    values.set("reconciler.cluster", string(cluster.name));
    if let Some(namespace) = namespace {
        values.set("reconciler.watchedNamespace", string(namespace));
    }
    match (&topics, &users) {
        (_, None) => operator.note(true, "the reconciler also applies KafkaUser resources, which can grant any ACL"),
        (None, _) => operator.note(false, "the reconciler also applies KafkaTopic resources"),
        _ => {}
    }
    if let Some(topics) = &topics {
        topics.note(false, "deleting a KafkaTopic keeps its topic, unless you set reconciler.deleteTopics");
    }
    // Strimzi lets a KafkaUser name a super user.
    let super_users = kafka.items_at("authorization.superUsers")?;
    if users.is_some() && !super_users.is_empty() {
        let names = super_users.iter().map(|user| user.text().map(string)).collect::<Result<_, _>>()?;
        values.set("reconciler.allowedSuperUsers", list(names));
    }
    Ok(())
}
