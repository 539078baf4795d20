//! Lists the console's documented routes and the Schema Registry's routes, and checks that each exists.

use crate::broker_process::BrokerProcess;
use crate::http_client::{HttpResponse, send};

/// The list of routes in the manual. It is read at run time, so that editing it does not rebuild every test.
const MANUAL_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/http-api.md");
const METHODS: [&str; 5] = ["GET", "POST", "PUT", "PATCH", "DELETE"];
/// The Schema Registry's routes. `*` stands for any name, which need not exist.
const REGISTRY_ROUTES: [&str; 40] = [
    "GET /",
    "POST /associations",
    "POST /associations:batchGet",
    "POST /associations:batchMutate",
    "GET /associations/resources/*",
    "PUT /associations/resources/*",
    "DELETE /associations/resources/*",
    "GET /associations/resources/-/*",
    "GET /associations/subjects/*",
    "GET /config",
    "PUT /config",
    "DELETE /config",
    "GET /config/*",
    "PUT /config/*",
    "DELETE /config/*",
    "GET /contexts",
    "GET /mode",
    "PUT /mode",
    "GET /mode/*",
    "PUT /mode/*",
    "DELETE /mode/*",
    "GET /schemas",
    "GET /schemas/guids/*",
    "GET /schemas/guids/*/ids",
    "GET /schemas/ids/1",
    "GET /schemas/ids/1/schema",
    "GET /schemas/ids/1/subjects",
    "GET /schemas/ids/1/versions",
    "GET /schemas/types",
    "GET /subjects",
    "POST /subjects/*",
    "DELETE /subjects/*",
    "GET /subjects/*/versions",
    "POST /subjects/*/versions",
    "GET /subjects/*/versions/1",
    "DELETE /subjects/*/versions/1",
    "GET /subjects/*/versions/1/schema",
    "GET /subjects/*/versions/1/referencedby",
    "POST /compatibility/subjects/*/versions",
    "POST /compatibility/subjects/*/versions/1",
];

/// Returns a line such as `http GET /api/topics:` for each route.
pub fn lines(broker: &BrokerProcess) -> Vec<String> {
    let registry = broker.registry_address();
    let console_entries = console_routes().into_iter().map(|route| ("http", broker.http_address(), route));
    let registry_entries = REGISTRY_ROUTES.iter().map(|route| ("registry", registry.clone(), (*route).to_owned()));
    let assert_exists = |(service, address, route): (&str, String, String)| {
        let response = call_route(&address, &route);
        // A missing resource has a different error code and message than a missing route.
        let is_missing = response.status == 405
            || response.status == 404
                && (response.body.contains("no such route") || response.body.contains("\"error_code\":404,"));
        assert!(!is_missing, "{service} {route}: {} {}", response.status, response.body);
        format!("{service} {route}:")
    };
    console_entries.chain(registry_entries).map(assert_exists).collect()
}

/// Extracts routes from the manual, turning `GET /api/topics/NAME` into `GET /api/topics/*`.
fn console_routes() -> Vec<String> {
    let is_name = |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_uppercase());
    let route = |code: &str| {
        let (method, target) = code.split_once(' ').filter(|(method, _)| METHODS.contains(method))?;
        let path = target.split(['?', ' ', '\n']).next().filter(|path| path.starts_with("/api/"))?;
        let parts: Vec<&str> = path.split('/').map(|part| if is_name(part) { "*" } else { part }).collect();
        Some(format!("{method} {}", parts.join("/")))
    };
    let manual = std::fs::read_to_string(MANUAL_PATH).expect("the manual exists");
    let routes: Vec<String> = manual.split('`').filter_map(route).collect();
    assert!(routes.len() > 5, "the manual has the format this test parses: {routes:?}");
    routes
}

/// Calls a route with a request that has no effect.
fn call_route(address: &str, route: &str) -> HttpResponse {
    let (method, path) = route.split_once(' ').unwrap();
    send(address, method, &path.replace('*', "nobody"), if ["GET", "DELETE"].contains(&method) { "" } else { "{}" })
}
