//! The memory that the registry may use for a request.

use registry::{MemoryLimits, Outcome, Registry, Request, Response};
use tracing::warn;

use crate::memory::{Memory, StateAccount};

/// Parsing, normalizing and comparing a schema take up to this many times its text.
const PARSED_FACTOR: usize = 40;
/// A request up to this size is handled however little memory is left.
const UNCHECKED_BODY_BYTES: usize = 64 << 10;

/// Handles a request within the state budget, and logs a write that is refused for lack of it.
pub(super) fn handle(
    registry: &Registry,
    request: &Request<'_>,
    leads: bool,
    account: &StateAccount,
    memory: &Memory,
) -> Outcome {
    let needed_bytes = PARSED_FACTOR * request.body.len().min(schemas::TEXT_MAX_BYTES);
    memory.will_allocate(needed_bytes);
    if request.body.len() > UNCHECKED_BODY_BYTES && !memory.has_room(needed_bytes) {
        warn!(needed_bytes, "request refused: no memory for more schemas of this size; raise ottla.memory.limit");
        let message = "The broker has too little free memory to parse a schema of this size; raise ottla.memory.limit";
        return Outcome::Answer(Response::error(422, 42290, message));
    }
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
