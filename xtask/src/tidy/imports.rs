//! Checks each crate's allowed dependencies and forbidden APIs. `ARCHITECTURE.md` gives the rationale.

use super::rust_source::RustSource;
use std::fs;
use std::path::Path;

#[derive(Clone, Copy)]
struct CrateRules {
    name: &'static str,
    dir: &'static str,
    /// Workspace crates that the crate may depend on, besides `ordered`.
    may_import: &'static [&'static str],
    /// Strings that must not occur in the crate's code or as dependency names.
    forbidden: &'static [&'static str],
}

const CLOCKS: [&str; 2] = ["Instant::now", "SystemTime"];
const NONDETERMINISM: &[&str] =
    &["tokio", "std::fs", "std::net", "HashMap", "HashSet", "getrandom", "fastrand", CLOCKS[0], CLOCKS[1]];

/// One row per crate. Dev-dependencies are unrestricted, so that a test can drive a crate through higher layers.
const CRATE_RULES: &[CrateRules] = &[
    CrateRules {
        name: "protocol",
        dir: "protocol",
        may_import: &[],
        forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules { name: "ordered", dir: "protocol/ordered", may_import: &[], forbidden: NONDETERMINISM },
    CrateRules { name: "platform", dir: "storage/platform", may_import: &[], forbidden: &["tokio"] },
    CrateRules { name: "state", dir: "raft/state", may_import: &["protocol"], forbidden: NONDETERMINISM },
    CrateRules {
        name: "coordinators",
        dir: "broker/coordinators",
        may_import: &["protocol", "state"],
        forbidden: NONDETERMINISM,
    },
    CrateRules { name: "deletion", dir: "storage/deletion", may_import: &[], forbidden: NONDETERMINISM },
    CrateRules {
        name: "storage",
        dir: "storage",
        may_import: &["platform", "protocol", "deletion"],
        forbidden: &["tokio", "std::net"],
    },
    CrateRules {
        name: "simdisk",
        dir: "storage/simdisk",
        may_import: &["storage"],
        forbidden: &["tokio", "std::net", "std::fs"],
    },
    CrateRules {
        name: "cpu-limiter",
        dir: "protocol/security/cpu-limiter",
        may_import: &[],
        forbidden: &["std::fs", "std::net"],
    },
    CrateRules {
        name: "raft",
        dir: "raft",
        may_import: &["platform", "protocol", "storage", "state", "security", "cpu-limiter"],
        forbidden: &[],
    },
    CrateRules {
        name: "kafka-import",
        dir: "storage/kafka-import",
        may_import: &["config-files", "protocol", "raft", "state", "storage"],
        forbidden: &["tokio", "std::net"],
    },
    CrateRules { name: "http-client", dir: "protocol/security/http-client", may_import: &[], forbidden: &["tokio"] },
    CrateRules {
        name: "security",
        dir: "protocol/security",
        may_import: &["config-files", "http-client"],
        forbidden: &["tokio", "std::net::Tcp", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "archive",
        dir: "storage/backup/archive",
        may_import: &["config-files", "bucket", "deletion", "protocol", "state"],
        forbidden: &["std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "bucket",
        dir: "storage/backup/bucket",
        may_import: &["http-client", "platform", "security"],
        forbidden: &[],
    },
    CrateRules { name: "client", dir: "protocol/client", may_import: &["protocol", "security"], forbidden: &[] },
    CrateRules {
        name: "config-files",
        dir: "tools/admin/config-files",
        may_import: &[],
        forbidden: &["tokio", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "re2",
        dir: "protocol/re2",
        may_import: &[],
        forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "record-view",
        dir: "tools/admin/record-view",
        may_import: &["protocol", "security"],
        forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "replica-planner",
        dir: "tools/admin/replica-planner",
        may_import: &[],
        forbidden: &["tokio", "std::fs", "std::net", "HashMap", "HashSet", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "schemas",
        dir: "broker/schema-registry/schemas",
        may_import: &["re2"],
        forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "registry",
        dir: "broker/schema-registry/registry",
        may_import: &["schemas"],
        forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "console",
        dir: "broker/console",
        may_import: &[],
        forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "client-snippets",
        dir: "tools/admin/client-snippets",
        may_import: &[],
        forbidden: &["tokio", "std::fs", "std::net", CLOCKS[0], CLOCKS[1]],
    },
    CrateRules {
        name: "loadgen",
        dir: "tools/loadgen",
        may_import: &["platform", "protocol", "security", "client"],
        forbidden: &[],
    },
    CrateRules {
        name: "benches",
        dir: "benches",
        may_import: &["config-files", "protocol", "security", "client", "loadgen"],
        forbidden: &[],
    },
    CrateRules {
        name: "broker",
        dir: "broker",
        may_import: &[
            "kafka-import",
            "platform",
            "protocol",
            "state",
            "coordinators",
            "storage",
            "raft",
            "security",
            "client",
            "config-files",
            "re2",
            "registry",
            "schemas",
            "console",
            "record-view",
            "replica-planner",
            "client-snippets",
            "cpu-limiter",
            "http-client",
            "archive",
            "bucket",
        ],
        forbidden: &[],
    },
    CrateRules {
        name: "dev-cluster",
        dir: "tools/dev-cluster",
        may_import: &["client", "platform", "protocol"],
        forbidden: &[],
    },
    CrateRules {
        name: "cli",
        dir: "tools/cli",
        may_import: &[
            "kafka-import",
            "dev-cluster",
            "platform",
            "protocol",
            "raft",
            "security",
            "client",
            "config-files",
            "re2",
            "record-view",
            "replica-planner",
            "schemas",
            "client-snippets",
            "loadgen",
            "http-client",
            "archive",
            "bucket",
        ],
        forbidden: &[],
    },
    CrateRules {
        name: "test-support",
        dir: "tests/support",
        may_import: &["protocol", "storage", "security", "client", "schemas", "registry"],
        forbidden: &[],
    },
    CrateRules {
        name: "simos",
        dir: "tests/simulation/simos",
        may_import: &["storage", "simdisk"],
        forbidden: &["tokio", "HashMap"],
    },
    CrateRules {
        name: "simulation",
        dir: "tests/simulation",
        may_import: &["broker", "cli", "client", "protocol", "simos", "test-support", "unified-features"],
        forbidden: &[],
    },
    CrateRules { name: "unified-features", dir: "tests/unified-features", may_import: &["protocol"], forbidden: &[] },
    CrateRules { name: "xtask", dir: "xtask", may_import: &[], forbidden: &["tokio"] },
];

/// The crates into which `broker` and `cli` are split. A part has the rules of its whole, and may also depend on the other parts.
const PARTS: [(&str, &[&str]); 2] = [
    (
        "broker",
        &[
            "broker/config",
            "broker/foundation",
            "broker/partition",
            "broker/access",
            "broker/telemetry",
            "broker/cluster",
            "broker/replication",
            "broker/coordinator-runtime",
            "broker/share",
            "broker/backup",
            "broker/mirror",
            "broker/schema-registry/registry-service",
            "broker/context",
            "broker/record-handlers",
            "broker/handlers",
            "broker/server",
            "broker/metrics",
            "broker/http-api",
        ],
    ),
    ("cli", &["tools/toolkit", "tools/record-io", "tools/kafka-tools"]),
];

fn parts_of(whole: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let dirs = PARTS.iter().filter(move |(name, _)| *name == whole).flat_map(|(_, dirs)| dirs.iter().copied());
    dirs.map(|dir| (dir.rsplit('/').next().unwrap_or(dir), dir))
}

/// The rules of every crate, each with the name of the whole that it belongs to.
fn all_rules() -> impl Iterator<Item = (CrateRules, &'static str)> {
    CRATE_RULES.iter().flat_map(|whole| {
        let parts = parts_of(whole.name).map(|(name, dir)| CrateRules { name, dir, ..*whole });
        parts.chain([*whole]).map(|rules| (rules, whole.name))
    })
}

/// Compares each crate's `Cargo.toml` with `CRATE_RULES`.
pub(crate) fn check(root: &Path) -> Result<Vec<String>, String> {
    let mut violations = Vec::new();
    for (rules, whole) in all_rules() {
        let manifest = root.join(rules.dir).join("Cargo.toml");
        let text = fs::read_to_string(&manifest).map_err(|e| format!("{}: {e}", manifest.display()))?;
        if !rules.dir.ends_with(rules.name) && rules.dir != "tests/support" {
            violations.push(format!("{}/Cargo.toml: name the crate after its folder", rules.dir));
        }
        for dependency in dependencies(&text) {
            let is_workspace_crate = all_rules().any(|(other, _)| other.name == dependency);
            let is_allowed = dependency == "ordered"
                || rules.may_import.contains(&dependency)
                || parts_of(whole).any(|(name, _)| name == dependency);
            if is_workspace_crate && !is_allowed || rules.forbidden.contains(&dependency) {
                violations.push(format!("{}/Cargo.toml: {} must not depend on {dependency}", rules.dir, rules.name));
            }
        }
    }
    violations.extend(unknown_members(root)?);
    Ok(violations)
}

/// Checks one source file for its crate's forbidden strings.
pub(crate) fn check_source(file: &str, source: &RustSource<'_>, violations: &mut Vec<String>) {
    let Some((dir, _)) = file.split_once("/src/") else { return };
    let Some(rules) = CRATE_RULES.iter().find(|rules| rules.dir == dir) else { return };
    // Skip xtask, whose own rule tables contain the forbidden strings.
    if rules.name == "xtask" {
        return;
    }
    for (number, line) in source.code_lines() {
        for word in rules.forbidden.iter().filter(|word| line.contains(**word)) {
            violations.push(format!("{file}:{number}: {} must not use {word}", rules.name));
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

/// Reports workspace members that have no row in `CRATE_RULES`.
fn unknown_members(root: &Path) -> Result<Vec<String>, String> {
    let manifest = fs::read_to_string(root.join("Cargo.toml")).map_err(|e| format!("Cargo.toml: {e}"))?;
    let members = manifest.split_once("members = [").and_then(|(_, rest)| rest.split_once(']'));
    let (members, _) = members.ok_or("Cargo.toml: the workspace has no list of members")?;
    let unknown = members.split('"').skip(1).step_by(2).filter(|dir| all_rules().all(|(rules, _)| rules.dir != *dir));
    Ok(unknown.map(|dir| format!("{dir}: no row in the import table of xtask tidy")).collect())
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
        check_source("raft/state/src/x.rs", &RustSource::new("raft/state/src/x.rs", text), &mut violations);
        assert_eq!(violations, ["raft/state/src/x.rs:2: state must not use HashMap"]);
    }
}
