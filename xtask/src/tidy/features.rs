//! Checks that testing one crate compiles no library again that `cargo test --workspace` has compiled.

use std::collections::BTreeSet;

use crate::process;

/// Their tests need none of the broker's libraries, or they have no tests.
const EXEMPT: [&str; 4] = ["xtask", "test-support", "unified-features", "simos"];

pub(crate) fn check() -> Result<Vec<String>, String> {
    let workspace = variants(&["--workspace"])?;
    let mut violations = Vec::new();
    for member in process::cargo_tree(&["--workspace", "--depth", "0"])? {
        let name = member.split(' ').next().unwrap_or_default();
        if EXEMPT.contains(&name) {
            continue;
        }
        for variant in variants(&["--package", name])?.difference(&workspace) {
            violations.push(format!(
                "`cargo test -p {name}` compiles {variant} again; add the missing features to tests/unified-features"
            ));
        }
    }
    Ok(violations)
}

/// Each library with its features. `test-support` is left out, because its features keep low-level tests small.
fn variants(selection: &[&str]) -> Result<BTreeSet<String>, String> {
    let lines = process::cargo_tree(&[selection, &["--edges", "normal,build,dev", "--format", "{p} [{f}]"]].concat())?;
    Ok(lines.into_iter().filter(|line| !line.starts_with("test-support ")).collect())
}
