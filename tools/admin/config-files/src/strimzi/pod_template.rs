//! Converts the templates for pods and other Kubernetes objects, and the settings for probes, racks and metrics.

use super::field::Field;
use super::pools::Pool;
use super::values::{Values, list, literal, map, string};
use crate::yaml::{Node, Value};

/// The fields of a pool's template that are copied unchanged, and their names in the chart.
const POOL_FIELDS: [(&str, &str); 11] = [
    ("pod.securityContext", "podSecurityContext"),
    ("pod.terminationGracePeriodSeconds", "terminationGracePeriodSeconds"),
    ("pod.tolerations", "tolerations"),
    ("pod.priorityClassName", "priorityClassName"),
    ("pod.schedulerName", "schedulerName"),
    ("pod.hostAliases", "hostAliases"),
    ("pod.dnsPolicy", "dnsPolicy"),
    ("pod.dnsConfig", "dnsConfig"),
    ("pod.volumes", "extraVolumes"),
    ("kafkaContainer.securityContext", "containerSecurityContext"),
    ("kafkaContainer.volumeMounts", "extraVolumeMounts"),
];
const POOL_STRING_MAPS: [(&str, &str); 4] = [
    ("pod.metadata.labels", "podLabels"),
    ("pod.metadata.annotations", "podAnnotations"),
    ("persistentVolumeClaim.metadata.labels", "persistence.labels"),
    ("persistentVolumeClaim.metadata.annotations", "persistence.annotations"),
];
const CLUSTER_STRING_MAPS: [(&str, &str); 3] = [
    ("template.bootstrapService.metadata.annotations", "service.annotations"),
    ("template.brokersService.metadata.annotations", "service.headless.annotations"),
    ("template.serviceAccount.metadata.annotations", "serviceAccount.annotations"),
];
const PROBE_KEYS: [&str; 5] =
    ["initialDelaySeconds", "periodSeconds", "timeoutSeconds", "failureThreshold", "successThreshold"];
const STRIMZI_PREFIX: &str = "strimzi.io/";
/// Replaces Strimzi's prefix in the labels that scheduling rules select on. With Strimzi's own labels, the new pods would
/// join the Services of the running cluster.
const LABEL_PREFIX: &str = "ottla/";

/// Converts the template of one pool.
pub(super) fn convert<'a>(
    cluster_name: &str,
    pool: &Pool<'a>,
    kafka: &Field<'a>,
    values: &mut Values,
) -> Result<(), String> {
    // Each section of the pool's template replaces that whole section of the cluster's.
    let get = |path: &str| {
        let section = format!("template.{}", path.split('.').next().unwrap_or_default());
        let owner = if pool.spec.get(&section)?.is_some() { &pool.spec } else { kafka };
        owner.get(&format!("template.{path}"))
    };
    for (from, to) in POOL_FIELDS {
        get(from)?.inspect(|field| values.set(to, field.take().clone()));
    }
    for (from, to) in POOL_STRING_MAPS {
        copy_strings(get(from)?, to, values)?;
    }
    if let Some(secrets) = get("pod.imagePullSecrets")? {
        let names = secrets.items()?.into_iter().map(|secret| secret.required("name")?.text().map(string));
        values.set("image.pullSecrets", list(names.collect::<Result<_, _>>()?));
    }
    let mut variables = Vec::new();
    for variable in get("kafkaContainer.env")?.map_or(Ok(Vec::new()), |variables| variables.items())? {
        let name = variable.required("name")?.text()?;
        match ["KAFKA_", "STRIMZI_", "JAVA_"].iter().any(|prefix| name.starts_with(prefix)) {
            true => variable.omit(false, &format!("{name} is meant for Strimzi's image or the JVM")),
            false => variables.push(variable.take().clone()),
        }
    }
    if !variables.is_empty() {
        values.set("extraEnvVars", list(variables));
    }
    let labels = [
        ("cluster", cluster_name.to_owned()),
        ("name", format!("{cluster_name}-kafka")),
        ("kind", "Kafka".to_owned()),
        ("component-type", "kafka".to_owned()),
        ("pool-name", pool.name.to_owned()),
        ("controller-name", format!("{cluster_name}-{}", pool.name)),
        ("broker-role", pool.is_broker.to_string()),
        ("controller-role", pool.is_controller.to_string()),
    ];
    for key in ["affinity", "topologySpreadConstraints"] {
        let Some(field) = get(&format!("pod.{key}"))? else { continue };
        let mut rules = field.take().clone();
        rename_labels(&mut rules, &mut |label| {
            let name = label.strip_prefix(STRIMZI_PREFIX);
            if let Some((name, value)) = labels.iter().find(|(known, _)| Some(*known) == name) {
                *label = format!("{LABEL_PREFIX}{name}");
                values.set_entry("podLabels", label, string(value));
            } else if name.is_some() {
                field.note(false, &format!("it selects on {label}, which the new pods do not have"));
            }
        });
        values.set(key, rules);
    }
    convert_rack(cluster_name, kafka, values)
}

