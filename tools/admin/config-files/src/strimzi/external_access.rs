//! Converts the addresses of the listener outside Kubernetes.
//!
//! Strimzi discovers addresses at run time, while the chart needs them in its values. If one is missing, the listener is
//! configured but left disabled.

use super::field::Field;
use super::listeners::Listener;
use super::pod_template::copy_strings;
use super::pools::NodeCounts;
use super::values::{Values, list, literal, string};
use crate::yaml::Node;
use ordered::OrderBy;

/// The first node port for brokers that have none.
const FIRST_NODE_PORT: u16 = 30092;

/// The entries of `configuration.brokers`, in the order of their IDs.
struct Brokers<'a> {
    entries: Vec<Field<'a>>,
    count: usize,
    /// How many of the brokers take their addresses from `externalAccess.service`. The rest are in the broker pool.
    first_pool_count: usize,
}

/// Returns whether the listener is enabled.
pub(super) fn convert<'a>(
    listener: &Listener<'a>,
    kafka: &Field<'a>,
    counts: NodeCounts,
    has_own_certificate: bool,
    values: &mut Values,
) -> Result<bool, String> {
    let field = &listener.field;
    values.set("listeners.external.containerPort", literal(&listener.port));
    values.set("externalAccess.enabled", literal(&false));
    values.set("externalAccess.service.ports.external", literal(&listener.port));
    copy_strings(
        kafka.get("template.perPodService.metadata.annotations")?,
        "externalAccess.service.annotations",
        values,
    )?;
    if let Some(ranges) = field.get("configuration.loadBalancerSourceRanges")? {
        let ranges = ranges.items()?.into_iter().map(|range| range.text().map(string));
        values.set("externalAccess.service.loadBalancerSourceRanges", list(ranges.collect::<Result<_, _>>()?));
    }
    let brokers = Brokers::read(field, counts)?;
    let missing = match listener.kind {
        "nodeport" => convert_node_ports(listener, &brokers, has_own_certificate, values)?,
        "loadbalancer" => convert_load_balancers(&brokers, values)?,
        _ => Some("the chart has no Ingress or Route; set the type and the addresses under externalAccess.service"),
    };
    if let Some(reason) = missing {
        field.note(false, &format!("the listener is disabled: {reason}, and then externalAccess.enabled"));
    }
    let is_restricted = !field.items_at("networkPolicyPeers")?.is_empty();
    if is_restricted {
        let reason = "the listener is disabled, because the chart's NetworkPolicy would open it to all sources; write your \
                      own policy, and then set networkPolicy.enabled=false and externalAccess.enabled=true";
        field.required("networkPolicyPeers")?.omit(true, reason);
    }
    let is_enabled = missing.is_none() && !is_restricted;
    values.set("externalAccess.enabled", literal(&is_enabled));
    Ok(is_enabled)
}

/// Returns the reason why the listener cannot be enabled, if there is one.
fn convert_node_ports(
    listener: &Listener<'_>,
    brokers: &Brokers<'_>,
    has_own_certificate: bool,
    values: &mut Values,
) -> Result<Option<&'static str>, String> {
    values.set("externalAccess.service.type", string("NodePort"));
    let mut ports = brokers.fields("nodePort")?.iter().map(Field::number).collect::<Result<Vec<_>, _>>()?;
    if ports.len() < brokers.count {
        let reason =
            format!("the chart needs a fixed node port for each broker, so missing ones start at {FIRST_NODE_PORT}");
        listener.field.note(false, &reason);
        let unused: Vec<u16> = (FIRST_NODE_PORT..u16::MAX)
            .filter(|port| !ports.contains(port))
            .take(brokers.count - ports.len())
            .collect();
        ports.extend(unused);
    }
    brokers.set("nodePorts", ports.iter().map(|port| literal(port)).collect(), values);
    let hosts = brokers.fields("advertisedHost")?;
    let first = hosts.first().and_then(|host| crate::yaml::text_of(host.node));
    if let Some(domain) = first.filter(|_| hosts.iter().all(|host| crate::yaml::text_of(host.node) == first)) {
        hosts.iter().try_for_each(|host| host.text().map(drop))?;
        values.set("externalAccess.service.domain", string(domain));
    } else if listener.has_tls && !has_own_certificate {
        return Ok(Some("its certificate must name the host that clients use; set externalAccess.service.domain"));
    }
    Ok(None)
}

/// Returns the reason why the listener cannot be enabled, if there is one.
fn convert_load_balancers(brokers: &Brokers<'_>, values: &mut Values) -> Result<Option<&'static str>, String> {
    values.set("externalAccess.service.type", string("LoadBalancer"));
    let mut missing = Some("each broker needs a fixed address; set externalAccess.service.loadBalancerNames");
    for (from, to) in [("advertisedHost", "loadBalancerNames"), ("loadBalancerIP", "loadBalancerIPs")] {
        let addresses = brokers.fields(from)?;
        if addresses.len() >= brokers.count {
            let addresses = addresses.iter().map(|address| address.text().map(string));
            brokers.set(to, addresses.collect::<Result<_, _>>()?, values);
            missing = None;
        }
    }
    Ok(missing)
}

impl<'a> Brokers<'a> {
    fn read(listener: &Field<'a>, counts: NodeCounts) -> Result<Brokers<'a>, String> {
        let mut entries = Vec::new();
        for entry in listener.items_at("configuration.brokers")? {
            entries.push((entry.required("broker")?.number()?, entry));
        }
        entries.order_by_key(|(id, _)| *id);
        let (count, first_pool_count) = match counts.is_controller_only {
            true => (counts.brokers, counts.brokers),
            false => (counts.controllers + counts.brokers, counts.controllers),
        };
        Ok(Brokers { entries: entries.into_iter().map(|(_, entry)| entry).collect(), count, first_pool_count })
    }

    /// Returns the field `key` of the entries that have it, for no more brokers than there are.
    fn fields(&self, key: &str) -> Result<Vec<Field<'a>>, String> {
        self.entries.iter().filter_map(|entry| entry.get(key).transpose()).take(self.count).collect()
    }

    /// Sets a list that has an item for each broker.
    fn set(&self, key: &str, mut items: Vec<Node>, values: &mut Values) {
        let broker_pool = items.split_off(self.first_pool_count);
        values.set_entry("externalAccess.service", key, list(items));
        if !broker_pool.is_empty() {
            values.set_entry("externalAccess.broker.service", key, list(broker_pool));
        }
    }
}
