//! The routes by which a test controls the cluster. `docs/testing.md` describes them.

use std::str::FromStr;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::DevError;
use crate::faults::{RequestFilter, RuleSpec};
use crate::lock;
use crate::request_log::RequestLog;

pub(crate) async fn call(
    cluster: &Cluster,
    method: &str,
    path: &str,
    query: &str,
    body: &[u8],
) -> Result<Value, DevError> {
    let (proxy, segments) = (&cluster.proxy, path.split('/').filter(|segment| !segment.is_empty()).collect::<Vec<_>>());
    match (method, &segments[..]) {
        ("GET", ["requests"]) => {
            let filter = parse_filter(query)?;
            filter.node.map(|id| cluster.node(id)).transpose()?;
            Ok(lock(&proxy.requests).list(&filter))
        }
        _ if !query.is_empty() => Err(DevError::invalid("only GET /requests takes a query")),
        ("DELETE", ["requests"]) => {
            *lock(&proxy.requests) = RequestLog::default();
            Ok(json!({}))
        }
        ("GET", []) => Ok(cluster.describe()),
        ("GET", ["faults"]) => Ok(json!(lock(&proxy.rules).all())),
        ("POST", ["faults"]) => {
            let spec: RuleSpec = parse_body(body)?;
            spec.filter.node.map(|id| cluster.node(id)).transpose()?;
            Ok(json!(lock(&proxy.rules).add(spec)?))
        }
        ("DELETE", ["faults"]) => Ok(json!({ "removed": proxy.remove_rules(None)? })),
        ("DELETE", ["faults", id]) => Ok(json!({ "removed": proxy.remove_rules(Some(number(id)?))? })),
        ("POST", ["nodes", id, action @ ("start" | "stop" | "kill")]) => {
            let node = cluster.node(number(id)?)?;
            match *action {
                "start" => cluster.start_node(node).await?,
                "stop" => node.stop().await,
                _ => node.kill().await,
            }
            Ok(node.describe())
        }
        ("POST", ["leader"]) => cluster.move_leader(parse_body(body)?).await,
        ("POST", ["coordinator"]) => cluster.move_coordinator(parse_body(body)?).await,
        ("POST", ["topics", topic, task @ ("compact" | "retention")]) => cluster.clean_topic(task, topic).await,
        _ => Err(DevError::not_found(format!("there is no route {method} {path}; see docs/testing.md"))),
    }
}

fn parse_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, DevError> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    serde_json::from_slice(body).map_err(|error| DevError::invalid(format!("invalid JSON body: {error}")))
}

fn parse_filter(query: &str) -> Result<RequestFilter, DevError> {
    let mut filter = RequestFilter::default();
    for (name, value) in url::form_urlencoded::parse(query.as_bytes()).into_owned() {
        match name.as_str() {
            "api" => filter.api = Some(value),
            "topic" => filter.topic = Some(value),
            "group" => filter.group = Some(value),
            "client_id" => filter.client_id = Some(value),
            "node" => filter.node = Some(number(&value)?),
            _ => {
                return Err(DevError::invalid(format!(
                    "unknown filter {name}; use api, topic, group, client_id or node"
                )));
            }
        }
    }
    filter.check()?;
    Ok(filter)
}

fn number<T: FromStr>(text: &str) -> Result<T, DevError> {
    text.parse().map_err(|_| DevError::invalid(format!("{text} is not an ID")))
}
