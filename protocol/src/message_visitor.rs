//! The traits with which a test runs the same check on arbitrary messages of every type.

use std::fmt::Debug;
use std::ops::RangeInclusive;

use crate::api::Message;
use crate::arbitrary::{Fill, Source};
use crate::field::Layout;

/// A whole message that can be generated from a seed, compared and printed.
pub trait FillMessage: Message + Fill + Clone + PartialEq + Debug {
    /// Generates a message.
    fn filled(source: &mut Source) -> Self {
        Self::fill(source)
    }

    /// Returns the message as it would be after a round trip in `version`.
    fn fitted(&self, version: i16) -> Self {
        let flexible = Self::FLEXIBLE_FROM.is_some_and(|first| version >= first);
        let mut fitted = self.clone();
        fitted.fit(Layout { version, flexible, nullable: false });
        fitted
    }
}

impl<M: Message + Fill + Clone + PartialEq + Debug> FillMessage for M {}

/// A visitor of message types.
pub trait Visitor {
    /// Visits one message type with its versions.
    fn visit<M: FillMessage>(&mut self, versions: RangeInclusive<i16>);
}
