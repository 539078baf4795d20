//! The memory that the registry may use for a request.

use registry::{MemoryLimits, Outcome, Registry, Request};

use crate::memory::{Memory, StateAccount};

/// Parsing a schema takes up to about this many times its text.
const PARSED_FACTOR: usize = 16;

/// Handles a request within the state budget, and logs a write that is refused for lack of it.
pub(super) fn handle(
    registry: &Registry,
    request: &Request<'_>,
    leads: bool,
    account: &StateAccount,
    memory: &Memory,
) -> Outcome {
    memory.will_allocate(PARSED_FACTOR * request.body.len());
    let limits = MemoryLimits { growth_bytes: account.headroom().new_bytes, list_bytes: memory.list_max_bytes() };
    let outcome = registry.handle_within(request, leads, limits);
    if let Outcome::Answer(response) = &outcome {
        memory.will_allocate(response.body.len());
        if response.is_over_memory_limit() {
            account.log_refusal();
        }
    }
    outcome
}
