//! The `/api/` routes behind the web console, documented in `docs/console.md`.
//!
//! Every route sends ordinary Kafka requests on behalf of the console user (`asker.rs`), so the user has the same
//! permissions as with any other client. The console does no background work.

mod acls;
mod asker;
mod cluster;
mod condition;
mod connectors;
mod groups;
mod listing;
mod me;
mod messages;
mod payload;
mod produce;
mod quotas;
mod reading;
mod record;
mod search;
mod settings;
mod snippets;
mod topic;
mod topic_schemas;
mod topics;
mod users;
mod values;

use std::sync::Arc;

use protocol::ErrorCode;
use serde_json::{Value, json};

use super::response::Response;
use super::routes::{Pool, Request};
use crate::broker::Broker;
use crate::health::Health;
use crate::schema_registry::Asked;

use asker::Asker;
use listing::respond;
use values::{Query, address};

/// The maximum size of a request body under `/api/`.
pub(super) const BODY_MAX_BYTES: usize = 1 << 20;
const API: &str = "/api/";

/// An error response of the console API.
pub(super) struct Problem {
    status: u16,
    error: &'static str,
    message: String,
}

impl Problem {
    fn new(status: u16, error: &'static str, message: impl Into<String>) -> Problem {
        Problem { status, error, message: message.into() }
    }

    fn invalid(message: impl Into<String>) -> Problem {
        Problem::new(400, "INVALID_REQUEST", message)
    }

    /// Whether this is the given Kafka error.
    fn is(&self, code: ErrorCode) -> bool {
        code.name() == Some(self.error)
    }

    /// Converts a Kafka error to the corresponding HTTP status and message.
    fn of(code: ErrorCode, message: Option<String>) -> Problem {
        let usual = || match code {
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            | ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::GROUP_AUTHORIZATION_FAILED => {
                format!("{} The broker log shows the command that grants the permission.", code.default_message())
            }
            code => code.default_message().to_owned(),
        };
        let status = match code {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::GROUP_AUTHORIZATION_FAILED
            | ErrorCode::CLUSTER_AUTHORIZATION_FAILED => 403,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::GROUP_ID_NOT_FOUND
            | ErrorCode::RESOURCE_NOT_FOUND => 404,
            ErrorCode::TOPIC_ALREADY_EXISTS | ErrorCode::NON_EMPTY_GROUP | ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC => 409,
            ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::LEADER_NOT_AVAILABLE
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::NOT_CONTROLLER
            | ErrorCode::REQUEST_TIMED_OUT => 503,
            ErrorCode::UNKNOWN_SERVER_ERROR | ErrorCode::KAFKA_STORAGE_ERROR => 500,
            _ => 400,
        };
        // Many responses only repeat Kafka's default message for the error code.
        let message = message.filter(|text| text != code.default_message());
        Problem::new(status, code.name().unwrap_or("UNKNOWN"), message.unwrap_or_else(usual))
    }
}

/// Converts the error code and message of a Kafka response to a `Result`.
fn checked(code: ErrorCode, message: Option<String>) -> Result<(), Problem> {
    if code == ErrorCode::NONE { Ok(()) } else { Err(Problem::of(code, message.filter(|text| !text.is_empty()))) }
}

impl From<Problem> for Response {
    fn from(problem: Problem) -> Response {
        let Problem { status, error, message } = problem;
        Response::json(status, json!({ "error": error, "message": message }).to_string())
    }
}

/// Whether a path is one of the console's routes.
pub(super) fn has(path: &str) -> bool {
    path.starts_with(API)
}

/// Returns the concurrency limit that applies to a console request.
pub(super) fn pool(method: &str, path: &str, query: &str) -> Pool {
    let Ok((path, query)) = address(path.strip_prefix(API).unwrap_or_default(), query) else { return Pool::Console };
    match &path[..] {
        [topics, _, messages] if ["GET", "HEAD"].contains(&method) && topics == "topics" && messages == "messages" => {
            let is_tail = query.text("from") == Some("now") && query.text("since_ms").is_none();
            if is_tail { Pool::Tails } else { Pool::Searches }
        }
        _ => Pool::Console,
    }
}

/// Handles a console request.
pub(super) async fn answer(health: &Arc<Health>, request: &Request) -> Response {
    // `/api/cluster` is also served during startup, to show its progress.
    let broker = if request.path() == "/api/cluster" { health.broker() } else { health.serving() };
    let Some(broker) = broker else {
        let why = health.ready().err().unwrap_or_else(|| "the broker is starting or shutting down".to_owned());
        return Problem::new(503, "BROKER_NOT_AVAILABLE", why).into();
    };
    let path = request.path().strip_prefix(API).unwrap_or_default();
    if let Some(path) = path.strip_prefix("schemas/") {
        return Box::pin(schemas(&broker, request, path)).await;
    }
    match Box::pin(route(health, &broker, request, path)).await {
        Ok(response) => response,
        Err(problem) => problem.into(),
    }
}

