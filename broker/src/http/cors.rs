//! Cross-origin resource sharing (CORS): lets web pages from configured origins call the Schema Registry.

use super::guard::{is_json, matches_pattern};
use super::head::Head;
use super::response::Response;
use crate::config::CorsConfig;

/// How long a browser may cache the result of a preflight request.
const MAX_AGE_SECONDS: &str = "1800";

/// Whether the request comes from an allowed origin and uses an allowed method.
pub(super) fn allows(config: &CorsConfig, head: &Head) -> bool {
    // A browser sends a POST that is not JSON without a preflight request, and with the user's cached credentials.
    let is_unchecked_post = head.method() == "POST" && !head.field("content-type").is_some_and(is_json);
    allowed_origin(config, head).is_some() && contains(&config.methods, head.method()) && !is_unchecked_post
}

/// Responds to a preflight request from an allowed origin. Browsers send no credentials with it.
pub(super) fn preflight(config: &CorsConfig, head: &Head) -> Option<Response> {
    allowed_origin(config, head).filter(|_| head.method() == "OPTIONS")?;
    let method = head.field("access-control-request-method")?;
    let headers = head.field("access-control-request-headers").unwrap_or_default();
    let mut names = headers.split(',').map(str::trim).filter(|name| !name.is_empty());
    if !contains(&config.methods, method) || !names.all(|name| contains(&config.headers, name)) {
        let why =
            "the method or a header is not allowed; see ottla.registry.cors.methods and ottla.registry.cors.headers\n";
        return Some(Response::text(403, why));
    }
    // Browsers take `*` literally for requests with credentials.
    let list =
        |allowed: &[String], asked: &str| if contains(allowed, "*") { asked.to_owned() } else { allowed.join(",") };
    let response = Response::new(200, "", "").with("Access-Control-Allow-Methods", list(&config.methods, method));
    let response = response.with("Access-Control-Allow-Headers", list(&config.headers, headers));
    Some(response.with("Access-Control-Max-Age", MAX_AGE_SECONDS))
}

/// Adds the headers that let an allowed origin read `response`, including an error response.
pub(super) fn add_headers(config: &CorsConfig, head: &Head, mut response: Response) -> Response {
    if !config.origins.is_empty() {
        response = response.with("Vary", "Origin");
    }
    let Some(origin) = allowed_origin(config, head) else { return response };
    // `*` must not let every site act with the credentials that the user's browser has cached.
    if config.origins.iter().any(|pattern| pattern != "*" && is_origin(pattern, origin)) {
        response = response.with("Access-Control-Allow-Credentials", "true");
    }
    if !config.exposed_headers.is_empty() {
        response = response.with("Access-Control-Expose-Headers", config.exposed_headers.join(","));
    }
    response.with("Access-Control-Allow-Origin", origin)
}

fn allowed_origin<'a>(config: &CorsConfig, head: &'a Head) -> Option<&'a str> {
    head.field("origin").filter(|origin| config.origins.iter().any(|pattern| is_origin(pattern, origin)))
}

fn is_origin(pattern: &str, origin: &str) -> bool {
    matches_pattern(pattern.trim_end_matches('/'), origin)
}

fn contains(list: &[String], name: &str) -> bool {
    list.iter().any(|entry| entry == "*" || entry.eq_ignore_ascii_case(name))
}
