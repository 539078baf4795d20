//! Checks that span several settings and therefore run on the resolved configuration.

mod conflicts;
pub(super) mod controller_access;
mod ineffective_security;
mod long_retention;
mod node_security;
mod warnings;
