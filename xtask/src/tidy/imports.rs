//! Checks each crate's allowed dependencies and forbidden APIs. `ARCHITECTURE.md` gives the rationale.

use super::rust_source::RustSource;
use std::fs;
use std::path::Path;

struct Row {
    name: &'static str,
    /// Workspace crates that the crate may depend on.
    may_import: &'static [&'static str],
    /// Strings that must not occur in the crate's code or as dependency names.
    forbidden: &'static [&'static str],
}

const CLOCKS: [&str; 2] = ["Instant::now", "SystemTime"];
/// Fetches keys, tokens and schemas over HTTP, and is therefore the only file in `security` allowed to use sockets and
/// clocks.
const HTTP_CLIENT: &str = "security/src/http/mod.rs";

/// One row per crate. Dev-dependencies are unrestricted, so that a test can drive a crate through higher layers.
const TABLE: &[Row] = &[
    Row { name: "protocol", may_import: &[], forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]] },
    Row {
        name: "state",
        may_import: &["protocol"],
        forbidden: &[
            "tokio",
            "std::fs",
            "std::net",
            "HashMap",
            "HashSet",
            "getrandom",
            "fastrand",
            CLOCKS[0],
            CLOCKS[1],
        ],
    },
    Row { name: "storage", may_import: &["protocol"], forbidden: &["tokio", "std::net"] },
    Row { name: "simdisk", may_import: &["storage"], forbidden: &["tokio", "std::net", "std::fs"] },
    Row { name: "raft", may_import: &["protocol", "storage", "state", "security"], forbidden: &[] },
    Row { name: "security", may_import: &[], forbidden: &["tokio", "std::net::Tcp", CLOCKS[0], CLOCKS[1]] },
    Row { name: "client", may_import: &["protocol", "security"], forbidden: &[] },
    Row { name: "declared", may_import: &[], forbidden: &["tokio", "std::net", CLOCKS[0], CLOCKS[1]] },
    Row { name: "re2", may_import: &[], forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]] },
    Row {
        name: "readable",
        may_import: &["protocol", "security"],
        forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    Row { name: "schemas", may_import: &["re2"], forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]] },
    Row {
        name: "registry",
        may_import: &["schemas"],
        forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    Row { name: "console", may_import: &[], forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]] },
    Row { name: "snippets", may_import: &[], forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]] },
    Row { name: "load", may_import: &["protocol", "security", "client"], forbidden: &[] },
    Row { name: "benches", may_import: &["protocol", "security", "client", "load"], forbidden: &[] },
    Row {
        name: "broker",
        may_import: &[
            "protocol", "state", "storage", "raft", "security", "client", "declared", "re2", "registry", "schemas",
            "console", "readable", "snippets",
        ],
        forbidden: &[],
    },
    Row {
        name: "cli",
        may_import: &[
            "protocol", "raft", "security", "client", "declared", "re2", "readable", "schemas", "snippets", "load",
        ],
        forbidden: &[],
    },
    Row { name: "xtask", may_import: &[], forbidden: &["tokio"] },
];

/// Compares the manifests with the table.
pub(crate) fn check(root: &Path) -> Result<Vec<String>, String> {
    let mut violations = Vec::new();
    for row in TABLE {
        let manifest = root.join(row.name).join("Cargo.toml");
        let text = fs::read_to_string(&manifest).map_err(|e| format!("{}: {e}", manifest.display()))?;
        for dependency in dependencies(&text) {
            let is_workspace_crate = TABLE.iter().any(|other| other.name == dependency);
            if is_workspace_crate && !row.may_import.contains(&dependency) || row.forbidden.contains(&dependency) {
                violations.push(format!("{}/Cargo.toml: {} must not depend on {dependency}", row.name, row.name));
            }
        }
    }
    violations.extend(unknown_members(root)?);
    Ok(violations)
}

/// Checks one source file for its crate's forbidden strings.
pub(crate) fn check_source(file: &str, source: &RustSource<'_>, violations: &mut Vec<String>) {
    let Some((crate_name, _)) = file.split_once("/src/") else { return };
    let Some(row) = TABLE.iter().find(|row| row.name == crate_name) else { return };
    // xtask's own tables contain the forbidden strings.
    if crate_name == "xtask" || file == HTTP_CLIENT {
        return;
    }
    for (number, line) in source.code_lines() {
        for word in row.forbidden.iter().filter(|word| line.contains(**word)) {
            violations.push(format!("{file}:{number}: {crate_name} must not use {word}"));
        }
    }
}

/// The names under `[dependencies]` and `[target.….dependencies]`.
fn dependencies(manifest: &str) -> Vec<&str> {
    let mut names = Vec::new();
    let mut inside = false;
    for line in manifest.lines().map(str::trim) {
        if line.starts_with('[') {
            inside = line == "[dependencies]" || (line.starts_with("[target.") && line.ends_with(".dependencies]"));
        } else if inside && !line.starts_with('#') {
            names.extend(line.split(['.', '=', ' ']).next().filter(|name| !name.is_empty()));
        }
    }
    names
}

/// Reports workspace members that have no row in the table.
fn unknown_members(root: &Path) -> Result<Vec<String>, String> {
    let manifest = fs::read_to_string(root.join("Cargo.toml")).map_err(|e| format!("Cargo.toml: {e}"))?;
    let members = manifest.lines().find_map(|line| line.strip_prefix("members = [")).unwrap_or_default();
    let names = members.split('"').filter(|name| !name.is_empty() && !name.contains([',', ']', ' ']));
    let unknown = names.filter(|name| TABLE.iter().all(|row| row.name != *name));
    Ok(unknown.map(|name| format!("{name}: no row in the import table of xtask tidy")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dev_dependencies_are_ignored() {
        let manifest = "[package]\nname = \"x\"\n[dependencies]\nbytes.workspace = true\nraft = { path = \"../raft\" }\n\n[dev-dependencies]\nclient.workspace = true\n";
        assert_eq!(dependencies(manifest), ["bytes", "raft"]);
    }

    #[test]
    fn forbidden_api_is_reported_in_code_but_not_in_comments() {
        let text = "// HashMap would do\nuse std::collections::HashMap;\n";
        let mut violations = Vec::new();
        check_source("state/src/x.rs", &RustSource::new("state/src/x.rs", text), &mut violations);
        assert_eq!(violations, ["state/src/x.rs:2: state must not use HashMap"]);
    }
}
