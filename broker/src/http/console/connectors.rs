//! `/api/connectors`: views and controls Kafka Connect connectors.
//!
//! Requests go only to the URLs in `ottla.connect.urls`, and only for users who may describe or alter this cluster.

use std::sync::Arc;
use std::time::Duration;

use security::{ClientTls, HttpLimits, HttpRequest, HttpUrl, http_request_within, percent_encoded};
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Problem;
use super::asker::Asker;
use crate::config::ConnectClusters;
use crate::panics::{self, Panicked};

/// The size limit is generous because a response includes the stack traces of all failed tasks.
const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(5), response_max_bytes: 16 << 20 };
/// Limits concurrent requests, because each blocks a thread.
static TURNS: Semaphore = Semaphore::const_new(4);

/// `GET /api/connectors`
pub(super) async fn list(asker: &Asker) -> Result<Value, Problem> {
    asker.demand(Operation::Describe, Resource::CLUSTER)?;
    let clusters = asker.broker().config().connect_clusters();
    let one = |place| {
        let asking = send(Arc::clone(&clusters), place, "GET", "/connectors?expand=status".to_owned());
        (place, panics::spawn(asking))
    };
    let asked: Vec<_> = (0..clusters.places.len()).map(one).collect();
    let mut told = Vec::new();
    for (place, asking) in asked {
        let answer = asking.await.ok().and_then(Result::ok);
        let found = answer.unwrap_or_else(|| Err(unreachable(Panicked::MESSAGE.to_owned()))).and_then(connectors);
        let (connectors, problem) = match found {
            Ok(connectors) => (connectors, None),
            Err(problem) => (Vec::new(), Some(problem.message)),
        };
        told.push(json!({ "url": clusters.places[place].text, "problem": problem, "connectors": connectors }));
    }
    Ok(json!({ "clusters": told }))
}

/// Extracts the status of each connector and its tasks from Connect's response.
fn connectors(answer: Value) -> Result<Vec<Value>, Problem> {
    let strange =
        || unreachable("unexpected response; check that the URL points to Kafka Connect 2.3 or later".to_owned());
    let Value::Object(all) = answer else { return Err(strange()) };
    let status = |one: &Value| one.get("status").filter(|status| status.is_object()).cloned().ok_or_else(strange);
    all.values().map(status).collect()
}

/// `POST /api/connectors/CLUSTER/NAME/restart`, `pause` or `resume`, and `tasks/ID/restart`
pub(super) async fn change(asker: &Asker, cluster: &str, name: &str, what: &[&str]) -> Result<Value, Problem> {
    let (method, end) = match what {
        ["restart"] => ("POST", "restart?includeTasks=true".to_owned()),
        ["pause" | "resume"] => ("PUT", what[0].to_owned()),
        ["tasks", id, "restart"] if id.parse::<u32>().is_ok() => ("POST", format!("tasks/{id}/restart")),
        _ => {
            return Err(Problem::new(
                404,
                "NOT_FOUND",
                "unknown connector action; use restart, pause, resume or tasks/ID/restart",
            ));
        }
    };
    asker.demand(Operation::Alter, Resource::CLUSTER)?;
    let clusters = asker.broker().config().connect_clusters();
    let place = cluster.parse().ok().filter(|place| *place < clusters.places.len());
    let place = place.ok_or_else(|| {
        Problem::new(404, "NOT_FOUND", "ottla.connect.urls has no Kafka Connect cluster at this index")
    })?;
    send(clusters, place, method, format!("/connectors/{}/{end}", percent_encoded(name))).await?;
    Ok(json!({ "name": name }))
}

/// Sends a request to the Connect cluster at index `place`. Returns null for a successful response without a JSON
/// body.
async fn send(
    clusters: Arc<ConnectClusters>,
    place: usize,
    method: &'static str,
    target: String,
) -> Result<Value, Problem> {
    let turn = TURNS.acquire().await;
    let asking = panics::spawn_blocking(move || {
        let _turn = turn;
        let place: &HttpUrl = &clusters.places[place];
        let tls = if place.is_tls { Some(clusters.tls()?) } else { None };
        let target = place.join_path(&target);
        // Some servers require `Content-Length: 0` on a request without a body.
        let body = (method != "GET").then_some(("application/json", ""));
        let request = HttpRequest { method, target: &target, authorization: clusters.authorization.as_ref(), body };
        http_request_within(place, tls.as_ref().map(ClientTls::config), request, LIMITS)
    });
    // DNS resolution can take longer than the request timeout.
    let asked = timeout(2 * LIMITS.timeout, asking)
        .await
        .map_err(|_| unreachable("the request to Kafka Connect timed out".to_owned()))?;
    let answer = asked.unwrap_or_else(|| Err("the broker is shutting down".to_owned())).map_err(unreachable)?;
    let said: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    match answer.status {
        200..=299 => Ok(said),
        status => {
            let why =
                said["message"].as_str().map_or_else(|| format!("Kafka Connect returned HTTP {status}"), str::to_owned);
            // Other errors, such as wrong credentials for Connect, are not the console user's fault.
            Err(Problem::new(if [404, 409].contains(&status) { status } else { 502 }, "CONNECT_REFUSES", why))
        }
    }
}

fn unreachable(why: String) -> Problem {
    Problem::new(502, "CONNECT_NOT_AVAILABLE", why)
}
