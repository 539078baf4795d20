//! Reconciles KafkaTopic resources.
//!
//! Records are lost only where a resource says so. A topic is deleted only with `--delete-topics`, and only by the resource that
//! manages it.

use std::collections::HashMap;

use config_files::{DeclaredTopic, ParsedTopic, Plan};
use ordered::OrderBy;
use protocol::{ErrorCode, Uuid};
use serde_json::{Value, json};
use toolkit::admin::topics;
use toolkit::error::Failure;

use super::reconciler::Pass;
use super::resource::{Problem, Reason, Resource, Verdict};
use crate::topic::apply::requests;

const FINALIZER: &str = "ottla/delete-topic";
/// A resource from Strimzi has this finalizer, which nobody else removes once Strimzi is gone.
const STRIMZI_FINALIZER: &str = "strimzi.io/topic-operator";
const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__share_group_state", "__transaction_state"];

pub(super) async fn reconcile(pass: &mut Pass<'_>, mut resources: Vec<Resource>) {
    // The first resource of each topic manages it. One that is being deleted comes last, so that renaming a resource keeps its
    // topic.
    resources.order_by_cached_key(|resource| {
        let has_no_topic = resource.status()["topicName"].is_null();
        (resource.is_deleted(), has_no_topic, resource.metadata.creation_timestamp.clone())
    });
    let mut managers: HashMap<String, String> = HashMap::new();
    for mut resource in resources {
        let name = resource.metadata.name.clone();
        let manager = match is_unmanaged(&resource) {
            true => &name,
            false => managers.entry(topic_name(&resource)).or_insert_with(|| name.clone()),
        };
        let other_manager = Some(manager.as_str()).filter(|manager| *manager != name);
        if !pass.is_due(&resource) {
            continue;
        } else if resource.is_deleted() {
            if let Err(problem) = finalize(pass, &mut resource, other_manager.is_none()).await {
                pass.report(&mut resource, &Verdict::NotReady(problem), json!({}));
            }
        } else {
            let outcome = check(pass, &mut resource, other_manager).await;
            let (verdict, fields) = outcome.unwrap_or_else(|problem| (Verdict::NotReady(problem), json!({})));
            pass.report(&mut resource, &verdict, fields);
        }
    }
}

fn is_unmanaged(resource: &Resource) -> bool {
    resource.has_annotation("strimzi.io/managed", "false")
}

/// The topic that the resource manages, or else the one that it asks for.
fn topic_name(resource: &Resource) -> String {
    let name_in = |part: Value| part["topicName"].as_str().map(|name| name.trim().to_owned());
    name_in(resource.status()).or_else(|| name_in(resource.spec())).unwrap_or_else(|| resource.metadata.name.clone())
}

/// Returns the verdict, and the other fields of the status.
async fn check(
    pass: &Pass<'_>,
    resource: &mut Resource,
    other_manager: Option<&str>,
) -> Result<(Verdict, Value), Problem> {
    let has_finalizer = resource.metadata.finalizers.iter().any(|name| name == FINALIZER);
    let needs_finalizer = pass.args.delete_topics && !is_unmanaged(resource);
    if has_finalizer != needs_finalizer {
        let mut finalizers = finalizers_without(resource, &[FINALIZER]);
        finalizers.extend(needs_finalizer.then(|| FINALIZER.to_owned()));
        pass.collection.patch_metadata(pass.api, resource, json!({ "finalizers": finalizers }))?;
    }
    if is_unmanaged(resource) {
        return Ok((Verdict::Unmanaged, json!({ "topicName": null, "topicId": null })));
    } else if resource.is_paused() {
        return Ok((Verdict::Paused, json!({})));
    }
    let declared = declaration(pass, resource)?;
    if let Some(manager) = other_manager {
        return Err(Reason::ResourceConflict.because(format!("Managed by {}/{manager}", pass.namespace)));
    }
    let name = declared.name.clone();
    let (id, warnings) = apply(pass, resource, declared).await?;
    Ok((Verdict::Ready { warnings }, json!({ "topicName": name, "topicId": id.to_string() })))
}

