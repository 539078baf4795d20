//! Checks the layering of `broker/src`: a top-level module may refer only to modules in lower layers.
//! `ARCHITECTURE.md` describes the modules.

use super::rust_source::RustSource;
use std::fs;
use std::path::Path;

const SOURCE: &str = "broker/src/";

/// Modules by layer, lowest first. Modules in the same layer must not refer to each other.
const LAYERS: &[&[&str]] = &[
    &[
        "clock",
        "config",
        "disk_pool",
        "error",
        "features",
        "instruments",
        "memory",
        "mutex",
        "panics",
        "principal",
        "startup_log_lines",
    ],
    &["import", "remote"],
    &["authz", "healthcheck", "logging", "partition", "quota", "telemetry"],
    &["authn", "cluster", "fetch_session"],
    &["conversion", "coordinator", "replication"],
    &["backup", "schema_registry", "share"],
    &["mirror"],
    &["broker"],
    &["context", "health"],
    &["handlers"],
    &["dispatch"],
    &["reference_docs", "server"],
    &["metrics"],
    &["http"],
    &["start"],
    &["run"],
    &["dev_node"],
    &["lib"],
];

pub(crate) fn check(root: &Path, files: &[String]) -> Vec<String> {
    let mut violations = Vec::new();
    for file in files.iter().filter(|file| file.starts_with(SOURCE) && file.ends_with(".rs")) {
        let Ok(text) = fs::read_to_string(root.join(file)) else { continue };
        check_file(file, &RustSource::new(file, &text), &mut violations);
    }
    let exists = |module: &str| {
        let candidates = [format!("{SOURCE}{module}.rs"), format!("{SOURCE}{module}/mod.rs")];
        files.iter().any(|file| candidates.contains(file))
    };
    for module in LAYERS.iter().copied().flatten().filter(|module| !exists(module)) {
        violations.push(format!("xtask/src/tidy/layers.rs: there is no {module} in {SOURCE}"));
    }
    violations
}

fn check_file(file: &str, source: &RustSource<'_>, violations: &mut Vec<String>) {
    let name = file.trim_start_matches(SOURCE).split('/').next().unwrap_or_default().trim_end_matches(".rs");
    let Some((layer, module)) = find_layer(name) else {
        violations.push(format!("{file}: {name} has no layer in xtask/src/tidy/layers.rs"));
        return;
    };
    for (number, referenced) in referenced_modules(source) {
        // A name that is in no layer is an item of `lib.rs`, which is above all layers.
        let (referenced_layer, referenced) = find_layer(&referenced).unwrap_or((LAYERS.len(), "lib"));
        if referenced != module && referenced_layer >= layer {
            violations
                .push(format!("{file}:{number}: {module} must not import {referenced}, which is not in a lower layer"));
        }
    }
}

fn find_layer(name: &str) -> Option<(usize, &'static str)> {
    LAYERS
        .iter()
        .enumerate()
        .find_map(|(layer, modules)| Some((layer, *modules.iter().find(|module| **module == name)?)))
}

/// Returns the module names that follow `crate::`, including those in brace groups, with their line numbers.
fn referenced_modules(source: &RustSource<'_>) -> Vec<(usize, String)> {
    let (numbers, lines): (Vec<usize>, Vec<&str>) = source.code_lines().unzip();
    let code = lines.join("\n");
    let mut found = Vec::new();
    for (at, path) in code.match_indices("crate::") {
        let number = numbers[code[..at].matches('\n').count()];
        let rest = &code[at + path.len()..];
        let names = rest.strip_prefix('{').map_or_else(|| vec![first_word(rest)], first_words);
        found.extend(names.into_iter().map(|name| (number, name.to_owned())));
    }
    found
}

/// Returns the first segment of each path in a brace group. `group` starts after the opening brace.
fn first_words(group: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut depth = 0;
    for piece in group.split_inclusive([',', '{', '}']) {
        if depth == 0 {
            words.push(first_word(piece.trim_start()));
        }
        match piece.as_bytes().last() {
            Some(b'{') => depth += 1,
            Some(b'}') if depth == 0 => break,
            Some(b'}') => depth -= 1,
            _ => {}
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violations_in(file: &str, text: &str) -> Vec<String> {
        let mut violations = Vec::new();
        check_file(file, &RustSource::new(file, text), &mut violations);
        violations
    }

    #[test]
    fn module_may_import_lower_layers_and_itself() {
        let text = "use crate::clock;\nuse crate::partition::Flow;\nuse super::read;\n";
        assert_eq!(violations_in("broker/src/partition/append.rs", text), [""; 0]);
    }

    #[test]
    fn import_from_a_higher_or_the_same_layer_is_rejected() {
        let text = "use crate::http::Health;\nfn f() {\n    crate::quota::g();\n}\n";
        assert_eq!(
            violations_in("broker/src/partition/append.rs", text),
            [
                "broker/src/partition/append.rs:1: partition must not import http, which is not in a lower layer",
                "broker/src/partition/append.rs:3: partition must not import quota, which is not in a lower layer",
            ]
        );
    }

    #[test]
    fn new_module_must_be_assigned_a_layer() {
        let expected = "broker/src/attic/mod.rs: attic has no layer in xtask/src/tidy/layers.rs";
        assert_eq!(violations_in("broker/src/attic/mod.rs", ""), [expected]);
    }

    #[test]
    fn modules_are_found_in_brace_groups() {
        let text =
            "use crate::{\n    clock, partition::{Flow, read::Found},\n    quota,\n};\nlet a = crate::error::f(x);\n";
        let source = RustSource::new("broker/src/x.rs", text);
        let referenced = referenced_modules(&source);
        let referenced: Vec<_> = referenced.iter().map(|(number, name)| (*number, name.as_str())).collect();
        assert_eq!(referenced, [(1, "clock"), (1, "partition"), (1, "quota"), (5, "error")]);
    }
}
