//! Maps Strimzi's node pools onto the chart's two: the controllers, which may be brokers too, and the other brokers.

use super::field::Field;
use super::resources::Cluster;
use super::values::{Values, literal, to_yaml};
use super::{pod_template, storage};
use crate::kubernetes::object_name;
use crate::yaml::{Value, scalar, text_of};
use ordered::OrderBy;

/// The most nodes in one pool of the chart.
const REPLICAS_MAX: usize = 1000;
/// The values that pools with the same role may differ in without losing them. Other values, such as an affinity for one
/// zone, would be wrong for the merged pool.
const SIZE_VALUES: [&str; 3] = ["resources", "persistence", "persistentVolumeClaimRetentionPolicy"];

/// The sizes of the chart's pools.
#[derive(Clone, Copy)]
pub(super) struct NodeCounts {
    pub(super) controllers: usize,
    pub(super) is_controller_only: bool,
    pub(super) brokers: usize,
}

/// A `KafkaNodePool`, or the nodes of a `Kafka` resource without pools.
pub(super) struct Pool<'a> {
    pub(super) name: &'a str,
    pub(super) spec: Field<'a>,
    pub(super) is_controller: bool,
    pub(super) is_broker: bool,
    replicas: usize,
}

pub(super) fn convert<'a>(cluster: &Cluster<'a>, kafka: &Field<'a>, values: &mut Values) -> Result<NodeCounts, String> {
    let mut pools = read_pools(cluster, kafka)?;
    let has_zookeeper = cluster.kafka.get("spec.zookeeper")?.is_some();
    for (is_present, role) in [
        (pools.iter().any(|pool| pool.is_broker), "broker"),
        (pools.iter().any(|pool| pool.is_controller) || has_zookeeper, "controller"),
    ] {
        if !is_present {
            let remedy = "add all of its KafkaNodePool resources, whose label strimzi.io/cluster must be its name";
            return Err(cluster.kafka.error(&format!("the cluster has no node with the role {role}; {remedy}")));
        }
    }
    // The largest pool of each kind supplies the settings.
    pools.order_by_key(|pool| (!pool.is_broker, std::cmp::Reverse(pool.replicas)));
    let has_controllers = pools.iter().any(|pool| pool.is_controller);
    let (controllers, brokers): (Vec<_>, Vec<_>) =
        pools.iter().partition(|pool| pool.is_controller || !has_controllers);
    let count = |pools: &[&Pool<'_>]| pools.iter().map(|pool| pool.replicas).sum::<usize>();
    let counts = NodeCounts {
        controllers: count(&controllers) | 1,
        is_controller_only: !controllers[0].is_broker,
        brokers: count(&brokers),
    };
    if counts.controllers.max(counts.brokers) > REPLICAS_MAX {
        return Err(cluster.kafka.error(&format!("the cluster has more than {REPLICAS_MAX} nodes with one role")));
    }
    if counts.controllers != count(&controllers) {
        let reason = format!("the chart needs an odd number of controllers, so it gets {}", counts.controllers);
        controllers[0].spec.required("replicas")?.note(false, &reason);
    }
    for pool in controllers.iter().filter(|pool| !pool.is_broker && !counts.is_controller_only) {
        pool.spec.required("roles")?.note(false, "these nodes become brokers too, like the other controllers");
    }
    let (controller_prefix, count_key) =
        if brokers.is_empty() { ("", "replicaCount") } else { ("controller", "controller.replicaCount") };
    values.set(count_key, literal(&counts.controllers));
    if !brokers.is_empty() {
        values.set("controller.controllerOnly", literal(&counts.is_controller_only));
        values.set("broker.replicaCount", literal(&counts.brokers));
    }
    for (prefix, pools) in [(controller_prefix, controllers), ("broker", brokers)] {
        for (key, node) in merge(cluster.name, kafka, &pools)?.0 {
            // The chart has one list of pull secrets for all pods.
            values.set_entry(if key == "image" { "" } else { prefix }, &key, node);
        }
    }
    Ok(counts)
}

