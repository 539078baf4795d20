//! The state of a running broker, and what every request handler receives and returns.

pub mod api;
pub mod authorization;
mod broker;
pub mod health;
mod request;

pub use broker::Broker;
pub use request::{ConnectionInfo, Context, HandlerOutcome, HandlerStart, LeaderEndpoint, PagedFetch, SHORT_WAIT};
