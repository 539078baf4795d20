//! The `/api/` routes behind the web console, documented in `docs/http-api.md`.
//!
//! Every route sends ordinary Kafka requests on behalf of the console user (`kafka_client.rs`), so the user has the same
//! permissions as with any other client. The console does no background work.

mod acls;
mod backup;
mod cluster;
mod cluster_health;
mod connectors;
mod current_user;
mod disk_usage;
mod groups;
mod json_list;
mod kafka_client;
mod message_search_route;
mod mirrors;
mod params;
mod partition_scan;
mod payload;
mod produce;
mod quotas;
mod reassignments;
mod record_match;
mod replay;
mod search;
mod settings;
mod snippets;
mod storage;
mod topic;
mod topic_schemas;
mod topics;
mod transactions;
mod users;

use std::sync::Arc;

use context::Broker;
use context::health::Health;
use json_list::respond;
use kafka_client::ConsoleSession;
use params::{Query, parse_target};
use protocol::ErrorCode;
use registry_service::RawRequest;
use serde_json::{Value, json};

use super::concurrency_limits::Pool;
use super::response::HttpResponse;
use super::routes::Request;

/// The maximum size of a request body under `/api/`.
pub(super) const BODY_MAX_BYTES: usize = 1 << 20;
const API_PREFIX: &str = "/api/";

/// An error response of the console API.
pub(super) struct ApiError {
    status: u16,
    error: &'static str,
    message: String,
}

impl ApiError {
    fn new(status: u16, error: &'static str, message: impl Into<String>) -> ApiError {
        ApiError { status, error, message: message.into() }
    }

    fn invalid(message: impl Into<String>) -> ApiError {
        ApiError::new(400, "INVALID_REQUEST", message)
    }

    /// Whether this is the given Kafka error.
    fn is(&self, code: ErrorCode) -> bool {
        code.name() == Some(self.error)
    }

    /// Converts a Kafka error to the corresponding HTTP status and message.
    fn from_code(code: ErrorCode, message: Option<String>) -> ApiError {
        let default_message = || match code {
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
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
            | ErrorCode::REQUEST_TIMED_OUT => 503,
            ErrorCode::UNKNOWN_SERVER_ERROR | ErrorCode::KAFKA_STORAGE_ERROR => 500,
            _ => 400,
        };
        // Many Kafka responses only repeat the default message of the error code. Use the console's own message for
        // those.
        let message = message.filter(|text| text != code.default_message());
        ApiError::new(status, code.name().unwrap_or("UNKNOWN"), message.unwrap_or_else(default_message))
    }
}

/// Converts the error code and message of a Kafka response to a `Result`.
fn check_code(code: ErrorCode, message: Option<String>) -> Result<(), ApiError> {
    if code == ErrorCode::NONE {
        Ok(())
    } else {
        Err(ApiError::from_code(code, message.filter(|text| !text.is_empty())))
    }
}

impl From<ApiError> for HttpResponse {
    fn from(api_error: ApiError) -> HttpResponse {
        let ApiError { status, error, message } = api_error;
        HttpResponse::json(status, json!({ "error": error, "message": message }).to_string())
    }
}

/// Whether a path is one of the console's routes.
pub(super) fn is_api_path(path: &str) -> bool {
    path.starts_with(API_PREFIX)
}

/// Returns the concurrency limit that applies to a console request.
pub(super) fn pool(method: &str, path: &str, query: &str) -> Pool {
    let Ok((path, query)) = parse_target(path.strip_prefix(API_PREFIX).unwrap_or_default(), query) else {
        return Pool::Console;
    };
    match &path[..] {
        [topics, _, messages] if ["GET", "HEAD"].contains(&method) && topics == "topics" && messages == "messages" => {
            let is_tail = query.text("from") == Some("now") && query.text("since_ms").is_none();
            if is_tail { Pool::Tails } else { Pool::Searches }
        }
        [backup, verify] if backup == "backup" && verify == "verify" => Pool::Searches,
        _ => Pool::Console,
    }
}

/// Handles a console request.
pub(super) async fn handle(health: &Arc<Health>, request: &Request) -> HttpResponse {
    // `/api/cluster` is also served during startup, to show its progress.
    let broker = if request.path() == "/api/cluster" { health.broker() } else { health.running_broker() };
    let Some(broker) = broker else {
        let reason = health.check_ready().err().unwrap_or_else(|| "the broker is starting or shutting down".to_owned());
        return ApiError::new(503, "BROKER_NOT_AVAILABLE", reason).into();
    };
    let path = request.path().strip_prefix(API_PREFIX).unwrap_or_default();
    if let Some(path) = path.strip_prefix("schemas/") {
        return Box::pin(proxy_to_registry(&broker, request, path)).await;
    }
    match Box::pin(route(health, &broker, request, path)).await {
        Ok(response) => response,
        Err(api_error) if api_error.status == 405 => {
            HttpResponse::from(api_error).with_header("Allow", allowed_methods(path))
        }
        Err(api_error) => api_error.into(),
    }
}

