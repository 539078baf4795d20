//! The handlers of Produce and Fetch. They have a crate of their own because only they need to be optimized for speed.

mod fetch;
mod produce;

use context::api::{Api, FETCH_VERSIONS, mostly_sync_deferred, sync_deferred};
use protocol::messages::{FetchRequest, ProduceRequest};

/// The rows of the dispatch table for Produce and Fetch.
pub fn apis() -> [Api; 2] {
    [
        mostly_sync_deferred::<ProduceRequest, _, _>(0..=13, produce::handle),
        sync_deferred::<FetchRequest, _, _>(FETCH_VERSIONS, fetch::handle),
    ]
}