fn declaration(pass: &Pass<'_>, resource: &Resource) -> Result<DeclaredTopic, Problem> {
    let declared = match config_files::read(&[pass.collection.source(resource)?]).pop() {
        Some(ParsedTopic::Topic(declared)) => declared,
        Some(ParsedTopic::Invalid { reason, .. } | ParsedTopic::Skipped { description: reason, .. }) => {
            return Err(Reason::InvalidResource.because(reason));
        }
        None => return Err(Reason::InvalidResource.because("the resource declares no topic")),
    };
    let managed = topic_name(resource);
    if declared.name != managed {
        let message =
            format!("a topic cannot be renamed; set spec.topicName to {managed}, and create another KafkaTopic");
        return Err(Reason::NotSupported.because(message));
    } else if INTERNAL_TOPICS.contains(&managed.as_str()) {
        return Err(Reason::NotSupported.because(format!("the brokers manage {managed}; delete this resource")));
    }
    Ok(declared)
}

/// Creates or changes the topic. Returns its ID, and the warnings.
async fn apply(
    pass: &Pass<'_>,
    resource: &Resource,
    mut declared: DeclaredTopic,
) -> Result<(Uuid, Vec<String>), Problem> {
    let cluster = pass.cluster()?;
    let Some((id, existing)) = requests::existing(cluster, &declared).await? else {
        let id = requests::create(cluster, &declared, false).await?;
        pass.collection.log(&resource.metadata.name, &format!("created topic {}", declared.name));
        return Ok((id, Vec::new()));
    };
    let mut warnings: Vec<String> =
        config_files::kept_settings(&declared, &existing).iter().map(ToString::to_string).collect();
    if declared.replicas.take_if(|replicas| *replicas < existing.replicas).is_some() {
        warnings.push(format!(
            "kept the topic's {} replicas: raise spec.replicas, or lower the factor with `ottla topic alter`",
            existing.replicas
        ));
    }
    match config_files::plan(&declared, Some(&existing)) {
        Plan::Create | Plan::Unchanged => {}
        Plan::Reject(reason) => return Err(Reason::NotSupported.because(reason.replace("the file", "the resource"))),
        Plan::Change(changes) => {
            let changed = requests::change(cluster, &declared.name, &changes, false).await;
            changed.map_err(|failure| Reason::KafkaError.because(failure.to_string()))?;
            let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
            pass.collection.log(&resource.metadata.name, &format!("changed {}", changes.join(", ")));
        }
    }
    Ok((id, warnings))
}

/// Lets the deletion of a resource complete, after deleting its topic if that was asked for.
async fn finalize(pass: &Pass<'_>, resource: &mut Resource, is_manager: bool) -> Result<(), Problem> {
    let remaining = finalizers_without(resource, &[FINALIZER, STRIMZI_FINALIZER]);
    if remaining == resource.metadata.finalizers {
        return Ok(());
    }
    let has_finalizer = resource.metadata.finalizers.iter().any(|name| name == FINALIZER);
    if pass.args.delete_topics && has_finalizer && is_manager && !is_unmanaged(resource) && !resource.is_paused() {
        delete_topic(pass, resource).await?;
    }
    Ok(pass.collection.patch_metadata(pass.api, resource, json!({ "finalizers": remaining }))?)
}

async fn delete_topic(pass: &Pass<'_>, resource: &Resource) -> Result<(), Problem> {
    let (cluster, name) = (pass.cluster()?, topic_name(resource));
    // By ID, because a topic that was created anew under this name was never this resource's.
    let Some(id) = resource.status()["topicId"].as_str().and_then(|id| id.parse().ok()) else { return Ok(()) };
    match topics::delete_by_id(cluster, id).await {
        Ok(()) => pass.collection.log(&resource.metadata.name, &format!("deleted topic {name}")),
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_ID) => {}
        Err(error) => {
            let remedy = "to keep the topic, add the annotation strimzi.io/managed=false";
            return Err(Reason::KafkaError.because(format!("cannot delete {name}: {}; {remedy}", Failure::from(error))));
        }
    }
    Ok(())
}

fn finalizers_without(resource: &Resource, removed: &[&str]) -> Vec<String> {
    resource.metadata.finalizers.iter().filter(|name| !removed.contains(&name.as_str())).cloned().collect()
}
