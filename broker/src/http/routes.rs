//! What a listener serves, as whoever serves it sees it.
//!
//! For each request the server asks [`Routes::terms`] with the head alone, lets in who may come in on these terms, reads the
//! body, and has [`Routes::answer`] say the rest. Routes see no socket.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use state::acl::{Operation, Resource};

use super::head::Head;
use super::response::Response;
use crate::access::{Access, BY_HTTP, Caller};
use crate::principal::Principal;

/// An answer that is being made.
pub(crate) type Answering<'a> = Pin<Box<dyn Future<Output = Response> + Send + 'a>>;

/// The pages of a listener.
pub(crate) trait Routes: Send + Sync + 'static {
    /// What holds for a request. Path and query are as sent, still percent-encoded.
    fn terms(&self, method: &str, path: &str, query: &str) -> Terms;

    /// Answers a request, whoever sent it had to be let in. It takes what time it needs; whoever must not wait for ever has
    /// a deadline of its own. `async` blocks are boxed: `Box::pin(async move { … })`.
    ///
    /// It runs as a contained section (`panics.rs`). A GET or HEAD request may be answered twice.
    fn answer(&self, request: Request) -> Answering<'_>;

    /// Says why the server does not even ask: a wrong body, no login, no right. Clients of some services want it in a form of
    /// their own. `why` is a sentence without its end.
    fn refusal(&self, status: u16, why: &str) -> Response {
        Response::text(status, format!("{why}\n"))
    }
}

/// What holds for a request before its body is read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Terms {
    pub(crate) right: Right,
    /// A longer body is refused, and any if that is 0.
    pub(crate) body_max_bytes: usize,
    pub(crate) guard: Guard,
    /// The limit on concurrent requests that applies, if any.
    pub(crate) pool: Option<Pool>,
}

/// Each kind of slow request has its own limit on concurrency. Together the limits leave connections free for probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pool {
    /// Password checks, including the delay after a failed one.
    Logins,
    /// Console requests, which may wait for other brokers.
    Console,
    /// Streams of new records, which have no end.
    Tails,
    /// Streams of existing records: pages, searches and downloads.
    Searches,
    Scrapes,
    /// Registry requests other than reads, which parse schemas or wait for the leader.
    SchemaWrites,
    /// Registry reads with a large response.
    LargeSchemaReads,
}

impl Terms {
    /// Of pages for everybody, which take no body.
    pub(crate) const OPEN: Terms = Terms { right: Right::Open, body_max_bytes: 0, guard: Guard::NONE, pool: None };
}

/// Who may ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Right {
    /// Everybody, and nobody is asked who it is.
    Open,
    /// Whoever has logged in, where the listener asks for it. The route itself asks for more, with [`Client::may`].
    Login,
    /// The same, if it may do this with the cluster.
    Cluster(Operation),
}

/// What keeps pages of other sites, open in the browser of somebody who may, from asking in his name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Guard {
    pub(crate) hosts: HostCheck,
    /// Browsers must not ask for anything but GET and HEAD from pages of other sites.
    pub(crate) origins: bool,
    /// Bodies have to be JSON, which browsers send to other sites only when those agree.
    pub(crate) json: bool,
}

/// Protection against DNS rebinding: which values of `Host` are accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostCheck {
    Any,
    /// Addresses, localhost and configured names.
    Configured,
    /// Also private names, and any name from a remote client that is not a browser. For APIs that applications reach by
    /// whatever name their network provides.
    Api,
}

impl Guard {
    pub(crate) const NONE: Guard = Guard { hosts: HostCheck::Any, origins: false, json: false };
    /// For whatever changes something, or shows data.
    pub(crate) const ALL: Guard = Guard { hosts: HostCheck::Configured, origins: true, json: true };
}

/// A request, as a route gets it.
#[derive(Clone)]
pub(crate) struct Request {
    pub(super) head: Arc<Head>,
    /// The complete body. It is charged to the listener's request budget until its last reference is dropped.
    pub(crate) body: Bytes,
    pub(crate) client: Client,
}

impl Request {
    /// `GET`, `POST` and so on.
    pub(crate) fn method(&self) -> &str {
        self.head.method()
    }

    /// As sent, still percent-encoded, without the query.
    pub(crate) fn path(&self) -> &str {
        self.head.path()
    }

    /// What stands behind the question mark, still percent-encoded; empty if there is none.
    pub(crate) fn query(&self) -> &str {
        self.head.query()
    }

    /// The first header of that name, in whatever case.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.field(name)
    }
}

/// Who asks.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    /// `User:ANONYMOUS` where nobody has to say who it is.
    pub(crate) principal: Principal,
    pub(crate) peer: SocketAddr,
}

impl Client {
    /// The same for whoever looks at rights by itself.
    pub(crate) fn caller(&self) -> Caller<'_> {
        Caller { principal: &self.principal, host: self.peer.ip().to_canonical(), api_key: BY_HTTP }
    }

    /// Whether it may do that. A refusal is logged, with the command that would allow it.
    pub(crate) fn may(&self, access: &Access, operation: Operation, resource: Resource<'_>) -> bool {
        access.is_open() || access.may(self.caller(), operation, resource)
    }

    /// The same for lists that merely leave out what the client must not see.
    pub(crate) fn may_see(&self, access: &Access, operation: Operation, resource: Resource<'_>) -> bool {
        access.is_open() || access.may_see(self.caller(), operation, resource)
    }
}
