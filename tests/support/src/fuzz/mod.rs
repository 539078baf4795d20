//! Invariants that must hold for arbitrary input. The targets in `tests/fuzz/` check them with libFuzzer, and each
//! crate's own tests check them on a bounded number of mutations.

#[cfg(feature = "fuzz-security")]
pub mod certificate_chain;
#[cfg(feature = "fuzz-protocol")]
pub mod protocol;
#[cfg(feature = "fuzz-registry")]
pub mod registry;
#[cfg(feature = "fuzz-security")]
pub mod sasl;
#[cfg(feature = "fuzz-schemas")]
pub mod schema_generators;
#[cfg(feature = "fuzz-schemas")]
pub mod schemas;
