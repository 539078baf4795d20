//! `/api/connectors`: views and controls Kafka Connect connectors.
//!
//! Requests go only to the URLs in `ottla.connect.urls`, and only for users who may describe or alter this cluster.

use std::sync::Arc;
use std::time::Duration;

use http_client::{HttpLimits, HttpRequest, HttpUrl, http_request_within, percent_encoded};
use security::ClientTls;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::ApiError;
use super::kafka_client::ConsoleSession;
use crate::config::ConnectClusters;
use crate::panics::{self, Panicked};

/// The limits for a request to Kafka Connect. The size limit is generous because a response includes the stack traces
/// of all failed tasks.
const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(5), response_max_bytes: 16 << 20 };
/// Limits concurrent requests, because each blocks a thread.
static PERMITS: Semaphore = Semaphore::const_new(4);

/// `GET /api/connectors`
pub(super) async fn list(session: &ConsoleSession) -> Result<Value, ApiError> {
    session.require(Operation::Describe, Resource::CLUSTER)?;
    let clusters = session.broker().config().connect_clusters();
    let start_request = |index| {
        let task = send(Arc::clone(&clusters), index, "GET", "/connectors?expand=status".to_owned());
        (index, panics::spawn(task))
    };
    let tasks: Vec<_> = (0..clusters.urls.len()).map(start_request).collect();
    let mut rows = Vec::new();
    for (index, task) in tasks {
        let response = task.await.ok().and_then(Result::ok);
        let found = response.unwrap_or_else(|| Err(unavailable(Panicked::MESSAGE.to_owned()))).and_then(connectors);
        let (connectors, problem) = match found {
            Ok(connectors) => (connectors, None),
            Err(problem) => (Vec::new(), Some(problem.message)),
        };
        rows.push(json!({ "url": clusters.urls[index].text, "problem": problem, "connectors": connectors }));
    }
    Ok(json!({ "clusters": rows }))
}

/// Extracts the status of each connector and its tasks from Connect's response.
fn connectors(response: Value) -> Result<Vec<Value>, ApiError> {
    let unexpected =
        || unavailable("unexpected response; check that the URL points to Kafka Connect 2.3 or later".to_owned());
    let Value::Object(all) = response else { return Err(unexpected()) };
    let status =
        |connector: &Value| connector.get("status").filter(|status| status.is_object()).cloned().ok_or_else(unexpected);
    all.values().map(status).collect()
}

/// `POST /api/connectors/CLUSTER/NAME/restart`, `pause` or `resume`, and `tasks/ID/restart`
pub(super) async fn apply_action(
    session: &ConsoleSession,
    cluster: &str,
    name: &str,
    action: &[&str],
) -> Result<Value, ApiError> {
    let (method, suffix) = match action {
        ["restart"] => ("POST", "restart?includeTasks=true".to_owned()),
        ["pause" | "resume"] => ("PUT", action[0].to_owned()),
        ["tasks", id, "restart"] if id.parse::<u32>().is_ok() => ("POST", format!("tasks/{id}/restart")),
        _ => {
            return Err(ApiError::new(
                404,
                "NOT_FOUND",
                "unknown connector action; use restart, pause, resume or tasks/ID/restart",
            ));
        }
    };
    session.require(Operation::Alter, Resource::CLUSTER)?;
    let clusters = session.broker().config().connect_clusters();
    let index = cluster.parse().ok().filter(|index| *index < clusters.urls.len());
    let index = index.ok_or_else(|| {
        ApiError::new(404, "NOT_FOUND", "ottla.connect.urls has no Kafka Connect cluster at this index")
    })?;
    send(clusters, index, method, format!("/connectors/{}/{suffix}", percent_encoded(name))).await?;
    Ok(json!({ "name": name }))
}

/// Sends a request to the Connect cluster at index `cluster` of `clusters.urls`, and returns the response's JSON body.
/// Returns `Value::Null` for a successful response without one.
async fn send(
    clusters: Arc<ConnectClusters>,
    cluster: usize,
    method: &'static str,
    target: String,
) -> Result<Value, ApiError> {
    let permit = PERMITS.acquire().await;
    let task = panics::spawn_blocking(move || {
        let _permit = permit;
        let cluster: &HttpUrl = &clusters.urls[cluster];
        let tls = if cluster.is_tls { Some(clusters.tls()?) } else { None };
        let target = cluster.join_path(&target);
        // Some servers require `Content-Length: 0` on a request without a body.
        let body = (method != "GET").then_some(("application/json", ""));
        let request = HttpRequest { method, target: &target, authorization: clusters.authorization.as_ref(), body };
        http_request_within(cluster, tls.as_ref().map(ClientTls::for_http), request, LIMITS)
            .map_err(|error| error.to_string())
    });
    // Apply an outer timeout too, because DNS resolution can take longer than the request timeout.
    let result = timeout(2 * LIMITS.timeout, task)
        .await
        .map_err(|_| unavailable("the request to Kafka Connect timed out".to_owned()))?;
    let response = result.unwrap_or_else(|| Err("the broker is shutting down".to_owned())).map_err(unavailable)?;
    let json: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    match response.status {
        200..=299 => Ok(json),
        status => {
            let reason =
                json["message"].as_str().map_or_else(|| format!("Kafka Connect returned HTTP {status}"), str::to_owned);
            // Pass on 404 and 409. Other errors, such as wrong credentials for Connect, are not the console user's
            // fault, so they become 502.
            Err(ApiError::new(if [404, 409].contains(&status) { status } else { 502 }, "CONNECT_REFUSES", reason))
        }
    }
}

fn unavailable(reason: String) -> ApiError {
    ApiError::new(502, "CONNECT_NOT_AVAILABLE", reason)
}
