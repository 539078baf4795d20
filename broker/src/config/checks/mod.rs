//! Checks that span several settings and therefore run on the resolved configuration.

mod conflicts;
mod ineffective_security;
mod node_security;
mod warnings;
