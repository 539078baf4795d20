//! Serves the Schema Registry through Confluent's REST API.

use std::sync::Arc;

use registry::Response as Answer;

use super::response::Response;
use super::routes::{Answering, Guard, HostCheck, Pool, Request, Right, Routes, Terms};
use crate::health::Health;
use crate::schema_registry::Asked;

/// Fits the largest schema with its references, plus JSON overhead.
const BODY_MAX_BYTES: usize = 2 * schemas::TEXT_MAX_BYTES;
const UNKNOWN_PROPERTIES: &str = "Confluent-Accept-Unknown-Properties";

/// The routes served on `ottla.registry.listener`.
pub(crate) struct Schemas {
    health: Arc<Health>,
}

impl Schemas {
    pub(crate) fn new(health: &Arc<Health>) -> Schemas {
        Schemas { health: Arc::clone(health) }
    }

    async fn page(&self, request: &Request) -> Answer {
        let Some(broker) = self.health.serving() else {
            return Answer::error(503, 50301, "The broker is starting or shutting down");
        };
        let Ok(body) = std::str::from_utf8(&request.body) else {
            return Answer::error(400, 400, "The request body is not valid UTF-8");
        };
        let text = |name: &str| request.header(name).map(str::to_owned);
        let asked = Asked {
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
        broker.schema_registry().answer(&asked, request.client.caller()).await
    }
}

impl Routes for Schemas {
    fn terms(&self, method: &str, path: &str, _query: &str) -> Terms {
        // The registry authorizes each subject itself. Clients use whatever host names their networks provide.
        let guard = Guard { hosts: HostCheck::Api, origins: true, ..Guard::NONE };
        // A request that waits inside the registry cannot be evicted, so slow kinds must not occupy every connection.
        let is_large = || self.health.serving().is_some_and(|broker| broker.schema_registry().has_large_response(path));
        let pool = match method {
            "GET" | "HEAD" => is_large().then_some(Pool::LargeSchemaReads),
            _ => Some(Pool::SchemaWrites),
        };
        Terms { right: Right::Login, body_max_bytes: BODY_MAX_BYTES, guard, pool }
    }

    fn answer(&self, request: Request) -> Answering<'_> {
        Box::pin(async move {
            let answer = self.page(&request).await;
            let allowed = (request.method() == "OPTIONS" && answer.status == 200).then(|| answer.body.clone());
            let response = response(answer);
            if let Some(allowed) = allowed { response.with("Allow", allowed) } else { response }
        })
    }

    fn refusal(&self, status: u16, why: &str) -> Response {
        response(Answer::error(status, u32::from(status), why))
    }
}

fn response(answer: Answer) -> Response {
    Response::new(answer.status, answer.content_type, answer.body).with("X-Content-Type-Options", "nosniff")
}