fn read_pools<'a>(cluster: &Cluster<'a>, kafka: &Field<'a>) -> Result<Vec<Pool<'a>>, String> {
    let mut pools = Vec::new();
    if cluster.pools.is_empty()
        && let Some(replicas) = kafka.get("replicas")?
    {
        let replicas = replicas.number()?.into();
        pools.push(Pool { name: "kafka", spec: kafka.clone(), is_controller: true, is_broker: true, replicas });
    }
    for resource in &cluster.pools {
        let spec = resource.required("spec")?;
        let roles = spec.required("roles")?.items()?;
        let roles: Vec<&str> =
            roles.iter().map(|role| role.one_of(&["controller", "broker"])).collect::<Result<_, _>>()?;
        if roles.is_empty() {
            return Err(spec.error("roles is empty; list controller, broker or both"));
        }
        let (name, replicas) = (object_name(resource.node), spec.required("replicas")?.number()?.into());
        pools.push(Pool {
            name,
            spec,
            is_controller: roles.contains(&"controller"),
            is_broker: roles.contains(&"broker"),
            replicas,
        });
    }
    pools.iter().filter(|pool| pool.replicas == 0).for_each(|pool| pool.spec.omit(false, "the pool has no nodes"));
    pools.retain(|pool| pool.replicas > 0);
    Ok(pools)
}

/// Returns the values that `pools` have in common, and the sizes of the first.
fn merge<'a>(cluster_name: &str, kafka: &Field<'a>, pools: &[&Pool<'a>]) -> Result<Values, String> {
    let mut all = Vec::new();
    for pool in pools {
        let mut values = Values::default();
        convert_resources(&pool.spec, kafka, &mut values)?;
        storage::convert(&pool.spec.required("storage")?, &mut values)?;
        pod_template::convert(cluster_name, pool, kafka, &mut values)?;
        all.push(values);
    }
    let Some(first) = all.first() else { return Ok(Values::default()) };
    let is_common = |key: &str| all.iter().all(|values| values.get(key).map(to_yaml) == first.get(key).map(to_yaml));
    for (pool, values) in pools.iter().zip(&all) {
        for (key, _) in values.0.iter().filter(|(key, _)| !is_common(key)) {
            let outcome = match SIZE_VALUES.contains(&key.as_str()) {
                true if pool.name == pools[0].name => continue,
                true => format!("that of pool {} applies", pools[0].name),
                false => "what differs is left out".to_owned(),
            };
            let reason = format!("the chart merges pools with the same role, and they differ in {key}: {outcome}");
            pool.spec.note(key.ends_with("SecurityContext"), &reason);
        }
    }
    let mut merged = first.clone();
    merged.0.retain(|(key, _)| SIZE_VALUES.contains(&key.as_str()) || is_common(key));
    // Keep the labels that all pools have, because the remaining scheduling rules may select on them.
    if let Some(Value::Map(labels)) = first.get("podLabels").map(|labels| &labels.value) {
        for (name, label) in labels {
            let has_label =
                |values: &Values| values.get("podLabels").and_then(|own| scalar(own, name)) == text_of(label);
            if all.iter().all(has_label) {
                merged.set_entry("podLabels", name, label.clone());
            }
        }
    }
    Ok(merged)
}

/// Helm merges the result with the chart's defaults. Requests and limits are therefore completed, so that no request
/// ends up above a limit.
fn convert_resources<'a>(spec: &Field<'a>, kafka: &Field<'a>, values: &mut Values) -> Result<(), String> {
    let mut has_memory = false;
    if let Some(resources) = spec.get("resources")?.or(kafka.get("resources")?) {
        // Kubernetes defaults each request to its limit.
        for (from, to) in [("limits", "requests"), ("requests", "requests"), ("limits", "limits")] {
            for (name, amount) in resources.get(from)?.map_or(Ok(Vec::new()), |amounts| amounts.entries())? {
                amount.text()?;
                values.set_entry(&format!("resources.{to}"), name, amount.node.clone());
                has_memory |= name == "memory";
            }
        }
        if let (Some(request), None) = (resources.get("requests.memory")?, resources.get("limits.memory")?) {
            request.note(false, "it becomes the limit too, because the broker sizes its buffers from the limit");
            values.set("resources.limits.memory", request.node.clone());
        }
    }
    if !has_memory {
        spec.note(
            false,
            "resources has no memory limit, so the chart's small default applies; set resources.limits.memory",
        );
    }
    Ok(())
}
