//! The interface between the HTTP server and the services that it hosts.
//!
//! For each request, the server calls [`Routes::policy`] with the head only, enforces that policy, reads the body, and
//! calls [`Routes::handle`]. Routes never see a socket.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use access::authz::{AccessControl, Caller, HTTP_API_KEY};
use bytes::Bytes;
use foundation::principal::Principal;
use state::acl::{Operation, Resource};

use super::concurrency_limits::Pool;
use super::connection_slots::Slot;
use super::head::RequestHead;
use super::response::HttpResponse;

/// A future that produces a response.
pub(crate) type ResponseFuture<'a> = Pin<Box<dyn Future<Output = HttpResponse> + Send + 'a>>;

/// The request handlers of a listener.
pub trait Routes: Send + Sync + 'static {
    /// Returns the requirements for a request. The path and query are still percent-encoded.
    fn policy(&self, method: &str, path: &str, query: &str) -> RoutePolicy;

    /// Handles a request that satisfies its policy. The server applies no timeout, so a route that could wait
    /// indefinitely needs its own. Return an `async` block as `Box::pin(async move { … })`.
    ///
    /// A panic fails only this request (`broker/foundation/src/panics.rs`). This method may be called twice for one GET or HEAD request: if
    /// the response exceeds the free response memory, the server drops it and builds it again later.
    fn handle(&self, request: Request) -> ResponseFuture<'_>;

    /// Formats the response to a request that the server rejects itself, such as for an invalid body or failed
    /// authentication or authorization. Services override it to use their own error format. `reason` has no final
    /// punctuation.
    fn rejection(&self, status: u16, reason: &str) -> HttpResponse {
        HttpResponse::text(status, format!("{reason}\n"))
    }
}

/// The requirements that a request must meet, determined before its body is read.
#[derive(Clone, Copy, Debug)]
pub struct RoutePolicy {
    pub(crate) requirement: AuthRequirement,
    /// Larger bodies are rejected. 0 allows no body.
    pub(crate) body_max_bytes: usize,
    pub(crate) guard: Guard,
    /// The concurrency limit that this request counts against, if any.
    pub(crate) pool: Option<Pool>,
}

impl RoutePolicy {
    /// The policy for public pages that take no body.
    pub(crate) const PUBLIC: RoutePolicy =
        RoutePolicy { requirement: AuthRequirement::Public, body_max_bytes: 0, guard: Guard::NONE, pool: None };
}

/// The authentication and authorization that a request requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AuthRequirement {
    /// No authentication.
    Public,
    /// The client must authenticate if the listener requires it. The route does its own authorization with
    /// [`HttpClient::authorize`].
    Authenticated,
    /// Like `Authenticated`, and the client must also be authorized for this operation on the cluster resource.
    Cluster(Operation),
}

/// Protections against CSRF and DNS rebinding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Guard {
    pub(crate) hosts: HostCheck,
    /// Rejects cross-origin requests other than GET and HEAD.
    pub(crate) origins: bool,
    /// Requires JSON bodies, which browsers send cross-origin only after a CORS preflight.
    pub json: bool,
}

/// Protection against DNS rebinding: which values of `Host` are accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostCheck {
    Any,
    /// IP addresses, localhost and the broker's configured host names.
    Configured,
    /// Like `Configured`, plus names outside the public DNS, and any name from a remote client that is not a browser.
    /// For APIs that applications reach by whatever name their network provides.
    Api,
}

impl Guard {
    pub(crate) const NONE: Guard = Guard { hosts: HostCheck::Any, origins: false, json: false };
    /// Enables every check. For routes that modify or expose data.
    pub(crate) const ALL: Guard = Guard { hosts: HostCheck::Configured, origins: true, json: true };
}

/// A request as passed to a route.
#[derive(Clone)]
pub struct Request {
    pub(super) head: Arc<RequestHead>,
    /// The complete body. It is charged to the listener's request budget until its last reference is dropped.
    pub(crate) body: Bytes,
    pub client: HttpClient,
    pub(super) slot: Arc<Slot>,
}

impl Request {
    /// Whether the client has closed its side of the connection, as it does when it stops waiting for the response.
    pub(super) async fn is_abandoned(&self) -> bool {
        self.slot.may_have_closed().await
    }

    pub(crate) fn method(&self) -> &str {
        self.head.method()
    }

    /// Returns the path, still percent-encoded.
    pub fn path(&self) -> &str {
        self.head.path()
    }

    /// Returns the query, still percent-encoded, or an empty string.
    pub(crate) fn query(&self) -> &str {
        self.head.query()
    }

    /// Returns the first header with this name, ignoring case.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.header(name)
    }
}

/// The principal and address of an HTTP client.
#[derive(Clone, Debug)]
pub struct HttpClient {
    /// `User:ANONYMOUS` if the client has not authenticated.
    pub principal: Principal,
    pub peer: SocketAddr,
}

impl HttpClient {
    /// Returns the client as a `Caller`, for code that does its own authorization.
    pub(crate) fn caller(&self) -> Caller<'_> {
        Caller { principal: &self.principal, host: self.peer.ip().to_canonical(), api_key: HTTP_API_KEY }
    }

    /// Returns whether the client may perform the operation. A denial is logged with the command that would allow it.
    pub(crate) fn authorize(&self, authorizer: &AccessControl, operation: Operation, resource: Resource<'_>) -> bool {
        authorizer.is_disabled() || authorizer.authorize(self.caller(), operation, resource)
    }

    /// Like `authorize`, but does not log. Used to filter listings.
    pub(crate) fn authorize_quietly(
        &self,
        authorizer: &AccessControl,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        authorizer.is_disabled() || authorizer.authorize_quietly(self.caller(), operation, resource)
    }
}
