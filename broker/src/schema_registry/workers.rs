//! Keeps the registry's CPU work off the async workers, and limits how much of it runs, and holds memory, at a time.

use registry::{Outcome, Response};
use tokio::sync::Semaphore;
use tokio::task::block_in_place;

use super::Asked;
use super::known::Known;
use crate::panics::{self, Panicked};

/// A request with a larger body counts as bulky.
const SMALL_BODY_MAX_BYTES: usize = 32 << 10;

/// One queue per kind of request, so that a cheap request never waits behind an expensive kind.
pub(super) struct Workers {
    reads: Semaphore,
    /// Registrations, lookups and compatibility checks of ordinary schemas.
    submissions: Semaphore,
    /// Large schemas, and listings of all schemas.
    bulky: Semaphore,
}

impl Workers {
    pub(super) fn new() -> Workers {
        Workers { reads: Semaphore::new(2), submissions: Semaphore::new(2), bulky: Semaphore::new(1) }
    }

    /// Runs `work`, which answers `asked` from `known`. A panic in it becomes a 500 response.
    pub(super) async fn run(&self, known: &Known, asked: &Asked, work: impl FnOnce() -> Outcome) -> Outcome {
        // The consumers' hot path copies one stored text, which costs less than a thread handoff.
        let is_trivial = asked.is_about_an_id() && !asked.query.contains("format") && known.is_readable();
        let outcome = if is_trivial {
            panics::contain(work)
        } else {
            let _permit = self.queue_for(asked).acquire().await;
            block_in_place(|| panics::contain(work))
        };
        // A broken state may have produced a wrong answer, such as an id that is already taken.
        outcome.ok().filter(|_| !known.is_broken()).unwrap_or_else(|| Outcome::Answer(internal_error()))
    }

    fn queue_for(&self, asked: &Asked) -> &Semaphore {
        if asked.body.len() > SMALL_BODY_MAX_BYTES || asked.path.trim_end_matches('/').ends_with("/schemas") {
            &self.bulky
        } else if asked.method == "GET" {
            &self.reads
        } else {
            &self.submissions
        }
    }
}

/// The response to a request that panicked.
pub(crate) fn internal_error() -> Response {
    Response::error(500, 500, Panicked::MESSAGE)
}
