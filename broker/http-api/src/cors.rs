//! Cross-origin resource sharing (CORS): lets web pages from configured origins call the Schema Registry.

use config::CorsConfig;

use super::csrf::{is_json, matches_pattern};
use super::head::RequestHead;
use super::response::HttpResponse;

/// How long a browser may cache the result of a preflight request.
const MAX_AGE_SECONDS: &str = "1800";

/// Whether the request comes from an allowed origin and uses an allowed method.
pub(super) fn allows(config: &CorsConfig, head: &RequestHead) -> bool {
    // Reject a POST that is not JSON: a browser sends it with the user's cached credentials and without a preflight
    // request.
    let is_unchecked_post = head.method() == "POST" && !head.header("content-type").is_some_and(is_json);
    allowed_origin(config, head).is_some() && contains(&config.methods, head.method()) && !is_unchecked_post
}

/// Responds to a CORS preflight request from an allowed origin. Browsers send preflight requests without credentials.
pub(super) fn preflight(config: &CorsConfig, head: &RequestHead) -> Option<HttpResponse> {
    allowed_origin(config, head).filter(|_| head.method() == "OPTIONS")?;
    let method = head.header("access-control-request-method")?;
    let headers = head.header("access-control-request-headers").unwrap_or_default();
    let mut names = headers.split(',').map(str::trim).filter(|name| !name.is_empty());
    if !contains(&config.methods, method) || !names.all(|name| contains(&config.headers, name)) {
        let reason =
            "the method or a header is not allowed; see ottla.registry.cors.methods and ottla.registry.cors.headers\n";
        return Some(HttpResponse::text(403, reason));
    }
    // For requests with credentials, browsers do not treat `*` as a wildcard, so echo the requested values instead.
    let list = |allowed: &[String], requested: &str| {
        if contains(allowed, "*") { requested.to_owned() } else { allowed.join(",") }
    };
    let response =
        HttpResponse::new(200, "", "").with_header("Access-Control-Allow-Methods", list(&config.methods, method));
    let response = response.with_header("Access-Control-Allow-Headers", list(&config.headers, headers));
    Some(response.with_header("Access-Control-Max-Age", MAX_AGE_SECONDS))
}

/// Adds the headers that let an allowed origin read `response`, including an error response.
pub(super) fn add_headers(config: &CorsConfig, head: &RequestHead, mut response: HttpResponse) -> HttpResponse {
    if !config.origins.is_empty() {
        response = response.with_header("Vary", "Origin");
    }
    let Some(origin) = allowed_origin(config, head) else { return response };
    // Allow credentials only if a pattern other than `*` matches. Otherwise every site could act with the credentials
    // that the user's browser has cached.
    if config.origins.iter().any(|pattern| pattern != "*" && matches_origin(pattern, origin)) {
        response = response.with_header("Access-Control-Allow-Credentials", "true");
    }
    if !config.exposed_headers.is_empty() {
        response = response.with_header("Access-Control-Expose-Headers", config.exposed_headers.join(","));
    }
    response.with_header("Access-Control-Allow-Origin", origin)
}

fn allowed_origin<'a>(config: &CorsConfig, head: &'a RequestHead) -> Option<&'a str> {
    head.header("origin").filter(|origin| config.origins.iter().any(|pattern| matches_origin(pattern, origin)))
}

fn matches_origin(pattern: &str, origin: &str) -> bool {
    matches_pattern(pattern.trim_end_matches('/'), origin)
}

fn contains(list: &[String], name: &str) -> bool {
    list.iter().any(|entry| entry == "*" || entry.eq_ignore_ascii_case(name))
}
