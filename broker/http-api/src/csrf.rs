//! CSRF and DNS rebinding protection.
//!
//! A page from another site can make a user's browser send requests here with cached credentials. `Origin` and
//! `Sec-Fetch-Site` reveal a cross-site request, and an unknown `Host` reveals DNS rebinding.

use std::net::IpAddr;

use super::framing::HttpRejection;
use super::head::RequestHead;
use super::routes::{Guard, HostCheck};

/// Suffixes that cannot be registered in the public DNS. `.svc` ends the short names of Kubernetes services.
const PRIVATE_SUFFIXES: [&str; 5] = [".local", ".internal", ".svc", ".localdomain", ".home.arpa"];

const fn forbidden(reason: &'static str) -> HttpRejection {
    HttpRejection { status: 403, reason }
}

/// The inputs to the checks, other than the request head.
#[derive(Clone, Copy)]
pub(super) struct GuardContext<'a> {
    /// Returns whether a host name is configured as one of this broker's names.
    pub(super) is_known_host: &'a dyn Fn(&str) -> bool,
    /// Whether the request comes directly from this machine and needs no credentials. DNS rebinding attacks usually
    /// target such requests.
    pub(super) is_local_and_open: bool,
    /// Whether the CORS settings allow the request's origin and method.
    pub(super) is_cors_allowed: bool,
}

impl Guard {
    /// Applies the enabled host, origin and content type checks.
    pub(super) fn check(self, head: &RequestHead, context: GuardContext<'_>) -> Result<(), HttpRejection> {
        if context.is_cors_allowed {
            return Ok(());
        }
        let host = head.host().unwrap_or_default();
        let name = host_name(host).trim_end_matches('.');
        let is_exempt = match self.hosts {
            HostCheck::Any => true,
            HostCheck::Configured => false,
            HostCheck::Api => is_private(name) || !(context.is_local_and_open || is_from_browser(head)),
        };
        if !(is_exempt || is_address(name) || is_localhost(name) || (context.is_known_host)(name)) {
            return Err(forbidden(
                "the Host header is not a known name of this broker; to allow it, add it to ottla.http.hosts",
            ));
        }
        if head.is_read_only() {
            return Ok(());
        }
        if self.origins && !is_same_site(head, host) {
            return Err(forbidden("cross-origin request rejected"));
        }
        if self.json && head.has_body() && !head.header("content-type").is_some_and(is_json) {
            return Err(HttpRejection {
                status: 415,
                reason: "the request body must be JSON, with Content-Type: application/json",
            });
        }
        Ok(())
    }
}

/// Strips the port and any IPv6 brackets.
fn host_name(host: &str) -> &str {
    if let Some((address, _)) = host.strip_prefix('[').and_then(|host| host.split_once(']')) {
        return address;
    }
    host.split(':').next().unwrap_or_default()
}

fn is_address(name: &str) -> bool {
    name.parse::<IpAddr>().is_ok()
}

/// Whether `name` is `localhost` or `*.localhost`. These cannot be rebound, because browsers and resolvers never look
/// them up in DNS.
fn is_localhost(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name == "localhost" || name.ends_with(".localhost")
}

