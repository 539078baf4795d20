//! Associations, which tell serializers the subject for the keys or the values of a topic.
//!
//! An associated subject always has a live version, so it cannot be deleted. A strong association is its subject's only
//! one, and deleting it can delete the subject too. A subject can have any number of weak associations.

mod change;
mod index;
mod lookup;
mod request;

pub use change::Progress;
pub(crate) use index::{AssociationIndex, AssociationKey};
pub(crate) use lookup::Selector;
