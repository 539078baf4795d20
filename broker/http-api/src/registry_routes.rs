//! Serves the Schema Registry through Confluent's REST API.

use std::sync::Arc;

use access::authz::Caller;
use context::Broker;
use context::health::Health;
use registry::Response as RegistryResponse;
use registry_service::RawRequest;

use super::concurrency_limits::Pool;
use super::response::HttpResponse;
use super::routes::{AuthRequirement, Guard, HostCheck, Request, ResponseFuture, RoutePolicy, Routes};

/// Fits the largest schema with its references, plus JSON overhead.
const BODY_MAX_BYTES: usize = 2 * schemas::TEXT_MAX_BYTES;
const UNKNOWN_PROPERTIES: &str = "Confluent-Accept-Unknown-Properties";

/// The routes served on `ottla.registry.listener`.
pub struct RegistryRoutes {
    health: Arc<Health>,
}

impl RegistryRoutes {
    pub fn new(health: &Arc<Health>) -> RegistryRoutes {
        RegistryRoutes { health: Arc::clone(health) }
    }

    async fn route(&self, request: &Request) -> HttpResponse {
        let Some(broker) = self.health.running_broker() else {
            return response(RegistryResponse::error(503, 50301, "The broker is starting or shutting down"));
        };
        let Ok(body) = std::str::from_utf8(&request.body) else {
            return response(RegistryResponse::error(400, 400, "The request body is not valid UTF-8"));
        };
        let text = |name: &str| request.header(name).map(str::to_owned);
        let registry_request = RawRequest {
            // A HEAD response has the same headers as the GET response.
            method: if request.method() == "HEAD" { "GET".to_owned() } else { request.method().to_owned() },
            path: request.path().to_owned(),
            query: request.query().to_owned(),
            accept: text("Accept"),
            content_type: text("Content-Type"),
            accepts_unknown_properties: request
                .header(UNKNOWN_PROPERTIES)
                .is_some_and(|on| on.eq_ignore_ascii_case("true")),
            body: body.to_owned(),
        };
        call_registry(&broker, registry_request, request.client.caller()).await
    }
}

impl Routes for RegistryRoutes {
    fn policy(&self, method: &str, path: &str, _query: &str) -> RoutePolicy {
        // Accept more host names than the console does, because clients use whatever names their networks provide.
        // Authorization is left to the registry, which checks each subject.
        let guard = Guard { hosts: HostCheck::Api, origins: true, ..Guard::NONE };
        // Limit how many writes and large reads run at once. They can wait inside the registry, where the HTTP server
        // cannot close their connections, so they could otherwise occupy every connection slot.
        let is_large =
            || self.health.running_broker().is_some_and(|broker| broker.schema_registry().has_large_response(path));
        let pool = match method {
            "GET" | "HEAD" => is_large().then_some(Pool::LargeSchemaReads),
            _ => Some(Pool::SchemaWrites),
        };
        RoutePolicy { requirement: AuthRequirement::Authenticated, body_max_bytes: BODY_MAX_BYTES, guard, pool }
    }

    fn handle(&self, request: Request) -> ResponseFuture<'_> {
        Box::pin(async move { self.route(&request).await })
    }

    fn rejection(&self, status: u16, reason: &str) -> HttpResponse {
        response(RegistryResponse::error(status, u32::from(status), reason))
    }
}

/// Lets the registry handle a request. It lists the methods of a path in the body of its response to OPTIONS.
pub(super) async fn call_registry(broker: &Broker, mut request: RawRequest, caller: Caller<'_>) -> HttpResponse {
    let handled = broker.schema_registry().handle(&request, caller).await;
    let allowed = match handled.status {
        200 if request.method == "OPTIONS" => handled.body.clone(),
        405 => {
            (request.method, request.accept, request.content_type) = ("OPTIONS".to_owned(), None, None);
            let methods = broker.schema_registry().handle(&request, caller).await;
            if methods.status == 200 { methods.body } else { String::new() }
        }
        _ => return response(handled),
    };
    response(handled).with_header("Allow", allowed)
}

fn response(registry_response: RegistryResponse) -> HttpResponse {
    HttpResponse::new(registry_response.status, registry_response.content_type, registry_response.body)
        .with_header("X-Content-Type-Options", "nosniff")
}
