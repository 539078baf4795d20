//! Authenticates and authorizes HTTP requests.

use std::sync::Arc;

use state::acl::{Operation, Resource};
use tokio::time::sleep;

use super::exchange::Exchange;
use super::framing::Refusal;
use super::guard::{Circumstances, matches_pattern};
use super::head::Head;
use super::response::Response;
use super::routes::{Client, Pool, Right, Terms};
use super::{Site, cors};
use crate::login::{HttpDoor, Reachability};
use crate::principal::Principal;

/// The Basic authentication challenge, which browsers, curl and Prometheus all support.
const CHALLENGE: &str = "Basic realm=\"Ottla\", charset=\"UTF-8\"";

impl Site {
    /// Whether `name` is a configured name of this broker.
    fn is_known_host(&self, name: &str) -> bool {
        let is_it = |host: &str| !host.is_empty() && host.eq_ignore_ascii_case(name);
        self.config.hosts.iter().any(|pattern| matches_pattern(pattern, name))
            || is_it(&self.config.listener.host)
            || rustix::system::uname().nodename().to_str().is_ok_and(|own| own.contains('.') && is_it(own))
            || self.health.broker().is_some_and(|broker| {
                let config = broker.config();
                config.listeners.iter().filter_map(|listener| listener.advertised.as_ref()).any(|(host, _)| is_it(host))
            })
    }

    /// Returns the listener's authenticator, once the broker has started.
    pub(super) fn login(&self) -> Option<Arc<HttpDoor>> {
        self.health.broker()?.logins().by_http(&self.config.listener.name).cloned()
    }
}

impl Exchange {
    /// Authenticates and authorizes the request as `terms` require, or returns the refusal.
    pub(super) async fn admit(&self, head: &Head, terms: &Terms) -> Result<Client, Response> {
        let site = &self.site;
        let is_local = self.client.peer.ip().to_canonical().is_loopback() && !head.is_forwarded();
        self.check_guard(head, terms, is_local).map_err(|refusal| self.refuse(refusal))?;
        if terms.right == Right::Open {
            return Ok(self.client.clone());
        }
        let from = if is_local { Reachability::Loopback } else { Reachability::Network };
        let client = Client { principal: self.authenticate(head, from).await?, peer: self.client.peer };
        let Right::Cluster(operation) = terms.right else { return Ok(client) };
        match site.health.broker() {
            Some(broker) if !client.may(broker.access(), operation, Resource::CLUSTER) => {
                Err(self.forbid(&client, operation))
            }
            // Before the broker has started, there is no data to protect.
            _ => Ok(client),
        }
    }

    fn check_guard(&self, head: &Head, terms: &Terms, is_local: bool) -> Result<(), Refusal> {
        let circumstances = Circumstances {
            is_known_host: &|name| self.site.is_known_host(name),
            is_local_and_open: is_local && !self.site.config.asks_for_pages(),
            is_cors_allowed: cors::allows(&self.site.config.cors, head),
        };
        terms.guard.check(head, circumstances)
    }

    async fn authenticate(&self, head: &Head, from: Reachability) -> Result<Principal, Response> {
        let config = &self.site.config;
        let is_certificate_valid = from == Reachability::Loopback || !config.has_loopback_only_certificates;
        let by_certificate = if is_certificate_valid { self.client.principal.clone() } else { Principal::anonymous() };
        if config.listener.security.sasl.is_none() {
            return Ok(by_certificate);
        }
        let Some(shown) = head.field("authorization") else {
            let is_known = !by_certificate.is_anonymous();
            return if is_known {
                Ok(by_certificate)
            } else {
                Err(self.ask("authentication required: send a username and password"))
            };
        };
        let login = || {
            let starting = Refusal { status: 503, why: "authentication is unavailable until the broker has started" };
            self.site.login().ok_or(starting)
        };
        if let Some(principal) = login().map_err(|refusal| self.refuse(refusal))?.recall(shown, from) {
            return Ok(principal);
        }
        let _permit = self.acquire(Pool::Logins).await?;
        // The authenticator keeps the broker's partitions open, so it is not held across either wait.
        let checked = login().map_err(|refusal| self.refuse(refusal))?.check(self.client.peer, shown, from).await;
        match checked {
            Ok(principal) => Ok(principal),
            Err(wait) => {
                sleep(wait).await;
                Err(self.ask("invalid username or password"))
            }
        }
    }

    /// Returns a 401 response with an authentication challenge.
    fn ask(&self, why: &'static str) -> Response {
        self.refuse(Refusal { status: 401, why }).with("WWW-Authenticate", CHALLENGE)
    }

    fn forbid(&self, client: &Client, operation: Operation) -> Response {
        let (principal, operation) = (&client.principal, operation.name());
        let why = format!(
            "{principal} lacks the {operation} permission on the cluster; the broker log shows the command that \
             grants it"
        );
        self.site.routes.refusal(403, &why)
    }
}
