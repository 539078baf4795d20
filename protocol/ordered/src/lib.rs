//! Sorts slices and builds B-trees with little machine code.
//!
//! The standard library compiles its sort, 5 to 15 KB of code, again for each element type and comparison. `collect` and `from`
//! bring another copy for each iterator that becomes a B-tree. The functions here give the same results and share one copy.
//! They take a few times longer, so the record path keeps the standard library's.

mod collect;
mod sort;

pub use collect::{CollectOrdered, map, set};
pub use sort::OrderBy;
