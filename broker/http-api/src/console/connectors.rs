//! `/api/connectors`: views, creates, edits and controls Kafka Connect connectors.
//!
//! Requests go only to the URLs in `ottla.connect.urls`, and only for users who may describe or alter this cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use config::ConnectClusters;
use foundation::panics::{self, Panicked};
use http_client::{HttpLimits, HttpRequest, HttpUrl, http_request_within, percent_encoded};
use ordered::OrderBy;
use security::ClientTls;
use serde::Deserialize;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::ApiError;
use super::kafka_client::ConsoleSession;

/// The limits for a request to Kafka Connect. The size limit is generous because a response includes the stack traces
/// of all failed tasks.
const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(5), response_max_bytes: 16 << 20 };
/// Limits concurrent requests, because each blocks a thread.
static PERMITS: Semaphore = Semaphore::const_new(4);
/// Stands for a secret in a connector's configuration.
const HIDDEN: &str = "[hidden]";
/// A shorter value would be found all over a message.
const SECRET_MIN_BYTES: usize = 4;
/// Parts of the names of secrets. Connect returns them in clear text, and does not say which they are.
const SECRET_WORDS: [&str; 9] = ["pass", "pwd", "secret", "token", "key", "credential", "jaas", "user.info", "header"];
/// Common settings that only look like secrets.
const PLAIN_SUFFIXES: [&str; 6] = [".converter", ".enable", ".location", ".type", ".fields", ".url"];

type Config = BTreeMap<String, Value>;