/// Whether `name` cannot be registered in the public DNS: it has no dot, like a Docker Compose service name, or it ends
/// in one of `PRIVATE_SUFFIXES`.
fn is_private(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    !name.contains('.') || PRIVATE_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Whether the headers show that a browser sent the request. A malicious script can suppress `Referer` and replace
/// `User-Agent`, so `Accept-Language` is checked too: a script can change that header but not remove it.
fn is_from_browser(head: &RequestHead) -> bool {
    let has = |name: &str| head.header(name).is_some();
    // Node.js's fetch also sends Accept-Language, but with Sec-Fetch-Mode, so that combination does not count as a
    // browser. A real browser that sends Sec-Fetch-Mode also sends Sec-Fetch-Site, which is detected below.
    let has_language = has("accept-language") && !has("sec-fetch-mode");
    let has_agent = head.header("user-agent").is_some_and(|agent| agent.starts_with("Mozilla/"));
    has("origin") || has("referer") || has("sec-fetch-site") || has_language || has_agent
}

/// Matches case-insensitively. One `*` in `pattern` matches any text.
pub(super) fn matches_pattern(pattern: &str, text: &str) -> bool {
    let (pattern, text) = (pattern.to_ascii_lowercase(), text.to_ascii_lowercase());
    match pattern.split_once('*') {
        Some((prefix, suffix)) => text.strip_prefix(prefix).is_some_and(|rest| rest.ends_with(suffix)),
        None => pattern == text,
    }
}

/// Checks `Sec-Fetch-Site`, or else `Origin`. Requests with neither do not come from a browser and are allowed.
fn is_same_site(head: &RequestHead, host: &str) -> bool {
    match (head.header("sec-fetch-site"), head.header("origin")) {
        (Some(site), _) => ["same-origin", "none"].contains(&site),
        (None, Some(origin)) => origin.split_once("://").is_some_and(|(_, from)| from.eq_ignore_ascii_case(host)),
        (None, None) => true,
    }
}

/// Whether the media type is `application/json` or `application/*+json`.
pub(super) fn is_json(content_type: &str) -> bool {
    let kind = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    kind == "application/json" || (kind.starts_with("application/") && kind.ends_with("+json"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status_with(guard: Guard, request: &str, is_local_and_open: bool) -> u16 {
        let is_known_host = |name: &str| matches_pattern("*.example.org", name);
        let context = GuardContext { is_known_host: &is_known_host, is_local_and_open, is_cors_allowed: false };
        guard.check(&RequestHead::parse(request), context).map_or_else(|rejection| rejection.status, |()| 200)
    }

    fn status(request: &str) -> u16 {
        status_with(Guard::ALL, request, false)
    }

    #[test]
    fn api_rejects_public_host_names_from_browsers_and_loopback() {
        let status =
            |request: &str, is_local| status_with(Guard { hosts: HostCheck::Api, ..Guard::NONE }, request, is_local);
        for host in
            ["schema-registry:8081", "a.b.svc", "a.b.svc.cluster.local.", "host.docker.internal", "a.example.org"]
        {
            assert_eq!(status(&format!("GET; Host: {host}; Accept-Language: en"), true), 200, "{host}");
        }
        for host in ["evil.example", "evil.example.:8081", "svc.evil.example", "evilexample.org"] {
            assert_eq!(status(&format!("GET; Host: {host}"), true), 403, "{host}");
        }
        for (fields, expected) in [
            ("User-Agent: Java/21", 200),
            ("User-Agent: node; Accept-Language: *; Sec-Fetch-Mode: cors", 200),
            ("User-Agent: Java/21; Accept-Language: *", 403),
            ("User-Agent: Mozilla/5.0", 403),
            ("Origin: http://registry.team:8081", 403),
            ("Sec-Fetch-Mode: cors; Sec-Fetch-Site: same-origin", 403),
        ] {
            assert_eq!(status(&format!("GET; Host: registry.team:8081; {fields}"), false), expected, "{fields}");
        }
    }

    #[test]
    fn unknown_host_header_is_rejected() {
        for host in ["127.0.0.1", "10.0.0.1:8080", "[::1]:8080", "localhost:8080", "a.LocalHost", "kafka.example.org:1"]
        {
            assert_eq!(status(&format!("GET; Host: {host}")), 200, "{host}");
        }
        for host in ["evil.example", "localhost.evil.example:8080", "127.0.0.1.evil.example", "", "notlocalhost"] {
            assert_eq!(status(&format!("GET; Host: {host}")), 403, "{host}");
        }
        assert_eq!(status("GET"), 403);
    }

    #[test]
    fn cross_origin_and_non_json_writes_are_rejected() {
        for (fields, expected) in [
            ("", 200),
            ("; Sec-Fetch-Site: same-origin; Origin: https://proxy.example", 200),
            ("; Sec-Fetch-Site: none", 200),
            ("; Sec-Fetch-Site: cross-site", 403),
            ("; Sec-Fetch-Site: same-site", 403),
            ("; Origin: http://localhost:8080", 200),
            ("; Origin: http://localhost:3000", 403),
            ("; Origin: null", 403),
            ("; Content-Length: 2", 415),
            ("; Content-Length: 2; Content-Type: text/plain", 415),
            ("; Content-Length: 2; Content-Type: text/plain+json", 415),
            ("; Content-Length: 2; Content-Type: Application/JSON;charset=utf-8", 200),
            ("; Content-Length: 2; Content-Type: application/vnd.schemaregistry.v1+json", 200),
        ] {
            assert_eq!(status(&format!("POST; Host: localhost:8080{fields}")), expected, "{fields}");
        }
        assert_eq!(status("GET; Host: localhost:8080; Sec-Fetch-Site: cross-site"), 200);
    }
}
