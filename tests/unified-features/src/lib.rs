//! Has no code. Cargo compiles a library once for each set of features, and the set depends on the selected packages.
//! Every crate has this one as a dev-dependency, so `cargo test -p X` reuses what `cargo test --workspace` compiled.