/// Calls `rename` with every key and string in `node`.
fn rename_labels(node: &mut Node, rename: &mut dyn FnMut(&mut String)) {
    match &mut node.value {
        Value::Null => {}
        Value::Text(text) => rename(text),
        Value::List(items) => items.iter_mut().for_each(|item| rename_labels(item, rename)),
        Value::Map(entries) => {
            for (key, value) in entries {
                rename(key);
                rename_labels(value, rename);
            }
        }
    }
}

/// Spreads the pods over the racks, unless the template has its own constraints.
fn convert_rack(cluster_name: &str, kafka: &Field<'_>, values: &mut Values) -> Result<(), String> {
    let Some(rack) = kafka.get("rack")? else { return Ok(()) };
    if let Some(key) = rack.text_at("topologyKey")?.filter(|_| values.get("topologySpreadConstraints").is_none()) {
        let label = format!("{LABEL_PREFIX}cluster");
        values.set_entry("podLabels", &label, string(cluster_name));
        let constraint = map(vec![
            ("maxSkew", literal(&1)),
            ("topologyKey", string(key)),
            ("whenUnsatisfiable", string("ScheduleAnyway")),
            ("labelSelector", map(vec![("matchLabels", map(vec![(&label, string(cluster_name))]))])),
        ]);
        values.set("topologySpreadConstraints", list(vec![constraint]));
    }
    Ok(())
}

/// Converts the settings that apply to all pools.
pub(super) fn convert_cluster_wide(resource: &Field<'_>, values: &mut Values) -> Result<(), String> {
    let kafka = resource.required("spec")?.required("kafka")?;
    for (name, label) in resource.get("metadata.labels")?.map_or(Ok(Vec::new()), |labels| labels.entries())? {
        // The chart sets the standard labels itself.
        if ![STRIMZI_PREFIX, "app.kubernetes.io/", "helm.sh/"].iter().any(|prefix| name.starts_with(prefix)) {
            values.set_entry("commonLabels", name, string(label.text()?));
        }
    }
    if let Some(key) = kafka.text_at("rack.topologyKey")? {
        kafka.text_at("rack.type")?;
        values.set("rack.enabled", literal(&true));
        values.set("rack.topologyKey", string(key));
    }
    for (from, to) in CLUSTER_STRING_MAPS {
        copy_strings(kafka.get(from)?, to, values)?;
    }
    for path in
        ["livenessProbe", "readinessProbe"].iter().flat_map(|probe| PROBE_KEYS.map(|key| format!("{probe}.{key}")))
    {
        if let Some(field) = kafka.get(&path)? {
            values.set(&path, literal(&field.number()?));
        }
    }
    if let Some(field) = kafka.get("template.podDisruptionBudget.maxUnavailable")? {
        values.set("pdb.maxUnavailable", literal(&field.number()?));
    }
    for metrics in [kafka.get("metricsConfig")?, resource.get("spec.kafkaExporter")?].into_iter().flatten() {
        let reason = "every broker serves /metrics, including consumer lag, without rules or filters; the values enable a \
                      ServiceMonitor for it, which requires the Prometheus operator";
        metrics.omit(false, reason);
        values.set("metrics.serviceMonitor.enabled", literal(&true));
    }
    Ok(())
}

/// Copies a map of labels or annotations.
pub(super) fn copy_strings(from: Option<Field<'_>>, to: &str, values: &mut Values) -> Result<(), String> {
    for (key, value) in from.map_or(Ok(Vec::new()), |from| from.entries())? {
        values.set_entry(to, key, string(value.text()?));
    }
    Ok(())
}