/// `GET /api/connectors`
pub(super) async fn list(session: &ConsoleSession) -> Result<Value, ApiError> {
    session.require(Operation::Describe, Resource::CLUSTER)?;
    let clusters = session.broker().config().connect_clusters();
    let start_request = |index| {
        let task = send(
            Arc::clone(&clusters),
            index,
            "GET",
            "/connectors?expand=info&expand=status".to_owned(),
            String::new(),
        );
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
    let status = |(_, mut connector): (String, Value)| {
        let config: Config = serde_json::from_value(connector["info"]["config"].clone()).unwrap_or_default();
        let mut status = connector.get_mut("status").filter(|status| status.is_object()).ok_or_else(unexpected)?.take();
        hide_in_traces(&mut status, &config);
        Ok(status)
    };
    all.into_iter().map(status).collect()
}

fn hide_in_traces(status: &mut Value, config: &Config) {
    match status {
        Value::Array(tasks) => tasks.iter_mut().for_each(|task| hide_in_traces(task, config)),
        Value::Object(fields) => fields.iter_mut().for_each(|field| match field {
            (name, Value::String(trace)) if name == "trace" => *trace = without_secrets(trace, config),
            (_, value) => hide_in_traces(value, config),
        }),
        _ => {}
    }
}

/// Connectors quote their configuration in errors and stack traces.
fn without_secrets(text: &str, config: &Config) -> String {
    let secrets = config.iter().filter(|(key, value)| may_be_secret(key, value));
    let mut secrets: Vec<&str> =
        secrets.filter_map(|(_, value)| value.as_str()).filter(|text| text.len() >= SECRET_MIN_BYTES).collect();
    // One secret may contain another.
    secrets.order_by_key(|secret| std::cmp::Reverse(secret.len()));
    secrets.into_iter().fold(text.to_owned(), |text, secret| text.replace(secret, HIDDEN))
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
    call(session, cluster, method, format!("/connectors/{}/{suffix}", percent_encoded(name)), None).await?;
    Ok(json!({ "name": name }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewConnector {
    name: String,
    config: Config,
}

/// `POST /api/connectors/CLUSTER`
pub(super) async fn create(session: &ConsoleSession, cluster: &str, body: &[u8]) -> Result<Value, ApiError> {
    let NewConnector { name, mut config } =
        serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    restore_secrets(&mut config, &Config::new())?;
    call(session, cluster, "POST", "/connectors".to_owned(), Some(json!({ "name": name, "config": config })))
        .await
        .map_err(|error| ApiError { message: without_secrets(&error.message, &config), ..error })?;
    Ok(json!({ "name": name }))
}

/// `GET /api/connectors/CLUSTER/NAME`
pub(super) async fn describe(session: &ConsoleSession, cluster: &str, name: &str) -> Result<Value, ApiError> {
    let mut config = fetch_config(session, cluster, name).await?;
    config.iter_mut().filter(|(key, value)| may_be_secret(key, value)).for_each(|(_, value)| *value = HIDDEN.into());
    Ok(json!({ "name": name, "config": config }))
}

/// `PUT /api/connectors/CLUSTER/NAME`: replaces the configuration.
pub(super) async fn update(
    session: &ConsoleSession,
    cluster: &str,
    name: &str,
    body: &[u8],
) -> Result<Value, ApiError> {
    let mut config: Config = serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    restore_secrets(&mut config, &fetch_config(session, cluster, name).await?)?;
    call(session, cluster, "PUT", config_path(name), Some(json!(config)))
        .await
        .map_err(|error| ApiError { message: without_secrets(&error.message, &config), ..error })?;
    Ok(json!({ "name": name }))
}

fn config_path(name: &str) -> String {
    format!("/connectors/{}/config", percent_encoded(name))
}

async fn fetch_config(session: &ConsoleSession, cluster: &str, name: &str) -> Result<Config, ApiError> {
    let config = call(session, cluster, "GET", config_path(name), None).await?;
    serde_json::from_value(config).map_err(|_| unavailable("Kafka Connect did not return a configuration".to_owned()))
}

fn may_be_secret(key: &str, value: &Value) -> bool {
    let (key, text) = (key.to_lowercase(), value.as_str().unwrap_or_default().to_lowercase());
    let has_secret_name = SECRET_WORDS.iter().any(|word| key.contains(word))
        && !PLAIN_SUFFIXES.iter().any(|suffix| key.ends_with(suffix));
    // A connection string may have a password before the host, or among its parameters.
    let has_login = text.contains('@') && text.contains(':')
        || text.contains('=') && SECRET_WORDS.iter().any(|word| text.contains(word));
    has_secret_name || has_login
}

fn restore_secrets(config: &mut Config, current: &Config) -> Result<(), ApiError> {
    for (key, value) in config {
        let problem = match current.get(key) {
            _ if value.is_object() || value.is_array() => "must be a single value",
            Some(secret) if *value == HIDDEN => {
                value.clone_from(secret);
                continue;
            }
            _ if value.as_str().is_some_and(|text| text.contains(HIDDEN)) => {
                "has the mark of a hidden value, which can stand only for its whole, present value; enter the value"
            }
            _ => continue,
        };
        return Err(ApiError::invalid(format!("{key} {problem}")));
    }
    Ok(())
}

/// Sends a request that only those who may alter the Kafka cluster can make.
async fn call(
    session: &ConsoleSession,
    cluster: &str,
    method: &'static str,
    target: String,
    body: Option<Value>,
) -> Result<Value, ApiError> {
    session.require(Operation::Alter, Resource::CLUSTER)?;
    let clusters = session.broker().config().connect_clusters();
    let index = cluster.parse().ok().filter(|index| *index < clusters.urls.len());
    let index = index.ok_or_else(|| {
        ApiError::new(404, "NOT_FOUND", "ottla.connect.urls has no Kafka Connect cluster at this index")
    })?;
    send(clusters, index, method, target, body.map(|body| body.to_string()).unwrap_or_default()).await
}

/// Sends a request to the Connect cluster at index `cluster` of `clusters.urls`, and returns the response's JSON body.
/// Returns `Value::Null` for a successful response without one.
async fn send(
    clusters: Arc<ConnectClusters>,
    cluster: usize,
    method: &'static str,
    target: String,
    body: String,
) -> Result<Value, ApiError> {
    let permit = PERMITS.acquire().await;
    let task = panics::spawn_blocking(move || {
        let _permit = permit;
        let cluster: &HttpUrl = &clusters.urls[cluster];
        let tls = if cluster.is_tls { Some(clusters.tls()?) } else { None };
        let target = cluster.join_path(&target);
        // Some servers require `Content-Length: 0` on a request without a body.
        let body = (method != "GET").then_some(("application/json", body.as_str()));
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
            // Pass on 400, 404 and 409. Other errors, such as wrong credentials for Connect, are not the console user's
            // fault, so they become 502.
            Err(ApiError::new(if [400, 404, 409].contains(&status) { status } else { 502 }, "CONNECT_REFUSES", reason))
        }
    }
}

fn unavailable(reason: String) -> ApiError {
    ApiError::new(502, "CONNECT_NOT_AVAILABLE", reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_neither_quoted_in_a_trace_nor_replaced_by_its_mark() {
        let config = json!({ "password": "hunter2", "url": "db://a:hunter2@host", "topics": "orders" });
        let status = json!({ "tasks": [{ "trace": "orders: db://a:hunter2@host refused hunter2" }] });
        let listed = connectors(json!({ "c": { "info": { "config": config }, "status": status } })).ok().unwrap();
        assert_eq!(listed[0]["tasks"][0]["trace"], "orders: [hidden] refused [hidden]");
        let current = serde_json::from_value(config).unwrap();
        for edited in [json!({ "url": "[hidden]&ssl=true" }), json!({ "new": HIDDEN }), json!({ "config": {} })] {
            assert!(restore_secrets(&mut serde_json::from_value(edited).unwrap(), &current).is_err());
        }
    }

    #[test]
    fn secrets_are_recognized_by_name_and_inside_connection_strings() {
        for (key, value, is_secret) in [
            ("connection.Password", "x", true),
            ("aws.secret.access.key", "x", true),
            ("producer.override.sasl.jaas.config", "x", true),
            ("value.converter.basic.auth.user.info", "a:b", true),
            ("connection.url", "jdbc:postgresql://db/shop?user=a&password=b", true),
            ("connection.url", "jdbc:oracle:thin:a/b@db", true),
            ("connection.uri", "mongodb://a:b@db", true),
            ("key.converter.schema.registry.url", "http://a:b@registry", true),
            ("connection.url", "jdbc:postgresql://db/shop?ssl=true", false),
            ("key.converter", "org.apache.kafka.connect.json.JsonConverter", false),
            ("topics", "passengers", false),
        ] {
            assert_eq!(may_be_secret(key, &value.into()), is_secret, "{key}={value}");
        }
    }
}
