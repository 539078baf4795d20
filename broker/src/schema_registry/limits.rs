//! The memory that the registry may use for a request.

use registry::{MemoryLimits, Outcome, Registry, Request};
use tracing::warn;

/// Handles a request within the registry's share of memory, and logs a write that is refused for lack of it.
pub(super) fn handle(registry: &Registry, request: &Request<'_>, leads: bool) -> Outcome {
    let limits = MemoryLimits { growth_bytes: usize::MAX, list_bytes: usize::MAX };
    let outcome = registry.handle_within(request, leads, limits);
    if matches!(&outcome, Outcome::Answer(response) if response.is_over_memory_limit()) {
        warn!(
            retained_bytes = registry.retained_bytes(),
            "Schema Registry write refused: the stored schemas have used their share of ottla.memory.limit; \
             delete subjects permanently or raise the limit"
        );
    }
    outcome
}
