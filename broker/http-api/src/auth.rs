//! Authenticates and authorizes HTTP requests.

use std::sync::Arc;

use access::authn::{HttpAuthenticator, RequestSource};
use foundation::principal::Principal;
use state::acl::{Operation, Resource};
use tokio::time::sleep;

use super::concurrency_limits::Pool;
use super::csrf::{GuardContext, matches_pattern};
use super::framing::HttpRejection;
use super::head::RequestHead;
use super::request_pipeline::Exchange;
use super::response::HttpResponse;
use super::routes::{AuthRequirement, HttpClient, RoutePolicy};
use super::{ListenerState, cors};

/// The Basic authentication challenge, which browsers, curl and Prometheus all support.
const CHALLENGE: &str = "Basic realm=\"Ottla\", charset=\"UTF-8\"";
const NEEDS_TLS: HttpRejection = HttpRejection {
    status: 403,
    reason: "use https:// on this port, because Kafka clients use TLS too; behind a proxy that ends TLS, give \
             ottla.http.listener and ottla.registry.listener http:// addresses",
};

impl ListenerState {
    /// Whether `name` is a configured name of this broker.
    fn is_known_host(&self, name: &str) -> bool {
        let matches_name = |host: &str| !host.is_empty() && host.eq_ignore_ascii_case(name);
        self.config.hosts.iter().any(|pattern| matches_pattern(pattern, name))
            || matches_name(&self.config.listener.host)
            || rustix::system::uname().nodename().to_str().is_ok_and(|own| own.contains('.') && matches_name(own))
            || self.health.broker().is_some_and(|broker| {
                let config = broker.config();
                config
                    .listeners
                    .iter()
                    .filter_map(|listener| listener.advertised.as_ref())
                    .any(|(host, _)| matches_name(host))
            })
    }

    /// Returns the listener's authenticator, once the broker has started.
    pub(super) fn authenticator(&self) -> Option<Arc<HttpAuthenticator>> {
        self.health.broker()?.authn().http(&self.config.listener.name).cloned()
    }
}

impl Exchange {
    /// Authenticates and authorizes the request as `policy` requires, or returns the rejection.
    pub(super) async fn admit(&self, head: &RequestHead, policy: &RoutePolicy) -> Result<HttpClient, HttpResponse> {
        let shared = &self.shared;
        let is_local = self.client.peer.ip().to_canonical().is_loopback() && !head.is_forwarded();
        self.check_guard(head, policy, is_local).map_err(|rejection| self.reject(rejection))?;
        if policy.requirement == AuthRequirement::Public {
            return Ok(self.client.clone());
        }
        // No challenge is sent, so a browser asks for no password.
        if shared.config.also_serves_clear_text && !self.is_encrypted && !is_local {
            return Err(self.reject(NEEDS_TLS));
        }
        let reachability = if is_local { RequestSource::Loopback } else { RequestSource::Network };
        let client = HttpClient { principal: self.authenticate(head, reachability).await?, peer: self.client.peer };
        let AuthRequirement::Cluster(operation) = policy.requirement else { return Ok(client) };
        match shared.health.broker() {
            Some(broker) if !client.authorize(broker.authorizer(), operation, Resource::CLUSTER) => {
                Err(self.forbid(&client, operation))
            }
            // The client is authorized, or the broker has not started yet and so has no data to protect.
            _ => Ok(client),
        }
    }

    fn check_guard(&self, head: &RequestHead, policy: &RoutePolicy, is_local: bool) -> Result<(), HttpRejection> {
        let context = GuardContext {
            is_known_host: &|name| self.shared.is_known_host(name),
            is_local_and_open: is_local && !self.shared.config.pages_require_authn(),
            is_cors_allowed: cors::allows(&self.shared.config.cors, head),
        };
        policy.guard.check(head, context)
    }

    async fn authenticate(&self, head: &RequestHead, reachability: RequestSource) -> Result<Principal, HttpResponse> {
        let config = &self.shared.config;
        let is_certificate_valid = reachability == RequestSource::Loopback || !config.has_loopback_only_certificates;
        let by_certificate = if is_certificate_valid { self.client.principal.clone() } else { Principal::anonymous() };
        if config.listener.security.sasl.is_none() {
            return Ok(by_certificate);
        }
        let Some(authorization) = head.header("authorization") else {
            let has_certificate = !by_certificate.is_anonymous();
            return if has_certificate {
                Ok(by_certificate)
            } else {
                Err(self.challenge("authentication required: send a username and password"))
            };
        };
        let authenticator = || {
            let starting =
                HttpRejection { status: 503, reason: "authentication is unavailable until the broker has started" };
            self.shared.authenticator().ok_or(starting)
        };
        if let Some(principal) =
            authenticator().map_err(|rejection| self.reject(rejection))?.cached_principal(authorization, reachability)
        {
            return Ok(principal);
        }
        let _permit = self.acquire(Pool::Authentications).await?;
        // Look up the authenticator only now. A reference to it keeps the broker's partitions open, so it must not be
        // held while waiting for the permit above or during the delay after a failure.
        let checked = authenticator()
            .map_err(|rejection| self.reject(rejection))?
            .authenticate(self.client.peer, authorization, reachability)
            .await;
        match checked {
            Ok(principal) => Ok(principal),
            Err(delay) => {
                sleep(delay).await;
                Err(self.challenge("invalid username or password"))
            }
        }
    }

    /// Returns a 401 response with an authentication challenge.
    fn challenge(&self, reason: &'static str) -> HttpResponse {
        self.reject(HttpRejection { status: 401, reason }).with_header("WWW-Authenticate", CHALLENGE)
    }

    fn forbid(&self, client: &HttpClient, operation: Operation) -> HttpResponse {
        let (principal, operation) = (&client.principal, operation.name());
        let reason = format!(
            "{principal} lacks the {operation} permission on the cluster; the broker log shows the command that \
             grants it"
        );
        self.shared.routes.rejection(403, &reason)
    }
}