async fn route(health: &Arc<Health>, broker: &Arc<Broker>, request: &Request, path: &str) -> Result<Response, Problem> {
    let (path, query) = address(path, request.query())?;
    values::check_body(&request.body)?;
    let path: Vec<&str> = path.iter().map(String::as_str).collect();
    let asker = Asker::new(health, broker, &request.client);
    let told = |value: Value| Response::json(200, value.to_string());
    let method = if request.method() == "HEAD" { "GET" } else { request.method() };
    match (method, &path[..]) {
        ("GET", ["cluster"]) => Ok(told(cluster::describe(&asker).await?)),
        ("GET", ["me"]) => Ok(told(me::describe(&asker))),
        ("GET", ["brokers", id, "settings"]) => Ok(told(settings::of_broker(&asker, id).await?)),
        ("GET", ["topics"]) => respond(&asker, topics::list(&asker)).await,
        ("POST", ["topics"]) => Ok(told(topics::create(&asker, &request.body).await?)),
        ("GET", ["topics", name]) => respond(&asker, topic::describe(&asker, name)).await,
        ("DELETE", ["topics", name]) => Ok(told(topic::delete(&asker, name).await?)),
        ("POST", ["topics", name, "partitions"]) => Ok(told(topic::grow(&asker, name, &request.body).await?)),
        ("PATCH", ["topics", name, "settings"]) => Ok(told(settings::alter(&asker, name, &request.body).await?)),
        ("GET", ["topics", name, "messages"]) => Box::pin(messages::read(asker, name, &query)).await,
        ("POST", ["topics", name, "messages"]) => {
            Ok(told(Box::pin(produce::write(&asker, name, &request.body)).await?))
        }
        ("DELETE", ["topics", name, "messages"]) => Ok(told(topic::purge(&asker, name, &query).await?)),
        ("GET", ["topics", name, "groups"]) => respond(&asker, groups::of_topic(&asker, name)).await,
        ("GET", ["topics", name, "schemas"]) => Ok(told(Box::pin(topic_schemas::latest(&asker, name)).await?)),
        ("GET", ["lag"]) => respond(&asker, groups::slowest(&asker)).await,
        ("GET", ["groups"]) => respond(&asker, groups::list(&asker, &query)).await,
        ("GET", ["groups", id]) => respond(&asker, groups::describe(&asker, id, &query)).await,
        ("DELETE", ["groups", id]) => Ok(told(groups::delete(&asker, id).await?)),
        ("GET", ["groups", id, "history"]) => Ok(told(groups::history(&asker, id).await?)),
        ("POST", ["groups", id, "offsets"]) => Ok(told(groups::move_offsets(&asker, id, &request.body).await?)),
        ("DELETE", ["groups", id, "offsets"]) => Ok(told(groups::delete_offsets(&asker, id, &query).await?)),
        ("GET", ["users"]) => respond(&asker, users::list(&asker)).await,
        ("GET", ["acls"]) => respond(&asker, acls::list(&asker)).await,
        ("GET", ["quotas"]) => respond(&asker, quotas::list(&asker)).await,
        (_, ["users" | "acls" | "quotas" | "connectors" | "snippets", ..]) => {
            Ok(told(Box::pin(access(&asker, method, &path, request, &query)).await?))
        }
        (_, ["cluster" | "topics" | "lag" | "groups", ..] | ["me"] | ["brokers", _, "settings"]) => Err(wrong_method()),
        _ => Err(Problem::new(404, "NOT_FOUND", "no such route; see docs/console.md for the list of routes")),
    }
}

/// Routes requests for users, ACLs, quotas, connectors and client snippets.
async fn access(
    asker: &Asker,
    method: &str,
    path: &[&str],
    request: &Request,
    query: &Query,
) -> Result<Value, Problem> {
    match (method, path) {
        ("PUT", ["users", name]) => users::set(asker, name, &request.body).await,
        ("DELETE", ["users", name]) => users::delete(asker, name).await,
        ("POST", ["acls"]) => acls::add(asker, &request.body).await,
        ("DELETE", ["acls"]) => acls::remove(asker, &request.body).await,
        ("GET", ["acls", "check"]) => acls::check(asker, query),
        ("PUT", ["quotas"]) => quotas::set(asker, &request.body).await,
        ("GET", ["connectors"]) => connectors::list(asker).await,
        ("POST", ["connectors", cluster, name, what @ ..]) => connectors::change(asker, cluster, name, what).await,
        ("GET", ["snippets"]) => snippets::list(asker, request.header("Host"), query),
        _ => Err(wrong_method()),
    }
}

fn wrong_method() -> Problem {
    Problem::new(405, "METHOD_NOT_ALLOWED", "this route does not support this HTTP method")
}

/// Proxies to the Schema Registry, so that the browser needs only one origin.
async fn schemas(broker: &Arc<Broker>, request: &Request, path: &str) -> Response {
    let Ok(body) = std::str::from_utf8(&request.body) else {
        return Problem::invalid("the request body is not valid UTF-8").into();
    };
    let asked = Asked {
        method: request.method().to_owned(),
        path: format!("/{path}"),
        query: request.query().to_owned(),
        accept: Some("application/json".to_owned()),
        content_type: request.header("Content-Type").map(str::to_owned),
        accepts_unknown_properties: true,
        body: body.to_owned(),
    };
    let answer = broker.schema_registry().answer(&asked, request.client.caller()).await;
    Response::new(answer.status, answer.content_type, answer.body)
}
