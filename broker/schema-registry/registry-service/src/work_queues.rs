//! Keeps the Schema Registry's CPU work off the async workers. Limits how many requests run at a time, which bounds the
//! memory that they hold.

use std::collections::HashSet;
use std::sync::Mutex;

use foundation::mutex::lock;
use foundation::panics::{self, Panicked};
use registry::{Outcome, Response};
use tokio::sync::Semaphore;
use tokio::task::block_in_place;

use super::RawRequest;
use super::loaded_state::LoadedState;

/// A request whose body or response exceeds this size goes to the `large` queue.
const SMALL_BODY_MAX_BYTES: usize = 64 << 10;
const LARGE_RESPONSE_PATHS_MAX: usize = 1024;

/// One queue per kind of request, so that a cheap request never waits behind an expensive kind.
pub(super) struct WorkQueues {
    reads: Semaphore,
    /// The queue for requests other than GET that are not large: registrations, lookups and compatibility checks.
    submissions: Semaphore,
    /// The queue for requests with a large body or response, such as a listing of all schemas.
    large: Semaphore,
    /// Hashes of the request paths that have had a large response. Later requests for these paths use the `large`
    /// queue, because there is no other way to predict a response's size.
    large_response_paths: Mutex<HashSet<u32>>,
}

impl WorkQueues {
    pub(super) fn new() -> WorkQueues {
        WorkQueues {
            reads: Semaphore::new(2),
            submissions: Semaphore::new(2),
            large: Semaphore::new(1),
            large_response_paths: Mutex::default(),
        }
    }

    pub(super) fn has_large_response(&self, path: &str) -> bool {
        path.trim_end_matches('/').ends_with("/schemas")
            || lock(&self.large_response_paths).contains(&crc32c::crc32c(path.as_bytes()))
    }

    /// Runs `work`, which handles `request` using the registry state `loaded`. A panic in `work` becomes a 500
    /// response.
    pub(super) async fn run(
        &self,
        loaded: &LoadedState,
        request: &RawRequest,
        work: impl FnOnce() -> Outcome,
    ) -> Outcome {
        let is_large = request.body.len() > SMALL_BODY_MAX_BYTES || self.has_large_response(&request.path);
        let queue = match request.method.as_str() {
            _ if is_large => Some(&self.large),
            // Run a lookup by id inline. It is the consumers' hot path and only copies a short schema text, which costs
            // less than a thread handoff.
            "GET" if request.is_id_lookup() && !request.query.contains("format") && loaded.is_readable() => None,
            "GET" => Some(&self.reads),
            _ => Some(&self.submissions),
        };
        let outcome = match queue {
            None => panics::contain(work),
            Some(queue) => {
                let _permit = queue.acquire().await;
                block_in_place(|| panics::contain(work))
            }
        };
        if matches!(&outcome, Ok(Outcome::Respond(response)) if response.body.len() > SMALL_BODY_MAX_BYTES) {
            let mut paths = lock(&self.large_response_paths);
            if paths.len() >= LARGE_RESPONSE_PATHS_MAX {
                paths.clear();
            }
            paths.insert(crc32c::crc32c(request.path.as_bytes()));
        }
        // If a panic has left the registry state inconsistent, discard the response, because it may be wrong: for
        // example, it may assign an id that is already taken.
        outcome.ok().filter(|_| !loaded.is_poisoned()).unwrap_or_else(|| Outcome::Respond(internal_error()))
    }
}

/// The response to a request that panicked.
pub fn internal_error() -> Response {
    Response::error(500, 500, Panicked::MESSAGE)
}
