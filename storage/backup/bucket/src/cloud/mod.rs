//! The cloud stores. `providers.rs` configures `object_store`, `operations.rs` calls it, and `transport.rs` carries its
//! requests.

mod dialer;
mod environment;
mod failures;
mod operations;
mod providers;
mod transport;

pub(crate) use environment::Environment;
pub(crate) use providers::open;
