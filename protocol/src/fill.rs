//! Generates arbitrary messages from a seed, for tests.
//!
//! Available only with the `arbitrary` feature, which tests and fuzzers enable. No binary includes it.

pub use crate::arbitrary::{Fill, Source};
pub use crate::message_visitor::{FillMessage, Visitor};

/// Visits every request, response and internal record type.
pub fn visit_all(visitor: &mut impl Visitor) {
    crate::messages::visit_all(visitor);
    crate::internal::visit_all(visitor);
}
