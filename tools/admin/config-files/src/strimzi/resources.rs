//! Finds the `Kafka` resource and its node pools among the objects of the input.

use std::collections::{BTreeMap, BTreeSet};

use super::field::{Field, Report};
use crate::kubernetes::{Resource, object_name};
use crate::yaml::{LineError, Node, Value, expanded_node_count, get, scalar};

const KAFKA: Resource = Resource {
    kind: "Kafka",
    versions: &["v1", "v1beta2"],
    sections: &[("at the top level of the object", &["spec"]), ("under spec", &["kafka"])],
};
const NODE_POOL: Resource = Resource {
    kind: "KafkaNodePool",
    versions: &["v1", "v1beta2"],
    sections: &[("at the top level of the object", &["spec"]), ("under spec", &["storage"])],
};
const CLUSTER_LABEL: &str = "strimzi.io/cluster";
/// The most node pools in one cluster, and the most values in one resource. Every pool inherits the cluster's template, so
/// the work grows with their product.
const POOLS_MAX: usize = 32;
const VALUES_MAX: usize = 10_000;

/// The resources that describe one cluster.
pub(super) struct Cluster<'a> {
    pub(super) name: &'a str,
    pub(super) kafka: Field<'a>,
    pub(super) pools: Vec<Field<'a>>,
}

#[derive(Default)]
struct Objects<'a> {
    kafkas: Vec<Field<'a>>,
    pools: Vec<Field<'a>>,
    /// The number of objects of each other kind.
    others: BTreeMap<&'a str, usize>,
}

pub(super) fn locate(file: &str, error: &LineError) -> String {
    format!("{file}:{}: {}", error.line, error.reason)
}

/// Returns the selected cluster, and reports all other objects.
pub(super) fn select<'a>(
    files: &'a [(&'a str, Vec<Node>)],
    selected: Option<&str>,
    report: &'a Report,
) -> Result<Cluster<'a>, String> {
    let mut objects = Objects::default();
    for (file, documents) in files {
        objects.add(documents, 0, file, report).map_err(|error| locate(file, &error))?;
    }
    for (kind, count) in &objects.others {
        let (is_security, reason) = match *kind {
            "KafkaTopic" => {
                (false, "apply the same file to the new cluster with the reconciler, or `ottla topic apply -f`")
            }
            "KafkaUser" => {
                (true, "apply the same file to the new cluster with the reconciler, or `ottla user apply -f`")
            }
            "KafkaConnect" => (false, "not converted; the chart's kafkaConnect values run workers from your own image"),
            _ => (*kind == "NetworkPolicy", "only Kafka and KafkaNodePool resources are converted"),
        };
        report.add(is_security, format!("{kind} ({count})"), reason);
    }
    let kafka = select_kafka(objects.kafkas, selected)?;
    let name = kafka.required("metadata")?.required("name")?.text()?;
    let (mut pools, mut names) = (Vec::new(), BTreeSet::new());
    for pool in objects.pools {
        let labels = pool.required("metadata")?.get("labels")?;
        let Some(owner) = labels.and_then(|labels| scalar(labels.node, CLUSTER_LABEL)) else {
            return Err(pool.error(&format!("metadata.labels has no {CLUSTER_LABEL}; set it to the cluster's name")));
        };
        let is_elsewhere = namespace(&pool).zip(namespace(&kafka)).is_some_and(|(own, other)| own != other);
        if owner != name || is_elsewhere {
            pool.note(false, &format!("it belongs to another cluster, {owner}"));
        } else if !names.insert(object_name(pool.node)) {
            return Err(pool.error("the input has this pool twice; remove one"));
        } else if pools.len() == POOLS_MAX {
            return Err(pool.error(&format!("the cluster has more than {POOLS_MAX} node pools")));
        } else {
            pools.push(pool);
        }
    }
    if let Some(resource) =
        pools.iter().chain([&kafka]).find(|resource| expanded_node_count(resource.node) > VALUES_MAX)
    {
        return Err(resource.error(&format!("the resource has more than {VALUES_MAX} values")));
    }
    Ok(Cluster { name, kafka, pools })
}

fn select_kafka<'a>(kafkas: Vec<Field<'a>>, selected: Option<&str>) -> Result<Field<'a>, String> {
    let names: Vec<String> = kafkas.iter().map(qualified_name).collect();
    let (mut matching, others): (Vec<_>, Vec<_>) = kafkas.into_iter().partition(|kafka| {
        selected.is_none_or(|selected| selected == object_name(kafka.node) || selected == qualified_name(kafka))
    });
    others.iter().for_each(|other| other.note(false, "it is another cluster; convert it separately with --name"));
    match (matching.pop(), matching.is_empty(), names.join(", ")) {
        (Some(kafka), true, _) => Ok(kafka),
        (Some(_), false, names) => {
            Err(format!("the input has several Kafka resources ({names}); select one with --name"))
        }
        (None, _, names) if names.is_empty() => {
            Err("the input has no Kafka resource; export it with `kubectl get kafka,kafkanodepool -o yaml`".to_owned())
        }
        (None, _, names) => Err(format!("--name matches none of the Kafka resources in the input ({names})")),
    }
}

fn namespace<'a>(resource: &Field<'a>) -> Option<&'a str> {
    scalar(get(resource.node, "metadata")?, "namespace")
}

fn qualified_name(resource: &Field<'_>) -> String {
    let name = object_name(resource.node);
    namespace(resource).map_or(name.to_owned(), |namespace| format!("{namespace}/{name}"))
}

impl<'a> Objects<'a> {
    /// Adds objects and lists of objects. `depth` is the number of enclosing lists.
    fn add(&mut self, nodes: &'a [Node], depth: usize, file: &'a str, report: &'a Report) -> Result<(), LineError> {
        for node in nodes.iter().filter(|node| node.value != Value::Null) {
            if let Value::List(items) = &node.value {
                self.add(items, depth, file, report)?;
            } else if let Some(items) = KAFKA.items(node, depth)? {
                self.add(items, depth + 1, file, report)?;
            } else if KAFKA.matches(node)? {
                self.kafkas.push(Field::resource(node, file, report));
            } else if NODE_POOL.matches(node)? {
                self.pools.push(Field::resource(node, file, report));
            } else {
                let no_kind = || LineError::new(node.line, "expected a Kubernetes object, with a kind".to_owned());
                *self.others.entry(scalar(node, "kind").ok_or_else(no_kind)?).or_default() += 1;
            }
        }
        Ok(())
    }
}
