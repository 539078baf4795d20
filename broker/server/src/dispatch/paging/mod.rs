//! Splits a large request into smaller requests of the same API (pages) and merges their responses.
//!
//! Paging works on encoded bytes, and finds the fields from the protocol's message declarations. Handlers are unaware
//! of it, and neither the whole request nor the whole response is ever held in decoded form.

mod merge;
mod message_walker;
mod split;
#[cfg(test)]
mod tests;

pub(super) use merge::ResponseMerger;
pub(super) use message_walker::{ApiSchema, Cost, Layout, MeasureError, ResponseCosts};
pub(super) use split::Pages;