/// The methods of the routes in [`route`] and [`route_admin`] that have this path.
fn allowed_methods(path: &str) -> &'static str {
    let segments = parse_target(path, "").map(|(segments, _)| segments).unwrap_or_default();
    match segments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["cluster" | "me" | "reassignments" | "lag" | "groups" | "users" | "connectors" | "snippets"]
        | ["backup" | "mirrors" | "storage" | "transactions"]
        | ["topics", _, "groups" | "schemas"]
        | ["groups", _, "history"]
        | ["acls", "check"] => "GET, HEAD",
        ["topics"] | ["backup", "points"] => "GET, HEAD, POST",
        ["brokers" | "groups", _, "settings"] => "GET, HEAD, PATCH",
        ["connectors", _, _] => "GET, HEAD, PUT",
        ["topics" | "groups", _] => "GET, HEAD, DELETE",
        ["topics", _, "messages"] | ["acls"] => "GET, HEAD, POST, DELETE",
        ["topics", _, "partitions" | "replicas" | "replay"]
        | ["connectors", _, ..]
        | ["mirrors", _, "pause" | "resume"]
        | ["backup", "restore" | "verify"] => "POST",
        ["topics", _, "settings"] => "PATCH",
        ["groups", _, "offsets"] => "POST, DELETE",
        ["users", _] => "PUT, DELETE",
        ["quotas"] => "GET, HEAD, PUT",
        _ => "",
    }
}

async fn route(
    health: &Arc<Health>,
    broker: &Arc<Broker>,
    request: &Request,
    path: &str,
) -> Result<HttpResponse, ApiError> {
    let (path, query) = parse_target(path, request.query())?;
    params::check_body(&request.body)?;
    let path: Vec<&str> = path.iter().map(String::as_str).collect();
    let session = ConsoleSession::new(health, broker, &request.client);
    let ok_json = |value: Value| HttpResponse::json(200, value.to_string());
    let method = if request.method() == "HEAD" { "GET" } else { request.method() };
    if method == "DELETE" {
        params::check_deletion(&path, &query, &request.body)?;
    }
    match (method, &path[..]) {
        ("GET", ["cluster"]) => respond(&session, Box::pin(cluster::describe(&session))).await,
        ("GET", ["me"]) => Ok(ok_json(current_user::describe(&session))),
        ("GET", ["storage"]) => respond(&session, Box::pin(storage::describe(&session))).await,
        ("GET", ["transactions"]) => respond(&session, Box::pin(transactions::list(&session))).await,
        ("POST", ["backup", "verify"]) => Box::pin(backup::verify(session, &request.body)).await,
        ("POST", ["topics", name, "replay"]) => {
            Ok(ok_json(Box::pin(replay::replay(&session, name, &request.body)).await?))
        }
        ("GET", ["topics"]) => respond(&session, topics::list(&session)).await,
        ("POST", ["topics"]) => Ok(ok_json(topics::create(&session, &request.body).await?)),
        ("GET", ["topics", name]) => respond(&session, topic::describe(&session, name)).await,
        ("DELETE", ["topics", name]) => Ok(ok_json(topic::delete(&session, name).await?)),
        ("POST", ["topics", name, "partitions"]) => {
            Ok(ok_json(topic::add_partitions(&session, name, &request.body).await?))
        }
        ("POST", ["topics", name, "replicas"]) => {
            Ok(ok_json(Box::pin(reassignments::set_replication_factor(&session, name, &request.body)).await?))
        }
        ("GET", ["reassignments"]) => Ok(ok_json(Box::pin(reassignments::progress(&session)).await?)),
        ("GET", ["topics", name, "messages"]) => Box::pin(message_search_route::read(session, name, &query)).await,
        ("POST", ["topics", name, "messages"]) => {
            Ok(ok_json(Box::pin(produce::write(&session, name, &request.body)).await?))
        }
        ("DELETE", ["topics", name, "messages"]) => {
            Ok(ok_json(topic::delete_records(&session, request, name, &query).await?))
        }
        ("GET", ["topics", name, "groups"]) => respond(&session, groups::list_for_topic(&session, name)).await,
        ("GET", ["topics", name, "schemas"]) => Ok(ok_json(Box::pin(topic_schemas::latest(&session, name)).await?)),
        ("GET", ["lag"]) => respond(&session, groups::max_lag_by_topic(&session)).await,
        ("GET", ["groups"]) => respond(&session, groups::list(&session, &query)).await,
        ("GET", ["groups", id]) => respond(&session, groups::describe(&session, id, &query)).await,
        ("DELETE", ["groups", id]) => Ok(ok_json(groups::delete(&session, id).await?)),
        ("GET", ["groups", id, "history"]) => Ok(ok_json(groups::history(&session, id).await?)),
        ("POST", ["groups", id, "offsets"]) => Ok(ok_json(groups::reset_offsets(&session, id, &request.body).await?)),
        ("DELETE", ["groups", id, "offsets"]) => Ok(ok_json(groups::delete_offsets(&session, id, &query).await?)),
        ("GET", ["users"]) => respond(&session, users::list(&session)).await,
        ("GET", ["acls"]) => respond(&session, acls::list(&session)).await,
        ("GET", ["quotas"]) => respond(&session, quotas::list(&session)).await,
        (
            _,
            ["users" | "acls" | "quotas" | "connectors" | "snippets" | "backup" | "mirrors", ..]
            | ["brokers" | "topics" | "groups", _, "settings"],
        ) => Ok(ok_json(Box::pin(route_admin(&session, method, &path, request, &query)).await?)),
        (_, ["cluster" | "topics" | "lag" | "groups", ..] | ["me" | "reassignments" | "storage" | "transactions"]) => {
            Err(wrong_method())
        }
        _ => Err(ApiError::new(404, "NOT_FOUND", "no such route; see docs/http-api.md for the list of routes")),
    }
}

/// Routes requests for settings, users, ACLs, quotas, the backup, mirrors, connectors and client snippets.
async fn route_admin(
    session: &ConsoleSession,
    method: &str,
    path: &[&str],
    request: &Request,
    query: &Query,
) -> Result<Value, ApiError> {
    match (method, path) {
        ("GET", ["brokers", id, "settings"]) => settings::describe_broker(session, id).await,
        ("PATCH", ["brokers", id, "settings"]) => settings::alter_broker(session, id, query, &request.body).await,
        ("PATCH", ["topics", name, "settings"]) => settings::alter_topic(session, name, &request.body).await,
        ("GET", ["groups", id, "settings"]) => settings::describe_group(session, id).await,
        ("PATCH", ["groups", id, "settings"]) => settings::alter_group(session, id, &request.body).await,
        ("GET", ["backup"]) => backup::describe(session).await,
        ("GET", ["backup", "points"]) => backup::list_points(session).await,
        ("POST", ["backup", "points"]) => backup::request_point(session).await,
        ("POST", ["backup", "restore"]) => backup::restore_topic(session, &request.body).await,
        ("GET", ["mirrors"]) => mirrors::list(session).await,
        ("POST", ["mirrors", name, verb @ ("pause" | "resume")]) => {
            mirrors::set_paused(session, name, *verb == "pause").await
        }
        ("PUT", ["users", name]) => users::set(session, name, &request.body).await,
        ("DELETE", ["users", name]) => users::delete(session, name).await,
        ("POST", ["acls"]) => acls::add(session, &request.body).await,
        ("DELETE", ["acls"]) => acls::remove(session, &request.body).await,
        ("GET", ["acls", "check"]) => acls::check(session, query),
        ("PUT", ["quotas"]) => quotas::set(session, &request.body).await,
        ("GET", ["connectors"]) => connectors::list(session).await,
        ("POST", ["connectors", cluster]) => connectors::create(session, cluster, &request.body).await,
        ("GET", ["connectors", cluster, name]) => connectors::describe(session, cluster, name).await,
        ("PUT", ["connectors", cluster, name]) => connectors::update(session, cluster, name, &request.body).await,
        ("POST", ["connectors", cluster, name, action @ ..]) => {
            connectors::apply_action(session, cluster, name, action).await
        }
        ("GET", ["snippets"]) => snippets::list(session, request.header("Host"), query),
        _ => Err(wrong_method()),
    }
}

fn wrong_method() -> ApiError {
    ApiError::new(405, "METHOD_NOT_ALLOWED", "this route does not support this HTTP method")
}

/// Proxies to the Schema Registry, so that the browser needs only one origin.
async fn proxy_to_registry(broker: &Arc<Broker>, request: &Request, path: &str) -> HttpResponse {
    let Ok(body) = std::str::from_utf8(&request.body) else {
        return ApiError::invalid("the request body is not valid UTF-8").into();
    };
    let registry_request = RawRequest {
        method: request.method().to_owned(),
        path: format!("/{path}"),
        query: request.query().to_owned(),
        accept: Some("application/json".to_owned()),
        content_type: request.header("Content-Type").map(str::to_owned),
        accepts_unknown_properties: true,
        body: body.to_owned(),
    };
    super::registry_routes::call_registry(broker, registry_request, request.client.caller()).await
}
